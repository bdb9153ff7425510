//! Once two nodes are connected, a global name has one living owner between them.

use std::time::Duration;

use futures_util::future::join_all;
use regatta::prelude::*;
use regatta::server::StartError;
use regatta::supervisor::ChildState;
use tokio::time::{Instant, sleep};

use super::processes::{Ask, Clerk, Log, Recorder, idle};
use super::world::{calm, connect, ms, pick, seeded, settle};

#[test]
fn a_process_that_loses_its_name_gets_an_exit_signal_and_a_server_stops_in_order() {
    seeded(async |rng, world| {
        let nodes = [world.node("here"), world.node("there")];
        let [early, late] = pick(rng, &[[0, 1], [1, 0]]).map(|index: usize| &nodes[index]);
        let names = ["plain", "trapping", "server"];
        let winner = Recorder::start(early.runtime());
        assert!(names.iter().all(|name| early.register_global(*name, winner.pid)));
        settle().await;

        let log = Log::default();
        let plain = late.runtime().process(idle(late.runtime())).expect("it runs");
        let trapping = Recorder::start(late.runtime());
        let server = late.runtime().spawn_server::<Clerk>(ServerOptions::default(), log.clone());
        for (name, pid) in names.into_iter().zip([plain.pid(), trapping.pid, server.pid()]) {
            assert!(late.register_global(name, pid));
        }
        if rng.bool() {
            assert!(late.runtime().suspend(server.pid()));
        }
        connect(&nodes[0], &nodes[1]).await;

        let lost = ExitReason::name_lost();
        assert_eq!([plain.join().await, server.join().await], [lost.clone(), lost.clone()]);
        assert_eq!(
            (trapping.take_reasons(), log.take(), winner.take()),
            (vec![lost], vec![Clerk::TERMINATED], vec![])
        );
        assert_eq!(late.runtime().whereis("trapping"), None);
        assert!(
            nodes
                .iter()
                .all(|node| names.iter().all(|name| node.whereis_global_pid(name) == Some(winner.pid)))
        );
    });
}

#[test]
fn callers_that_find_or_start_a_room_never_reach_a_loser() {
    for callers in [1, 20] {
        seeded(async |rng, world| {
            let (here, there) = world.pair().await;
            let third = world.node("third");
            connect(&third, &here).await;
            let log = Log::default();

            let enter = async |node: &ClusterNode, name: String, delay: Duration| {
                sleep(delay).await;
                if node.whereis_global(&name).is_none() {
                    let started =
                        node.runtime().start_global::<Clerk>(&name, ServerOptions::default(), log.clone());
                    assert!(matches!(started.await, Ok(_) | Err(StartError::Taken { .. })));
                }
                let room = ServerRef::<Clerk>::global(&name).expect("a name");
                node.runtime().cast(&room, 1).await.expect("the room is known");
                node.runtime().call(&room, Ask::Letters(0)).await.expect("the room answers");
            };
            let users =
                (0..callers).flat_map(|room| [&here, &there, &third, &here, &there].map(|node| (room, node)));
            join_all(users.map(|(room, node)| enter(node, format!("room/{room}"), ms(rng.u64(0..4))))).await;
            assert_eq!(log.take(), vec![1; 5 * callers]);
        });
    }
}

fn room(name: &str) -> ChildSpec {
    ChildSpec::global_server::<Clerk>(name, ServerOptions::default(), Log::default)
}

#[test]
fn a_room_that_a_split_has_duplicated_stays_closed() {
    seeded(async |_, world| {
        let nodes = [world.node("here"), world.node("there")];
        for node in &nodes {
            let rooms = node.runtime().start::<Supervisor>(SupervisorSpec::new(Strategy::Dynamic)).await;
            let child = room("room").restart(Restart::Transient);
            rooms.expect("it starts").start_child(node.runtime(), child).await.expect("the name is free");
            settle().await;
        }
        connect(&nodes[0], &nodes[1]).await;

        let room = ServerRef::<Clerk>::global("room").expect("a name");
        nodes[0].runtime().stop(&room, ExitReason::Normal).await.expect("the earlier room has won");
        sleep(ms(2_000)).await;
        assert!(nodes.iter().all(|node| node.whereis_global("room").is_none()));
    });
}

#[test]
fn a_stand_by_takes_many_names_over_at_once() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let witness = world.node("witness");
        connect(&witness, &here).await;
        let rooms = (0..100).map(|number| room(&format!("room/{number}")));
        let spec = rooms.fold(SupervisorSpec::new(Strategy::OneForOne), SupervisorSpec::child);
        let first = here.runtime().start::<Supervisor>(spec.clone()).await.expect("it starts");
        let second = there.runtime().start::<Supervisor>(spec).await.expect("it starts");

        here.runtime().stop(&first, ExitReason::Shutdown).await.expect("it runs");
        let taken =
            |node: &ClusterNode| node.global_names().iter().filter(|(_, owner)| owner == "there").count();
        witness.settled(|node| taken(node) > 0).await;
        let begun = Instant::now();
        witness.settled(|node| taken(node) == 100).await;
        // One after the other, each would take two round trips of 2 ms or more.
        assert!(begun.elapsed() < ms(300), "{:?}", begun.elapsed());

        calm().await;
        let children = second.which_children(there.runtime()).await.expect("it runs");
        assert!(children.iter().all(|child| matches!(child.state, ChildState::Running(_))));
    });
}
