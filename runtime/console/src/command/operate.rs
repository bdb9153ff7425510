//! The commands that change something.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use regatta::attach::{Action, JsonCall, Operate, Operated};
use regatta_text::units::duration_at_most;

use crate::inquiry::{Inquiry, Result};
use crate::json::Json;
use crate::payload;
use crate::response::{Failure, Response};
use crate::table::Value::{Bytes, Nanos};
use crate::table::{Table, row};

/// How long an exit waits for the end of its process.
const EXIT_WITHIN: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Args)]
pub struct OnProcess {
    process: String,
    /// Check the right and show the process, but change nothing.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Clone, Args)]
pub struct OnNode {
    /// The node [default: the current one].
    #[arg(long, value_name = "NODE")]
    on: Option<String>,
    /// Check the right and the arguments, but change nothing.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Clone, Subcommand)]
pub enum Operation {
    /// Send a message.
    Send {
        #[command(flatten)]
        to: OnProcess,
        /// A text, or 0x and bytes in hexadecimal.
        #[arg(value_parser = payload::checked)]
        payload: String,
    },
    /// Call a server.
    Call {
        #[command(flatten)]
        to: OnProcess,
        /// The request in postcard, field by field: unsigned numbers, strings, or 0x and bytes. A variant of an enum is its number from 0.
        #[arg(value_parser = payload::checked)]
        values: Vec<String>,
        /// The request as JSON, such as '{"Add": {"item": "pear"}}'. The reply is then shown as JSON.
        #[arg(long, short, value_name = "JSON", conflicts_with = "values", allow_negative_numbers = true, value_parser = Json::parse)]
        request: Option<Json>,
        /// How long to wait for the reply, at most 4s.
        #[arg(long, value_name = "TIME", default_value = "4s", value_parser = |text: &str| duration_at_most(text, Duration::from_secs(4)))]
        timeout: Duration,
    },
    /// Send an exit signal, which the process can trap.
    Exit {
        #[command(flatten)]
        to: OnProcess,
        #[arg(default_value = "shutdown")]
        reason: String,
    },
    /// End a process.
    Kill(OnProcess),
    /// Keep a process from receiving messages.
    Suspend(OnProcess),
    /// Let a suspended process receive again.
    Resume(OnProcess),
    /// Start a process from a factory.
    Spawn {
        factory: String,
        /// For the factory: a text, or 0x and bytes in hexadecimal.
        #[arg(value_parser = payload::checked)]
        argument: Option<String>,
        /// Register the process under this global name.
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        node: OnNode,
    },
    /// Take a node out of its groups, let it finish its work, and make it leave.
    Drain {
        node: String,
        /// When it leaves at the latest, at most 1h.
        #[arg(long, value_name = "TIME", default_value = "30s", value_parser = |text: &str| duration_at_most(text, Duration::from_secs(3_600)))]
        within: Duration,
        /// Check the right, but change nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Set a node's log level.
    Log {
        #[arg(value_parser = ["off", "error", "warn", "info", "debug", "trace"])]
        level: String,
        #[command(flatten)]
        node: OnNode,
    },
}

impl Operation {
    /// The request, without the process that it is for.
    pub(super) fn request(&self) -> Operate {
        let new = |action: Action, dry_run, timeout: Duration| Operate {
            action: action.into(),
            dry_run,
            timeout_ms: timeout.as_millis() as u64,
            ..Operate::default()
        };
        let at_once = |action, dry_run| new(action, dry_run, Duration::ZERO);
        match self {
            Self::Send { to, payload } => {
                Operate { payload: payload::raw(payload), ..at_once(Action::Send, to.dry_run) }
            }
            Self::Call { to, values, timeout, .. } => {
                Operate { payload: payload::encode(values), ..new(Action::Call, to.dry_run, *timeout) }
            }
            Self::Exit { to, reason } => {
                Operate { text: reason.clone(), ..new(Action::Exit, to.dry_run, EXIT_WITHIN) }
            }
            Self::Kill(to) => new(Action::Kill, to.dry_run, EXIT_WITHIN),
            Self::Suspend(to) => at_once(Action::Suspend, to.dry_run),
            Self::Resume(to) => at_once(Action::Resume, to.dry_run),
            Self::Spawn { factory, argument, name, node } => Operate {
                target: name.as_deref().unwrap_or_default().into(),
                text: factory.clone(),
                payload: payload::raw(argument.as_deref().unwrap_or_default()),
                ..at_once(Action::Spawn, node.dry_run)
            },
            Self::Drain { within, dry_run, .. } => new(Action::Drain, *dry_run, *within),
            Self::Log { level, node } => {
                Operate { text: level.clone(), ..at_once(Action::Log, node.dry_run) }
            }
        }
    }

