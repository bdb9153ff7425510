//! The values of `setsockopt` and `getsockopt`. A real socket checks and keeps each option, and the model follows some.

use std::ffi::c_int;
use std::mem::offset_of;
use std::time::Duration;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET, SOL_UDP, tcp_info};
use rustix::io::Errno;

use crate::sockets::stack::Stack;
use crate::sockets::tcp::Figures;
use crate::sockets::{LinuxState, Options, Protocol, SEGMENT_BYTES, SocketId};

/// The value of an option, if that of the real socket is wrong.
pub(crate) fn known(
    stack: &mut Stack,
    id: SocketId,
    option: (c_int, c_int),
) -> Result<Option<Vec<u8>>, Errno> {
    let is_udp = stack.kind(id)?.protocol == Protocol::Udp;
    let value = match option {
        (SOL_SOCKET, libc::SO_ERROR) => stack.take_error(id)?.map_or(0, Errno::raw_os_error),
        (SOL_SOCKET, libc::SO_ACCEPTCONN) => (stack.linux_state(id)? == LinuxState::Listen).into(),
        (SOL_SOCKET, libc::SO_RCVBUF) if is_udp => stack.options(id)?.datagram_buffer_bytes as c_int,
        (IPPROTO_TCP, libc::TCP_INFO) if !is_udp => return connection_info(stack, id).map(Some),
        (IPPROTO_TCP, libc::TCP_MAXSEG) if stack.peer_address(id).is_ok() && !is_udp => {
            SEGMENT_BYTES as c_int
        }
        _ => return Ok(None),
    };
    Ok(Some(value.to_ne_bytes().to_vec()))
}

/// A `tcp_info`, as far as tcp(7) has had it since Linux 2.6. A program learns from the length that the later fields are missing.
fn connection_info(stack: &mut Stack, id: SocketId) -> Result<Vec<u8>, Errno> {
    let Figures { round_trip_ns, window_bytes, in_flight_bytes, unanswered, heard_ns } = stack.figures(id);
    let mut info = vec![0; offset_of!(tcp_info, tcpi_total_retrans) + size_of::<u32>()];
    info[offset_of!(tcp_info, tcpi_state)] = stack.linux_state(id)? as u8;
    info[offset_of!(tcp_info, tcpi_retransmits)] = unanswered as u8;

    for (offset, value) in [
        (offset_of!(tcp_info, tcpi_snd_mss), SEGMENT_BYTES as u64),
        (offset_of!(tcp_info, tcpi_rcv_mss), SEGMENT_BYTES as u64),
        (offset_of!(tcp_info, tcpi_unacked), in_flight_bytes.div_ceil(SEGMENT_BYTES) as u64),
        (offset_of!(tcp_info, tcpi_snd_cwnd), (window_bytes / SEGMENT_BYTES) as u64),
        (offset_of!(tcp_info, tcpi_rtt), (round_trip_ns / 1_000).max(1)),
        (offset_of!(tcp_info, tcpi_last_ack_recv), (stack.now_ns - heard_ns) / 1_000_000),
    ] {
        info[offset..][..size_of::<u32>()].copy_from_slice(&(value as u32).to_ne_bytes());
    }
    Ok(info)
}

/// Returns the name of an option that would matter, and is not simulated.
pub(crate) fn apply(options: &mut Options, option: (c_int, c_int), value: &[u8]) -> Option<String> {
    let mut numbers = value.as_chunks().0.iter().map(|bytes| u32::from_ne_bytes(*bytes));
    let first = numbers.next().unwrap_or(0);
    let is_on = first != 0;
    match option {
        (SOL_SOCKET, libc::SO_REUSEADDR) => options.reuses_address = is_on,
        (SOL_SOCKET, libc::SO_REUSEPORT) => options.reuses_port = is_on,
        (SOL_SOCKET, libc::SO_KEEPALIVE) => options.keeps_alive = is_on,
        (SOL_SOCKET, libc::SO_LINGER) => options.resets_on_close = is_on && numbers.next() == Some(0),
        // Linux doubles it, to leave room for its own records.
        (SOL_SOCKET, libc::SO_RCVBUF) => {
            options.datagram_buffer_bytes = (2 * first as usize).clamp(RECEIVE_BYTES_MIN, RECEIVE_BYTES_MAX);
        }
        (SOL_SOCKET, libc::SO_BROADCAST) => {
            options.may_broadcast = is_on;
            return is_on.then(|| "SO_BROADCAST".to_owned());
        }
        (IPPROTO_IPV6, libc::IPV6_V6ONLY) => options.is_v6_only = is_on,
        (IPPROTO_TCP, libc::TCP_KEEPIDLE) => options.keepalive_idle = Duration::from_secs(first.into()),
        (IPPROTO_TCP, libc::TCP_KEEPINTVL) => options.keepalive_interval = Duration::from_secs(first.into()),
        (IPPROTO_TCP, libc::TCP_KEEPCNT) => options.keepalive_probes = first,
        (IPPROTO_TCP, libc::TCP_USER_TIMEOUT) => {
            options.user_timeout = is_on.then(|| Duration::from_millis(first.into()));
        }
        (SOL_SOCKET, libc::SO_RCVTIMEO) => options.receive_timeout = timeout(value),
        (SOL_SOCKET, libc::SO_SNDTIMEO) => options.send_timeout = timeout(value),
        _ if TUNING.contains(&option) => {}
        (level, number) => {
            let name = NAMES.iter().find(|(known, _)| *known == option).map(|(_, name)| (*name).to_owned());
            return Some(name.unwrap_or_else(|| format!("{number} of level {level}")));
        }
    }
    None
}

/// Reads a `timeval`, in which zero means no timeout.
fn timeout(value: &[u8]) -> Option<Duration> {
    let [seconds, microseconds] = value.as_chunks().0.first_chunk()?.map(u64::from_ne_bytes);
    Some(Duration::from_secs(seconds) + Duration::from_micros(microseconds)).filter(|time| !time.is_zero())
}

/// The smallest receive buffer of Linux on x86-64.
const RECEIVE_BYTES_MIN: usize = 2_304;
/// The largest one if `net.core.rmem_max` is 4 MiB. The setting of the real machine must not change a run.
const RECEIVE_BYTES_MAX: usize = 8 << 20;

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

/// The other options that libraries and servers set.
const NAMES: &[((c_int, c_int), &str)] = named! {
    SOL_SOCKET: SO_BINDTODEVICE SO_MARK SO_OOBINLINE SO_RCVLOWAT SO_TIMESTAMP;
    IPPROTO_TCP: TCP_CONGESTION TCP_CORK TCP_DEFER_ACCEPT TCP_FASTOPEN TCP_MAXSEG;
    SOL_UDP: UDP_SEGMENT;
    IPPROTO_IP: IP_ADD_MEMBERSHIP IP_MULTICAST_IF IP_MULTICAST_LOOP IP_MULTICAST_TTL IP_MTU_DISCOVER IP_PKTINFO IP_RECVTOS;
    IPPROTO_IPV6: IPV6_ADD_MEMBERSHIP IPV6_DONTFRAG IPV6_MTU_DISCOVER IPV6_RECVPKTINFO IPV6_RECVTCLASS;
};
