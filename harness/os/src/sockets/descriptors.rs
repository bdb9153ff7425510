//! Which descriptors of the program are simulated.
//!
//! Every socket has a real descriptor. It becomes simulated when the tokio runtime of a node registers it, and the real socket then
//! only holds its number and its options. Whether that will happen is not known before: hyper and `from_std` begin with a blocking
//! socket. So a socket is [`Undecided`] at first, and one that is used in any other way stays real. Only on a node whose threads
//! take turns is every socket simulated from its start.
//!
//! So a blocking `bind` to a port that is in use on the real machine appears to succeed. The socket works if it is then
//! handed to tokio. Otherwise its next use fails.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::fd::RawFd;

use litemap::LiteMap;
use rustix::io::Errno;

use super::options::{Options, SocketKind};
use super::owners::Owner;
use super::pollers::PollerId;
use super::stack::{Binding, SocketId};
use crate::threads::Key;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Descriptor {
    /// The key of its notes, which its duplicates share.
    Undecided(u64),
    Simulated(SocketId),
    /// The `epoll` of a node's runtime.
    Poller(PollerId),
    /// A pipe, a pair of sockets or an `eventfd`, on a node whose threads take turns. The kernel has its bytes.
    Pipe(PipeId),
}

/// Both ends have the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PipeId(pub(crate) u64);

impl PipeId {
    /// All Unix sockets with an address share it, because only the kernel knows which two are connected. Pipes count from 1.
    pub(crate) const UNIX: Self = Self(0);

    pub(crate) const fn key(self) -> Key {
        Key::Pipe(self.0)
    }
}

/// What a socket has been asked to do so far.
#[derive(Debug)]
pub struct Undecided {
    pub kind: SocketKind,
    pub(crate) options: Options,
    /// The names of the options that it has set and that are not simulated.
    pub(crate) unknown_options: Vec<String>,
    pub(crate) option_calls: Vec<OptionCall>,
    pub(crate) steps: Vec<Step>,
    /// How many of the steps the kernel has seen. A blocking socket does each at once, and the others put them off.
    pub steps_done: usize,
    /// Why the kernel has refused a step that the simulation allows. Other nodes and runs may hold the real port.
    pub(crate) refusal: Option<Errno>,
    /// Whether the program has read a port that the kernel chose.
    pub(crate) has_real_port: bool,
}

impl Undecided {
    pub(crate) fn binding(&self) -> Option<Binding<'_>> {
        let Some(&Step::Bind(address)) = self.steps.first() else { return None };
        Some(Binding { address, options: &self.options, listens: self.listens() })
    }

    pub(crate) fn listens(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Listen(_)))
    }

    pub(crate) fn peer(&self) -> Option<SocketAddr> {
        self.steps
            .iter()
            .rev()
            .find_map(|step| if let Step::Connect(peer) = step { Some(*peer) } else { None })
    }
}

/// A call of `setsockopt`: level, name and value.
pub(crate) type OptionCall = (i32, i32, Vec<u8>);

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    Bind(SocketAddr),
    Listen(i32),
    Connect(SocketAddr),
}

#[derive(Default)]
pub struct Descriptors {
    all: BTreeMap<RawFd, Descriptor>,
    pub undecided: LiteMap<u64, Undecided>,
    /// The options of each simulated listener, which the sockets that it accepts get too.
    pub(crate) inherited: LiteMap<SocketId, Vec<OptionCall>>,
    /// The last pipes that no call has used yet.
    unused_pipes: Vec<PipeId>,
    opened: u64,
    /// Until there is a duplicate, no call has to look for one.
    has_duplicates: bool,
    owner: Owner,
}

impl Descriptors {
    pub(crate) fn get(&self, number: RawFd) -> Option<Descriptor> {
        self.all.get(&number).copied()
    }

    pub(crate) fn insert(&mut self, number: RawFd, descriptor: Descriptor) {
        self.owner.take(number);
        self.all.insert(number, descriptor);
    }

