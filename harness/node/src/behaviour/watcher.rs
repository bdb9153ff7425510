//! Monitors that end in both ways: they fire, or are removed at that moment.

use std::time::Duration;

use regatta_scenario::random::Random;
use tokio::time::Instant;

use super::inbox::Inbox;
use super::setup::Setup;

/// How long it waits before it looks for another process.
const RETRY_PAUSE: Duration = Duration::from_millis(5);
/// How long it waits for a monitor to fire.
const DOWN_WITHIN: Duration = Duration::from_secs(20);

/// Monitors processes with the global names `args.to/0` to `args.to/N`, of which there are `args.count` (100),
/// one at a time. It lets one monitor on each fire, and removes a second one within `args.every_ms` (100), at a
/// random time. A monitor that does not fire within 20 s counts as a failed call.
pub(super) async fn watcher(mut inbox: Inbox, setup: Setup) {
    let (to, every, count) = (setup.to(), setup.every(100), setup.number("count", 100).max(1));
    let mut random = Random::apart(setup.seed, &format!("watcher {}", setup.label));
    loop {
        let Some(process) = setup.resolve(&format!("{to}/{}", random.below(count))) else {
            if !inbox.ignore_until(Instant::now() + RETRY_PAUSE).await {
                return;
            }
            continue;
        };
        let [kept, removed] = [(); 2].map(|()| inbox.context.monitor(process));
        // It does not receive, so that both `Down`s may be in its mailbox by then.
        tokio::time::sleep(every.mul_f64(random.share())).await;
        inbox.demonitor(removed);
        let Some(fired) = inbox.down_until(kept, Instant::now() + DOWN_WITHIN).await else { return };
        let mut counts = inbox.tally.lock();
        counts.calls += 1;
        counts.calls_failed += u64::from(!fired);
    }
}
