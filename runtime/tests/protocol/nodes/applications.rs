//! A supervision tree is tied to the start, the readiness and the end of its node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use futures_util::future::join_all;
use regatta::attach::GetHealth;
use regatta::cluster::{NotReady, StaticSeeds};
use regatta::prelude::*;
use tokio::time::{Instant, sleep, timeout};

use super::processes::{Log, Recorder};
use super::world::{World, addr, assert_fails, calm, connect, ms, seeded};

const LONG: Duration = Duration::from_secs(25);

/// A server that counts in memory, and saves its count only in `terminate`. It does not trap exits.
#[derive(Clone)]
struct Part {
    name: String,
    diary: Log<String>,
    saved: Arc<AtomicU64>,
    count: u64,
    /// A global server that `terminate` calls.
    needs: Option<&'static str>,
    /// A global server without which `init` fails.
    starts_after: Option<&'static str>,
    terminate_time: Duration,
    /// For how long it defers each reply.
    reply_time: Option<Duration>,
    /// A supervisor that `init` starts with a link.
    pool: Option<SupervisorSpec>,
}

impl Part {
    fn new(name: &str, diary: &Log<String>) -> Self {
        Self {
            name: name.to_owned(),
            diary: diary.clone(),
            saved: Arc::default(),
            count: 0,
            needs: None,
            starts_after: None,
            terminate_time: ms(100),
            reply_time: None,
            pool: None,
        }
    }

    fn local(self) -> ChildSpec {
        ChildSpec::server::<Self>(self.name.clone(), ServerOptions::named(&self.name), move || self.clone())
    }

    fn global(self) -> ChildSpec {
        ChildSpec::global_server::<Self>(self.name.clone(), ServerOptions::default(), move || self.clone())
    }
}

impl Server for Part {
    type Args = Self;
    type Call = ();
    type Reply = ();
    /// It panics.
    type Cast = ();

    async fn init(part: Self, ctx: &mut Context) -> Result<Self, ExitReason> {
        if let Some(pool) = part.pool.clone() {
            ctx.start_link::<Supervisor>(pool).await.expect("the pool starts");
        }
        if let Some(other) = part.starts_after {
            ctx.call(&global(other), ()).await.map_err(|error| ExitReason::custom(error.to_string()))?;
        }
        part.diary.push(format!("+{}", part.name));
        Ok(Self { count: part.saved.load(SeqCst), ..part })
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        self.count += 1;
        match self.reply_time {
            Some(time) => drop(ctx.spawn_link(move |_| async move {
                sleep(time).await;
                caller.reply(());
            })),
            None => caller.reply(()),
        }
        Next::Continue
    }

    async fn cast(&mut self, (): (), _: &mut Context) -> Next {
        panic!("a bad request")
    }

    async fn terminate(&mut self, _: &ExitReason, ctx: &mut Context) {
        sleep(self.terminate_time).await;
        if let Some(other) = self.needs {
            ctx.call(&global(other), ()).await.expect("the other server still runs");
        }
        self.saved.store(self.count, SeqCst);
        self.diary.push(format!("-{}", self.name));
    }
}

fn global(name: &str) -> ServerRef<Part> {
    ServerRef::global(name).expect("a name")
}

const PART: Factory<Part, ()> = Factory::new("part");

/// Offers a part that has the name of its node.
fn offer(node: &ClusterNode, diary: &Log<String>) {
    let part = Part::new(node.name(), diary);
    node.offer_server(PART, ServerOptions::default(), move |()| part.clone());
}

fn tree(strategy: Strategy, children: impl IntoIterator<Item = ChildSpec>) -> SupervisorSpec {
    children.into_iter().fold(SupervisorSpec::new(strategy), SupervisorSpec::child)
}

async fn start(node: &ClusterNode, spec: SupervisorSpec) -> ServerRef<Supervisor> {
    node.runtime().start::<Supervisor>(spec).await.expect("the tree starts")
}

