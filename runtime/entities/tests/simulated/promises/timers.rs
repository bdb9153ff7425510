//! Timers that are set, replaced and cancelled, and one that fails.

use std::collections::BTreeMap;

use regatta::always;
use tokio::time::{Instant, sleep, timeout_at};

use crate::simulated::rig::purse::{Do, Event, Purse, Timer, events};
use crate::simulated::rig::{Rig, ms};

pub(super) async fn schedule(mut rig: Rig) {
    let idle = ms(rig.pick(&[4, 60_000]));
    let mut feed = events().subscribe(rig.nodes[0].runtime());
    let purses = rig.host::<Purse>(move |it| it.idle_timeout(idle)).await;

    for _ in 0..2 {
        // No timer is due before all are set.
        let mut due = BTreeMap::new();
        for _ in 0..12 {
            let key = rig.pick(&["a", "b", "c"]).to_owned();
            let timer = rig.pick(&[Timer::Plain, Timer::Short, Timer::Long]);
            if rig.random.happens(0.3) {
                let was_set = due.remove(&(key.clone(), timer)).is_some();
                same!(
                    purses.call(&key, Do::Cancel(timer)).await,
                    Ok(was_set.into()),
                    "a timer can be cancelled"
                );
            } else {
                let delay = ms(500 + rig.random.below(2_000));
                due.insert((key.clone(), timer), Instant::now() + delay);
                same!(purses.call(&key, Do::Set(timer, delay)).await.err(), None, "a call succeeds");
            }
        }

        let end = Instant::now() + ms(3_200);
        while let Ok(Some(Event { key, timer, .. })) = timeout_at(end, feed.recv()).await {
            let at = timer.and_then(|timer| due.remove(&(key, timer)));
            let late = at.and_then(|at| Instant::now().checked_duration_since(at));
            always!(
                late.is_some_and(|late| late < ms(600)),
                "a timer fires once, when it is due",
                "{late:?}"
            );
        }
        same!(due.len(), 0, "each timer fires");
    }
    rig.is_at_rest().await;
}

pub(super) async fn failure(rig: Rig) {
    let purses = rig.host::<Purse>(|it| it.handler_timeout(ms(2_000))).await;
    same!(purses.call("hang", Do::Set(Timer::Plain, ms(0))).await, Ok(0), "a timer waits for its commit");
    sleep(ms(1_800)).await;
    same!(rig.show("hang").await.queue, 1, "a timer that takes long is queued once");

    for pause in [1_200, 63_000] {
        sleep(ms(pause)).await;
        same!(purses.call("hang", Do::Read).await, Ok(0), "a timer that fails is undone");
        let timers = rig.show("hang").await.timers;
        let is_put_off = matches!(&timers[..], [it] if (55..60).contains(&(it.due_in_us / 1_000_000)));
        always!(is_put_off, "a timer that fails fires again after a minute", "{timers:?}");
    }
    sleep(ms(15_000)).await;
    rig.reports("a timer fails").await;
}
