//! How the program of a node is started, and reached other than through its pipes. The worlds `process`, `namespace`
//! and `docker` differ only in this.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::Arc;

use futures_util::future::ready;
use regatta_os::NodeIndex;
use rustix::process::Signal;

use crate::fault::emulator::Counts;
use crate::fault::network::{Key, Network};
use crate::world::backend::{Boxed, Capture, ContainerChange, NodeLaunch, RunUsage};
use crate::world::error::{NodeError, StartError};

/// Starts the programs of nodes.
pub trait Launcher: Send + Sync {
    /// The address with which a node starts for the first time.
    fn first_ip(&self, node: NodeIndex) -> IpAddr;

    /// Starts `program` for one start of a node, whose identity is in the folder `identity`.
    fn start(
        &self,
        launch: NodeLaunch,
        program: &Path,
        identity: &Path,
    ) -> Boxed<Result<Launched, StartError>>;

    /// As [`Backend::set_network`](crate::world::Backend::set_network). This and the next three are for a launcher with a
    /// switch between its nodes.
    fn set_network(&self, _network: &Network) -> bool {
        false
    }

    /// What each rule has done, if the launcher carries the packets.
    fn counts(&self) -> BTreeMap<Key, Counts> {
        BTreeMap::new()
    }

    /// The last packets, if the launcher carries them.
    fn captured(&self) -> Capture {
        Capture::default()
    }

    /// What the nodes have used so far, if the launcher measures that.
    fn usage(&self) -> Option<RunUsage> {
        None
    }
}

/// A program that runs, and waits to be told which node it is. Paths and addresses are those that it sees.
pub struct Launched {
    /// The process whose three standard streams are piped to the program, and that ends when the program does.
    pub process: Child,
    /// Signals it.
    pub enclosure: Arc<dyn Enclosure>,
    /// The folder with the node's identity.
    pub identity: PathBuf,
    /// The folder that holds the data folders of nodes.
    pub data: PathBuf,
    /// The address of the node, if it had none before.
    pub fresh: SocketAddr,
    /// How far the program's monotonic clock is ahead of the harness's, in nanoseconds.
    pub clock_ahead_ns: i64,
}

/// What holds a node's program and the processes that it starts: a process group, namespaces, or a container.
pub trait Enclosure: Send + Sync {
    /// Sends `KILL`, `STOP` or `CONT` at once; except to a container also `TERM`. It has arrived when the future ends, unless the
    /// program has ended before.
    fn signal(&self, signal: Signal) -> Boxed<()>;

    /// Ends everything in it without waiting. Returns whether there was something to end.
    fn abandon(&self) -> bool;

    /// Its program has just been reaped, so Linux may give that id to another process.
    fn note_exit(&self) {}

    /// Whether it is a container, which sees no file of the harness.
    fn is_container(&self) -> bool {
        false
    }

    /// Changes the container. Returns its next IP address if that changes.
    fn change(&self, _change: ContainerChange) -> Boxed<Result<Option<IpAddr>, NodeError>> {
        Box::pin(ready(Err(NodeError::no_container())))
    }
}
