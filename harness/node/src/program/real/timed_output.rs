//! Reads the standard output of a client, with the time of each write.
//!
//! A line that is read late must not count as late: an operation would seem to begin after others have seen its effect. So the
//! client's standard output is a socket on which the kernel notes the time of each write.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use rustix::io::{FdFlags, fcntl_setfd, ioctl_fionbio};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use tokio::io::Interest;
use tokio::net::UnixStream;

use crate::behaviour::machine::TimedWrites;
use crate::history::Recorder;

/// More than Linux lets one write to such a socket have by default.
const WRITE_BYTES_MAX: usize = 256 << 10;
/// The two clocks are compared again if that took longer, because the thread was then interrupted. No packet is so fast.
const COMPARED_WITHIN: Duration = Duration::from_micros(5);
const COMPARISONS_MAX: usize = 100;

/// The harness's end of a client's standard output.
pub(super) struct TimedOutput {
    /// It keeps writes apart. tokio only waits for it, so that type does no harm.
    socket: UnixStream,
    on_write: TimedWrites,
    recorder: Arc<Recorder>,
    /// Room for one write.
    buffer: Mutex<Vec<u8>>,
}

impl TimedOutput {
    /// Also returns the client's end.
    pub(super) fn new(on_write: TimedWrites, recorder: Arc<Recorder>) -> io::Result<(Self, OwnedFd)> {
        let (own, other) =
            socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::empty(), None)?;
        // Only this thread starts programs, so none has inherited them yet.
        fcntl_setfd(&own, FdFlags::CLOEXEC)?;
        fcntl_setfd(&other, FdFlags::CLOEXEC)?;
        ioctl_fionbio(&own, true)?;
        ask_for_times(&own)?;

        let socket = UnixStream::from_std(own.into())?;
        Ok((Self { socket, on_write, recorder, buffer: Mutex::new(vec![0; WRITE_BYTES_MAX]) }, other))
    }

    /// Records what the client prints, until it closes its output.
    pub(super) async fn follow(&self) {
        while let Ok(ready) = self.socket.ready(Interest::READABLE).await {
            // This error makes tokio wait for the next write.
            let _waits = self.socket.try_io(Interest::READABLE, || {
                self.drain();
                Err::<(), _>(io::ErrorKind::WouldBlock.into())
            });
            if ready.is_read_closed() {
                return;
            }
        }
    }

    /// Records what it has printed so far.
    pub(super) fn drain(&self) {
        let mut buffer = self.buffer.lock();
        let recorder = &self.recorder;
        // What is written from now on waits, so that a client cannot keep this thread for ever.
        let (started, until) = (started_at(recorder), recorder.now());
        while let Some((bytes, written)) = receive(&self.socket, &mut buffer) {
            let at = written.duration_since(started).unwrap_or_default();
            (self.on_write)(&buffer[..bytes], at);
            if at > until {
                break;
            }
        }
    }
}

/// When the run started, on the clock of the kernel's notes.
fn started_at(recorder: &Recorder) -> SystemTime {
    let compare = || {
        let (before, wall, after) = (recorder.now(), SystemTime::now(), recorder.now());
        (after - before, wall - after)
    };
    let precise = (0..COMPARISONS_MAX).map(|_| compare()).find(|(took, _)| *took <= COMPARED_WITHIN);
    precise.unwrap_or_else(compare).1
}

fn ask_for_times(socket: &OwnedFd) -> io::Result<()> {
    let on: libc::c_int = 1;
    let (value, length) = ((&raw const on).cast(), size_of_val(&on) as libc::socklen_t);
    // SAFETY: the value has this length.
    let result =
        unsafe { libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_TIMESTAMP, value, length) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Reads one write without waiting, and returns its length and its time. The end of the output has no time.
fn receive(socket: &UnixStream, buffer: &mut [u8]) -> Option<(usize, SystemTime)> {
    let mut data = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
    // Aligned, and with room for a header and a time.
    let mut control = [0_u64; 8];
    // SAFETY: zeros are a valid header. It points to buffers of the given lengths, which outlive the call. The kernel
    // has filled the control message that it reports, and its type says that it holds a `timeval`.
    let (bytes, time) = unsafe {
        let mut header: libc::msghdr = std::mem::zeroed();
        (header.msg_iov, header.msg_iovlen) = (&raw mut data, 1);
        (header.msg_control, header.msg_controllen) =
            (control.as_mut_ptr().cast(), size_of_val(&control) as _);
        let bytes =
            usize::try_from(libc::recvmsg(socket.as_raw_fd(), &raw mut header, libc::MSG_DONTWAIT)).ok()?;
        let note = libc::CMSG_FIRSTHDR(&raw const header);
        note.as_ref().filter(|note| note.cmsg_type == libc::SCM_TIMESTAMP)?;
        (bytes, libc::CMSG_DATA(note).cast::<libc::timeval>().read_unaligned())
    };
    Some((
        bytes,
        UNIX_EPOCH + Duration::from_secs(time.tv_sec as u64) + Duration::from_micros(time.tv_usec as u64),
    ))
}
