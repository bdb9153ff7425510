//! Faults that are commands.
//!
//! Each strike is a task: it runs `command`, holds, runs `undo`, and starts the nodes that it has ended. A nemesis does not wait
//! for that task, so other faults can begin and end in the midst of a command. The fault is in force until the task is done.
//!
//! A definition strikes once at a time. Few services promise to survive the removal of two members, or damage to two replicas.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_node::fault::network::Key;
use regatta_node::world::{FaultAttempt, NoAnswer, NodeCommand};
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{CommandFault, Fault, FaultKind, NodeFault, PROGRAM_SEEDS};
use regatta_scenario::random::Random;
use regatta_text::name_text;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::injector::FaultInjector;
use crate::run::session::{FaultOrigin, RemarkKind, StepError};

/// The pause before `undo` is tried again. An attempt on a node that is down starts a machine.
const AGAIN_AFTER: Duration = Duration::from_millis(500);

/// The latest strike of each definition, by the definition's index.
#[derive(Default)]
pub(super) struct CommandStrikes(Mutex<BTreeMap<usize, Latest>>);

struct Latest {
    key: Key,
    /// How often the definition has struck.
    count: u64,
    phase: watch::Sender<Phase>,
    /// The nodes that it keeps down until after `undo`.
    held: BTreeMap<String, Afterwards>,
}

/// What becomes of a node when a strike no longer keeps it down.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Afterwards {
    /// A step or another fault has ended the node, and decides when it starts.
    StaysDown,
    Starts,
}

/// How far a strike has come. It only advances.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Beginning,
    Holding,
    /// Also while `command` still runs, if the fault was told to end by then.
    Ending,
    Over,
}

/// The task of one strike.
struct Strike {
    injector: Arc<FaultInjector>,
    key: Key,
    fault: CommandFault,
    attempt: FaultAttempt,
    phase: watch::Sender<Phase>,
    /// The nodes on which `command` has succeeded.
    struck: Vec<String>,
    /// The node on which it has failed, and may have had an effect.
    in_doubt: Option<String>,
}

/// Why an attempt has not succeeded.
enum Failure {
    /// The node was not in the state to run it.
    NotRun(String),
    Command(NoAnswer),
}

impl CommandStrikes {
    /// Tells a strike to end, without waiting for that. Returns whether the key is that of a command.
    pub(super) fn end(&self, key: Key) -> bool {
        let all = self.0.lock();
        all.values().find(|it| it.key == key).inspect(|it| advance(&it.phase, Phase::Ending)).is_some()
    }

    /// Decides for a node, and returns the strikes that keep it down.
    fn decide(&self, node: &str, afterwards: Afterwards) -> Vec<Key> {
        let mut all = self.0.lock();
        let holders = all.values_mut().filter_map(|strike| {
            *strike.held.get_mut(node)? = afterwards;
            Some(strike.key)
        });
        holders.collect()
    }

    fn will_start(&self, node: &str) -> bool {
        self.0.lock().values().any(|strike| strike.held.get(node) == Some(&Afterwards::Starts))
    }

    /// Takes the nodes that the strike of this definition keeps down.
    fn release(&self, index: usize) -> BTreeMap<String, Afterwards> {
        self.0.lock().get_mut(&index).map(|strike| std::mem::take(&mut strike.held)).unwrap_or_default()
    }

    /// Waits until each of the chosen strikes holds or is over.
    pub(super) async fn settle(&self, is_chosen: impl Fn(Key) -> bool) {
        let phases: Vec<_> =
            self.0.lock().values().filter(|it| is_chosen(it.key)).map(|it| it.phase.subscribe()).collect();
        for mut phase in phases {
            let _is_replaced = phase.wait_for(|it| matches!(it, Phase::Holding | Phase::Over)).await;
        }
    }
}

impl FaultInjector {
    /// Starts a fault of the kind `command`, whose nodes are chosen. Waits for the command, unless a nemesis strikes.
    pub(super) async fn start_command(
        self: &Arc<Self>,
        mut fault: Fault,
        origin: FaultOrigin,
    ) -> Result<Key, StepError> {
        let strike = self.register(&mut fault, origin)?;
        let key = strike.key;
        let (step, result) = oneshot::channel();
        let step = (!matches!(origin, FaultOrigin::Nemesis(_))).then_some(step);
        self.session.cluster.spawn(strike.run(fault, step));
        result.await.unwrap_or(Ok(())).map(|()| key)
    }