#[test]
fn each_way_out_stops_trees_in_reverse_order_and_lets_each_server_finish() {
    let ways_out: [fn(&ClusterNode); 3] = [
        |node| drop(node.leave(LONG)),
        ClusterNode::shutdown,
        |node| {
            let runtime = node.runtime().clone();
            tokio::spawn(async move { runtime.shutdown().await });
        },
    ];
    for way_out in ways_out {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;
            let diary = Log::default();
            let part = |name| Part::new(name, &diary);
            start(&there, tree(Strategy::OneForOne, [part("far").global()])).await;

            start(&here, tree(Strategy::OneForOne, [Part { needs: Some("far"), ..part("base") }.local()]))
                .await;
            let pool =
                Some(tree(Strategy::OneForOne, [Part { needs: Some("store"), ..part("worker") }.local()]));
            let inner = tree(Strategy::OneForAll, [Part { pool, ..part("manager") }.local()]);
            let leader = Part { needs: Some("store"), ..part("leader") };
            let children = [part("store").global(), ChildSpec::supervisor("inner", inner), leader.global()];
            start(&here, tree(Strategy::RestForOne, children)).await;
            diary.take();

            way_out(&here);
            sleep(ms(3_000)).await;
            assert_eq!(diary.take(), ["-leader", "-manager", "-worker", "-store", "-base"]);
        });
    }
}

#[test]
fn rolls_of_a_store_and_a_leader_lose_no_acknowledged_write() {
    for callers in [1, 20] {
        seeded(async |_, world| {
            let diary = Log::default();
            let leader = Part { needs: Some("store"), ..Part::new("leader", &diary) };
            let saved = leader.saved.clone();
            let spec = tree(Strategy::RestForOne, [Part::new("store", &diary).global(), leader.global()]);
            let front = world.node("front");
            let join = async |world: &mut World, name: &str| {
                let node = world.node_with(name, |it| it.discovery(StaticSeeds(vec![addr(&front)])));
                start(&node, spec.clone()).await;
                node
            };

            let acknowledged = AtomicU64::new(0);
            let call = async || loop {
                match front.runtime().call(&global("leader"), ()).await {
                    Ok(()) => drop(acknowledged.fetch_add(1, SeqCst)),
                    Err(error) => assert!(!error.may_have_happened(), "{error}"),
                }
                sleep(ms(100)).await;
            };
            let roll = async {
                let mut old = join(world, "n0").await;
                for number in 1..=3 {
                    sleep(ms(1_500)).await;
                    let new = join(world, &format!("n{number}")).await;
                    assert!(std::mem::replace(&mut old, new).leave(LONG).await.is_complete());
                }
                sleep(ms(1_500)).await;
                old.leave(LONG).await;
            };
            tokio::select! {
                biased;
                () = roll => {}
                _ = join_all((0..callers).map(|_| call())) => {}
            }

            assert_eq!(diary.take(), ["+store", "+leader", "-leader", "-store"].repeat(4));
            assert!(saved.load(SeqCst) > 20 * callers);
            assert_eq!(saved.load(SeqCst), acknowledged.load(SeqCst));
        });
    }
}

#[test]
fn a_stand_by_whose_child_needs_an_earlier_one_survives_a_slow_hand_over() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let diary = Log::default();
        let store = Part { terminate_time: ms(2_000), ..Part::new("store", &diary) };
        let front = Part { starts_after: Some("store"), ..Part::new("front", &diary) };
        let spec = tree(Strategy::OneForOne, [store.global(), front.global()]);
        for node in [&there, &here] {
            start(node, spec.clone()).await;
        }
        diary.take();

        there.leave(LONG).await;
        sleep(ms(1_500)).await;
        assert_eq!(diary.take(), ["-front", "-store", "+store", "+front"]);
    });
}

#[test]
fn a_remote_global_child_passes_over_a_node_that_has_not_found_its_peers() {
    seeded(async |_, world| {
        let here = world.node("here");
        let early = world.node_with("early", |it| it.expect_nodes(7));
        connect(&here, &early).await;
        let diary = Log::default();
        offer(&here, &diary);
        offer(&early, &diary);

        let child = here.remote_server("part", ["early", "here"], PART, Some("part"), &());
        start(&here, tree(Strategy::OneForOne, [child.expect("it has no arguments")])).await;
        assert_eq!(diary.take(), ["+here"]);
    });
}

#[test]
fn a_server_that_is_spawned_under_a_global_name_stops_before_its_node_has_left() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let diary = Log::default();
        offer(&there, &diary);
        let options = regatta::SpawnRemote { register: Some("part".to_owned()), ..Default::default() };
        here.spawn_remote_with("there", "part", Vec::new(), options).await.expect("it is spawned");

        there.leave(LONG).await;
        assert_eq!(diary.take(), ["+there", "-there"]);
    });
}

