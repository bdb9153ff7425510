//! The behaviours of a node without code. All are servers whose requests and replies are strings.

use std::fmt::Display;
use std::time::Duration;

use regatta::cluster::RegisterGlobalError;
use regatta::{ClusterNode, Context, ExitReason, Name, Next, Received, ReplyTo, Server, ServerRef};
use serde::Deserialize;

/// How often a ticker calls, a watcher looks for its process, and a standby for its name.
const TICK_EVERY: Duration = Duration::from_millis(100);
/// The message with which a standby reminds itself to try its global name again. No UTF-8 text is equal to it.
const CLAIM: &[u8] = b"\xffclaim";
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

    /// What a file calls it.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Echo => "echo",
            Self::Counter => "counter",
            Self::Relay => "relay",
            Self::Ticker => "ticker",
            Self::Watcher => "watcher",
        }
    }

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
    global: Option<Name>,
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
        if let Some(group) = &spec.group {
            ctx.join_group(group).map_err(|error| ExitReason::custom(error.to_string()))?;
        }
        let to = spec.to.as_ref().map(Name::to_string).unwrap_or_default();
        let this = Self { node, behaviour: spec.behaviour, global: spec.global, to, count: 0 };
        match this.claim(ctx) {
            Ok(()) => {}
            Err(error @ RegisterGlobalError::Taken { .. }) => this.stand_by(error, ctx),
            Err(error) => return Err(ExitReason::custom(error.to_string())),
        }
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
            (_, Received::Message(text)) if text == CLAIM => self.take_over(ctx),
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
    /// Registers its global name, if it has one.
    fn claim(&self, ctx: &Context) -> Result<(), RegisterGlobalError> {
        self.global.as_ref().map_or(Ok(()), |name| self.node.try_register_global(name.as_str(), ctx.pid()))
    }

    /// Runs on without its global name. Failing instead would restart it until its supervisor gives up.
    fn stand_by(&self, why: impl Display, ctx: &Context) {
        let Some(name) = &self.global else { return };
        tracing::warn!("`{name}` stands by until its global name is free: {why}");
        ctx.runtime().set_label(ctx.pid(), format!("{} (standby for {name})", self.behaviour.name()));
        ctx.runtime().send_after(ctx.pid(), CLAIM, TICK_EVERY);
    }

    fn take_over(&self, ctx: &Context) {
        let Some(name) = &self.global else { return };
        match self.node.whereis_global_pid(name.as_str()) {
            Some(holder) if holder == ctx.pid() => {}
            None if self.claim(ctx).is_ok() => {
                tracing::info!("`{name}` has taken over its global name");
                ctx.runtime().set_label(ctx.pid(), self.behaviour.name());
            }
            _ => drop(ctx.runtime().send_after(ctx.pid(), CLAIM, TICK_EVERY)),
        }
    }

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
