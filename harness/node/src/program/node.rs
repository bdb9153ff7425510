//! All programs of one start of a node, as steps and conditions address them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::{Pid, Runtime};
use regatta_scenario::model::{Node, Program, Scenario};

use super::life::{Probing, Started};
use super::real::Frozen;
use super::set_up::set_up;
use crate::behaviour::Setup;

/// The kernel walks through all pages of a process to tell its memory, which takes too long for each view.
const MEASURE_EVERY: Duration = Duration::from_millis(200);

/// The programs of one start of a node.
pub(crate) struct NodePrograms {
    /// How many run at this start of the node.
    count: usize,
    /// Whether the node is ready only if Regatta's runtime is.
    needs_runtime: bool,
    /// Whether it is the first start of an image, which has not yet been ready.
    is_initialising: AtomicBool,
    probing: Probing,
    setup: Setup,
    is_setting_up: AtomicBool,
    /// Each with the process that stands for it.
    started: Mutex<Vec<(Pid, Arc<Started>)>>,
    /// When their memory was last measured, and the result.
    memory_kib: Mutex<Option<(Instant, u64)>>,
}

impl NodePrograms {
    pub(crate) fn new(scenario: &Scenario, node: &Node, setup: Setup, probing: Probing) -> Self {
        let is_due = |program: &Program| !program.runs_once || setup.starts_before == 0;
        let count = scenario.programs().filter(|(process, it)| process.on == node.name && is_due(it)).count();
        let has_programs = scenario.programs().any(|(process, _)| process.on == node.name);
        let is_image_awaited = scenario.images().any(|(on, it, _)| on == node.name && it.is_awaited());
        Self {
            count,
            needs_runtime: node.cluster || !has_programs,
            is_initialising: AtomicBool::new(is_image_awaited && setup.starts_before == 0),
            probing,
            setup,
            is_setting_up: AtomicBool::new(false),
            started: Mutex::default(),
            memory_kib: Mutex::default(),
        }
    }

    /// Sets a program up if its node has not run before, and starts it. Returns the process that stands for it.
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
            self.is_setting_up.store(true, Relaxed);
            let result = set_up(&program, &setup).await;
            self.is_setting_up.store(false, Relaxed);
            result?;
        }

        let (pid, started) = Started::start(program, self.probing, runtime, setup)?;
        self.started.lock().push((pid, started));
        Ok(pid)
    }

    pub(crate) fn is_setting_up(&self) -> bool {
        self.is_setting_up.load(Relaxed)
    }

    /// Waits until each program is ready.
    ///
    /// # Errors
    /// One has failed, or is late.
    pub(crate) async fn ready(&self) -> Result<(), String> {
        for started in self.all() {
            started.ready().await?;
        }
        if !self.is_initialising.swap(false, Relaxed) {
            return Ok(());
        }
        // An entry point sets its volumes up at the first start. Like a `setup`, that has happened long before any fault.
        let synced = self.setup.machine().change_durably(&mut || Ok(()));
        synced.map_err(|error| format!("the files of its first start cannot be synced: {error}"))
    }

    /// Whether the node is ready now. Outside of a cluster, its programs do not wait for Regatta's runtime.
    pub(crate) fn is_node_ready(&self, is_runtime_ready: bool) -> bool {
        let ready = self.started.lock().iter().filter(|(_, started)| started.is_ready()).count();
        ready == self.count && (is_runtime_ready || !self.needs_runtime)
    }

    pub(crate) fn restarts(&self) -> u64 {
        self.started.lock().iter().map(|(_, started)| started.restarts()).sum()
    }

    pub(crate) fn memory_kib(&self) -> u64 {
        if self.count == 0 {
            return 0;
        }
        let mut last = self.memory_kib.lock();
        last.take_if(|(at, _)| at.elapsed() >= MEASURE_EVERY);
        last.get_or_insert_with(|| (Instant::now(), self.setup.machine().memory_kib())).1
    }

    /// Pauses the program for which a process stands, or lets it go on. Does nothing for any other process.
    pub(crate) fn pause(&self, process: Pid, paused: bool) {
        if let Some((_, started)) = self.started.lock().iter().find(|(pid, _)| *pid == process) {
            started.pause(paused);
        }
    }

    /// Kills the process of a server that the number chooses. Returns whether there was one.
    pub(crate) fn kill_process(&self, choice: u64) -> bool {
        let servers = Vec::from_iter(self.all().into_iter().filter(|started| started.serves()));
        let count = servers.len() as u64;
        choice.checked_rem(count).is_some_and(|index| servers[index as usize].kill_process(choice / count))
    }

    pub(crate) fn excuse_shutdown(&self) {
        self.all().iter().for_each(|started| started.is_shutdown_excused.store(true, Relaxed));
    }

    /// Stops all of them, until the result is dropped.
    pub(crate) fn freeze(&self) -> Frozen {
        Frozen::new(self.all().iter().filter(|started| started.is_paused()).map(|started| started.group()))
    }

    pub(crate) async fn clients_have_ended(&self) {
        for client in self.all().iter().filter(|started| started.history.is_some()) {
            client.ended().await;
        }
    }

    /// Records what the clients have printed so far.
    pub(crate) fn drain(&self) {
        self.started.lock().iter().for_each(|(_, started)| started.group().drain());
    }

    fn all(&self) -> Vec<Arc<Started>> {
        self.started.lock().iter().map(|(_, started)| started.clone()).collect()
    }
}
