//! Runs operations. Each has a process of its own, and goes on however long its caller waits. It also takes pushed messages.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use regatta::actor::SpawnOptions;
use regatta::server::{Codec, ServerOptions};
use regatta::{Context, ExitReason, Next, Pid, ReplyTo, Server};
use tokio::sync::watch;

use super::cancel::{cancel, for_receivers, unpark};
use super::editor::{Edited, Editor, moving};
use super::erase::{erase, erase_from};
use super::retry::retry_now;
use crate::error::Cause;
use crate::host::Host;
use crate::host::messages::direct::take_pushes;
use crate::host::outbox::rows::StoredKind;
use crate::host::upkeep::read_paused;
use crate::operation::{Done, Filter, Operation, OperationError, Progress, Request, WorkType};
use crate::outbox::{Address, key_after};
use crate::placement::{operation_servers_group, receivers_group, shard_name, shard_of};
use crate::protocol::{Push, is_key};
use crate::store::Table;
use crate::time::sleep;

pub(crate) struct OperationServer {
    host: Arc<Host>,
    /// Those that run, and those that have ended lately, by their ids.
    operations: BTreeMap<u64, watch::Receiver<Progress>>,
}

impl OperationServer {
    pub(crate) fn spawn(host: &Arc<Host>) -> Pid {
        let options =
            ServerOptions { label: Some(format!("operations of {}", host.kind)), ..ServerOptions::default() };
        let server = host.runtime.spawn_server::<Self>(options, host.clone()).pid();

        // The name is for access control lists. Neither the right to call entities nor that to read their store includes this one.
        let _taken = host.runtime.register(format!("entity-admin/{}", host.kind), server);
        if let Err(error) = host.runtime.join_group(operation_servers_group(host.kind), server) {
            tracing::warn!(kind = host.kind, %error, "this host cannot retry, cancel or erase");
        }

        // A pushed message runs a handler, so it needs the right of a host. Without the group, messages are read.
        if host.takes_direct_messages() {
            let _refused = host.runtime.join_group(receivers_group(host.kind), server);
        }
        server
    }

    /// The progress of the operation with the request's id, which is begun if need be.
    fn begin(&mut self, request: Request) -> Result<watch::Receiver<Progress>, Progress> {
        // Its process keeps the sender for a while after its end. One that was interrupted is made again.
        let is_kept = |progress: &watch::Receiver<Progress>| {
            progress.has_changed().is_ok() && !matches!(*progress.borrow(), Progress::Interrupted(_))
        };
        self.operations.retain(|_, progress| is_kept(progress));
        if let Some(progress) = self.operations.get(&request.id) {
            return Ok(progress.clone());
        }
        if let Some(owner) = self.other_owner(&request) {
            return Err(Progress::Elsewhere(owner));
        }
        if self.operations.values().filter(|progress| matches!(*progress.borrow(), Progress::Running)).count()
            >= RUNNING_MAX
        {
            self.host.health.figures.overloaded.add(1);
            return Err(Progress::Interrupted("too many operations are under way".to_owned()));
        }

        let (report, progress) = watch::channel(Progress::Running);
        self.operations.insert(request.id, progress.clone());
        let host = self.host.clone();
        let options =
            SpawnOptions { label: Some(format!("operation of {}", host.kind)), ..SpawnOptions::default() };
        self.host.runtime.spawn_with(options, |_| async move {
            let begun = host.now();
            report.send_replace(match run(&host, &request).await {
                Ok(done) => Progress::Done(done),
                Err(OperationError::Interrupted(reason)) if host.now() >= begun + ANSWER_AFTER => {
                    Progress::Failed(reason)
                }
                Err(OperationError::Interrupted(reason)) => Progress::Interrupted(reason),
                Err(OperationError::Refused(reason)) => Progress::Refused(reason),
            });
            sleep(&host.runtime, RESULT_KEPT).await;
        });
        Ok(progress)
    }

    /// The server on the node that owns the request's key, if that is another.
    fn other_owner(&self, request: &Request) -> Option<Pid> {
        let host = Some(&self.host).filter(|host| host.kind == request.kind)?;
        let owner = host
            .node
            .whereis_global_pid(&shard_name(host.kind, shard_for(request, host.layout.shards)))?
            .incarnation();
        let mut servers = host.runtime.group_members(operation_servers_group(host.kind)).into_iter();
        servers.find(|server| server.incarnation() == owner && owner != host.runtime.incarnation())
    }
}

impl Server for OperationServer {
    type Args = Arc<Host>;
    type Call = Request;
    type Reply = Progress;
    type Cast = Vec<Push>;

    const CODEC: Codec = Codec::Postcard;
    const HAS_SPANS: bool = false;

    async fn init(host: Arc<Host>, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self { host, operations: BTreeMap::new() })
    }

    async fn call(&mut self, request: Request, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        match self.begin(request) {
            Err(progress) => caller.reply(progress),
            Ok(mut progress) => {
                let waited = sleep(ctx.runtime(), ANSWER_AFTER);
                ctx.spawn(|_| async move {
                    tokio::select! {
                        biased;
                        ended = progress.wait_for(|progress| !matches!(progress, Progress::Running)) => {
                            let killed = |_| Progress::Interrupted("its process was ended".to_owned());
                            caller.reply(ended.map_or_else(killed, |progress| progress.clone()));
                        }
                        () = waited => caller.reply(Progress::Running),
                    }
                });
            }
        }
        Next::Continue
    }

    async fn cast(&mut self, pushes: Vec<Push>, _: &mut Context) -> Next {
        take_pushes(&self.host, pushes);
        Next::Continue
    }
}

