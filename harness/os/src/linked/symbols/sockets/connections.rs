//! Opens, binds, connects and closes sockets.

use std::ffi::c_int;
use std::os::fd::BorrowedFd;

use rustix::io::Errno;

use super::addresses::{AddressIn, AddressOut};
use super::undecided::{add_step, is_blocking, placeholder, set_options, undo_steps};
use super::{Answer, Call, in_simulation};
use crate::linked::{Escape, threads};
use crate::sockets::abi::connections::OPEN_FLAGS;
use crate::sockets::{Descriptor, Protocol, SocketId, SocketKind, Step, disown};

impl Call<'_> {
    /// Takes note of a new socket. It is closed if that fails.
    ///
    /// # Safety
    /// Nothing else knows this number.
    pub(super) unsafe fn opened(&mut self, number: c_int, domain: c_int, style: c_int) -> Result<(), Errno> {
        let protocol = match style & !OPEN_FLAGS {
            _ if ![libc::AF_INET, libc::AF_INET6].contains(&domain) => None,
            libc::SOCK_STREAM => Some(Protocol::Tcp),
            libc::SOCK_DGRAM => Some(Protocol::Udp),
            _ => None,
        };
        let host = self.system.node().and_then(|node| self.sockets.stack.hosts.named(&node));
        let Some((host, protocol)) = host.zip(protocol) else {
            self.system.escapes(Escape::Socket);
            return Ok(());
        };
        let kind = SocketKind { host, protocol, is_v6: domain == libc::AF_INET6 };
        self.sockets.descriptors.insert_undecided(number, kind);
        if !threads::is_on_node() {
            return Ok(());
        }

        // SAFETY: nothing else knows this number.
        let id = self.make_simulated(number).inspect_err(|_| _ = unsafe { libc::close(number) })?;
        // It may become a listener.
        self.sockets.descriptors.inherited.insert(id, Vec::new());
        Ok(())
    }

    pub(super) fn bind(&mut self, number: c_int, address: AddressIn) -> Answer {
        let Some(socket) = self.undecided(number) else {
            return self.with_socket(number, |call, id, kind| {
                call.sockets.stack.bind(id, address.read_strictly(kind.is_v6)?).map(|()| 0)
            });
        };
        if !socket.steps.is_empty() {
            return Some(Err(Errno::INVAL));
        }

        let (kind, options) = (socket.kind, socket.options);
        let check = |address| {
            self.sockets.stack.check_bind(kind, &options, address)?;
            let is_taken = self.sockets.descriptors.prevent_bind(kind, &options, address);
            if is_taken { Err(Errno::ADDRINUSE) } else { Ok(address) }
        };
        match address.read_strictly(kind.is_v6).and_then(check) {
            Ok(address) => add_step(number, self.undecided(number)?, Step::Bind(address)),
            // The real machine may have this address.
            Err(Errno::ADDRNOTAVAIL) if is_blocking(number) => return self.make_real(number).map(Err),
            Err(error) => return Some(Err(error)),
        }
        Some(Ok(0))
    }

    pub(super) fn listen(&mut self, number: c_int, backlog: c_int) -> Answer {
        let Some(socket) = self.undecided(number) else {
            return self
                .with_socket(number, |call, id, _| call.sockets.stack.listen(id, backlog).map(|()| 0));
        };
        add_step(number, socket, Step::Listen(backlog));
        Some(Ok(0))
    }

    pub(super) fn connect(&mut self, number: c_int, peer: AddressIn) -> Answer {
        let begun = |protocol| if protocol == Protocol::Tcp { Err(Errno::INPROGRESS) } else { Ok(0) };
        let read = |kind: SocketKind| match kind.protocol {
            Protocol::Tcp => peer.read_strictly(kind.is_v6),
            Protocol::Udp => peer.read(kind.is_v6),
        };

        if let Some(socket) = self.undecided(number).filter(|_| !peer.has_no_family()) {
            let peer = match read(socket.kind) {
                Ok(peer) => peer,
                Err(error) => return Some(Err(error)),
            };
            if !is_blocking(number) || socket.kind.protocol == Protocol::Udp && peer.ip().is_loopback() {
                add_step(number, socket, Step::Connect(peer));
                return Some(begun(socket.kind.protocol));
            }
        }

        self.with_socket(number, |call, id, _| call.sockets.stack.connect_call(id, peer.bytes()).map(|()| 0))
    }

    pub(super) fn accept(&mut self, number: c_int, peer: AddressOut, flags: c_int) -> Answer {
        self.with_socket(number, |call, listener, kind| {
            call.sockets.stack.check_accept(listener, flags)?;
            // First, so that the connection goes on waiting if there is no descriptor for it.
            let accepted = call.new_number(placeholder(kind, flags))?;
            let (id, address) = call.sockets.stack.accept(listener)?;

            if let Some(options) = call.sockets.descriptors.inherited.get(&listener) {
                set_options(accepted, options);
            }
            call.sockets.descriptors.insert(accepted, Descriptor::Simulated(id));
            peer.write(Some(address), kind.is_v6);
            Ok(accepted as isize)
        })
    }

    pub(super) fn local_address(&mut self, number: c_int, place: AddressOut) -> Answer {
        if self.undecided(number).is_some() {
            return self.address_of_undecided(number, place);
        }
        self.with_socket(number, |call, id, kind| {
            place.write(Some(call.sockets.stack.local_address(id)?), kind.is_v6);
            Ok(0)
        })
    }

    /// A socket that has asked for any port keeps the port that the program is told now.
    fn address_of_undecided(&mut self, number: c_int, place: AddressOut) -> Answer {
        let numbers = self.sockets.descriptors.with_duplicates(number);
        let socket = self.undecided(number)?;
        let kind = socket.kind;
        let peer = socket.peer();
        // `connect` and `listen` bind a socket that has no address. The kernel has not seen them yet.
        if socket.steps_done == 0 && matches!(socket.steps.first()?, Step::Connect(_) | Step::Listen(_)) {
            socket.steps.insert(0, Step::Bind(kind.any_address()));
        }
        let mut address = socket.binding()?.address;

        if address.port() == 0 {
            // A socket that no longer blocks is on its way to tokio, and its port must follow from the seed.
            if !is_blocking(number) {
                // SAFETY: the model has these numbers for the socket.
                unsafe { undo_steps(&numbers, socket) }.ok()?;
            }
            let is_real = socket.steps_done > 0 && socket.refusal.is_none();
            socket.has_real_port = is_real;
            let port = if is_real { real_port(number) } else { self.sockets.stack.choose_port(kind).ok() };
            address.set_port(port?);
            self.undecided(number)?.steps[0] = Step::Bind(address);
        }
        if let Some(peer) = peer.filter(|_| address.ip().is_unspecified()) {
            address.set_ip(self.sockets.stack.hosts.source(kind.host, peer.ip()));
        }
        place.write(Some(address), kind.is_v6);
        Some(Ok(0))
    }

    pub(super) fn peer_address(&mut self, number: c_int, place: AddressOut) -> Answer {
        if self.undecided(number).is_some_and(|socket| socket.peer().is_none()) {
            return Some(Err(Errno::NOTCONN));
        }
        self.with_socket(number, |call, id, kind| {
            place.write(Some(call.sockets.stack.peer_address(id)?), kind.is_v6);
            Ok(0)
        })
    }

    pub(super) fn shut_down(&mut self, number: c_int, how: c_int) -> Answer {
        self.with_socket(number, |call, id, _| call.sockets.stack.shutdown_call(id, how).map(|()| 0))
    }

    /// Forgets a descriptor of this simulation.
    pub(super) fn closes(&mut self, number: c_int) {
        let Some(socket) = self.sockets.close(number) else { return };
        // quinn binds a socket only to find out whether the kernel has an option of UDP.
        let is_probe = socket.option_calls.iter().any(|(level, ..)| *level == libc::SOL_UDP);
        if socket.steps_done > 0 && !is_probe {
            self.system.escapes(Escape::Socket);
        }
    }

    /// Answers a call if its socket is simulated.
    pub(super) fn with_socket(
        &mut self,
        number: c_int,
        act: impl FnOnce(&mut Self, SocketId, SocketKind) -> Result<isize, Errno>,
    ) -> Answer {
        Some(self.simulated_socket(number)?.and_then(|id| {
            let kind = self.sockets.stack.kind(id)?;
            let result = act(self, id, kind);
            let would_block = result == Err(Errno::AGAIN) && !threads::is_member();
            if would_block && !self.sockets.pollers.is_registered(id) && is_blocking(number) {
                self.system.escapes(Escape::BlockingCall);
            }
            result
        }))
    }
}

/// A thread closes a descriptor. The simulation of this thread forgets it now, and any other before its next call.
pub(super) fn forget(number: c_int) {
    in_simulation(|call| {
        call.closes(number);
        Some(())
    });
    disown(number);
}

fn real_port(number: c_int) -> Option<u16> {
    // SAFETY: the socket is open, and is not closed here.
    let socket = unsafe { BorrowedFd::borrow_raw(number) };
    Some(std::net::UdpSocket::from(socket.try_clone_to_owned().ok()?).local_addr().ok()?.port())
}
