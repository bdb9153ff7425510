//! Carries out what operators ask for.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use regatta_proto::id::Name;
use regatta_proto::reason::ExitReason;
use regatta_proto::wire::mark::Encoding;
use tracing::level_filters::LevelFilter;

use super::page::{PAGE_BYTES, cut};
use super::processes::{NO_PROCESS, describe};
use super::serve::{Body, ready};
use crate::actor::foreign;
use crate::actor::timers::Deadline;
use crate::actor::typed_message::Encoded;
use crate::attach::{Action, Forget, JsonCall, Operate, Operated, Target};
use crate::cluster::access::{Audited, Operation, Right, Verb};
use crate::cluster::core::Core;
use crate::cluster::node::ClusterNode;
use crate::cluster::spawn::Made;
use crate::cluster::state::attach::Asker;
use crate::cluster::state::factories::ServerOrder;

/// How long an answer waits for a process: less than its client waits by default.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(4);
/// How long a spawn waits to see whether its process fails to start.
const START_WITHIN: Duration = Duration::from_millis(100);
const DRAIN_MAX: Duration = Duration::from_secs(3_600);

impl ClusterNode {
    /// Lets operators change the log level, with `log LEVEL` in `regatta attach`. `set` applies it, for example through
    /// a `reload` handle of `tracing-subscriber`.
    pub fn on_log_level(&self, set: impl Fn(LevelFilter) + Send + Sync + 'static) {
        let before = self.core().attach.log_hook.lock().replace(Arc::new(set));
        drop(before);
    }
}

impl Core {
    pub(super) fn operate(
        &self,
        asker: Option<&Asker>,
        mut request: Operate,
        json: JsonCall,
    ) -> Result<Body, String> {
        let mut encoding = None;
        if let Some(cbor) = json.cbor {
            request.set_action(Action::Call);
            request.payload = cbor;
            encoding = Some(Encoding::Cbor);
        }

        let action = request.action();
        let detail =
            format!("{}{action} {}", if request.dry_run { "dry run: " } else { "" }, cut(&request.text, 255));
        self.audit(asker, Verb::Operate, &request.target, detail.trim_end())?;
        match request.action() {
            Action::Unknown => return Err("this node does not know the action".to_owned()),
            Action::Spawn => return self.spawn_for_operator(request),
            Action::Log => self.set_log_level(&request)?,
            Action::Drain if request.dry_run => {}
            Action::Drain => self.drain(Duration::from_millis(request.timeout_ms).min(DRAIN_MAX))?,
            _ => return self.operate_on_process(request, encoding),
        }
        Ok(ready(&Operated::default()))
    }

    pub(super) fn forget_for_operator(
        &self,
        asker: Option<&Asker>,
        request: &Forget,
    ) -> Result<Body, String> {
        let node = cut(&request.node, 255);
        let detail = format!("{}forget {node}", if request.dry_run { "dry run: " } else { "" });
        if asker.is_some_and(|asker| !self.grants(asker, Right::Forget, &detail)) {
            return Ok(Body::Denied);
        }

        self.audit(asker, Right::Forget, &Target::default(), &detail)?;
        if !request.dry_run {
            self.forget(&node).map_err(|error| error.to_string())?;
        }
        Ok(ready(&Operated::default()))
    }

    /// Whether the peer has a right on this node. A denial is logged and audited, like those of the engine.
    fn grants(&self, asker: &Asker, right: Right, detail: &str) -> bool {
        let Asker { peer, serial, .. } = asker;
        let Err(reason) = self.with_engine(|_, engine, _| engine.check_right(peer, right)) else {
            return true;
        };

        let (target, clock) = (self.id.name.as_str(), self.runtime.clock());
        if let Some(left_out) = self.guard.denials.lock().admit(clock.now()) {
            tracing::warn!(node = %target, left_out, "denied `{right}` on {target:?} to {peer}: {reason}");
        }
        if let Some(log) = &self.guard.audit {
            let operation = Operation { peer, serial, right, target, detail };
            log.record(&self.id.name, &**clock, &Audited::Forbidden(operation, reason));
        }
        false
    }

