//! Starts, stops and shrinks a run, and records what it writes.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use regatta_scenario::document::ScenarioResult;
use regatta_scenario::document::live::{Ending, Update};
use regatta_scenario::{Scenario, World};
use tokio::sync::watch;

use super::job::{Job, lines};
use super::pace::{Pace, Speed};
use super::recording::Recording;
use crate::suite::Launcher;

pub(crate) struct RunRequest {
    pub(crate) scenario: Arc<Scenario>,
    pub(crate) world: World,
    /// With several seeds there are no frames.
    pub(crate) seeds: Range<u64>,
    pub(crate) speed: Speed,
}

impl RunRequest {
    pub(crate) const fn seed_count(&self) -> u64 {
        self.seeds.end - self.seeds.start
    }

    fn command(&self, launcher: &Launcher) -> Command {
        let mut command = launcher.command("run");
        command.args([
            "--live",
            "--long",
            "--world",
            self.world.name(),
            "--seeds",
            &format!("{:?}", self.seeds),
        ]);
        command.arg(format!("--filter={}", self.scenario.title())).arg("--").arg(&self.scenario.file);
        command
    }
}

pub(crate) struct Run {
    pub(crate) id: u64,
    pub(crate) request: RunRequest,
    pub(crate) pace: Pace,
    pub(crate) record: watch::Sender<Record>,
}

/// All that is known of a run.
#[derive(Default)]
pub(crate) struct Record {
    pub(crate) job: Job,
    pub(crate) recording: Recording,
    /// The seeds that have ended, by outcome.
    pub(crate) outcomes: BTreeMap<String, Vec<u64>>,
    /// The ending of the first seed that did not pass, or else of the last one.
    pub(crate) ending: Option<Box<Ending>>,
    pub(crate) shrinking: Job,
}

impl Record {
    /// The [`timelines`] in the folder of the run.
    pub(crate) fn timelines(&self) -> Vec<PathBuf> {
        self.ending.as_ref().and_then(|ending| ending.folder.as_deref()).map(timelines).unwrap_or_default()
    }

    pub(crate) const fn is_busy(&self) -> bool {
        self.job.is_running() || self.shrinking.is_running()
    }
}

impl Run {
    /// `note` gets the result that stands for the run.
    pub(crate) fn start(
        id: u64,
        request: RunRequest,
        launcher: &Launcher,
        note: impl FnOnce(&ScenarioResult) + Send + 'static,
    ) -> io::Result<Arc<Self>> {
        let mut child = request
            .command(launcher)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let ((input, updates), log) =
            child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take()).expect("they are pipes");
        let record = watch::Sender::new(Record {
            job: Job { child: Some(child), log: String::new() },
            ..Record::default()
        });
        let run = Arc::new(Self { id, pace: Pace::new(request.speed), request, record });
        let (logger, reader) = (run.clone(), run.clone());
        thread::spawn(move || logger.keep_log(log, |record| &mut record.job));
        thread::spawn(move || {
            reader.follow(updates, input);
            if let Some(ending) = &reader.record.borrow().ending {
                note(&ending.result);
            }
            reader.reap(|record| &mut record.job);
        });
        Ok(run)
    }

    /// `running`, or its outcome.
    pub(crate) fn status<'a>(&self, record: &'a Record) -> &'a str {
        let ended = record.outcomes.values().map(Vec::len).sum::<usize>() as u64;
        match record.ending.as_ref().map(|ending| ending.result.outcome.as_str()) {
            _ if record.job.is_running() => "running",
            Some("pass") if ended < self.request.seed_count() => "interrupted",
            outcome => outcome.unwrap_or("no result"),
        }
    }

    pub(crate) fn choose(&self, speed: Speed) {
        self.pace.choose(speed);
        self.record.send_modify(|_| {});
    }

    pub(crate) fn stop(&self) {
        let record = self.record.borrow();
        record.job.interrupt();
        record.shrinking.interrupt();
        if self.pace.speed() == Speed::Step {
            self.pace.choose(Speed::Real);
        }
    }

    /// Does nothing unless the run has failed, and nothing else is under way.
    pub(crate) fn shrink(self: &Arc<Self>, launcher: &Launcher) -> io::Result<()> {
        let ((log, output), mut command, mut started) = (io::pipe()?, launcher.command("shrink"), Ok(false));
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
        self.record.send_modify(|record| {
            if let Some(folder) =
                record.ending.as_ref().and_then(|ending| ending.folder.as_ref()).filter(|_| !record.is_busy())
            {
                let child = command.arg("--").arg(folder).spawn();
                started = child
                    .map(|child| record.shrinking = Job { child: Some(child), log: String::new() })
                    .map(|()| true);
            }
        });
        if started? {
            let run = self.clone();
            thread::spawn(move || {
                run.keep_log(log, |record| &mut record.shrinking);
                run.reap(|record| &mut record.shrinking);
            });
        }
        Ok(())
    }

    fn follow(&self, updates: impl Read, mut input: impl Write) {
        let (mut resumed, mut last_s) = (Instant::now(), 0.0);
        for line in lines(updates) {
            match serde_json::from_slice(&line) {
                Ok(Update::Frame(frame)) => {
                    let simulated = Duration::try_from_secs_f64(frame.at_s - last_s).unwrap_or_default();
                    let mut has_event = false;
                    last_s = frame.at_s;
                    self.record.send_modify(|record| {
                        has_event = record.recording.push(&self.request.scenario, frame);
                    });
                    if self.request.world == World::Sim {
                        self.pace.wait(resumed, simulated, has_event);
                        resumed = Instant::now();
                        // A write error means that the child has exited.
                        let _ = input.write_all(b"\n");
                    }
                }
                Ok(Update::Ended(ending)) => self.record.send_modify(|record| {
                    if !ending.result.findings.is_empty() {
                        record.recording.note_failure();
                    }
                    record
                        .outcomes
                        .entry(ending.result.outcome.clone())
                        .or_default()
                        .push(ending.result.seed);
                    record.ending =
                        record.ending.take().filter(|first| first.result.outcome != "pass").or(Some(ending));
                }),
                // Not an update: output of the suite's `main`.
                Err(_) => self.record.send_modify(|record| record.job.append(&line)),
            }
        }
    }

    fn keep_log(&self, log: impl Read, job: fn(&mut Record) -> &mut Job) {
        lines(log).for_each(|line| self.record.send_modify(|record| job(record).append(&line)));
    }

    fn reap(&self, job: fn(&mut Record) -> &mut Job) {
        let mut child = None;
        self.record.send_modify(|record| child = job(record).child.take());
        drop(child.map(|mut child| child.wait()));
    }
}

/// The files in the folder of a run that draw violations of linearizability, in the order of their names.
pub(crate) fn timelines(folder: &Path) -> Vec<PathBuf> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    let timelines = entries.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"timeline-"));
    let mut files: Vec<PathBuf> = timelines.map(|entry| entry.path()).collect();
    files.sort();
    files
}
