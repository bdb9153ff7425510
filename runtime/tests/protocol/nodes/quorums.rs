//! The voters of confirmed names, and unique servers.

use fastrand::Rng;
use regatta::attach::ListTree;
use regatta::cluster::{ConfirmName, ConfirmNameError, NotReady, Quorum};
use regatta::{ClusterNode, ExitReason, Limits, ServerRef};
use tokio::time::{Instant, sleep};

use super::processes::{Ask, Clerk, Log, Recorder, idle};
use super::world::{World, assert_fails, assert_within, calm, connect, ms, seeded, settle};

#[test]
fn a_new_node_votes_after_a_lease_and_its_confirmed_name_beats_an_earlier_one() {
    seeded(async |rng, world| {
        let lease = ms(16 * rng.u64(50..=200));
        let limits = Limits { lease, ..Limits::default() };

        let here = world.node_with("here", |it| it.limits(limits.clone()).expect_nodes(1));
        let there = world.node_with("there", |it| it.limits(limits));

        let began = Instant::now();
        let left = lease + lease / 16;
        settle().await;
        assert_eq!(
            here.readiness().reasons(),
            &[NotReady::NotVoting { left: left - began.elapsed() }],
            "a new node"
        );
        assert!(here.ready().await.is_ready(), "`ready`");
        assert_within(began.elapsed(), left..=left + ms(100), "the time until it is ready");

        let earlier = Recorder::start(there.runtime());
        there.try_register_global("name", earlier.pid).expect("the name is free");
        calm().await;
        let holder = idle(here.runtime());
        let token = here
            .register_global_confirmed("name", holder, ConfirmName::default())
            .await
            .expect("it is confirmed");

        connect(&here, &there).await;
        assert_eq!(
            (there.whereis_global_pid("name"), there.fencing_token("name")),
            (Some(holder), Some(token)),
            "the winner and its token"
        );
        assert_eq!(earlier.take_reasons(), [ExitReason::name_lost()]);
    });
}

#[test]
fn a_node_that_does_not_know_the_size_of_its_cluster_confirms_no_name() {
    seeded(async |_, world| {
        let node = world.node("alone");
        let confirm = |quorum| {
            node.register_global_confirmed("x", idle(node.runtime()), ConfirmName { quorum, deadline: None })
        };
        for quorum in [Quorum::Majority, Quorum::Of(0)] {
            assert_eq!(confirm(quorum).await, Err(ConfirmNameError::UnknownSize));
            assert_fails(node.run_unique("x", quorum, |_, _| async {}), "set `expect_nodes`");
        }
        confirm(Quorum::Of(1)).await.expect("the caller knows the size");
    });
}

#[test]
fn a_name_is_confirmed_only_with_its_quorum_and_within_the_limit() {
    seeded(async |rng, world| {
        let (node, _peer) = voters(rng, world).await;
        node.register_global_confirmed("held", idle(node.runtime()), ConfirmName::default())
            .await
            .expect("it is confirmed");

        let pid = idle(node.runtime());
        let confirm = |name, voters| {
            let options = ConfirmName { quorum: Quorum::Of(voters), deadline: Some(ms(300)) };
            node.register_global_confirmed(name, pid, options)
        };

        let voters = rng.usize(4..=7);
        let found = confirm("a", voters).await;
        assert!(
            matches!(&found, Err(ConfirmNameError::NoQuorum { needed, granted: ..=2 }) if *needed == voters / 2 + 1),
            "too few voters: {found:?}"
        );
        confirm("a", rng.usize(0..=3)).await.expect("it is confirmed");
        confirm("b", 3).await.expect("it is confirmed");
        let found = confirm("c", 3).await;
        assert!(
            matches!(found, Err(ConfirmNameError::TooMany { max: 3 } | ConfirmNameError::NoQuorum { .. })),
            "a name too many: {found:?}"
        );

        node.runtime().kill(pid);
        calm().await;
        assert_eq!(confirm("a", 3).await, Err(ConfirmNameError::NoProc), "a process that has ended");
    });
}

