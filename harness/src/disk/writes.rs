//! Tells a fault that is aimed at a write when a node's simulated disk makes one.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use regatta_scenario::model::{WriteAim, WriteMoment};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

/// How many names of files are kept. A service may make a new file for each segment of its log.
const FILES_MAX: usize = 16;

/// The writes of all nodes of a run.
#[derive(Debug, Default)]
pub(crate) struct Writes(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    waiting: Vec<(WriteAim, UnboundedSender<String>)>,
    files: BTreeSet<String>,
}

impl Writes {
    /// Waits for such a write. Returns the nodes that make one at that moment.
    pub(crate) async fn next(&self, aim: WriteAim) -> Vec<String> {
        let (sender, mut writers) = unbounded_channel();
        self.0.lock().waiting.push((aim, sender));

        let mut nodes = Vec::new();
        writers.recv_many(&mut nodes, usize::MAX).await;
        nodes
    }

    /// The first files that were written.
    pub(crate) fn files(&self) -> BTreeSet<String> {
        self.0.lock().files.clone()
    }

    pub(super) fn note(&self, node: &str, file: &str, moment: WriteMoment) {
        let State { waiting, files } = &mut *self.0.lock();
        if files.len() < FILES_MAX && !files.contains(file) {
            files.insert(file.to_owned());
        }

        waiting.retain(|(aim, writers)| {
            let is_meant = aim.moment == moment && aim.file.as_ref().is_none_or(|wanted| wanted == file);
            if is_meant { writers.send(node.to_owned()).is_ok() } else { !writers.is_closed() }
        });
    }
}
