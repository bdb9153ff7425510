//! The commands of the prompt and `top`, on clusters with planted problems.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::time::{Duration, SystemTime};

use regatta::actor::{MailboxLimits, SpawnOptions};
use regatta::attach::{Attach, AttachError, Exchange, Query, QueryKind, Transport};
use regatta::cluster::{IssueOptions, Role};
use regatta::server::ServerOptions;
use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use regatta::{
    CallError, ClusterCa, ClusterClient, ClusterNode, Context, ExitReason, Next, NodeId, Pid, ReplyTo,
    Runtime, Server, ServerRef,
};
use regatta_console::{Command, Console, Response};

use crate::attach::steady;

const LONG: Duration = Duration::from_secs(170);
const SHORT: Duration = Duration::from_millis(20);

/// Calls the next relay with a number that is one lower, and replies at 0.
struct Relay(ServerRef<Self>);

impl Server for Relay {
    type Args = ServerRef<Self>;
    type Call = u32;
    type Reply = ();
    type Cast = ();

    async fn init(next: Self::Args, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(next))
    }

    async fn call(&mut self, hops: u32, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        if hops == 0 || ctx.call_timeout(&self.0, hops - 1, LONG).await.is_ok() {
            caller.reply(());
        }
        Next::Continue
    }
}

/// Nodes `a`, `b` and `c`, whose relays form a ring.
struct World {
    ca: ClusterCa,
    nodes: [ClusterNode; 3],
    console: Console,
}

impl World {
    async fn new() -> Self {
        let ca = ClusterCa::generate().expect("a CA");
        let nodes = ["a", "b", "c"].map(|name| start(&ca, name));
        let seed = nodes[0].local_addr().expect("it runs");
        for node in &nodes[1..] {
            node.connect(seed).await.expect("it connects");
        }
        // One relay calls by pid, the others by name.
        let by_name = |node| ServerRef::on(node, "relay").expect("two names");
        let by_pid = ServerRef::from_pid(Pid::new(nodes[2].id().incarnation, 1));
        for (node, next) in nodes.iter().zip([by_name("b"), by_pid, by_name("a")]) {
            node.runtime().start_with::<Relay>(ServerOptions::named("relay"), next).await.expect("it starts");
            node.settled(|node| node.peers().len() == 2).await;
        }
        let operator = ca.issue_as(Role::Operator, "alice", &IssueOptions::default()).expect("an identity");
        let client = ClusterClient::connect([seed], &operator).await.expect("it connects");
        Self { ca, nodes, console: Console::new(client.attach(), "a") }
    }

    async fn run(&mut self, line: &str) -> Response {
        self.console.run(&Command::parse(line).expect("a command")).await
    }

    /// Also adds a caller that waits for the cycle, and is no part of it.
    fn deadlock(&self) {
        let relay = ServerRef::<Relay>::on("a", "relay").expect("two names");
        self.nodes[0].runtime().spawn(|ctx| async move { drop(ctx.call_timeout(&relay, 3, LONG).await) });
    }
}

fn start(ca: &ClusterCa, name: &str) -> ClusterNode {
    let builder = ClusterNode::builder(name, Runtime::new(), &ca.issue(name).expect("an identity"));
    builder.goodbye(false).version(format!("1.{name}")).bind(([127, 0, 0, 1], 0).into()).expect("it starts")
}

/// Replies with its request.
struct Echo;

#[derive(serde::Serialize, serde::Deserialize)]
enum Order {
    Cancel,
    Move(i8, f32),
    Tag(Vec<u8>),
    Add { item: String, note: Option<String>, sizes: BTreeMap<u32, u128> },
}

impl Server for Echo {
    type Args = ();
    type Call = Order;
    type Reply = Order;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, order: Order, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(order);
        Next::Continue
    }
}

