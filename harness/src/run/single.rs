//! Makes one run of a scenario.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta::{Clock, SystemClock};
use regatta_node::behaviour::SharedState;
use regatta_node::fault::capture::Capture;
use regatta_node::history::{Event, EventKind, Logs, Recorder};
use regatta_node::image::NodeImages;
use regatta_node::world::{
    Backend, CAPTURE_BYTES, InprocBackend, LocalLauncher, Prepared, ProcessBackend, Programs, Pulse,
    RunContext, RunSettings, SetUps, Sim, SimBackend, SimClock, SimPrograms, ViewParts,
};
use regatta_os::files::Files;
use regatta_os::{linked, platform, traced};
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::Constants;
use regatta_scenario::secrets::Secrets;
use regatta_scenario::{Scenario, World};

use super::observe::snapshot;
use super::play::ScenarioRunner;
use super::session::{RunOptions, Session};
use super::verdict::timeline::{self, timeline};
use super::verdict::{Artifacts, RunReport, judge_ended, with_implied_checks};
use super::watchdog::{Watched, watch};
use super::{apart, host_files, hosting, limits, programs, secrets};
use crate::world::{self, Cluster, DockerRun, PreviousBuild};

/// Runs a scenario in a world, on its own thread and tokio runtime.
///
/// This returns even if a process or a checker never does: see [`RunOptions::standstill_max`]. A thread that such code blocks
/// cannot be ended, and is left until the program ends.
#[must_use]
pub fn run(scenario: Arc<Scenario>, world: World, options: &RunOptions) -> RunReport {
    let begun = Instant::now();
    let secrets = Secrets::of(&scenario);
    let mut report = begin(scenario, world, options);
    play(options, &mut report);

    super::bugs::sort_out(&mut report, &options.behaviours);
    report.judge();
    report.duration = begun.elapsed();
    secrets::remove(&mut report, &secrets);
    report
}

/// The part of [`run`] that the process of a simulation does. Its parent gives the verdict, and removes the secrets.
pub(super) fn simulate(scenario: Arc<Scenario>, options: &RunOptions) -> RunReport {
    let mut report = begin(scenario, World::Sim, options);
    if let Err(error) = in_virtual_time(options, &mut report) {
        add_breakdown(&mut report, &error);
    }
    report
}

/// The report of a run that is about to start.
fn begin(scenario: Arc<Scenario>, world: World, options: &RunOptions) -> RunReport {
    platform::allow_many_files();

    let dilation = options.time_factor.filter(|_| world != World::Sim);
    let scenario = dilation.map_or(scenario.clone(), |factor| Arc::new(scenario.dilated(factor)));
    let scenario = with_implied_checks(scenario, &options.behaviours);
    let mut report = RunReport::new(scenario.clone(), world, options.seed);
    // A simulation needs it to repeat too: it extends the wait for audits, and the time that the run may stand still.
    report.time_factor = options.time_factor.filter(|factor| factor.get() > 1);
    #[cfg(feature = "planted")]
    {
        let mut all = regatta::planted::Bug::ALL.iter();
        report.planted = all.find(|(_, bug, _)| Some(*bug) == options.planted).map(|(name, ..)| *name);
    }
    if let Some(command) = &options.command {
        report.command = command.clone();
    }
    report.previous = options.previous.clone().filter(|_| scenario.uses_previous_build());
    report
}

