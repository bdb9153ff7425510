//! The functions of glibc through which a service uses sockets. They give the calls of a simulated node to [`Sockets`].
//!
//! | File | Its one job |
//! |---|---|
//! | `connections` | opens, binds, connects and closes |
//! | `duplicates` | gives a socket another number |
//! | `transfer` | sends and receives |
//! | `options` | `setsockopt`, `getsockopt` and `ioctl` |
//! | `epoll`, `poll` | wait for several descriptors |
//! | `blocking` | lets a thread wait for one descriptor |
//! | `pipes` | the descriptors whose bytes stay in the kernel |
//! | `unix` | the same for Unix sockets with an address |
//! | `host` | the processors, and the wall clock of C code |
//! | `names` | host names |
//! | `undecided` | makes a new socket simulated, or real for good |
//! | `addresses` | the C form of an address |

mod addresses;
mod blocking;
mod connections;
mod duplicates;
mod epoll;
mod host;
mod names;
mod options;
mod pipes;
mod poll;
mod transfer;
mod undecided;
pub(in crate::linked) mod unix;

use std::ffi::{CStr, c_char, c_int, c_long, c_uint, c_ulong, c_void};
use std::time::Duration;

use libc::{
    addrinfo, epoll_event, fd_set, iovec, mmsghdr, msghdr, nfds_t, off_t, pollfd, sigset_t, sockaddr,
    socklen_t, timespec, timeval,
};
use parking_lot::MutexGuard;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

use self::addresses::{AddressIn, AddressOut};
use self::blocking::Direction;
pub(super) use self::pipes::starts_program;
use super::files;
use super::posix::{real_socket, simulated};
use super::redefine::{Answer, checked, fail, redefine};
use crate::linked::{Escape, Simulated, SocketUse, WATCHER, start};
use crate::sockets::Sockets;

/// A call of a thread that has a simulation. The functions of the C library are the real ones meanwhile.
struct Call<'a> {
    system: &'a dyn Simulated,
    sockets: MutexGuard<'a, Sockets>,
}

impl Call<'_> {
    /// Takes the kernel's answer to a request for a descriptor.
    fn new_number(&mut self, answer: Result<c_int, Errno>) -> Result<c_int, Errno> {
        match answer {
            // If the table still has the number, it was closed a moment ago, or without the C library.
            Ok(number) => self.closes(number),
            Err(Errno::MFILE) => {
                let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
                self.system.escapes(Escape::NoDescriptor(limit));
            }
            Err(_) => {}
        }
        answer
    }

    /// Lets the report name something that works otherwise on Linux.
    fn lacks(&self, what: &'static str) {
        self.system.escapes(Escape::SocketCall(what));
    }
}

fn in_simulation<T>(act: impl FnOnce(&mut Call<'_>) -> Option<T>) -> Option<T> {
    simulated(|system| {
        let mut call = Call { system, sockets: system.sockets() };
        let answer = act(&mut call);
        call.sockets.notify();
        answer
    })?
}

/// A blocking socket of this node may be on its way to the new thread, whose calls are not simulated.
pub(super) fn before_new_thread() {
    in_simulation(|call| {
        let host = call.sockets.stack.hosts.named(&call.system.node()?)?;
        for number in call.sockets.descriptors.undecided_numbers() {
            let is_meant = call.undecided(number).is_some_and(|it| it.kind.host == host && it.steps_done > 0);
            if let Some(error) = is_meant.then(|| call.make_real(number)).flatten() {
                call.system.escapes(Escape::RefusedPort(error.to_string()));
            }
        }
        Some(())
    });
}

/// The one symbol of this module that is not weak. It makes the linker take the object file that has the others.
#[unsafe(no_mangle)]
extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    let answer = checked(real_socket(domain, kind, protocol));
    let simulated = in_simulation(|call| {
        // SAFETY: the kernel has just given out this number.
        Some(
            call.new_number(answer)
                .and_then(|number| unsafe { call.opened(number, domain, kind) }.map(|()| number)),
        )
    });
    simulated.unwrap_or(answer).unwrap_or_else(fail)
}

