//! The audit log: what a node has refused and what operators have done, as JSON lines.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_proto::access::{Denial, DenialReason, Principal, Right, TokenBucket};
use regatta_proto::id::NodeName;
use thiserror::Error;
use tokio::sync::watch;

use super::chain::{self, AuditError, AuditSummary, ChainFile};
use crate::clock::Clock;

/// Lines that one certificate can cause at once, and then per second. All refused handshakes share one such limit.
const BURST: u32 = 100;
const PER_SECOND: u32 = 1;
/// The same for what a certificate is allowed to do.
const ALLOWED_BURST: u32 = 1_000;
const ALLOWED_PER_SECOND: u32 = 10;
/// Lines that wait for the disk.
const QUEUED_MAX: usize = 4_096;
const DETAIL_BYTES_MAX: usize = 512;
/// How long an operation waits for its line.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between two attempts to write to a file that has failed.
const RETRY: Duration = Duration::from_millis(500);

/// A file to which nodes append the requests and handshakes that they refuse, and what operators do. Pass it to
/// [`ClusterNodeBuilder::audit`](crate::cluster::ClusterNodeBuilder::audit).
///
/// Each line is a JSON object with the hash of the previous line, and never contains a payload. Each certificate can
/// cause 100 refusals at once and then one per second; its next line says how many were left out. At 64 MiB the file
/// replaces `FILE.1`, and the chain continues in a new one. It also continues if another program rotates the file.
///
/// An operator's request is carried out only after its line is on the disk, and is refused if that fails. A thread
/// writes the lines, so a slow disk delays nothing but attach. Clones write to the same file. Dropping the last one waits
/// for the lines that are queued.
///
/// # Format
///
/// | Field | Value |
/// |---|---|
/// | `prev` | the SHA-256 hash of the previous line, without its line ending |
/// | `format` | `regatta.audit/1`; a line without this field has version 1 |
/// | `time_ms` | milliseconds since 1970 |
/// | `node` | the node that wrote the line |
/// | `peer` | the holder of the certificate; for a handshake, the peer's address |
/// | `serial` | the certificate's serial number; for a handshake, `null` |
/// | `verb` | the verb, as in a grant; for a handshake, `connect` |
/// | `target` | the name, node or entity (`kind/key`) concerned; for a pid, `#` and its serial number; for a handshake, the node |
/// | `decision` | `denied` or `allowed` |
/// | `reason` | see below |
/// | `detail` | the request, the operation, or the handshake's error; for `attach:forget`, it names the lost node |
/// | `left_out` | how many lines were omitted since the last line under the same rate limit, plus any lost to a write error |
///
/// For a request, `reason` is `granted`, `role`, `no_grant`, `rate` or `quota`. It is `audit` if the node refused an
/// operation because it could not write the operation's own line. For a handshake, `reason` is `no_cert`, `unknown_ca`,
/// `expired`, `revoked`, `bad_cert`, `bad_hello`, `wrong_name`, `limit`, `timeout`, `protocol` or `closed_by_peer`.
///
/// Allowed requests have a separate rate limit for each certificate: 1,000 at once, and then ten per second. All refused
/// handshakes share one limit: 100 at once, and then one per second.
#[derive(Debug, Clone)]
pub struct AuditLog(Arc<Writer>);

#[derive(Debug)]
struct Writer {
    path: PathBuf,
    queue: SyncSender<Job>,
    failure: Failure,
    /// The rate limit of each source, and the lines left out since its last one.
    limits: Mutex<BTreeMap<Source, (TokenBucket, u64)>>,
    /// After `queue`, whose end lets the thread return.
    _thread: Joined,
}

#[derive(Debug)]
struct Joined(Option<thread::JoinHandle<()>>);

impl Drop for Joined {
    fn drop(&mut self) {
        drop(self.0.take().map(thread::JoinHandle::join));
    }
}

/// Why lines cannot be written, for as long as that is so.
type Failure = watch::Sender<Option<String>>;

enum Job {
    Write(Line),
    /// A line for which an operation waits.
    WriteFirst(Line, SyncSender<Result<(), String>>),
    Flush(SyncSender<()>),
}

struct Line {
    fields: String,
    left_out: u64,
}

/// Why an operation has no line, and is refused.
#[derive(Debug, Error)]
pub(crate) enum Unrecorded {
    #[error("the audit log takes no more lines just now; nothing was done, try again later")]
    Limited,
    #[error("the audit log cannot be written: {0}; nothing was done; make room for it, or repair its file")]
    Failed(String),
}

