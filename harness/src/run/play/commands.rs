//! Runs the commands of a file on its nodes: those of steps, and those that are expectations.

use std::time::Duration;

use futures_util::future::join_all;
use regatta_node::world::{CommandFiles, CommandOf, NoAnswer, NodeCommand};
use regatta_scenario::document::Finding;
use regatta_scenario::model::{JEPSEN, Rule, RunCommand};
use serde_json::Value;
use tokio::time::timeout;

use super::runner::ScenarioRunner;
use crate::run::session::{Gap, Part, StepError};
use crate::run::verdict::{collect_history, command};

/// How long a client may take to end before the commands run. That is the default of the step `stop`.
const CLIENTS_END_WITHIN: Duration = Duration::from_secs(10);

impl ScenarioRunner {
    /// Does the step `run`, and returns the last output. Each node has `within` for it.
    pub(super) async fn run_command(
        &self,
        step: usize,
        run: &RunCommand,
        within: Duration,
    ) -> Result<Value, StepError> {
        let mut output = Value::Null;
        for node in self.session.targets(&run.on)? {
            let request = NodeCommand::Run { step, within };
            output = self.session.run_on(&node, CommandOf::Step(step), request, within).await?;
        }
        Ok(output)
    }

    /// Runs the commands that are expectations, in order, and keeps their results for the verdict.
    pub(super) async fn run_expected_commands(&self) {
        let session = &self.session;
        let commands =
            session.scenario.expectations.iter().enumerate().filter_map(|(index, it)| match &it.rule {
                Rule::Command { run, within } => Some((index, &it.id, run, *within)),
                _ => None,
            });
        let commands: Vec<_> = commands.collect();
        let Some((first, ..)) = commands.first() else { return };

        // A command cannot run on a node that is still down. After the timeout, it says so itself.
        let _still_held = timeout(session.scenario.timeout, self.injector.outlast_holds()).await;
        session.results.lock().clients_stopped = Some(session.points.now());
        self.end_clients(Part::Expectation(*first)).await;
        for (index, id, run, within) in commands {
            let result = self.run_expected(index, run, within).await;
            let mut results = session.results.lock();
            results.audit_failed = results.audit_failed.or(result.is_err().then(|| session.points.now()));
            results.commands.insert(id.clone(), result);
        }
    }

    /// The state that a command examines must not change under it, and must agree with the history.
    async fn end_clients(&self, audit: Part) {
        let within = CLIENTS_END_WITHIN * self.session.cluster.context().settings.time_factor;
        let ended = self.unpaused_nodes().map(async |node| {
            if timeout(within, node.ask::<()>(NodeCommand::EndClients)).await.is_err() {
                let late = format!(
                    "a client on `{}` still ran {} s after its `stop_signal`",
                    node.name,
                    within.as_secs()
                );
                let why = format!(
                    "{late}, so the command may have met its operations; let the client end at that signal"
                );
                self.session.lack(Gap::no_evidence(audit.clone(), why));
            }
        });
        join_all(ended).await;
    }

    async fn run_expected(&self, index: usize, run: &RunCommand, within: Duration) -> Result<(), Finding> {
        let not_run = |error: StepError| command::unjudged(&error.message);
        if run.reads_history() {
            self.write_history().map_err(not_run)?;
        }
        if run.counted_requests().next().is_some() {
            let totals = self.session.results.lock().request_totals.clone();
            let written =
                CommandFiles::open(&self.session.shared).and_then(|files| files.write_totals(&totals));
            written.map_err(|error| {
                command::unjudged(&format!("the counts of requests cannot be written: {error}"))
            })?;
        }

        command::judge_nodes_down(&self.session, index, &run.on);
        let of = CommandOf::Expectation(index);
        for node in self.session.targets(&run.on).map_err(not_run)? {
            let request = NodeCommand::RunExpected { expectation: index, within };
            let answer: Result<String, NoAnswer> =
                self.session.run_on(&node, of, request, within).await.map_err(not_run)?;
            let errors =
                answer.map_err(|why| command::failed(&self.session, &node, &of.file_name(&node), why))?;
            command::judge_errors(&self.session, index, &errors);
        }
        Ok(())
    }

    /// Writes the file for which `{{history}}` stands, and keeps it for the folder.
    fn write_history(&self) -> Result<(), StepError> {
        let session = &self.session;
        let history = collect_history(session, session.points.now());
        let history =
            history.of_clients().ok_or("the history is too long to keep; let the clients do less")?;
        let checker = session.options.behaviours.linearizability.get(JEPSEN);
        let text = checker.ok_or("the suite has replaced the checker `jepsen`")?.export(history)?;

        let written =
            CommandFiles::open(&session.shared).and_then(|files| std::fs::write(files.history(), &text));
        written.map_err(|error| format!("the history cannot be written: {error}"))?;
        session.results.lock().files.insert(format!("history-{JEPSEN}.edn"), text);
        Ok(())
    }
}
