//! ACLs, their limits and the audit log, as programs see them.

use std::fs;
use std::time::Duration;

use regatta::actor::AckError;
use regatta::attach::{Action, AttachError, Inspect, Operate};
use regatta::cluster::{AuditLog, IssueOptions, Role, SpawnError, SpawnRefusal};
use regatta::server::ServerOptions;
use regatta::{
    CallError, ClusterCa, ClusterClient, ClusterNode, Context, ExitReason, Next, Pid, Received, ReplyTo,
    Runtime, SendError, Server, ServerRef, SpawnRemote,
};
use serde_json::Value;
use tempfile::TempDir;

use super::world::{Probe, anywhere, bind, connect, park, run};

const LONG: Duration = Duration::from_secs(100);
const DENIED: Result<(), AckError> = Err(AckError::NotDelivered(SendError::Denied));

/// Node `a` has an ACL in a file, an audit log, the server `echo` and the factory `worker`. Node `b` is its peer.
struct World {
    a: ClusterNode,
    b: ClusterNode,
    ca: ClusterCa,
    log: AuditLog,
    dir: TempDir,
}

impl World {
    async fn with(acl: &str) -> Self {
        let (ca, dir) = (ClusterCa::generate().expect("a CA"), tempfile::tempdir().expect("a folder"));
        let log = AuditLog::open(dir.path().join("audit.log")).expect("it is new");
        fs::write(dir.path().join("acl.toml"), acl).expect("it is writable");
        let builder = ClusterNode::builder("a", Runtime::new(), &ca.issue("a").expect("an identity"));
        let a = builder
            .acl_file(dir.path().join("acl.toml"))
            .audit(log.clone())
            .bind(anywhere())
            .expect("it starts");
        a.register_spawnable("worker", |runtime, _| runtime.spawn(|_| park()).pid());
        let b = bind("b", &ca.issue("b").expect("an identity"));
        for node in [&a, &b] {
            node.runtime().start_with::<Echo>(ServerOptions::named("echo"), ()).await.expect("it starts");
        }
        connect(&b, &a).await;
        Self { a, b, ca, log, dir }
    }

    /// Sends from a process of `b`, and waits for the acknowledgement.
    async fn send(&self, to: Pid) -> Result<(), AckError> {
        let (done, result) = tokio::sync::oneshot::channel();
        self.b
            .runtime()
            .spawn(move |ctx| async move { drop(done.send(ctx.send_acked(to, "secret", LONG).await)) });
        result.await.expect("the process runs")
    }

    fn audit(&self) -> Vec<Value> {
        self.log.flush();
        let path = self.dir.path().join("audit.log");
        let text = fs::read_to_string(&path).expect("it exists");
        assert!(text.is_ascii() && !text.contains("secret"), "{text}");
        assert_eq!(AuditLog::verify(path).expect("it is intact").lines, text.lines().count() as u64);
        text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
    }

    fn denials(&self) -> Vec<String> {
        let text = |line: &Value| {
            ["verb", "target", "reason"].map(|key| line[key].as_str().expect("a text")).join(" ")
        };
        self.audit().iter().map(text).collect()
    }
}

struct Echo;

impl Server for Echo {
    type Args = ();
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(());
        Next::Continue
    }
}

async fn call(from: &Runtime, node: &str, name: &str) -> Result<(), CallError> {
    from.call_timeout(&ServerRef::<Echo>::on(node, name).expect("valid names"), (), LONG).await
}

fn grant(verb: &str, target: &str) -> String {
    format!("[[grant]]\npeer = 'node/b'\nverb = '{verb}'\ntarget = '{target}'\n")
}

