//! One TCP stream: its options, and the bytes that it has not taken yet.

use std::io::{self, IoSlice, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use mio::net::TcpStream;
use socket2::{Domain, SockRef, Type};

use super::framing::{Deframer, PREAMBLE, prefix};
use crate::net::platform;

/// A connected stream.
#[derive(Debug)]
pub(super) struct Stream {
    socket: TcpStream,
    deframer: Deframer,
    /// Whether the preamble has been written. It leaves with the first datagram, so a scanner learns nothing.
    has_greeted: bool,
    unwritten: BytesMut,
    /// Whether the selector has reported the end. It does so once, possibly while data still waits.
    pub(super) is_closing: bool,
}

impl Stream {
    pub(super) fn new(socket: TcpStream) -> Self {
        // Best effort: without these, the stream is only slower.
        let _ = socket.set_nodelay(true);
        platform::limit_unsent(&socket, KERNEL_UNSENT_BYTES_MAX);

        Self {
            socket,
            deframer: Deframer::default(),
            has_greeted: false,
            unwritten: BytesMut::new(),
            is_closing: false,
        }
    }

    /// Reads once into `buffer`, and delivers the complete datagrams. Returns the number of bytes; 0 if none are waiting.
    ///
    /// # Errors
    /// The stream has ended. `InvalidData` if it does not follow the format.
    pub(super) fn read(&mut self, buffer: &mut [u8], deliver: impl FnMut(&[u8])) -> io::Result<usize> {
        let bytes = match self.socket.read(buffer) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(0),
            result => result?,
        };
        self.deframer.push(&buffer[..bytes], deliver).map_err(|_| io::ErrorKind::InvalidData)?;
        Ok(bytes)
    }

    /// Writes datagrams of `size` bytes, of which the last may be shorter. What the system does not take is kept.
    pub(super) fn send(&mut self, contents: &[u8], size: usize) {
        let full = prefix(size);
        let last = prefix(contents.len() % size);

        for batch in contents.chunks(BATCH * size) {
            let mut slices = [IoSlice::new(&[]); 1 + 2 * BATCH];
            if !std::mem::replace(&mut self.has_greeted, true) {
                slices[0] = IoSlice::new(PREAMBLE);
            }
            let mut count = 1;
            for datagram in batch.chunks(size) {
                slices[count] = IoSlice::new(if datagram.len() == size { &full } else { &last });
                slices[count + 1] = IoSlice::new(datagram);
                count += 2;
            }
            self.write(&mut slices[..count]);
        }
    }

    fn write(&mut self, mut slices: &mut [IoSlice<'_>]) {
        // An error other than `WouldBlock` is left for the read that ends the stream: the peer's last datagrams come before it.
        while self.unwritten.is_empty()
            && !slices.is_empty()
            && let Ok(written @ 1..) =
                SockRef::from(&self.socket).send_vectored_with_flags(slices, NO_SIGPIPE)
        {
            IoSlice::advance_slices(&mut slices, written);
        }
        for slice in slices {
            self.unwritten.extend_from_slice(slice);
        }
    }

    /// Writes what was kept, as far as the system takes it.
    pub(super) fn flush(&mut self) {
        while !self.unwritten.is_empty()
            && let Ok(written @ 1..) = self.socket.write(&self.unwritten)
        {
            self.unwritten.advance(written);
        }
    }

    pub(super) fn unwritten_bytes(&self) -> usize {
        self.unwritten.len()
    }

    /// Closes the stream, and drops what both kernels still hold for it.
    pub(super) fn reset(self) {
        let _ = SockRef::from(&self.socket).set_linger(Some(Duration::ZERO));
    }

    /// Closes the stream so that its last datagrams can still arrive. With unread bytes, the system would reset it instead.
    pub(super) fn close(mut self, buffer: &mut [u8]) {
        platform::limit_unsent(&self.socket, 0);
        self.flush();
        let _ = self.socket.read(buffer);
    }
}

/// Starts to connect. As over UDP, the peer sees the address that the node is bound to.
pub(super) fn connect(from: SocketAddr, to: SocketAddr) -> io::Result<TcpStream> {
    let socket = socket2::Socket::new(Domain::for_address(to), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    if !from.ip().is_unspecified() {
        let mut any_port = from;
        any_port.set_port(0);
        socket.bind(&any_port.into())?;
    }

    match socket.connect(&to.into()) {
        Err(error) if error.raw_os_error() != Some(libc::EINPROGRESS) => Err(error),
        _ => Ok(TcpStream::from_std(socket.into())),
    }
}

/// Datagrams in one write.
const BATCH: usize = 8;
/// Above this, the kernel takes no more. What waits there can no longer be overtaken by a heartbeat or a small message.
const KERNEL_UNSENT_BYTES_MAX: u32 = 32 * 1024;
/// A closed stream must not end a program that has not ignored the signal.
const NO_SIGPIPE: libc::c_int = libc::MSG_NOSIGNAL;