    /// Waits until no command of a fault runs or is being repeated.
    pub(crate) async fn settle_commands(&self) {
        self.commands.settle(|_| true).await;
    }

    /// If a command keeps the node down, lets the node start after that command's `undo`, and returns `true`.
    pub(super) fn starts_after_undo(&self, node: &str) -> bool {
        !self.commands.decide(node, Afterwards::Starts).is_empty()
    }

    /// Ends the commands that keep a node down, so that a step can start the node.
    pub(crate) async fn free_for_start(&self, node: &str) {
        let holders = self.commands.decide(node, Afterwards::StaysDown);
        for key in &holders {
            self.commands.end(*key);
        }
        self.commands.settle(|key| holders.contains(&key)).await;
    }

    /// Gives a fault its seed, and records its start.
    fn register(self: &Arc<Self>, fault: &mut Fault, origin: FaultOrigin) -> Result<Strike, StepError> {
        let FaultKind::Nodes(NodeFault::Command { index, seed, .. }, _) = &mut fault.kind else {
            unreachable!("the caller has checked its kind");
        };
        let index = *index;
        let defined = &self.session.scenario.command_faults[index];
        let mut latest = self.commands.0.lock();
        let before = latest.get(&index);
        if before.is_some_and(|it| *it.phase.borrow() != Phase::Over) {
            let name = name_text(&defined.name);
            return Err(format!("`{name}` is still in force, and strikes only once at a time").into());
        }

        let count = before.map_or(1, |it| it.count + 1);
        let mut random = Random::apart(self.session.options.seed, &format!("fault {} {count}", defined.name));
        let seed = *seed.get_or_insert_with(|| random.below(PROGRAM_SEEDS));
        let key = self.mark_started(fault, origin);
        let phase = watch::Sender::new(Phase::Beginning);
        let held = fault.kind.nodes().iter().filter(|_| defined.is_down);
        let held = held.map(|node| (node.clone(), Afterwards::StaysDown)).collect();
        latest.insert(index, Latest { key, count, phase: phase.clone(), held });
        Ok(Strike {
            injector: self.clone(),
            key,
            fault: defined.clone(),
            attempt: FaultAttempt { index, is_undo: false, seed, within: defined.within },
            phase,
            struck: Vec::new(),
            in_doubt: None,
        })
    }
}

impl Strike {
    /// `step` gets the result of `command`.
    async fn run(mut self, fault: Fault, step: Option<oneshot::Sender<Result<(), StepError>>>) {
        let until = fault.hold.and_then(|hold| Instant::now().checked_add(hold));
        let begun = self.begin(fault.kind.nodes()).await;
        let holds = begun.is_ok() && !self.fault.is_instant();
        if self.fault.is_instant() {
            // This comes before the reply, because the next step may start the fault again.
            self.finish();
        }
        match (step, begun) {
            (Some(step), begun) => drop(step.send(begun.map_err(Failure::of_step))),
            (None, Err(failure)) => self.report_to_nemesis(&fault, failure),
            (None, Ok(())) => {}
        }

        if holds {
            self.hold(until).await;
        }
        advance(&self.phase, Phase::Ending);
        self.restore().await;
        self.finish();
    }

    async fn begin(&mut self, nodes: &[String]) -> Result<(), Failure> {
        for node in nodes {
            let result = self.attempt_on(node, self.attempt).await;
            if matches!(result, Err(Failure::Command(NoAnswer::Failed(_)))) {
                self.in_doubt = Some(node.clone());
            }
            result?;
            self.struck.push(node.clone());
            self.injector.session.faults.hit(self.key, node);
            self.injector.session.shared.touch();
        }
        Ok(())
    }

    /// Other faults can make any command fail, so a failure is only noted. The verdict asks whether it has ever succeeded.
    fn report_to_nemesis(&self, fault: &Fault, failure: Failure) {
        let session = &self.injector.session;
        match failure {
            Failure::NotRun(why) => session.faults.miss(fault, why),
            Failure::Command(NoAnswer::Broken(why)) => {
                session.find(Finding::new(Outcome::Invalid, self.subject(), why));
            }
            Failure::Command(NoAnswer::Failed(why)) => {
                let text = format!("the {} has failed, and may have had an effect: {why}", self.subject());
                session.note(RemarkKind::FailedFault { name: self.fault.name.clone(), why }.saying(text));
            }
        }
    }

