//! What the parts of a program tell operators through its node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use crate::actor::{ProcessInfo, foreign};
use crate::attach::Concern;

/// A part of a program with metrics and problems of its own: see [`ClusterNode::add_reporter`](crate::ClusterNode::add_reporter).
pub trait Reporter: Send + Sync + 'static {
    /// Adds its current figures and problems. This must not wait: the thread that answers operators calls it.
    fn report(&self, report: &mut Report);

    /// Is called each second while every worker of the node is blocked, so that the part can hand its work to other nodes.
    /// This must not wait, and no process runs: the [fallback thread](crate::cluster::ClusterNodeBuilder::fallback_driver) calls it.
    fn on_blocked(&self, blocked: &Blocked) {
        let _ = blocked;
    }

    /// Why the part cannot do its work yet, with the remedy. While it returns a text, the node is
    /// [not ready](crate::cluster::NotReady::Unable). This must neither wait nor ask for the node's readiness.
    fn obstacle(&self) -> Option<String> {
        None
    }
}

/// Every worker of a node is blocked: see [`Reporter::on_blocked`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Blocked {
    /// For how long.
    pub time: Duration,
    /// The processes that hold a worker. Tasks of tokio can hold the others.
    pub processes: Vec<ProcessInfo>,
}

/// Collects what the [`Reporter`]s of a node say. It keeps the first 1,024 figures and 16 problems.
#[derive(Debug, Default)]
pub struct Report {
    pub(crate) figures: Vec<Figure>,
    pub(crate) concerns: Vec<Concern>,
}

#[derive(Debug)]
pub(crate) struct Figure {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) labels: Vec<(&'static str, String)>,
    pub(crate) value: u64,
    pub(crate) is_counter: bool,
}

impl Report {
    /// Adds a number that only grows. Its name and the names of its labels must be valid in Prometheus.
    pub fn counter(
        &mut self,
        name: &'static str,
        about: &'static str,
        labels: &[(&'static str, &str)],
        value: u64,
    ) {
        self.add(Figure { name, about, labels: owned(labels), value, is_counter: true });
    }

    /// Adds a number that goes up and down. Attached clients see these too, summed by name.
    pub fn gauge(
        &mut self,
        name: &'static str,
        about: &'static str,
        labels: &[(&'static str, &str)],
        value: u64,
    ) {
        self.add(Figure { name, about, labels: owned(labels), value, is_counter: false });
    }

    /// Adds a problem for `check`: what it is about in one word, and a text with its cause and remedy.
    pub fn concern(&mut self, kind: &'static str, text: String) {
        self.add_concern(Concern { kind: kind.to_owned(), text, command: None });
    }

    /// Does what [`concern`](Self::concern) does, and names the command of the prompt that shows more, such as `info till`.
    /// `check` prints that command in its column `SEE`.
    pub fn concern_with_command(&mut self, kind: &'static str, text: String, command: String) {
        self.add_concern(Concern { kind: kind.to_owned(), text, command: Some(command) });
    }

    fn add_concern(&mut self, concern: Concern) {
        if self.concerns.len() < CONCERNS_MAX {
            self.concerns.push(concern);
        }
    }

    fn add(&mut self, figure: Figure) {
        if self.figures.len() < FIGURES_MAX {
            self.figures.push(figure);
        }
    }
}

fn owned(labels: &[(&'static str, &str)]) -> Vec<(&'static str, String)> {
    labels.iter().map(|(name, value)| (*name, (*value).to_owned())).collect()
}

/// The reporters of one node.
#[derive(Default)]
pub(crate) struct Reporters(Mutex<Vec<Weak<dyn Reporter>>>);

impl Reporters {
    pub(crate) fn add(&self, reporter: Weak<dyn Reporter>) {
        let mut all = self.0.lock();
        all.retain(|reporter| reporter.strong_count() > 0);
        all.push(reporter);
    }

    /// Asks those that still exist. Figures with the same name follow each other.
    pub(crate) fn ask(&self) -> Report {
        let mut report = Report::default();
        for reporter in self.all() {
            if let Err(panic) = foreign::catch(|| reporter.report(&mut report)) {
                report.concern("reporter", format!("a reporter of the program panicked: {panic}"));
            }
        }
        report.figures.sort_by_key(|figure| figure.name);
        report
    }

    /// The first obstacle of any part. A reporter that panics has none, and [`ask`](Self::ask) is left to report it.
    pub(crate) fn obstacle(&self) -> Option<String> {
        self.all().iter().find_map(|reporter| foreign::catch(|| reporter.obstacle()).ok().flatten())
    }

    pub(crate) fn tell_blocked(&self, blocked: &Blocked) {
        for reporter in self.all() {
            if let Err(panic) = foreign::catch(|| reporter.on_blocked(blocked)) {
                tracing::error!(%panic, "a reporter of the program panicked");
            }
        }
    }

    fn all(&self) -> Vec<Arc<dyn Reporter>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

const FIGURES_MAX: usize = 1_024;
const CONCERNS_MAX: usize = 16;