#[tokio::test]
async fn call_takes_and_shows_json() {
    let mut world = World::new().await;
    world.nodes[0].runtime().start_with::<Echo>(ServerOptions::named("echo"), ()).await.expect("it starts");
    let add = r#"{"Add":{"item":"pear","note":null,"sizes":{"7":"18446744073709551616"}}}"#;
    for json in [r#""Cancel""#, r#"{"Move":[-1,0.1]}"#, r#"{"Tag":[1,2,3,4,5,6,7,255]}"#, add] {
        let response = world.run(&format!("call echo --request '{json}'")).await;
        assert!(response.lines.concat().ends_with(&format!(" replied {json}")), "{response}");
        assert_eq!(response.json()["summary"]["reply"], json.parse::<serde_json::Value>().expect("JSON"));
    }

    for (line, shown) in [
        ("call echo -r Cancel", r#"replied "Cancel""#),
        ("call echo -r Cancel --dry-run", r#"with "Cancel""#),
        ("call echo 0", "replied 0"),
        (r#"call echo -r '{"Add": {"item": 5}}'"#, "in `Add.item`: found integer `5`, expected a string"),
        ("call echo -r Remove", "unknown variant `Remove`, expected one of `Cancel`, `Move`, `Tag`, `Add`"),
        (r#"call echo '{"Tag": []}'"#, "for JSON, put `--request` before it"),
    ] {
        let response = world.run(line).await.to_string();
        assert!(response.contains(shown), "{line}: {response}");
    }
    let error = Command::parse("call echo -r {Add}").expect_err("it is no JSON");
    assert!(error.contains("it is not JSON"), "{error}");
    assert_eq!(world.nodes[0].runtime().stats().postcard_fallbacks, 0);
}

#[tokio::test]
async fn a_waiting_request_is_shown_as_json_and_check_reports_refused_ones() {
    let mut world = World::new().await;
    let [a, b, _] = world.nodes.each_ref().map(|node| node.runtime().clone());
    let echo = a.start_with::<Echo>(ServerOptions::named("echo"), ()).await.expect("it starts");
    let pid = echo.pid().expect("by pid");
    let relay = ServerRef::<Echo>::on("a", "relay").expect("two names");

    a.suspend(pid);
    let waiting =
        b.spawn(
            |ctx| async move { while ctx.call_timeout(&echo, Order::Move(-1, 0.5), LONG).await.is_ok() {} },
        );
    while !world.run("mailbox echo --payloads").await.to_string().contains(r#"{"Move":[-1,0.5]}"#) {}
    b.kill(waiting.pid());

    b.spawn(|ctx| async move {
        while let Err(CallError::BadRequest(_)) = ctx.call(&relay, Order::Cancel).await {}
    });
    while !world
        .run("check --window 100ms")
        .await
        .to_string()
        .contains("a dropped requests and replies of servers")
    {}
}

#[tokio::test]
async fn nodes_shows_the_version_of_each_application() {
    let rows = World::new().await.run("nodes").await.json()["rows"].take();
    assert_eq!([0, 1, 2].map(|row| rows[row]["version"].clone()), ["1.a", "1.b", "1.c"]);
}

#[tokio::test]
async fn a_deadlock_over_three_nodes_is_found() {
    let mut world = World::new().await;
    world.deadlock();
    while !world.run("deadlocks").await.has_findings {}
    insta::assert_snapshot!(steady(&world.run("deadlocks").await.to_string()));
}

#[tokio::test]
async fn a_trace_follows_a_call_over_three_nodes_and_ignores_other_calls_to_the_same_servers() {
    let mut world = World::new().await;
    world.nodes[2].runtime().spawn(|ctx| async move {
        let relay = ServerRef::<Relay>::on("b", "relay").expect("two names");
        while ctx.call_timeout(&relay, 1, LONG).await.is_ok() {}
    });
    insta::assert_snapshot!(steady(&world.run("trace relay --follow --payloads --call 2").await.to_string()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn check_finds_nothing_on_a_healthy_cluster_and_then_eleven_planted_problems() {
    let mut world = World::new().await;
    let healthy = world.run("check").await;
    assert_eq!(healthy.exit_code(), 0, "{healthy}");

    let [a, b, c] = &world.nodes;
    let runtime = b.runtime();
    world.deadlock();
    let (_release, blocked) = std::sync::mpsc::channel::<()>();
    runtime.spawn(|_| async move { _ = tokio::task::block_in_place(|| blocked.recv()) });
    // More than there are lines for.
    for _ in 0..30 {
        runtime.suspend(runtime.spawn(|_| pending::<()>()).pid());
    }
    let mailbox = Some(MailboxLimits { messages_max: 1, ..MailboxLimits::default() });
    let full =
        runtime.spawn_with(SpawnOptions { mailbox, ..SpawnOptions::default() }, |_| pending::<()>()).pid();
    let slow = runtime.spawn(move |mut ctx| async move {
        while let Some(message) = ctx.recv().await.message() {
            let _refused = ctx.try_send(full, message);
            tokio::time::sleep(SHORT).await;
        }
    });
    (0..10_000).try_for_each(|_| runtime.try_send(slow.pid(), "work")).expect("there is room");
    let flaky = ChildSpec::process("flaky", |_| tokio::time::sleep(SHORT));
    let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(100, SHORT).child(flaky);
    a.runtime().start::<Supervisor>(spec).await.expect("it starts");
    let old = IssueOptions { at: SystemTime::now() - Duration::from_hours(23), ..IssueOptions::default() };
    a.set_identity(&world.ca.issue_with("a", &old).expect("an identity")).expect("it is valid");
    c.set_acl(
        "grant = [{ peer = '*', verb = ['send', 'attach:observe'], target = '*' }]".parse().expect("an ACL"),
    );
    assert!(b.register_global("denied-on-c", slow.pid()));
    let apart = tokio::runtime::Runtime::new().expect("a tokio runtime");
    let crashing = (apart.enter(), start(&world.ca, "d")).1;
    crashing.connect(a.local_addr().expect("it runs")).await.expect("it connects");
    apart.shutdown_background();

    let mut missing = BTreeSet::from([
        "busy",
        "certificate",
        "deadlock",
        "disagreement",
        "drops",
        "long mailbox",
        "lost node",
        "restart loop",
        "slow call",
        "stuck",
        "suspended",
    ]);
    for _ in 0..20 {
        let response = world.run("check").await;
        assert!(response.to_string().lines().count() <= 24, "{response}");
        assert!(
            response.table.rows.iter().all(|row| Command::parse(&row[2].to_string()).is_ok()),
            "{response}"
        );
        missing.retain(|problem| !response.lines.iter().any(|line| line.starts_with(problem)));
        if missing.is_empty() {
            return;
        }
    }
    panic!("{missing:?} are not in\n{}", world.run("check").await);
}

#[tokio::test]
async fn a_name_that_looks_like_an_address_does_not_reach_another_process() {
    let mut world = World::new().await;
    let b = &world.nodes[1];
    let pid = b.runtime().spawn(|_| pending::<()>()).pid();
    assert!(b.register_global("relay@b", pid) && b.register_global("bob@example.org", pid));
    assert!(world.run("kill relay@b").await.to_string().contains("write `relay@b@b`"));
    for name in ["relay@b@b", "bob@example.org"] {
        assert!(world.run(&format!("kill {name} --dry-run")).await.to_string().contains("would kill b#2"));
    }
}

#[tokio::test]
async fn nodes_that_connect_only_on_demand_do_not_disagree() {
    let mut world = World::new().await;
    let builder = ClusterNode::builder("d", Runtime::new(), &world.ca.issue("d").expect("an identity"));
    let d = builder.connect_all(false).bind(([127, 0, 0, 1], 0).into()).expect("it starts");
    assert!(d.register_global("on-d", d.runtime().spawn(|_| pending::<()>()).pid()));
    // More members than an entry lists come before the one on `d`.
    for runtime in [world.nodes[0].runtime(); 8].into_iter().chain([d.runtime()]) {
        runtime.join_group("g", runtime.spawn(|_| pending::<()>()).pid()).expect("it lives");
    }
    d.connect(world.nodes[0].local_addr().expect("it runs")).await.expect("it connects");
    for node in world.nodes.iter().chain([&d]) {
        node.settled(|node| node.members().len() == 3).await;
    }
    world.nodes[0]
        .settled(|a| a.global_names_count() == 1 && a.runtime().group_members("g").len() == 9)
        .await;
    let diff = world.run("diff").await;
    assert!(!diff.has_findings, "{diff}");
}

/// Two nodes. One of them may be of a release without buckets of names.
#[derive(Debug)]
struct Split {
    nodes: [ClusterNode; 2],
    earlier: Option<&'static str>,
}

impl Transport for Split {
    fn nodes(&self) -> Vec<NodeId> {
        self.nodes.iter().map(|node| node.id().clone()).collect()
    }

    fn exchange<'a>(&'a self, node: &'a str, mut query: Query) -> Exchange<'a> {
        // Such a node skips field 6, which is all that a `DigestNames` has.
        if self.earlier == Some(node) && query.kind() == QueryKind::Entries && query.body == [6 << 3, 1] {
            query.body.clear();
        }
        self.nodes[usize::from(node == "b")].exchange(node, query)
    }
}

/// Members of which only `a` answers.
#[derive(Debug)]
struct Silent {
    a: ClusterNode,
    members: Vec<NodeId>,
}

impl Transport for Silent {
    fn nodes(&self) -> Vec<NodeId> {
        self.members.clone()
    }

    fn exchange<'a>(&'a self, node: &'a str, query: Query) -> Exchange<'a> {
        if node == "a" {
            self.a.exchange(node, query)
        } else {
            Box::pin(async { Err(AttachError::BadReply) })
        }
    }
}

#[tokio::test]
async fn no_check_calls_nodes_healthy_that_are_gone_or_do_not_answer() {
    let ca = ClusterCa::generate().expect("a CA");
    let [a, b] = ["a", "b"].map(|name| start(&ca, name));

    for (members, verdict) in [
        (vec![], "no node could be checked"),
        (vec![b.id().clone()], "no node could be checked"),
        (vec![a.id().clone(), b.id().clone()], ", but the check is incomplete"),
    ] {
        let mut console = Console::new(Attach::new(Silent { a: a.clone(), members }), "a");
        for line in ["check --window 10ms", "deadlocks", "diff"] {
            let response = console.run(&Command::parse(line).expect("a command")).await;
            assert!(response.exit_code() == 2 && response.lines[0].ends_with(verdict), "{line}: {response}");
        }
    }
}

#[tokio::test]
async fn diff_reads_only_the_names_near_a_difference_unless_a_node_is_of_an_earlier_release() {
    let ca = ClusterCa::generate().expect("a CA");
    let nodes = ["a", "b", "c"].map(|name| start(&ca, name));
    let [a, b, c] = &nodes;
    for number in 0..5_000 {
        assert!(c.register_global(format!("name-{number}"), c.runtime().spawn(|_| pending::<()>()).pid()));
    }
    // `a` and `b` both know the names of `c`, and deny each other's.
    for node in [a, b] {
        node.set_acl(
            "grant = [{ peer = 'node/c', verb = 'register', target = '*' }]".parse().expect("an ACL"),
        );
        node.connect(c.local_addr().expect("it runs")).await.expect("it connects");
        node.settled(|node| node.global_names_count() == 5_000).await;
    }
    assert!(b.register_global("only-on-b", b.runtime().spawn(|_| pending::<()>()).pid()));

    let mut bytes = Vec::new();
    for earlier in [None, Some("a")] {
        let split = Split { nodes: [a.clone(), b.clone()], earlier };
        let diff =
            Console::new(Attach::new(split), "a").run(&Command::parse("diff").expect("a command")).await;
        let names = diff.table.rows.iter().filter(|row| row[0].to_string() == "name");
        assert_eq!(names.map(|row| row[1].to_string()).collect::<Vec<_>>(), ["only-on-b"; 2], "{diff}");
        bytes.push(diff.cost.bytes);
    }
    assert!(bytes[0] < 20_000 && bytes[1] > 400_000, "{bytes:?}");
}

#[tokio::test]
async fn a_tree_is_shown_although_its_supervisors_do_not_reply() {
    let mut world = World::new().await;
    let runtime = world.nodes[0].runtime();
    for _ in 0..8 {
        let supervisor = runtime.start::<Supervisor>(SupervisorSpec::new(Strategy::OneForOne)).await;
        runtime.suspend(supervisor.expect("it starts").pid().expect("it is local"));
    }
    assert_eq!(world.run("tree").await.to_string().matches("busy").count(), 8);
    assert!(world.run("check").await.to_string().contains("not all supervisors on a were checked"));
}

#[tokio::test(start_paused = true)]
async fn a_spawn_whose_process_fails_to_start_is_an_error_with_the_reason() {
    let node = start(&ClusterCa::generate().expect("a CA"), "a");
    node.register_spawnable("picky", |runtime, _| {
        runtime.spawn(|_| async { ExitReason::custom("no argument") }).pid()
    });
    let response =
        Console::new(node.attach(), "a").run(&Command::parse("spawn picky").expect("a command")).await;
    assert_eq!(
        response.errors(),
        ["error: a: the process was spawned, and ended at once: custom: no argument"]
    );
}

#[tokio::test]
async fn info_says_when_a_list_is_cut() {
    let mut world = World::new().await;
    let runtime = world.nodes[0].runtime().clone();
    for groups in 1..=17 {
        runtime
            .join_group(format!("g{groups}"), runtime.whereis("relay").expect("it runs"))
            .expect("it lives");
        assert_eq!(world.run("info relay").await.to_string().contains("only the first 16"), groups > 16);
    }
}

#[cfg(feature = "top")]
#[tokio::test]
async fn top_shows_changes_and_details_in_80_by_24() {
    use ratatui::termion::event::Key::{self, Char, Down, Esc, Right};

    let world = World::new().await;
    let mut terminal =
        ratatui::Terminal::new(ratatui::backend::TestBackend::new(80, 24)).expect("it cannot fail");
    let (mut screen, runtime) = (regatta_console::top::Screen::new("a"), world.nodes[1].runtime());
    let stuck = runtime.spawn(|_| pending::<()>()).pid();
    runtime.set_label(stuck, "stuck \x1b[2J with a very long label");
    let mut pictures = String::new();
    let steps: [&[Key]; 7] = [
        &[],
        &[Right],
        &[Down],
        &[Char('\n')],
        &[Esc, Char('s'), Char('/'), Char('y'), Char(' ')],
        &[Esc, Char('\t')],
        &[Char('?')],
    ];
    for keys in steps {
        assert!(keys.iter().all(|key| screen.press(*key)));
        screen.refresh(&world.console).await;
        runtime.try_send(stuck, "unread").expect("there is room");
        terminal.draw(|frame| screen.draw(frame)).expect("it cannot fail");
        let picture = terminal.backend().to_string().replace(['"', '─', '│'], " ");
        pictures.extend(steady(&picture).split_inclusive('\n').filter(|line| *line != "\n"));
    }
    insta::assert_snapshot!(pictures);
    assert!(!screen.press(Char('q')));
    terminal.backend_mut().resize(3, 2);
    terminal.draw(|frame| screen.draw(frame)).expect("any size works");
}