#[test]
fn a_node_answers_deferred_calls_before_it_stops_their_trees_while_its_global_server_serves_on() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let diary = Log::default();
        let slow = |name, time| Part { reply_time: Some(ms(time)), ..Part::new(name, &diary) };
        start(&there, tree(Strategy::OneForOne, [slow("leader", 700).global(), slow("own", 3_000).local()]))
            .await;

        let call = async |server: ServerRef<Part>, delay| {
            sleep(ms(delay)).await;
            here.runtime().call(&server, ()).await
        };
        let own = || ServerRef::on("there", "own").expect("names");
        let (report, early, late, global) = tokio::join!(
            there.leave(LONG),
            call(own(), 0),
            call(own(), 1_000),
            call(global("leader"), 2_900)
        );
        assert_eq!([early, late, global], [Ok(()), Err(regatta::SendError::NoProc.into()), Ok(())]);
        assert!(report.is_complete(), "{report:?}");
    });
}

#[test]
fn a_leave_reports_the_calls_that_it_has_had_to_cut_off() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let leader = Part { reply_time: Some(LONG), ..Part::new("leader", &Log::default()) };
        start(&there, tree(Strategy::OneForOne, [leader.global()])).await;

        let leader = global("leader");
        let (report, reply) = tokio::join!(there.leave(LONG), here.runtime().call(&leader, ()));
        assert_eq!((report.calls_unanswered, reply), (1, Err(CallError::Down(ExitReason::Shutdown))));
    });
}

#[test]
fn a_global_server_serves_while_a_later_tree_stops() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let diary = Log::default();
        start(&there, tree(Strategy::OneForOne, [Part::new("leader", &diary).global()])).await;
        let slow = Part { terminate_time: ms(4_000), ..Part::new("slow", &diary) };
        start(&there, tree(Strategy::OneForOne, [slow.local()])).await;

        let left = there.leave(LONG);
        sleep(ms(4_000)).await;
        assert_eq!(here.runtime().call(&global("leader"), ()).await, Ok(()));
        assert!(left.await.is_complete());
    });
}

#[test]
fn a_remote_child_can_still_call_the_leaving_node_of_its_supervisor() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let diary = Log::default();
        let part = Part { needs: Some("store"), ..Part::new("far", &diary) };
        there.offer_server(PART, ServerOptions::default(), move |()| part.clone());
        let far = here.remote_server("far", ["there"], PART, None, &()).expect("it has no arguments");
        start(&here, tree(Strategy::RestForOne, [Part::new("store", &diary).global(), far])).await;
        diary.take();

        assert!(here.leave(LONG).await.is_complete());
        assert_eq!(diary.take(), ["-far", "-store"]);
    });
}

#[test]
fn a_global_server_takes_its_place_among_the_trees_and_cannot_use_up_their_time() {
    let ways_out: [fn(&ClusterNode); 2] = [
        |node| drop(node.leave(ms(5_000))),
        |node| {
            let runtime = node.runtime().clone();
            tokio::spawn(async move { runtime.shutdown().await });
        },
    ];
    for (way_out, is_stuck) in ways_out.into_iter().flat_map(|way| [(way, false), (way, true)]) {
        seeded(async |_, world| {
            let node = world.node("alone");
            let diary = Log::default();
            start(&node, tree(Strategy::OneForOne, [Part::new("base", &diary).local()])).await;
            let room =
                Part { terminate_time: if is_stuck { LONG } else { ms(500) }, ..Part::new("room", &diary) };
            node.runtime()
                .start_global::<Part>("room", ServerOptions::default(), room)
                .await
                .expect("it starts");
            diary.take();

            way_out(&node);
            sleep(ms(5_000)).await;
            assert_eq!(diary.take(), if is_stuck { &["-base"][..] } else { &["-room", "-base"] });
        });
    }
}

#[test]
fn a_loser_that_is_stuck_is_killed_so_that_its_supervisor_stands_by() {
    seeded(async |_, world| {
        let [first, second] = ["first", "second"].map(|name| world.node(name));
        let diary = Log::default();
        start(&first, tree(Strategy::OneForOne, [Part::new("leader", &diary).global()])).await;
        calm().await;
        let stuck = Part { terminate_time: 10 * LONG, ..Part::new("leader", &diary) };
        start(&second, tree(Strategy::OneForOne, [stuck.global()]).intensity(0, LONG)).await;

        connect(&first, &second).await;
        first.leave(LONG).await;
        sleep(ms(30_000)).await;
        assert_eq!(second.whereis_global("leader").as_deref(), Some("second"));
    });
}

#[test]
fn only_the_holder_of_the_global_name_is_named_by_a_global_start() {
    seeded(async |_, world| {
        let node = world.node("alone");
        let part = Part::new("part", &Log::default());
        let start =
            |name| node.runtime().start_global::<Part>(name, ServerOptions::named("local"), part.clone());

        let by = start("one").await.expect("it starts").pid().expect("a pid");
        assert_eq!(start("one").await.err(), Some(regatta::server::StartError::Taken { by }));
        assert_fails(start("two").await, "the local name `local` is taken");
    });
}

