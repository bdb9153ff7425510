//! Tells a fault that is aimed at a write when a node's simulated disk makes one.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use regatta_scenario::model::{WriteAim, WriteMoment};
use tokio::sync::oneshot;

/// How many names of files are kept. A service may make a new file for each segment of its log.
const FILES_MAX: usize = 16;

/// The writes of all nodes of a run.
#[derive(Debug, Default)]
pub(crate) struct Writes(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    waiting: Vec<Waiting>,
    files: BTreeSet<String>,
}

#[derive(Debug)]
struct Waiting {
    aim: WriteAim,
    nodes: Vec<String>,
    writer: oneshot::Sender<String>,
}

impl Writes {
    /// Gives the name of the first of these nodes that makes such a write.
    pub(crate) fn next(&self, aim: WriteAim, nodes: Vec<String>) -> oneshot::Receiver<String> {
        let (writer, found) = oneshot::channel();
        let waiting = &mut self.0.lock().waiting;
        waiting.retain(|it| !it.writer.is_closed());
        waiting.push(Waiting { aim, nodes, writer });
        found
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

        let is_meant = |it: &mut Waiting| {
            it.aim.moment == moment
                && it.aim.file.as_ref().is_none_or(|wanted| wanted == file)
                && it.nodes.iter().any(|wanted| wanted == node)
        };
        for Waiting { writer, .. } in waiting.extract_if(.., is_meant) {
            let _given_up = writer.send(node.to_owned());
        }
    }
}
