//! For how long starts and supervisors wait for nodes, factories and names.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::SpawnRemote;
use regatta::cluster::{ConfirmName, SpawnError, SpawnRefusal};
use regatta::prelude::*;
use regatta::server::StartError;
use tokio::time::{Instant, sleep};

use super::world::{World, addr, assert_fails, assert_within, calm, connect, ms, seeded};

#[test]
fn a_missing_factory_or_a_failing_start_beside_an_absent_node_is_a_failure_after_thirty_seconds() {
    for (places, factory) in
        [(["there", "here"], "missing"), (["there", "absent"], "failing"), (["there", "absent"], "panicking")]
    {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;
            offer(&there, "failing", Desk { fails: true, ..Desk::default() });
            there.register_spawnable("panicking", |_, _| std::panic::resume_unwind(Box::new("as asked")));

            let begun = Instant::now();
            let spec = SupervisorSpec::default().child(here.remote_child("x", places, factory, Vec::new()));
            let supervisor = here.runtime().spawn_server::<Supervisor>(ServerOptions::default(), spec);
            assert_eq!(supervisor.join().await, ExitReason::Shutdown);
            assert_within(begun.elapsed(), ms(30_000)..=ms(30_600), "the wait");
        });
    }
}

#[test]
fn a_remote_init_may_take_longer_than_a_spawn() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        offer(&there, "slow", Desk { init_time: ms(20_000), ..Desk::default() });

        let begun = Instant::now();
        let supervisor = supervise(&here, here.remote_child("x", ["there"], "slow", Vec::new())).await;
        assert_within(begun.elapsed(), ms(20_000)..=ms(20_020), "the start");
        assert_eq!(running(&here, &supervisor).await, 1);
    });
}

#[test]
fn a_start_on_any_node_waits_for_a_slow_init_and_outlives_its_caller() {
    for place in ["here", "there"] {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;
            for node in [&here, &there] {
                node.offer_server(DESK, ServerOptions::named("desk"), |time| Desk {
                    init_time: ms(time),
                    ..Desk::default()
                });
            }

            let begun = Instant::now();
            let node = here.clone();
            let caller = here
                .runtime()
                .spawn(move |_| async move { node.start_on(place, DESK, None, &20_000).await.map(drop) });
            assert_eq!(caller.join().await, ExitReason::Normal);
            assert_within(begun.elapsed(), ms(20_000)..=ms(20_020), "the start");

            calm().await;
            let node = if place == "here" { &here } else { &there };
            let by = node.runtime().whereis("desk").expect("it runs");
            assert_eq!(node.runtime().process_info(by).expect("it runs").parent, None);
            assert_eq!(here.start_on(place, DESK, None, &0).await.err(), Some(SpawnError::Taken { by }));
        });
    }
}

#[test]
fn a_start_on_another_node_says_why_it_has_failed_and_whether_a_server_may_run() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let start = async |time| here.start_on("there", DESK, Some("desk"), &time).await.err();
        assert_eq!(start(0).await, Some(SpawnRefusal::NoFactory.into()));

        there.offer_server(DESK, ServerOptions::default(), |time| Desk {
            init_time: ms(time),
            fails: true,
            ..Desk::default()
        });
        assert_eq!(start(0).await, Some(SpawnError::Init(ExitReason::custom("it cannot start"))));
        let other_type = here.start_on("there", Factory::<Desk, bool>::new("desk"), None, &true).await;
        assert_fails(other_type, "rejected its arguments");

        let cut = async {
            calm().await;
            world.network.cut_off(addr(&there));
        };
        assert_eq!(tokio::join!(start(20_000), cut).0, Some(SpawnError::ConnectionLost));
    });
}

