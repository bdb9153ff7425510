//! The behaviours of a node without code. All are servers whose requests and replies are strings.

use std::time::Duration;

use regatta::{ClusterNode, Context, ExitReason, Name, Next, Received, ReplyTo, Server, ServerRef};
use serde::Deserialize;

/// How often a ticker calls, and a watcher looks for its process.
const TICK_EVERY: Duration = Duration::from_millis(100);
/// Long enough to look at a deadlock.
const CALL_WITHIN: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Behaviour {
    Echo,
    Counter,
    Relay,
    Ticker,
    Watcher,
}

impl Behaviour {
    pub(super) const ALL: [Self; 5] = [Self::Echo, Self::Counter, Self::Relay, Self::Ticker, Self::Watcher];

    pub(super) const fn needs_target(self) -> bool {
        !matches!(self, Self::Echo | Self::Counter)
    }
}

/// A `[[process]]` of the file.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ProcessSpec {
    pub(super) behaviour: Behaviour,
    pub(super) global: Option<Name>,
    pub(super) group: Option<Name>,
    /// The global name that it calls or watches.
    pub(super) to: Option<Name>,
}

pub(super) struct BuiltIn {
    node: ClusterNode,
    behaviour: Behaviour,
    to: String,
    /// Requests of a counter, or calls of a ticker.
    count: u64,
}

impl Server for BuiltIn {
    type Args = (ClusterNode, ProcessSpec);
    type Call = String;
    type Reply = String;
    type Cast = ();

    async fn init((node, spec): Self::Args, ctx: &mut Context) -> Result<Self, ExitReason> {
        if spec.behaviour.needs_target() && spec.to.is_none() {
            return Err(ExitReason::custom("this behaviour needs a global name as the argument of `spawn`"));
        }
        if let Some(name) = &spec.global {
            // After a restart, the node may not have withdrawn the name yet.
            if ctx.runtime().whereis(name).is_none() {
                node.unregister_global(name.as_str());
            }
            let registered = node.try_register_global(name.as_str(), ctx.pid());
            registered.map_err(|error| ExitReason::custom(error.to_string()))?;
        }
        if let Some(group) = &spec.group {
            ctx.join_group(group).map_err(|error| ExitReason::custom(error.to_string()))?;
        }
        let to = spec.to.as_ref().map(Name::to_string).unwrap_or_default();
        let this = Self { node, behaviour: spec.behaviour, to, count: 0 };
        this.schedule(ctx);
        Ok(this)
    }

    async fn call(&mut self, request: String, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        self.count += u64::from(self.behaviour == Behaviour::Counter);
        caller.reply(match self.behaviour {
            Behaviour::Echo => request,
            Behaviour::Relay => self.forward(request, ctx).await,
            Behaviour::Counter | Behaviour::Ticker => self.count.to_string(),
            Behaviour::Watcher => self.to.clone(),
        });
        Next::Continue
    }

    async fn info(&mut self, received: Received, ctx: &mut Context) -> Next {
        match (self.behaviour, received) {
            (Behaviour::Counter, Received::Message(_)) => self.count += 1,
            (Behaviour::Relay, Received::Message(text)) => {
                self.forward(String::from_utf8_lossy(&text).into(), ctx).await;
            }
            (_, Received::Message(tick)) if tick.is_empty() => {
                if self.behaviour == Behaviour::Ticker {
                    self.count += 1;
                    self.forward("tick".to_owned(), ctx).await;
                }
                self.schedule(ctx);
            }
            (_, Received::Down { reason, .. }) => {
                tracing::warn!("Down of {}: {reason}", self.to);
                return Next::Stop(ExitReason::Normal);
            }
            _ => {}
        }
        Next::Continue
    }
}

impl BuiltIn {
    /// Sets the next tick, or a watcher's monitor.
    fn schedule(&self, ctx: &Context) {
        match (self.behaviour, self.node.whereis_global_pid(&self.to)) {
            (Behaviour::Watcher, Some(pid)) => {
                ctx.monitor(pid);
                tracing::info!("watching {}", self.to);
            }
            (Behaviour::Watcher | Behaviour::Ticker, _) => {
                ctx.runtime().send_after(ctx.pid(), "", TICK_EVERY);
            }
            _ => {}
        }
    }

    async fn forward(&self, request: String, ctx: &Context) -> String {
        let server = ServerRef::<Self>::global(&self.to).expect("it was a name");
        ctx.call_timeout(&server, request, CALL_WITHIN)
            .await
            .unwrap_or_else(|error| format!("{}: {error}", self.to))
    }
}