#[test]
fn a_hidden_or_sparse_node_does_not_count_its_own_vote() {
    for (hidden, connect_all) in [(true, true), (false, false)] {
        seeded(async |_, world| {
            let lease = ms(800);
            let limits = Limits { lease, ..Limits::default() };
            let voter = world.node_with("voter", |it| it.limits(limits.clone()));
            let node =
                world.node_with("here", |it| it.limits(limits).hidden(hidden).connect_all(connect_all));
            connect(&node, &voter).await;
            sleep(2 * lease).await;

            let confirm = |name, quorum| {
                let options = ConfirmName { quorum, deadline: Some(ms(300)) };
                node.register_global_confirmed(name, idle(node.runtime()), options)
            };
            confirm("a", Quorum::Of(1)).await.expect("the voter confirms it");
            let found = confirm("b", Quorum::Of(3)).await;
            assert!(
                matches!(found, Err(ConfirmNameError::NoQuorum { needed: 2, granted: ..=1 })),
                "one voter of three: {found:?}"
            );
        });
    }
}

#[derive(Clone, Copy)]
enum End {
    Shutdown,
    Leave,
    Exit,
}

#[test]
fn a_unique_server_finishes_its_work_before_another_node_takes_over() {
    for end in [End::Shutdown, End::Leave, End::Exit] {
        seeded(async |rng, world| {
            let (first, second) = &voters(rng, world).await;
            let log = Log::default();
            let mut candidates = Vec::new();
            for node in [first, second] {
                let log = log.clone();
                let candidate =
                    node.run_unique_server::<Clerk>("one", Quorum::Majority, move |_| log.clone());
                candidates.push(candidate.expect("it starts"));
                sleep(ms(1_000)).await;
            }
            let token = first.fencing_token("one");
            let rows = second
                .attach()
                .ask("here", &ListTree { max: 9, ..ListTree::default() })
                .await
                .expect("it answers")
                .reply
                .rows;
            let rows: Vec<_> =
                rows.iter().map(|it| (it.id.as_str(), it.pid.map(Into::into), it.state.as_str())).collect();
            assert_eq!(rows, [("unique one", first.whereis_global_pid("one"), "running")]);

            let server = ServerRef::<Clerk>::global("one").expect("a name");
            let ending = async {
                calm().await;
                first.runtime().cast(&server, 1).await.expect("it is sent");
                match end {
                    End::Shutdown => first.shutdown(),
                    End::Leave => {
                        assert!(first.leave(ms(3_000)).await.is_complete(), "the node has left in order");
                        return;
                    }
                    End::Exit => assert!(
                        first.runtime().exit(candidates[0].pid(), ExitReason::Shutdown),
                        "an exit signal"
                    ),
                }
                calm().await;
                assert_eq!(
                    second.runtime().call(&server, Ask::Forget).await,
                    Err(regatta::SendError::NoProc.into()),
                    "a call to a server that ends"
                );
            };
            let (reply, ()) = tokio::join!(second.runtime().call(&server, Ask::Sleep(300)), ending);
            reply.expect("it replies");

            assert_eq!(log.take(), [300, 1, Clerk::TERMINATED], "what the server has done");
            candidates[0].join().await;

            second.settled(|node| node.fencing_token("one") > token).await;
            assert_eq!(second.whereis_global("one").as_deref(), Some("there"), "the node of the successor");
            assert_eq!(
                second.runtime().call(&server, Ask::Letters(1)).await.expect("it replies").as_str(),
                "x"
            );
        });
    }
}

/// Two connected nodes that vote, and that may hold three confirmed names.
async fn voters(rng: &mut Rng, world: &mut World) -> (ClusterNode, ClusterNode) {
    let lease = ms(16 * rng.u64(50..=200));
    let limits = Limits { lease, confirmed_names_max: 3, ..Limits::default() };
    let [here, there] =
        ["here", "there"].map(|name| world.node_with(name, |it| it.limits(limits.clone()).expect_nodes(1)));
    connect(&here, &there).await;
    sleep(2 * lease).await;
    (here, there)
}
