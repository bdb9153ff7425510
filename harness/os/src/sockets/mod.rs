//! A model of the sockets of Linux, for the services in a simulation. It makes no system call and reads no clock.
//!
//! `linked` and `traced` turn the calls of a service into calls of [`Sockets`]. The simulation takes the packets and timers that follow
//! from them, and hands each back at its time. The model belongs to the kernel of a node, so it goes on while the node is paused.
//!
//! The kernel's settings are fixed: `rmem_max` is 4 MiB, and `tcp_syn_linear_timeouts` is 0.
//!
//! | File | Its one job |
//! |---|---|
//! | `descriptors` | which descriptors are simulated, and what a socket has done before that is known |
//! | `owners` | which of them another thread has closed |
//! | `pollers` | which sockets the event loop of a node must be told about |
//! | `stack` | the calls on a socket, and the arrival of a packet |
//! | `hosts` | names, addresses and ports |
//! | `tcp` | one end of a connection |
//! | `congestion` | how much it has in flight |
//! | `chunks` | which of its reads and writes are short |
//! | `udp` | the datagrams that wait in a socket |
//! | `remarks` | what the report says about the network |
//! | `abi` | addresses, options and events in the form of Linux |
//! | `packet`, `options` | plain data |

#![forbid(unsafe_code)]

#[cfg(all(shared_glibc, not(regatta_portable)))]
pub(crate) mod abi;
mod chunks;
mod congestion;
mod descriptors;
mod hosts;
mod options;
mod owners;
mod packet;
mod pollers;
mod remarks;
mod stack;
mod tcp;
mod udp;

use std::os::fd::RawFd;
use std::sync::Arc;

pub(crate) use descriptors::{Descriptor, OptionCall, PipeId, Step, Undecided};
pub use hosts::Subnet;
pub(crate) use options::{Options, Protocol, SocketKind};
pub(crate) use owners::disown;
pub use owners::losses;
pub(crate) use packet::{BUFFER_BYTES, Marks};
pub use packet::{Body, Packet, SEGMENT_BYTES, TcpHeader};
pub use pollers::{EventLoop, LOOK_EVERY, PollerId};
pub(crate) use pollers::{Registration, Source};
pub use remarks::Remark;
pub(crate) use stack::{Listed, ReceiveMode, Sending};
pub use stack::{Output, SocketId};
pub(crate) use tcp::LinuxState;
pub(crate) use udp::is_broadcast;

use crate::threads::{AwaitedSockets, Threads};

/// The sockets of all nodes of a simulation.
#[derive(Default)]
pub struct Sockets {
    /// What each simulated descriptor stands for.
    pub descriptors: descriptors::Descriptors,
    /// The event loops, and what they wait for.
    pub pollers: pollers::Pollers,
    /// TCP and UDP of all nodes.
    pub stack: stack::Stack,
    /// Set if a node has threads that may block on a descriptor.
    pub threads: Option<Arc<Threads>>,
}

impl Sockets {
    /// Forgets a descriptor, and closes its socket unless it has a duplicate. Returns that socket if it was undecided.
    pub(crate) fn close(&mut self, number: RawFd) -> Option<Undecided> {
        let descriptor = self.descriptors.get(number)?;
        let is_last = !self.descriptors.has_duplicate(number);
        self.descriptors.remove(number);
        match descriptor {
            Descriptor::Simulated(id) => {
                // A registration belongs to the socket, and outlives its number: see epoll(7).
                if is_last {
                    self.pollers.remove_registrations(Source::Socket(id), |_| true);
                    self.descriptors.inherited.remove(&id);
                    self.stack.close(id);
                }
                None
            }
            Descriptor::Undecided(key) if is_last => self.descriptors.undecided.remove(&key),
            Descriptor::Undecided(_) => None,
            Descriptor::Poller(id) => {
                if self.pollers.is_for_threads(id) && !self.descriptors.has(descriptor) {
                    self.pollers.remove(id);
                }
                None
            }
            Descriptor::Pipe(id) => {
                self.pollers.deregister_pipe(id, number);
                self.notify_pipe(id);
                None
            }
        }
    }

    /// What a thread that waits for a socket or an `epoll` is waiting for.
    pub fn awaited(&self) -> AwaitedSockets {
        let mut peers = Vec::new();
        for (id, peer) in self.stack.peers() {
            let pollers = self.pollers.registrations(Source::Socket(id)).map(|it| it.poller.key());
            peers.extend(pollers.chain([id.key()]).map(|key| (key, peer.clone())));
        }
        AwaitedSockets { peers, listeners: self.stack.listeners().map(SocketId::key).collect() }
    }

    /// Closes what other threads have closed. `note` gets the name of each socket's host.
    pub fn close_lost(&mut self, note: impl Fn(&str)) {
        let mut lowest = 0;
        while let Some((number, descriptor)) = self.descriptors.first_lost(lowest) {
            let simulated =
                if let Descriptor::Simulated(id) = descriptor { self.stack.kind(id).ok() } else { None };
            let kind = self.close(number).map(|undecided| undecided.kind).or(simulated);
            if let Some(name) = kind.and_then(|kind| self.stack.hosts.name(kind.host)) {
                note(name);
            }
            lowest = number;
        }
    }

    /// Tells the event loops and the blocked threads which of their sockets have changed.
    ///
    /// What a host has sent to itself shows at once, but a thread that waits for it wakes up later. Otherwise two programs could
    /// talk for ever at one instant.
    pub fn notify(&mut self) {
        for socket in self.stack.changed.drain(..) {
            self.pollers.notify(Source::Socket(socket));
            self.threads.iter().for_each(|threads| _ = threads.wake(socket.key(), usize::MAX));
        }

        self.stack.deliver_local();
        self.stack.changed.dedup();
        for socket in self.stack.changed.drain(..) {
            self.pollers.mark(Source::Socket(socket));
            self.stack.output.push(Output::Wake(socket));
        }
    }

    /// The time of an [`Output::Wake`] has come.
    pub fn wake(&mut self, socket: SocketId) {
        self.pollers.wake_for(Source::Socket(socket));
        self.threads.iter().for_each(|threads| _ = threads.wake(socket.key(), usize::MAX));
    }

    /// The same for any source, but only for the event loops whose registration the change concerns.
    pub(crate) fn notify_source(&mut self, source: Source, is_concerned: impl Fn(&Registration) -> bool) {
        self.pollers.notify_if(source, is_concerned);
        self.threads.iter().for_each(|threads| _ = threads.wake(source.key(), usize::MAX));
    }

    /// The same for a pipe that the kernel is about to change.
    pub(crate) fn notify_pipe(&mut self, pipe: PipeId) {
        self.pollers.notify_pipe(pipe);
        self.threads.iter().for_each(|threads| _ = threads.wake(pipe.key(), usize::MAX));
    }
}
