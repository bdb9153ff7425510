//! What the harness and a node's process write to each other: JSON, one value a line.
//!
//! # Versions
//! A node can be a previous build, so the two ends need not be the same code. Both must have the
//! same [`VERSION`], which covers every type that these lines contain, and the replies to commands.
//!
//! | Change | Version |
//! |---|---|
//! | a new field with `#[serde(default)]`, which an older node may ignore | stays |
//! | a new command: an older node replies that it does not know it | stays |
//! | anything else: a new required field, another name, type or meaning | is raised |
//!
//! `conversation.jsonl` has lines that were written in this version. A test checks that they still fit.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, JoinHandle};

use regatta_scenario::Vocabulary;
use serde::{Deserialize, Serialize};

use super::contained::ToContainer;
use crate::behaviour::{RegistryEntries, StateUpdate, TallyCounts};
use crate::fault::emulator::Counts;
use crate::fault::network::{Key, Network};
use crate::history::{Event, TimedNote};
use crate::world::backend::NodeLaunch;
use crate::world::command::{NodeCommand, NodeReply};
use crate::world::context::RunSettings;
use crate::world::error::NodeError;
use crate::world::view::NodeView;

/// The environment variable that makes this program a node. Its value is the id of the parent process.
pub const NODE_VARIABLE: &str = "REGATTA_NODE";
/// With this value instead, the program writes its [`Version`] and ends. A build from before there were versions takes it for
/// a parent that is gone, and ends without a word.
pub const ASK_VERSION: &str = "version";

/// The version of this protocol.
pub const VERSION: u32 = 1;

/// The number of the first reply, an `(Pid, SocketAddr)`: the node has started.
pub(super) const STARTED: u64 = 0;
/// The number of the reply to a `SIGTERM` or to `Stop`, a `Vec<String>`: the node has shut down, and left this.
pub(super) const STOPPED: u64 = 1;

/// The answer to [`ASK_VERSION`]. Its shape is the same in every version.
#[derive(Debug, Serialize, Deserialize)]
pub struct Version {
    /// The [`VERSION`] of the build that answers.
    pub regatta_control: u32,
}

/// The first line to a node: what to run.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NodeSpec {
    /// The scenario's file name.
    pub(super) file: String,
    /// The scenario's text.
    pub(super) source: String,
    /// What the suite of the harness adds to the format. A previous build may lack some of it, and need none of that.
    pub(super) vocabulary: Vocabulary,
    /// The index of its matrix cell.
    pub(super) cell: usize,
    pub(super) launch: NodeLaunch,
    /// The folder with the node's identity. It is read at once.
    pub(super) identity: PathBuf,
    /// The folder that holds the data folders of all nodes.
    pub(super) data: PathBuf,
    /// Whether a step has healed all faults, so that no fault point fires any more.
    pub(super) have_fault_points_ended: bool,
    /// The address if the node had none before.
    pub(super) fresh: SocketAddr,
    /// The first address of each node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) ips: Vec<IpAddr>,
    pub(super) settings: RunSettings,
    /// When the run started, on the monotonic clock that all processes of the machine share.
    pub(super) started_ns: u64,
    pub(super) network: Network,
}

/// A line to a node.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToNode {
    /// Carry out a command, and reply with this number.
    Command { number: u64, command: NodeCommand },
    /// Processes of other nodes.
    Registry(RegistryEntries),
    /// What the receiver of a load has received on another node.
    Tally { label: String, counts: TallyCounts },
    /// Reply the last datagrams, a [`Capture`](crate::world::backend::Capture).
    Captured { number: u64 },
    /// Reply the processes that keep the node busy, a `Vec<Busy>`, even if one of them blocks its thread.
    Busy { number: u64 },
    /// Report everything, reply `null`, and do nothing until the next [`Continue`](Self::Continue).
    Hold { number: u64 },
    /// End a [`Hold`](Self::Hold).
    Continue,
    /// Only to a node in a container.
    Container(ToContainer),
}

/// The reply to a line that is no [`ToNode`] for this reason, if it is a command of a later build.
pub(super) fn unknown_command(line: &str, reason: &serde_json::Error) -> Option<FromNode> {
    let number = serde_json::from_str::<serde_json::Value>(line).ok()?["Command"]["number"].as_u64()?;
    let error =
        NodeError::new(format!("the node's build does not know this command of the harness: {reason}"));
    Some(FromNode::Reply { number, reply: Err(error) })
}

