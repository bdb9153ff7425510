//! The audit log: what a node has refused and what operators have done, as JSON lines.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use parking_lot::Mutex;
use regatta_proto::access::{Denial, Principal, TokenBucket, Verb};
use regatta_proto::id::NodeName;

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

/// A file to which nodes append the requests and handshakes that they refuse, and what operators do. Pass it to
/// [`ClusterNodeBuilder::audit`](crate::cluster::ClusterNodeBuilder::audit).
///
/// Each line is a JSON object with the hash of the previous line, and never contains a payload. Each certificate can
/// cause 100 refusals at once and then one per second; its next line says how many were left out. At 64 MiB the file
/// replaces `FILE.1`, and the chain continues in a new one.
///
/// A thread writes the lines, so a slow disk does not delay the node. Clones write to the same file. Dropping the last
/// one waits for the lines that are queued.
#[derive(Debug, Clone)]
pub struct AuditLog(Arc<Writer>);

#[derive(Debug)]
struct Writer {
    queue: SyncSender<Job>,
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

enum Job {
    Write { fields: String, left_out: u64 },
    Flush(SyncSender<()>),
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
    Allowed { peer: &'a Principal, serial: &'a str, verb: Verb, target: &'a str, detail: &'a str },
    Handshake { addr: SocketAddr, reason: &'static str, detail: &'a str },
}

impl AuditLog {
    /// Opens a log to append to it. A new file gets mode 0600.
    ///
    /// # Errors
    /// The file cannot be written, is not an audit log, has a later format, or is open already.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, AuditError> {
        let io = |source| AuditError::Io { path: path.as_ref().to_owned(), source };
        let file = ChainFile::open(path.as_ref())?;
        let (queue, jobs) = sync_channel(QUEUED_MAX);
        let thread = thread::Builder::new()
            .name("regatta-audit".to_owned())
            .spawn(|| write(file, jobs))
            .map_err(io)?;
        Ok(Self(Arc::new(Writer { queue, limits: Mutex::default(), _thread: Joined(Some(thread)) })))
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

    /// Queues a line, unless there are too many. Returns whether it did. Never blocks.
    pub(crate) fn record(&self, node: &NodeName, clock: &dyn Clock, line: &Audited<'_>) -> bool {
        let (source, per_second, burst) = match *line {
            Audited::Handshake { .. } => (Source::Handshakes, PER_SECOND, BURST),
            Audited::Denied(denial) => (Source::Denied(denial.peer.clone()), PER_SECOND, BURST),
            Audited::Allowed { peer, .. } => {
                (Source::Allowed(peer.clone()), ALLOWED_PER_SECOND, ALLOWED_BURST)
            }
        };
        let mut limits = self.0.limits.lock();
        let (bucket, left_out) = limits.entry(source).or_default();
        let job = || Job::Write { fields: line.fields(clock.unix_us() / 1_000, node), left_out: *left_out };
        let is_queued = bucket.take(clock.now(), per_second, burst) && self.0.queue.try_send(job()).is_ok();
        *left_out = if is_queued { 0 } else { *left_out + 1 };
        is_queued
    }
}

impl Audited<'_> {
    /// The fields of its line, except `prev`, `format` and `left_out`.
    fn fields(&self, time_ms: u64, node: &NodeName) -> String {
        let (peer, serial, verb, target, reason, detail) = match *self {
            Self::Allowed { peer, serial, verb, target, detail } => {
                (peer.to_string(), quoted(serial), verb.name(), target, "granted", detail)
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
        let decision = if matches!(self, Self::Allowed { .. }) { "allowed" } else { "denied" };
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

/// Writes lines until the log is dropped. Lines that cannot be written count as left out before the next one.
fn write(mut file: ChainFile, jobs: Receiver<Job>) {
    let mut lost = 0;
    for job in jobs {
        match job {
            Job::Flush(done) => drop(done),
            Job::Write { fields, left_out } => {
                let result = file.append(&format!(r#"{fields},"left_out":{}"#, lost + left_out));
                if let (Err(error), 0) = (&result, lost) {
                    tracing::error!(file = %file.path.display(), %error, "cannot write the audit log; lines are lost");
                }
                lost = if result.is_ok() { 0 } else { lost + left_out + 1 };
            }
        }
    }
}