/// Plays the scenario in its world, unless that world cannot.
fn play(options: &RunOptions, report: &mut RunReport) {
    let scenario = report.scenario.clone();
    let world = report.world;
    let mut missing = world::unsupported(&scenario, world);
    if report.previous.is_some() && !world::runs_programs(world) {
        missing.push(format!(
            "all nodes of the `{world}` world are one program; two builds need `process` or `docker`"
        ));
    }
    if world::lacks_sockets(&scenario, world, &options.behaviours) {
        missing.push(world::NO_SOCKETS.to_owned());
    }
    if scenario.has_url() && !options.allow_urls {
        missing.push(world::URL_NOT_NAMED.to_owned());
    }
    missing.extend(world::cannot_run_programs(&scenario, world, &options.behaviours));
    missing.extend(programs::missing_variables(&scenario));
    let reach = world::Reach { scenario: &scenario, world, behaviours: &options.behaviours };
    missing.extend(reach.refusals());
    if missing.is_empty() && world == World::Sim && scenario.has_commands() {
        missing.extend(SimPrograms::unsupported(&scenario));
    }
    if !missing.is_empty() {
        for message in missing {
            report.add(Outcome::Unsupported, Subject::World, message);
        }
        return;
    }

    let images = match NodeImages::of(&scenario, &options.images) {
        Ok(images) => images,
        // Ctrl-C also ends the engine's command, which says nothing about the image.
        Err(_) if options.is_stopped() => {
            return report.add(
                Outcome::Interrupted,
                Subject::Interrupted,
                "while it got its images".to_owned(),
            );
        }
        Err(unusable) => return report.add(Outcome::Unsupported, Subject::World, unusable.to_string()),
    };

    let previous = report.previous.as_ref().map(PreviousBuild::program);
    let programs = Programs::new(options.node_program.as_deref(), previous);
    let played = match world {
        World::Sim if apart::is_possible(&scenario, options) => apart::simulate(options, report),
        World::Sim => in_virtual_time(options, report),
        World::Inproc => in_real_time(options, report, |context| Arc::new(InprocBackend::new(context))),
        World::Process => in_real_time(options, report, |context| {
            let launcher = Arc::new(LocalLauncher::new(context.clone()));
            Arc::new(ProcessBackend::new(context, launcher, programs))
        }),
        World::Namespace => in_namespaces(options, programs, images.clone(), report),
        World::Docker => in_containers(options, programs, report),
    };
    report.add_notes(reach.notes());
    programs::explain_images(&images, report);
    if let Err(error) = played {
        add_breakdown(report, &error);
    }
}

fn add_breakdown(report: &mut RunReport, error: &io::Error) {
    let message = format!("its thread, process or tokio runtime has failed: {error}");
    report.add(Outcome::Internal, Subject::Harness, message);
}

#[cfg(target_os = "linux")]
fn in_namespaces(
    options: &RunOptions,
    programs: Programs,
    images: NodeImages,
    report: &mut RunReport,
) -> io::Result<()> {
    let launcher = Arc::new(regatta_node::world::NamespaceLauncher::open(
        report.scenario.clone(),
        images,
        options.seed,
    )?);
    let played = match launcher.check(programs.of(regatta_scenario::model::Build::Current)) {
        Ok(()) => in_real_time(options, report, |context| {
            launcher.begin(&context);
            Arc::new(ProcessBackend::new(context, launcher.clone(), programs))
        }),
        Err(why) => {
            report.add(Outcome::Unsupported, Subject::World, why);
            Ok(())
        }
    };
    report.add_notes(launcher.close());
    played
}

#[cfg(not(target_os = "linux"))]
fn in_namespaces(_: &RunOptions, _: Programs, _: NodeImages, _: &mut RunReport) -> io::Result<()> {
    unreachable!("such a run is unsupported")
}

/// The time of the run begins when its first containers are up.
fn in_containers(options: &RunOptions, programs: Programs, report: &mut RunReport) -> io::Result<()> {
    report.docker = options.docker.arguments();
    let docker = match DockerRun::open(&options.docker, report.scenario.clone(), &programs.all()) {
        Ok(docker) => docker,
        Err(error) => {
            report.add(error.outcome(), Subject::World, error.to_string());
            return Ok(());
        }
    };

    let program_of = |index: usize| programs.of(report.scenario.nodes[index].build);
    let played = match docker.prepare(program_of, || options.is_stopped()) {
        Ok(launcher) => in_real_time(options, report, |context| {
            Arc::new(ProcessBackend::new(context, launcher, programs))
        }),
        Err(error) => {
            report.add(error.outcome(), Subject::World, error.to_string());
            Ok(())
        }
    };

    report.machine = Some(docker.machine());
    report.hosts = docker.clocks();
    match docker.hand_over(&report.kept) {
        Ok(commands) => report.kept_commands = commands,
        Err(error) => report.add(
            Outcome::Internal,
            Subject::Keep,
            format!("the nodes run on, and cannot be attached to: {error}"),
        ),
    }
    for problem in docker.close() {
        report.add(Outcome::Internal, Subject::World, problem.to_string());
    }
    played
}

