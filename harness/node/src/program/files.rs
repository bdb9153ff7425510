//! The files that pass between the harness and the commands of a run: their output, and the history that they may read.
//!
//! The files lie beside the data folders, which the harness and all nodes see. So an output also outlives a crash of its node.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::behaviour::SharedState;
use crate::load::{RequestTotal, RequestTotals};

/// So much of each attempt's output is kept: twice the longest answer, which leaves as much for the standard error.
const OUTPUT_BYTES_MAX: usize = 2 << 20;
const TOTALS: &str = "requests.json";

/// The folder of those files.
pub struct CommandFiles(PathBuf);

/// The table of the file that has a command, by its index.
#[derive(Debug, Clone, Copy)]
pub enum CommandOf {
    /// A step `run`.
    Step(usize),
    /// An expectation `run`.
    Expectation(usize),
    /// The `command` of an entry of `[command_faults]`.
    Fault(usize),
    /// Its `undo`.
    Undo(usize),
}

/// Keeps both outputs of one attempt of a command.
pub(super) struct Transcript {
    file: File,
    printed_bytes: Mutex<usize>,
}

impl CommandFiles {
    /// Makes the folder, unless it exists.
    pub fn open(shared: &SharedState) -> io::Result<Self> {
        // No node can have this name.
        let folder = shared.folders.root()?.join("_commands");
        fs::create_dir_all(&folder)?;
        Ok(Self(folder))
    }

    /// The file for which `{{history}}` stands.
    pub fn history(&self) -> PathBuf {
        self.0.join("history.edn")
    }

    /// Writes the counts for which `{{loads.ID.NAME.sent}}` and its like stand, by the id of the load.
    pub fn write_totals(&self, loads: &BTreeMap<String, RequestTotals>) -> io::Result<()> {
        fs::write(self.0.join(TOTALS), serde_json::to_vec(loads)?)
    }

    /// The counts of the requests with one name. A load that has never begun has sent nothing.
    pub(crate) fn total(&self, load: &str, name: &str) -> io::Result<RequestTotal> {
        let loads: BTreeMap<String, RequestTotals> = serde_json::from_slice(&fs::read(self.0.join(TOTALS))?)?;
        Ok(loads.get(load).and_then(|totals| totals.get(name)).cloned().unwrap_or_default())
    }

    /// What a command has printed on a node in its last two attempts. Its time limit may have cut the last one short.
    pub fn output(&self, command: CommandOf, node: &str) -> String {
        let read = |path: &Path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
        let path = self.transcript(command, node);
        let before = read(&attempt_before(&path));
        let last = read(&path);
        if before.is_empty() || before == last {
            last
        } else {
            format!("{before}[the last attempt begins here]\n{last}")
        }
    }

    pub(super) fn transcript(&self, command: CommandOf, node: &str) -> PathBuf {
        self.0.join(command.file_name(node))
    }

    /// Returns the path of the script that lets a client in Node.js print.
    pub(super) fn script_for_node_js(&self) -> io::Result<PathBuf> {
        // Another client may be reading it, so it is replaced as a whole.
        let mut draft = tempfile::NamedTempFile::new_in(&self.0)?;
        draft.write_all(include_bytes!("stdout.cjs"))?;
        let path = self.0.join("stdout.cjs");
        draft.persist(&path)?;
        Ok(path)
    }
}

impl CommandOf {
    /// The name of the file with its output on a node, also in the folder of a report.
    pub fn file_name(self, node: &str) -> String {
        match self {
            Self::Step(index) => format!("output-step-{}-{node}.txt", index + 1),
            Self::Expectation(index) => format!("output-expect-{}-{node}.txt", index + 1),
            Self::Fault(index) => format!("output-fault-{}-{node}.txt", index + 1),
            Self::Undo(index) => format!("output-undo-{}-{node}.txt", index + 1),
        }
    }
}

impl Transcript {
    pub(super) fn begin(path: &Path) -> io::Result<Self> {
        if path.exists() {
            fs::rename(path, attempt_before(path))?;
        }
        Ok(Self { file: File::create(path)?, printed_bytes: Mutex::new(0) })
    }

    pub(super) fn push(&self, line: &str) {
        let mut printed = self.printed_bytes.lock();
        *printed += line.len();
        if *printed <= OUTPUT_BYTES_MAX {
            self.write(line);
        }
    }

    fn write(&self, text: &str) {
        if let Err(error) = (&self.file).write_all(text.as_bytes()) {
            tracing::warn!(%error, text, "a line of a command is missing in its file");
        }
    }
}

impl Drop for Transcript {
    fn drop(&mut self) {
        let printed = *self.printed_bytes.get_mut();
        if printed > OUTPUT_BYTES_MAX {
            self.write(&format!(
                "[the rest is left out: of {printed} bytes, at most {OUTPUT_BYTES_MAX} are kept]\n"
            ));
        }
    }
}

fn attempt_before(transcript: &Path) -> PathBuf {
    transcript.with_extension("before")
}
