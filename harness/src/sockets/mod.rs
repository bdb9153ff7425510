//! A model of the sockets of Linux, for the services in a simulation. It makes no system call and reads no clock.
//!
//! `system` turns the calls of the C library into calls of [`Sockets`]. The simulation takes the packets and timers that follow
//! from them, and hands each back at its time. The model belongs to the kernel of a node, so it goes on while the node is paused.
//!
//! | File | Its one job |
//! |---|---|
//! | `descriptors` | which descriptors are simulated, and what a socket has done before that is known |
//! | `pollers` | which sockets the event loop of a node must be told about |
//! | `stack` | the calls on a socket, and the arrival of a packet |
//! | `hosts` | names, addresses and ports |
//! | `tcp` | one end of a connection |
//! | `udp` | the datagrams that wait in a socket |
//! | `packet`, `options` | plain data |

mod descriptors;
mod hosts;
mod options;
mod packet;
mod pollers;
mod stack;
mod tcp;
mod udp;

pub(crate) use descriptors::{Descriptor, Step, Undecided};
pub(crate) use hosts::address_of;
pub(crate) use options::{Options, Protocol, SocketKind};
pub(crate) use packet::{Body, Packet, TcpHeader};
pub(crate) use pollers::{EventLoop, PollerId, Readiness, Registration};
pub(crate) use stack::{Output, ReceiveMode, SocketId};

/// The sockets of all nodes of a simulation.
#[derive(Default)]
pub(crate) struct Sockets {
    pub(crate) descriptors: descriptors::Descriptors,
    pub(crate) pollers: pollers::Pollers,
    pub(crate) stack: stack::Stack,
}

impl Sockets {
    /// Tells the event loops which of their sockets have changed.
    pub(crate) fn notify(&mut self) {
        for socket in self.stack.changed.drain(..) {
            self.pollers.notify(socket);
        }
    }
}
