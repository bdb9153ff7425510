//! One node of the exchange between two builds. `nodes` compiles it against each of them, and drives it.
//!
//! It reads one command per line, and answers each with one line. It uses only the API that all releases have; what the
//! first one lacks is behind `cfg(attach)`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Debug;
use std::sync::LazyLock;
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
/// Sizes in a flood: within a packet, above it, nearly a large body, and a large body.
const MIXED: &[usize] = &[100, 8 * 1024, 40 * 1024, 200 * 1024];
/// The sizes of each sender of a flood. The last one has many bodies in flight, if these get streams of their own.
const SENDERS: [&[usize]; 5] = [MIXED, MIXED, MIXED, MIXED, &[8 * 1024]];
/// The processes that call during a flood.
const CALLERS: usize = 2;

/// Letters without a pattern, so that a part of a body in the wrong place shows.
static NOISE: LazyLock<String> = LazyLock::new(|| {
    let mut state = 1_u32;
    let letter = |_| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        char::from(b'a' + (state >> 28) as u8)
    };
    (0..LARGE_BYTES).map(letter).collect()
});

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
            ("typed-calls", _) => self.typed_call(ctx).await,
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
            ("flood", bytes) => self.flood(ctx, bytes.parse()?).await,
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
        runtime.start_with::<Describer>(ServerOptions::named("describer"), ()).await?;
        self.node.register_spawnable("echo", |runtime, _| runtime.spawn(echoes).pid());
        self.node.register_spawnable("auditor", |runtime, _| runtime.spawn(audits).pid());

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

    /// The peer reads a value as it was meant, and this node reads what the peer writes.
    async fn typed_call(&self, ctx: &Context) -> Outcome {
        let variants = vec![Ok(Duration::new(7, 9)), Err("é\0".to_owned())];
        let options = [None, Some(None), Some(Some(()))];
        let map = BTreeMap::from([(i64::MIN, 0.1), (1, -1e300)]);
        let value: Shapes = (variants, options, map, vec![0, 255], u128::MAX, '€');

        let server = ServerRef::<Describer>::on(&self.peer, "describer")?;
        let reply = ctx.runtime().call(&server, value.clone()).await?;
        Ok(shown(reply == (shown(&value), value)))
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

    /// Each of the [`SENDERS`] sends so many bytes to one process of the peer, while other processes call its server.
    async fn flood(&self, ctx: &mut Context, bytes: usize) -> Outcome {
        let auditor = self.node.spawn_remote(&self.peer, "auditor", Vec::new()).await?;
        ctx.monitor(auditor);
        echo(ctx, auditor, &bytes.to_string()).await?;

        let (done, mut outcomes) = tokio::sync::mpsc::unbounded_channel();
        for sender in 0..SENDERS.len() {
            let done = done.clone();
            ctx.spawn(move |ctx| async move { drop(done.send(floods(ctx, auditor, sender, bytes).await)) });
        }
        for caller in 0..CALLERS {
            let done = done.clone();
            let server = self.server()?;
            ctx.spawn(move |ctx| async move { drop(done.send(calls(ctx, server, caller).await)) });
        }
        drop(done);

        for _ in 0..SENDERS.len() + CALLERS {
            outcomes.recv().await.ok_or("a process of the flood has crashed")??;
        }
        text(ctx).await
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
            "remote-children" => {
                use regatta::supervisor::{Supervisor, SupervisorSpec};

                let child = node.remote_child("echo", [peer], "echo", Vec::new());
                let supervisor = ctx.start::<Supervisor>(SupervisorSpec::default().child(child)).await?;
                let first = supervisor.which_children(node.runtime()).await?[0].pid().ok_or("no child")?;
                ctx.monitor(first);
                ctx.exit(first, ExitReason::Killed);
                ctx.recv().await;

                let second = supervisor.which_children(node.runtime()).await?[0].pid().ok_or("no restart")?;
                let answer = echo(ctx, second, "restarted").await;
                node.runtime().stop(&supervisor, ExitReason::Shutdown).await?;
                answer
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

/// The shapes of serde's data model: variants, named fields, options, sequences, maps, bytes and wide numbers.
type Shapes =
    (Vec<Result<Duration, String>>, [Option<Option<()>>; 3], BTreeMap<i64, f64>, Vec<u8>, u128, char);

/// Replies with the value as it has read it, and with the value itself.
struct Describer;

impl Server for Describer {
    type Args = ();
    type Call = Shapes;
    type Reply = (String, Shapes);
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, value: Shapes, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply((shown(&value), value));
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

/// A message of a flood. Both nodes know all of them in advance.
#[derive(Clone, Copy)]
struct Flooded {
    sender: usize,
    number: usize,
}

impl Flooded {
    /// The messages with which a sender reaches so many bytes.
    fn all(sender: usize, bytes: usize) -> impl Iterator<Item = Self> {
        let mut sent = 0;
        (0..).map(move |number| Self { sender, number }).take_while(move |message| {
            let goes_on = sent < bytes;
            sent += message.content().len();
            goes_on
        })
    }

    fn is_ordered(self) -> bool {
        self.number % 5 != 4
    }

    /// Its own part of the noise, which also chooses its size.
    fn content(self) -> &'static str {
        let start = self.number * SENDERS.len() + self.sender;
        let sizes = SENDERS[self.sender];
        &NOISE[start..][..sizes[usize::from(NOISE.as_bytes()[start]) % sizes.len()]]
    }
}

async fn floods(ctx: Context, to: Pid, sender: usize, bytes: usize) -> Outcome<()> {
    for message in Flooded::all(sender, bytes) {
        let body = format!("{sender} {} {}", message.number, message.content());
        if message.is_ordered() {
            ctx.send(to, body).await?;
        } else {
            ctx.send_unordered(to, body).await?;
        }
    }
    Ok(())
}

/// Calls twice with each size.
async fn calls(ctx: Context, server: ServerRef<Reverser>, caller: usize) -> Outcome<()> {
    for (number, size) in MIXED.repeat(2).into_iter().enumerate() {
        let request = &NOISE[number * CALLERS + caller..][..size];
        #[cfg(attach)]
        let reply = ctx.runtime().call_timeout(&server, request.to_owned(), PATIENCE).await?;
        #[cfg(not(attach))]
        let reply = ctx.runtime().call_within(&server, request.to_owned(), PATIENCE).await?;
        if !reply.bytes().rev().eq(request.bytes()) {
            return Err(format!("the reply to call {number} of caller {caller} is wrong").into());
        }
    }
    Ok(())
}

/// Answers `PID BYTES` when it is ready for a flood, and then tells that pid what is wrong with the flood, or `intact`.
async fn audits(mut ctx: Context) -> Outcome<()> {
    let order = text(&mut ctx).await?;
    let (client, bytes) = order.split_once(' ').ok_or("not an order")?;
    let client = client.parse()?;
    ctx.send(client, "ready").await?;

    let verdict = audit(&mut ctx, bytes.parse()?).await;
    Ok(ctx.send(client, verdict.map_or_else(|error| error.to_string(), |()| "intact".to_owned())).await?)
}

/// Receives a flood: each message once and whole, and the ordered ones in the order of their sender.
async fn audit(ctx: &mut Context, bytes: usize) -> Outcome<()> {
    let numbers = |sender| Flooded::all(sender, bytes).map(|message| message.number).collect();
    let mut missing: Vec<BTreeSet<usize>> = (0..SENDERS.len()).map(numbers).collect();

    while missing.iter().any(|numbers| !numbers.is_empty()) {
        let body = text(ctx).await?;
        let mut fields = body.splitn(3, ' ');
        let sender: usize = fields.next().unwrap_or_default().parse()?;
        let number = fields.next().unwrap_or_default().parse()?;
        let message = Flooded { sender, number };
        let wrong = |what: &str| Err(format!("message {number} of sender {sender} {what}").into());

        if !missing.get_mut(sender).is_some_and(|numbers| numbers.remove(&number)) {
            return wrong("came twice, or was never sent");
        }
        if fields.next() != Some(message.content()) {
            return wrong("has other content");
        }
        let mut earlier = missing[sender].range(..number).map(|&number| Flooded { sender, number });
        if message.is_ordered() && earlier.any(Flooded::is_ordered) {
            return wrong("has overtaken another");
        }
    }
    Ok(())
}

async fn echo(ctx: &mut Context, to: Pid, body: &str) -> Outcome {
    ctx.send(to, format!("{} {body}", ctx.pid())).await?;
    text(ctx).await
}

/// Receives a message.
async fn text(ctx: &mut Context) -> Outcome {
    match ctx.recv().await {
        Received::Down { reason, .. } => Err(format!("the other process is down: {reason:?}").into()),
        received => Ok(String::from_utf8(received.message().ok_or("not a message")?.to_vec())?),
    }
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
