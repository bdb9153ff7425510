//! Starts processes, and acts for those of this node.

use std::fmt::Display;
use std::time::Duration;

use regatta::cluster::SpawnError;
use regatta::{ExitReason, Pid, Reference, SendError, SpawnRemote};
use regatta_scenario::model::{Action, CommandLine, Piece, Rule, ScopedName, Spawn, Template};
use tokio::sync::oneshot;

use super::dispatch::Agent;
use crate::behaviour::message::{self, Kind};
use crate::behaviour::{Setup, SpawnArgs};
use crate::history::EventKind;
use crate::program::{CommandOf, NoAnswer, Typed, run_command, run_typed};
use crate::world::error::{Cause, NodeError};

impl Agent {
    /// Starts a process of the scenario, with its names and its group.
    pub(super) async fn start(&self, process: usize) -> Result<(), NodeError> {
        let process = &self.context.scenario.processes[process];
        let failed = |error: &dyn Display| {
            NodeError::new(format!("process `{}` did not start: {error}", process.label))
        };
        if process.program.as_ref().is_some_and(|program| program.runs_once) && self.setup.starts_before > 0 {
            return Ok(());
        }

        let runtime = self.node.runtime();
        let setup = self.setup_of(&process.label, process.args.as_ref());
        let setup = Setup { mailbox: process.mailbox, ..setup };
        let pid = if let Some(program) = &process.program {
            let started = Box::pin(self.programs.start(program.clone(), runtime, setup)).await;
            started.map_err(|why| NodeError { cause: Cause::Refused, ..failed(&why) })?
        } else {
            let pid = self.context.behaviours.start(&process.behaviour, runtime, setup);
            pid.ok_or_else(|| failed(&format!("there is no behaviour `{}`", process.behaviour)))?
        };
        let local = process.name.clone().map(ScopedName::Local);
        for name in local.into_iter().chain(process.global.clone().map(ScopedName::Global)) {
            self.register(pid, &name).map_err(|error| failed(&error))?;
        }
        if let Some(group) = &process.group {
            runtime.join_group(group, pid).map_err(|error| failed(&error))?;
        }
        Ok(())
    }

    /// Runs the command of a step, and returns its output.
    pub(super) async fn run_command(&self, step: usize, within: Duration) -> Result<String, NodeError> {
        let Some(Action::Run(run)) = self.context.scenario.steps.get(step).map(|step| &step.action) else {
            return Err(NodeError::new("the step has no command"));
        };
        let output = run_command(run, CommandOf::Step(step), within, &self.setup).await.map(|it| it.text);
        output.map_err(|why| NodeError::new(format!("on `{}`, {why}", self.setup.node)))
    }

    /// Runs the command of an expectation.
    pub(super) async fn run_expected(&self, index: usize, within: Duration) -> Result<String, NoAnswer> {
        let Some(Rule::Command { run, .. }) =
            self.context.scenario.expectations.get(index).map(|it| &it.rule)
        else {
            return Err(NoAnswer::Broken("the expectation has no command".to_owned()));
        };
        run_command(run, CommandOf::Expectation(index), within, &self.setup).await.map(|it| it.errors)
    }

    /// Runs a command with the variables of the node's first program, so that a client finds its server.
    pub(super) async fn run_typed(&self, arguments: Vec<String>, within: Duration) -> Result<Typed, String> {
        let first = self.context.scenario.programs().find(|(process, _)| process.on == self.setup.node);
        let env = first.map(|(_, program)| program.command.env.clone()).unwrap_or_default();
        let arguments = arguments.into_iter().map(|word| Template(vec![Piece::Text(word)])).collect();
        run_typed(&CommandLine { arguments, env }, within, &self.setup).await
    }

