//! Makes one run of a scenario.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta::{Clock, SystemClock};
use regatta_scenario::document::Outcome;
use regatta_scenario::{Scenario, World};

use super::options::RunOptions;
use super::report::RunReport;
use super::runner::ScenarioRunner;
use super::session::Session;
use crate::behaviour::SharedState;
use crate::fault::capture::Capture;
use crate::history::{Logs, Recorder};
use crate::world::{
    self, Backend, CAPTURE_BYTES, Cluster, InprocBackend, ProcessBackend, RunContext, RunSettings, Sim,
    SimBackend, SimClock, ViewParts,
};

/// Runs a scenario in a world, on its own tokio runtime.
#[must_use]
pub fn run(scenario: Arc<Scenario>, world: World, options: &RunOptions) -> RunReport {
    let begun = Instant::now();
    let time_factor = options.time_factor.filter(|_| world != World::Sim);
    let scenario = time_factor.map_or(scenario.clone(), |factor| Arc::new(scenario.dilated(factor)));
    let mut report = RunReport::new(scenario.clone(), world, options.seed);
    report.time_factor = time_factor;
    #[cfg(feature = "planted")]
    {
        let mut all = regatta::planted::Bug::ALL.iter();
        report.planted = all.find(|(_, bug, _)| Some(*bug) == options.planted).map(|(name, ..)| *name);
    }
    if let Some(command) = &options.command {
        report.command = command.clone();
    }
    let missing = world::unsupported(&scenario, world);
    if missing.is_empty() {
        let played = match world {
            World::Sim => in_virtual_time(options, &mut report),
            World::Inproc | World::Process => in_real_time(options, &mut report),
        };
        if let Err(error) = played {
            report.add(Outcome::Internal, "harness", format!("no tokio runtime: {error}"));
        }
    }
    for message in missing {
        report.add(Outcome::Unsupported, "world", message);
    }
    report.judge();
    report.duration = begun.elapsed();
    report
}

fn in_real_time(options: &RunOptions, report: &mut RunReport) -> io::Result<()> {
    let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let clock = Arc::new(SystemClock);
    let recorder = Recorder::new(clock.clone(), Instant::now(), report.scenario.loads.is_empty());
    let context = context(&report.scenario, options, clock, recorder);
    let backend: Arc<dyn Backend> = match report.world {
        World::Process => Arc::new(ProcessBackend::new(context.clone(), options.node_program.clone())),
        World::Inproc | World::Sim => Arc::new(InprocBackend::new(context.clone())),
    };
    let cluster = Cluster::new(context.clone(), backend.clone());
    let session = Session::new(options.clone(), report.world, cluster);
    *report = tokio.block_on(ScenarioRunner::new(session).play(report.clone()));
    tokio.shutdown_background();
    add_logs(report, &context, &*backend);
    Ok(())
}

fn in_virtual_time(options: &RunOptions, report: &mut RunReport) -> io::Result<()> {
    let records = report.scenario.loads.is_empty();
    // The bug is planted in this thread. An earlier run may have left another one.
    #[cfg(feature = "planted")]
    regatta::planted::plant(options.planted);
    let sim = Sim::new(options.seed, records.then(|| Capture::new(CAPTURE_BYTES)));
    let clock = Arc::new(SimClock(sim.clone()));
    let recorder = Recorder::simulated(clock.clone(), records);
    let context = context(&report.scenario, options, clock, recorder);
    let backend = Arc::new(SimBackend::new(sim.clone(), context.clone()));
    let cluster = Cluster::new(context.clone(), backend.clone());
    let session = Session::new(options.clone(), World::Sim, cluster);
    let play = ScenarioRunner::new(session).play(report.clone());
    *report = match &context.logs {
        Some(logs) => logs.collect(|| sim.run(play))?,
        None => sim.run(play)?,
    };
    let recorder = &context.shared.recorder;
    recorder.mix(&[sim.digest()]);
    report.digest = Some(recorder.digest());
    report.virtual_time = Some(recorder.now());
    add_logs(report, &context, &*backend);
    Ok(())
}

/// What the nodes of a run are started with. A run that measures records nothing, and its datagrams take
/// the plain path unless the scenario has faults.
fn context(
    scenario: &Arc<Scenario>,
    options: &RunOptions,
    clock: Arc<dyn Clock>,
    recorder: Recorder,
) -> Arc<RunContext> {
    let recorder = Arc::new(recorder);
    let records = recorder.messages;
    Arc::new(RunContext {
        scenario: scenario.clone(),
        behaviours: options.behaviours.clone(),
        clock,
        settings: RunSettings {
            seed: options.seed,
            faults: records || scenario.has_faults(),
            records,
            is_watched: options.live.is_some(),
            parts: if options.breakpoint.is_some() { ViewParts::ALL } else { ViewParts::of(scenario) },
            poll_every: poll_every(options),
        },
        keys: Arc::default(),
        logs: Some(Logs::new(recorder.clone())),
        shared: Arc::new(SharedState::new(recorder)),
    })
}

/// Polling is most of the work of a quiet run. It is rarer in a build without optimisation, and with a time factor, which
/// stands for a busy machine.
fn poll_every(options: &RunOptions) -> Duration {
    let factor = options.time_factor.map_or(1, |factor| factor.get().min(4));
    Duration::from_millis(5) * if cfg!(debug_assertions) { 4 } else { factor }
}

/// Adds what is complete only after all nodes have ended.
fn add_logs(report: &mut RunReport, context: &RunContext, backend: &dyn Backend) {
    if let Some(artifacts) = &mut report.artifacts {
        artifacts.keys = context.keys.take();
        artifacts.logs = backend.logs();
        artifacts.logs.extend(context.logs.iter().flat_map(|logs| logs.texts()));
    }
}
