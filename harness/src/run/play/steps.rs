//! Does steps. What each does, and when it is done, is documented at [`Action`].

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use regatta::Pid;
use regatta_node::world::{Cause, NodeCommand, NodeError, NodeHandle};
use regatta_scenario::Words;
use regatta_scenario::document::finding::Kind;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{
    Action, Actor, Address, AttachList, AttachQuery, ConfirmResult, Dial, Heal, ScopedName, Step,
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::attach;
use super::runner::ScenarioRunner;
use super::upgrade::upgrade;
use crate::run::inject::WRITE_WITHIN;
use crate::run::observe::Unmet;
use crate::run::session::shutdown::stop;
use crate::run::session::{FaultOrigin, Session, StepError, StepOutcome};

/// A step that is done: its outcome and its reply.
pub(super) type Done = (StepOutcome, Value);
pub(super) const OK: Done = (StepOutcome::Ok, Value::Null);

/// How often something is checked that has no event.
const POLL_EVERY: Duration = Duration::from_millis(5);
/// Checks in a row that must find the cluster idle for a `barrier`.
const IDLE_CHECKS: u32 = 3;

impl ScenarioRunner {
    /// Does a step.
    pub(super) async fn step(self: &Arc<Self>, index: usize, step: &Step) -> Result<Done, StepError> {
        match &step.action {
            // These have no deadline, or their own.
            Action::Sleep(duration) => sleep(*duration).await,
            Action::Load(loads) => self.run_loads(loads).await?,
            Action::Stop(nodes) => {
                let nodes = self.session.targets(nodes)?;
                stop(&self.session, &nodes, step.within).await?;
                self.session.record_ended(index, &nodes);
            }
            Action::Upgrade { nodes, to } => {
                let nodes = upgrade(&self.session, nodes, *to, step.within).await?;
                self.session.record_ended(index, &nodes);
                return Ok((StepOutcome::Ok, json!(nodes)));
            }
            Action::Await { condition, hold } => {
                let holds = self.monitor.wait_for(condition, *hold, step.within).await;
                if let Some(undecided) = self.monitor.undecided(condition) {
                    let message = format!("`{}` is {undecided}", condition.source().trim());
                    return Err(StepError { outcome: Outcome::Invalid, ..message.into() });
                }
                holds.map_err(|unmet| {
                    let values = match unmet {
                        Unmet::Late(values) => values,
                        Unmet::TooCostly(error) => return error.into(),
                    };
                    let source = condition.source().trim();
                    let kind = Kind::Await { has_hold: hold.is_some(), source: source.to_owned() };
                    let hold = hold.map(|hold| format!(" for {} without a break", seconds(hold)));
                    let (hold, within) = (hold.unwrap_or_default(), seconds(step.within));
                    let message = format!("still not true{hold} after {within}: {source}");
                    StepError { values: Some(values), ..StepError::of_kind(kind, message) }
                })?;
            }
            Action::Snapshot(view) => {
                let id = step.id.clone().unwrap_or_else(|| format!("step-{}", index + 1));
                if let Some(found) = self.monitor.snapshot(&id, *view) {
                    let Finding { message, values, outcome, kind, .. } = found;
                    return Err(StepError { values, outcome, ..StepError::of_kind(kind, message) });
                }
            }
            Action::Attach { to, query: AttachQuery::Run(line), expect, .. } => {
                return Ok((
                    StepOutcome::Ok,
                    attach::run(attach::console(&self.session, to), line, expect, step.within).await?,
                ));
            }
            Action::Run(run) => {
                return Ok((StepOutcome::Ok, self.run_command(index, run, step.within).await?));
            }
            action => {
                let done = timeout(step.within, self.act(index, action, step.within)).await;
                return done.unwrap_or_else(|_| {
                    self.injector.give_up(FaultOrigin::Step(index));
                    Err(self.late(step))
                });
            }
        }
        Ok(OK)
    }

    async fn act(&self, index: usize, action: &Action, within: Duration) -> Result<Done, StepError> {
        let (session, cluster) = (&self.session, &self.session.cluster);
        match action {
            Action::Start(nodes) => {
                for node in nodes {
                    self.injector.free_for_start(node).await;
                }
                cluster.start_all(nodes.iter().map(String::as_str)).await?;
            }
            Action::Kill(nodes) => {
                for node in session.targets(nodes)? {
                    session.kill_in_step(index, &node).await?;
                }
            }
            Action::Restart(nodes) => {
                for node in session.targets(nodes)? {
                    self.injector.free_for_start(&node).await;
                    if cluster.is_running(&node) {
                        session.kill_in_step(index, &node).await?;
                    }
                    cluster.start(&node).await?;
                }
            }
            Action::Pause(nodes) => {
                for node in session.targets(nodes)? {
                    self.injector.pause_in_step(&node).await?;
                }
            }
            Action::Resume(nodes) => {
                for node in session.targets(nodes)? {
                    self.injector.resume_in_step(&node).await?;
                }
            }
            Action::Suspend { process, suspended } => {
                self.command(process, |pid| NodeCommand::Suspend { pid, suspended: *suspended }).await?;
            }
            Action::Fault(fault) => {
                let origin = FaultOrigin::Step(index);
                let due = self.injector.when_due(fault, origin, WRITE_WITHIN).await?;
                self.injector.start(&due.fault, origin).await?;
            }
            Action::Heal(Heal::All) => self.injector.heal_all().await?,
            Action::Heal(Heal::Ids(ids)) => self.injector.heal(ids).await?,
            Action::Connect(dials) => return self.dial(dials).await,
            Action::Spawn(spawn) => return self.spawn_process(spawn, within).await,
            Action::Send { from, to, count, payload, senders } => {
                self.send(from, to, *count, *payload, *senders).await?;
            }
            Action::Call { from, to, payload, expect } => {
                return self.call(from, to, *payload, *expect, within).await;
            }
            Action::Act { process, with } => self.hand_over(process, with).await?,
            Action::Register { process, name } => {
                self.command(process, |pid| NodeCommand::Register { pid, name: name.clone() }).await?;
            }
            Action::Unregister { process, name } => {
                self.command(process, |pid| NodeCommand::Unregister { pid, name: name.clone() }).await?;
            }
            Action::Join { process, group } => {
                self.command(process, |pid| NodeCommand::Join { pid, group: group.clone() }).await?;
            }
            Action::Leave { process, group } => {
                self.command(process, |pid| NodeCommand::Leave { pid, group: group.clone() }).await?;
            }
            Action::Confirm { process, name, expect } => {
                // A refusal comes at the deadline, and the step has to wait longer.
                let deadline = if *expect == ConfirmResult::Refused { within / 2 } else { within };
                let confirm = |pid| NodeCommand::Confirm { pid, name: name.clone(), deadline };
                return compare(*expect, self.command(process, confirm).await);
            }
            Action::Link { from, to } => {
                let (node, pid, target) = self.pair(from, to).await?;
                node.ask::<()>(NodeCommand::Link { pid, target }).await?;
            }
            Action::Monitor { from, to } => {
                let (node, pid, target) = self.pair(from, to).await?;
                node.ask::<()>(NodeCommand::Monitor { pid, target }).await?;
            }
            Action::Exit { from, to, reason } => self.exit(from.as_ref(), to, reason).await?,
            Action::Attach { from, to, query: AttachQuery::List(list), expect } => {
                return self.list(from.as_deref(), to, *list, expect).await;
            }
            Action::Barrier => self.barrier().await,
            Action::Rotate(nodes) => {
                for node in nodes {
                    self.injector.rotate_in_step(node).await?;
                }
            }
            Action::Revoke(nodes) => {
                for node in nodes {
                    self.injector.revoke_in_step(node).await?;
                }
            }
            Action::Sleep(_)
            | Action::Load(_)
            | Action::Stop(_)
            | Action::Upgrade { .. }
            | Action::Await { .. }
            | Action::Snapshot(_)
            | Action::Run(_)
            | Action::Attach { .. } => {
                unreachable!("done by `step`")
            }
        }
        Ok(OK)
    }

    /// The error of a step that is given up.
    fn late(&self, step: &Step) -> StepError {
        let has_probes = self.session.scenario.programs().any(|(_, program)| program.ready.is_some());
        let awaits_programs = has_probes && matches!(step.action, Action::Start(_) | Action::Restart(_));
        let mut message = format!("not done after {}", seconds(step.within));
        if awaits_programs {
            message += "\nthe step also waits while a program is not ready; raise or remove its `within`";
        }
        StepError::of_kind(Kind::LateStep { awaits_programs }, message)
    }

    /// Sends a command to the node of a process.
    async fn command(
        &self,
        process: &str,
        command: impl FnOnce(Pid) -> NodeCommand,
    ) -> Result<Value, NodeError> {
        let (node, pid) = self.process(process)?;
        node.ask(command(pid)).await
    }

    async fn dial(&self, dials: &[Dial]) -> Result<Done, StepError> {
        let cluster = &self.session.cluster;
        // All dials start before the first one ends.
        let dialed: Result<Vec<_>, NodeError> = dials
            .iter()
            .map(|dial| {
                let addr = cluster.node(&dial.to)?.addr;
                Ok(cluster.node(&dial.from)?.ask(NodeCommand::Dial { addr }))
            })
            .collect();
        let mut outcome = StepOutcome::Ok;
        for (dial, dialed) in dials.iter().zip(join_all(dialed?).await) {
            let what = format!("the dial from `{}` to `{}`", dial.from, dial.to);
            let done = compare(dial.expect, dialed).map_err(|error| format!("{what}: {}", error.message))?;
            outcome = if done == OK { outcome } else { done.0 };
        }
        Ok((outcome, Value::Null))
    }

    async fn exit(&self, from: Option<&Actor>, to: &Address, reason: &str) -> Result<(), StepError> {
        let cluster = &self.session.cluster;
        let (node, from) = if let Some(from) = from {
            self.actor(from)?
        } else {
            // The control process on the target's own node.
            let any = cluster.nodes().into_iter().next().ok_or("no node runs")?;
            let target = self.look_up(&any.name, to).await?;
            let gone = || format!("{} is gone: its node does not run", describe(to));
            let node = cluster.node_of(target).ok_or_else(gone)?;
            let control_pid = node.control_pid;
            (node, control_pid)
        };
        let target = self.look_up(&node.name, to).await?;
        let command = NodeCommand::Exit { from, target, reason: reason.to_owned() };
        if node.ask::<bool>(command).await? {
            Ok(())
        } else {
            Err(format!("{} is gone already", describe(to)).into())
        }
    }

    async fn list(
        &self,
        from: Option<&str>,
        to: &str,
        list: AttachList,
        expect: &[String],
    ) -> Result<Done, StepError> {
        let Session { scenario, cluster, .. } = &*self.session;
        let trust = |name: &str| scenario.node(name).map(|node| node.trust.clone());
        let from = match from {
            Some(from) => cluster.node(from)?,
            None => {
                let peer = |node: &NodeHandle| node.name != to && trust(&node.name) == trust(to);
                cluster.nodes().into_iter().find(peer).ok_or_else(|| {
                    let none = "no other node with the same trust runs that could attach";
                    format!("{none} to `{to}`; name one with `from`")
                })?
            }
        };
        loop {
            let command = NodeCommand::List { node: to.to_owned(), list };
            let texts: Vec<String> = from.ask(command).await?;
            if expect.iter().all(|text| texts.contains(text)) {
                let shown: Vec<_> = texts.into_iter().filter(|text| !text.is_empty()).collect();
                return Ok((StepOutcome::Ok, json!(shown)));
            }
            sleep(POLL_EVERY).await;
        }
    }

    /// Waits until several checks in a row find all mailboxes and connection queues empty.
    async fn barrier(&self) {
        let (mut idle, mut before) = (0, None);
        while idle < IDLE_CHECKS {
            let received = Some(self.session.shared.tallies.total());
            let nodes = self.session.cluster.nodes();
            let replies = join_all(nodes.iter().map(|node| node.ask::<bool>(NodeCommand::IsIdle))).await;
            let is_idle = received == before && !replies.iter().any(|reply| matches!(reply, Ok(false)));
            idle = if is_idle { idle + 1 } else { 0 };
            before = received;
            sleep(POLL_EVERY).await;
        }
    }

    /// A process of the scenario, with its node.
    pub(super) fn process(&self, label: &str) -> Result<(NodeHandle, Pid), NodeError> {
        let pid = self.session.shared.registry.pid(label);
        let pid = pid.ok_or_else(|| NodeError::new(format!("there is no process `{label}`")))?;
        let node = self.session.cluster.node_of(pid);
        let gone = || NodeError::new(format!("process `{label}` is gone: its node does not run"));
        Ok((node.ok_or_else(gone)?, pid))
    }

    /// The process that acts, with its node.
    pub(super) fn actor(&self, actor: &Actor) -> Result<(NodeHandle, Pid), NodeError> {
        match actor {
            Actor::Node(name) => {
                let node = self.session.cluster.node(name)?;
                let control_pid = node.control_pid;
                Ok((node, control_pid))
            }
            Actor::Process(label) => self.process(label),
        }
    }

    /// The process that acts with its node, and the process that `to` stands for.
    async fn pair(&self, from: &Actor, to: &Address) -> Result<(NodeHandle, Pid, Pid), NodeError> {
        let (node, pid) = self.actor(from)?;
        let target = self.look_up(&node.name, to).await?;
        Ok((node, pid, target))
    }

    /// The process that an address stands for, as `node` knows it.
    pub(super) async fn look_up(&self, node: &str, to: &Address) -> Result<Pid, NodeError> {
        let found = match to {
            Address::Label(label) => self.session.shared.registry.pid(label),
            Address::Global(name) => self.whereis(node, ScopedName::Global(name.clone())).await,
            Address::Local { name, node } => self.whereis(node, ScopedName::Local(name.clone())).await,
        };
        found.ok_or_else(|| {
            let is_running = |node: &String| self.session.cluster.is_running(node);
            let is_away = matches!(to, Address::Local { node, .. } if !is_running(node));
            let cause = if is_away { Cause::NoConnection } else { Cause::NoProc };
            NodeError::with_cause(cause, format!("{} is nowhere, as `{node}` sees it", describe(to)))
        })
    }

    async fn whereis(&self, node: &str, name: ScopedName) -> Option<Pid> {
        let node = self.session.cluster.node(node).ok()?;
        node.ask(NodeCommand::Whereis(name)).await.ok()?
    }
}

/// Compares how an operation of a node ended with how the step expects it to end. The first word that the step can
/// expect stands for success.
pub(super) fn compare<E: Words>(expect: E, ended: Result<Value, NodeError>) -> Result<Done, StepError> {
    let (expected, expects_success) = (expect.name(), expect.name() == E::ALL[0].name());
    match ended {
        Ok(reply) if expects_success => Ok((StepOutcome::Ok, reply)),
        Ok(_) => Err(format!("it succeeded, where `{expected}` was expected").into()),
        Err(error) if error.cause.name() == expected => {
            Ok((StepOutcome::Expected(error.cause), error.message.into()))
        }
        Err(error) if expects_success => Err(error.into()),
        Err(error) => {
            let ended = error.cause.name();
            Err(format!("it ended with `{ended}`, where `{expected}` was expected: {error}").into())
        }
    }
}

/// An address as messages show it.
fn describe(address: &Address) -> String {
    match address {
        Address::Global(name) => format!("global name `{name}`"),
        Address::Label(label) => format!("process `{label}`"),
        Address::Local { name, node } => format!("`{name}` on `{node}`"),
    }
}

fn seconds(duration: Duration) -> String {
    format!("{} s", duration.as_secs_f64())
}
