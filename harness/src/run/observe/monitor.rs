//! Observes the cluster during a run, and judges expectations and snapshots by what it observes.
//!
//! An observation is taken after each step, when the cluster changes, and at short intervals. While a load runs, a change causes
//! no observation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use regatta_node::history::EventKind;
use regatta_node::observe::{
    DetectionMonitor, Observer, Received, Views, changed_views, entries, record_changes, view_text,
};
use regatta_node::world::conditions;
use regatta_os::allocation::uncounted;
use regatta_scenario::condition::Value as ConditionValue;
use regatta_scenario::condition::value::{map, record};
use regatta_scenario::condition::{self, Condition, ConditionError, Observation, Undecided};
use regatta_scenario::document::{Detection, Finding, ProcessWait};
use regatta_scenario::judge::{Verdict, Window};
use regatta_scenario::model::{Action, Expectation, Point, Rule, View};
use regatta_scenario::{Scenario, World};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::live::LastFrame;
use super::snapshot;
use super::waits::{Waits, ask_labels};
use crate::run::session::Gap;
use crate::run::session::Session;

/// How often the cluster is observed in virtual time if nothing notifies of a change.
const EVERY_SIM: Duration = Duration::from_millis(50);
/// How often it is observed while a load runs, because that costs time that the load needs.
const EVERY_UNDER_LOAD: Duration = Duration::from_millis(100);
/// How long an observation waits for more changes, for each [`PAIRS`] pairs of nodes. A large cluster takes
/// longer to observe.
const COLLECT_FOR: Duration = Duration::from_millis(1);
const PAIRS: u32 = 1_000;

/// Observes and judges one run.
pub(crate) struct Monitor {
    session: Arc<Session>,
    /// The variables that the scenario's conditions use.
    variables: BTreeSet<&'static str>,
    /// The ids of all faults that the scenario may start.
    fault_ids: BTreeSet<String>,
    collect_for: Duration,
    state: Mutex<State>,
    latest: watch::Sender<Arc<Observation>>,
    pub(crate) after_observation: OnceLock<AfterObservation>,
}

/// Is called after each observation has been judged. It may observe again.
type AfterObservation = Box<dyn Fn(&Observation) + Send + Sync>;

/// Why a wait for a condition has failed.
pub(crate) enum Unmet {
    /// Its time is over. With the values of the condition's parts.
    Late(String),
    /// The condition takes too many steps, and would do so in each observation.
    TooCostly(ConditionError),
}

struct State {
    observer: Observer,
    received: Received,
    /// `None` before the first observation.
    read: Option<EntriesRead>,
    views: Views,
    detection: DetectionMonitor,
    waits: Waits,
    frame: LastFrame,
    /// When the cluster was last looked at.
    looked: Duration,
    verdicts: Vec<Verdict>,
    /// Which of the scenario's snapshots were taken.
    taken: Vec<bool>,
}

/// The entries of the variables `steps` and `faults` that the expectations and the current step read.
struct EntriesRead {
    /// How many steps had started. The entries change only with the step.
    started: usize,
    steps: Vec<usize>,
    faults: Vec<String>,
}

impl Monitor {
    pub(crate) fn new(session: Arc<Session>) -> Arc<Self> {
        let scenario = &session.scenario;
        let is_read = |variable| conditions(scenario).any(|it| entries::is_read(it.source(), variable));
        // At a prompt, any variable can be asked for.
        let used = |variable: &&'static str| session.options.breakpoint.is_some() || is_read(*variable);
        let variables: BTreeSet<&'static str> = condition::variables().filter(used).collect();
        let has_field = |chain: Vec<String>| chain[1..].iter().any(|field| field == "names");
        let uses_names_of_nodes = session.options.breakpoint.is_some()
            || conditions(scenario).flat_map(Condition::reads).any(has_field);
        let nodes = u32::try_from(scenario.nodes.len()).unwrap_or(u32::MAX);
        let state = State {
            observer: Observer::new(scenario.clone(), variables.contains("names"), uses_names_of_nodes),
            received: Received::default(),
            read: None,
            views: Views::new(),
            detection: DetectionMonitor::default(),
            waits: Waits::default(),
            frame: LastFrame::default(),
            looked: Duration::ZERO,
            verdicts: vec![Verdict::default(); scenario.expectations.len()],
            taken: vec![false; scenario.snapshots.len()],
        };
        Arc::new(Self {
            fault_ids: scenario.fault_ids().into_iter().map(str::to_owned).collect(),
            variables,
            collect_for: COLLECT_FOR * (nodes.saturating_mul(nodes) / PAIRS).max(1),
            state: Mutex::new(state),
            latest: watch::Sender::new(Arc::new(Observation::of([]))),
            after_observation: OnceLock::new(),
            session,
        })
    }

