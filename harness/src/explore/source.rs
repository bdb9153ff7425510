//! From a seed to a scenario: by a generator, or by adding faults to a file.
//!
//! Some strikes start at a random time. Others start just after a step has begun, or just after another strike has
//! begun or ended, because bugs tend to hide at those moments. The module `swarm` of `regatta-scenario` draws them.
//!
//! With `explore-answers-again`, the calm phase waits for the answers that the checker `answers-again` requires.

use std::collections::BTreeSet;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use regatta_node::behaviour::Generator;
use regatta_os::linked;
use regatta_scenario::model::{Expectation, FaultFamily, NO_PANIC, Rule, Tolerance};
use regatta_scenario::swarm::Swarm;
use regatta_scenario::{Scenario, World};

use super::rehearsal::Rehearsal;
use crate::run::{RunOptions, RunReport, body_checks, panic_text};

/// Of so many seeds, one runs a file as it is written, with all of its steps and expectations judged.
const AS_WRITTEN_EVERY: u64 = 8;
/// A program has no fault points, and its set-up runs only once, so that must not meet a partition.
const NOT_FOR_PROGRAMS: [FaultFamily; 2] = [FaultFamily::FaultPoints, FaultFamily::StartCut];
/// `all` includes these faults only if the file allows or defines them, or has a program.
const OPTIONAL: [FaultFamily; 6] = [
    FaultFamily::PowerCut,
    FaultFamily::DiskFull,
    FaultFamily::SyncError,
    FaultFamily::Command,
    FaultFamily::Stop,
    FaultFamily::KillProcess,
];

/// Where runs come from.
pub(crate) struct Source {
    /// The name of the generator, or the title of the scenario.
    pub(crate) name: String,
    /// Whether its runs check no more than every run does: panics, assertions, and that the service recovers.
    pub(super) checks_little: bool,
    kind: Kind,
    /// The snapshots of the file, or of the last generated scenario that had any.
    snapshots: Mutex<Vec<String>>,
}

enum Kind {
    Generator(Generator),
    File {
        scenario: Arc<Scenario>,
        families: Vec<FaultFamily>,
        /// Whether `--faults` has left none out.
        wants_all: bool,
        /// Whether seeds also add power cuts if the service has files.
        may_cut: bool,
        /// Made by the first seed that needs it, because that takes a run.
        rehearsal: Box<OnceLock<Rehearsal>>,
    },
}

impl Source {
    pub(crate) const fn generator(name: String, generator: Generator) -> Self {
        Self {
            name,
            checks_little: false,
            kind: Kind::Generator(generator),
            snapshots: Mutex::new(Vec::new()),
        }
    }

    /// A scenario, to which seeds add faults of these families.
    pub(crate) fn file(scenario: Scenario, families: &[FaultFamily]) -> Self {
        let name = scenario.full_title();
        // Where such a run would be unsupported, only a flag asks for it, and gets that verdict.
        let has_disks = linked::HAS_SOCKETS && scenario.searched_in() == World::Sim;
        let is_asked_for = |family: &FaultFamily| families.contains(family);
        let wants_all = is_asked_for(&FaultFamily::All);
        let has_commands = FaultFamily::Command.is_among(families) && !scenario.command_faults.is_empty();
        let has_server = scenario.programs().any(|(_, program)| program.is_server());
        let of_programs =
            FaultFamily::OF_PROGRAMS.into_iter().filter(|it| has_server && wants_all && !is_asked_for(it));
        let mut families = FaultFamily::expand(families, if has_disks { &scenario.disk_faults } else { &[] });
        if scenario.programs().next().is_some() {
            let has_real_clock = scenario.searched_in() != World::Sim;
            let misses =
                |family| NOT_FOR_PROGRAMS.contains(&family) || family == FaultFamily::Clock && has_real_clock;
            families.retain(|family| is_asked_for(family) || !misses(*family));
        }
        families.extend(of_programs);
        families.extend(has_commands.then_some(FaultFamily::Command));
        let may_cut = has_disks
            && wants_all
            && !scenario.lists_disk_faults
            && !families.contains(&FaultFamily::PowerCut);
        let snapshots = Mutex::new(snapshots_of(&scenario));
        Self {
            name,
            checks_little: !has_own_check(&scenario) && body_checks(&scenario).is_empty(),
            kind: Kind::File {
                scenario: Arc::new(scenario),
                families,
                wants_all,
                may_cut,
                rehearsal: Box::default(),
            },
            snapshots,
        }
    }