    pub(super) async fn run(&self, inquiry: &Inquiry) -> Result {
        let mut request = self.request();
        let node = match self {
            Self::Spawn { node, .. } | Self::Log { node, .. } => inquiry.node_or_current(node.on.as_ref())?,
            Self::Drain { node, .. } => inquiry.node_or_current(Some(node))?,
            Self::Send { to, .. }
            | Self::Call { to, .. }
            | Self::Exit { to, .. }
            | Self::Kill(to)
            | Self::Suspend(to)
            | Self::Resume(to) => {
                let (node, target) = inquiry.resolve(&to.process).await?;
                request.target = target;
                node
            }
        };

        let json = if let Self::Call { request, .. } = self { request.as_ref() } else { None };
        let operated = match json {
            Some(json) => inquiry.ask(node, &json_call(&request, json)).await?,
            None => inquiry.ask(node, &request).await.map_err(|failure| self.with_hint(failure))?,
        };
        let json_reply = json.and_then(|_| Json::from_cbor(&operated.reply));

        let subject =
            operated.process.as_ref().map_or_else(|| node.to_owned(), |process| inquiry.title(process));
        let line = match (json, &json_reply) {
            (_, Some(reply)) => format!("{subject} replied {reply}"),
            (Some(json), None) if request.dry_run => format!("dry run: would call {subject} with {json}"),
            (None, None) if request.dry_run => format!("dry run: would {}", intent(&request, &subject)),
            (_, None) => outcome(&request, &operated, &subject),
        };
        let mut table = Table::default();
        row!(
            table,
            action = request.action().as_str(),
            node = node,
            pid = operated.process.map(|process| inquiry.pid(process.pid)),
            down = operated.down,
            reply = (request.action() == Action::Call && !request.dry_run)
                .then(|| payload::to_hex(&operated.reply)),
        );
        let mut summary = BTreeMap::from([("dry_run", request.dry_run.into())]);
        summary.extend(json_reply.map(|reply| ("reply", reply.to_value())));
        Ok(Response { table, lines: vec![line], summary, ..Response::default() })
    }

    /// Points to `--request` if a failed call was given JSON as a value.
    fn with_hint(&self, mut failure: Failure) -> Failure {
        if let Self::Call { values, .. } = self
            && values.first().is_some_and(|value| value.starts_with(['{', '[']))
        {
            failure.error.push_str("; the value was sent as a string: for JSON, put `--request` before it");
        }
        failure
    }
}

fn json_call(request: &Operate, json: &Json) -> JsonCall {
    let mut call = JsonCall::default();
    call.target = request.target.clone();
    call.timeout_ms = request.timeout_ms;
    call.dry_run = request.dry_run;
    call.cbor = Some(json.cbor().to_vec());
    call
}

fn intent(request: &Operate, subject: &str) -> String {
    let (text, payload) = (&request.text, payload::to_hex(&request.payload));
    match request.action() {
        Action::Send => format!("send {payload} to {subject}"),
        Action::Call => format!("call {subject} with {payload}"),
        Action::Exit => format!("send the exit signal `{text}` to {subject}"),
        Action::Spawn => format!("spawn `{text}` on {subject}"),
        Action::Log => format!("set the log level of {subject} to {text}"),
        action => format!("{action} {subject}"),
    }
}

fn outcome(request: &Operate, operated: &Operated, subject: &str) -> String {
    let timeout = Nanos(request.timeout_ms.saturating_mul(1_000_000));
    match (request.action(), &operated.down) {
        (_, Some(reason)) => format!("{subject} has ended: {reason}"),
        (Action::Send, _) => format!("sent {} to {subject}", Bytes(request.payload.len() as u64)),
        (Action::Call, _) => format!("{subject} replied {}", payload::show_encoded(&operated.reply)),
        (Action::Suspend, _) => format!("suspended {subject}"),
        (Action::Resume, _) => format!("resumed {subject}"),
        (Action::Spawn, _) => format!("spawned {subject}"),
        (Action::Drain, _) => {
            format!("{subject} leaves the cluster when it is idle, at the latest in {timeout}")
        }
        (Action::Log, _) => format!("the log level of {subject} is {}", request.text),
        _ => format!("{subject} got the signal, and is still alive after {timeout}"),
    }
}
