//! Writes each finding as a scenario file, shrunk, with the folder that explains its run.
//!
//! The file has the values that were drawn for `vary` in `args`. The finding `digest` is not shrunk.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;

use parking_lot::Mutex;
use regatta_scenario::document::explore::{Discovery, Exploration, Extent, Phase};
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::draft::Draft;
use regatta_scenario::model::Tolerance;
use regatta_scenario::{Scenario, World};
use regatta_text::{files, name_text, plural};

use super::TICK;
use super::source::read;
use super::tally::{Example, Tally, describe, failure};
use crate::report::{commands, entities, folder};
use crate::run::{Job, RunOptions, RunReport, STANDSTILL_MIN, Signature};
use crate::shrink::{self, Ended, ShrinkError, Size};

/// The folder of the files, beside those of runs.
const FINDINGS: &str = "findings";
/// How many findings are shrunk. So many different ones mostly have few causes.
const SHRUNK_MAX: usize = 10;
/// How often the file of a finding in real time runs, to tell one that is rare from one that is certain.
const REPEATS: usize = 4;
/// Characters of a source's name in that of a file.
const NAME_MAX: usize = 100;

/// How findings are kept.
#[derive(Debug)]
pub(crate) struct Keeping {
    /// The folder for the folders of runs.
    pub(crate) root: PathBuf,
    pub(crate) shrinks: bool,
    /// How many findings are shrunk at the same time.
    pub(crate) jobs: usize,
}

