//! Socket options. The real socket checks and keeps each of them, and the simulation follows those that change what a peer sees.

use std::ffi::{c_int, c_void};
use std::time::Duration;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET, SOL_UDP, socklen_t};

use super::{Answer, Call, checked};
use crate::sockets::{Descriptor, Options};
use crate::system::Escape;

impl Call<'_> {
    pub(super) fn set_option(&mut self, number: c_int, level: c_int, name: c_int, value: &[u8]) -> Answer {
        let descriptor = self.sockets.descriptors.get(number)?;
        // SAFETY: the value has that length.
        let set = unsafe { libc::setsockopt(number, level, name, value.as_ptr().cast(), value.len() as _) };
        if let Err(error) = checked(set) {
            return Some(Err(error));
        }

        let apply = |options: &mut Options| apply(options, (level, name), value);
        if let Some(socket) = self.undecided(number) {
            let unknown = apply(&mut socket.options);
            socket.unknown_options.extend(unknown);
            socket.option_calls.push((level, name, value.to_vec()));
        } else if let Descriptor::Simulated(id) = descriptor
            && let Ok(Some(unknown)) = self.sockets.stack.change_options(id, apply)
        {
            self.system.escapes(Escape::SocketOption(unknown));
        }
        Some(Ok(0))
    }

    /// Answers `SO_ERROR`.
    ///
    /// # Safety
    /// The pointers are those of `getsockopt`.
    pub(super) unsafe fn get_option(
        &mut self,
        number: c_int,
        option: (c_int, c_int),
        value: *mut c_void,
        length: *mut socklen_t,
    ) -> Answer {
        // SAFETY: as the caller says.
        let length = unsafe { length.as_mut() }?;
        if option != (SOL_SOCKET, libc::SO_ERROR)
            || value.is_null()
            || (*length as usize) < size_of::<c_int>()
        {
            return None;
        }
        self.with_socket(number, |call, id, _| {
            let error = call.sockets.stack.take_error(id)?.map_or(0, |error| error.raw_os_error());
            // SAFETY: the place has room for it.
            unsafe { value.cast::<c_int>().write_unaligned(error) };
            *length = size_of::<c_int>() as socklen_t;
            Ok(0)
        })
    }
}

/// Returns the name of an option that would matter, and is not simulated.
fn apply(options: &mut Options, option: (c_int, c_int), value: &[u8]) -> Option<String> {
    let mut numbers = value.as_chunks().0.iter().map(|bytes| u32::from_ne_bytes(*bytes));
    let first = numbers.next().unwrap_or(0);
    let is_on = first != 0;
    match option {
        (SOL_SOCKET, libc::SO_REUSEADDR) => options.reuses_address = is_on,
        (SOL_SOCKET, libc::SO_REUSEPORT) => options.reuses_port = is_on,
        (SOL_SOCKET, libc::SO_KEEPALIVE) => options.keeps_alive = is_on,
        (SOL_SOCKET, libc::SO_LINGER) => options.resets_on_close = is_on && numbers.next() == Some(0),
        // Linux doubles it, to leave room for its own records.
        (SOL_SOCKET, libc::SO_RCVBUF) => options.datagram_buffer_bytes = 2 * first as usize,
        (IPPROTO_IPV6, libc::IPV6_V6ONLY) => options.is_v6_only = is_on,
        (IPPROTO_TCP, libc::TCP_KEEPIDLE) => options.keepalive_idle = Duration::from_secs(first.into()),
        (IPPROTO_TCP, libc::TCP_KEEPINTVL) => options.keepalive_interval = Duration::from_secs(first.into()),
        (IPPROTO_TCP, libc::TCP_KEEPCNT) => options.keepalive_probes = first,
        (IPPROTO_TCP, libc::TCP_USER_TIMEOUT) => {
            options.user_timeout = is_on.then(|| Duration::from_millis(first.into()));
        }
        _ if TUNING.contains(&option) => {}
        (level, number) => {
            let name = NAMES.iter().find(|(known, _)| *known == option).map(|(_, name)| (*name).to_owned());
            return Some(name.unwrap_or_else(|| format!("{number} of level {level}")));
        }
    }
    None
}

/// Options that only change speed, or that no simulated path looks at.
const TUNING: [(c_int, c_int); 8] = [
    (SOL_SOCKET, libc::SO_SNDBUF),
    (IPPROTO_TCP, libc::TCP_NODELAY),
    (IPPROTO_TCP, libc::TCP_QUICKACK),
    (IPPROTO_IP, libc::IP_TOS),
    (IPPROTO_IP, libc::IP_TTL),
    (IPPROTO_IPV6, libc::IPV6_TCLASS),
    (IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS),
    (SOL_UDP, libc::UDP_GRO),
];

macro_rules! named {
    ($($level:ident: $($name:ident)*;)*) => { &[$($((($level, libc::$name), stringify!($name)),)*)*] };
}

/// The other options that libraries for tokio set.
const NAMES: &[((c_int, c_int), &str)] = named! {
    SOL_SOCKET: SO_BROADCAST SO_BINDTODEVICE SO_MARK SO_RCVTIMEO SO_SNDTIMEO SO_TIMESTAMP;
    IPPROTO_TCP: TCP_CONGESTION TCP_CORK TCP_DEFER_ACCEPT TCP_FASTOPEN TCP_MAXSEG;
    SOL_UDP: UDP_SEGMENT;
    IPPROTO_IP: IP_ADD_MEMBERSHIP IP_MULTICAST_LOOP IP_MULTICAST_TTL IP_MTU_DISCOVER IP_PKTINFO IP_RECVTOS;
    IPPROTO_IPV6: IPV6_ADD_MEMBERSHIP IPV6_DONTFRAG IPV6_MTU_DISCOVER IPV6_RECVPKTINFO IPV6_RECVTCLASS;
};