#[test]
fn a_denial_is_the_same_for_existing_and_absent_targets_and_is_audited() {
    run(async {
        let world = World::with("grant = []").await;
        let (a, b) = (&world.a, &world.b);
        let (mut probe, mut expected) = (Probe::start(b), Vec::new());
        let (echo, absent) =
            (a.runtime().whereis("echo").expect("it runs"), Pid::new(a.id().incarnation, 999));
        for (pid, name, factory) in [(echo, "echo", "worker"), (absent, "\"ab\\sent\u{202e}😀", "absent")] {
            assert_eq!(world.send(pid).await, DENIED);
            assert_eq!(call(b.runtime(), "a", name).await, Err(SendError::Denied.into()));
            assert_eq!(
                b.spawn_remote("a", factory, b"secret".into()).await,
                Err(SpawnRefusal::Denied.into())
            );
            let (_, _, reference) =
                probe.act(move |ctx| (ctx.runtime().kill(pid), ctx.link(pid), ctx.monitor(pid))).await;
            assert_eq!(probe.next().await, Received::Exit { from: pid, reason: ExitReason::Denied });
            assert_eq!(probe.next().await, Received::Down { reference, pid, reason: ExitReason::Denied });
            assert_eq!(b.remote_pids("a").await, Err(AttachError::Denied));
            let pid = &*format!("#{}", pid.serial());
            let denied = [
                ("send", pid),
                ("send", name),
                ("spawn", factory),
                ("exit", pid),
                ("link", pid),
                ("monitor", pid),
                ("attach:observe", "a"),
            ];
            expected.extend(denied.map(|(verb, target)| format!("{verb} {target} no_grant")));
        }
        assert_eq!(call(a.runtime(), "b", "echo").await, Ok(()), "a reply needs no grant");
        assert!(a.runtime().is_alive(echo));
        assert_eq!((world.denials(), a.stats().requests_denied), (expected, 14));
        assert!(
            world
                .audit()
                .iter()
                .all(|line| line["peer"] == "node/b" && line["serial"] == b.identity().certificate().serial)
        );
    });
}

#[test]
fn a_pid_or_alias_can_be_sent_to_only_while_its_process_has_a_granted_name() {
    run(async {
        let world = World::with(&grant("send", "cart/*")).await;
        let (probe, runtime) = (Probe::start(&world.a), world.a.runtime());
        for number in 0..1_000 {
            runtime.register(format!("another/{number}"), probe.pid()).expect("it is free");
        }
        for to in [probe.pid(), probe.act(Context::alias).await] {
            assert_eq!(world.send(to).await, DENIED);
            runtime.register("cart/7", probe.pid()).expect("it is free");
            assert_eq!(world.send(to).await, Ok(()));
            runtime.unregister("cart/7", probe.pid());
            assert_eq!(world.send(to).await, DENIED);
        }
        world.a.set_acl(grant("send", "*").parse().expect("an ACL"));
        assert_eq!(world.send(Probe::start(&world.a).pid()).await, Ok(()));
    });
}

#[test]
fn names_and_groups_follow_the_file() {
    run(async {
        let World { a, b, dir, .. } = World::with(&grant("register", "old*")).await;
        let pid = b.runtime().spawn(|_| park()).pid();
        for name in ["new", "old"] {
            assert!(b.register_global(name, pid));
            b.runtime().join_group(name, pid).expect("it lives");
        }
        let sees = |name| (a.whereis_global(name).is_some(), a.runtime().group_members(name).len());
        a.settled(|_| sees("old") == (true, 1)).await;
        assert_eq!(sees("new"), (false, 0));

        // With a byte order mark and a comment in Latin-1.
        let file = [b"\xef\xbb\xbf# Gr\xf6\xdfe\n", grant("register", "new*").as_bytes()].concat();
        fs::write(dir.path().join("acl.toml"), file).expect("it is writable");
        a.settled(|_| sees("new") == (true, 1)).await;
        assert_eq!(sees("old"), (false, 0));
    });
}