redefine! {
    fn bind(number: c_int, address: *const sockaddr, length: socklen_t) -> c_int {
        super::threads::family::binds(number);
        unix::binds(number);
        in_simulation(|call| call.bind(number, AddressIn::new(address, length)))
    }
    fn listen(number: c_int, backlog: c_int) -> c_int {
        WATCHER.get().into_iter().for_each(|watcher| (watcher.note)(SocketUse::Listen));
        unix::listens(number);
        in_simulation(|call| call.listen(number, backlog))
    }
    fn connect(number: c_int, address: *const sockaddr, length: socklen_t) -> c_int {
        blocking::connect(number, AddressIn::new(address, length)).or_else(|| unix::connect(number, address, length))
    }
    fn accept(number: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int {
        blocking::transfer(number, Direction::In, 0, |call| {
            call.accept(number, AddressOut::new(address, length), 0).or_else(|| call.accept_unix(number, address, length, 0))
        })
    }
    fn accept4(number: c_int, address: *mut sockaddr, length: *mut socklen_t, flags: c_int) -> c_int {
        blocking::transfer(number, Direction::In, 0, |call| {
            call.accept(number, AddressOut::new(address, length), flags).or_else(|| call.accept_unix(number, address, length, flags))
        })
    }
    fn getsockname(number: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int {
        in_simulation(|call| call.local_address(number, AddressOut::new(address, length)))
    }
    fn getpeername(number: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int {
        in_simulation(|call| call.peer_address(number, AddressOut::new(address, length)))
    }
    fn shutdown(number: c_int, how: c_int) -> c_int {
        blocking::transfer(number, Direction::Out, libc::MSG_DONTWAIT, |call| call.shut_down(number, how))
    }
    fn close(number: c_int) -> c_int {
        connections::forget(number);
        super::threads::file_locks::closes(number);
        None
    }

    fn dup(number: c_int) -> c_int {
        in_simulation(|call| call.duplicate(number, libc::F_DUPFD, 0))
    }
    fn dup2(number: c_int, target: c_int) -> c_int {
        (number != target).then(|| duplicates::replace(number, target, 0))
    }
    fn dup3(number: c_int, target: c_int, flags: c_int) -> c_int {
        Some(duplicates::replace(number, target, flags))
    }
    // The next three originals have variable arguments, which Linux passes like these.
    fn fcntl(number: c_int, command: c_int, argument: c_long) -> c_int {
        files::note_record_lock(number, command, argument);
        in_simulation(|call| call.duplicate(number, command, argument as c_int))
    }
    fn fcntl64(number: c_int, command: c_int, argument: c_long) -> c_int {
        files::note_record_lock(number, command, argument);
        in_simulation(|call| call.duplicate(number, command, argument as c_int))
    }

    fn ioctl(number: c_int, request: c_ulong, argument: *mut c_void) -> c_int {
        in_simulation(|call| call.control(number, request, argument))
    }
    fn setsockopt(number: c_int, level: c_int, name: c_int, value: *const c_void, length: socklen_t) -> c_int {
        in_simulation(|call| call.set_option(number, level, name, transfer::bytes(value, length as usize)))
    }
    fn getsockopt(number: c_int, level: c_int, name: c_int, value: *mut c_void, length: *mut socklen_t) -> c_int {
        in_simulation(|call| call.get_option(number, (level, name), value, length))
    }

    fn write(number: c_int, data: *const c_void, length: usize) -> isize {
        blocking::send(number, &[transfer::part(data, length)], 0, AddressIn::NONE)
            .or_else(|| pipes::write_unseen(number, data, length))
            .or_else(|| print(number, || transfer::bytes(data, length)))
            .or_else(|| files::answer(libc::SYS_write, [number.into(), data as c_long, length as c_long]))
    }
    fn writev(number: c_int, parts: *const iovec, count: c_int) -> isize {
        blocking::send(number, transfer::list(parts, count as usize), 0, AddressIn::NONE)
            .or_else(|| files::answer(libc::SYS_writev, [number.into(), parts as c_long, count.into()]))
    }
    fn send(number: c_int, data: *const c_void, length: usize, flags: c_int) -> isize {
        blocking::send(number, &[transfer::part(data, length)], flags, AddressIn::NONE)
    }
    fn sendto(number: c_int, data: *const c_void, length: usize, flags: c_int, to: *const sockaddr, to_length: socklen_t) -> isize {
        let address = AddressIn::new(to, to_length);
        unix::send_to(number, address, flags, |flags| libc::sendto(number, data, length, flags, to, to_length))
            .or_else(|| blocking::send(number, &[transfer::part(data, length)], flags, address))
    }
    fn sendmsg(number: c_int, message: *const msghdr, flags: c_int) -> isize {
        message.as_ref().and_then(|message| blocking::send_message(number, message, flags))
    }
    fn sendmmsg(number: c_int, messages: *mut mmsghdr, count: c_uint, flags: c_int) -> c_int {
        blocking::transfer(number, Direction::Out, flags, |call| {
            transfer::each(messages, count, |message| call.send_message(number, message, flags))
        })
    }
    fn sendfile(number: c_int, file: c_int, offset: *mut off_t, length: usize) -> isize {
        blocking::transfer(number, Direction::Out, 0, |call| call.send_file(number, file, offset.as_mut(), length))
    }
    fn sendfile64(number: c_int, file: c_int, offset: *mut off_t, length: usize) -> isize {
        blocking::transfer(number, Direction::Out, 0, |call| call.send_file(number, file, offset.as_mut(), length))
    }
    fn splice(from: c_int, from_offset: *mut off_t, to: c_int, to_offset: *mut off_t, length: usize, flags: c_uint) -> isize {
        in_simulation(|call| call.splice(from).or_else(|| call.splice(to)))
    }

    fn read(number: c_int, data: *mut c_void, length: usize) -> isize {
        blocking::read(number, &[transfer::part(data, length)])
    }
    fn readv(number: c_int, parts: *const iovec, count: c_int) -> isize {
        blocking::read(number, transfer::list(parts, count as usize))
    }
    fn recv(number: c_int, data: *mut c_void, length: usize, flags: c_int) -> isize {
        blocking::receive(number, &[transfer::part(data, length)], flags, AddressOut::NONE)
    }
    fn recvfrom(number: c_int, data: *mut c_void, length: usize, flags: c_int, from: *mut sockaddr, from_length: *mut socklen_t) -> isize {
        blocking::receive(number, &[transfer::part(data, length)], flags, AddressOut::new(from, from_length))
    }
    fn recvmsg(number: c_int, message: *mut msghdr, flags: c_int) -> isize {
        message.as_mut().and_then(|message| blocking::receive_message(number, message, flags))
    }
    fn recvmmsg(number: c_int, messages: *mut mmsghdr, count: c_uint, flags: c_int, timeout: *mut timespec) -> c_int {
        blocking::receive_messages(number, messages, count, flags)
    }

    fn epoll_create(size: c_int) -> c_int {
        in_simulation(|call| call.create_poller(0))
    }
    fn epoll_create1(flags: c_int) -> c_int {
        in_simulation(|call| call.create_poller(flags))
    }
    fn epoll_ctl(poller: c_int, operation: c_int, number: c_int, event: *mut epoll_event) -> c_int {
        in_simulation(|call| call.control_poller(poller, operation, number, event.as_ref().copied()))
    }
    fn epoll_wait(poller: c_int, events: *mut epoll_event, count_max: c_int, timeout_ms: c_int) -> c_int {
        epoll::wait(poller, events, count_max, timeout_ms.try_into().ok().map(Duration::from_millis))
    }
    // No signal is simulated, so a mask of signals changes nothing.
    fn epoll_pwait(poller: c_int, events: *mut epoll_event, count_max: c_int, timeout_ms: c_int, mask: *const sigset_t) -> c_int {
        epoll::wait(poller, events, count_max, timeout_ms.try_into().ok().map(Duration::from_millis))
    }
    fn epoll_pwait2(poller: c_int, events: *mut epoll_event, count_max: c_int, timeout: *const timespec, mask: *const sigset_t) -> c_int {
        poll::with_timeout(timeout.as_ref(), |timeout| epoll::wait(poller, events, count_max, timeout)).or_else(|| {
            // glibc has this function only since 2.35. The last argument is the size of the kernel's set of signals.
            let result = libc::syscall(libc::SYS_epoll_pwait2, poller, events, count_max, timeout, mask, size_of::<u64>());
            Some(checked(result as c_int).map(|count| count as isize))
        })
    }
    fn poll(polled: *mut pollfd, count: nfds_t, timeout_ms: c_int) -> c_int {
        poll::poll(poll::list(polled, count), timeout_ms.try_into().ok().map(Duration::from_millis))
    }
    fn ppoll(polled: *mut pollfd, count: nfds_t, timeout: *const timespec, mask: *const sigset_t) -> c_int {
        poll::with_timeout(timeout.as_ref(), |timeout| poll::poll(poll::list(polled, count), timeout))
    }
    fn select(count: c_int, read: *mut fd_set, write: *mut fd_set, except: *mut fd_set, timeout: *mut timeval) -> c_int {
        poll::select(count, [read, write, except].map(|set| set.as_mut()), timeout.as_mut())
    }
    fn pselect(count: c_int, read: *mut fd_set, write: *mut fd_set, except: *mut fd_set, timeout: *const timespec, mask: *const sigset_t) -> c_int {
        poll::with_timeout(timeout.as_ref(), |timeout| poll::pselect(count, [read, write, except].map(|set| set.as_mut()), timeout))
    }

    fn pipe(ends: *mut [c_int; 2]) -> c_int {
        pipes::open(|| checked(libc::pipe(ends.cast())).map(|result| (result, *ends)))
    }
    fn pipe2(ends: *mut [c_int; 2], flags: c_int) -> c_int {
        pipes::open(|| checked(libc::pipe2(ends.cast(), flags)).map(|result| (result, *ends)))
    }
    fn socketpair(domain: c_int, kind: c_int, protocol: c_int, ends: *mut [c_int; 2]) -> c_int {
        pipes::open(|| checked(libc::socketpair(domain, kind, protocol, ends.cast())).map(|result| (result, *ends)))
    }
    fn eventfd(count: c_uint, flags: c_int) -> c_int {
        pipes::open(|| checked(libc::eventfd(count, flags)).map(|number| (number, [number])))
    }
    fn fork() -> libc::pid_t {
        starts_program();
        None
    }

    fn getaddrinfo(name: *const c_char, service: *const c_char, hints: *const addrinfo, found: *mut *mut addrinfo) -> c_int {
        let address = name.as_ref().and_then(|name| names::resolve(CStr::from_ptr(name)));
        // The original makes the list from the address as text, so its `freeaddrinfo` can free the list.
        address.map(|address| Ok(crate::linked::real(|| libc::getaddrinfo(address.as_ptr(), service, hints, found)) as isize))
    }
    fn gethostname(name: *mut c_char, length: usize) -> c_int {
        in_simulation(|call| call.host_name(name, length))
    }

    fn sched_getaffinity(thread: libc::pid_t, size: usize, set: *mut libc::cpu_set_t) -> c_int {
        host::processors(set, size)
    }
    fn gettimeofday(now: *mut libc::timeval, zone: *mut [c_int; 2]) -> c_int {
        host::time_of_day(now.as_mut(), zone.as_mut())
    }
    fn time(copy: *mut libc::time_t) -> libc::time_t {
        host::seconds(copy.as_mut())
    }
    fn getentropy(buffer: *mut c_void, length: usize) -> c_int {
        // The original refuses more than 256 bytes.
        (length <= 256 && super::posix::fill(buffer.cast(), length)).then_some(Ok(0))
    }
}

/// Answers a write of a node to the standard output or error, if the harness keeps that from the terminal.
fn print<'a>(number: c_int, bytes: impl FnOnce() -> &'a [u8]) -> Answer {
    let is_standard = [libc::STDOUT_FILENO, libc::STDERR_FILENO].contains(&number);
    let watcher = WATCHER.get().filter(|_| is_standard && start::with(|_| ()).is_some())?;
    let bytes = bytes();
    let is_printed = simulated(|_| (watcher.print)(bytes))?;
    (!is_printed).then_some(Ok(bytes.len() as isize))
}

/// The answer of a call that returns zero.
fn done(result: Result<(), Errno>) -> Answer {
    Some(result.map(|()| 0))
}