#[test]
fn a_spawn_is_refused_in_time_if_a_silent_node_has_its_name() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        there
            .runtime()
            .start_global::<Desk>("desk", ServerOptions::default(), Desk::default())
            .await
            .expect("it starts");
        offer(&here, "desk", Desk::default());
        world.network.cut_off(addr(&there));

        let begun = Instant::now();
        let options = SpawnRemote {
            register: Some("desk".to_owned()),
            deadline: Some(ms(400)),
            ..SpawnRemote::default()
        };
        let spawned = here.spawn_remote_with("here", "desk", Vec::new(), options).await;
        assert_eq!(spawned, Err(SpawnRefusal::NameTaken.into()));
        assert_within(begun.elapsed(), ms(200)..=ms(205), "the refusal");
    });
}

#[test]
fn a_caller_without_the_types_gives_the_arguments_of_a_server_as_json() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        there.offer_server(DESK, ServerOptions::default(), |time| Desk {
            init_time: ms(time),
            ..Desk::default()
        });
        assert_fails(here.spawn_remote("there", "desk", "soon".into()).await, "rejected its arguments");

        let begun = Instant::now();
        let pid = here.spawn_remote("there", "desk", "700".into()).await.expect("it is spawned");
        here.runtime().call(&ServerRef::<Desk>::from_pid(pid), ()).await.expect("it answers");
        assert_within(begun.elapsed(), ms(700)..=ms(720), "`init`");
    });
}

#[test]
fn a_child_whose_node_is_lost_during_its_init_starts_on_the_next_node() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        offer(&there, "desk", Desk { init_time: ms(20_000), ..Desk::default() });
        offer(&here, "desk", Desk::default());

        let cut = async {
            calm().await;
            world.network.cut_off(addr(&there));
        };
        let (supervisor, ()) = tokio::join!(
            supervise(&here, here.remote_child("x", ["there", "here"], "desk", Vec::new())),
            cut
        );
        assert_eq!(running(&here, &supervisor).await, 1);
    });
}

#[test]
fn a_start_under_a_global_name_waits_for_a_silent_node_only_until_the_call_timeout() {
    seeded(async |_, world| {
        let limits = regatta::Limits { call_timeout: ms(700), ..Default::default() };
        let here = world.node_with("here", |builder| builder.limits(limits));
        let there = world.node("there");
        connect(&here, &there).await;
        world.network.cut_off(addr(&there));

        let begun = Instant::now();
        let start = || here.runtime().start_global::<Desk>("desk", ServerOptions::default(), Desk::default());
        let first = start().await.expect("it starts");
        assert_within(begun.elapsed(), ms(700)..=ms(702), "the start");
        assert_eq!(start().await.err(), first.pid().map(|by| StartError::Taken { by }));
    });
}

#[test]
fn a_start_under_a_global_name_needs_a_node_and_a_valid_name() {
    seeded(async |_, world| {
        let runtime = world.runtime().build();
        let start = |name| runtime.start_global::<Desk>(name, ServerOptions::default(), Desk::default());
        assert_fails(start("desk").await, "needs a node");
        assert_eq!(start("").await.err(), Some(StartError::BadName));
    });
}

#[test]
fn a_supervised_global_server_stands_by_takes_over_in_a_partition_and_stops_when_that_heals() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let desk = Desk::default();
        let ends = desk.ends.clone();
        let child = ChildSpec::global_server::<Desk>("desk", ServerOptions::default(), move || desk.clone());
        let first = supervise(&here, child.clone()).await;
        let second = supervise(&there, child).await;
        let servers = async || [running(&here, &first).await, running(&there, &second).await];

        sleep(ms(40_000)).await;
        assert_eq!(servers().await, [1, 0]);
        world.network.cut_off(addr(&here));
        sleep(ms(5_000)).await;
        assert_eq!(servers().await, [1, 1]);

        world.network.heal();
        sleep(ms(5_000)).await;
        assert_eq!(servers().await, [1, 0]);
        assert_eq!(*ends.lock(), [ExitReason::custom("global name lost")]);
    });
}