#[test]
fn a_spawner_may_use_its_children_within_its_quota() {
    run(async {
        let world = World::with(&(grant("spawn", "*") + "[[limit]]\npeer = '*'\nprocesses = 2")).await;
        let (a, b) = (&world.a, &world.b);
        let spawn = |factory| b.spawn_remote("a", factory, Vec::new());
        a.register_spawnable("existing", |runtime, _| runtime.whereis("echo").expect("it runs"));
        assert_eq!(world.send(spawn("existing").await.expect("a pid")).await, DENIED, "it is not a child");
        let (node, link) = (b.clone(), SpawnRemote { link: true, ..SpawnRemote::default() });
        let linker = b.runtime().spawn(|_| async move {
            assert_eq!(
                node.spawn_remote_with("a", "existing", Vec::new(), link).await,
                Err(SpawnRefusal::Denied.into())
            );
        });
        assert_eq!(linker.join().await, ExitReason::Normal);
        assert_eq!(spawn("absent").await, Err(SpawnRefusal::NoFactory.into()));
        let named = SpawnRemote { register: Some("name".into()), ..SpawnRemote::default() };
        assert_eq!(
            b.spawn_remote_with("a", "worker", Vec::new(), named).await,
            Err(SpawnRefusal::Denied.into())
        );

        let limited = Err(SpawnError::Refused(SpawnRefusal::Limited));
        let (first, second, third) = tokio::join!(biased; spawn("worker"), spawn("worker"), spawn("worker"));
        assert_eq!(third, limited);
        let (first, second) = (first.expect("within the quota"), second.expect("within the quota"));
        assert_eq!(world.send(second).await, Ok(()));
        b.runtime().kill(first);
        while spawn("worker").await == limited {}
        assert!(!a.runtime().is_alive(first));

        a.set_acl(Default::default());
        assert_eq!(world.send(second).await, DENIED);
    });
}

#[test]
fn only_a_bound_child_ends_with_the_connection() {
    run(async {
        let World { a, b, dir: _dir, .. } = World::with(&grant("spawn", "worker")).await;
        let spawn = async |bound| {
            let options = SpawnRemote { bound, ..SpawnRemote::default() };
            b.spawn_remote_with("a", "worker", Vec::new(), options).await.expect("it is granted").pid
        };
        let (free, pid, mut probe) = (spawn(false).await, spawn(true).await, Probe::start(&a));
        let reference = probe.act(move |ctx| ctx.monitor(pid)).await;
        b.shutdown();
        assert_eq!(probe.next().await, Received::Down { reference, pid, reason: ExitReason::Killed });
        assert!(a.runtime().is_alive(free));
    });
}

#[test]
fn a_peer_above_a_rate_gets_another_error_than_one_without_the_right() {
    run(async {
        let limit =
            "[[limit]]\npeer = '*'\ncalls_per_second = 0\nspawns_per_second = 0\nqueries_per_second = 0";
        let world = World::with(&(grant("*", "*") + limit)).await;
        assert_eq!(call(world.b.runtime(), "a", "echo").await, Err(SendError::Limited.into()));
        assert_eq!(world.b.spawn_remote("a", "worker", Vec::new()).await, Err(SpawnRefusal::Limited.into()));
        assert_eq!(world.b.remote_pids("a").await, Err(AttachError::Limited));
        assert_eq!(world.denials(), ["send echo rate", "spawn worker rate", "attach:observe a rate"]);
    });
}

#[test]
fn an_operator_only_attaches_even_without_an_acl() {
    run(async {
        let world = World::with("grant = []").await;
        let alice =
            world.ca.issue_as(Role::Operator, "alice", &IssueOptions::default()).expect("an identity");
        let client = ClusterClient::connect(world.b.local_addr(), &alice).await.expect("it connects");
        assert_eq!(client.remote_processes("b").await.map(|all| all.len()), Ok(1));
        assert_eq!(call(client.runtime(), "b", "echo").await, Err(SendError::Denied.into()));
    });
}

#[test]
fn without_an_acl_an_operator_reads_payloads_and_kills() {
    run(async {
        let ca = ClusterCa::generate().expect("a CA");
        let node = bind("a", &ca.issue("a").expect("an identity"));
        let process = node.runtime().spawn(|_| park());
        node.runtime().try_send(process.pid(), "secret").expect("it lives");
        let ops = ca.issue_as(Role::Operator, "ops", &IssueOptions::default()).expect("an identity");
        let attach = ClusterClient::connect(node.local_addr(), &ops).await.expect("it connects").attach();

        let inspect = Inspect { target: process.pid().into(), mailbox_max: 1 };
        let inspection = attach.with_payloads().ask("a", &inspect).await.expect("it is allowed").reply;
        assert_eq!(inspection.mailbox[0].payload, b"secret");

        let kill =
            Operate { action: Action::Kill.into(), target: process.pid().into(), ..Default::default() };
        attach.ask("a", &kill).await.expect("it is allowed");
        assert_eq!(process.join().await, ExitReason::Killed);
    });
}

