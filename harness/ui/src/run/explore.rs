//! Starts and stops an exploration, and keeps what it has last written.

use std::ffi::OsString;
use std::io::{self, Read};
use std::ops::Range;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use regatta_scenario::document::explore::Exploration;
use regatta_text::units::written;
use tokio::sync::watch;

use super::job::{Job, lines};
use crate::suite::Launcher;

pub(crate) struct ExploreRequest {
    /// What the form called the scenarios.
    pub(crate) choice: String,
    /// The arguments that select them.
    pub(crate) selection: Vec<OsString>,
    pub(crate) time: Duration,
    /// New seeds if absent.
    pub(crate) seeds: Option<Range<u64>>,
}

/// The one exploration of the page: it takes all cores.
#[derive(Default)]
pub(crate) struct Explorer {
    pub(crate) state: watch::Sender<Explored>,
}

/// All that is known of the last exploration.
#[derive(Default)]
pub(crate) struct Explored {
    pub(crate) request: Option<ExploreRequest>,
    pub(crate) job: Job,
    pub(crate) document: Option<Exploration>,
    /// The text of the file of each finding, once there is one.
    pub(crate) files: Vec<Option<String>>,
}

impl Explorer {
    pub(crate) fn start(&self, request: ExploreRequest, launcher: &Launcher) -> io::Result<()> {
        let mut command = launcher.command("explore");
        command.args(["--live", "--for", &written(request.time)]);
        command.args(request.seeds.iter().map(|seeds| format!("--seeds={seeds:?}"))).args(&request.selection);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());

        let mut pipes = Err(io::Error::other("An exploration is under way. Stop it first."));
        self.state.send_modify(|state| {
            if !state.job.is_running() {
                pipes = command.spawn().map(|mut child| {
                    let pipes = child.stdout.take().zip(child.stderr.take()).expect("they are pipes");
                    let job = Job { child: Some(child), log: String::new() };
                    *state = Explored { request: Some(request), job, ..Explored::default() };
                    pipes
                });
            }
        });
        let (updates, log) = pipes?;

        let state = self.state.clone();
        thread::spawn(move || {
            thread::scope(|scope| {
                scope
                    .spawn(|| lines(log).for_each(|line| state.send_modify(|state| state.job.append(&line))));
                follow(updates, &state);
            });
            let mut child = None;
            state.send_modify(|state| child = state.job.child.take());
            drop(child.map(|mut child| child.wait()));
        });
        Ok(())
    }

    pub(crate) fn stop(&self) {
        self.state.borrow().job.interrupt();
    }
}

fn follow(updates: impl Read, state: &watch::Sender<Explored>) {
    for line in lines(updates) {
        let Ok(document) = serde_json::from_slice::<Exploration>(&line) else {
            // Output of the suite's `main`.
            state.send_modify(|state| state.job.append(&line));
            continue;
        };
        let files = document.findings.iter().map(|found| std::fs::read_to_string(found.file.as_ref()?).ok());
        let files = files.collect();
        state.send_modify(|state| {
            state.files = files;
            state.document = Some(document);
        });
    }
}