    fn scenario(&self) -> &Scenario {
        &self.session.scenario
    }

    /// Observes the cluster whenever it changes.
    pub(crate) async fn watch(self: Arc<Self>) {
        let this = self.clone();
        let refresh = Arc::new(move || this.state.lock().frame.refresh(&this.session));
        if self.session.options.live.is_some() {
            self.session.cluster.between_tasks(Arc::downgrade(&refresh) as _);
        }
        let mut changes = self.session.shared.changes();
        let real = self.session.cluster.context().settings.poll_every;
        let every = if self.session.world == World::Sim { EVERY_SIM } else { real };
        loop {
            let under_load = self.session.loads_running.load(Relaxed) > 0;
            let pause = sleep(if under_load { EVERY_UNDER_LOAD } else { every });
            tokio::select! {
                biased;
                _ = changes.changed(), if !under_load => {}
                () = pause => {}
            }
            self.observe();
            sleep(self.collect_for).await;
        }
    }

    /// Observes the cluster now, judges the expectations, and takes the snapshots that are due.
    pub(crate) fn observe(&self) -> Arc<Observation> {
        let observation = uncounted(|| {
            // Locked until the observation is judged, so that observations are judged in order.
            let mut state = self.state.lock();
            let observation = self.look(&mut state);
            self.judge(&mut state, &observation);
            let State { frame, views, verdicts, .. } = &mut *state;
            frame.advance(&self.session, views, verdicts);
            let mut due = Vec::new();
            for (snapshot, taken) in self.scenario().snapshots.iter().zip(&mut state.taken) {
                if !*taken && self.session.points.when(&snapshot.after).is_some() {
                    *taken = true;
                    due.push(snapshot);
                }
            }
            let views = if due.is_empty() { Views::new() } else { state.views.clone() };
            drop(state);
            for snapshot in due {
                if let Some(found) = self.compare(&snapshot.id, snapshot.view, &views) {
                    self.session.find(found);
                }
            }
            self.latest.send_replace(observation.clone());
            observation
        });
        if let Some(tell) = self.after_observation.get() {
            tell(&observation);
        }
        observation
    }

    /// The last observation.
    pub(crate) fn latest(&self) -> Arc<Observation> {
        self.latest.borrow().clone()
    }

    /// Takes an observation, and records what has changed since the last one.
    fn look(&self, state: &mut State) -> Arc<Observation> {
        let Session { cluster, shared, faults, kills, .. } = &*self.session;
        let changed =
            changed_views(cluster.nodes(), &state.views, &mut || state.frame.refresh(&self.session));
        let views = changed.as_ref().unwrap_or(&state.views);

        let apart = faults.separate_nodes() || !cluster.paused().is_empty();
        for (at, node) in kills.lock().drain(..) {
            state.detection.killed(at, &node);
        }
        let now = self.session.points.now();
        state.detection.look(now, &state.views, views, apart);
        state.waits.look(now, views);
        state.looked = now;
        if let Some(views) = changed {
            record_changes(&state.views, &views, &shared.recorder);
            state.views = views;
        }
        self.observation(state)
    }

