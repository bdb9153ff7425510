//! From a seed to a scenario: by a generator, or by adding faults to a file.
//!
//! Some strikes start at a random time. Others start just after a step has begun, or just after another strike has
//! begun or ended, because bugs tend to hide at those moments. The module `swarm` of `regatta-scenario` draws them.
//!
//! With `explore-answers-again`, the calm phase waits for the answers that the checker `answers-again` requires.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use regatta_scenario::model::{FaultFamily, Tolerance};
use regatta_scenario::swarm::Swarm;
use regatta_scenario::{Scenario, World};

use crate::behaviour::Generator;
use crate::history::{EventKind, STATE_ENTERED};
use crate::run::{Job, RunOptions, RunReport, panic_text};

/// Of so many seeds, one runs a file as it is written, with all of its steps and expectations judged.
const AS_WRITTEN_EVERY: u64 = 8;

/// Where runs come from.
pub(crate) struct Source {
    /// The name of the generator, or the title of the scenario.
    pub(crate) name: String,
    kind: Kind,
}

enum Kind {
    Generator(Generator),
    File {
        scenario: Arc<Scenario>,
        families: Vec<FaultFamily>,
        /// Made by the first seed that needs it, because that takes a run.
        swarm: Box<OnceLock<Swarm>>,
    },
}

impl Source {
    pub(crate) const fn generator(name: String, generator: Generator) -> Self {
        Self { name, kind: Kind::Generator(generator) }
    }

    /// A scenario, to which seeds add faults of these families.
    pub(crate) fn file(scenario: Scenario, families: &[FaultFamily]) -> Self {
        let name = scenario.full_title();
        let families = families.to_vec();
        Self { name, kind: Kind::File { scenario: Arc::new(scenario), families, swarm: Box::default() } }
    }

    /// The scenario of a seed.
    ///
    /// # Errors
    /// The mistakes in its text, or the panic of the generator.
    pub(super) fn scenario(&self, seed: u64, options: &RunOptions) -> Result<Scenario, String> {
        let mut scenario = match &self.kind {
            Kind::Generator(write) => {
                let text = catch_unwind(AssertUnwindSafe(|| write(seed)))
                    .map_err(|panic| format!("the generator panicked: {}", panic_text(&*panic)))?;
                read(Path::new(&format!("{}.toml", self.name)), &text, seed, options)?
            }
            Kind::File { scenario, .. } if seed.is_multiple_of(AS_WRITTEN_EVERY) => {
                Scenario { seed: Some(seed), ..Scenario::clone(scenario) }
            }
            Kind::File { scenario, families, swarm } => {
                let swarm = swarm.get_or_init(|| rehearsed(scenario, options));
                read(&scenario.file, &swarm.text(seed, families), seed, options)?
            }
        };

        // A fault that met nothing would make the run invalid, and skip its last checks.
        scenario.tolerate.push(Tolerance::IdleFaults);
        // The accepted texts are those of one seed.
        if !scenario.snapshots.is_empty() || scenario.steps.iter().any(|step| step.verb == "snapshot") {
            scenario = read(&scenario.file, &super::keep::draft(&scenario, seed).text(), seed, options)?;
        }
        Ok(scenario)
    }

    /// Whether it is a file to which all of these seeds add faults.
    pub(crate) const fn is_never_as_written(&self, seeds: &Range<u64>) -> bool {
        matches!(self.kind, Kind::File { .. }) && seeds.start.next_multiple_of(AS_WRITTEN_EVERY) >= seeds.end
    }

    /// The ids of the file's expectations that no run with added faults judges.
    pub(super) fn only_as_written(&self) -> Vec<String> {
        let Kind::File { scenario, swarm, .. } = &self.kind else { return Vec::new() };
        let Some(swarm) = swarm.get() else { return Vec::new() };
        let ids = scenario.expectations.iter().map(|expectation| expectation.id.clone());
        ids.filter(|id| swarm.judged().all(|judged| judged != id)).collect()
    }
}

/// The scenario of a text; of a matrix, the cell that the seed chooses.
pub(super) fn read(file: &Path, text: &str, seed: u64, options: &RunOptions) -> Result<Scenario, String> {
    let cells = regatta_scenario::load_str(file, text, &options.behaviours.vocabulary());
    let mut cells = cells.map_err(|mistakes| mistakes.render(false))?;
    Ok(cells.swap_remove((seed % cells.len() as u64) as usize))
}

/// The swarm of a scenario, which has learnt from a run without added faults.
fn rehearsed(scenario: &Scenario, options: &RunOptions) -> Swarm {
    let mut swarm = Swarm::new(scenario);
    // The file of each seed has the same mistakes, and reports them.
    let Ok(rehearsal) = read(&scenario.file, &swarm.rehearsal(), 0, options) else { return swarm };

    let seed = rehearsal.seed.unwrap_or(1);
    let job = Job { scenario: Arc::new(rehearsal), world: World::Sim, seed, twice: false };
    let report = job.run(&RunOptions { explain: true, ..options.clone() });
    let has_failed = |id: &str| report.findings.iter().any(|it| it.what == format!("expectation `{id}`"));
    swarm.learn(moments(&report), has_failed);
    if let Some(artifacts) = &report.artifacts {
        let states = artifacts.events.iter().filter_map(|event| match &event.kind {
            EventKind::Recorded { kind, value, .. } if kind == STATE_ENTERED => {
                value.as_str().map(str::to_owned)
            }
            _ => None,
        });
        swarm.learn_aims(states.collect(), artifacts.written.clone());
    }
    swarm
}

/// When the steps of a run started, and when the last step or load ended, counted from the first step.
fn moments(report: &RunReport) -> Vec<Duration> {
    let Some(artifacts) = &report.artifacts else { return Vec::new() };
    let is_end = |kind: &EventKind| matches!(kind, EventKind::StepEnded { .. } | EventKind::LoadEnded { .. });
    let end = artifacts.events.iter().rfind(|event| is_end(&event.kind));

    let moments = artifacts.steps.iter().copied().chain(end.map(|event| Duration::from_nanos(event.at_ns)));
    moments.map(|at| at.saturating_sub(artifacts.first_step)).collect()
}
