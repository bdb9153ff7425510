//! Finds the first nodes to connect to: by a list, a DNS name, a file, or a program's own [`Discovery`].
//!
//! The node asks its discovery for addresses, dials those that it does not know, and repeats that: often
//! while it has no connection, rarely afterwards, so that two halves of a cluster that started apart find
//! each other eventually. Further members are learnt from connected nodes, and lost members are dialled again
//! without any discovery.

use std::collections::BTreeSet;
use std::fmt;
use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta_proto::host::ConnectError;
use regatta_text::Source;
use tokio::sync::watch;

use crate::actor::foreign;
use crate::clock::Timer;
use crate::cluster::core::Core;
use crate::cluster::state::life::Stage;

/// First and longest pause between two searches while the node has no connection. Each pause is twice as long
/// as the last.
const ALONE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));
/// Pause between two searches while it has connections.
const TOGETHER: Duration = Duration::from_secs(30);
/// How many addresses of one result are used.
const ADDRS_MAX: usize = 1_024;
/// How many errors a log line about a search has.
const ERRORS_MAX: usize = 5;
/// How many skipped lines of a file are logged.
const SKIPPED_MAX: usize = 10;

/// What [`Discovery::addresses`] returns.
pub type Found<'a> = Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'a>>;

/// A source of addresses of other nodes.
pub trait Discovery: Send + Sync + 'static {
    /// Returns the addresses as of now. They may include the node's own, and those of nodes that are not
    /// running.
    ///
    /// Errors are logged, and the node asks again later.
    fn addresses(&self) -> Found<'_>;
}

/// A fixed list of addresses.
#[derive(Debug, Clone, Default)]
pub struct StaticSeeds(pub Vec<SocketAddr>);

impl Discovery for StaticSeeds {
    fn addresses(&self) -> Found<'_> {
        Box::pin(async { Ok(self.0.clone()) })
    }
}

/// All IPv4 and IPv6 addresses of a DNS name, for example of a headless Kubernetes service.
///
/// The name is looked up before each search, by the system's resolver on one of tokio's blocking threads.
#[derive(Debug, Clone)]
pub struct DnsSeeds {
    name: String,
    port: u16,
}

impl DnsSeeds {
    /// The addresses of `name`, each with `port`.
    #[must_use]
    pub fn new(name: impl Into<String>, port: u16) -> Self {
        Self { name: name.into(), port }
    }
}

impl Discovery for DnsSeeds {
    fn addresses(&self) -> Found<'_> {
        Box::pin(async { Ok(tokio::net::lookup_host((self.name.as_str(), self.port)).await?.collect()) })
    }
}

/// A file with one address and port per line, in UTF-8 or UTF-16, of at most 16 MiB. Empty lines and everything
/// after a `#` are ignored, whatever its encoding. Lines that are no address are skipped and logged.
///
/// The file may change: it is read before each search, on one of tokio's blocking threads.
#[derive(Debug, Clone)]
pub struct SeedFile {
    path: PathBuf,
    /// The lines that were logged last, each with its number.
    skipped: Arc<Mutex<Vec<(usize, String)>>>,
}

impl SeedFile {
    /// The file at `path`, which need not exist yet.
    #[must_use]
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), skipped: Arc::default() }
    }

    /// The addresses, and the lines that are none, each with its number.
    fn parse(file: &Source) -> (Vec<SocketAddr>, Vec<(usize, String)>) {
        let (mut addrs, mut skipped) = (Vec::new(), Vec::new());
        for (line, number) in file.text().lines().zip(1..) {
            let text = line.split('#').next().unwrap_or_default().trim();
            match text.parse() {
                Ok(addr) => addrs.push(addr),
                Err(_) if text.is_empty() || skipped.len() == SKIPPED_MAX => {}
                Err(_) => skipped.push((number, text.chars().take(100).collect())),
            }
        }
        (addrs, skipped)
    }

    /// Logs the lines that were not skipped the last time.
    fn note(&self, skipped: Vec<(usize, String)>) {
        let before = std::mem::replace(&mut *self.skipped.lock(), skipped.clone());
        for (line, text) in skipped.into_iter().filter(|skipped| !before.contains(skipped)) {
            let (file, expected) = (self.path.display(), "an address with a port, such as 10.0.0.7:4000");
            tracing::warn!(%file, line, text, expected, "skipped a line of the seed file");
        }
    }
}

impl Discovery for SeedFile {
    fn addresses(&self) -> Found<'_> {
        Box::pin(async {
            let path = self.path.clone();
            let read = tokio::task::spawn_blocking(move || Source::read(&path, Source::BYTES_MAX));
            let (addrs, skipped) = Self::parse(&read.await.map_err(io::Error::other)??);
            self.note(skipped);
            Ok(addrs)
        })
    }
}

/// Searches for other nodes as long as the node runs.
pub(crate) struct Search {
    core: Weak<Core>,
    discovery: Arc<dyn Discovery>,
    life: watch::Receiver<Stage>,
    timer: Box<dyn Timer>,
    /// The node's own addresses, including those found to be by dialling them.
    own: BTreeSet<SocketAddr>,
    /// Why the last search found no node, so that it is logged only once.
    failed: Option<String>,
}