    /// The scenario of a seed. The first call rehearses a file, and passes a run that fails then to `failed_rehearsal`.
    ///
    /// # Errors
    /// The mistakes in its text, or the panic of the generator.
    pub(super) fn scenario(
        &self,
        seed: u64,
        options: &RunOptions,
        failed_rehearsal: impl FnMut(RunReport),
    ) -> Result<Scenario, String> {
        let mut scenario = match &self.kind {
            Kind::Generator(write) => {
                let text = catch_unwind(AssertUnwindSafe(|| write(seed)))
                    .map_err(|panic| format!("the generator panicked: {}", panic_text(&*panic)))?;
                read(Path::new(&format!("{}.toml", self.name)), &text, seed, options)?
            }
            Kind::File { scenario, families, may_cut, rehearsal, .. } => {
                let Rehearsal { swarm, families, .. } = rehearsal.get_or_init(|| {
                    let (rehearsal, failed) = Rehearsal::of(scenario, families, *may_cut, options);
                    failed.into_iter().for_each(failed_rehearsal);
                    rehearsal
                });
                let text =
                    if self.adds_faults(seed) { swarm.text(seed, families) } else { swarm.as_written(seed) };
                read(&scenario.file, &text, seed, options)?
            }
        };

        // A fault that met nothing would make the run invalid, and skip its last checks.
        scenario.tolerate.push(Tolerance::IdleFaults);
        // The accepted texts are those of one seed.
        let snapshots = snapshots_of(&scenario);
        if !snapshots.is_empty() {
            *self.snapshots.lock() = snapshots;
            scenario = read(&scenario.file, &super::keep::draft(&scenario, seed).text(), seed, options)?;
        }
        Ok(scenario)
    }

    /// Whether it is a file to which all of these seeds add faults.
    pub(crate) const fn is_never_as_written(&self, seeds: &Range<u64>) -> bool {
        matches!(self.kind, Kind::File { .. }) && seeds.start.next_multiple_of(AS_WRITTEN_EVERY) >= seeds.end
    }

    /// Whether it is a file to which this seed adds faults.
    pub(super) const fn adds_faults(&self, seed: u64) -> bool {
        matches!(self.kind, Kind::File { .. }) && !seed.is_multiple_of(AS_WRITTEN_EVERY)
    }

    /// The kinds of faults that its seeds may add.
    pub(super) fn kinds_of_faults(&self) -> BTreeSet<&'static str> {
        match &self.kind {
            Kind::File { families, .. } => Swarm::kinds_of_faults(families),
            Kind::Generator(_) => BTreeSet::new(),
        }
    }

    /// The scenario as it is written, if it is a file.
    pub(crate) fn written(&self) -> Option<&Scenario> {
        let Kind::File { scenario, .. } = &self.kind else { return None };
        Some(scenario)
    }

    /// The file and its rehearsal, if it is a file that has had one.
    pub(super) fn rehearsed(&self) -> Option<(&Scenario, &Rehearsal)> {
        let Kind::File { scenario, rehearsal, .. } = &self.kind else { return None };
        Some((scenario, rehearsal.get()?))
    }

    /// The names of the file's own checks that must hold under some of the faults that the search asks for.
    pub(super) fn checks_under_faults(&self) -> Vec<String> {
        let Some((scenario, Rehearsal { swarm, families, .. })) = self.rehearsed() else { return Vec::new() };
        let is_due = |it: &&Expectation| {
            // These count although no run with added faults can have them, so that the search does not pass without them.
            let is_invariant = matches!(it.rule, Rule::Always(_) | Rule::Never(_)) && it.despite.is_none();
            is_invariant || swarm.must_hold(&it.id, families) || self.lacks_faults_for(&it.id)
        };
        let own =
            scenario.expectations.iter().filter(|it| !it.tolerate.contains(&Tolerance::MissingEvidence));
        own.filter(is_due).map(|it| it.id.clone()).chain(body_checks(scenario)).collect()
    }

    /// Whether an expectation must hold only under faults that the file does not allow, in a search with all faults.
    pub(super) fn lacks_faults_for(&self, id: &str) -> bool {
        let Kind::File { rehearsal, wants_all: true, .. } = &self.kind else { return false };
        rehearsal
            .get()
            .is_some_and(|it| it.swarm.must_hold(id, &OPTIONAL) && !it.swarm.must_hold(id, &it.families))
    }

    pub(super) const fn is_generator(&self) -> bool {
        matches!(self.kind, Kind::Generator(_))
    }

    /// The ids of the snapshots, which no run takes, each with the reason.
    pub(super) fn snapshots(&self) -> Vec<(String, String)> {
        let reason = "a snapshot is accepted for one seed, so only `run` judges it";
        self.snapshots.lock().iter().map(|id| (id.clone(), reason.to_owned())).collect()
    }
}

/// Whether a file has an expectation that is judged under added faults, other than the check for panics.
fn has_own_check(scenario: &Scenario) -> bool {
    let swarm = Swarm::new(scenario);
    let mut judged = scenario.expectations.iter().filter(|own| swarm.judged().any(|id| id == own.id));
    judged.any(|own| own.checker() != Some(NO_PANIC))
}

fn snapshots_of(scenario: &Scenario) -> Vec<String> {
    let steps = (1..).zip(&scenario.steps).filter(|(_, step)| step.verb == "snapshot");
    let steps = steps.map(|(number, step)| step.id.clone().unwrap_or_else(|| format!("step {number}")));
    scenario.snapshots.iter().map(|snapshot| snapshot.id.clone()).chain(steps).collect()
}

/// The scenario of a text; of a matrix, the cell that the seed chooses.
pub(super) fn read(file: &Path, text: &str, seed: u64, options: &RunOptions) -> Result<Scenario, String> {
    let cells = regatta_scenario::load_str(file, text, &options.behaviours.vocabulary());
    let mut cells = cells.map_err(|mistakes| mistakes.render(false))?;
    Ok(cells.swap_remove((seed % cells.len() as u64) as usize))
}