    /// Starts a process from a factory.
    pub(super) async fn spawn(&self, caller: Pid, spawn: Spawn, within: Duration) -> Result<Pid, NodeError> {
        let is_behaviour = self.context.behaviours.has(&spawn.factory);
        if spawn.on == self.setup.node && is_behaviour {
            return self.spawn_here(caller, &spawn);
        }
        let args = match spawn.args {
            args if is_behaviour => {
                serde_json::to_vec(&SpawnArgs { label: spawn.label, args: args.unwrap_or_default() })
            }
            Some(args) => serde_json::to_vec(&args),
            None => Ok(Vec::new()),
        };
        let args = args.map_err(NodeError::new)?;
        let options = SpawnRemote {
            link: spawn.link,
            monitor: spawn.monitor,
            bound: false,
            register: spawn.global,
            deadline: Some(within),
        };
        let node = self.node.clone();
        let spawned = async move { node.spawn_remote_with(&spawn.on, &spawn.factory, args, options).await };
        let child = self.run_in(caller, spawned).await?.map_err(|error| {
            let cause = match &error {
                SpawnError::NotSent(SendError::NoConnection) | SpawnError::ConnectionLost => {
                    Cause::NoConnection
                }
                error if error.may_have_happened() => Cause::Timeout,
                _ => Cause::Refused,
            };
            NodeError::with_cause(cause, error)
        })?;
        if let Some(monitor) = child.monitor {
            self.record_monitor(caller, child.pid, monitor);
        }
        Ok(child.pid)
    }

    /// Starts a process on the caller's own node. Unlike a remote spawn, this also works for a caller that runs no jobs.
    fn spawn_here(&self, caller: Pid, spawn: &Spawn) -> Result<Pid, NodeError> {
        let runtime = self.node.runtime();
        let setup = self.setup_of(&spawn.label, spawn.args.as_ref());
        let child = self.context.behaviours.start(&spawn.factory, runtime, setup).ok_or_else(|| {
            let message = format!("node `{}` knows no factory `{}`", spawn.on, spawn.factory);
            NodeError::with_cause(Cause::Refused, message)
        })?;
        let named = spawn.global.as_ref().map_or(Ok(()), |name| self.node.try_register_global(name, child));
        let error = match named {
            Ok(())
                if (!spawn.link || runtime.link(caller, child))
                    && (!spawn.monitor || self.monitor(caller, child)) =>
            {
                return Ok(child);
            }
            Ok(()) => self.wrong_state(caller, "is gone"),
            Err(error) => NodeError::with_cause(Cause::Refused, error),
        };
        runtime.exit(child, ExitReason::Killed);
        Err(error)
    }

    /// Puts a request into the mailbox of a process of this node. The control process gets its reply.
    pub(super) fn act(&self, pid: Pid, body: &str) -> Result<(), NodeError> {
        let shared = &self.context.shared;
        let request = message::write(Kind::Request, self.control_pid, shared.next_number(), body.as_bytes());
        self.node.runtime().try_send(pid, request.clone()).map_err(|error| match error {
            SendError::MailboxFull => NodeError::with_cause(Cause::Refused, error),
            _ => NodeError::new(error),
        })?;
        shared.record_sent(&request, pid);
        Ok(())
    }

    /// Lets a process of this node monitor another. Returns whether it is alive.
    pub(super) fn monitor(&self, watcher: Pid, process: Pid) -> bool {
        let monitor = self.node.runtime().monitor(watcher, process);
        if let Some(monitor) = monitor {
            self.record_monitor(watcher, process, monitor);
        }
        monitor.is_some()
    }

    fn record_monitor(&self, watcher: Pid, process: Pid, monitor: Reference) {
        let monitor = monitor.raw();
        self.context.shared.recorder.record(EventKind::Monitored { watcher, process, monitor });
    }

    /// Sends an exit signal from a process of this node. Returns whether the target was there.
    pub(super) async fn exit(&self, from: Pid, target: Pid, reason: &str) -> Result<bool, NodeError> {
        let reason = match reason {
            "normal" => ExitReason::Normal,
            "kill" => ExitReason::Killed,
            "shutdown" => ExitReason::Shutdown,
            other => ExitReason::custom(other),
        };
        let runtime = self.node.runtime().clone();
        self.run_in(from, async move { runtime.exit(target, reason) }).await
    }

    /// Runs something in a process of this node, so that it is subject to that process's signal order, links
    /// and monitors.
    pub(super) async fn run_in<T: Send + 'static>(
        &self,
        pid: Pid,
        run: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, NodeError> {
        let (done, result) = oneshot::channel();
        let job = Box::pin(async move {
            let _unwanted = done.send(run.await);
        });
        if !self.context.shared.run_in(self.node.runtime(), pid, job) {
            return Err(self.wrong_state(pid, "is gone"));
        }
        result.await.map_err(|_| self.wrong_state(pid, "is gone"))
    }
}
