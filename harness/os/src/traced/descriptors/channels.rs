//! The descriptions whose bytes stay in the kernel: pipes, Unix sockets, netlink and inotify.
//!
//! The tracer holds a duplicate of each, and its own `epoll` tells which have changed. Only a thread that has the turn can
//! change them, so those events repeat. In the kernel, a channel always has `O_NONBLOCK`.

use std::collections::BTreeSet;
use std::ffi::c_int;
use std::io::{self, IoSlice};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, epoll, poll};
use rustix::io::{Errno, ioctl_fionbio, retry_on_intr};

use super::description::{Description, Kind};
use super::tables::Descriptors;
use crate::files::unfollowed;
use crate::sockets::Source;
use crate::sockets::abi::events::{ALWAYS_REPORTED, READABLE, WRITABLE};
use crate::traced::sockets::Inode;
use crate::traced::{Call, Kernel, Next, Outcome, Parts};

pub(crate) struct Channel {
    pub(crate) duplicate: OwnedFd,
    pub(crate) class: Class,
    pub(crate) settings: Mutex<ChannelSettings>,
    /// The events that it may be ready for. It gains none without an event in the tracer's `epoll`.
    possible_events: AtomicU32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    Pipe {
        can_read: bool,
    },
    UnixStream,
    /// `SOCK_DGRAM` or `SOCK_SEQPACKET`.
    UnixPackets,
    Netlink,
    Inotify,
    /// A program waits for it, but no read or write of it blocks. A `pidfd` is one.
    Polled,
}

#[derive(Default)]
pub(crate) struct ChannelSettings {
    /// Whether `SO_RCVTIMEO` or `SO_SNDTIMEO` was set.
    pub(crate) has_timeout: bool,
    /// The file of a Unix socket that is bound to a path.
    pub(crate) bound_at: Option<Inode>,
    /// Whether `O_ASYNC` was ever set. The kernel may then send `SIGIO` at each change.
    pub(super) sends_signals: bool,
}

/// The tracer's `epoll`.
pub(super) struct Watcher {
    epoll: OwnedFd,
    /// Whether a channel was used since the events were last taken.
    pub(super) may_have_events: bool,
    /// Any call on a file may change these.
    inotifies: BTreeSet<Source>,
}

impl Channel {
    /// Which of these events it is ready for.
    pub(crate) fn ready(&self, wanted: u32) -> u32 {
        let wanted = wanted | ALWAYS_REPORTED;
        if self.possible_events.load(Relaxed) & wanted == 0 {
            return 0;
        }

        let mut polled = [PollFd::new(&self.duplicate, PollFlags::from_bits_retain(EVENTS as u16))];
        retry_on_intr(|| poll(&mut polled, Some(&AT_ONCE))).expect("one open descriptor can be polled");
        let events = polled[0].revents().bits().into();
        self.possible_events.store(events, Relaxed);
        events & wanted
    }

    /// Writes for a program. `Errno::PIPE` comes without a signal, because the tracer ignores `SIGPIPE`.
    pub(super) fn write(&self, bytes: &[u8], flags: c_int) -> Result<usize, Errno> {
        if self.class.is_socket() {
            let flags = rustix::net::SendFlags::from_bits_retain((flags | libc::MSG_NOSIGNAL) as u32);
            rustix::net::send(&self.duplicate, bytes, flags)
        } else {
            // A call without the C library would be trapped for the simulated disk, which is slow.
            // SAFETY: an `IoSlice` has the layout of an `iovec`.
            let count = unfollowed(|| unsafe {
                libc::writev(self.duplicate.as_raw_fd(), [IoSlice::new(bytes)].as_ptr().cast(), 1)
            });
            count
                .try_into()
                .map_err(|_| Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO))
        }
    }
}

impl Class {
    pub(crate) const fn is_unix(self) -> bool {
        matches!(self, Self::UnixStream | Self::UnixPackets)
    }

    pub(crate) const fn is_socket(self) -> bool {
        self.is_unix() || matches!(self, Self::Netlink)
    }
}

