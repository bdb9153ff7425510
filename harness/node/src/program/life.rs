//! A program from its set-up to its end. A process of the node stands for it, so that steps and reports treat it like a service.

use std::future::pending;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::pin::pin;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{join_all, try_join, try_join_all};
use parking_lot::Mutex;
use regatta::{Pid, Runtime};
use regatta_scenario::model::{Program, StopSignal};
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::child::{Child, LastLines};
use super::history::HistoryReader;
use super::probe::{NoAnswer, ask, ask_until};
use super::template::fill;
use crate::behaviour::{Inbox, Setup};
use crate::history::SERVICE_FAILED;

/// How long the probe of `ready` or of a state may take. A program that is cut off often never answers.
const PROBE_WITHIN: Duration = Duration::from_secs(2);
/// The pause between two looks at the states. Each may start a command, which costs more than the idle service.
const LOOK_EVERY: Duration = Duration::from_millis(200);

const LOOK_FOR_END_EVERY: Duration = Duration::from_millis(10);
/// How long the output is read after the exit. The failure is recorded only then, and a crash of the node must not come first.
const LAST_LINES_WITHIN: Duration = Duration::from_millis(2);
const OF_A_CRASH: [i32; 5] = [libc::SIGSEGV, libc::SIGABRT, libc::SIGBUS, libc::SIGILL, libc::SIGFPE];

/// The programs of one start of a node.
#[derive(Default)]
pub(crate) struct NodePrograms(Mutex<Vec<Arc<Started>>>);

struct Started {
    program: Arc<Program>,
    setup: Setup,
    history: Option<HistoryReader>,
    last_lines: LastLines,
    /// How it has failed.
    failure: watch::Sender<Option<String>>,
}

/// How a program has ended without failing.
enum End {
    /// It was told to.
    Stopped,
    /// It is a client, and has done its work.
    Finished,
}

impl NodePrograms {
    /// Sets a program up if its node has not run before, and starts it.
    ///
    /// # Errors
    /// Why it does not run.
    pub(crate) async fn start(
        &self,
        program: Arc<Program>,
        runtime: &Runtime,
        setup: Setup,
    ) -> Result<Pid, String> {
        if setup.starts_before == 0 {
            set_up(&program, &setup).await?;
        }

        let history = program.prints_history.then(|| HistoryReader::new(setup.clone())).transpose();
        let (history, stdout) =
            history.map_err(|error| format!("its output gets no socket: {error}"))?.unzip();
        let child = Child::start(&program.command, stdout.map_or_else(Stdio::piped, Stdio::from), &setup)?;
        let stopping = setup.stopping();

        let failure = watch::Sender::new(None);
        let started =
            Arc::new(Started { program, setup, history, last_lines: LastLines::default(), failure });
        self.0.lock().push(started.clone());
        let process = runtime.spawn(|context| {
            let inbox = Inbox::new(context, &started.setup);
            async move {
                started.run(child, stopping).await;
                drop(inbox);
            }
        });
        Ok(process.pid())
    }

    /// Waits until each program is ready.
    ///
    /// # Errors
    /// One has ended, or is late.
    pub(crate) async fn ready(&self, time_factor: u32) -> Result<(), String> {
        let all = self.0.lock().clone();
        for started in all {
            started.ready(time_factor).await?;
        }
        Ok(())
    }

    /// Records what the clients have printed so far.
    pub(crate) fn drain(&self) {
        self.0.lock().iter().flat_map(|started| &started.history).for_each(HistoryReader::drain);
    }
}

impl Started {
    async fn run(&self, mut child: Child, stopping: impl Future<Output = ()>) {
        let log = |line: &str| self.last_lines.log(line, &self.setup);
        let mut output = pin!(child.output(log, log).then(|()| pending::<()>()));
        let mut stopping = pin!(stopping);
        let end = tokio::select! {
            end = self.until_end(&mut child, &mut stopping) => end,
            () = &mut output => unreachable!("it is pending"),
            why = self.observe() => Err(why),
        };
        let _all_that_is_there = timeout(LAST_LINES_WITHIN, output).await;

        match end {
            Ok(End::Stopped) => {}
            // A step `stop` would otherwise say that its shutdown was not tested.
            Ok(End::Finished) => stopping.await,
            Err(why) => {
                let failure = self.last_lines.below(why);
                self.setup.record(SERVICE_FAILED, &failure);
                self.failure.send_replace(Some(failure));
            }
        }
    }