fn in_real_time(
    options: &RunOptions,
    report: &mut RunReport,
    backend: impl FnOnce(Arc<RunContext>) -> Arc<dyn Backend>,
) -> io::Result<()> {
    let clock = Arc::new(SystemClock);
    let recorder = Recorder::new(clock.clone(), Instant::now(), report.scenario.loads.is_empty());
    let context = context(report, options, clock, recorder);
    let backend = backend(context.clone());
    let cluster = Cluster::new(context.clone(), backend.clone());
    let session = Session::new(options.clone(), report.world, cluster);
    let runner = ScenarioRunner::new(session);

    let play = runner.clone().play(report.clone());
    let beating = runner.clone();
    let played = watch(
        &context.pulse,
        runner.patience(),
        || (),
        || (),
        move || {
            let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            tokio.spawn(async move { beating.beat().await });
            let played = tokio.block_on(play);
            tokio.shutdown_background();
            io::Result::Ok(played)
        },
    )?;

    match played {
        Watched::Done(played) => *report = played?,
        Watched::Stuck(thread) => {
            runner.give_up(report)?;
            thread.leave();
        }
    }
    runner.session.cluster.abandon();
    finish(report, &context, &*backend);
    Ok(())
}

fn in_virtual_time(options: &RunOptions, report: &mut RunReport) -> io::Result<()> {
    let records = report.scenario.loads.is_empty();
    // The allocations of a capture and of a report would move the addresses that linked services see.
    let is_unlinked = report.scenario.has_only_commands();
    let captures = records && !(is_unlinked && options.omits_packets);
    let sim = Sim::new(options.seed, captures.then(|| Capture::new(CAPTURE_BYTES)));
    let clock = Arc::new(SimClock(sim.clone()));
    let recorder = Recorder::simulated(clock.clone(), records);
    let context = context(report, options, clock, recorder);
    let backend = Arc::new(SimBackend::new(sim.clone(), context.clone()));
    let cluster = Cluster::new(context.clone(), backend.clone());
    let session = Session::new(options.clone(), World::Sim, cluster);
    let runner = ScenarioRunner::new(session);

    let simulate = {
        let play = runner.clone().play(report.clone());
        let sim = sim.clone();
        let context = context.clone();
        let settings = traced::Settings {
            keeps_whole_trace: options.explain,
            has_no_foreign_code: options.behaviours.is_of_command && !options.behaviours.is_of_suite,
            ..traced::Settings::default()
        };
        let images = NodeImages::of(&report.scenario, &options.images).map_err(io::Error::other)?;
        #[cfg(feature = "planted")]
        let planted = options.planted;
        move || {
            apart::prepare_thread(&context.scenario);
            let RunContext { scenario, shared, logs, pulse, .. } = &*context;
            // This comes first, because programs must not inherit the filter that follows raw calls.
            if scenario.has_commands() {
                let prepared = Prepared { set_ups: SetUps::prepare(scenario, pulse)?, images };
                SimPrograms::start(&sim, scenario, shared, logs.clone(), pulse.clone(), prepared, settings)?;
            }
            if shared.folders.files().is_some_and(|files| files.are_followed) && !scenario.has_only_commands()
            {
                linked::follow_raw_calls();
            }
            regatta_os::allocation::count_only_this_thread();
            context.observer().adopt_thread();
            if context.scenario.constants == Constants::Seeded {
                regatta::instrument::seed_constants(context.settings.seed);
            }
            // A bug is planted in a thread.
            #[cfg(feature = "planted")]
            regatta::planted::plant(planted);
            let observer = context.observer();
            let logs = context.logs.clone();
            let adopt = move || {
                observer.adopt_thread();
                logs.iter().for_each(Logs::adopt_thread_as_it_is);
            };
            let played = match &context.logs {
                Some(logs) => logs.collect(|| sim.run(play, &context.pulse, adopt)),
                None => sim.run(play, &context.pulse, adopt),
            };
            // A node that was not stopped and the shared state would keep each other alive.
            context.scenario.nodes.iter().for_each(|node| context.shared.remove_node(&node.name));
            played
        }
    };

    let _guard = apart::if_program_ends({
        let (session, backend, sim) = (runner.session.clone(), backend.clone(), sim.clone());
        let report = report.clone();
        move || rescue(report, &session, &sim, &*backend)
    });

    let recorder = &context.shared.recorder;
    let goes_on =
        || options.slow_runs.iter().filter(|_| is_unlinked).for_each(|it| it.report(runner.reached()));
    match watch(&context.pulse, runner.patience(), || limits::warn(&sim, &runner), goes_on, simulate)? {
        Watched::Done(played) => {
            *report = played?.expect("only a simulation that stands still is halted");
            recorder.mix(&[sim.digest()]);
            mix_results(&context, report);
            report.digest = Some(recorder.digest());
            report.add_notes(sim.notes());
            explain_files(report, &context);
            if let Some(files) = context.shared.folders.files().filter(|_| !report.findings.is_empty()) {
                report.add_notes(files.likely_causes());
            }
            limits::judge(&sim, report);
            if !linked::HAS_SOCKETS && !recorder.select(&has_missed_sockets).is_empty() {
                report
                    .overrule(Finding::new(Outcome::Unsupported, Subject::World, world::NO_SOCKETS), "that");
            }
        }
        Watched::Stuck(thread) => {
            // How far it came depends on the machine, so it has no digest.
            let explained = runner.give_up(report);
            report.add_notes([sim.escapes(), sim.notes_of_threads()].concat());
            explain_unfinished(report, &context);
            match programs::running(&sim, &context.scenario) {
                Some(running) => programs::excuse_standstill(&running, report),
                None => limits::judge(&sim, report),
            }
            sim.halt();
            sim.programs().inspect(|programs| programs.tracer().abort());
            thread.leave();
            explained?;
        }
    }
    report.virtual_time = Some(recorder.now());
    report.escapes = sim.escapes();
    programs::explain(&sim, report);
    finish(report, &context, &*backend);
    sim.programs().inspect(|programs| programs.clean_up());
    Ok(())
}

