//! A program from its start to its end. A process of the node stands for it, so that steps and reports treat it like a service.

use std::future::pending;
use std::pin::pin;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{try_join, try_join_all};
use parking_lot::Mutex;
use regatta::{Pid, Runtime};
use regatta_scenario::document::finding::Ending;
use regatta_scenario::model::{Program, Readiness};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::child::{Child, Role};
use super::history::PrintedHistory;
use super::output::LastLines;
use super::probe::{Attempts, Miss, NoAnswer, ask, ask_until, attempt, sleep_if_any};
use super::restart::{self, Restarting};
use super::stop::{Shutdown, group_has_ended};
use crate::behaviour::machine::{Group, Stdout};
use crate::behaviour::{Inbox, Setup};
use crate::history::{SERVICE_FAILED, ServiceFailure};

/// The kind of the event with which the probe of a state first answers that the state does not hold.
pub const STATE_DENIED: &str = "state denied";

/// How long the probe of `ready` or of a state may take. A program that is cut off often never answers.
const PROBE_WITHIN: Duration = Duration::from_secs(2);
/// The pause between two looks at the states. Each may start a command, which costs more than the idle service.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// A program that ends so soon after a fault has killed one of its processes has ended because of that.
const ENDS_AFTER_KILL_WITHIN: Duration = Duration::from_secs(10);
/// The pause before such a program is started again, if it has no `restart`.
const RESTART_AFTER_KILL: Duration = Duration::from_secs(1);
/// How long the output is read after the exit. The failure is recorded only then, and a crash of the node must not come first.
const LAST_LINES_WITHIN: Duration = Duration::from_millis(2);

/// How the probes `ready` of a run are asked.
#[derive(Clone, Copy)]
pub(crate) struct Probing {
    /// Whether a condition reads `ready`, so that they go on after the start.
    pub(crate) follows_ready: bool,
    pub(crate) time_factor: u32,
}

/// A program on one start of its node.
pub(super) struct Started {
    program: Arc<Program>,
    probing: Probing,
    setup: Setup,
    /// That of its latest start.
    group: Mutex<Arc<dyn Group>>,
    restarts: AtomicU64,
    awaits_restart: AtomicBool,
    pub(super) history: Option<Arc<PrintedHistory>>,
    last_lines: LastLines,
    is_paused: AtomicBool,
    /// Whether a fault shuts it down.
    pub(super) is_shutdown_excused: AtomicBool,
    /// When a fault last killed one of its processes, unless the program has ended since.
    killed_at: Mutex<Option<Instant>>,
    /// When its probe `ready` last succeeded; `None` if the probe has failed since.
    ready_at: Mutex<Option<Instant>>,
    end: watch::Sender<Option<End>>,
}

/// How a program has ended.
#[derive(Clone)]
pub(super) enum End {
    /// It was told to stop, or it is a client or a job that has done its work.
    Orderly,
    /// An exit signal has ended the process that stands for it.
    Killed,
    /// It has failed in this way.
    Failed(String),
}

/// How a child has ended, unless that is a failure.
enum Exit {
    Clean,
    /// It has ended by itself, and is started again after a pause.
    Restart {
        status: ExitStatus,
        after: Duration,
    },
}

/// How a child has failed.
enum Failure {
    Ended(Ending),
    /// It could not be started, probed or waited for.
    Error(String),
}

impl From<String> for Failure {
    fn from(error: String) -> Self {
        Self::Error(error)
    }
}

/// Belongs to the process that stands for a program, and kills the program if that process ends first.
struct Running {
    started: Arc<Started>,
    child: Child,
}

impl Drop for Running {
    fn drop(&mut self) {
        let end = &self.started.end;
        if end.borrow().is_some() {
            return;
        }
        self.started.clean_up();
        end.send_replace(Some(End::Killed));
    }
}

