//! A program from its set-up to its end. A process of the node stands for it, so that steps and reports treat it like a service.

use std::future::pending;
use std::os::unix::ffi::OsStrExt as _;
use std::pin::pin;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use regatta::{Pid, Runtime};
use regatta_scenario::model::{Program, StopSignal};
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::child::{Child, LastLines};
use super::history::HistoryReader;
use super::probe::{ask, ask_until};
use super::template::fill;
use crate::behaviour::{Inbox, Setup};
use crate::history::SERVICE_FAILED;

/// How long the probe of `ready` or of a state may take. A program that is cut off often never answers.
const PROBE_WITHIN: Duration = Duration::from_secs(2);
/// The pause between two looks at the states. Each may start a command, which costs more than the idle service.
const LOOK_EVERY: Duration = Duration::from_millis(200);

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
    async fn run(&self, child: Child, stopping: impl Future<Output = ()>) {
        let (name, group) = (child.name.clone(), child.group);
        let mut stopping = pin!(stopping);
        let mut exit = pin!(async {
            tokio::select! {
                status = child.finish_logged(&self.last_lines, &self.setup) => status,
                never = self.observe() => never,
            }
        });

        let status = tokio::select! {
            status = &mut exit => Some(status),
            () = &mut stopping => None,
            () = self.clients_rest() => None,
        };
        let Some(status) = status else {
            group.signal(match self.program.stop_signal {
                StopSignal::Terminate => Signal::TERM,
                StopSignal::Interrupt => Signal::INT,
                StopSignal::Quit => Signal::QUIT,
            });
            // Many programs end with the signal as their status.
            let _any_status = exit.await;
            return;
        };

        let failure = match status {
            // A client may finish its work.
            Ok(status) if status.success() && self.program.prints_history => return stopping.await,
            Ok(status) if status.success() => {
                format!("`{name}` has ended by itself; if it goes into the background, keep it from doing so")
            }
            Ok(status) => format!("`{name}` has ended with {status}"),
            Err(why) => why,
        };
        let failure = self.last_lines.below(failure);
        self.setup.record(SERVICE_FAILED, &failure);
        self.failure.send_replace(Some(failure));
    }

    /// Follows the program's history and states. It never returns.
    async fn observe<T>(&self) -> T {
        let states = self.program.states.iter().map(async |(state, probe)| {
            loop {
                let holds = matches!(timeout(PROBE_WITHIN, ask(probe, &self.setup)).await, Ok(Ok(_)));
                self.setup.report_state(state, holds);
                sleep(LOOK_EVERY).await;
            }
        });
        let history = self.history.iter().map(HistoryReader::follow);
        let _: (Vec<()>, _) = tokio::join!(join_all(states), join_all(history));
        pending().await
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
                self.last_lines.below(format!("`{}` is not ready {why}\nthe end of its output:", self.setup.label))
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
        let status = child.finish_logged(&last, setup).await?;
        if !status.success() {
            return Err(last.below(format!("its set-up `{name}` has ended with {status}")));
        }
    }
    Ok(())
}