#[test]
fn a_confirmation_that_fails_leaves_the_ordinary_name_of_its_process() {
    seeded(async |_, world| {
        let node = world.node_with("here", |builder| builder.expect_nodes(3));
        let holder = node.runtime().spawn(|_| std::future::pending::<()>()).pid();
        assert!(node.register_global("x", holder));

        assert_fails(
            node.register_global_confirmed("x", holder, ConfirmName::default()).await,
            "required nodes",
        );
        assert_eq!([node.whereis_global_pid("x"), node.runtime().whereis("x")], [Some(holder); 2]);
    });
}

#[test]
fn a_refused_start_names_the_winner_of_a_race() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let holder = async |node: &ClusterNode| match node
            .runtime()
            .start_global::<Desk>("desk", ServerOptions::default(), Desk::default())
            .await
        {
            Err(StartError::Taken { by }) => Some(by),
            started => started.expect("it starts").pid(),
        };
        let holders: [_; 4] =
            tokio::join!(holder(&here), holder(&here), holder(&there), holder(&there)).into();
        assert_eq!(holders, [here.whereis_global_pid("desk"); 4]);
    });
}

#[test]
fn a_global_server_ends_before_its_node_has_left_and_a_stand_by_takes_over() {
    for is_graceful in [true, false] {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;
            let desk = Desk::default();
            let ends = desk.ends.clone();
            let child =
                ChildSpec::global_server::<Desk>("desk", ServerOptions::default(), move || desk.clone());
            let first = supervise(&here, child.clone()).await;
            let second = supervise(&there, child).await;

            if is_graceful {
                assert!(here.leave(ms(5_000)).await.is_complete());
            }
            here.shutdown();
            here.ended().await;
            assert_eq!(*ends.lock(), [ExitReason::Shutdown]);

            sleep(ms(600)).await;
            assert!(!here.runtime().is_alive(first.pid().expect("it was started here")));
            assert_eq!(running(&there, &second).await, 1);
        });
    }
}

#[test]
fn a_global_server_runs_on_when_its_name_is_unregistered_and_is_killed_at_the_deadline_of_a_leave() {
    seeded(async |_, world| {
        let node = world.node("here");
        let desk = Desk { lingers: ms(9_000), ..Desk::default() };
        let start = async |name| {
            let server =
                node.runtime().start_global::<Desk>(name, ServerOptions::default(), desk.clone()).await;
            node.runtime().process(server.expect("it starts").pid().expect("a pid")).expect("it runs")
        };
        let [first, second] = [start("first").await, start("second").await];

        assert!(node.unregister_global("first"));
        sleep(ms(20_000)).await;
        assert!(node.runtime().is_alive(first.pid()));
        assert_eq!(node.leave(ms(1_000)).await.unique_killed, 1);
        assert_eq!(second.join().await, ExitReason::Killed);
    });
}

#[test]
fn a_global_supervisor_takes_as_long_to_stop_as_it_needs() {
    seeded(async |_, world| {
        let node = world.node("here");
        let child = ChildSpec::global_server::<Supervisor>("tree", ServerOptions::default(), slow_tree);
        let top = supervise(&node, child).await;

        let begun = Instant::now();
        node.runtime().stop(&top, ExitReason::Shutdown).await.expect("it runs");
        assert_within(begun.elapsed(), ms(8_000)..=ms(8_010), "the stop");
    });
}

#[test]
fn a_remote_supervisor_waits_for_the_named_children_of_its_predecessor() {
    for is_killed in [false, true] {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;
            there.register_spawnable("tree", |runtime, _| {
                runtime.spawn_server::<Supervisor>(ServerOptions::default(), slow_tree()).pid()
            });
            let spec = SupervisorSpec::default().child(here.remote_child("x", ["there"], "tree", Vec::new()));
            let top = here.runtime().start::<Supervisor>(spec).await.expect("it starts");
            let tree = async || {
                top.which_children(here.runtime()).await.expect("it runs")[0].pid().expect("a child")
            };
            let first = tree().await;

            if is_killed {
                there.runtime().kill(first);
            } else {
                world.network.cut_off(addr(&there));
                sleep(ms(4_000)).await;
                world.network.heal();
            }
            sleep(ms(12_000)).await;
            assert_ne!(tree().await, first);
        });
    }
}

