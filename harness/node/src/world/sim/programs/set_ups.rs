//! Reuses the result of `setup` between runs. `initdb` alone costs more than most runs of PostgreSQL.
//!
//! A set-up is first tried in a simulation of its own, with no other node and with a seed that depends only on its label. If all
//! that it leaves is in its data folder, each run copies that folder, also the run for which it was tried. So a run is the same
//! with an empty cache and with a full one. Any other set-up runs within each run.

use std::collections::BTreeMap;
use std::io;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};

use regatta_os::threads::Preemption;
use regatta_os::traced::MACHINES;
use regatta_os::{linked, platform};
use regatta_scenario::Scenario;
use regatta_scenario::model::{CommandLine, Piece, Process, Program, Template};
use regatta_scenario::random::Random;
use ring::digest::{SHA256, digest};
use tokio::time::sleep;

use super::archive::Listing;
use super::cache::{Cache, ENTRY_BYTES_MAX, Entry, Summary};
use super::inputs::{self, Inputs, Stamp};
use super::machine::SimMachine;
use super::run::{Prepared, SimPrograms};
use crate::behaviour::{Setup, SharedState};
use crate::fault::capture::hex;
use crate::history::{Logs, Recorder, line_time};
use crate::program::set_up;
use crate::world::pulse::Pulse;
use crate::world::shared_paths;
use crate::world::sim::addresses::{add_hosts, subnet_of};
use crate::world::sim::threads::Timing;
use crate::world::sim::{Sim, SimClock};

/// A set-up that takes longer by itself, in virtual time, likely waits for another node.
const TRIAL_WITHIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Fails if `/dev/shm` has a file. Only the machine itself sees that folder.
const NO_SHARED_MEMORY: [&str; 3] = ["/bin/sh", "-c", r#"set -- /dev/shm/*; test ! -e "$1""#];

/// The set-ups of one run that are copied, by the labels of their programs.
#[derive(Default)]
pub struct SetUps(BTreeMap<String, Entry>);

/// A set-up that the file does not rule out.
struct Candidate<'a> {
    scenario: &'a Scenario,
    process: &'a Process,
    program: &'a Program,
    key: String,
}

impl SetUps {
    /// Whether [`prepare`](Self::prepare) would have to run a command.
    pub fn are_missing(scenario: &Scenario) -> bool {
        Candidate::all(scenario).any(|it| Cache::open().is_ok_and(|cache| cache.find(&it.key).is_none()))
    }

    /// Finds those of a scenario in the cache, and adds the others to it.
    ///
    /// # Errors
    /// The cache cannot be written, or the operating system provides no thread or process.
    pub fn prepare(scenario: &Scenario, pulse: &Arc<Pulse>) -> io::Result<Self> {
        let entries = Candidate::all(scenario).map(|it| Ok((it.process.label.clone(), it.entry(pulse)?)));
        let failed = |error: io::Error| io::Error::other(format!("a `setup` cannot be cached: {error}"));
        entries.collect::<io::Result<_>>().map(Self).map_err(failed)
    }

    /// The files that they have read.
    pub(super) fn checksums(&self) -> impl Iterator<Item = (String, String)> {
        self.0.values().flat_map(|entry| entry.summary.checksums.iter().cloned())
    }

    pub(super) fn of(&self, label: &str) -> Option<&Entry> {
        self.0.get(label).filter(|entry| entry.summary.listing.is_some())
    }
}

impl<'a> Candidate<'a> {
    fn all(scenario: &'a Scenario) -> impl Iterator<Item = Self> {
        scenario.programs().filter_map(move |(process, program)| {
            // A later one may use the processes before it. A trial must not change a shared path.
            let is_first = scenario.processes.iter().find(|it| it.on == process.on)?.label == process.label;
            // An entry does not keep the owners of a container's files.
            let has_image = scenario.images().any(|(node, ..)| node == process.on);
            if program.setup.is_empty() || !is_first || has_image || !scenario.shared_paths.is_empty() {
                return None;
            }
            Some(Self { scenario, process, program, key: key(scenario, process, program)? })
        })
    }

