//! Keeps the host's time and chance out of netlink. The formats are those of netlink(7) and rtnetlink(7).

use std::ops::Range;
use std::os::fd::AsRawFd;

use libc::nlmsghdr;
use rustix::io::Errno;

use crate::traced::descriptors::{Channel, Message};
use crate::traced::{Call, Next, Outcome, raw_call};

/// A `sockaddr_nl`: its family, its port and its groups.
type Address = [u32; 3];

/// `bind` and `connect`, which may leave the choice of a port to the kernel.
pub(super) fn handle(call: &Call<'_>, channel: &Channel) -> Outcome {
    if call.number == libc::SYS_connect {
        choose_port(call, channel, 0)?;
    } else if call.number == libc::SYS_bind && call.int(2) >= size_of::<Address>() as i32 {
        let [family, port, groups]: Address = call.memory.read(call.arguments[1])?;
        if family as u16 == libc::AF_NETLINK as u16 && port == 0 && choose_port(call, channel, groups)? {
            return Ok(Next::Done(0));
        }
    }
    Ok(Next::Pass)
}

/// Binds a socket that has no port yet, and returns whether it has done so.
///
/// Linux takes the id of the process, and for each further socket a negative number by chance.
pub(super) fn choose_port(call: &Call<'_>, channel: &Channel, groups: u32) -> Result<bool, Errno> {
    let socket = channel.duplicate.as_raw_fd() as u64;
    let mut own: Address = [0; 3];
    let mut length = size_of::<Address>() as u32;
    // SAFETY: the address has that length.
    unsafe { raw_call(libc::SYS_getsockname, &[socket, own.as_mut_ptr() as u64, (&raw mut length) as u64]) }?;
    if own[1] != 0 {
        return Ok(false);
    }

    for port in std::iter::once(call.pid(call.process)).chain(i32::MIN..0) {
        let address: Address = [libc::AF_NETLINK as u32, port.cast_unsigned(), groups];
        // SAFETY: the address has that length.
        match unsafe { raw_call(libc::SYS_bind, &[socket, address.as_ptr() as u64, length.into()]) } {
            Err(Errno::ADDRINUSE) => {}
            result => return result.map(|_| true),
        }
    }
    Err(Errno::ADDRINUSE)
}

/// Clears the real times in the replies that a program has just received.
pub(crate) fn clear_times(call: &Call<'_>, message: &Message, count: usize) -> Result<(), Errno> {
    let mut bytes = call.memory.gather(&message.buffers, 0, count)?;
    let mut rest = &mut bytes[..];
    while let Some(&[a, b, c, d, low, high]) = rest.first_chunk::<6>() {
        let (body, after) = split(rest, size_of::<nlmsghdr>(), u32::from_ne_bytes([a, b, c, d]) as usize);
        for times in TIMES.iter().filter(|it| it.message == u16::from_ne_bytes([low, high])) {
            clear(body.get_mut(times.fixed_bytes..).unwrap_or_default(), times.attributes, &times.bytes);
        }
        rest = after;
    }
    call.memory.scatter(&message.buffers, 0, &bytes).map(drop)
}

/// Clears these bytes of the value that these nested attributes lead to.
fn clear(mut rest: &mut [u8], attributes: &[u16], bytes: &Range<usize>) {
    let Some((wanted, inner)) = attributes.split_first() else {
        rest.iter_mut().take(bytes.end).skip(bytes.start).for_each(|byte| *byte = 0);
        return;
    };
    while let Some(&[a, b, low, high]) = rest.first_chunk::<4>() {
        let (value, after) = split(rest, size_of::<libc::nlattr>(), u16::from_ne_bytes([a, b]).into());
        if u16::from_ne_bytes([low, high]) & libc::NLA_TYPE_MASK as u16 == *wanted {
            clear(value, inner, bytes);
        }
        rest = after;
    }
}

/// The body of the first item, and the further items. A short buffer may have cut the item off.
fn split(bytes: &mut [u8], header_bytes: usize, length: usize) -> (&mut [u8], &mut [u8]) {
    let end = length.max(header_bytes).next_multiple_of(align_of::<nlmsghdr>()).min(bytes.len());
    let (item, after) = bytes.split_at_mut(end);
    (item.get_mut(header_bytes..).unwrap_or_default(), after)
}

/// Where a kind of message has what depends on real time.
struct Times {
    message: u16,
    /// The size of the struct before its attributes.
    fixed_bytes: usize,
    attributes: &'static [u16],
    bytes: Range<usize>,
}

const TIMES: [Times; 5] = [
    // The kernel sends its own frames at real times, such as those that join a group.
    Times {
        message: libc::RTM_NEWLINK,
        fixed_bytes: 16,
        attributes: &[libc::IFLA_STATS],
        bytes: 0..usize::MAX,
    },
    Times {
        message: libc::RTM_NEWLINK,
        fixed_bytes: 16,
        attributes: &[libc::IFLA_STATS64],
        bytes: 0..usize::MAX,
    },
    // `cstamp` and `tstamp` of `ifa_cacheinfo`.
    Times { message: libc::RTM_NEWADDR, fixed_bytes: 8, attributes: &[libc::IFA_CACHEINFO], bytes: 8..16 },
    // `tstamp` and the random `reachable_time` of `ifla_cacheinfo`, whose place depends on the family of the request.
    Times {
        message: libc::RTM_NEWLINK,
        fixed_bytes: 16,
        attributes: &[libc::IFLA_AF_SPEC, libc::AF_INET6 as u16, IFLA_INET6_CACHEINFO],
        bytes: 4..12,
    },
    Times {
        message: libc::RTM_NEWLINK,
        fixed_bytes: 16,
        attributes: &[libc::IFLA_PROTINFO, IFLA_INET6_CACHEINFO],
        bytes: 4..12,
    },
];
/// From `linux/if_link.h`.
const IFLA_INET6_CACHEINFO: u16 = 5;