impl Watcher {
    pub(super) fn new() -> Result<Self, Errno> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        Ok(Self { epoll, may_have_events: false, inotifies: BTreeSet::new() })
    }

    pub(super) fn forget(&mut self, source: Source) {
        self.inotifies.remove(&source);
        self.may_have_events = true;
    }

    /// The tokens of the channels that have changed, in order, each with what it is ready for.
    fn take_events(&mut self) -> Vec<(u64, u32)> {
        let mut all = Vec::new();
        let mut has_more = std::mem::take(&mut self.may_have_events) || !self.inotifies.is_empty();
        while has_more {
            let mut buffer = [const { std::mem::MaybeUninit::uninit() }; EVENTS_AT_ONCE];
            let (events, room) =
                epoll::wait(&self.epoll, &mut buffer, Some(&AT_ONCE)).expect("a wait of no time cannot fail");
            all.extend(events.iter().map(|&epoll::Event { flags, data, .. }| (data.u64(), flags.bits())));
            has_more = room.is_empty();
        }
        all.sort_unstable();
        all
    }
}

impl Descriptors {
    /// Follows a channel that the kernel has just opened. Fails with `Errno::PERM` for a plain file.
    pub(crate) fn adopt(
        &mut self,
        call: &mut Call<'_>,
        number: RawFd,
        class: Class,
        flags: c_int,
    ) -> Result<Arc<Description>, Errno> {
        let duplicate = call.duplicate(number).inspect_err(|error| check_host(call, *error))?;
        if class != Class::Polled && flags & libc::O_NONBLOCK == 0 {
            ioctl_fionbio(&duplicate, true)?;
        }
        let channel =
            Channel { duplicate, class, settings: Mutex::default(), possible_events: u32::MAX.into() };
        let description = self.describe(call.machine, Kind::Channel(channel), flags);

        let duplicate = &description.channel().expect("it was just made as one").duplicate;
        let token = epoll::EventData::new_u64(description.token());
        let events = epoll::EventFlags::from_bits_retain(EVENTS) | epoll::EventFlags::ET;
        epoll::add(&self.watcher.epoll, duplicate, token, events)
            .inspect_err(|error| check_host(call, *error))?;
        self.watcher.may_have_events = true;

        self.table(call.process).insert(number, Arc::clone(&description));
        Ok(description)
    }

    /// A call is about to use a channel, which may change it and its peer.
    pub(crate) fn touch(&mut self, channel: &Channel) {
        channel.possible_events.store(u32::MAX, Relaxed);
        self.watcher.may_have_events = true;
    }

    pub(super) fn notify_channels(&mut self, kernel: &mut Kernel) {
        for (token, events) in self.watcher.take_events() {
            let Some(description) = self.of_token(token) else { continue };
            let channel = description.channel().expect("only channels are watched");
            channel.possible_events.store(events, Relaxed);
            self.notify(&description, events);

            if channel.settings.lock().sends_signals {
                for process in kernel.processes_of(description.machine) {
                    kernel.look_for_signal(process, libc::SIGIO);
                }
            }
        }
    }
}

pub(super) fn create_inotify(call: &mut Call<'_>, parts: &mut Parts, flags: c_int) -> Outcome {
    let number = call.perform().inspect_err(|error| check_host(call, *error))?;
    let description = parts.descriptors.adopt(call, number as RawFd, Class::Inotify, flags)?;
    parts.descriptors.watcher.inotifies.insert(description.source);
    Ok(Next::Done(number))
}

/// An error that comes from a limit of the host must not reach a program, where it could become a finding.
fn check_host(call: &mut Call<'_>, error: Errno) {
    if [Errno::MFILE, Errno::NFILE, Errno::NOSPC, Errno::NOMEM].contains(&error) {
        let thread = call.thread;
        call.limit(
            thread,
            format!("more pipes, Unix sockets or inotify instances than the host allows ({error})"),
        );
    }
}

/// All that a program can ask for.
const EVENTS: u32 = READABLE | WRITABLE | (libc::EPOLLPRI | libc::EPOLLRDHUP) as u32;
/// One call seldom changes more than two channels.
const EVENTS_AT_ONCE: usize = 16;
const AT_ONCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };
