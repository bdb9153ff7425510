//! Sends and receives. All functions of the C library for that come down to lists of buffers.

use std::ffi::{c_int, c_uint, c_void};
use std::{ptr, slice};

use libc::{iovec, mmsghdr, msghdr};

use super::addresses::{AddressIn, AddressOut};
use super::{Answer, Call};
use crate::sockets::{Protocol, ReceiveMode};

impl Call<'_> {
    /// # Safety
    /// Each part can be read.
    pub(super) unsafe fn send(&mut self, number: c_int, parts: &[iovec], to: AddressIn) -> Answer {
        self.with_socket(number, |call, id, kind| {
            // SAFETY: as the caller says.
            let parts = parts.iter().map(|part| unsafe { bytes(part.iov_base, part.iov_len) });
            let has_address = kind.protocol == Protocol::Udp && !to.is_none();
            let to = has_address.then(|| to.read(kind.is_v6)).transpose()?;
            call.sockets.stack.send(id, &parts.collect::<Vec<_>>(), to).map(|sent| sent as isize)
        })
    }

    /// # Safety
    /// The message is one for `sendmsg`.
    pub(super) unsafe fn send_message(&mut self, number: c_int, message: &msghdr) -> Answer {
        // SAFETY: as the caller says.
        unsafe {
            let parts = list(message.msg_iov, message.msg_iovlen);
            let to = AddressIn::new(message.msg_name.cast(), message.msg_namelen);
            let (Some(size), [whole]) = (segment_size(message), parts) else {
                return self.send(number, parts, to);
            };

            // QUIC libraries hand over many datagrams in one buffer.
            for datagram in bytes(whole.iov_base, whole.iov_len).chunks(size) {
                if let Err(error) =
                    self.send(number, &[part(datagram.as_ptr().cast(), datagram.len())], to)?
                {
                    return Some(Err(error));
                }
            }
            Some(Ok(whole.iov_len as isize))
        }
    }

    /// # Safety
    /// Each part can be written.
    pub(super) unsafe fn receive(
        &mut self,
        number: c_int,
        parts: &[iovec],
        flags: c_int,
        from: AddressOut,
    ) -> Answer {
        self.with_socket(number, |call, id, kind| {
            let room = parts.iter().map(|part| part.iov_len).sum();
            let mode = if flags & libc::MSG_PEEK == 0 { ReceiveMode::Take } else { ReceiveMode::Peek };
            let (data, sender) = call.sockets.stack.receive(id, room, mode)?;
            from.write(sender, kind.is_v6);

            let mut rest = &data[..];
            for part in parts.iter().filter(|part| part.iov_len > 0) {
                let (fits, later) = rest.split_at(part.iov_len.min(rest.len()));
                // SAFETY: as the caller says.
                unsafe { ptr::copy_nonoverlapping(fits.as_ptr(), part.iov_base.cast(), fits.len()) };
                rest = later;
            }
            let wants_whole_length = flags & libc::MSG_TRUNC != 0;
            Ok(if wants_whole_length { data.len() } else { data.len().min(room) } as isize)
        })
    }

    /// No message has ancillary data.
    ///
    /// # Safety
    /// The message is one for `recvmsg`.
    pub(super) unsafe fn receive_message(
        &mut self,
        number: c_int,
        message: &mut msghdr,
        flags: c_int,
    ) -> Answer {
        // SAFETY: as the caller says.
        let (parts, whole) = unsafe {
            let parts = list(message.msg_iov, message.msg_iovlen);
            let from = AddressOut::new(message.msg_name.cast(), &raw mut message.msg_namelen);
            (parts, self.receive(number, parts, flags | libc::MSG_TRUNC, from)?)
        };

        let room: usize = parts.iter().map(|part| part.iov_len).sum();
        Some(whole.map(|whole| {
            message.msg_controllen = 0;
            message.msg_flags = if whole as usize > room { libc::MSG_TRUNC } else { 0 };
            if flags & libc::MSG_TRUNC != 0 { whole } else { whole.min(room as isize) }
        }))
    }
}

/// Transfers messages until one fails. Only an error of the first one is returned.
///
/// # Safety
/// There are so many messages.
pub(super) unsafe fn each(
    messages: *mut mmsghdr,
    count: c_uint,
    mut transfer: impl FnMut(&mut msghdr) -> Answer,
) -> Answer {
    for index in 0..count as usize {
        // SAFETY: as the caller says.
        let message = unsafe { &mut *messages.add(index) };
        match transfer(&mut message.msg_hdr)? {
            Ok(length) => message.msg_len = length as c_uint,
            Err(error) if index == 0 => return Some(Err(error)),
            Err(_) => return Some(Ok(index as isize)),
        }
    }
    (count > 0).then_some(Ok(count as isize))
}

pub(super) const fn part(data: *const c_void, length: usize) -> iovec {
    iovec { iov_base: data.cast_mut(), iov_len: length }
}

/// # Safety
/// The pointer is null, or has so many elements.
pub(super) const unsafe fn list<'a, T>(first: *const T, count: usize) -> &'a [T] {
    // A negative count of C is above that bound.
    if first.is_null() || count > c_int::MAX as usize {
        &[]
    } else {
        // SAFETY: as the caller says.
        unsafe { slice::from_raw_parts(first, count) }
    }
}

/// # Safety
/// The pointer is null, or has so many bytes.
pub(super) unsafe fn bytes<'a>(data: *const c_void, length: usize) -> &'a [u8] {
    // SAFETY: as the caller says. Linux too transfers less than 2 GiB in one call.
    unsafe { list(data.cast(), length.min(c_int::MAX as usize)) }
}

/// The value of `UDP_SEGMENT`, if the message has one.
///
/// # Safety
/// The message is one for `sendmsg`.
unsafe fn segment_size(message: &msghdr) -> Option<usize> {
    // SAFETY: the macros stay within the ancillary data, and that option has 16 bits.
    unsafe {
        let mut header = libc::CMSG_FIRSTHDR(message).as_ref()?;
        while (header.cmsg_level, header.cmsg_type) != (libc::SOL_UDP, libc::UDP_SEGMENT) {
            header = libc::CMSG_NXTHDR(message, header).as_ref()?;
        }
        Some(usize::from(libc::CMSG_DATA(header).cast::<u16>().read_unaligned())).filter(|size| *size > 0)
    }
}
