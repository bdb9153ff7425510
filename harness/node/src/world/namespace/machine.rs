//! The namespaces of one start of a node, as the harness sees them.

use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::ready;
use parking_lot::Mutex;
use regatta_os::NodeIndex;
use regatta_os::interface::Networks;
use rustix::io::retry_on_intr;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendFlags, SocketFlags, SocketType,
    recv, recvmsg, send, socketpair,
};
use rustix::process::Signal;

use super::enter::Entrance;
use super::init::CONTINUE_NODE;
use super::interface;
use super::mounts::Mounts;
use super::switch::{Port, Switch};
use crate::program::SpentTime;
use crate::world::backend::{Boxed, Usage};
use crate::world::process::Enclosure;
use crate::world::usage;

/// How long init may take to answer. A process that waits for a slow disk delays its own end.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// The node that a machine is for.
#[derive(Clone, Copy)]
pub(super) struct Role<'a> {
    pub(super) index: NodeIndex,
    pub(super) name: &'a str,
    /// Whether the node's own process runs code of the service, and not only programs.
    pub(super) has_own_work: bool,
    /// Whether a step pauses one of its programs, which has to stay paused when the node goes on.
    pub(super) pauses_programs: bool,
}

pub(super) struct Machine {
    pub(super) index: NodeIndex,
    has_own_work: bool,
    pauses_programs: bool,
    waiter: u32,
    switch: Arc<Switch>,
    /// `None` once it has ended. A run with many crashes would otherwise keep all their networks.
    links: Mutex<Option<Links>>,
    /// The processor time at the last look.
    time: Mutex<Duration>,
    spent: SpentTime,
    /// The part of `spent` that is from earlier starts of the node.
    spent_before: Duration,
}

struct Links {
    /// Leads to init.
    control: OwnedFd,
    port: Port,
}

impl Machine {
    /// Starts a command in new namespaces, and connects those to the switch.
    pub(super) fn start(
        mut command: Command,
        role: Role<'_>,
        mounts: Mounts,
        spent: SpentTime,
        switch: &Arc<Switch>,
    ) -> io::Result<(Self, Child)> {
        let (control, inner) =
            socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
        set_socket_timeout(&control, Timeout::Recv, Some(ANSWER_WITHIN))?;
        let entrance = Entrance::new(role.name, mounts, inner);
        // SAFETY: the closure runs just after `fork`, and neither allocates nor locks.
        unsafe { command.pre_exec(move || entrance.enter()) };
        // Ctrl-C in a terminal reaches only the harness.
        let spawned = command.process_group(0).spawn();
        drop(command);

        let (stage, sockets) = first_message(&control);
        let failed =
            |stage: &str, error: io::Error| io::Error::new(error.kind(), format!("{stage} fails: {error}"));
        let mut waiter = spawned.map_err(|error| failed(&stage, error))?;
        let connected = <[OwnedFd; 3]>::try_from(sockets)
            .map_err(|_| io::Error::other("its sockets have not arrived"))
            .and_then(|[own, hidden, packets]| {
                let networks = Networks { own: own.as_fd(), hidden: hidden.as_fd() };
                interface::set_up(&networks, &packets, role.index).map(|()| Arc::new(packets))
            });
        let port = match connected {
            Ok(port) => port,
            Err(error) => {
                drop(control);
                waiter.wait()?;
                return Err(failed("creating a veth pair", error));
            }
        };

        switch.connect(role.index, port.clone());
        let machine = Self {
            index: role.index,
            has_own_work: role.has_own_work,
            pauses_programs: role.pauses_programs,
            waiter: waiter.id(),
            switch: switch.clone(),
            links: Mutex::new(Some(Links { control, port })),
            time: Mutex::default(),
            spent_before: spent.read(),
            spent,
        };
        Ok((machine, waiter))
    }

    /// One that has ended keeps its time, and has no memory.
    pub(super) fn usage(&self) -> Usage {
        let runs = self.links.lock().is_some();
        let of_ended = || self.spent.read().saturating_sub(self.spent_before);
        let now =
            if runs { usage::below(self.waiter, self.has_own_work, of_ended) } else { Usage::default() };
        // The time of a probe is gone once the node has waited for it.
        let mut time = self.time.lock();
        *time = now.time.max(*time);
        Usage { time: *time, ..now }
    }
}

impl Links {
    /// Returns when init has sent the signal, or has ended; `false` if it had ended before.
    fn signal(&self, signal: Signal) -> bool {
        let is_sent = send(&self.control, &[signal.as_raw() as u8], SendFlags::NOSIGNAL).is_ok();
        let _late = retry_on_intr(|| recv(&self.control, &mut [0_u8], RecvFlags::empty()));
        is_sent
    }
}

impl Enclosure for Machine {
    fn signal(&self, signal: Signal) -> Boxed<()> {
        if signal == Signal::KILL || signal == Signal::TERM {
            self.usage();
        }
        if signal == Signal::KILL {
            self.abandon();
        } else if let Some(links) = &*self.links.lock() {
            links.signal(if signal == Signal::CONT && self.pauses_programs { CONTINUE_NODE } else { signal });
        }
        Box::pin(ready(()))
    }

    fn abandon(&self) -> bool {
        let Some(links) = self.links.lock().take() else { return false };
        // First, so that no peer hears of the sockets that the kernel closes.
        self.switch.disconnect(self.index, &links.port);
        links.signal(Signal::KILL)
    }
}

/// What the new process was doing last, and the sockets that it has sent.
fn first_message(control: &OwnedFd) -> (String, Vec<OwnedFd>) {
    let mut text = [0; 128];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut attached = RecvAncillaryBuffer::new(&mut space);
    let flags = RecvFlags::DONTWAIT | RecvFlags::CMSG_CLOEXEC;
    let bytes =
        recvmsg(control, &mut [IoSliceMut::new(&mut text)], &mut attached, flags).map_or(0, |it| it.bytes);

    let sockets = attached.drain().filter_map(|message| match message {
        RecvAncillaryMessage::ScmRights(sockets) => Some(sockets),
        _ => None,
    });
    let stage =
        if bytes == 0 { "starting a process".into() } else { String::from_utf8_lossy(&text[..bytes]) };
    (stage.into_owned(), sockets.flatten().collect())
}
