//! Confirmed names without `expect_nodes`, and unique servers and children.

use regatta::attach::{GetHealth, ListTree};
use regatta::cluster::{ConfirmName, ConfirmNameError, NotReady, Quorum, StaticSeeds, UniqueChildError};
use regatta::supervisor::{ChildSpec, Restart};
use regatta::{ClusterNode, ExitReason, Limits, Received, ServerRef};
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Errand, Lab, Log, Recorder, calm, connect, idle};
use crate::drills::support::{Checked, expect, expect_like, expect_within, ms, settle};

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let lease = ms(16 * dice.within(50..=200));
    let limits = Limits { lease, confirmed_names_max: 3, ..Limits::default() };
    let searches = dice.happens(0.5);
    let here = lab.node_with("here", |it| {
        if searches { it.discovery(StaticSeeds::default()) } else { it }.limits(limits.clone())
    })?;
    let there = lab.node_with("there", |it| it.limits(limits))?;

    let began = Instant::now();
    let left = lease + lease / 16;
    settle().await;
    expect(
        "a new node",
        here.readiness().reasons(),
        &[NotReady::NotVoting { left: left - began.elapsed() }],
    )?;
    expect("`ready`", here.ready().await.is_ready(), true)?;
    expect_within("the time until it is ready", began.elapsed(), left..=left + ms(100))?;

    let earlier = Recorder::start(there.runtime());
    there.try_register_global("name", earlier.pid)?;
    calm().await;
    let holder = idle(here.runtime());
    let token = here.register_global_confirmed("name", holder, ConfirmName::default()).await?;
    let concerns = here.attach().ask("here", &GetHealth {}).await?.reply.concerns;
    expect("a concern about a majority of one", concerns.iter().any(|it| it.kind == "quorum"), searches)?;

    connect(&here, &there).await?;
    expect(
        "the winner and its token",
        (there.whereis_global_pid("name"), there.fencing_token("name")),
        (Some(holder), Some(token)),
    )?;
    expect(
        "the unconfirmed one",
        earlier.take(),
        vec![Received::NameConflict { name: "name".parse()?, other: holder, kept: false }],
    )?;

    quorums(&mut dice, &here).await?;
    here.runtime().kill(holder);
    sleep(2 * lease).await;
    unique(&mut dice, &here, &there).await
}

/// Two nodes vote, and one of three possible names is held.
async fn quorums(dice: &mut Dice, node: &ClusterNode) -> Checked {
    let pid = idle(node.runtime());
    let confirm = |name, voters| {
        let options =
            ConfirmName { quorum: Quorum::Of(voters), deadline: Some(ms(300)), ..ConfirmName::default() };
        node.register_global_confirmed(name, pid, options)
    };

    let voters = dice.within(4..=7) as usize;
    expect_like!("too few voters", confirm("a", voters).await, Err(ConfirmNameError::NoQuorum { needed, granted: ..=2 }) if *needed == voters / 2 + 1)?;
    confirm("a", dice.within(0..=3) as usize).await?;
    confirm("b", 3).await?;
    expect_like!(
        "a name too many",
        confirm("c", 3).await,
        Err(ConfirmNameError::TooMany { max: 3 } | ConfirmNameError::NoQuorum { .. })
    )?;

    node.runtime().kill(pid);
    calm().await;
    expect("a process that has ended", confirm("a", 3).await, Err(ConfirmNameError::NoProc))
}

async fn unique(dice: &mut Dice, first: &ClusterNode, second: &ClusterNode) -> Checked {
    let log = Log::default();
    let spec = |log: Log<usize>| ChildSpec::server::<Clerk>("clerk", Default::default(), move || log.clone());
    let refused =
        first.run_unique_child("one", Quorum::Majority, spec(log.clone()).restart(Restart::Transient));
    expect(
        "a child that is not permanent",
        refused.err(),
        Some(UniqueChildError::NotPermanent(Restart::Transient)),
    )?;

    let mut candidates = Vec::new();
    for node in [first, second] {
        let log = log.clone();
        candidates.push(if dice.happens(0.5) {
            node.run_unique_child("one", Quorum::Majority, spec(log))?
        } else {
            node.run_unique_server::<Clerk>("one", Quorum::Majority, move |_| log.clone())?
        });
        sleep(ms(1_000)).await;
    }
    let token = first.fencing_token("one");
    let rows = second.attach().ask("here", &ListTree { max: 9, ..ListTree::default() }).await?.reply.rows;
    let rows: Vec<_> =
        rows.iter().map(|it| (it.id.as_str(), it.pid.map(Into::into), it.state.as_str())).collect();
    expect("the tree", rows, vec![("unique one", first.whereis_global_pid("one"), "running")])?;

    let server = ServerRef::<Clerk>::global("one")?;
    let ending = async {
        calm().await;
        first.runtime().cast(&server, 1).await?;
        match dice.below(3) {
            0 => first.shutdown(),
            1 => {
                return expect(
                    "the node has left in order",
                    first.leave(ms(3_000)).await.is_complete(),
                    true,
                );
            }
            _ => expect(
                "an exit signal",
                first.runtime().exit(candidates[0].pid(), ExitReason::Shutdown),
                true,
            )?,
        }
        calm().await;
        expect(
            "a call to a server that ends",
            second.runtime().call(&server, Errand::Forget).await,
            Err(regatta::SendError::NoProc.into()),
        )
    };
    let (reply, ended) = tokio::join!(second.runtime().call(&server, Errand::Sleep(300)), ending);
    reply?;
    ended?;
    expect("what the server has done", log.take(), vec![300, 1, Clerk::TERMINATED])?;
    candidates[0].join().await;

    second.settled(|node| node.fencing_token("one") > token).await;
    expect("the node of the successor", second.whereis_global("one").as_deref(), Some("there"))?;
    expect("its reply", second.runtime().call(&server, Errand::Letters(1)).await?.as_str(), "x")
}
