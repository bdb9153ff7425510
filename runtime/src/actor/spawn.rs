//! Spawning processes.

use std::any::type_name;
use std::future::Future;
use std::sync::Arc;

use regatta_proto::id::{Pid, Reference};
use regatta_proto::reason::ExitReason;

use super::cell::{HELD, ProcessCell, ProcessMeta};
use super::context::Context;
use super::info::cut;
use super::mailbox::MailboxLimits;
use super::poll::ProcessTask;
use super::process::{IntoExitReason, ProcessHandle};
use super::relations::Relations;
use super::runtime::Runtime;
use super::scheduler::{Schedulers, WakeReason};
use super::{current, exit, foreign, hold, links, monitors};

/// Options for [`Runtime::spawn_with`]. They take effect before the first poll of the body.
#[derive(Debug, Clone, Default)]
pub struct SpawnOptions {
    /// The label that [`ProcessInfo`](super::ProcessInfo) and the log show. It is cut to 255 bytes.
    pub label: Option<String>,
    /// The limits of the mailbox. By default those of the runtime.
    pub mailbox: Option<MailboxLimits>,
    /// A process to link it to. No signal is sent to a process of another node: its node must know of the
    /// link.
    pub link: Option<Pid>,
    /// A process that monitors it, and the reference of the monitor. For a process of this runtime, create
    /// one with [`Runtime::new_reference`]. No signal is sent to a process of another node: its node must
    /// know of the monitor.
    pub monitor: Option<(Pid, Reference)>,
    /// Whether the body is not polled before [`Runtime::release`] is called.
    pub held: bool,
    /// The parent. By default the process that calls `spawn_with`, if there is one.
    pub parent: Option<Pid>,
}

/// # Spawning
impl Runtime {
    /// Spawns a process.
    ///
    /// `body` is called right away, on this thread. The future that it returns is polled by the runtime's
    /// schedulers. A panic in either ends the process with [`ExitReason::Panic`].
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let rt = Runtime::new();
    /// let failing = rt.spawn(|_| async { Err("out of ink") });
    /// assert_eq!(failing.join().await, ExitReason::custom("out of ink"));
    /// # Ok(()) }
    /// ```
    ///
    /// # Panics
    /// If the runtime was built outside of tokio without a [`Spawner`](super::Spawner), and this is called
    /// outside of tokio.
    pub fn spawn<B, F>(&self, body: B) -> ProcessHandle
    where
        B: FnOnce(Context) -> F,
        F: Future<Output: IntoExitReason> + Send + 'static,
    {
        self.spawn_with(SpawnOptions::default(), body)
    }

    /// Spawns a process with a label, mailbox limits, a link or a monitor. Other processes never see it
    /// without them.
    ///
    /// # Panics
    /// As [`Runtime::spawn`].
    pub fn spawn_with<B, F>(&self, options: SpawnOptions, body: B) -> ProcessHandle
    where
        B: FnOnce(Context) -> F,
        F: Future<Output: IntoExitReason> + Send + 'static,
    {
        self.launch(options, 0, type_name::<B>, body)
    }

    /// [`Runtime::spawn_with`], with initial flags of the cell and the name of the body's or server's type.
    pub(crate) fn launch<B, F>(
        &self,
        options: SpawnOptions,
        flags: u16,
        initial_call: fn() -> &'static str,
        body: B,
    ) -> ProcessHandle
    where
        B: FnOnce(Context) -> F,
        F: Future<Output: IntoExitReason> + Send + 'static,
    {
        let executor = self.inner.executor.resolve();
        let cell = self.create(options, flags, initial_call, size_of::<F>());
        let built = {
            let _current = current::enter(cell.pid());
            let context = Context::new(Arc::clone(&cell));
            foreign::catch(|| body(context))
        };
        match built {
            // The schedulers may be gone, so the task is not queued. The cell already has the exit reason.
            Ok(body) if self.is_closing() => {
                ProcessTask::new(Arc::clone(&cell), body).end(ExitReason::Shutdown);
            }
            Ok(body) => {
                Schedulers::schedule(ProcessTask::new(Arc::clone(&cell), body), WakeReason::Other);
                self.inner.schedulers.start(&self.inner, &self.inner.tasks, |task| executor.start(task));
            }
            Err(panic) => exit::finish(&cell, ExitReason::Panic(panic)),
        }
        ProcessHandle { cell }
    }

    fn create(
        &self,
        options: SpawnOptions,
        flags: u16,
        initial_call: fn() -> &'static str,
        body_bytes: usize,
    ) -> Arc<ProcessCell> {
        let SpawnOptions { label, mailbox, link, monitor, held, parent } = options;
        let serial = self.inner.table.reserve();
        let parent = parent.or_else(|| current::current().filter(|pid| self.is_here(*pid)));
        let (near, far) = match parent {
            Some(pid) if self.is_here(pid) => (pid.serial(), None),
            far => (0, far),
        };
        let relations = (label.is_some() || far.is_some()).then(|| {
            Box::new(Relations { label: label.as_deref().map(cut), parent: far, ..Relations::default() })
        });
        let limits = mailbox.unwrap_or(self.inner.mailbox_limits);
        let caught = hold::is_on(self.incarnation());
        let flags = flags | if held || caught { HELD } else { 0 };
        let meta = ProcessMeta { serial, parent: near, spawned_at: self.age(), initial_call };
        let cell = Arc::new(ProcessCell::new(self.clone(), meta, flags, body_bytes, limits, relations));
        self.inner.table.insert(Arc::clone(&cell));
        if caught {
            hold::note(ProcessHandle { cell: Arc::clone(&cell) });
        }
        match link {
            Some(other) if self.is_here(other) => {
                links::link(&cell, other);
            }
            Some(other) => {
                links::take_link(&cell, other);
            }
            None => {}
        }
        match monitor {
            Some((watcher, reference)) if self.is_here(watcher) => {
                if let Some(watcher) = self.local(watcher) {
                    monitors::monitor(&watcher, cell.pid(), reference);
                }
            }
            Some((watcher, reference)) => {
                monitors::take_monitor(&cell, watcher, reference);
            }
            None => {}
        }
        // Checked after the insertion: either the shutdown finds the cell in the table, or this sees that it
        // has begun.
        if self.is_closing() {
            exit::take_exit(&cell, self.node_pid(), ExitReason::Shutdown);
        }
        cell
    }
}
