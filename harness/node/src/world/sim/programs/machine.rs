//! One start of a simulated node, as its commands see it. It gets its namespaces when the first command starts.

use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use regatta::Clock;
use regatta_os::NodeIndex;
use regatta_os::linked::threads::runs_simulation;
use regatta_os::threads::{GroupId, Threads};
use regatta_os::traced::{self, ChildId, DATA, Layout, MachineId, MachineSpec, PROJECT, Programs, Sink};
use rustix::process::Signal;
use tokio::sync::watch;

use super::inputs::variables;
use super::run::SimPrograms;
use crate::behaviour::Setup;
use crate::behaviour::machine::{Command, Group, Machine, Spawned, Stdout};
use crate::image::Defaults;
use crate::world::sim::Sim;
use crate::world::sim::threads::Timing;

pub(in crate::world::sim) struct SimMachine {
    run: Arc<SimPrograms>,
    node: Arc<str>,
    threads: Arc<Threads>,
    group: GroupId,
    /// Taken when the machine boots or ends.
    spec: Mutex<Option<MachineSpec>>,
    id: OnceLock<MachineId>,
    /// Whether linked code may have files of the node open.
    has_linked_code: bool,
}

/// Dropping it kills the group.
struct SimGroup {
    tracer: Arc<Programs>,
    id: ChildId,
}

impl SimMachine {
    pub(in crate::world::sim) fn new(
        sim: &Sim,
        host: NodeIndex,
        node: &str,
        clock: Arc<dyn Clock>,
        Timing { preemption, sync_times }: Timing,
        has_linked_code: bool,
    ) -> Arc<Self> {
        let run = sim.programs.get().expect("the tracer starts before the nodes").clone();
        let threads = sim.threads.get().expect("a tracer has threads").all.clone();
        let group = threads.add_group(node, preemption);
        let system = sim.system.clone();
        let spec = MachineSpec {
            host,
            name: node.into(),
            group,
            layout: Layout {
                data: run.root.join(node),
                container: run.images.get(node).map(|it| it.container.clone()),
                ..run.layout.clone()
            },
            // Both times are rounded alike, so the offset stays the same until a fault changes it.
            wall_offset_ns: Box::new(move || {
                clock.unix_us().saturating_sub(system.now_ns() / 1_000).saturating_mul(1_000)
            }),
            sync_times,
        };

        Arc::new(Self {
            run,
            node: node.into(),
            threads,
            group,
            spec: Mutex::new(Some(spec)),
            id: OnceLock::new(),
            has_linked_code,
        })
    }

    /// Does nothing if it has booted.
    pub(super) fn boot(&self, setup: &Setup) -> io::Result<MachineId> {
        let Some(spec) = self.spec.lock().take() else {
            return self.id.get().copied().ok_or_else(|| io::Error::other("its machine does not run"));
        };

        let booted = setup.shared.folders.path(&self.node).and_then(|_| self.run.tracer.boot(spec));
        let id = booted.inspect_err(|error| self.run.note_refusal("make a machine for a node", error))?;
        if !self.has_linked_code {
            self.run.files.keep_inodes(&self.node);
        }
        Ok(*self.id.get_or_init(|| id))
    }

    pub(in crate::world::sim) fn pause(&self, paused: bool) {
        match self.id.get() {
            Some(id) => self.run.tracer.pause(*id, paused),
            None => self.threads.pause(self.group, paused),
        }
    }

    /// Kills all of its processes.
    pub(in crate::world::sim) fn end(&self) {
        self.spec.lock().take();
        self.id.get().inspect(|id| self.run.tracer.kill(**id));
    }

    pub(super) fn has_processes(&self) -> bool {
        self.id.get().is_some_and(|id| !self.run.tracer.is_empty(*id))
    }

    /// The sink keeps a receiver of `open` until the tracer drops it.
    fn sink(mut output: Stdout, open: &watch::Sender<()>, setup: &Setup) -> Sink {
        let recorder = setup.shared.recorder.clone();
        let receiver = open.subscribe();
        Box::new(move |bytes| {
            let _kept = &receiver;
            match &mut output {
                Stdout::Lines(lines) => lines.write(bytes),
                // One thread runs at a time, so the order of the events is that of the writes, also within one moment.
                Stdout::History(write) => write(bytes, recorder.now()),
            }
        })
    }
}