impl Started {
    /// Starts a program that is set up. Also returns the process that stands for it.
    ///
    /// # Errors
    /// Why it does not run.
    pub(super) fn start(
        program: Arc<Program>,
        probing: Probing,
        runtime: &Runtime,
        setup: Setup,
    ) -> Result<(Pid, Arc<Self>), String> {
        let last_lines = LastLines::default();
        let history = program.prints_history.then(|| Arc::new(PrintedHistory::new(setup.clone())));
        let stdout =
            history.clone().map_or_else(|| Stdout::Lines(last_lines.logging(&setup)), PrintedHistory::stdout);
        let child = Child::start(
            Role::Program(&program),
            &program.command,
            stdout,
            last_lines.logging(&setup),
            &setup,
        )?;
        let stopping = setup.stopping();

        let started = Arc::new(Self {
            program,
            probing,
            setup,
            group: Mutex::new(child.group.clone()),
            restarts: AtomicU64::new(0),
            awaits_restart: AtomicBool::new(false),
            history,
            last_lines,
            is_paused: AtomicBool::new(false),
            is_shutdown_excused: AtomicBool::new(false),
            killed_at: Mutex::default(),
            ready_at: Mutex::default(),
            end: watch::Sender::new(None),
        });
        let mut running = Running { started: started.clone(), child };
        let process = runtime.spawn(|context| {
            let inbox = Inbox::new(context, &running.started.setup);
            async move {
                running.started.run(&mut running.child, stopping).await;
                drop((running, inbox));
            }
        });
        Ok((process.pid(), started))
    }

    pub(super) fn group(&self) -> Arc<dyn Group> {
        self.group.lock().clone()
    }

    pub(super) fn restarts(&self) -> u64 {
        self.restarts.load(Relaxed)
    }

    pub(super) fn pause(&self, paused: bool) {
        let was_paused = self.is_paused.swap(paused, Relaxed);
        if paused || was_paused {
            self.group().pause(paused);
        }
    }

    pub(super) fn is_paused(&self) -> bool {
        self.is_paused.load(Relaxed)
    }

    /// Whether it runs, and is a part of the service.
    pub(super) fn serves(&self) -> bool {
        self.end.borrow().is_none() && self.program.is_server() && !self.awaits_restart.load(Relaxed)
    }

    /// Kills the one of its processes that the number chooses. Returns whether it has any.
    pub(super) fn kill_process(&self, choice: u64) -> bool {
        let Some(name) = self.group().kill_one(choice) else { return false };
        *self.killed_at.lock() = Some(Instant::now());
        LastLines::default().log(&format!("a fault has killed the process `{name}`"), &self.setup);
        true
    }

    pub(super) fn is_ready(&self) -> bool {
        match *self.end.borrow() {
            None if self.awaits_restart.load(Relaxed) || self.program.runs_once => false,
            None => !self.is_paused() && (self.program.ready.is_none() || self.ready_at.lock().is_some()),
            // A node does not need its clients.
            Some(End::Orderly) => self.program.prints_history || self.program.runs_once,
            Some(End::Killed | End::Failed(_)) => false,
        }
    }

    pub(super) async fn ended(&self) -> End {
        let end = self.end.subscribe().wait_for(Option::is_some).await.ok().and_then(|end| end.clone());
        end.expect("`self` keeps the sender alive")
    }

    async fn run(&self, child: &mut Child, stopping: impl Future<Output = ()>) {
        let end = match self.supervise(child, stopping).await {
            Ok(()) => End::Orderly,
            Err(failure) => {
                let failure = match failure {
                    Failure::Ended(ending) => self.last_lines.exit(ending),
                    Failure::Error(error) => ServiceFailure::Error(self.last_lines.below(error)),
                };
                self.setup.record(SERVICE_FAILED, &failure);
                End::Failed(failure.to_string())
            }
        };
        self.end.send_replace(Some(end));
    }