    fn operate_on_process(&self, request: Operate, encoding: Option<Encoding>) -> Result<Body, String> {
        let process = self.observe(&request.target)?;
        let mut operated =
            Operated { process: Some(describe(&process).ok_or(NO_PROCESS)?), ..Operated::default() };
        let (runtime, pid) = (self.runtime.clone(), process.pid());
        let timeout = Duration::from_millis(request.timeout_ms).min(WAIT_MAX);
        match request.action() {
            _ if request.dry_run => {}
            Action::Send => runtime.try_send(pid, request.payload).map_err(|error| error.to_string())?,
            Action::Suspend => runtime.suspend(pid).then_some(()).ok_or(NO_PROCESS)?,
            Action::Resume => runtime.resume(pid).then_some(()).ok_or("the process is not suspended")?,
            Action::Call => {
                return Ok(Body::Later(Box::pin(async move {
                    let body = Encoded { encoding, bytes: request.payload.into() };
                    let reply = runtime.call_encoded(pid, body, timeout).await;
                    let reply = reply.map_err(|error| error.to_string())?.bytes;
                    if reply.len() > PAGE_BYTES {
                        return Err(format!(
                            "the server has replied with {} bytes, and at most {PAGE_BYTES} fit",
                            reply.len()
                        ));
                    }
                    operated.reply = reply.to_vec();
                    Ok(operated.encode_to_vec())
                })));
            }
            _ => {
                runtime.exit(pid, exit_reason(&request));
                return Ok(Body::Later(Box::pin(async move {
                    tokio::select! {
                        biased;
                        reason = process.ended() => operated.down = Some(cut(&reason.to_string(), 1_024)),
                        () = Deadline::after(&runtime, None, timeout) => {}
                    }
                    Ok(operated.encode_to_vec())
                })));
            }
        }
        Ok(ready(&operated))
    }

    fn spawn_for_operator(&self, request: Operate) -> Result<Body, String> {
        let name = Some(&request.target.name).filter(|name| !name.is_empty());
        let name = name.map(Name::new).transpose().map_err(|error| error.to_string())?;
        let factory = self.factories.find(&request.text).ok_or_else(|| {
            let known: Vec<String> = self.factories.names().iter().map(ToString::to_string).collect();
            format!("there is no factory `{}`; the node has [{}]", request.text, known.join(", "))
        })?;
        if let Some(name) = &name
            && let Some(owner) = self.owner(name.as_str())
        {
            return Err(format!("the name `{name}` is taken, by a process on {}", owner.node));
        }
        if request.dry_run {
            return Ok(ready(&Operated::default()));
        }
        let made = self
            .call_factory(factory, ServerOrder::Spawn { json: &request.payload })
            .map_err(|error| error.to_string())?;
        let Made { pid: child, is_new, .. } = made;
        let named = name.map_or(Ok(()), |name| self.register_global(name, child, made.prepare_for_name()));
        if named.is_err() && is_new {
            self.runtime.kill(child);
        }
        let process = self.runtime.observe(child);
        let operated = Operated { process: process.as_ref().and_then(describe), ..Operated::default() };
        self.runtime.release(child);
        named.map_err(|error| error.to_string())?;

        let Some(process) = process else { return Ok(ready(&operated)) };
        let runtime = self.runtime.clone();
        Ok(Body::Later(Box::pin(async move {
            let reason = tokio::select! {
                biased;
                reason = process.ended() => reason,
                () = Deadline::after(&runtime, None, START_WITHIN) => ExitReason::Normal,
            };
            match reason {
                ExitReason::Normal => Ok(operated.encode_to_vec()),
                reason => Err(format!("the process was spawned, and ended at once: {reason}")),
            }
        })))
    }

    fn set_log_level(&self, request: &Operate) -> Result<(), String> {
        let level: LevelFilter = request.text.parse().map_err(|error| format!("{error}"))?;
        let hook = self.attach.log_hook.lock().clone();
        let hook =
            hook.ok_or("its program cannot change the log level; it must call `ClusterNode::on_log_level`")?;
        if request.dry_run {
            return Ok(());
        }
        foreign::catch(move || hook(level))
            .map_err(|panic| format!("setting the log level panicked: {panic}"))
    }

    fn drain(&self, within: Duration) -> Result<(), &'static str> {
        let core = self.this.upgrade().filter(|core| !core.is_leaving());
        drop(core.ok_or("the node is already being drained")?.leave(within));
        Ok(())
    }
}

fn exit_reason(request: &Operate) -> ExitReason {
    match request.text.as_str() {
        _ if request.action() == Action::Kill => ExitReason::Killed,
        "normal" => ExitReason::Normal,
        "shutdown" => ExitReason::Shutdown,
        text => ExitReason::custom(text),
    }
}