#[test]
fn a_supervisor_that_is_killed_fails_its_node_unless_something_can_act_on_that() {
    for above in ["nothing", "a process", "a supervised process"] {
        seeded(async |_, world| {
            let node = world.node("alone");
            let trapping = ChildSpec::process("trapping", |ctx| async move {
                ctx.trap_exit(true);
                ctx.monitor(ctx.runtime().whereis("top").expect("its supervisor runs"));
                std::future::pending::<()>().await;
            });
            let spec = tree(Strategy::OneForOne, [trapping]);
            let inner = spec.clone();
            let owner = move |ctx: Context| {
                let spec = inner.clone();
                async move {
                    ctx.start_link_with::<Supervisor>(ServerOptions::named("top"), spec)
                        .await
                        .expect("it starts");
                    std::future::pending::<()>().await;
                }
            };
            match above {
                "nothing" => {
                    drop(node.runtime().spawn_server::<Supervisor>(ServerOptions::named("top"), spec));
                }
                "a process" => drop(node.runtime().spawn(owner)),
                _ => {
                    drop(start(&node, tree(Strategy::OneForOne, [ChildSpec::process("owner", owner)])).await);
                }
            }
            assert!(node.ready().await.is_ready());

            node.runtime().kill(node.runtime().whereis("top").expect("it runs"));
            calm().await;
            let readiness = node.readiness();
            assert_eq!(
                readiness.to_string().contains("was killed"),
                above != "a supervised process",
                "{above}: {readiness}"
            );
        });
    }
}

#[test]
fn a_rate_limit_on_claims_delays_starts_and_gives_no_name_two_owners() {
    seeded(async |_, world| {
        let acl = "grant = [{ peer = '*', verb = '*', target = '*' }]\nlimit = [{ peer = '*', claims_per_second = 5 }]";
        let [here, there] =
            ["here", "there"].map(|name| world.node_with(name, |it| it.acl(acl.parse().expect("an ACL"))));
        connect(&here, &there).await;

        let diary = Log::default();
        for number in 0..20 {
            let start = async |node: &ClusterNode| {
                let part = Part::new("room", &diary);
                node.runtime()
                    .start_global::<Part>(format!("room/{number}"), ServerOptions::default(), part)
                    .await
                    .is_ok()
            };
            assert_eq!([start(&here).await, start(&there).await], [true, false]);
        }
        assert_eq!(diary.take().len(), 20);
    });
}

#[test]
fn a_call_that_crosses_the_end_of_the_last_server_is_safe_to_retry() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        start(&there, tree(Strategy::OneForOne, [Part::new("leader", &Log::default()).global()])).await;

        let left = there.leave(LONG);
        let calls = (0..100).map(async |delay| {
            sleep(ms(550 + delay)).await;
            here.runtime().call(&global("leader"), ()).await.expect_err("the server is stopping")
        });
        assert_eq!(join_all(calls).await.into_iter().find(CallError::may_have_happened), None);
        assert!(left.await.is_complete());
    });
}

#[test]
fn servers_that_lose_their_names_together_finish_in_a_tree() {
    seeded(async |_, world| {
        let nodes = ["first", "second"].map(|name| world.node(name));
        let diary = Log::default();
        for node in &nodes {
            start(
                node,
                tree(Strategy::RestForOne, ["store", "leader"].map(|it| Part::new(it, &diary).global())),
            )
            .await;
            calm().await;
        }
        diary.take();

        connect(&nodes[0], &nodes[1]).await;
        sleep(ms(2_000)).await;
        let mut ends = diary.take();
        ends.sort();
        assert_eq!(ends, ["-leader", "-store"]);
    });
}

#[test]
fn a_remote_child_has_ended_before_its_successor_starts() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let diary = Log::default();
        for node in [&here, &there] {
            let part = Part::new(node.name(), &diary);
            node.register_spawnable("part", move |runtime, _| {
                runtime.spawn_server::<Part>(ServerOptions::default(), part.clone()).pid()
            });
        }
        let child = here.remote_child("part", ["there", "here"], "part", Vec::new());
        start(&here, tree(Strategy::OneForOne, [child]).intensity(0, LONG)).await;

        there.leave(LONG).await;
        calm().await;
        assert_eq!(diary.take(), ["+there", "-there", "+here"]);
    });
}

