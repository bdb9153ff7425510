//! Which descriptors of the program are simulated.
//!
//! Every socket has a real descriptor. It becomes simulated when the tokio runtime of a node registers it, and the real socket then
//! only holds its number and its options. Whether that will happen is not known before: hyper and `from_std` begin with a blocking
//! socket. So a socket is [`Undecided`] at first, and one that is used in any other way stays real.
//!
//! So a blocking `bind` to a port that is in use on the real machine appears to succeed. The socket works if it is then
//! handed to tokio. Otherwise its next use fails.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::fd::RawFd;

use rustix::io::Errno;

use super::options::{Options, SocketKind};
use super::pollers::PollerId;
use super::stack::SocketId;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Descriptor {
    /// The key of its notes, which its duplicates share.
    Undecided(u64),
    Simulated(SocketId),
    /// The `epoll` of a node's runtime.
    Poller(PollerId),
}

/// What a socket has been asked to do so far.
#[derive(Debug)]
pub(crate) struct Undecided {
    pub(crate) kind: SocketKind,
    pub(crate) options: Options,
    /// The names of the options that it has set and that are not simulated.
    pub(crate) unknown_options: Vec<String>,
    /// Each call of `setsockopt`: level, name and value.
    pub(crate) option_calls: Vec<(i32, i32, Vec<u8>)>,
    pub(crate) steps: Vec<Step>,
    /// How many of the steps the kernel has seen. A blocking socket does each at once, and the others put them off.
    pub(crate) steps_done: usize,
    /// Why the kernel has refused a step that the simulation allows. Other nodes and runs may hold the real port.
    pub(crate) refusal: Option<Errno>,
    /// Whether the program has read a port that the kernel chose.
    pub(crate) has_real_port: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    Bind(SocketAddr),
    Listen(i32),
    Connect(SocketAddr),
}

#[derive(Default)]
pub(crate) struct Descriptors {
    all: BTreeMap<RawFd, Descriptor>,
    pub(crate) undecided: BTreeMap<u64, Undecided>,
    opened: u64,
    /// Until there is a duplicate, no call has to look for one.
    has_duplicates: bool,
    /// Whether the service has threads of its own. The table does not learn of the sockets that those close.
    pub(crate) may_be_stale: bool,
}

impl Descriptors {
    pub(crate) fn get(&self, number: RawFd) -> Option<Descriptor> {
        self.all.get(&number).copied()
    }

    pub(crate) fn insert(&mut self, number: RawFd, descriptor: Descriptor) {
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

    pub(crate) fn insert_duplicate(&mut self, number: RawFd, descriptor: Descriptor) {
        self.has_duplicates |= !matches!(descriptor, Descriptor::Poller(_));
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

    pub(crate) fn remove(&mut self, number: RawFd) {
        self.all.remove(&number);
    }

    pub(crate) fn undecided_numbers(&self) -> Vec<RawFd> {
        let undecided = self.all.iter().filter(|(_, it)| matches!(it, Descriptor::Undecided(_)));
        undecided.map(|(number, _)| *number).collect()
    }
}