    pub(crate) fn insert_undecided(&mut self, number: RawFd, kind: SocketKind) {
        self.opened += 1;
        let socket = Undecided {
            kind,
            options: Options::default(),
            unknown_options: Vec::new(),
            option_calls: Vec::new(),
            steps: Vec::new(),
            steps_done: 0,
            refusal: None,
            has_real_port: false,
        };
        self.undecided.insert(self.opened, socket);
        self.insert(number, Descriptor::Undecided(self.opened));
    }

    pub(crate) const fn next_pipe(&mut self) -> PipeId {
        self.opened += 1;
        PipeId(self.opened)
    }

    pub(crate) fn insert_pipe(&mut self, ends: &[RawFd]) {
        let id = self.next_pipe();
        ends.iter().for_each(|end| self.insert(*end, Descriptor::Pipe(id)));
        if ends.len() > 1 {
            self.unused_pipes.drain(..self.unused_pipes.len().saturating_sub(PIPES_OF_PROGRAM - 1));
            self.unused_pipes.push(id);
        }
    }

    pub(crate) fn use_pipe(&mut self, id: PipeId) {
        self.unused_pipes.retain(|other| *other != id);
    }

    /// Leaves the last pipes to the kernel, as far as no call has used them.
    pub(crate) fn remove_unused_pipes(&mut self) {
        let unused = std::mem::take(&mut self.unused_pipes);
        let is_unused =
            |descriptor: &Descriptor| matches!(descriptor, Descriptor::Pipe(id) if unused.contains(id));
        let numbers: Vec<RawFd> =
            self.all.iter().filter(|(_, it)| is_unused(it)).map(|(number, _)| *number).collect();
        numbers.into_iter().for_each(|number| self.remove(number));
    }

    pub(crate) fn unix_sockets(&self) -> impl Iterator<Item = RawFd> {
        self.all.iter().filter(|(_, it)| **it == Descriptor::Pipe(PipeId::UNIX)).map(|(number, _)| *number)
    }

    pub(super) fn has(&self, descriptor: Descriptor) -> bool {
        self.all.values().any(|other| *other == descriptor)
    }

    pub(crate) fn insert_duplicate(&mut self, number: RawFd, descriptor: Descriptor) {
        self.has_duplicates |= !matches!(descriptor, Descriptor::Poller(_) | Descriptor::Pipe(_));
        self.insert(number, descriptor);
    }

    /// A number with its duplicates.
    pub(crate) fn with_duplicates(&self, number: RawFd) -> Vec<RawFd> {
        if !self.has_duplicates {
            return vec![number];
        }
        let descriptor = self.get(number);
        self.all.iter().filter(|(_, other)| Some(**other) == descriptor).map(|(number, _)| *number).collect()
    }

    pub(super) fn has_duplicate(&self, number: RawFd) -> bool {
        self.has_duplicates && self.with_duplicates(number).len() > 1
    }

    /// The first descriptor from this number on that another thread has closed.
    pub(super) fn first_lost(&self, lowest: RawFd) -> Option<(RawFd, Descriptor)> {
        let mut all = self.all.range(lowest..).map(|(number, descriptor)| (*number, *descriptor));
        all.find(|(number, _)| self.owner.has_lost(*number))
    }

    /// Whether an undecided socket keeps such a socket from binding this address.
    pub(crate) fn prevent_bind(&self, kind: SocketKind, options: &Options, address: SocketAddr) -> bool {
        let rivals = self
            .undecided
            .values()
            .filter(|it| (it.kind.host, it.kind.protocol) == (kind.host, kind.protocol));
        rivals.filter_map(Undecided::binding).any(|other| other.prevents(options, address))
    }

    pub(crate) fn remove(&mut self, number: RawFd) {
        self.owner.give_up(number);
        self.all.remove(&number);
    }

    pub(crate) fn undecided_numbers(&self) -> Vec<RawFd> {
        let undecided = self.all.iter().filter(|(_, it)| matches!(it, Descriptor::Undecided(_)));
        undecided.map(|(number, _)| *number).collect()
    }
}

/// The standard library gives a child program up to three pipes, and one more for the error of `exec`.
const PIPES_OF_PROGRAM: usize = 4;
