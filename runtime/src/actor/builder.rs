//! The options of a [`Runtime`].

use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, OnceLock};

use regatta_proto::id::Incarnation;
use tokio::sync::Notify;

use super::abnormal_exit::{AbnormalExit, ExitHook};
use super::executor::{Executor, Spawner};
use super::mailbox::MailboxLimits;
use super::runtime::{Inner, Runtime};
use super::scheduler::{ProcessChooser, Schedulers};
use super::table::Table;
use crate::clock::{Clock, SystemClock};
use crate::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};

/// Builds a [`Runtime`] with options. Created by [`Runtime::builder`].
#[derive(Default)]
pub struct RuntimeBuilder {
    spawner: Option<Arc<dyn Spawner>>,
    clock: Option<Arc<dyn Clock>>,
    incarnation: Option<Incarnation>,
    limits: MailboxLimits,
    exit_hook: Option<ExitHook>,
    chooser: Option<ProcessChooser>,
}

impl RuntimeBuilder {
    /// Sets the executor of the runtime's processes and of its node's I/O. The default is tokio.
    #[must_use]
    pub fn spawner(mut self, spawner: Arc<dyn Spawner>) -> Self {
        self.spawner = Some(spawner);
        self
    }

    /// Sets the clock. The default is [`SystemClock`].
    #[must_use]
    pub fn clock(mut self, clock: Arc<dyn Clock>) -> Self {
        self.clock = Some(clock);
        self
    }

    /// Sets the incarnation. The default is made of the current time and 12 random bits.
    #[must_use]
    pub fn incarnation(mut self, incarnation: Incarnation) -> Self {
        self.incarnation = Some(incarnation);
        self
    }

    /// Sets the limits of all mailboxes whose process has none of its own.
    #[must_use]
    pub fn mailbox(mut self, limits: MailboxLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Calls `report` with each process that ends abnormally: with a panic, a custom reason, a kill, or the end of a
    /// process that it is linked to. It is called before links and monitors fire, on the thread that ends the process,
    /// and should return soon. A panic in it is ignored.
    ///
    /// ```
    /// use regatta::Runtime;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// let (exits, reported) = std::sync::mpsc::channel();
    /// let rt = Runtime::builder().on_abnormal_exit(move |exit| drop(exits.send(exit.clone()))).build();
    /// let process = rt.spawn(|_| async { panic!("out of ink") });
    /// process.join().await;
    /// assert_eq!(reported.recv().expect("a report").reason.to_string(), "panic: out of ink");
    /// # }
    /// ```
    #[must_use]
    pub fn on_abnormal_exit(mut self, report: impl Fn(&AbnormalExit) + Send + Sync + 'static) -> Self {
        self.exit_hook = Some(Arc::new(report));
        self
    }

    /// For simulations: on a single worker, `choose` decides which process runs next. It gets the serials of two or
    /// more ready processes, in the order in which they were woken, and returns an index into them. It must not use
    /// the runtime.
    #[doc(hidden)]
    #[must_use]
    pub fn process_order(mut self, choose: impl FnMut(&[u64]) -> usize + Send + Sync + 'static) -> Self {
        self.chooser = Some(Box::new(choose));
        self
    }

    /// Builds the runtime.
    #[must_use]
    pub fn build(self) -> Runtime {
        let has_default_clock = self.clock.is_none();
        let clock = self.clock.unwrap_or_else(|| Arc::new(SystemClock));
        // std seeds the keys of each hasher from the system's random source.
        let entropy = || RandomState::new().hash_one(0_u8);
        let incarnation = self.incarnation.unwrap_or_else(|| Incarnation::at(clock.unix_us(), entropy()));
        let executor = Executor::new(self.spawner);
        let schedulers = Schedulers::new(executor.workers());
        if let Some(chooser) = self.chooser {
            schedulers.choose_with(chooser);
        }
        let started_at = clock.now();
        let inner = Inner {
            incarnation,
            clock,
            has_default_clock,
            executor,
            schedulers,
            started_at,
            mailbox_limits: self.limits,
            exit_hook: self.exit_hook,
            table: Table::new(),
            next_reference: AtomicU64::new(1),
            next_unlink: AtomicU64::new(1),
            remote: OnceLock::new(),
            propagator: OnceLock::new(),
            timers: Default::default(),
            pending_calls: Default::default(),
            intake: Default::default(),
            abandoned: Default::default(),
            calls: Default::default(),
            refusals: Default::default(),
            registry: Default::default(),
            aliases: Default::default(),
            groups: Default::default(),
            traces: Default::default(),
            drops: Default::default(),
            tasks: Default::default(),
            blocked_workers: AtomicU64::new(0),
            blocking_tasks: AtomicUsize::new(0),
            closing: AtomicBool::new(false),
            process_ended: Notify::new(),
        };
        Runtime { inner: Arc::new(inner) }
    }
}

impl fmt::Debug for RuntimeBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RuntimeBuilder").field("incarnation", &self.incarnation).finish_non_exhaustive()
    }
}
