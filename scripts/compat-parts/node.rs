//! One node of the exchange between two builds. `nodes` compiles it against each of them, and drives it.
//!
//! It reads one command per line, and answers each with one line. It uses only the API that all releases have; what the
//! first one lacks is behind `cfg(attach)`.

use std::error::Error;
use std::fmt::Debug;
use std::time::Duration;

use regatta::cluster::ConfirmName;
use regatta::server::ServerOptions;
use regatta::{
    ClusterCa, ClusterNode, Context, ExitReason, Identity, Limits, Next, Pid, Received, ReplyTo, Runtime,
    Server, ServerRef, SpawnRemote,
};

type Outcome<T = String> = Result<T, Box<dyn Error + Send + Sync>>;

/// How long a command may take.
const PATIENCE: Duration = Duration::from_secs(30);
/// Above the size from which a body has a stream of its own.
const LARGE_BYTES: usize = 300_000;

#[tokio::main(worker_threads = 2)]
async fn main() -> Outcome<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["ca", out] => ClusterCa::generate()?.save(out)?,
        ["issue", ca, name, out] => ClusterCa::load(ca)?.issue(name)?.save(out)?,
        ["shared", out] => Identity::generate()?.save(out)?,
        ["run", identity, name, peer] => run(&Identity::load(identity)?, name, peer).await?,
        _ => {
            return Err("usage: node ca OUT | issue CA NAME OUT | shared OUT | run IDENTITY NAME PEER".into());
        }
    }
    Ok(())
}

async fn run(identity: &Identity, name: &str, peer: &str) -> Outcome<()> {
    // Longer than a command may take, so a `connect` that waits for its timeout fails.
    let limits = Limits { handshake_timeout: 2 * PATIENCE, ..Limits::default() };
    let node =
        ClusterNode::builder(name, Runtime::new(), identity).limits(limits).bind("127.0.0.1:0".parse()?)?;
    println!("{}", node.local_addr()?);

    // This thread is no worker, so it may block.
    for command in std::io::stdin().lines() {
        let command = command?;
        let (done, outcome) = tokio::sync::oneshot::channel();
        let side = Side { node: node.clone(), peer: peer.to_owned() };
        node.runtime().spawn(|mut ctx| async move {
            ctx.trap_exit(true);
            drop(done.send(side.execute(&command, &mut ctx).await));
        });

        match tokio::time::timeout(PATIENCE, outcome).await {
            Ok(outcome) => println!("{}", outcome?.unwrap_or_else(|error| format!("error: {error}"))),
            Err(_) => println!("error: no result within {PATIENCE:?}"),
        }
    }
    node.shutdown();
    node.ended().await;
    Ok(())
}

/// A node, and the name of the other one.
struct Side {
    node: ClusterNode,
    peer: String,
}

impl Side {
    async fn execute(&self, command: &str, ctx: &mut Context) -> Outcome {
        let Self { node, peer } = self;
        match command.split_once(' ').unwrap_or((command, "")) {
            ("connect", addr) => Ok(node.connect(addr.parse()?).await?.name().to_owned()),
            ("serve", _) => self.serve().await,
            ("watch", _) => self.watch().await,
            ("messages", _) => self.messages(ctx).await,
            ("calls", _) => self.call().await,
            ("names", _) => self.names(ctx).await,
            ("spawns", _) => {
                let child = node.spawn_remote(peer, "echo", Vec::new()).await?;
                echo(ctx, child, "child").await
            }
            ("links", _) => {
                self.exit_of_child(ctx, SpawnRemote { link: true, ..SpawnRemote::default() }).await
            }
            ("monitors", _) => {
                self.exit_of_child(ctx, SpawnRemote { monitor: true, ..SpawnRemote::default() }).await
            }
            ("groups", _) => self.groups(ctx).await,
            ("confirmed-names", _) => self.confirmed_name(ctx).await,
            ("large-bodies", _) => self.large_bodies(ctx).await,
            ("process-lists", _) => match node.remote_processes(peer).await {
                Ok(processes) => Ok(shown(processes.iter().any(|process| process.names == ["reverser"]))),
                // The releases nest this variant differently.
                Err(error) if shown(&error).contains("Refused(") => Ok("refused".to_owned()),
                Err(error) => Err(error.into()),
            },
            ("denials", _) => self.denials(ctx).await,
            ("connection", _) => Ok(shown(node.runtime().whereis("watcher").is_some())),
            #[cfg(attach)]
            (command, argument) => self.execute_with_attach(command, argument, ctx).await,
            #[cfg(not(attach))]
            _ => Err("unknown command".into()),
        }
    }

