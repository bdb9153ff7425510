//! A store that fails for all nodes, for one node or for one key.

use std::sync::atomic::Ordering::Relaxed;

use regatta::always;
use regatta_entities::{Cause, HostError};
use tokio::time::{Instant, sleep};

use crate::simulated::rig::purse::{Do, KIND, Purse};
use crate::simulated::rig::{Rig, fails_with, failure, ms};
use crate::simulated::way::BAD;

pub(super) async fn for_all(mut rig: Rig) {
    at_the_start(&rig).await;
    let reads_on_lease = rig.random.happens(0.5);
    let patience = ms(rig.pick(&[400, 3_000]));
    let purses = rig.host::<Purse>(move |it| if reads_on_lease { it.reads_on_lease() } else { it }).await;
    let hasty = purses.with_timeout(patience);
    let owners = rig.owners();
    rig.is_at_rest().await;

    for count in [1, 3] {
        same!(purses.call("k", Do::Add).await, Ok(count), "a call takes effect once");
        rig.store.set_away(true);
        same!(
            hasty.call("k", Do::Read).await.ok(),
            reads_on_lease.then_some(count),
            "only a read on the lease needs no store"
        );

        let begun = Instant::now();
        let mut request = hasty.request("k", Do::Add);
        fails_with(&request.send().await, "the store has failed: the simulated store is away");
        let waited = begun.elapsed();
        always!(waited.abs_diff(patience) <= patience / 10, "a call waits until its deadline", "{waited:?}");
        rig.reports("does not commit: the simulated store is away").await;
        same!(rig.owners(), owners, "no shard moves while all nodes lack the store");

        rig.store.set_away(false);
        sleep(ms(1_500)).await;
        same!(request.send().await, Ok(count + 1), "a call takes effect once");
    }

    rig.reports("fails now and then").await;
    sleep(ms(11_000)).await;
    rig.is_at_rest().await;
}

async fn at_the_start(rig: &Rig) {
    rig.store.set_away(true);
    let begun = Instant::now();
    let meanwhile = async {
        let early = rig.caller::<Purse>().with_timeout(ms(200)).call("k", Do::Add).await;
        same!(failure(early), Some((Cause::NoHost(KIND), false)), "a call needs a host");
        rig.reports("waits for the store").await;
    };

    let host = rig.hosting::<Purse>(0).set(|it| it.start_timeout(ms(1_000))).host(&rig.nodes[0]);
    let (result, ()) = tokio::join!(biased; host, meanwhile);
    let has_waited = matches!(result, Err(HostError::Store(_))) && begun.elapsed().as_secs() == 1;
    always!(has_waited, "`host` waits for the store until `start_timeout`", "{result:?}");
    rig.store.set_away(false);
}

pub(super) async fn for_one(mut rig: Rig) {
    rig.shards = 2;
    rig.faults.is_open.store(rig.random.happens(0.5), Relaxed);
    rig.host::<Purse>(|it| it).await;

    for pause in [ms(4_000), ms(8_000), ms(16_000)] {
        rig.faults.cut.lock().insert(rig.nodes[1].name().to_owned());
        rig.spread(&[0], ms(4_000)).await;
        let given_up = Instant::now();
        rig.reports("it alone does not reach the store").await;

        let outage = ms(rig.pick(&[0, 7_000]));
        sleep(outage).await;
        rig.spread(&[0], ms(0)).await;
        rig.faults.cut.lock().clear();
        rig.spread(&[0, 1], pause.saturating_sub(outage) + ms(2_500)).await;
        let waited = given_up.elapsed();
        always!(waited + ms(1_000) >= pause, "the pause of a node without the store doubles", "{waited:?}");
    }
}

pub(super) async fn for_a_key(mut rig: Rig) {
    let purses = rig.host::<Purse>(|it| it).await.with_timeout(ms(500));
    same!(purses.call(BAD, Do::Add).await, Ok(1), "a call takes effect once");

    rig.faults.is_locked.store(true, Relaxed);
    for count in 1..=rig.pick(&[1, 3]) {
        let (locked, other) = tokio::join!(biased; purses.call(BAD, Do::Add), purses.call("other", Do::Add));
        fails_with(&locked, "it is locked");
        same!(other, Ok(count), "a key in trouble holds up no other");
    }
    rig.reports("`bad` cannot be committed: it is locked").await;

    rig.faults.is_locked.store(false, Relaxed);
    sleep(ms(11_000)).await;
    same!(purses.call(BAD, Do::Add).await, Ok(2), "a refused commit has no effect");
    sleep(ms(10)).await;
    rig.is_at_rest().await;
}
