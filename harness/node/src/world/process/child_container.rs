//! What the harness asks of a node's process only if that is in a container.

use std::ops::Range;
use std::path::{Path, PathBuf};

use tokio::time::timeout;

use super::child::{ChildProcess, HOLD_WITHIN};
use super::contained::{Files, ToContainer};
use super::protocol::ToNode;
use crate::world::backend::ContainerChange;
use crate::world::error::NodeError;

/// The limits that are tried for a container that has to run out of memory.
const MEMORY_LIMITS_BYTES: Range<u64> = (64 << 20)..(16 << 30);
/// The exit code of a container whose program has got `SIGKILL`.
const KILLED: i32 = 128 + 9;

impl ChildProcess {
    /// Makes a folder of the harness available to the node, and returns the path by which the node knows it.
    pub(super) fn share(&self, folder: &Path) -> Result<PathBuf, NodeError> {
        if !self.enclosure.is_container() {
            return Ok(folder.to_owned());
        }
        let files = Files::read(folder).map_err(NodeError::new)?;
        let inside = files.folder.clone();
        self.write(&ToNode::Container(ToContainer::Files(files)));
        Ok(inside)
    }

    /// Limits the memory of the container, lets the program use more, and waits for its end.
    pub(super) async fn run_out_of_memory(&self) -> Result<(), NodeError> {
        self.hold().await;
        // An engine may refuse a limit below what the container uses.
        let mut limit_bytes = MEMORY_LIMITS_BYTES.start;
        while let Err(error) = self.enclosure.change(ContainerChange::Memory(Some(limit_bytes))).await {
            limit_bytes *= 2;
            if limit_bytes >= MEMORY_LIMITS_BYTES.end {
                return Err(error);
            }
        }

        self.write(&ToNode::Container(ToContainer::Exhaust { bytes_max: 2 * limit_bytes }));
        let status = self.exited().await;
        if status.code() == Some(KILLED) {
            return Ok(());
        }
        Err(NodeError::new(format!("it was not killed ({status}): its engine does not limit memory")))
    }

    /// Lets the program run on without its pipes.
    pub(super) async fn detach(&self) -> Result<(), NodeError> {
        let outlives = self.request(|number| ToNode::Container(ToContainer::Outlive { number }));
        let replied =
            timeout(HOLD_WITHIN, outlives).await.map_err(|_| NodeError::new("it does not answer"))?;
        replied.map_err(|_| NodeError::gone())??;
        self.enclosure.change(ContainerChange::Keep).await.map(drop)
    }
}
