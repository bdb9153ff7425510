//! The far nodes in a process of their own, and the requests that it answers.
//!
//! The process is **forked** from the trial while that has one thread. The identities of rusm-cluster cannot be serialized,
//! so the far nodes can only inherit them. The child then builds its own runtime and shares nothing.

use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::exit;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{from_str, to_string};

use crate::process::{count_far_cpu, die_with};
use crate::workload::Failure;

/// Longest wait for an answer of the far nodes.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A request to the far nodes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// The addresses where the nodes listen.
    Addresses,
    /// Whether each node is connected to this one.
    Connected(String),
    /// Start this number of echoes, distributed over the nodes.
    Echo(u32),
    /// Start the echo of the latency probe on each node.
    ProbeEcho,
    /// Start this number of sinks, distributed over the nodes.
    Sink(u32),
    /// Allow [`System::spawn_remote`](crate::workload::System::spawn_remote).
    OfferSpawn,
    /// Start the server of typed calls on each node.
    ServeCalls,
    /// What the sinks have counted, with the time.
    Counts,
}

/// A response of the far nodes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    /// The request was carried out.
    Done,
    /// The addresses, in the order of the connections.
    Addresses(Vec<std::net::SocketAddr>),
    /// Whether all are connected.
    Connected(bool),
    /// What the sinks have counted.
    Counts(Counts),
    /// The request failed with this message.
    Failed(String),
}

/// What all sinks together have counted.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    /// The clock of the far nodes, in nanoseconds since their start.
    pub(crate) at_ns: u64,
    /// Messages.
    pub(crate) received: u64,
    /// Messages that arrived after a later one of the same sender.
    pub(crate) out_of_order: u64,
    /// Peak resident memory of the process, in KiB.
    pub(crate) rss_peak_kib: u64,
}

/// The process of the far nodes, as seen by its parent. Dropping the value ends the process and waits for its end.
#[derive(Debug)]
pub(crate) struct FarProcess {
    pid: libc::pid_t,
    writer: UnixStream,
    reader: BufReader<UnixStream>,
}

impl FarProcess {
    /// Forks a child that responds with the function that `start` returns, until the parent ends or drops this value.
    ///
    /// # Panics
    /// If this process has more than one thread: the child could inherit a lock that is never released.
    pub(crate) fn fork<F>(start: impl FnOnce() -> Result<F, Failure>) -> Result<Self, Failure>
    where
        F: FnMut(Request) -> Response,
    {
        let threads = fs::read_dir("/proc/self/task")?.count();
        assert_eq!(threads, 1, "a process with several threads must not fork");
        let (ours, theirs) = UnixStream::pair()?;
        let parent = std::process::id();
        // SAFETY: this process has one thread, so the child inherits no lock that is held.
        match unsafe { libc::fork() } {
            -1 => Err(io::Error::last_os_error().into()),
            0 => {
                drop(ours);
                // A panic must not unwind into the code of the parent, of which the child has a copy.
                let served = catch_unwind(AssertUnwindSafe(|| {
                    die_with(parent)?;
                    serve(theirs, start)
                }));
                exit(if matches!(served, Ok(Ok(()))) { 0 } else { 1 });
            }
            pid => {
                count_far_cpu(pid);
                ours.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
                Ok(Self { pid, writer: ours.try_clone()?, reader: BufReader::new(ours) })
            }
        }
    }

    /// Sends a request and waits for the response.
    pub(crate) fn request(&mut self, request: &Request) -> Result<Response, Failure> {
        writeln!(self.writer, "{}", to_string(request).map_err(io::Error::from)?)?;
        let mut line = String::new();
        match self.reader.read_line(&mut line)? {
            0 => Err(Failure::Far("its process ended".into())),
            _ => Ok(from_str(&line).map_err(io::Error::from)?),
        }
    }
}

impl Drop for FarProcess {
    fn drop(&mut self) {
        // An orderly end takes some systems seconds after a flood, and nothing of the child is needed any more.
        // SAFETY: plain system calls, and `waitpid` takes a null status. The child was not waited for yet, so the id still
        // belongs to it.
        unsafe {
            libc::kill(self.pid, libc::SIGKILL);
            libc::waitpid(self.pid, std::ptr::null_mut(), 0);
        }
    }
}

fn serve<F>(stream: UnixStream, start: impl FnOnce() -> Result<F, Failure>) -> Result<(), Failure>
where
    F: FnMut(Request) -> Response,
{
    let mut respond = start().inspect_err(|failure| eprintln!("far nodes: {failure}"))?;
    let mut writer = stream.try_clone()?;
    for line in BufReader::new(stream).lines() {
        let request = from_str(&line?).map_err(io::Error::from)?;
        writeln!(writer, "{}", to_string(&respond(request)).map_err(io::Error::from)?)?;
    }
    Ok(())
}