    fn entry(&self, pulse: &Arc<Pulse>) -> io::Result<Entry> {
        let cache = Cache::open()?;
        let _lock = pulse.rest(|| cache.lock(&self.key))?;
        if let Some(entry) = cache.find(&self.key) {
            return Ok(entry);
        }

        // A simulation leaves its marks on the thread that runs it.
        thread::scope(|scope| {
            let trial = thread::Builder::new().spawn_scoped(scope, || self.add_to(&cache, pulse))?;
            trial.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    fn add_to(&self, cache: &Cache, pulse: &Arc<Pulse>) -> io::Result<Entry> {
        let begun = SystemTime::now();
        let sim = Sim::new(Random::apart(0, &self.process.label).next_u64(), None);
        let recorder = Arc::new(Recorder::simulated(Arc::new(SimClock(sim.clone())), false));
        let logs = Logs::new(recorder.clone());
        let shared = Arc::new(SharedState::new(recorder.clone()));
        shared.folders.simulate_files_without_faults(sim.seed);
        let programs = SimPrograms::start(
            &sim,
            self.scenario,
            &shared,
            Some(logs.clone()),
            pulse.clone(),
            Prepared::default(),
            regatta_os::traced::Settings::default(),
        )?;

        let is_alone =
            sim.run(self.trial(&sim, &programs, &shared), pulse, || ())?.expect("nothing halts it")?;

        let inputs = Inputs::of(&programs);
        let has_limit = programs.tracer.has_limit();
        let is_reusable = is_alone && inputs.are_complete && !has_limit;
        let folder = programs.root.join(&self.process.on);
        let listing = Listing::of(&folder)
            .ok()
            .filter(|it| is_reusable && it.is_plain() && it.bytes() <= ENTRY_BYTES_MAX);
        let log = logs.texts().remove(&self.process.on).unwrap_or_default();
        let log = log.lines().filter_map(line_time).map(|(_, line)| line.to_owned()).collect();
        let summary = Summary {
            inputs: inputs.stamps(),
            checksums: inputs.checksums().collect(),
            listing,
            duration: recorder.now(),
            log,
        };

        // The commands may have read such a file before it changed. A limit may come from the host, and pass.
        let meanwhile = begun..SystemTime::now();
        let is_lasting =
            !has_limit && !summary.inputs.iter().any(|(stamp, _)| stamp.has_changed_within(&meanwhile));
        let entry = cache.add(&self.key, summary, &folder, is_lasting);
        shared.folders.remove();
        programs.clean_up();
        entry
    }

    /// Runs the set-up. Returns whether it has succeeded without another node, and has left nothing beside its data folder.
    fn trial(
        &self,
        sim: &Arc<Sim>,
        programs: &SimPrograms,
        shared: &Arc<SharedState>,
    ) -> impl Future<Output = io::Result<bool>> + use<> {
        let Process { on: node, label, .. } = self.process;
        let nodes = &self.scenario.nodes;
        let host = nodes.iter().position(|it| it.name == *node).expect("a process has a node");
        add_hosts(sim, self.scenario, shared);
        sim.system.with_sockets(|sockets| sockets.stack.hosts.set_power(host, true));

        let timing =
            Timing { preemption: Preemption::at_wakes(), sync_times: Box::new(|| [Duration::ZERO; 2]) };
        let machine = SimMachine::new(sim, host, node, Arc::new(SimClock(sim.clone())), timing, false);
        let setup = Setup {
            label: label.clone(),
            own_machine: Some(machine.clone()),
            ..Setup::of_node(node, sim.seed, shared.clone())
        };
        let mut program = self.program.clone();
        let arguments = NO_SHARED_MEMORY.map(|word| Template(vec![Piece::Text(word.to_owned())])).into();
        program.setup.push(CommandLine { arguments, ..CommandLine::default() });
        let own_folders = programs.root.join(MACHINES);
        let sim = sim.clone();

        async move {
            machine.boot(&setup)?;
            let other_files = || linked::real(|| Listing::of(&own_folders).ok());
            let before = other_files();
            let has_sent = || sim.network.lock().has_left_a_host;
            let given_up = async {
                while !has_sent() && setup.shared.recorder.now() < TRIAL_WITHIN {
                    sleep(LOOK_EVERY).await;
                }
            };

            let has_succeeded = tokio::select! {
                biased;
                result = set_up(&program, &setup) => result.is_ok(),
                () = given_up => false,
            };
            Ok(has_succeeded && !has_sent() && !machine.has_processes() && other_files() == before)
        }
    }
}

/// Covers all that a set-up depends on, except the files that it reads. `None` if its result must not be kept.
fn key(scenario: &Scenario, process: &Process, program: &Program) -> Option<String> {
    let commands = program.setup.iter().flat_map(|command| command.templates());
    if !commands.chain(program.files.iter().map(|(_, text)| text)).all(may_be_cached) {
        return None;
    }
    let nodes = Vec::from_iter(scenario.nodes.iter().map(|node| (&node.name, &node.group, &node.aliases)));

    let of_file = (&process.label, &process.on, &program.files, &program.setup, nodes, subnet_of(scenario));
    let of_host = (
        Stamp::of(&platform::this_program()),
        shared_paths::project(),
        Vec::from_iter(inputs::of_computer().chain(inputs::of_user())),
    );
    Some(hex(digest(&SHA256, format!("{of_file:?} {of_host:?}").as_bytes()).as_ref()))
}

/// Whether a text is the same in each run, and has no value from the environment, which may be a secret.
fn may_be_cached(template: &Template) -> bool {
    template.0.iter().all(|piece| match piece {
        Piece::Seed | Piece::History | Piece::Requests { .. } | Piece::Variable(_) => false,
        Piece::List(list) => may_be_cached(&list.each),
        Piece::Text(_) | Piece::Node(..) | Piece::Project => true,
    })
}