#[test]
fn a_remote_child_finishes_when_its_supervisor_is_lost() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let diary = Log::default();
        let part = Part::new("part", &diary);
        there.register_spawnable("part", move |runtime, _| {
            runtime.spawn_server::<Part>(ServerOptions::default(), part.clone()).pid()
        });
        start(&here, tree(Strategy::OneForOne, [here.remote_child("part", ["there"], "part", Vec::new())]))
            .await;

        world.network.cut_off(addr(&here));
        sleep(LONG).await;
        assert_eq!(diary.take(), ["+part", "-part"]);
    });
}

#[test]
fn a_busy_tree_still_has_time_for_terminate() {
    seeded(async |_, world| {
        let node = world.node("alone");
        let diary = Log::default();
        let busy = ChildSpec::process("busy", |ctx| async move {
            let _unread = ctx.try_send(ctx.pid(), "work");
            std::future::pending::<()>().await;
        });
        start(&node, tree(Strategy::OneForOne, [Part::new("store", &diary).local(), busy])).await;

        assert!(node.leave(ms(2_000)).await.is_complete());
        assert_eq!(diary.take(), ["+store", "-store"]);
    });
}

#[test]
fn a_global_start_waits_for_the_peers_and_a_local_child_does_not() {
    seeded(async |_, world| {
        let diary = Log::default();
        let part = |name| Part::new(name, &diary);
        let old = world.node("old");
        start(&old, tree(Strategy::OneForOne, [part("leader").global(), part("room").global()])).await;
        diary.take();

        let new = world.node_with("new", |it| it.expect_nodes(2));
        let supervisor =
            start(&new, tree(Strategy::OneForOne, [part("leader").global(), part("local").local()])).await;
        let starts = async {
            let alone = new.runtime().start_global::<Part>("room", ServerOptions::default(), part("room"));
            tokio::join!(alone, supervisor.start_child(new.runtime(), part("later").global()))
        };
        let mut starts = std::pin::pin!(starts);
        assert!(timeout(LONG, &mut starts).await.is_err());
        assert_eq!(diary.take(), ["+local"]);

        connect(&new, &old).await;
        let (room, later) = starts.await;
        assert!(matches!(room, Err(regatta::server::StartError::Taken { .. })) && later.is_ok());
        sleep(ms(2_000)).await;
        assert_eq!(diary.take(), ["+later"]);
    });
}

#[test]
fn the_first_node_goes_on_once_its_seeds_have_not_answered() {
    seeded(async |_, world| {
        let seeds = StaticSeeds(vec![world.address()]);
        let node = world.node_with("first", |it| it.discovery(seeds));
        let begun = Instant::now();
        let leader = Part::new("leader", &Log::default());
        node.runtime()
            .start_global::<Part>("leader", ServerOptions::default(), leader)
            .await
            .expect("it starts");
        assert!((ms(2_900)..ms(3_500)).contains(&begun.elapsed()), "{:?}", begun.elapsed());
    });
}

#[test]
fn a_supervisor_that_gives_up_fails_its_node_unless_it_is_observed() {
    for observer in ["none", "link", "monitor", "join"] {
        seeded(async |_, world| {
            let node = world.node("alone");
            let runtime = node.runtime();
            let spec = tree(Strategy::OneForOne, [Part::new("leader", &Log::default()).global()]);
            let supervisor = start(&node, spec).await.pid().expect("it was started here");
            let recorder = Recorder::start(runtime).pid;
            let process = runtime.process(supervisor).expect("it runs");
            match observer {
                "link" => assert!(runtime.link(recorder, supervisor)),
                "monitor" => assert!(runtime.monitor(recorder, supervisor).is_some()),
                "join" => drop(tokio::spawn(async move { process.join().await })),
                _ => {}
            }

            for _ in 0..2 {
                assert!(node.ready().await.is_ready());
                runtime.cast(&global("leader"), ()).await.expect("it runs");
                calm().await;
            }
            assert!(!runtime.is_alive(supervisor));

            let readiness = node.ready().await;
            let health =
                node.attach().ask("alone", &GetHealth::default()).await.expect("it answers itself").reply;
            let says_why = |text: &str| text.contains("`leader`") && text.contains("a bad request");
            let signs = [
                readiness.reasons() == [NotReady::Failed] && says_why(&readiness.to_string()),
                health.concerns.iter().any(|it| it.kind == "application" && says_why(&it.text)),
            ];
            assert_eq!(signs, [observer == "none"; 2], "{observer}: {readiness}");
        });
    }
}
