//! Behaviours that hold global names.

use std::collections::VecDeque;
use std::time::Duration;

use regatta::Pid;
use regatta::cluster::Quorum;
use tokio::time::Instant;

use super::inbox::{Inbox, ReceiveTimeout};
use super::setup::{HARNESS_LABEL, Setup};

/// How often `churn` starts and kills processes.
const TICK: Duration = Duration::from_millis(10);

/// Is a candidate for the unique process with the global name `args.name` (its label). That process has the
/// label `unique/` and the name.
pub(super) async fn unique(mut inbox: Inbox, setup: Setup) {
    let name = setup.text("name").unwrap_or(&setup.label).to_owned();
    // Linked, the candidate ends with this process.
    if let Some(node) = setup.cluster_node() {
        let label = format!("unique/{name}");
        let candidate = node.run_unique(name, Quorum::default(), move |mut context, _| {
            context.set_label(&label);
            async move {
                loop {
                    context.recv().await;
                }
            }
        });
        inbox.context.link(candidate.unwrap_or_else(|error| panic!("{error}")).pid());
    }
    while inbox.next().await.is_some() {}
}

/// Holds `args.count` (100) global names: `args.prefix` (its label), a slash and a number.
pub(super) async fn holder(mut inbox: Inbox, setup: Setup) {
    let prefix = setup.text("prefix").unwrap_or(&setup.label).to_owned();
    if let Some(node) = setup.cluster_node() {
        for number in 0..setup.number("count", 100) {
            // If a name is taken, the scenario finds too few.
            node.register_global(format!("{prefix}/{number}"), inbox.context.pid());
        }
    }
    while inbox.next().await.is_some() {}
}

/// Starts `args.per_second` (100) processes a second for `args.seconds` (10), each with a global name, and
/// kills each after `args.lives_ms` (50). Every second, the same names are used again.
pub(super) async fn churn(mut inbox: Inbox, setup: Setup) {
    let Some(node) = setup.cluster_node() else { return };
    let (runtime, per_second) = (node.runtime().clone(), setup.number("per_second", 100));
    let total = per_second.saturating_mul(setup.number("seconds", 10));
    let lives = Duration::from_millis(setup.number("lives_ms", 50));
    let begun = Instant::now();
    let mut alive: VecDeque<(Instant, Pid)> = VecDeque::new();
    let mut started = 0;
    while started < total || !alive.is_empty() {
        match inbox.next_within(TICK).await {
            Ok(None) => return,
            Ok(Some(_)) => continue,
            Err(ReceiveTimeout) => {}
        }
        let now = Instant::now();
        while let Some((_, pid)) = alive.pop_front_if(|(until, _)| *until <= now) {
            runtime.kill(pid);
        }
        let due =
            u64::try_from((now - begun).as_millis()).unwrap_or(u64::MAX).saturating_mul(per_second) / 1_000;
        while started < due.min(total) {
            let process = runtime.spawn(|mut context| async move {
                context.set_label(format!("{HARNESS_LABEL}churned"));
                loop {
                    context.recv().await;
                }
            });
            node.register_global(format!("{}/{}", setup.label, started % per_second), process.pid());
            alive.push_back((now + lives, process.pid()));
            started += 1;
        }
    }
    drop(node);
    while inbox.next().await.is_some() {}
}
