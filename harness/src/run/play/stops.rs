//! When a run opens its [prompt](super::prompt): before a step, or at a [`Moment`].
//!
//! Waiting for a moment must not change a simulation, and any further task or timer would: it takes a turn, and a choice from
//! the seed. So code that runs anyway reports the moment, and the prompt opens within that call. The prompt becomes a task only
//! when a command has to wait. A simulation in which the only command is `go` therefore keeps its digest.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures_util::FutureExt as _;
use regatta_node::world::Task;
use regatta_scenario::World;
use regatta_scenario::condition::{Condition, Observation};
use regatta_scenario::model::Fault;
use regatta_text::{indented, name_text, plural};
use tokio::sync::{Mutex, Notify};
use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};

use super::prompt::{Prompt, say};
use super::runner::{TIMEOUT_INTERACTIVE, stopped};
use crate::run::inject::FaultInjector;
use crate::run::observe::Monitor;
use crate::run::session::{Moment, Session, condition_ids};

/// The stops of one run. A run without a breakpoint has none.
pub(super) struct Stops {
    session: Arc<Session>,
    /// Locked while it is open, which holds the next step back. `None` once the run cannot stop any more.
    prompt: Mutex<Option<Prompt>>,
    /// That of [`Moment::Condition`].
    condition: Option<Condition>,
    /// Whether the moment is still to come.
    is_ahead: AtomicBool,
    strikes: AtomicUsize,
    /// Whether a command at the prompt has waited, and so has used some of the run's time.
    has_waited: AtomicBool,
    /// Not a `watch`: waiting for one draws from the random numbers of `select!`.
    given_up: Notify,
}

impl Stops {
    /// To be called before the run has its thread, where each new hash map would change the order of later ones.
    pub(super) fn new(monitor: &Arc<Monitor>, injector: &Arc<FaultInjector>) -> Arc<Self> {
        let session = injector.session.clone();
        let prompt = Prompt::new(monitor, injector);
        let moment = session.options.moment.as_ref().filter(|_| prompt.is_some());
        let condition = match moment {
            Some(Moment::Condition(text)) => Condition::compile(text, &condition_ids(&session.scenario)).ok(),
            _ => None,
        };
        let stops = Arc::new(Self {
            prompt: Mutex::new(prompt),
            condition,
            is_ahead: moment.is_some().into(),
            strikes: 0.into(),
            has_waited: false.into(),
            given_up: Notify::new(),
            session: session.clone(),
        });

        // The prompt holds the monitor and the injector, so these must not hold the prompt.
        let weak = Arc::downgrade(&stops);
        match moment {
            Some(&Moment::Time(time)) => {
                let stop = move || drop(weak.upgrade().map(|stops| stops.stop("")));
                session.cluster.when_idle_at(time, Box::new(stop));
            }
            Some(&Moment::Strike(number)) => {
                let stop = move |fault: &Fault| weak.upgrade()?.before_strike(number, fault);
                injector.before_strike.get_or_init(|| Box::new(stop));
            }
            Some(Moment::Condition(_)) => {
                let stop =
                    move |seen: &Observation| weak.upgrade().iter().for_each(|it| it.after_observation(seen));
                monitor.after_observation.get_or_init(|| Box::new(stop));
            }
            None => {}
        }
        stops
    }

    /// Starts the timer of a moment in real time.
    pub(super) fn start(self: &Arc<Self>) {
        let Session { options, world, cluster, points, .. } = &*self.session;
        if let Some(Moment::Time(time)) = options.moment.as_ref().filter(|_| *world != World::Sim) {
            let due = sleep(time.saturating_sub(points.now()));
            let weak = Arc::downgrade(self);
            cluster.spawn(due.map(move |()| drop(weak.upgrade().map(|stops| stops.stop("")))));
        }
    }

