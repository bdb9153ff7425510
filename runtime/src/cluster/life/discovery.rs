//! Sources of the first nodes to connect to: a list, a DNS name, a file, or a program's own [`Discovery`].

use std::future::Future;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use parking_lot::Mutex;
use regatta_text::Source;

use super::lookup::Lookup;

/// How many skipped lines of a file are logged.
const SKIPPED_MAX: usize = 10;

/// What [`Discovery::addresses`] returns.
pub type Found<'a> = Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'a>>;

/// A source of addresses of other nodes.
pub trait Discovery: Send + Sync + 'static {
    /// Returns the addresses as of now. They may include the node's own, and those of nodes that are not
    /// running.
    ///
    /// Errors are logged, and the node asks again later. So is an answer that takes more than 2 s; after a minute,
    /// the future is dropped.
    fn addresses(&self) -> Found<'_>;

    /// What the log calls this source. Default: the name of its type.
    fn describe(&self) -> String {
        std::any::type_name::<Self>().to_owned()
    }
}

/// A fixed list of addresses.
#[derive(Debug, Clone, Default)]
pub struct StaticSeeds(pub Vec<SocketAddr>);

impl Discovery for StaticSeeds {
    fn addresses(&self) -> Found<'_> {
        Box::pin(async { Ok(self.0.clone()) })
    }

    fn describe(&self) -> String {
        "a list of addresses".to_owned()
    }
}

/// All IPv4 and IPv6 addresses of a DNS name, for example of a headless Kubernetes service.
///
/// The name is looked up before each search, by the system's resolver on a thread of its own.
#[derive(Debug, Clone)]
pub struct DnsSeeds {
    name: String,
    port: u16,
    lookup: Lookup,
}

impl DnsSeeds {
    /// The addresses of `name`, each with `port`.
    #[must_use]
    pub fn new(name: impl Into<String>, port: u16) -> Self {
        Self { name: name.into(), port, lookup: Lookup::default() }
    }
}

impl Discovery for DnsSeeds {
    fn addresses(&self) -> Found<'_> {
        let host = (self.name.clone(), self.port);
        Box::pin(self.lookup.run(move || Ok(host.to_socket_addrs()?.collect())))
    }

    fn describe(&self) -> String {
        format!("{}:{}", self.name, self.port)
    }
}

/// A file with one address and port per line, in UTF-8 or UTF-16, of at most 16 MiB. Empty lines and everything
/// after a `#` are ignored, whatever its encoding. Lines that are no address are skipped and logged.
///
/// The file may change: it is read before each search, on a thread of its own.
#[derive(Debug, Clone)]
pub struct SeedFile {
    path: PathBuf,
    /// The lines that were logged last, each with its number.
    skipped: Arc<Mutex<Vec<(usize, String)>>>,
    lookup: Lookup,
}

impl SeedFile {
    /// The file at `path`, which need not exist yet.
    #[must_use]
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), skipped: Arc::default(), lookup: Lookup::default() }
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
            let read = self.lookup.run(move || Source::read(&path, Source::BYTES_MAX));
            let (addrs, skipped) = Self::parse(&read.await?);
            self.note(skipped);
            Ok(addrs)
        })
    }

    fn describe(&self) -> String {
        self.path.display().to_string()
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