    /// # Errors
    /// How the program has failed.
    async fn supervise(&self, child: &mut Child, stopping: impl Future<Output = ()>) -> Result<(), Failure> {
        let mut stopping = pin!(stopping);
        loop {
            let started = self.setup.shared.recorder.now();
            let (status, after) = match self.follow(child, &mut stopping).await? {
                Exit::Clean => return Ok(()),
                Exit::Restart { status, after } => (status, after),
            };

            let end = self
                .last_lines
                .exit(Ending::Command { name: child.name.clone(), status: status.to_string() });
            self.setup.record(Restarting::KIND, &Restarting { started, end });
            tokio::select! {
                biased;
                () = &mut stopping => return Ok(()),
                next = self.start_again(after) => *child = next?,
            }
        }
    }

    async fn start_again(&self, after: Duration) -> Result<Child, String> {
        self.clean_up();
        self.restarts.fetch_add(1, Relaxed);
        self.awaits_restart.store(true, Relaxed);
        self.setup.shared.touch();
        sleep(after).await;
        while self.is_paused() {
            sleep(LOOK_EVERY).await;
        }

        self.last_lines.clear();
        let log = || self.last_lines.logging(&self.setup);
        let child = Child::start(
            Role::Program(&self.program),
            &self.program.command,
            Stdout::Lines(log()),
            log(),
            &self.setup,
        )?;
        *self.group.lock() = child.group.clone();
        self.awaits_restart.store(false, Relaxed);
        self.setup.shared.touch();
        Ok(child)
    }

    /// Kills what is left of its latest start, and forgets what the probes have said.
    fn clean_up(&self) {
        self.group().kill();
        *self.ready_at.lock() = None;
        self.program.states.iter().for_each(|(state, _)| self.setup.report_state(state, false));
    }

    /// Reads the output of one start and probes it, until it has ended.
    async fn follow(&self, child: &mut Child, stopping: impl Future<Output = ()>) -> Result<Exit, Failure> {
        let mut output = pin!(child.output().then(|()| pending::<()>()));
        let exit = tokio::select! {
            biased;
            exit = self.until_end(child, stopping) => exit,
            why = self.observe() => Err(Failure::Error(why)),
            () = &mut output => unreachable!("it is pending"),
        };
        let _all_that_is_there = timeout(LAST_LINES_WITHIN, output).await;
        exit
    }

    async fn until_end(
        &self,
        child: &mut Child,
        stopping: impl Future<Output = ()>,
    ) -> Result<Exit, Failure> {
        tokio::select! {
            biased;
            end = self.end_by_itself(child) => end,
            () = stopping => self.stop(child).await,
            () = self.clients_rest() => self.stop(child).await,
        }
    }

    async fn end_by_itself(&self, child: &mut Child) -> Result<Exit, Failure> {
        let status = child.exit().await?;
        if self.program.runs_once && status.success() {
            return Ok(Exit::Clean);
        }
        let is_of_fault =
            self.killed_at.lock().take().is_some_and(|at| at.elapsed() <= ENDS_AFTER_KILL_WITHIN);
        let after = restart::after(status, &self.program).map(|restart| restart.after);
        if let Some(after) = after.or(is_of_fault.then_some(RESTART_AFTER_KILL)) {
            return Ok(Exit::Restart { status, after });
        }

        let name = child.name.clone();
        match &self.history {
            _ if !status.success() => {
                Err(Failure::Ended(Ending::Command { name, status: status.to_string() }))
            }
            Some(history) => {
                group_has_ended(&*child.group).await;
                child.group.drain();
                history.finish();
                Ok(Exit::Clean)
            }
            None => Err(Failure::Ended(Ending::Early(name))),
        }
    }

    async fn stop(&self, child: &mut Child) -> Result<Exit, Failure> {
        let shutdown = Shutdown::begin(child, &self.program, &self.setup);
        self.pause(false);
        shutdown.finish(child, self.is_shutdown_excused.load(Relaxed)).await?.map_err(Failure::Ended)?;
        Ok(Exit::Clean)
    }