#[test]
fn a_node_that_is_leaving_starts_no_server_under_a_global_name() {
    seeded(async |_, world| {
        let (here, _there) = world.pair().await;
        let left = here.leave(ms(1_000));
        let started = here.runtime().start_global::<Desk>("desk", ServerOptions::default(), Desk::default());
        assert_fails(started.await, "is leaving");
        left.await;
    });
}

#[test]
fn a_transient_child_moves_when_the_runtime_of_its_node_shuts_down() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        offer(&there, "desk", Desk::default());
        offer(&here, "desk", Desk::default());
        let child = here.remote_child("x", ["there", "here"], "desk", Vec::new());
        let supervisor = supervise(&here, child.restart(Restart::Transient)).await;

        there.runtime().shutdown().await;
        calm().await;
        let children = supervisor.which_children(here.runtime()).await.expect("the supervisor runs");
        assert!(children[0].pid().is_some_and(|pid| here.runtime().is_alive(pid)));
    });
}

#[test]
fn a_request_from_an_init_that_the_supervisor_waits_for_times_out() {
    seeded(async |_, world| {
        let node = world.node("here");
        let supervisor = supervise(&node, ChildSpec::process("old", |_| std::future::pending::<()>())).await;
        let desk = Desk { stops_child: Some((supervisor.clone(), "old")), ..Desk::default() };
        let child = ChildSpec::server::<Desk>("new", ServerOptions::default(), move || desk.clone());

        let begun = Instant::now();
        assert_fails(supervisor.start_child(node.runtime(), child).await, "may have happened: true");
        assert_within(begun.elapsed(), ms(5_000)..=ms(5_002), "the start");
    });
}

#[test]
fn a_stuck_unique_server_leaves_half_of_the_grace_period_to_other_servers() {
    seeded(async |_, world| {
        let node = world.node_with("here", |builder| builder.expect_nodes(1));
        let stuck = Desk { init_time: ms(600_000), ..Desk::default() };
        node.run_unique_server::<Desk>("stuck", Quorum::default(), move |_| stuck.clone()).expect("a name");
        let other = Desk::default();
        node.runtime().start::<Desk>(other.clone()).await.expect("it starts");
        node.settled(|node| node.whereis_global("stuck").is_some()).await;
        calm().await;

        node.runtime().shutdown_timeout(ms(500)).await;
        assert_eq!(*other.ends.lock(), [ExitReason::Shutdown]);
    });
}

#[test]
fn supervisors_of_named_remote_children_survive_fifty_rolling_restarts() {
    seeded(async |rng, world| {
        let mut members = Vec::new();
        for name in NODES {
            members.push(join(world, name, members.first()).await);
        }

        for restart in 0..50 {
            let (node, _) = members.remove(0);
            match rng.u8(..3) {
                0 => drop(node.leave(ms(2_000)).await),
                1 => drop(node.runtime().shutdown().await),
                _ => world.network.cut_off(addr(&node)),
            }
            node.shutdown();
            node.runtime().shutdown().await;

            members.push(join(world, node.name(), members.first()).await);
            sleep(ms(1_500)).await;
            for (node, supervisor) in &members {
                assert_eq!(running(node, supervisor).await, 3, "on {} after restart {restart}", node.name());
                assert_eq!(node.global_names().len(), 9, "on {} after restart {restart}", node.name());
            }
        }
    });
}

type Member = (ClusterNode, ServerRef<Supervisor>);

/// Its argument is the time that `init` takes, in milliseconds.
const DESK: Factory<Desk, u64> = Factory::new("desk");