/// The report of a simulation whose service is ending the program. Runs on another thread.
fn rescue(mut report: RunReport, session: &Session, sim: &Sim, backend: &dyn Backend) -> RunReport {
    let context = session.cluster.context();
    // The time that this takes is no standstill.
    context.pulse.rest_for_good();

    let node = sim.threads().and_then(|threads| threads.running()).map(|(node, _)| node.to_string());
    report.findings = judge_ended(session, node, apart::ends_during_panic());

    let tokio = tokio::runtime::Builder::new_current_thread().enable_time().build();
    report.artifacts = tokio.ok().map(|tokio| Box::new(tokio.block_on(Artifacts::recorded(session))));
    (report.exits, report.exits_left_out) = session.exits();
    report.virtual_time = Some(context.shared.recorder.now());
    report.add_notes(sim.escapes());
    explain_unfinished(&mut report, context);
    finish(&mut report, context, backend);
    report
}

/// Adds the faults and the disks of a simulation that does not reach its verdict.
fn explain_unfinished(report: &mut RunReport, context: &RunContext) {
    report.timeline = timeline(&context.scenario, &context.shared.recorder.select(&timeline::is_shown));
    if let Some(files) = context.shared.folders.files() {
        files.keep_present_disks();
        report.add_notes(files.likely_causes());
    }
    explain_files(report, context);
}

