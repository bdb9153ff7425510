//! What the harness writes only to a program in a container, which shares neither its files nor, perhaps, its clocks.
//!
//! Such a program first reads these lines up to [`ToContainer::Start`], and speaks the [protocol](super::protocol) from then on.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use clap::{Args, Command, FromArgMatches};
use regatta::{Clock, SystemClock};
use regatta_console::verb::AttachArgs;
use serde::{Deserialize, Serialize};

use super::monotonic::monotonic_ns;

/// The value of [`NODE_VARIABLE`](super::NODE_VARIABLE) in a container.
pub const IN_CONTAINER: &str = "container";
/// The folder of a container that is kept in memory.
pub const TEMPORARY: &str = "/tmp";

/// How much is allocated at once to exhaust the memory.
const CHUNK_BYTES: usize = 1 << 20;

/// A line to a program in a container.
#[derive(Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum ToContainer {
    /// Before the start: answer with a line of [`Clocks`].
    Clocks,
    /// Write these files.
    Files(Files),
    /// The lines that follow are those of the protocol.
    Start,
    /// Send `SIGTERM` to the program itself.
    Terminate,
    /// Use memory until the kernel kills the program, but at most this much.
    Exhaust { bytes_max: u64 },
    /// Go on when the stdin ends, and reply `null` with this number.
    Outlive { number: u64 },
}

/// The two clocks of a machine at one moment, in nanoseconds.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Clocks {
    /// The monotonic clock.
    pub monotonic_ns: i64,
    /// The wall clock, since 1970.
    pub unix_ns: i64,
}

impl Clocks {
    /// Reads both clocks of this machine.
    pub fn now() -> Self {
        Self {
            monotonic_ns: monotonic_ns(Instant::now()).cast_signed(),
            unix_ns: SystemClock.unix_us().saturating_mul(1_000).cast_signed(),
        }
    }
}

/// The text files of a folder, on their way into a container.
#[derive(Debug, Serialize, Deserialize)]
pub struct Files {
    /// The folder in the container.
    pub folder: PathBuf,
    texts: BTreeMap<String, String>,
}

impl Files {
    /// Reads a folder of the harness.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let mut texts = BTreeMap::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            texts.insert(entry.file_name().to_string_lossy().into_owned(), fs::read_to_string(entry.path())?);
        }
        Ok(Self { folder: Path::new(TEMPORARY).join(folder.file_name().unwrap_or_default()), texts })
    }

    /// Writes the files, for their owner only. An error goes to the node's log, and fails what reads them.
    pub(super) fn write(&self) {
        let write = |(name, text): (&String, &String)| {
            let mut options = OpenOptions::new();
            let mut file = options.write(true).create_new(true).mode(0o600).open(self.folder.join(name))?;
            file.write_all(text.as_bytes())
        };
        if let Err(error) =
            fs::create_dir_all(&self.folder).and_then(|()| self.texts.iter().try_for_each(write))
        {
            let _unread = writeln!(io::stderr(), "`{}` cannot be written: {error}", self.folder.display());
        }
    }
}

/// Serves the lines before the start. `None` if the harness is gone or cannot be understood.
pub(super) fn wait_for_start() -> Option<()> {
    loop {
        let mut line = String::new();
        io::stdin().read_line(&mut line).ok()?;
        match serde_json::from_str(&line).ok()? {
            ToContainer::Clocks => {
                writeln!(io::stdout(), "{}", serde_json::to_string(&Clocks::now()).ok()?).ok()?;
            }
            ToContainer::Files(files) => files.write(),
            ToContainer::Start => return Some(()),
            ToContainer::Terminate | ToContainer::Exhaust { .. } | ToContainer::Outlive { .. } => {
                return None;
            }
        }
    }
}

/// Uses memory until the kernel kills the program. If that does not happen within `bytes_max`, the program fails.
pub(super) fn exhaust(bytes_max: u64) -> ! {
    for _ in 0..bytes_max / CHUNK_BYTES as u64 {
        // Pages of zeros would take no memory.
        std::mem::forget(std::hint::black_box(vec![1_u8; CHUNK_BYTES]));
    }
    std::process::exit(1)
}

/// Is `regatta attach` if the program has arguments. That reaches nodes on a network to which only containers belong.
pub(super) fn attach_if_asked() -> Option<ExitCode> {
    std::env::args_os().nth(1)?;
    let matches =
        AttachArgs::augment_args(Command::new("attach")).get_matches_from(std::env::args_os().skip(1));
    let arguments = AttachArgs::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    Some(arguments.run().into())
}