const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Starts a node whose supervisor has the default intensity, and a child for each kind of global name on the other nodes.
/// The node registers its factories only when it is ready.
async fn join(world: &mut World, name: &str, seed: Option<&Member>) -> Member {
    let node = world.node_with(name, |builder| builder.expect_nodes(1));
    if let Some((seed, _)) = seed {
        connect(&node, seed).await;
    }

    let others = NODES.into_iter().filter(|other| *other != name);
    let mut spec = SupervisorSpec::new(Strategy::OneForOne);
    let started = node.remote_server("started", others.clone(), DESK, Some(&format!("{name}/started")), &0);
    spec = spec.child(started.expect("a number can be encoded"));
    for factory in ["registered", "confirmed"] {
        spec = spec.child(node.remote_child(
            factory,
            others.clone(),
            factory,
            format!("{name}/{factory}").into(),
        ));
    }
    let supervisor = node.runtime().start::<Supervisor>(spec).await.expect("it starts");

    node.ready().await;
    let text = |name| String::from_utf8(name).expect("a name");
    node.offer_server(DESK, ServerOptions::default(), |_| Desk::default());
    for (factory, is_confirmed) in [("registered", false), ("confirmed", true)] {
        let own = node.clone();
        node.register_spawnable(factory, move |runtime, name| {
            let desk = Desk { registers: Some((own.clone(), text(name))), is_confirmed, ..Desk::default() };
            runtime.spawn_server::<Desk>(ServerOptions::default(), desk).pid()
        });
    }
    (node, supervisor)
}

/// A supervisor of two named servers that each take 4 s to end.
fn slow_tree() -> SupervisorSpec {
    let desk = || Desk { lingers: ms(3_800), ..Desk::default() };
    let child = |name| ChildSpec::server::<Desk>(name, ServerOptions::named(name), desk);
    SupervisorSpec::default().child(child("first")).child(child("second"))
}

/// Starts a supervisor that allows no restart.
async fn supervise(node: &ClusterNode, child: ChildSpec) -> ServerRef<Supervisor> {
    let spec = SupervisorSpec::default().intensity(0, ms(5_000)).child(child);
    node.runtime().start::<Supervisor>(spec).await.expect("it starts")
}

async fn running(node: &ClusterNode, supervisor: &ServerRef<Supervisor>) -> u64 {
    supervisor.count_children(node.runtime()).await.expect("the supervisor runs").active
}

fn offer(node: &ClusterNode, factory: &str, desk: Desk) {
    node.register_spawnable(factory, move |runtime, _| {
        runtime.spawn_server::<Desk>(ServerOptions::default(), desk.clone()).pid()
    });
}

/// A server that keeps its names for a while after it was told to end.
#[derive(Clone, Default)]
struct Desk {
    /// The global name that it registers in `init`.
    registers: Option<(ClusterNode, String)>,
    is_confirmed: bool,
    /// The child that it asks a supervisor to stop in `init`.
    stops_child: Option<(ServerRef<Supervisor>, &'static str)>,
    init_time: Duration,
    /// How much longer than usual `terminate` takes.
    lingers: Duration,
    fails: bool,
    /// What `terminate` got.
    ends: Arc<Mutex<Vec<ExitReason>>>,
}

impl Server for Desk {
    type Args = Self;
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init(desk: Self, ctx: &mut Context) -> Result<Self, ExitReason> {
        ctx.trap_exit(true);
        if let Some((supervisor, id)) = &desk.stops_child
            && let Err(error) = supervisor.terminate_child(ctx.runtime(), *id).await
        {
            return Err(ExitReason::custom(format!("may have happened: {}", error.may_have_happened())));
        }

        let has_name = match &desk.registers {
            Some((node, name)) if desk.is_confirmed => {
                node.register_global_confirmed(name, ctx.pid(), ConfirmName::default()).await.is_ok()
            }
            Some((node, name)) => node.register_global(name, ctx.pid()),
            None => true,
        };
        sleep(desk.init_time).await;
        if has_name && !desk.fails { Ok(desk) } else { Err(ExitReason::custom("it cannot start")) }
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(());
        Next::Continue
    }

    async fn terminate(&mut self, reason: &ExitReason, _: &mut Context) {
        sleep(ms(200) + self.lingers).await;
        self.ends.lock().push(reason.clone());
    }
}