impl fmt::Debug for Search {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Search").finish_non_exhaustive()
    }
}

impl Search {
    pub(crate) fn new(core: &Arc<Core>, discovery: Arc<dyn Discovery>) -> Self {
        let mut own = BTreeSet::from([core.addresses.bound]);
        own.extend(core.addresses.advertised.iter().copied());
        let (life, timer) = (core.life.subscribe(), core.runtime.clock().timer());
        Self { core: Arc::downgrade(core), discovery, life, timer, own, failed: None }
    }

    pub(crate) async fn run(mut self) {
        let mut pause = ALONE.0;
        loop {
            let found = tokio::select! {
                biased;
                _ = self.life.wait_for(|life| *life >= Stage::Closing) => return,
                found = foreign::catch_async(async { self.discovery.addresses().await }) => found,
            };
            let found = found.unwrap_or_else(|panic| Err(io::Error::other(format!("it panicked: {panic}"))));
            let Some(core) = self.core.upgrade() else { return };
            let cause = match found {
                Ok(addrs) => self.dial(&core, addrs).await.filter(|_| !core.peers.has_member()),
                Err(error) => Some(format!("discovery failed: {error}")),
            };
            self.note(&core, cause);
            let is_connected = core.peers.has_member();
            let next = if is_connected { TOGETHER } else { pause };
            pause = if is_connected { ALONE.0 } else { (2 * pause).min(ALONE.1) };
            // Keeps nodes that were started together from searching at the same moments.
            let jitter =
                fastrand::Rng::with_seed(core.id.incarnation.raw() ^ core.awaited.number()).u32(..256);
            let until = core.runtime.clock().now() + next - next * jitter / 1_024;
            drop(core);
            if self.sleep(until).await {
                return;
            }
        }
    }

    /// Dials all addresses that are not known yet, concurrently. Returns why none of them led to a node.
    async fn dial(&mut self, core: &Arc<Core>, addrs: Vec<SocketAddr>) -> Option<String> {
        let connected: BTreeSet<SocketAddr> =
            core.read_engine(|engine| engine.connections().map(|connection| connection.addr).collect());
        let advertised: BTreeSet<SocketAddr> = core.read_engine(|engine| {
            let connected =
                engine.members().filter(|member| member.status == crate::cluster::node::MemberStatus::Up);
            connected.flat_map(|member| member.addrs).collect()
        });
        let known = |addr: &SocketAddr| {
            connected.contains(addr) || advertised.contains(addr) || self.own.contains(addr)
        };
        let wanted: BTreeSet<SocketAddr> =
            addrs.into_iter().take(ADDRS_MAX).filter(|addr| !known(addr)).collect();
        let dials: Vec<_> = wanted.into_iter().map(|addr| (addr, core.dial(addr))).collect();
        let (mut is_found, mut errors) = (false, Vec::new());
        for (addr, dial) in dials {
            match dial.await {
                Ok(_) => is_found = true,
                Err(ConnectError::SelfDial(_)) => {
                    self.own.insert(addr);
                }
                Err(error) => errors.push(format!("{addr}: {error}")),
            }
        }
        if errors.is_empty() {
            errors.push("discovery returned no address of another node".to_owned());
        }
        errors.truncate(ERRORS_MAX);
        (!is_found).then(|| errors.join("; "))
    }

    /// Logs why no node was found, if that has changed.
    fn note(&mut self, core: &Core, cause: Option<String>) {
        if let Some(cause) = cause.as_ref().filter(|cause| self.failed.as_ref() != Some(cause)) {
            let remedy = "none for the first node; otherwise check that a node runs at a discovered address and that \
                          UDP packets reach it";
            tracing::warn!(node = %core.id.name, cause, remedy, "the search for other nodes found none and goes on");
        }
        self.failed = cause;
    }

    /// Sleeps. Returns `true` at once if the node shuts down.
    async fn sleep(&mut self, until: Instant) -> bool {
        self.timer.set(until);
        tokio::select! {
            biased;
            _ = self.life.wait_for(|life| *life >= Stage::Closing) => true,
            () = poll_fn(|cx| self.timer.poll(cx)) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_one_address_per_line_and_other_lines_are_skipped() {
        // With a byte order mark, a comment in Latin-1, and line ends of Windows.
        let file = b"\xef\xbb\xbf10.0.0.1:4000\r\n# caf\xe9\r\n\r\nl\xf6ndon\r\n  [::1]:4001  # h\xe9re\r\n";
        let (addrs, skipped) = SeedFile::parse(&Source::decode(file));
        assert_eq!(
            addrs.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["10.0.0.1:4000", "[::1]:4001"]
        );
        assert_eq!(skipped, [(4, "l\u{fffd}ndon".to_owned())]);
    }

    #[test]
    fn a_file_in_utf_16_or_with_old_line_ends_has_the_same_addresses() {
        let text = "\u{feff}10.0.0.1:4000\r[::1]:4001\r";
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for file in [text.as_bytes(), &wide] {
            let (addrs, skipped) = SeedFile::parse(&Source::decode(file));
            assert_eq!((addrs.len(), skipped), (2, Vec::new()));
        }
    }
}
