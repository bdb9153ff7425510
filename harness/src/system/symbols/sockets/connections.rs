//! Opens, binds, connects and closes sockets.

use std::ffi::c_int;
use std::os::fd::BorrowedFd;

use rustix::io::Errno;

use super::addresses::{AddressIn, AddressOut};
use super::undecided::{add_step, is_blocking, placeholder, undo_steps};
use super::{Answer, Call, checked, done};
use crate::sockets::{Descriptor, Protocol, SocketId, SocketKind, Step};
use crate::system::Escape;

impl Call<'_> {
    /// Takes note of a new socket.
    pub(super) fn opened(&mut self, number: c_int, domain: c_int, style: c_int) -> Option<()> {
        let protocol = match style & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) {
            _ if ![libc::AF_INET, libc::AF_INET6].contains(&domain) => None,
            libc::SOCK_STREAM => Some(Protocol::Tcp),
            libc::SOCK_DGRAM => Some(Protocol::Udp),
            _ => None,
        };
        let host = self.system.node().and_then(|node| self.sockets.stack.hosts.named(&node));
        let Some((host, protocol)) = host.zip(protocol) else {
            self.system.escapes(Escape::Socket);
            return None;
        };
        let kind = SocketKind { host, protocol, is_v6: domain == libc::AF_INET6 };
        self.sockets.descriptors.insert_undecided(number, kind);
        Some(())
    }

    pub(super) fn bind(&mut self, number: c_int, address: AddressIn) -> Answer {
        let Some(socket) = self.undecided(number) else {
            return self.with_socket(number, |call, id, kind| {
                call.sockets.stack.bind(id, address.read(kind.is_v6)?).map(|()| 0)
            });
        };

        let (kind, options) = (socket.kind, socket.options);
        let check = |address| self.sockets.stack.check_bind(kind, &options, address).map(|()| address);
        match address.read(kind.is_v6).and_then(check) {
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
        if let Some(socket) = self.undecided(number)
            && let Ok(peer) = peer.read(socket.kind.is_v6)
            && (!is_blocking(number) || socket.kind.protocol == Protocol::Udp && peer.ip().is_loopback())
        {
            add_step(number, socket, Step::Connect(peer));
            return Some(begun(socket.kind.protocol));
        }

        self.with_socket(number, |call, id, kind| {
            call.sockets.stack.connect(id, peer.read(kind.is_v6)?)?;
            begun(kind.protocol)
        })
    }

    pub(super) fn accept(&mut self, number: c_int, peer: AddressOut, flags: c_int) -> Answer {
        self.with_socket(number, |call, listener, kind| {
            let (id, address) = call.sockets.stack.accept(listener)?;
            let accepted = placeholder(kind, flags).inspect_err(|_| call.sockets.stack.close(id))?;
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
        let peer = socket
            .steps
            .iter()
            .rev()
            .find_map(|step| if let Step::Connect(peer) = step { Some(*peer) } else { None });
        let Some(&Step::Bind(mut address)) = socket.steps.first() else { return None };

        if address.port() == 0 {
            // A socket that no longer blocks is on its way to tokio, and its port must follow from the seed.
            if !is_blocking(number) {
                undo_steps(&numbers, socket).ok()?;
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
        self.with_socket(number, |call, id, kind| {
            place.write(Some(call.sockets.stack.peer_address(id)?), kind.is_v6);
            Ok(0)
        })
    }

    pub(super) fn shut_down(&mut self, number: c_int, how: c_int) -> Answer {
        let id = self.simulated_socket(number)?;
        done(id.and_then(|id| self.sockets.stack.shut_down(id, how != libc::SHUT_WR, how != libc::SHUT_RD)))
    }

    /// Forgets a descriptor. The C library then closes the real one.
    pub(super) fn closes(&mut self, number: c_int) -> Answer {
        let descriptor = self.sockets.descriptors.get(number)?;
        let is_last = self.sockets.descriptors.with_duplicates(number).len() == 1;
        match descriptor {
            Descriptor::Simulated(id) => {
                self.sockets.pollers.deregister(id, number);
                if is_last {
                    self.sockets.stack.close(id);
                }
            }
            Descriptor::Undecided(_) if is_last => {
                let (socket, _) = self.take_undecided(number)?;
                // quinn binds a socket only to find out whether the kernel has an option of UDP.
                let is_probe = socket.option_calls.iter().any(|(level, ..)| *level == libc::SOL_UDP);
                if socket.steps_done > 0 && !is_probe {
                    self.system.escapes(Escape::Socket);
                }
            }
            Descriptor::Undecided(_) | Descriptor::Poller(_) => {}
        }
        self.sockets.descriptors.remove(number);
        None
    }

    /// Answers the commands of `fcntl` that duplicate a descriptor.
    pub(super) fn duplicate(&mut self, number: c_int, command: c_int, lowest: c_int) -> Answer {
        let duplicates = [libc::F_DUPFD, libc::F_DUPFD_CLOEXEC].contains(&command);
        let descriptor = self.sockets.descriptors.get(number).filter(|_| duplicates)?;
        // SAFETY: these commands take a number.
        let duplicate = checked(unsafe { libc::fcntl(number, command, lowest) });
        Some(duplicate.map(|duplicate| {
            self.sockets.descriptors.insert_duplicate(duplicate, descriptor);
            duplicate as isize
        }))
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
            if result == Err(Errno::AGAIN) && !self.sockets.pollers.is_registered(id) && is_blocking(number) {
                self.system.escapes(Escape::BlockingCall);
            }
            result
        }))
    }
}

fn real_port(number: c_int) -> Option<u16> {
    // SAFETY: the socket is open, and is not closed here.
    let socket = unsafe { BorrowedFd::borrow_raw(number) };
    Some(std::net::UdpSocket::from(socket.try_clone_to_owned().ok()?).local_addr().ok()?.port())
}
