//! Keeps the tables of the outbox within their bounds, and finds the work that does not move.
//!
//! | File | Its one job |
//! |---|---|
//! | `backlog` | counts what waits in the whole store |
//! | `expiry` | deletes events and request ids |
//! | `survey` | the age of what waits in the host's shards, and why it waits |
//! | `orphans` | work that no build handles: effects without a function, and kinds without a host |

pub(crate) mod backlog;
pub(crate) mod expiry;
pub(crate) mod orphans;
pub(crate) mod survey;

use std::sync::Arc;
use std::time::Duration;

use self::backlog::count_backlog;
use self::expiry::{Expiry, NotedBytes, trim_notes};
use self::orphans::UnhostedKinds;
use self::survey::Survey;
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::outbox::state::POLL_EVERY;
use crate::host::projections::status::measure_projections;
use crate::host::projections::unused::UnusedSets;
use crate::store::Table;
use crate::time::sleep;

pub(crate) async fn keep_up(host: Arc<Host>) {
    let host = &*host;
    let pause = || sleep(&host.runtime, LOOK_EVERY);
    let survey = async {
        let mut survey = Survey::default();
        let mut unhosted = UnhostedKinds::default();
        let mut unused = UnusedSets::default();
        loop {
            pause().await;
            survey.go_on(host).await;
            unhosted.look(host).await;
            unused.drop_expired(host).await;
        }
    };
    let expiry = async |table| {
        let mut expiry = Expiry::new(table);
        loop {
            pause().await;
            expiry.delete_expired(host).await;
        }
    };
    let notes = async {
        let mut noted = NotedBytes::new();
        loop {
            pause().await;
            trim_notes(host, &mut noted).await;
        }
    };
    let projections = async {
        loop {
            pause().await;
            measure_projections(host).await;
        }
    };
    let paused = async {
        while !host.settings.outbox.effects.is_empty() {
            read_paused(host).await;
            sleep(&host.runtime, POLL_EVERY).await;
        }
    };
    tokio::join!(biased; count_backlog(host), survey, expiry(Table::Events), expiry(Table::Requests), notes, projections, paused);
}

/// Learns which effect types an operator has paused. If the store fails, they stay as they were.
pub(crate) async fn read_paused(host: &Host) {
    let Some(outbox) = &host.outbox else { return };
    let Ok(record) = host.shard_record(host.kind, 0).await else { return };
    let paused = record.notes.paused;

    let text = paused.first().map(|name| {
        let name = name.escape_debug();
        format!(
            "the effect `{name}` of `{kind}` is paused; end that with `entity resume {kind} {name}`",
            kind = host.kind
        )
    });
    // One host says it for all.
    host.health.findings.set(Concern::Paused, text.filter(|_| host.terms.of(0).is_some()));
    if outbox.paused.lock().replace(paused.clone()) != Some(paused) {
        outbox.new_effects.values().for_each(|new| new.added.notify_one());
    }
}

/// Half of the time for which an intermittent finding stays, so one that is found again never lapses.
const LOOK_EVERY: Duration = Duration::from_secs(5);
