//! Sends and receives. All functions of the C library for that come down to lists of buffers.

use std::ffi::{c_int, c_uint, c_void};
use std::{ptr, slice};

use libc::{iovec, mmsghdr, msghdr, off_t};
use rustix::io::Errno;

use super::addresses::{AddressIn, AddressOut};
use super::{Answer, Call, checked};
use crate::sockets::{BUFFER_BYTES, Protocol, ReceiveMode, Sending, SocketId};

impl Call<'_> {
    /// # Safety
    /// Each part can be read.
    pub(super) unsafe fn send(
        &mut self,
        number: c_int,
        parts: &[iovec],
        flags: c_int,
        to: AddressIn,
        segment_bytes: Option<usize>,
    ) -> Answer {
        self.with_socket(number, |call, id, kind| {
            check_pointers(parts)?;
            // SAFETY: as the caller says.
            let parts: Vec<_> =
                parts.iter().map(|part| unsafe { bytes(part.iov_base, part.iov_len) }).collect();
            let is_udp = kind.protocol == Protocol::Udp;
            if flags & libc::MSG_OOB != 0 {
                return if is_udp { Err(Errno::OPNOTSUPP) } else { call.send_urgent(id, &parts.concat()) };
            }

            let to = (is_udp && !to.is_none()).then(|| to.read(kind.is_v6)).transpose()?;
            let how =
                Sending { to, segment_bytes, has_more: flags & libc::MSG_MORE != 0, ..Sending::default() };
            call.sockets.stack.send(id, &parts, how).map(|sent| sent as isize)
        })
    }

    /// The last byte is not a part of the stream. Here it is lost, as it is for a peer that never asks for it.
    fn send_urgent(&mut self, id: SocketId, data: &[u8]) -> Result<isize, Errno> {
        self.lacks("MSG_OOB");
        let ordinary = &data[..data.len().saturating_sub(1)];
        let sent = self.sockets.stack.send(id, &[ordinary], Sending::default())?;
        Ok(if sent == ordinary.len() { data.len() } else { sent } as isize)
    }

    /// Advances the offset, or else the position of the file, by what the socket has taken.
    pub(super) fn send_file(
        &mut self,
        number: c_int,
        file: c_int,
        offset: Option<&mut off_t>,
        length: usize,
    ) -> Answer {
        self.with_socket(number, |call, id, _| {
            // SAFETY: it takes no pointer.
            let advance = |bytes| unsafe { libc::lseek(file, bytes, libc::SEEK_CUR) };
            let start = offset.as_deref().copied().unwrap_or_else(|| advance(0));
            let mut data = vec![0_u8; length.min(BUFFER_BYTES)];
            // SAFETY: the buffer has that length.
            let read =
                checked(unsafe { libc::pread(file, data.as_mut_ptr().cast(), data.len(), start) } as c_int)?;
            if read == 0 {
                return Ok(0);
            }

            let sent = call.sockets.stack.send(id, &[&data[..read as usize]], Sending::default())?;
            match offset {
                Some(offset) => *offset += sent as off_t,
                None => _ = advance(sent as off_t),
            }
            Ok(sent as isize)
        })
    }

    /// Fails as `splice` does for a descriptor that does not support it. `io::copy` then reads and writes.
    pub(super) fn splice(&mut self, number: c_int) -> Answer {
        self.with_socket(number, |call, _, _| {
            call.lacks("`splice` on a socket");
            Err(Errno::INVAL)
        })
    }

    /// # Safety
    /// The message is one for `sendmsg`.
    pub(super) unsafe fn send_message(&mut self, number: c_int, message: &msghdr, flags: c_int) -> Answer {
        // SAFETY: as the caller says.
        unsafe {
            let parts = list(message.msg_iov, message.msg_iovlen);
            let to = AddressIn::new(message.msg_name.cast(), message.msg_namelen);
            self.send(number, parts, flags, to, segment_size(message))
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
        // SAFETY: as the caller says.
        let whole = unsafe { self.fill(number, parts, flags, from) }?;
        Some(whole.map(|whole| received_length(whole, parts, flags)))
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
            (parts, self.fill(number, parts, flags, from)?)
        };

        Some(whole.map(|whole| {
            message.msg_controllen = 0;
            message.msg_flags = if whole as usize > room(parts) { libc::MSG_TRUNC } else { 0 };
            received_length(whole, parts, flags)
        }))
    }

    /// Receives into the parts. Returns the whole length of a datagram, also if it does not fit.
    ///
    /// # Safety
    /// Each part can be written.
    unsafe fn fill(&mut self, number: c_int, parts: &[iovec], flags: c_int, from: AddressOut) -> Answer {
        self.with_socket(number, |call, id, kind| {
            let is_tcp = kind.protocol == Protocol::Tcp;
            // Only options that are not simulated put something into that queue.
            if flags & libc::MSG_ERRQUEUE != 0 {
                return Err(Errno::AGAIN);
            }
            if is_tcp && flags & libc::MSG_OOB != 0 {
                call.lacks("MSG_OOB");
                return Err(Errno::INVAL);
            }
            // With this flag, TCP discards the bytes and needs no buffer: see tcp(7).
            let places = if is_tcp && flags & libc::MSG_TRUNC != 0 { &[] } else { parts };
            check_pointers(places)?;

            let mode = if flags & libc::MSG_PEEK == 0 { ReceiveMode::Take } else { ReceiveMode::Peek };
            let (data, sender) = call.sockets.stack.receive(id, room(parts), mode)?;
            from.write(sender, kind.is_v6);

            let mut rest = &data[..];
            for part in places.iter().filter(|part| part.iov_len > 0) {
                let (fits, later) = rest.split_at(part.iov_len.min(rest.len()));
                // SAFETY: as the caller says.
                unsafe { ptr::copy_nonoverlapping(fits.as_ptr(), part.iov_base.cast(), fits.len()) };
                rest = later;
            }
            Ok(data.len() as isize)
        })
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
        let message = unsafe { messages.add(index).as_mut() }?;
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

pub(super) fn room(parts: &[iovec]) -> usize {
    parts.iter().fold(0, |sum, part| sum.saturating_add(part.iov_len))
}

/// What a call with these flags returns for data of this length.
fn received_length(whole: isize, parts: &[iovec], flags: c_int) -> isize {
    if flags & libc::MSG_TRUNC == 0 { room(parts).min(whole as usize) as isize } else { whole }
}

fn check_pointers(parts: &[iovec]) -> Result<(), Errno> {
    let has_null = parts.iter().any(|part| part.iov_base.is_null() && part.iov_len > 0);
    if has_null { Err(Errno::FAULT) } else { Ok(()) }
}

/// The value of `UDP_SEGMENT`, if the message has one. QUIC libraries hand over many datagrams in one buffer.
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