/// A line from a node.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum FromNode {
    /// The reply with this number.
    Reply { number: u64, reply: NodeReply },
    /// What is new.
    Report(Box<Report>),
}

/// What is new on a node since its last report.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Report {
    /// The node's view, if it has changed.
    pub(super) view: Option<NodeView>,
    /// What the node's processes did, if that has changed.
    pub(super) state: Option<StateUpdate>,
    /// What the rules did at the node's socket, if that has changed.
    pub(super) counts: Option<BTreeMap<Key, Counts>>,
    /// New events.
    pub(super) events: Vec<Event>,
    /// New notes of entities.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) entities: Vec<TimedNote>,
    /// New secrets of connections.
    pub(super) keys: Vec<String>,
}

/// Writes lines from a thread, so that a reader that is slow or stopped does not block the writer.
pub(super) struct LineWriter {
    lines: Lines,
    thread: JoinHandle<()>,
}

/// The queue of a [`LineWriter`].
#[derive(Clone)]
pub(super) struct Lines(Sender<String>);

impl Lines {
    pub(super) fn write(&self, line: &impl Serialize) {
        if let Ok(line) = serde_json::to_string(line) {
            let _gone = self.0.send(line + "\n");
        }
    }
}

impl LineWriter {
    /// # Errors
    /// The operating system provides no thread.
    pub(super) fn new(mut out: impl Write + Send + 'static) -> io::Result<Self> {
        let (lines, to_write) = channel::<String>();
        let write = move || {
            // An error means that the reader is gone.
            let _gone = to_write.iter().try_for_each(|line| out.write_all(line.as_bytes()));
        };
        let thread = thread::Builder::new().name("lines".to_owned()).spawn(write)?;
        Ok(Self { lines: Lines(lines), thread })
    }

    pub(super) fn write(&self, line: &impl Serialize) {
        self.lines.write(line);
    }

    /// A way to write from another thread. [`finish`](Self::finish) waits until it is dropped.
    pub(super) fn share(&self) -> Lines {
        self.lines.clone()
    }

    /// Waits until all lines are written.
    pub(super) fn finish(self) {
        drop(self.lines);
        let _panicked = self.thread.join();
    }
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::Value;

    use super::*;

    /// A value as this build writes it again, if it can read it.
    fn rewritten<T: Serialize + DeserializeOwned>(value: &Value) -> serde_json::Result<Value> {
        serde_json::to_value(serde_json::from_str::<T>(&value.to_string())?)
    }

    /// Whether `now` has all that `then` had.
    fn covers(now: &Value, then: &Value) -> bool {
        match (now, then) {
            (Value::Object(now), Value::Object(then)) => {
                then.iter().all(|(key, then)| now.get(key).is_some_and(|now| covers(now, then)))
            }
            (Value::Array(now), Value::Array(then)) => {
                now.len() == then.len() && now.iter().zip(then).all(|(now, then)| covers(now, then))
            }
            _ => now == then,
        }
    }

    /// Both directions are checked for each line, because either end can be the older one.
    #[test]
    fn the_recorded_lines_of_this_version_are_still_read_and_written() {
        let advice = "keep the protocol as it was, or raise `VERSION` and edit conversation.jsonl";
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/src/world/process/conversation.jsonl");
        let text = std::fs::read_to_string(file).expect("the file is there");
        let mut lines =
            text.lines().map(|line| serde_json::from_str::<(String, Value)>(line).expect("a pair"));

        let (_, version) = lines.next().expect("the version comes first");
        assert_eq!(version, serde_json::json!(Version { regatta_control: VERSION }), "{advice}");
        for (kind, then) in lines {
            let now = match &*kind {
                "spec" => rewritten::<NodeSpec>(&then),
                "to" => rewritten::<ToNode>(&then),
                "from" => rewritten::<FromNode>(&then),
                other => panic!("`{other}` is no kind of line"),
            };
            let now = now.unwrap_or_else(|error| panic!("{error} in {then}\n{advice}"));
            assert!(covers(&now, &then), "{then}\nis written as\n{now}\n{advice}");
        }
    }
}