    /// The variables that conditions use. The others are empty.
    fn observation(&self, state: &mut State) -> Arc<Observation> {
        if self.variables.is_empty() {
            return self.latest();
        }

        let started = self.session.results.lock().step_starts.len();
        state.read.take_if(|read| read.started != started);
        let read = state.read.get_or_insert_with(|| self.entries_read(started));

        let shared = &self.session.shared;
        let build = |node: &str| self.session.cluster.build(node);
        let (nodes, names) = state.observer.cluster(&state.views, &|pid| shared.registry.label(pid), &build);
        let others = self.variables.iter().filter_map(|variable| {
            let value = match *variable {
                "received" => return Some((*variable, state.received.value(&shared.tallies))),
                "steps" => self.steps(&read.steps),
                "downs" => shared.downs(),
                "faults" => self.faults(&read.faults),
                "loads" => return Some((*variable, self.loads())),
                _ => return None,
            };
            Some((*variable, ConditionValue::from(&value)))
        });
        Arc::new(Observation::of([("nodes", nodes), ("names", names)].into_iter().chain(others)))
    }

    fn judge(&self, state: &mut State, observation: &Arc<Observation>) {
        let points = &self.session.points;
        let now = points.now();
        for (index, expectation) in self.scenario().expectations.iter().enumerate() {
            if expectation.rule.condition().is_none() {
                continue;
            }
            let closed = expectation.until.as_ref().and_then(|id| points.when(id)).is_some();
            let window = Window { since: self.since(expectation), closed };
            let verdict = &mut state.verdicts[index];
            let had_failed = verdict.failed.is_some();
            let met = verdict.look(expectation, window, now, observation);
            if met {
                points.reach(Some(Point::Expectation(index)));
            }
            if met || verdict.failed.is_some() && !had_failed {
                self.session.record(EventKind::Expectation { id: expectation.id.clone(), met });
            }
        }
    }

    fn entries_read(&self, started: usize) -> EntriesRead {
        let step = |id| match self.session.points.point(id) {
            Some(Point::Step(index)) => Some(index),
            _ => None,
        };
        let steps = match self.keys_read("steps", started) {
            Some(ids) => ids.into_iter().filter_map(step).collect(),
            None => (0..self.scenario().steps.len()).collect(),
        };
        let faults = match self.keys_read("faults", started) {
            Some(ids) => ids.into_iter().filter_map(|id| self.fault_ids.get(id)).cloned().collect(),
            None => self.fault_ids.iter().cloned().collect(),
        };
        EntriesRead { started, steps, faults }
    }

    /// The keys of a variable that the expectations and the last started step read; `None` if they may read any.
    fn keys_read(&self, variable: &str, started: usize) -> Option<BTreeSet<&str>> {
        if self.session.options.breakpoint.is_some() {
            return None;
        }
        let awaited = self.scenario().steps[..started].last().and_then(|step| match &step.action {
            Action::Await { condition, .. } => Some(condition),
            _ => None,
        });
        let expected = self.scenario().expectations.iter().filter_map(|it| it.rule.condition());

        let mut keys = BTreeSet::new();
        for condition in expected.chain(awaited) {
            keys.extend(entries::keys(condition.source(), variable)?);
        }
        Some(keys)
    }

    /// The variable `steps`, with the steps at these indices.
    fn steps(&self, indices: &[usize]) -> Value {
        let steps = &self.scenario().steps;
        let results = self.session.results.lock();
        let shown = indices.iter().filter_map(|&index| {
            let id = steps[index].id.clone()?;
            let of = &results.steps[index];
            Some((id, json!({ "outcome": of.outcome.name(), "reply": of.reply, "error": of.error })))
        });
        Value::Object(shown.collect())
    }

    /// The variable `faults`, with these ids.
    fn faults(&self, ids: &[String]) -> Value {
        let Session { faults, cluster, points, .. } = &*self.session;
        let counts = if ids.is_empty() { BTreeMap::new() } else { cluster.counts() };
        faults.json(ids.iter().map(String::as_str), &counts, points.now())
    }