    /// # Errors
    /// How the program has failed.
    async fn until_end(&self, child: &mut Child, stopping: impl Future<Output = ()>) -> Result<End, String> {
        let status = tokio::select! {
            biased;
            status = child.exit() => status?,
            () = stopping => return self.stop(child).await,
            () = self.clients_rest() => return self.stop(child).await,
        };

        let name = &child.name;
        match &self.history {
            _ if !status.success() => Err(format!("`{name}` has ended with {status}")),
            Some(history) => {
                history.finish();
                Ok(End::Finished)
            }
            None => Err(format!(
                "`{name}` has ended by itself; if it goes into the background, keep it from doing so"
            )),
        }
    }

    async fn stop(&self, child: &mut Child) -> Result<End, String> {
        child.signal(match self.program.stop_signal {
            StopSignal::Terminate => Signal::TERM,
            StopSignal::Interrupt => Signal::INT,
            StopSignal::Quit => Signal::QUIT,
        });
        // Programs report a clean shutdown with all sorts of codes, or end by the signal itself.
        let status = child.exit().await?;
        if status.signal().is_some_and(|signal| OF_A_CRASH.contains(&signal)) {
            return Err(format!("`{}` has crashed in its shutdown, with {status}", child.name));
        }

        // A script that has started the service ends before it.
        while child.has_processes() {
            sleep(LOOK_FOR_END_EVERY).await;
        }
        Ok(End::Stopped)
    }

    /// Follows the program's history and states. Returns only if a probe cannot be asked at all, with the reason.
    async fn observe(&self) -> String {
        let states = self.program.states.iter().map(async |(state, probe)| {
            loop {
                let answer = timeout(PROBE_WITHIN, ask(probe, &self.setup)).await;
                if let Ok(Err(NoAnswer::Broken(why))) = answer {
                    return Err::<(), _>(format!("the state `{state}` cannot be probed: {why}"));
                }
                self.setup.report_state(state, matches!(answer, Ok(Ok(_))));
                sleep(LOOK_EVERY).await;
            }
        });
        let history = join_all(self.history.iter().map(HistoryReader::follow)).map(Ok);
        match try_join(try_join_all(states), history).await {
            Ok(_) => pending().await,
            Err(why) => why,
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

    async fn ready(&self, time_factor: u32) -> Result<(), String> {
        let Some((probe, within)) = &self.program.ready else { return Ok(()) };
        let (patience, within) = (PROBE_WITHIN * time_factor, within.saturating_mul(time_factor));
        let mut failure = self.failure.subscribe();
        let failed = async { failure.wait_for(Option::is_some).await.ok().and_then(|it| it.clone()) };

        tokio::select! {
            Some(failure) = failed => Err(failure),
            answer = ask_until(probe, patience, within, &self.setup) => answer.map(drop).map_err(|why| {
                self.last_lines.below(format!("`{}` is not ready, and is given up {why}\nthe end of its output:", self.setup.label))
            }),
        }
    }
}

async fn set_up(program: &Program, setup: &Setup) -> Result<(), String> {
    for (name, content) in &program.files {
        let (path, content) = (setup.data_path().join(name), fill(content, setup)?);
        let folder = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        let written = folder.and_then(|()| std::fs::write(&path, content.as_bytes()));
        written.map_err(|error| format!("the file `{name}` cannot be written: {error}"))?;
    }

    for line in &program.setup {
        let (child, last) = (Child::start(line, Stdio::piped(), setup)?, LastLines::default());
        let name = child.name.clone();
        let log = |line: &str| last.log(line, setup);
        let status = child.finish(log, log).await?;
        if !status.success() {
            return Err(last.below(format!("its set-up `{name}` has ended with {status}")));
        }
    }
    Ok(())
}
