//! Counts the messages and effects of all kinds in the store.

use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::outbox::state::POLL_EVERY;
use crate::store::StoreError;
use crate::time::sleep;

/// A large backlog takes long to count, so it is counted less often.
pub(crate) async fn count_backlog(host: &Host) {
    let outbox = host.outbox();
    let backlog = &host.health.outbox_figures.backlog;
    let max = host.settings.outbox.backlog_max;

    loop {
        let begun = host.now();
        let before = backlog.value();
        if let Ok(count) = count(host, max).await {
            // What this host has sent during the count stays in the figure.
            backlog.add(count as usize);
            backlog.subtract(before as usize);
            let text = || {
                format!(
                    "{max} or more messages and effects wait, so `{}` takes no calls that add one; see `entity waiting`, or raise `backlog_max`",
                    host.kind
                )
            };
            host.health.findings.set(Concern::Backlog, (count >= max).then(text));
        }

        // Counting takes a hundredth of the time, or a tenth while calls wait for it.
        let took = host.now() - begun;
        sleep(&host.runtime, (10 * took).clamp(POLL_EVERY / 50, 4 * POLL_EVERY)).await;
        tokio::select! {
            biased;
            () = outbox.recount.notified() => {}
            () = sleep(&host.runtime, (90 * took).clamp(POLL_EVERY, 10 * POLL_EVERY)) => {}
        }
    }
}

async fn count(host: &Host, max: u64) -> Result<u64, StoreError> {
    let emptiness = &host.siblings.emptiness;
    let begun = host.now();
    // Another kind's count does not have what this host has sent since.
    let has_sent = host.health.outbox_figures.backlog.value() > 0;
    if !emptiness.begin_count(begun) && !has_sent {
        return Ok(0);
    }

    let count = host.health.note_store(Concern::Reads, host.outbox_store().backlog(max).await);
    emptiness.end_count(begun, count == Ok(0));
    count
}
