//! How long keys wait for a new owner, and a neighbour that competes for the row of names.

use std::time::Duration;

use futures_util::future::join_all;
use regatta::attach::GetHealth;
use regatta::cluster::ConfirmName;
use regatta_harness::behaviour::{Behaviours, Inbox, Setup};
use tokio::time::{sleep, timeout};

use crate::kind::Kind;
use crate::{Counter, Operation};

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("insist", insist);
    behaviours.add("locker", locker);
    behaviours.add("clock-check", check_clock);
}

/// From its first message on, changes each of `keys` twice a second. Has the state `late` once one has not answered for `limit_ms`,
/// and `failed` once a call has failed.
async fn insist(mut inbox: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    let counters = Kind::<Counter>::new(node.runtime());
    let limit = Duration::from_millis(setup.number("limit_ms", 7_000));
    setup.report_state("failed", false);
    setup.report_state("late", false);
    inbox.next().await;

    let keep_calling = async |number: u64| {
        let key = format!("insisted-{number}");
        loop {
            let call = async {
                while counters.call(&key, Operation::Add).await.is_err() {
                    setup.report_state("failed", true);
                    sleep(Duration::from_millis(100)).await;
                }
            };
            if timeout(limit, call).await.is_err() {
                setup.report_state("late", true);
            }
            sleep(Duration::from_millis(500)).await;
        }
    };
    join_all((0..setup.number("keys", 8)).map(keep_calling)).await;
}

/// From its first message on, uses confirmed names as locks, with a pause of 10 ms. Has the state `refused` once it has not got one.
async fn locker(mut inbox: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    setup.report_state("refused", false);
    inbox.next().await;

    for number in 0_u64.. {
        let holder = node.runtime().spawn(|_| std::future::pending::<()>()).pid();
        let taken =
            node.register_global_confirmed(format!("lock/{number}"), holder, ConfirmName::default()).await;
        if taken.is_err() {
            setup.report_state("refused", true);
        }
        node.runtime().kill(holder);
        sleep(Duration::from_millis(10)).await;
    }
}

/// Has the state `wrong-clock` while both a finding and the metric of its node say that its clock is off by many seconds.
async fn check_clock(_: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    while let Ok(answer) = node.attach().ask(node.name(), &GetHealth {}).await {
        let health = answer.reply;
        let is_named = health.concerns.iter().any(|concern| concern.text.contains("the clock of this node"));
        let offset_s = health.gauges.get("regatta_entities_clock_offset_seconds");
        setup.report_state("wrong-clock", is_named && offset_s >= Some(&29));
        sleep(Duration::from_secs(1)).await;
    }
}