    /// Follows the program's states and readiness. Returns only if a probe cannot be asked at all, with the reason.
    async fn observe(&self) -> String {
        let states = self.program.states.iter().map(async |(state, probe)| {
            let mut was_denied = false;
            loop {
                let answer = timeout(PROBE_WITHIN, attempt(probe, None, &self.setup)).await;
                if !was_denied && matches!(answer, Ok(Err(Miss { is_denial: true, .. }))) {
                    was_denied = true;
                    self.setup.record(STATE_DENIED, state);
                }
                if let Ok(Err(Miss { why: NoAnswer::Broken(why), .. })) = answer {
                    return Err::<(), _>(format!("the state `{state}` cannot be probed: {why}"));
                }
                self.setup.report_state(state, matches!(answer, Ok(Ok(_))));
                sleep(LOOK_EVERY).await;
            }
        });
        match try_join(try_join_all(states), self.follow_ready().map(Ok)).await {
            Ok(_) => pending().await,
            Err(why) => why,
        }
    }

    async fn follow_ready(&self) {
        let Some(Readiness { probe, every, .. }) =
            self.program.ready.as_ref().filter(|_| self.probing.follows_ready)
        else {
            return;
        };
        loop {
            sleep_if_any(*every).await;
            let asked_at = Instant::now();
            let answer =
                timeout(PROBE_WITHIN * self.probing.time_factor, ask(probe, None, &self.setup)).await;
            if matches!(answer, Ok(Ok(_))) {
                *self.ready_at.lock() = Some(Instant::now());
            } else {
                // The start asks too, and may have had a later answer.
                self.ready_at.lock().take_if(|at| *at < asked_at);
            }
            sleep_if_any(every.is_none().then_some(LOOK_EVERY)).await;
        }
    }

    /// Returns when the program is a client, and the clients have to stop for an audit.
    async fn clients_rest(&self) {
        if !self.program.prints_history {
            return pending().await;
        }
        while !self.setup.shared.is_at_rest.load(Relaxed) {
            sleep(LOOK_EVERY).await;
        }
    }

    /// Waits until it is ready, unless a step has paused or killed it.
    ///
    /// # Errors
    /// It has failed, or is late.
    pub(super) async fn ready(&self) -> Result<(), String> {
        if self.program.runs_once {
            return if let End::Failed(failure) = self.ended().await { Err(failure) } else { Ok(()) };
        }
        let Some(Readiness { probe, within, every }) =
            self.program.ready.as_ref().filter(|_| !self.is_paused())
        else {
            return Ok(());
        };
        let patience = PROBE_WITHIN * self.probing.time_factor;
        let within = within.saturating_mul(self.probing.time_factor);
        let is_gone = async {
            match self.ended().await {
                End::Failed(failure) => Err(failure),
                End::Killed => Ok(()),
                // The probe of a client may wait for the client's result.
                End::Orderly => pending().await,
            }
        };

        let answer = tokio::select! {
            biased;
            end = is_gone => return end,
            answer = ask_until(probe, None, Attempts { patience, within, every: *every }, &self.setup) => answer,
        };
        if let Err(why) = answer {
            let label = &self.setup.label;
            let mut message = format!("`{label}` is not ready, and is given up {why}");
            // Many servers listen only at `localhost` by default.
            if message.lines().next().is_some_and(|line| line.contains("Connection refused")) {
                message += "\ncheck its port, and that it listens at `0.0.0.0` and not only at `localhost`";
            }
            let output = self.last_lines.below(String::new());
            let heading = if output.is_empty() { "it has printed nothing" } else { "the end of its output:" };
            return Err(format!("{message}\n{heading}{output}"));
        }
        *self.ready_at.lock() = Some(Instant::now());
        Ok(())
    }
}