    /// Starts what the peer uses.
    async fn serve(&self) -> Outcome {
        let runtime = self.node.runtime();
        runtime.start_with::<Reverser>(ServerOptions::named("reverser"), ()).await?;
        self.node.register_spawnable("echo", |runtime, _| runtime.spawn(echoes).pid());

        let echo = runtime.spawn(echoes).pid();
        runtime.join_group(self.node.name(), echo)?;
        self.node.try_register_global(format!("echo/{}", self.node.name()), echo)?;
        Ok("serving".to_owned())
    }

    /// Starts the process `watcher`, which ends with the connection.
    async fn watch(&self) -> Outcome {
        let echo = self.owner(&format!("echo/{}", self.peer)).await?;
        let watcher = self.node.runtime().spawn(|mut ctx| {
            ctx.monitor(echo);
            async move { drop(ctx.recv().await) }
        });
        self.node.runtime().register("watcher", watcher.pid())?;
        Ok("watching".to_owned())
    }

    async fn messages(&self, ctx: &mut Context) -> Outcome {
        let to = self.owner(&format!("echo/{}", self.peer)).await?;
        let from = ctx.pid();
        let mut replies = Vec::new();

        for number in 1..=3 {
            ctx.send(to, format!("{from} {number}")).await?;
        }
        ctx.send_acked(to, format!("{from} acked"), PATIENCE).await?;
        for _ in 0..4 {
            replies.push(text(ctx).await?);
        }

        ctx.send_unordered(to, format!("{from} unordered")).await?;
        replies.push(text(ctx).await?);
        ctx.send_datagram(to, format!("{from} datagram"))?;
        replies.push(text(ctx).await?);
        Ok(replies.join(" "))
    }

    async fn call(&self) -> Outcome {
        Ok(self.node.runtime().call(&self.server()?, "abc".into()).await?)
    }

    /// A name appears on the peer, and goes with its process.
    async fn names(&self, ctx: &mut Context) -> Outcome {
        let name = format!("child/{}", self.peer);
        let options = SpawnRemote { register: Some(name.clone()), ..SpawnRemote::default() };
        let child = self.node.spawn_remote_with(&self.peer, "echo", Vec::new(), options).await?.pid;
        let is_owner = self.owner(&name).await? == child;

        ctx.exit(child, ExitReason::Killed);
        self.node.settled(|node| node.whereis_global(&name).is_none()).await;
        Ok(shown(is_owner))
    }

    async fn exit_of_child(&self, ctx: &mut Context, options: SpawnRemote) -> Outcome {
        let child = self.node.spawn_remote_with(&self.peer, "echo", Vec::new(), options).await?.pid;
        ctx.exit(child, ExitReason::custom("done"));
        end(ctx).await
    }

    async fn groups(&self, ctx: &mut Context) -> Outcome {
        self.node.settled(|node| !node.runtime().group_members(&self.peer).is_empty()).await;
        ctx.send_group(&self.peer, format!("{} member", ctx.pid())).await;
        text(ctx).await
    }

    /// Two nodes have no majority without the vote of the peer.
    async fn confirmed_name(&self, ctx: &mut Context) -> Outcome {
        let name = format!("leader/{}", self.node.name());
        let options = ConfirmName { deadline: Some(PATIENCE), ..ConfirmName::default() };
        let token = self.node.register_global_confirmed(name.clone(), ctx.pid(), options).await?;
        Ok(shown(self.node.fencing_token(&name) == Some(token)))
    }

    async fn large_bodies(&self, ctx: &mut Context) -> Outcome {
        let body: String = ('a'..='z').cycle().take(LARGE_BYTES).collect();
        let to = self.owner(&format!("echo/{}", self.peer)).await?;
        let echoed = echo(ctx, to, &body).await?;
        let reversed = self.node.runtime().call(&self.server()?, body.clone()).await?;
        Ok(shown(echoed == body && reversed.chars().rev().eq(body.chars())))
    }

    /// What a call, an acknowledged message, a spawn, a monitor and a link end with.
    async fn denials(&self, ctx: &mut Context) -> Outcome {
        let to = self.owner(&format!("echo/{}", self.peer)).await?;
        let call = self.node.runtime().call(&self.server()?, String::new()).await;
        let acked = ctx.send_acked(to, "", PATIENCE).await;
        let spawn = self.node.spawn_remote(&self.peer, "echo", Vec::new()).await;

        ctx.monitor(to);
        let monitor = end(ctx).await?;
        ctx.link(to);
        let link = end(ctx).await?;
        Ok(format!("{call:?} {acked:?} {spawn:?} {monitor} {link}"))
    }

