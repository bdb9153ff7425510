//! A role: starts one process after another, and hands each the acts of the file.

use std::time::Duration;

use regatta::actor::{MailboxLimits, OverflowPolicy, SpawnOptions};
use regatta::server::ServerOptions;
use regatta::{ProcessHandle, Runtime};
use regatta_harness::behaviour::{Inbox, ReceiveTimeout, Setup};
use tokio::sync::mpsc;

use super::names;
use super::player::Player;
use super::server::Desk;
use super::stage::Stage;
use crate::trace::{Act, Kind, Mailbox, Overflow, RoleArgs};

/// How long a role stays empty if no act comes.
const VACANT_FOR: Duration = Duration::from_secs(1);
const READABLE: &str = "the `args` and acts of a `player` can be read";

/// The behaviour `player`.
pub(crate) async fn play_role(mut inbox: Inbox, setup: Setup) {
    let role = setup.label.clone();
    let args = serde_json::from_value::<Option<RoleArgs>>(setup.args.clone());
    let Some(stage) = Stage::enter(setup) else { return };
    let args = match args {
        Ok(args) => args.unwrap_or_default(),
        Err(error) => return stage.wrong(READABLE, format!("the `args` of `{role}`: {error}")),
    };

    let mut waiting = None;
    while !stage.is_leaving() {
        let (process, acts) = start(&stage, inbox.context.runtime(), &role, args);
        loop {
            let request = match waiting.take() {
                Some(request) => Some(request),
                None => tokio::select! {
                    biased;
                    _ = process.join() => break,
                    request = inbox.next() => request,
                },
            };
            let Some(request) = request else { return };

            match serde_json::from_slice::<Act>(request.body()) {
                Ok(act) if args.server => names::perform(&stage, process.pid(), &act).await,
                Ok(act) => drop(acts.send(act)),
                Err(error) => stage.wrong(READABLE, format!("an act of `{role}`: {error}")),
            }
        }

        match inbox.next_within(VACANT_FOR).await {
            Ok(None) => return,
            Ok(request) => waiting = request,
            Err(ReceiveTimeout) => {}
        }
    }
}

/// Starts the next process of a role, with the role as its local name.
fn start(
    stage: &Stage,
    runtime: &Runtime,
    role: &str,
    args: RoleArgs,
) -> (ProcessHandle, mpsc::UnboundedSender<Act>) {
    let (acts, queue) = mpsc::unbounded_channel();
    let label = Some(format!("{role}'s process"));
    let mailbox = args.mailbox.map(limits);
    let process = if args.server {
        runtime
            .spawn_server::<Desk>(ServerOptions { label, mailbox, ..ServerOptions::default() }, stage.clone())
    } else {
        let options = SpawnOptions { label, mailbox, ..SpawnOptions::default() };
        runtime.spawn_with(options, |context| Player::new(stage.clone(), context, role).play(queue))
    };

    let kind = if args.server { Kind::Server } else { Kind::Player };
    stage.adopt(process.clone(), role, kind, args.mailbox);
    if let Err(error) = runtime.register(role, process.pid()) {
        stage.wrong("the names of a process are free when `join` returns", format!("`{role}`: {error}"));
    }
    (process, acts)
}

fn limits(mailbox: Mailbox) -> MailboxLimits {
    let policy = match mailbox.overflow {
        Overflow::Reject => OverflowPolicy::Reject,
        Overflow::DropNewest => OverflowPolicy::DropNewest,
        Overflow::DropOldest => OverflowPolicy::DropOldest,
        Overflow::ExitReceiver => OverflowPolicy::ExitReceiver,
    };
    MailboxLimits { messages_max: mailbox.messages as u64, policy, ..MailboxLimits::default() }
}