    /// Waits while the prompt is open, and opens it if this step is the breakpoint. Returns whether the run goes on.
    pub(super) async fn before_step(&self, index: usize) -> bool {
        let mut prompt = self.prompt.lock().await;
        let Some(prompt) = &mut *prompt else { return true };
        let begun = self.session.points.now();
        let goes_on = prompt.stop_before(index).await;
        self.has_waited.fetch_or(self.session.points.now() > begun, Relaxed);
        goes_on
    }

    /// Does the steps of a run, for at most `within`. That limit no longer applies once the prompt has used some of it.
    pub(super) async fn limit(
        &self,
        within: Duration,
        steps: impl Future<Output = ()>,
    ) -> Result<(), Elapsed> {
        let mut steps = pin!(self.during(steps));
        match timeout(within, &mut steps).await {
            Err(_) if self.has_waited.load(Relaxed) => timeout(TIMEOUT_INTERACTIVE, steps).await,
            played => played,
        }
    }

    /// Does a phase of the run, unless the run is given up at the prompt. The phase does not end while the prompt is open.
    pub(super) async fn during(&self, phase: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            () = self.given_up.notified() => {}
            () = phase => drop(self.prompt.lock().await),
        }
    }

    /// The run will not stop any more. Says so if its moment has not come.
    pub(super) async fn close(&self, monitor: &Monitor) {
        let is_missed = self.is_ahead.swap(false, Relaxed);
        self.prompt.lock().await.take();

        let Some(moment) = self.session.options.moment.as_ref().filter(|_| is_missed) else { return };
        let why = match moment {
            Moment::Time(time) => format!("it did not last {} s", time.as_secs_f64()),
            Moment::Strike(number) => {
                format!("it had {}, and so no strike {number}", plural(self.strikes.load(Relaxed), "strike"))
            }
            Moment::Condition(_) => {
                let values = self
                    .condition
                    .as_ref()
                    .map(|it| format!("; at the end:\n{}", it.explain(&monitor.latest())));
                format!("the condition never held{}", values.unwrap_or_default())
            }
        };
        let ended_s = self.session.points.now().as_secs_f64();
        say(&indented(&format!("note: the run has ended after {ended_s:.3} s without a stop: {why}")));
    }

    fn before_strike(self: &Arc<Self>, wanted: usize, fault: &Fault) -> Option<Task<()>> {
        let number = self.strikes.fetch_add(1, Relaxed) + 1;
        if number != wanted {
            return None;
        }
        let name = name_text(fault.id.as_deref().unwrap_or(fault.name));
        self.stop(&format!("before strike {number}, `{name}`, "))
    }

    fn after_observation(self: &Arc<Self>, observation: &Observation) {
        // As in an `await`, a condition that has no value does not hold.
        let holds = |condition: &Condition| condition.evaluate(observation).unwrap_or(false);
        // As for expectations, the time in which the nodes start does not count.
        let has_begun = self.session.points.first_step().is_some();
        if has_begun && self.is_ahead.load(Relaxed) && self.condition.as_ref().is_some_and(holds) {
            self.stop("where the condition holds, ");
        }
    }

    /// Opens the prompt at the moment, which `what` describes. Returns its task if it is still open.
    fn stop(self: &Arc<Self>, what: &str) -> Option<Task<()>> {
        if !self.is_ahead.swap(false, Relaxed) {
            return None;
        }
        self.session.cluster.context().pulse.rest_for_good();

        let stops = self.clone();
        let what = what.to_owned();
        let mut held = Box::pin(async move {
            let mut prompt = stops.prompt.lock().await;
            let Some(prompt) = &mut *prompt else { return };
            let goes_on = tokio::select! {
                biased;
                goes_on = prompt.stop_now(&what) => goes_on,
                () = stopped(stops.session.options.stop.clone()) => false,
            };
            if !goes_on {
                stops.given_up.notify_one();
            }
        });

        if held.as_mut().now_or_never().is_some() {
            return None;
        }
        self.has_waited.store(true, Relaxed);
        Some(self.session.cluster.spawn(held))
    }
}
