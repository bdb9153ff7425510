//! Records the operations that a client prints in Jepsen's format.
//!
//! A line that is read late must not count as late: an operation would seem to begin after others have seen its effect. So the
//! client's standard output is a socket on which the kernel notes the time of each write.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use regatta_linear::jepsen::{Kind, Log};
use regatta_scenario::model::{CommandLine, JEPSEN, Piece, Template};
use rustix::io::{FdFlags, fcntl_setfd, ioctl_fionbio};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use serde_json::json;
use tokio::io::Interest;
use tokio::net::UnixStream;

use super::files::CommandFiles;
use crate::behaviour::Setup;
use crate::history::{ClientEvent, Event, EventKind, OPERATIONS_OF, Recorder, SERVICE_FAILED};

/// The longest line. It is also more than Linux lets one write to such a socket have by default.
const LINE_BYTES_MAX: usize = 256 << 10;
/// How much of a wrong line a message shows.
const SHOWN_CHARS: usize = 200;
/// The two clocks are compared again if that took longer, because the thread was then interrupted. No packet is so fast.
const COMPARED_WITHIN: Duration = Duration::from_micros(5);
const COMPARISONS_MAX: usize = 100;

/// The harness's end of a client's standard output.
pub(super) struct HistoryReader {
    /// It keeps writes apart. tokio only waits for it, so that type does no harm.
    socket: UnixStream,
    setup: Setup,
    state: Mutex<State>,
}

struct State {
    /// Room for one write.
    buffer: Vec<u8>,
    /// A line whose end has yet to come.
    partial: Vec<u8>,
    /// The time of the last write, since the run's start.
    last: Duration,
    /// After a wrong line, the rest is read and dropped. The run has failed by then.
    has_failed: bool,
}

impl HistoryReader {
    /// Also returns the client's end.
    pub(super) fn new(setup: Setup) -> io::Result<(Self, OwnedFd)> {
        let (own, other) =
            socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::empty(), None)?;
        // Only this thread starts programs, so none has inherited them yet.
        fcntl_setfd(&own, FdFlags::CLOEXEC)?;
        fcntl_setfd(&other, FdFlags::CLOEXEC)?;
        ioctl_fionbio(&own, true)?;
        ask_for_times(&own)?;

        let state = State {
            buffer: vec![0; LINE_BYTES_MAX],
            partial: Vec::new(),
            last: Duration::ZERO,
            has_failed: false,
        };
        let socket = UnixStream::from_std(own.into())?;
        Ok((Self { socket, setup, state: Mutex::new(state) }, other))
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
        let state = &mut *self.state.lock();
        let recorder = &self.setup.shared.recorder;
        // What is written from now on waits, so that a client cannot keep this thread for ever.
        let (started, until) = (started_at(recorder), recorder.now());
        while state.last <= until
            && let Some((bytes, written)) = receive(&self.socket, &mut state.buffer)
        {
            state.last = state.last.max(written.duration_since(started).unwrap_or_default());
            self.take(state, bytes);
        }
    }

    /// Records the rest after the client's exit. Its last line may lack the line break.
    pub(super) fn finish(&self) {
        self.drain();
        let state = &mut *self.state.lock();
        state.buffer[0] = b'\n';
        self.take(state, 1);
    }

    fn take(&self, state: &mut State, bytes: usize) {
        if !state.has_failed
            && let Err(why) = self.take_lines(state, bytes)
        {
            state.has_failed = true;
            self.setup.record(SERVICE_FAILED, &format!("`{}` {why}", self.setup.label));
        }
    }

    /// Records the lines that the write in the buffer completes.
    fn take_lines(&self, state: &mut State, bytes: usize) -> Result<(), String> {
        let mut invoked = BTreeSet::new();
        for part in state.buffer[..bytes].split_inclusive(|byte| *byte == b'\n') {
            state.partial.extend(part);
            if state.partial.len() >= LINE_BYTES_MAX {
                return Err(format!(
                    "has printed a line of {LINE_BYTES_MAX} bytes or more; use shorter values"
                ));
            }
            if !part.ends_with(b"\n") {
                continue;
            }

            let line = String::from_utf8_lossy(&std::mem::take(&mut state.partial)).trim().to_owned();
            let Some((process, kind)) = entry_of(&line)? else { continue };
            if kind == Kind::Invoke {
                invoked.insert(process);
            } else if invoked.contains(&process) {
                return Err(
                    "has printed the start and the end of an operation at once; flush after each line".into(),
                );
            }
            self.record(process, kind, line, state.last);
        }
        Ok(())
    }

    fn record(&self, process: i64, kind: Kind, line: String, at: Duration) {
        let Setup { node, label, starts_before, shared, .. } = &self.setup;
        // Each client numbers its processes by itself, and again after a restart.
        let id = BuildHasherDefault::<DefaultHasher>::default().hash_one((label, starts_before, process));
        let event = match kind {
            Kind::Invoke => ClientEvent::Invoked(id, line),
            Kind::Ok => ClientEvent::Answered(id, line),
            Kind::Fail => ClientEvent::Failed(id, line),
            _ => ClientEvent::GivenUp(id, line),
        };
        let (node, label, kind) = (node.clone(), label.clone(), format!("{OPERATIONS_OF}{JEPSEN}"));
        let kind = EventKind::Recorded { node, label, kind, value: json!(event) };
        shared.recorder.add(Event { at_ns: at.as_nanos() as u64, kind });
    }
}

/// The command of a client, with the variable that lets Node.js print to the socket, also below a script or `npm`.
///
/// Node.js writes only to stream sockets (`uv_guess_handle` of libuv), which do not keep the time of each write.
pub(super) fn with_node_options(command: &CommandLine, setup: &Setup) -> io::Result<CommandLine> {
    const NAME: &str = "NODE_OPTIONS";
    let script = CommandFiles::open(&setup.shared)?.script_for_node_js()?;
    let option = Piece::Text(format!("--require {} ", json!(script.to_string_lossy())));

    let (own, mut env): (Vec<_>, Vec<_>) = command.env.iter().cloned().partition(|(name, _)| name == NAME);
    let pieces = std::iter::once(option).chain(own.into_iter().flat_map(|(_, value)| value.0));
    env.push((NAME.to_owned(), Template(pieces.collect())));
    Ok(CommandLine { arguments: command.arguments.clone(), env: env.into() })
}

/// The process and the type of a line; `None` if it is empty, or not about a client.
fn entry_of(line: &str) -> Result<Option<(i64, Kind)>, String> {
    if line.is_empty() {
        return Ok(None);
    }
    let wrong = |why: &str| {
        let shown: String = line.chars().take(SHOWN_CHARS).collect();
        format!(
            "has printed {shown:?}: {why}\nprint one operation a line, and other text to the standard error"
        )
    };

    let log = Log::read(line).map_err(|problem| wrong(&problem.message))?;
    let mut entries = log.entries();
    match (entries.next(), entries.next()) {
        (first, None) => Ok(first),
        _ => Err(wrong("these are several operations")),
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