#[test]
fn a_flood_of_denials_is_counted_and_does_not_keep_strangers_out_of_the_audit_log() {
    run(async {
        let world = World::with("grant = []").await;
        for _ in 0..1_000 {
            world.b.send("a", "echo", b"secret").await.expect("they are connected");
        }
        assert_eq!(world.b.send_acked("a", "echo", b"secret", LONG).await, DENIED);
        assert_eq!(world.a.stats().requests_denied, 1_001);

        let foreign = ClusterCa::generate().expect("a CA");
        let roots = [foreign.certificate_pem(), world.ca.certificate_pem()].concat();
        let stranger = foreign.issue("x").and_then(|x| x.with_roots(&roots, None)).expect("an identity");
        ClusterClient::connect(world.a.local_addr(), &stranger).await.expect_err("it is not trusted");
        let denials = world.denials();
        // One more line per second, and the test's deadline is 150 s.
        assert!((101..=251).contains(&denials.len()), "{}", denials.len());
        assert_eq!(denials.last().map(String::as_str), Some("connect a unknown_ca"));

        while world.audit().len() == denials.len() {
            assert_eq!(world.b.send_acked("a", "echo", b"secret", LONG).await, DENIED);
        }
        let of_b = world.audit().into_iter().filter(|line| line["peer"] == "node/b");
        let accounted: u64 = of_b.map(|line| 1 + line["left_out"].as_u64().expect("a number")).sum();
        assert_eq!(accounted, world.a.stats().requests_denied);
    });
}

#[test]
fn inspect_and_kill_need_their_rights_whether_or_not_the_process_exists_and_are_audited() {
    run(async {
        let world = World::with("grant = []").await;
        let alice =
            world.ca.issue_as(Role::Operator, "alice", &IssueOptions::default()).expect("an identity");
        let attach =
            ClusterClient::connect(world.a.local_addr(), &alice).await.expect("it connects").attach();
        let echo = world.a.runtime().whereis("echo").expect("it runs");
        let inspect = |pid: Pid| Inspect { target: pid.into(), mailbox_max: 1 };
        let kill = async |pid: Pid, dry_run| {
            let (action, payload) = (Action::Kill.into(), b"secret".into());
            let request = Operate {
                action,
                target: pid.into(),
                payload,
                dry_run,
                timeout_ms: 4_000,
                ..Default::default()
            };
            attach.ask("a", &request).await.map(|answer| answer.reply.down)
        };
        for pid in [echo, Pid::new(echo.incarnation(), 999)] {
            assert_eq!(attach.ask("a", &inspect(pid)).await, Err(AttachError::Denied));
            assert_eq!(kill(pid, false).await, Err(AttachError::Denied));
        }
        assert_eq!(world.denials(), ["attach:observe a no_grant", "attach:operate a no_grant"].repeat(2));

        let acl = "grant = [{ peer = '*', verb = ['attach:observe', 'attach:operate'], target = 'a' }]";
        world.a.set_acl(acl.parse().expect("an ACL"));
        assert_eq!(attach.with_payloads().ask("a", &inspect(echo)).await, Err(AttachError::Denied));
        let of_another_start = Pid::new(regatta::Incarnation::from_raw(7), echo.serial());
        assert_eq!(kill(of_another_start, false).await, Err(AttachError::Refused("no such process".into())));
        assert_eq!(kill(echo, true).await, Ok(None));
        attach.ask("a", &inspect(echo)).await.expect("it lives");
        assert_eq!(kill(echo, false).await, Ok(Some("killed".into())));
        let line = |line: &Value| {
            ["decision", "verb", "target", "detail"].map(|key| line[key].as_str().expect("a text")).join(" ")
        };
        let expected = [
            "denied attach:payload a payloads",
            "allowed attach:operate <7.1> kill",
            "allowed attach:operate #1 dry run: kill",
            "allowed attach:operate #1 kill",
        ];
        assert_eq!(world.audit()[4..].iter().map(line).collect::<Vec<_>>(), expected);

        let victim = world.a.runtime().spawn(|_| park()).pid();
        let mut done = 0;
        while kill(victim, true).await.is_ok() {
            done += 1;
        }
        assert_eq!(world.audit().len(), 8 + done, "what the log has no room for is refused");
    });
}