    #[cfg(attach)]
    async fn execute_with_attach(&self, command: &str, argument: &str, ctx: &mut Context) -> Outcome {
        let Self { node, peer } = self;
        match command {
            "bound-spawns" => {
                let options = SpawnRemote { bound: true, ..SpawnRemote::default() };
                match node.spawn_remote_with(peer, "echo", Vec::new(), options).await {
                    Ok(child) => echo(ctx, child.pid, "bound").await,
                    Err(error) => Ok(shown(error)),
                }
            }
            "renewal" => {
                node.set_identity(&ClusterCa::load(argument)?.issue(node.name())?)?;
                self.call().await
            }
            "revoke-first" => {
                self.revoke_first_certificate(argument)?;
                self.call().await
            }
            "attach" => self.attach(argument).await,
            "deny" => {
                node.set_acl("grant = { peer = '*', verb = 'register', target = '*' }".parse()?);
                Ok("denying".to_owned())
            }
            _ => Err("unknown command".into()),
        }
    }

    /// Revokes the certificate of the peer's handshake. That ends the connection, unless its renewal was accepted.
    #[cfg(attach)]
    fn revoke_first_certificate(&self, dir: &str) -> Outcome<()> {
        let ca = ClusterCa::load(dir)?;
        let first = Identity::load(std::path::Path::new(dir).with_file_name(&self.peer))?.certificate();
        let list = ca.revocation_list(&[(&first.serial, std::time::SystemTime::now())])?;
        Ok(self.node.set_identity(&self.node.identity().with_roots(ca.certificate_pem(), Some(&list))?)?)
    }

    /// An operator's client inspects, traces and operates the peer.
    #[cfg(attach)]
    async fn attach(&self, ca: &str) -> Outcome {
        use regatta::attach::{Action, Inspect, Operate, ReadTrace, StartTrace};
        use regatta::cluster::{IssueOptions, Role};

        let operator = ClusterCa::load(ca)?.issue_as(Role::Operator, "ops", &IssueOptions::default())?;
        let mut connections = self.node.connections().into_iter();
        let addr = connections.find(|to| to.peer.name.as_str() == self.peer).ok_or("no connection")?.addr;
        let attach = regatta::ClusterClient::connect([addr], &operator).await?.attach();
        let echo = self.owner(&format!("echo/{}", self.peer)).await?;
        attach.ask(&self.peer, &Inspect { target: echo.into(), ..Inspect::default() }).await?;

        let limits =
            StartTrace { messages_max: 10, rate_max: 10, duration_ms: 60_000, ..StartTrace::default() };
        attach.ask(&self.peer, &StartTrace { id: 1, process: echo.into(), ..limits }).await?;
        let send = Operate { action: Action::Send.into(), target: echo.into(), ..Operate::default() };
        attach.ask(&self.peer, &send).await?;
        let trace = attach.ask(&self.peer, &ReadTrace { id: 1, end: true }).await?.reply;
        Ok(shown(!trace.events.is_empty()))
    }

    fn server(&self) -> Outcome<ServerRef<Reverser>> {
        Ok(ServerRef::on(&self.peer, "reverser")?)
    }

    /// Waits for a global name.
    async fn owner(&self, name: &str) -> Outcome<Pid> {
        self.node.settled(|node| node.whereis_global_pid(name).is_some()).await;
        Ok(self.node.whereis_global_pid(name).ok_or("the name is gone")?)
    }
}

/// Replies with the text backwards.
struct Reverser;

impl Server for Reverser {
    type Args = ();
    type Call = String;
    type Reply = String;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, text: String, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(text.chars().rev().collect());
        Next::Continue
    }

    async fn cast(&mut self, (): (), _: &mut Context) -> Next {
        Next::Continue
    }
}

/// For each message `PID TEXT`, sends the text to that pid.
async fn echoes(mut ctx: Context) -> Outcome<()> {
    loop {
        if let Some((pid, text)) = text(&mut ctx).await?.split_once(' ') {
            ctx.send(pid.parse()?, text.to_owned()).await?;
        }
    }
}

async fn echo(ctx: &mut Context, to: Pid, body: &str) -> Outcome {
    ctx.send(to, format!("{} {body}", ctx.pid())).await?;
    text(ctx).await
}

/// Receives a message.
async fn text(ctx: &mut Context) -> Outcome {
    Ok(String::from_utf8(ctx.recv().await.message().ok_or("not a message")?.to_vec())?)
}

/// Receives the end of a process.
async fn end(ctx: &mut Context) -> Outcome {
    let (kind, reason) = match ctx.recv().await {
        Received::Exit { reason, .. } => ("Exit", reason),
        Received::Down { reason, .. } => ("Down", reason),
        other => return Err(shown(other).into()),
    };
    let is_done = reason == ExitReason::custom("done");
    Ok(format!("{kind}({})", if is_done { "done".to_owned() } else { shown(reason) }))
}

fn shown(value: impl Debug) -> String {
    format!("{value:?}")
}
