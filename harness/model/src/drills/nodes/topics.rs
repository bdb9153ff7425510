//! Subscribers of a topic come and go on two nodes, and one falls behind.

use regatta::actor::GroupSendReport;
use regatta::topic::{Subscription, Topic};
use tokio::time::timeout;

use crate::dice::Dice;
use crate::drills::lab::{Lab, calm, idle};
use crate::drills::support::{Checked, expect, ms};

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let (here, there) = lab.pair().await?;
    let runtimes = [here.runtime(), there.runtime()];
    let topic = Topic::<u32>::new("news")?;
    let mut subscriptions = [Vec::new(), Vec::new()];

    for event in 0..10 {
        let side = dice.below(2);
        if dice.happens(0.6) {
            subscriptions[side].push(topic.subscribe(runtimes[side]));
        } else {
            subscriptions[side].pop();
        }
        calm().await;

        let GroupSendReport { processes, nodes, failed, .. } = topic.publish(here.runtime(), &event).await?;
        expect(
            "processes, nodes and failures",
            (processes, nodes, failed),
            (subscriptions[0].len(), subscriptions[1].len().min(1), 0),
        )?;
        for subscription in subscriptions.iter_mut().flatten() {
            expect("the events", events(subscription).await, vec![event])?;
        }
    }
    drop(subscriptions);

    let mut slow = topic.subscribe(there.runtime());
    calm().await;
    Topic::<bool>::new("news")?.publish(here.runtime(), &true).await?;
    expect(
        "an event of another type",
        (events(&mut slow).await, there.runtime().stats().refused_typed),
        (vec![], 1),
    )?;
    let report = here.runtime().send_group("news", vec![0; (1 << 20) + 1]).await;
    expect("nodes and failures of a large event", (report.nodes, report.failed), (0, 1))?;

    // The first event is already on its way to the reader.
    topic.publish(here.runtime(), &0).await?;
    calm().await;
    let last = dice.pick(&[10, 30, 100, 1_024, 1_050]);
    for event in 1..=last {
        topic.publish(here.runtime(), &event).await?;
    }
    calm().await;
    let kept = (0..=last).filter(|event| *event == 0 || event + 1_024 > last);
    expect("a slow subscriber has the latest events", events(&mut slow).await.into_iter().eq(kept), true)?;

    let member = idle(there.runtime());
    (0..last).try_for_each(|_| there.runtime().join_group("crowd", member))?;
    calm().await;
    expect(
        "how often a member is listed",
        runtimes.map(|it| it.group_members("crowd").len() as u32),
        [last.min(1_024), last],
    )?;

    there.runtime().shutdown().await;
    expect("an event after the shutdown", slow.recv().await, None)
}

async fn events(subscription: &mut Subscription<u32>) -> Vec<u32> {
    let mut all = Vec::new();
    while let Ok(Some(event)) = timeout(ms(50), subscription.recv()).await {
        all.push(event);
    }
    all
}