impl Machine for SimMachine {
    fn spawn(
        &self,
        Command { arguments, env, stdout, stderr }: Command,
        setup: &Setup,
    ) -> io::Result<Spawned> {
        let machine = self.boot(setup).map_err(io::Error::other)?;
        let mut all_variables = if self.image().is_some() { BTreeMap::new() } else { variables() };
        all_variables.extend(env);
        let open = watch::Sender::new(());
        let command = traced::Command {
            arguments,
            env: all_variables.into_iter().collect(),
            stdout: Self::sink(stdout, &open, setup),
            stderr: Self::sink(Stdout::Lines(stderr), &open, setup),
        };

        let tracer = self.run.tracer.clone();
        let group = Arc::new(SimGroup { id: tracer.spawn(machine, command)?, tracer });
        Ok(Spawned {
            group: group.clone(),
            exit: Box::pin(poll_fn(move |cx| group.tracer.poll_exit(group.id, cx).map(Ok))),
            output: Box::pin(async move { open.closed().await }),
        })
    }

    fn image(&self) -> Option<&Defaults> {
        self.run.images.get(&self.node).map(|it| &it.defaults)
    }

    fn project(&self) -> io::Result<PathBuf> {
        Ok(PROJECT.into())
    }

    fn seen(&self, path: PathBuf) -> PathBuf {
        Path::new(DATA).join(path.strip_prefix(&self.run.root).expect("it lies below the root"))
    }

    fn change_durably(&self, change: &mut dyn FnMut() -> io::Result<()>) -> io::Result<()> {
        regatta_os::linked::real(|| self.run.files.change_durably(&self.node, change))
    }

    fn restore_set_up(&self, setup: &Setup) -> io::Result<Option<Duration>> {
        let Some(result) = self.run.set_ups.of(&setup.label) else { return Ok(None) };
        let folder = setup.data_path();
        let restored = self.change_durably(&mut || result.restore(&folder));
        restored.inspect_err(|error| self.run.note_refusal("copy the result of a `setup`", error))?;

        let at = setup.shared.recorder.now().as_secs_f64();
        result.summary.log.iter().for_each(|line| self.log(&format!("{at:10.6} {line}\n")));
        Ok(Some(result.summary.duration))
    }

    fn clock_has_changed(&self) {
        self.id.get().inspect(|id| self.run.tracer.clock_has_changed(**id));
    }

    fn log(&self, line: &str) {
        self.run.logs.iter().for_each(|logs| logs.add(self.node.clone(), line));
    }

    fn memory_kib(&self) -> u64 {
        // The watchdog takes views too, while the tracer may be stuck.
        self.id.get().filter(|_| runs_simulation()).map_or(0, |id| self.run.tracer.memory_kib(*id))
    }
}

impl fmt::Debug for SimMachine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SimMachine").field(&self.node).finish()
    }
}

impl Group for SimGroup {
    fn signal(&self, signal: Signal) {
        self.tracer.signal(self.id, signal.as_raw());
    }

    fn signal_first(&self, signal: Signal) {
        self.tracer.signal_first(self.id, signal.as_raw());
    }

    fn kill_one(&self, choice: u64) -> Option<String> {
        self.tracer.kill_one(self.id, choice)
    }

    fn pause(&self, paused: bool) {
        self.tracer.signal_descendants(self.id, if paused { libc::SIGSTOP } else { libc::SIGCONT });
    }

    fn kill(&self) {
        self.tracer.signal_descendants(self.id, libc::SIGKILL);
    }

    fn has_processes(&self) -> bool {
        self.tracer.has_processes(self.id)
    }

    fn take_orphans(&self) -> Vec<ExitStatus> {
        self.tracer.take_orphans(self.id)
    }
}

impl Drop for SimGroup {
    fn drop(&mut self) {
        // After the simulation, no process is left.
        if runs_simulation() {
            self.tracer.release(self.id);
        }
    }
}
