//! A second start of a node meets the first, also with a clock that was set back; and times that stand for "never".

use std::time::Duration;

use regatta::cluster::{ConnectError, MemberStatus};
use regatta::{ClusterNode, Incarnation, Limits};
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Errand, Lab, Log, calm, connect};
use crate::drills::support::{Checked, expect, expect_like, expect_within, ms};

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    if dice.happens(0.3) { never(&mut lab).await } else { second_start(&mut dice, &mut lab).await }
}

async fn second_start(dice: &mut Dice, lab: &mut Lab) -> Checked {
    let (judge, first) = lab.pair().await?;
    let is_set_back = dice.happens(0.7);
    let has_crashed = !is_set_back || dice.happens(0.5);
    if has_crashed {
        lab.network.cut_off(first.local_addr()?);
        calm().await;
    }

    let mut runtime = lab.runtime();
    if is_set_back {
        runtime = runtime.incarnation(Incarnation::from_raw(first.id().incarnation.raw() - 4_096));
    }
    let second = lab.start(ClusterNode::builder(first.name(), runtime.build(), &first.identity()))?;
    let (from, to) = dice.pick(&[(&judge, &second), (&second, &judge)]);
    let began = Instant::now();
    let dialled = from.connect(to.local_addr()?).await;

    // The first start has a second to answer.
    let wait = ms(if is_set_back && has_crashed { 1_000 } else { 0 });
    expect_within("the time of the dial", began.elapsed(), wait..=wait + ms(150))?;
    if !has_crashed {
        expect_like!("a dial while the first start answers", dialled, Err(ConnectError::Identity(_)))?;
    }
    calm().await;
    let stays = if has_crashed { second.id() } else { first.id() };
    expect(
        "the start that stays",
        judge.members().iter().map(|it| (&it.id, it.status)).collect(),
        vec![(stays, MemberStatus::Up)],
    )
}

async fn never(lab: &mut Lab) -> Checked {
    const NEVER: Duration = Duration::MAX;
    let limits = Limits {
        near_rtt: NEVER,
        idle_timeout: NEVER,
        keep_alive: NEVER,
        heartbeat_interval: NEVER,
        suspect_after: NEVER,
        down_denied_after: NEVER,
        down_unanswered_after: NEVER,
        handshake_timeout: NEVER,
        redial_timeout: NEVER,
        leave_timeout: NEVER,
        forget_after: NEVER,
        call_timeout: NEVER,
        lease: NEVER,
        ..Limits::default()
    };
    let [here, there, third] =
        ["here", "there", "third"].map(|name| lab.node_with(name, |it| it.limits(limits.clone())));
    let [here, there, third] = [here?, there?, third?];
    connect(&here, &third).await?;
    connect(&there, &third).await?;

    lab.network.cut_off(there.local_addr()?);
    sleep(ms(15_000)).await;
    lab.network.heal();
    expect(
        "suspicions and lost connections",
        (here.stats().suspicions, here.stats().connections_down),
        (0, 0),
    )?;

    let clerk = there.runtime().start::<Clerk>(Log::default()).await?;
    here.runtime().call_timeout(&clerk, Errand::Letters(1), NEVER).await?;
    expect("a query", here.remote_pids("there").await?.pop(), clerk.pid())?;
    expect("the node has left in order", there.leave(NEVER).await.is_complete(), true)?;
    calm().await;
    expect("the peers", here.peers(), vec!["third".to_owned()])
}
