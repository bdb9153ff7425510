//! The steps `send`, `call`, `act` and `spawn`.

use std::time::Duration;

use regatta::Pid;
use regatta_node::world::{Cause, NodeCommand, SendCommand};
use regatta_scenario::model::{Actor, Address, CallResult, ScopedName, Spawn, SpawnResult};
use regatta_text::name_text;
use serde_json::Value;

use super::runner::ScenarioRunner;
use super::steps::{Done, compare};
use crate::run::session::{Gap, StepError};

impl ScenarioRunner {
    pub(super) async fn send(
        &self,
        from: &Actor,
        to: &Address,
        count: u64,
        payload: u64,
        senders: u64,
    ) -> Result<(), StepError> {
        let (node, actor) = self.actor(from)?;
        let target = self.look_up(&node.name, to).await?;
        let (from, first) = match from {
            Actor::Process(_) => {
                let mut sequences = self.sequences.lock();
                let next = sequences.entry((actor, target)).or_default();
                (Some(actor), std::mem::replace(next, *next + count))
            }
            Actor::Node(_) => (None, 0),
        };
        let command = SendCommand { from, senders, target, route: to.clone(), first, count, payload };
        Ok(node.ask::<()>(NodeCommand::Send(command)).await?)
    }

    pub(super) async fn call(
        &self,
        from: &Actor,
        to: &Address,
        payload: u64,
        expect: CallResult,
        within: Duration,
    ) -> Result<Done, StepError> {
        let (node, _) = self.actor(from)?;
        // A timeout comes at the deadline, and the step has to wait longer.
        let deadline = if expect == CallResult::Timeout { within / 2 } else { within };
        let called = match self.look_up(&node.name, to).await {
            Ok(target) => tokio::select! {
                biased;
                reply = node.ask(NodeCommand::Call { target, route: to.clone(), payload, deadline }) => reply,
                () = self.is_ignored_by(target), if expect == CallResult::Reply => return Err(TYPED_SERVER.to_owned().into()),
            },
            Err(error) => Err(error),
        };
        compare(expect, called)
    }

    /// Completes if the process turns out to be a typed server, which has dropped the request.
    async fn is_ignored_by(&self, process: Pid) {
        let cluster = &self.session.cluster;
        // An earlier build does not know the question.
        while !self.session.scenario.uses_previous_build() {
            tokio::time::sleep(ASK_EVERY).await;
            let node = cluster.node_of(process).and_then(|node| cluster.unpaused(&node.name).ok());
            if let Some(node) = node
                && matches!(node.ask(NodeCommand::IgnoresMessages { process }).await, Ok(true))
            {
                return;
            }
        }
        std::future::pending::<()>().await;
    }

    /// The step `act`. It fails only if the mailbox refuses the request, so that faults may strike at any moment around it.
    pub(super) async fn hand_over(&self, process: &str, with: &Value) -> Result<(), StepError> {
        let handed = async {
            let (node, pid) = self.process(process)?;
            let is_paused = self.session.cluster.paused().contains(&node.name);
            let handed = node.ask::<()>(NodeCommand::Act { pid, body: with.to_string() });
            if is_paused { Ok(()) } else { handed.await }
        };

        let Err(error) = handed.await else { return Ok(()) };
        if matches!(error.cause, Cause::Refused) {
            return Err(format!("process `{process}` did not get the request: {error}").into());
        }
        tracing::info!(%error, "an `act` step did nothing");
        let process = name_text(process);
        let why = format!("an `act` step did nothing, because process `{process}` did not run");
        // Under a nemesis, that is a matter of chance.
        if self.session.scenario.nemeses.is_empty() {
            self.session.lack(Gap::no_evidence(self.session.current_step(), why));
        } else {
            self.session.note(why);
        }
        Ok(())
    }

    pub(super) async fn spawn_process(&self, spawn: &Spawn, within: Duration) -> Result<Done, StepError> {
        let (node, caller) = self.actor(&spawn.from)?;
        let there = self.session.cluster.node(&spawn.on)?;
        let within = if spawn.expect == SpawnResult::Timeout { within / 2 } else { within };
        let command = NodeCommand::Spawn { caller, spawn: spawn.clone(), within };
        let spawned = node.ask::<Pid>(command).await;
        if let Ok(pid) = spawned
            && spawn.expect == SpawnResult::Ok
        {
            // The child's node may report the label only after the next step needs it.
            self.session.shared.registry.set_label(&spawn.label, pid, false);
            if let Some(name) = &spawn.name {
                let name = ScopedName::Local(name.clone());
                there.ask::<()>(NodeCommand::Register { pid, name }).await?;
            }
        }
        compare(spawn.expect, spawned.map(|_| Value::Null))
    }
}

const ASK_EVERY: Duration = Duration::from_millis(250);
const TYPED_SERVER: &str = "the process is a typed server, which cannot read the request of this step; call it with \
                            `attach = { to = NODE, run = \"call NAME --request JSON\" }`, or add it with `add_server_proxy`";