    /// The variable `loads`. A load that has not measured has only `done`: zeros would meet every upper bound.
    fn loads(&self) -> ConditionValue {
        let results = self.session.results.lock();
        let all = self.scenario().loads.iter().map(|load| {
            let pending = || record([("done", ConditionValue::Bool(false))]);
            (load.id.as_str(), results.loads.get(&load.id).map_or_else(pending, ConditionValue::from))
        });
        map(all)
    }

    /// Waits until a condition has held for `hold` without a break.
    ///
    /// # Errors
    /// It has not within `within`, or cannot be evaluated.
    pub(crate) async fn wait_for(
        &self,
        condition: &Condition,
        hold: Option<Duration>,
        within: Duration,
    ) -> Result<(), Unmet> {
        let mut latest = self.latest.subscribe();
        self.observe();
        let holds = async {
            let mut since = None;
            let mut was_false = false;
            loop {
                let observation = latest.borrow_and_update().clone();
                let holds = match condition.evaluate(&observation) {
                    Err(error) if error.is_too_costly() => return Err(Unmet::TooCostly(error)),
                    value => value.unwrap_or(false),
                };
                if holds {
                    let now = self.session.points.now();
                    if now - *since.get_or_insert(now) >= hold.unwrap_or_default() {
                        // A condition that was false has shown that it can be, and a constant one only lets time pass.
                        if !was_false
                            && !condition.is_constant()
                            && let Some(why) = uncounted(|| condition.vacuity(&observation))
                        {
                            let why = format!("it could not have waited: {why}");
                            self.session.lack(Gap::no_evidence(self.session.current_step(), why));
                        }
                        return Ok(());
                    }
                } else {
                    since = None;
                    was_false = true;
                }
                if latest.changed().await.is_err() {
                    return Ok(());
                }
            }
        };
        timeout(within, holds)
            .await
            .map_err(|_| Unmet::Late(condition.explain(&self.latest.borrow()).to_string()))?
    }

    /// Says so if the interval of a search cannot decide a condition in the latest observation.
    pub(crate) fn undecided(&self, condition: &Condition) -> Option<Undecided> {
        condition.undecided(&self.latest.borrow())
    }

    /// When an expectation started to count.
    pub(crate) fn since(&self, expectation: &Expectation) -> Option<Duration> {
        let after = match &expectation.rule {
            Rule::Finally { after, .. } => after.as_ref(),
            _ => None,
        };
        match after.or(expectation.since.as_ref()) {
            Some(id) => self.session.points.when(id),
            None => self.session.points.first_step(),
        }
    }

    /// Compares a view of the cluster now with its accepted text.
    pub(crate) fn snapshot(&self, id: &str, view: View) -> Option<Finding> {
        self.observe();
        let views = self.state.lock().views.clone();
        self.compare(id, view, &views)
    }

    fn compare(&self, id: &str, view: View, views: &Views) -> Option<Finding> {
        let text = view_text(view, self.scenario(), views);
        match snapshot::compare(self.scenario(), id, &text, self.session.options.accept) {
            Ok(accepted) => {
                let accepted = accepted.map(|path| path.display().to_string());
                self.session.results.lock().accepted.extend(accepted);
                None
            }
            Err(found) => Some(*found),
        }
    }

    /// The verdicts so far, and which snapshots were taken. A task on another thread may still observe afterwards.
    pub(crate) fn finish(&self) -> (Vec<Verdict>, Vec<bool>) {
        let state = self.state.lock();
        (state.verdicts.clone(), state.taken.clone())
    }

    /// Finds the labels that callers cannot see, because their servers are in other OS processes.
    pub(crate) async fn label_waits(&self) {
        let servers = self.state.lock().waits.unlabelled();
        let labels = ask_labels(&self.session, servers).await;
        self.state.lock().waits.add_labels(&labels);
    }

    /// The processes that waited long for a reply.
    pub(crate) fn waits(&self) -> Vec<ProcessWait> {
        let state = self.state.lock();
        state.waits.report(&self.session, state.looked)
    }

    /// How well failures were detected until then.
    pub(crate) fn detection(&self, until: Duration) -> Detection {
        self.state.lock().detection.end(until)
    }
}