/// Adds the notes on files, and the disks that the run's folder gets.
fn explain_files(report: &mut RunReport, context: &RunContext) {
    report.add_notes(context.shared.folders.notes());
    if let Some((artifacts, files)) = report.artifacts.as_mut().zip(context.shared.folders.files()) {
        artifacts.disks = files.crashed_disks(apart::folder_for_disks());
    }
}

/// Whether an event is the panic with which tokio refuses a socket in a runtime without I/O.
fn has_missed_sockets(event: &Event) -> bool {
    let (EventKind::Exited { reason: text, .. } | EventKind::TaskPanicked { message: text, .. }) =
        &event.kind
    else {
        return false;
    };
    text.contains("IO is disabled")
}

/// Adds what the run reports to the digest. Datagrams need not show it.
///
/// In all, the digest covers packets, delivered messages, recorded events, abnormal exits, the report's findings and
/// notes, and the log lines of the default levels. It does not depend on `RUST_LOG`, on measured costs, or on the
/// temporary names of data folders.
fn mix_results(context: &RunContext, report: &RunReport) {
    let recorder = &context.shared.recorder;
    let notes = Vec::from_iter(report.notes.iter().map(|note| &note.text));
    recorder.mix_text(&format!("{:?} {notes:?}", report.exits));

    // A replay may reach the file by another path.
    let snapshots = snapshot::folder(&report.scenario).display().to_string();
    for Finding { what, message, values, .. } in &report.findings {
        recorder.mix_text(&format!("{what} {} {values:?}", message.replace(&snapshots, "")));
    }

    let is_panic = |event: &Event| matches!(event.kind, EventKind::TaskPanicked { .. });
    recorder.select(&is_panic).iter().for_each(|event| recorder.mix_text(&format!("{event:?}")));

    recorder.mix_value(&context.shared.instruments.observed.lock().situations);
}

/// What the nodes of a run are started with. A run that measures records nothing, and its datagrams take
/// the plain path unless the scenario has faults.
fn context(
    report: &RunReport,
    options: &RunOptions,
    clock: Arc<dyn Clock>,
    recorder: Recorder,
) -> Arc<RunContext> {
    let scenario = &report.scenario;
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
            parts: if options.breakpoint.is_some() {
                ViewParts::at_prompt(
                    scenario,
                    options.moment.as_ref().and_then(|it| it.condition(scenario)).as_ref(),
                )
            } else {
                ViewParts::of(scenario)
            },
            poll_every: poll_every(options),
            time_factor: options.time_factor.map_or(1, |factor| factor.get()),
            in_containers: report.world == World::Docker,
            in_namespaces: report.world == World::Namespace,
        },
        keys: Arc::default(),
        logs: Some(Logs::new(recorder.clone())),
        shared: Arc::new(SharedState::new(recorder)),
        pulse: Arc::new(Pulse::default()),
    })
}

/// Polling is most of the work of a quiet run. It is rarer in a build without optimisation, and with a time factor, which
/// stands for a busy machine.
fn poll_every(options: &RunOptions) -> Duration {
    let factor = options.time_factor.map_or(1, |factor| factor.get().min(4));
    Duration::from_millis(5) * if cfg!(debug_assertions) { 4 } else { factor }
}

/// Adds what is complete only after all nodes have ended, and removes their data.
fn finish(report: &mut RunReport, context: &RunContext, backend: &dyn Backend) {
    let of_files = context.shared.folders.files().and_then(Files::situation);
    context.shared.folders.remove();
    // This comes after the digest, which covers the other notes.
    report.add_notes(Logs::note(!report.scenario.loads.is_empty()));
    report.situations.clone_from(&context.shared.instruments.observed.lock().situations);
    report.fault_points = context.shared.instruments.fired();
    report.situations.extend(of_files);
    hosting::judge(context, report);
    if let Some(artifacts) = &mut report.artifacts {
        artifacts.keys = context.keys.take();
        artifacts.logs = backend.logs();
        artifacts.logs.extend(context.logs.iter().flat_map(|logs| logs.texts()));
    }
    host_files::explain(report);
}