/// What an operator has asked for.
#[derive(Clone, Copy)]
pub(crate) struct Operation<'a> {
    pub(crate) peer: &'a Principal,
    pub(crate) serial: &'a str,
    pub(crate) right: Right,
    pub(crate) target: &'a str,
    pub(crate) detail: &'a str,
}

/// Lines that share a rate limit.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Handshakes,
    Denied(Principal),
    Allowed(Principal),
}

/// What a line records.
pub(crate) enum Audited<'a> {
    Denied(&'a Denial),
    Allowed(Operation<'a>),
    /// The engine has let it pass, but it needs a further right that the operator lacks.
    Forbidden(Operation<'a>, DenialReason),
    /// It was refused, because its line was not written in time.
    Unrecorded(Operation<'a>),
    Handshake {
        addr: SocketAddr,
        reason: &'static str,
        detail: &'a str,
    },
}

impl AuditLog {
    /// Opens a log to append to it. A new file gets mode 0600.
    ///
    /// # Errors
    /// The file cannot be written, is not an audit log, has a later format, or is open already.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, AuditError> {
        let io = |source| AuditError::Io { path: path.as_ref().to_owned(), source };
        let file = ChainFile::open(path.as_ref())?;
        let path = file.path.clone();
        let (queue, jobs) = sync_channel(QUEUED_MAX);
        let failure = Failure::default();

        let disk = Disk { file, failure: failure.clone(), unwritten: None, lost: 0 };
        let thread = thread::Builder::new().name("regatta-audit".to_owned());
        let thread = Joined(Some(thread.spawn(move || disk.run(&jobs)).map_err(io)?));
        Ok(Self(Arc::new(Writer { path, queue, failure, limits: Mutex::default(), _thread: thread })))
    }

    /// Blocks until the lines so far have been handed to the operating system.
    pub fn flush(&self) {
        let (done, flushed) = sync_channel(1);
        if self.0.queue.send(Job::Flush(done)).is_ok() {
            let _ = flushed.recv();
        }
    }

    /// Checks the hash chain of a log.
    ///
    /// # Errors
    /// The file cannot be read or has a later format, or [`AuditError::Broken`] with the first line that does not fit.
    pub fn verify(path: impl AsRef<Path>) -> Result<AuditSummary, AuditError> {
        chain::verify(path.as_ref())
    }

    /// Queues a line, unless there are too many. Never blocks.
    pub(crate) fn record(&self, node: &NodeName, clock: &dyn Clock, line: &Audited<'_>) {
        self.queue(node, clock, line, Job::Write);
    }

    /// Writes the line of an operation, and blocks until it is on the disk.
    pub(crate) fn record_first(
        &self,
        node: &NodeName,
        clock: &dyn Clock,
        operation: Operation<'_>,
    ) -> Result<(), Unrecorded> {
        let (done, written) = sync_channel(1);
        if !self.queue(node, clock, &Audited::Allowed(operation), |line| Job::WriteFirst(line, done)) {
            return Err(Unrecorded::Limited);
        }

        let written = written.recv_timeout(WRITE_TIMEOUT).unwrap_or_else(|_| {
            let cause = format!("a line has waited for the disk for {WRITE_TIMEOUT:?}");
            self.0.failure.send_replace(Some(cause.clone()));
            Err(cause)
        });
        written.map_err(|cause| {
            // Once this line is written, the failure has ended.
            self.record(node, clock, &Audited::Unrecorded(operation));
            Unrecorded::Failed(cause)
        })
    }

    /// Tells why lines cannot be written, for as long as that is so.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<String>> {
        self.0.failure.subscribe()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0.path
    }

    /// Returns whether the line was queued.
    fn queue(
        &self,
        node: &NodeName,
        clock: &dyn Clock,
        line: &Audited<'_>,
        job: impl FnOnce(Line) -> Job,
    ) -> bool {
        let (source, per_second, burst) = match *line {
            Audited::Handshake { .. } => (Source::Handshakes, PER_SECOND, BURST),
            Audited::Denied(denial) => (Source::Denied(denial.peer.clone()), PER_SECOND, BURST),
            Audited::Forbidden(Operation { peer, .. }, _) => {
                (Source::Denied(peer.clone()), PER_SECOND, BURST)
            }
            Audited::Allowed(Operation { peer, .. }) | Audited::Unrecorded(Operation { peer, .. }) => {
                (Source::Allowed(peer.clone()), ALLOWED_PER_SECOND, ALLOWED_BURST)
            }
        };
        let mut limits = self.0.limits.lock();
        let (bucket, left_out) = limits.entry(source).or_default();
        let job = || job(Line { fields: line.fields(clock.unix_us() / 1_000, node), left_out: *left_out });
        let is_queued = bucket.take(clock.now(), per_second, burst) && self.0.queue.try_send(job()).is_ok();
        *left_out = if is_queued { 0 } else { *left_out + 1 };
        is_queued
    }
}

impl Audited<'_> {
    /// The fields of its line, except `prev`, `format` and `left_out`.
    fn fields(&self, time_ms: u64, node: &NodeName) -> String {
        let (peer, serial, verb, target, reason, detail) = match *self {
            Self::Allowed(Operation { peer, serial, right, target, detail }) => {
                (peer.to_string(), quoted(serial), right.name(), target, "granted", detail)
            }
            Self::Unrecorded(Operation { peer, serial, right, target, detail }) => {
                (peer.to_string(), quoted(serial), right.name(), target, "audit", detail)
            }
            Self::Forbidden(Operation { peer, serial, right, target, detail }, reason) => {
                (peer.to_string(), quoted(serial), right.name(), target, reason.name(), detail)
            }
            Self::Denied(Denial { peer, serial, request, verb, target, reason }) => (
                peer.to_string(),
                quoted(serial),
                verb.name(),
                target.as_str(),
                reason.name(),
                request.name(),
            ),
            Self::Handshake { addr, reason, detail } => {
                (addr.to_string(), "null".to_owned(), "connect", node.as_str(), reason, detail)
            }
        };
        let (target, detail) =
            (quoted(target), quoted(&detail[..detail.floor_char_boundary(DETAIL_BYTES_MAX)]));
        let decision = if matches!(self, Self::Allowed(_)) { "allowed" } else { "denied" };
        let who = format!(r#""time_ms":{time_ms},"node":"{node}","peer":"{peer}","serial":{serial}"#);
        format!(
            r#"{who},"verb":"{verb}","target":{target},"decision":"{decision}","reason":"{reason}","detail":{detail}"#
        )
    }
}

/// A JSON string of printable ASCII, which no terminal interprets.
fn quoted(text: &str) -> String {
    let escaped = text.encode_utf16().map(|unit| match u8::try_from(unit).map(char::from) {
        Ok(special @ ('"' | '\\')) => format!("\\{special}"),
        Ok(plain @ ' '..='~') => plain.to_string(),
        _ => format!("\\u{unit:04x}"),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

/// The thread that writes.
struct Disk {
    file: ChainFile,
    failure: Failure,
    /// The latest line that could not be written. It is tried again, which also shows when the failure has ended.
    unwritten: Option<Line>,
    /// Lines that were given up. They count as left out before the next one.
    lost: u64,
}

impl Disk {
    /// Writes lines until the log is dropped.
    fn run(mut self, jobs: &Receiver<Job>) {
        loop {
            let job = if self.unwritten.is_some() {
                jobs.recv_timeout(RETRY)
            } else {
                jobs.recv().map_err(Into::into)
            };
            if let Some(line) = self.unwritten.take() {
                self.write_or_keep(line);
            }

            match job {
                Ok(Job::Write(line)) => self.write_or_keep(line),
                Ok(Job::WriteFirst(line, done)) => {
                    let written = self.write(&line);
                    if written.is_err() {
                        self.lost += line.left_out;
                    }
                    drop(done.send(written.and_then(|()| self.sync())));
                }
                Ok(Job::Flush(done)) => drop(done),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn write_or_keep(&mut self, line: Line) {
        if self.write(&line).is_err() {
            let given_up = self.unwritten.replace(line);
            self.lost += given_up.map_or(0, |line| line.left_out + 1);
        }
    }

    fn sync(&mut self) -> Result<(), String> {
        let synced = self.file.sync().map_err(|error| error.to_string());
        if let Err(cause) = &synced {
            self.failure.send_replace(Some(cause.clone()));
        }
        synced
    }

    fn write(&mut self, line: &Line) -> Result<(), String> {
        let fields = format!(r#"{},"left_out":{}"#, line.fields, self.lost + line.left_out);
        let written = self.file.append(&fields).map_err(|error| error.to_string());
        if written.is_ok() {
            self.lost = 0;
        }

        let failure = written.clone().err();
        self.failure.send_if_modified(|known| std::mem::replace(known, failure) != *known);
        written
    }
}