    async fn hold(&self, until: Option<Instant>) {
        advance(&self.phase, Phase::Holding);
        let is_due = async {
            match until {
                Some(until) => sleep_until(until).await,
                None => pending().await,
            }
        };
        let mut phase = self.phase.subscribe();
        tokio::select! {
            biased;
            _ = phase.wait_for(|it| *it == Phase::Ending) => {}
            () = is_due => {}
        }
    }

    async fn restore(&self) {
        if self.fault.undo.is_some() {
            for node in self.struck.iter().chain(&self.in_doubt) {
                if let Err(failure) = self.undo(node).await {
                    self.report_undo(node, failure);
                }
            }
        }

        let session = &self.injector.session;
        for (node, afterwards) in self.injector.commands.release(self.attempt.index) {
            if afterwards == Afterwards::Starts
                && let Err(error) = self.injector.start_after_fault(&[&node]).await
            {
                session.find(Finding::new(Outcome::Invalid, self.subject(), error.message));
            }
        }
    }

    /// Repeats `undo` until it succeeds. Its time runs only once other faults have ended, or will no longer be waited for.
    async fn undo(&self, node: &str) -> Result<(), Failure> {
        let mut since = Instant::now();
        loop {
            let is_excused = self.meets_other_faults() && !*self.injector.over.borrow();
            let result = self.attempt_on(node, FaultAttempt { is_undo: true, ..self.attempt }).await;
            if is_excused {
                since = Instant::now();
            }
            let is_final = matches!(result, Ok(()) | Err(Failure::Command(NoAnswer::Broken(_))));
            if is_final || since.elapsed() >= self.fault.undo_within() {
                return result;
            }
            sleep(AGAIN_AFTER).await;
        }
    }

    /// The run fails only if nothing but the service can have kept `undo` from succeeding.
    fn report_undo(&self, node: &str, failure: Failure) {
        let session = &self.injector.session;
        let is_refused = matches!(failure, Failure::Command(NoAnswer::Failed(_)));
        let why = failure.of_step().message;
        if self.in_doubt.as_deref() == Some(node) {
            return session
                .note(format!("the `undo` of the {} has failed, as its command had: {why}", self.subject()));
        }

        let mut others =
            session.scenario.nodes.iter().filter(|it| !self.injector.commands.will_start(&it.name));
        let is_calm =
            !self.meets_other_faults() && others.all(|it| session.cluster.unpaused(&it.name).is_ok());
        let outcome = if is_refused && is_calm { Outcome::Fail } else { Outcome::Invalid };
        let found = Finding::new(outcome, self.subject(), "its `undo` has not succeeded");
        session.find(Finding { values: Some(why), kind: Kind::FailedUndo, ..found });
    }

    async fn attempt_on(&self, node: &str, attempt: FaultAttempt) -> Result<(), Failure> {
        let session = &self.injector.session;
        let command = NodeCommand::RunFault(attempt);
        let reply: Result<(), NoAnswer> = if self.fault.is_down {
            // A node that is down already stays so until the step or fault that has ended it starts it again.
            if session.kill(node).await.is_ok() {
                self.injector.commands.decide(node, Afterwards::Starts);
            }
            let reply = session.cluster.ask_while_down(node, command).await;
            session.keep_output(attempt.command_of(), node);
            reply.map_err(|error| Failure::NotRun(error.message))?
        } else {
            let not_run =
                |error| Failure::NotRun(format!("{error}; only a fault with `down = true` reaches it then"));
            session.cluster.unpaused(node).map_err(not_run)?;
            let reply = session.run_on(node, attempt.command_of(), command, attempt.within).await;
            reply.map_err(|error| Failure::Command(NoAnswer::Failed(error.message)))?
        };
        reply.map_err(|why| Failure::Command(why.reworded(|why| format!("on `{node}`, {why}"))))
    }

    fn meets_other_faults(&self) -> bool {
        self.injector.session.faults.active_keys(|_| true) != [self.key]
    }

    fn finish(&self) {
        self.injector.mark_ended(self.key);
        self.injector.session.shared.touch();
        advance(&self.phase, Phase::Over);
    }

    fn subject(&self) -> Subject {
        Subject::Fault { name: Some(self.fault.name.clone()) }
    }
}

impl Failure {
    fn of_step(self) -> StepError {
        match self {
            Self::NotRun(why) | Self::Command(NoAnswer::Failed(why)) => why.into(),
            Self::Command(NoAnswer::Broken(why)) => StepError { outcome: Outcome::Invalid, ..why.into() },
        }
    }
}

fn advance(phase: &watch::Sender<Phase>, to: Phase) {
    phase.send_modify(|phase| *phase = to.max(*phase));
}