async fn run(host: &Host, request: &Request) -> Edited<Done> {
    let Request { key, operation, .. } = request;
    if !is_key(key) && !matches!(operation, Operation::SetPaused { .. }) {
        return Err(OperationError::Refused(Cause::BadKey(key.len()).to_string()));
    }

    let editor = editor_for(host, request).await?;
    let changed = match operation {
        Operation::Erase => return erase(&editor, key).await,
        Operation::EraseFrom { sender, epoch, number } => {
            erase_from(&editor, key, sender, *epoch, *number).await?
        }
        Operation::Unpark { sender, decision } => unpark(&editor, key, sender, *decision).await?,
        Operation::RetryNow(filter) => {
            retry_now(&editor, key, filter).await?
                + for_sent(&editor, key, filter, Operation::RetryNow).await?
        }
        Operation::Cancel(filter) => {
            cancel(&editor, key, filter).await? + for_sent(&editor, key, filter, Operation::Cancel).await?
        }
        Operation::SetPaused { effect, is_paused } => {
            set_paused(&editor, effect, *is_paused).await.map(|()| 0)?
        }
        Operation::Settle { row, next } => {
            // If it runs here by now, that attempt's outcome counts.
            let settle = |row: &_| {
                if editor.is_running(row) {
                    Vec::new()
                } else {
                    next.writes(&row.key, |table, key, value| editor.write(table, key, value))
                }
            };
            editor.edit(Table::Effects, row.clone()..key_after(row), settle).await?
        }
    };
    Ok(Done { changed, projections: Vec::new() })
}

async fn editor_for<'a>(host: &'a Host, request: &Request) -> Edited<Editor<'a>> {
    if request.kind == host.kind {
        let term = host.terms.of(shard_for(request, host.layout.shards)).filter(|term| term.is_open());
        return Ok(Editor::of_term(host, term.ok_or_else(moving)?));
    }

    let kind = host.stored_kind(&request.kind).await?;
    if host.is_hosted(kind.name) {
        return Err(OperationError::Refused(format!("a node hosts `{}`; ask that one", kind.name)));
    }
    Editor::claim(host, kind, shard_for(request, kind.shards)).await
}

/// What is for the whole kind is kept in shard 0.
fn shard_for(request: &Request, shards: u32) -> u32 {
    if request.key.is_empty() { 0 } else { shard_of(&request.key, shards) }
}

/// Has the receivers do the same to the chosen messages from a key.
async fn for_sent(
    editor: &Editor<'_>,
    key: &str,
    filter: &Filter,
    operation: fn(Filter) -> Operation,
) -> Edited<u64> {
    if !filter.has_type(WorkType::Sent) || !editor.has_store() {
        return Ok(0);
    }
    let sender = Address { kind: editor.kind.name, key }.to_string();
    let from_key = Filter { work: Some(WorkType::Message), name: Some(sender), id: filter.id.clone() };
    for_receivers(editor, key, filter.name.as_deref(), operation(from_key)).await
}

async fn set_paused(editor: &Editor<'_>, effect: &str, is_paused: bool) -> Edited<()> {
    let host = editor.host;
    // This also bounds their number.
    if is_paused && host.settings.outbox.effect(effect).is_none() {
        let known: Vec<_> = host.settings.outbox.effects.iter().map(|effect| effect.name).collect();
        let text = format!(
            "`{}` has no effect `{:.64}`, only [{}]",
            host.kind,
            effect.escape_debug().to_string(),
            known.join(", ")
        );
        return Err(OperationError::Refused(text));
    }

    editor
        .change_notes(|notes| {
            if is_paused {
                notes.paused.insert(effect.to_owned());
            } else {
                notes.paused.remove(effect);
            }
        })
        .await?;
    read_paused(host).await;
    Ok(())
}

impl Host {
    /// This host's kind, or another that has an outbox in its store.
    pub(crate) async fn stored_kind(&self, name: &str) -> Edited<StoredKind> {
        if name == self.kind {
            return Ok(self.own_kind());
        }
        let found = self.stored_kinds().await?.into_iter().find(|kind| kind.name == name);
        let name = name.escape_debug().to_string();
        found.ok_or_else(|| {
            // The consoles of released versions look for these words.
            OperationError::Refused(format!("`{name:.64}` has no outbox in the store of `{}`", self.kind))
        })
    }
}

/// Each reads a page at a time, so together they hold 64 MiB at most.
const RUNNING_MAX: usize = 64;
/// Half of the time for which a caller waits for an answer.
const ANSWER_AFTER: Duration = Duration::from_secs(1);
/// A caller asks again at once. If it comes later, the operation is only repeated.
const RESULT_KEPT: Duration = Duration::from_secs(2);