/// Writes the files of the findings, calls `show` with the progress, and returns the whole result. If `options.stop`
/// interrupts it, each file is as small as it has become.
pub(crate) fn keep(
    tally: Tally,
    keeping: &Keeping,
    options: &RunOptions,
    show: &mut dyn FnMut(&Exploration),
) -> Exploration {
    let Tally { mut document, examples, .. } = tally;
    document.phase = Phase::Shrinking;
    let files = paths(&keeping.root, &examples);
    let waiting = Mutex::new(document.findings.clone().into_iter().enumerate());

    let (sender, updates) = channel();
    thread::scope(|scope| {
        for _ in 0..keeping.jobs.min(examples.len()) {
            let sender = sender.clone();
            let next = || waiting.lock().next();
            let (examples, files) = (&examples, &files);
            scope.spawn(move || {
                while let Some((index, mut discovery)) = next() {
                    if keeping.shrinks && index >= SHRUNK_MAX {
                        discovery.note = Some(format!(
                            "only the first {SHRUNK_MAX} findings are shrunk; use `shrink` on this file"
                        ));
                    }
                    let mut tell = |discovery: &Discovery| drop(sender.send((index, discovery.clone())));
                    let example = &examples[index];
                    let case = Case { discovery, example, file: &files[index], options, tell: &mut tell };
                    case.keep(&keeping.root, keeping.shrinks && index < SHRUNK_MAX);
                }
            });
        }
        drop(sender);

        loop {
            match updates.recv_timeout(TICK) {
                Ok((index, discovery)) => document.findings[index] = discovery,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            show(&document);
        }
    });
    document.phase = if options.is_stopped() { Phase::Interrupted } else { Phase::Done };
    document
}

/// A scenario as the file of a finding. Once its bug is fixed, a fault that then meets nothing leaves it valid.
pub(super) fn draft(scenario: &Scenario, seed: u64) -> Draft {
    Draft::of(scenario, scenario.seed.unwrap_or(seed)).tolerating(Tolerance::IdleFaults)
}

/// A file for each example, named after its source and seed.
fn paths(root: &Path, examples: &[Example]) -> Vec<PathBuf> {
    let mut taken = BTreeSet::new();
    let path = |(index, example): (usize, &Example)| {
        let words =
            example.source.split(|char: char| !char.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let mut name = words.collect::<Vec<_>>().join("-").to_lowercase();
        name.truncate(NAME_MAX);
        name = format!("{name}-{}", example.seed);
        if !taken.insert(name.clone()) {
            name = format!("{name}.{index}");
        }
        root.join(FINDINGS).join(name + ".toml")
    };
    examples.iter().enumerate().map(path).collect()
}

/// One finding on its way to a file.
struct Case<'a> {
    discovery: Discovery,
    example: &'a Example,
    file: &'a Path,
    options: &'a RunOptions,
    /// Takes the finding whenever it has changed.
    tell: &'a mut dyn FnMut(&Discovery),
}

impl Case<'_> {
    fn keep(mut self, root: &Path, shrinks: bool) {
        if let Err(why) = self.write_and_run(root, shrinks) {
            self.discovery.note = Some(why);
        }
        (self.tell)(&self.discovery);
    }

    fn write_and_run(&mut self, root: &Path, shrinks: bool) -> Result<(), String> {
        // Shrinking may leave a check nothing to judge once the bug is fixed.
        let whole = draft(&self.example.scenario, self.example.seed).tolerating(Tolerance::MissingEvidence);
        self.discovery.before = Some(extent(Size::of(&whole)));
        // First the whole file, so that it is there even if the command is killed.
        let mut scenario = self.write(&whole.about(&self.about()).text())?;
        let repeats = self.discovery.finding.subject != Subject::Digest;
        if shrinks
            && repeats
            && !self.options.is_stopped()
            && let Some(text) = self.shrink(&scenario)
        {
            scenario = self.write(&text)?;
        }

        let seed = scenario.seed.unwrap_or(self.example.seed);
        let standstill_max =
            (self.discovery.finding.subject == Subject::Standstill).then_some(STANDSTILL_MIN);
        let job = Job { world: scenario.searched_in(), scenario, seed, twice: !repeats };
        let options = RunOptions { standstill_max, ..self.options.clone() };
        let mut report = job.run(&options);
        self.discovery.again = Some(commands::run_with(&report, job.twice));
        self.discovery.file = Some(name_text(self.file));
        if job.world != World::Sim {
            report = self.count_returns(report, || job.run(&options));
        }
        match report.findings.iter().find(|finding| self.is_same(finding)) {
            Some(finding) => describe(&mut self.discovery, finding, &report),
            None if self.options.is_stopped() => return Ok(()),
            None if failure(&report).is_some() => {
                return Err("the file fails in another way; look for nondeterminism with --twice".to_owned());
            }
            None => {
                return Err("the file does not fail again; look for nondeterminism with --twice".to_owned());
            }
        }

        self.discovery.entity_events = entities::last_events(&report);
        folder::explain(root, &mut report)?;
        self.discovery.folder = report.folder.map(name_text);
        Ok(())
    }

    /// Whether the finding of another run shows this bug.
    fn is_same(&self, finding: &Finding) -> bool {
        let own = &self.discovery.finding;
        match own.subject {
            Subject::Digest => finding.subject == Subject::Digest,
            _ => Signature::of(finding) == Signature::of(own),
        }
    }

    /// Notes how often a file in real time has the finding again, beginning with the run `first`. Returns a run that has it.
    fn count_returns(&mut self, first: RunReport, run: impl Fn() -> RunReport) -> RunReport {
        let further = (1..REPEATS).take_while(|_| !self.options.is_stopped()).map(|_| run());
        let (mut runs, mut returns, mut kept) = (0, 0, self.example.report.clone());
        // Its source has none of the added faults.
        kept.iter_mut()
            .for_each(|report| self.file.clone_into(&mut Arc::make_mut(&mut report.scenario).file));
        for report in
            [first.clone()].into_iter().chain(further).filter(|it| it.outcome != Outcome::Interrupted)
        {
            runs += 1;
            if report.findings.iter().any(|finding| self.is_same(finding)) {
                returns += 1;
                kept = Some(report);
            }
        }

        let count = format!("it came back in {returns} of {} of its file", plural(runs, "run"));
        let notes = (runs > 0).then_some(count).into_iter().chain(self.discovery.note.take());
        self.discovery.note = notes.reduce(|first, second| format!("{first}; {second}"));
        kept.unwrap_or(first)
    }

    /// The text of the smallest file that fails in the same way.
    fn shrink(&mut self, scenario: &Arc<Scenario>) -> Option<String> {
        let options = RunOptions { seed: scenario.seed.unwrap_or(self.example.seed), ..self.options.clone() };
        let shrunk = shrink::shrink_finding(scenario, &options, &mut |progress| {
            let after = Some(extent(progress.best));
            if std::mem::replace(&mut self.discovery.after, after) != after {
                (self.tell)(&self.discovery);
            }
        });
        // In real time, the first run of the file may meet another bug.
        let shrunk = shrunk
            .and_then(|it| if self.is_same(&it.finding) { Ok(it) } else { Err(ShrinkError::Unrepeatable) });
        let shrunk = match shrunk {
            Ok(shrunk) => shrunk,
            Err(error) => {
                self.discovery.after = None;
                self.discovery.note = Some(format!("not shrunk: {error}"));
                return None;
            }
        };

        self.discovery.before = Some(extent(shrunk.before));
        self.discovery.after = Some(extent(shrunk.after));
        if shrunk.ended != Ended::Minimal {
            self.discovery.note =
                Some(format!("as small as it got in {} runs; `shrink` goes on from here", shrunk.runs));
        }
        Some(shrunk.text(&self.about()))
    }

    /// Writes the file, and returns its scenario.
    fn write(&self, text: &str) -> Result<Arc<Scenario>, String> {
        files::write(self.file, text)
            .map_err(|error| format!("`{}` cannot be written: {error}", name_text(self.file)))?;
        read(self.file, text, 0, self.options).map(Arc::new)
    }

    /// Why the file exists.
    fn about(&self) -> String {
        let Example { source, seed, .. } = self.example;
        let finding = &self.discovery.finding;
        let message = finding.message.lines().next().unwrap_or_default();
        format!(
            "Found by exploring {source} with seed {seed}. That run failed by {}: {message}",
            finding.what
        )
    }
}

fn extent(size: Size) -> Extent {
    let mut extent = Extent::default();
    extent.steps = size.steps as u64;
    extent.strikes = size.strikes as u64;
    extent.processes = size.processes as u64;
    extent.nodes = size.nodes;
    extent
}
