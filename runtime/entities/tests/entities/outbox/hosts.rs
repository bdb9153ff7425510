//! Hosts that follow each other on a store: migrations, ids that expire, and cursors.

use std::sync::Arc;
use std::time::Duration;

use regatta::server::CodecError;
use regatta_entities::store::{OutboxStore, Simulated, Span, Table};
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use regatta_entities::{QueryError, Start, StoredState};
use serde::{Deserialize, Serialize};

use crate::entities::world::{Do, LONG, Metrics, alone, alone_with_clock, builder, host, run, until};
use crate::kind::{Hosting, Kind};

/// Version 2 counts in hundredths, and version 3 has forgotten version 1.
#[derive(Default, Serialize, Deserialize)]
struct Meter<const VERSION: u32>(u64);

/// What to add. Zero emits the count.
type More = u64;

macro_rules! meter {
    ($version:literal) => {
        impl Durable for Meter<$version> {
            const KIND: &str = "meter";
            const VERSION: u32 = $version;
            type Event = u64;

            fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
                match (Self::VERSION, stored.version()) {
                    (2, 1) => stored
                        .decode::<u64>()?
                        .checked_mul(100)
                        .map(Self)
                        .ok_or_else(|| CodecError::new("too large")),
                    (3, 2) => stored.decode(),
                    _ => Err(CodecError::new("forgotten")),
                }
            }
        }

        handlers! { Meter<$version> { calls { More = "more" } } }

        impl Handle<More> for Meter<$version> {
            type Reply = u64;
            type Error = Never;

            async fn handle(&mut self, more: More, ctx: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
                if more == 0 {
                    ctx.emit(self.0);
                }
                self.0 += more;
                Ok(self.0)
            }
        }
    };
}

meter!(1);
meter!(2);
meter!(3);

#[test]
fn all_states_are_migrated_and_one_that_cannot_be_is_named() {
    run(async {
        let store = Arc::<Simulated>::default();
        let node = alone();
        let old = host(Hosting::<Meter<1>>::on(store.clone()).shards(4), &node).await;
        for key in 0..150 {
            old.call(&key.to_string(), if key == 7 { u64::MAX } else { 1 }).await.expect("a reply");
        }
        node.leave(LONG).await;

        let node = alone();
        let new = host(Hosting::<Meter<2>>::on(store.clone()).shards(4), &node).await;
        for tried in [150, 1] {
            let reason = format!(
                "1 of {tried} migrations failed: the meter `7` cannot read its state of version 1: too large"
            );
            assert_eq!(new.migrate_all().await, Err(QueryError::Entity(reason)));
        }

        let page = Kind::<Meter<3>>::new(node.runtime()).scan("", 1_000).await.expect("a page");
        assert_eq!(page.entities.iter().filter(|(_, meter)| matches!(meter, Ok(Meter(100)))).count(), 149);
    });
}

#[test]
fn an_id_is_remembered_for_a_day_and_deleted_after_two() {
    run(async {
        let store = Arc::<Simulated>::default();
        let (node, clock) = alone_with_clock();
        let tallies = host(builder(&store).shards(1), &node).await;
        let hours = |count: u64| Duration::from_secs(3_600 * count);

        for time in [hours(23), hours(25)] {
            assert_eq!(tallies.call_once("k", "id", Do::Add).await, Ok(1));
            clock.skip(time);
        }
        let all = Span::new(Table::Requests, 0, Vec::new()..vec![255], 9);
        until(async || store.read("tally", vec![all.clone()], 99).await == Ok(vec![Vec::new()])).await;
        assert_eq!(tallies.call_once("k", "id", Do::Add).await, Ok(2));
    });
}

#[test]
fn the_cursor_of_a_store_that_was_replaced_has_expired() {
    run(async {
        let start = async || host(Hosting::<Meter<1>>::on(Simulated::default()).shards(1), &alone()).await;
        let (old, new) = tokio::join!(start(), start());
        old.call("k", 0).await.expect("a reply");
        let mut feed = old.feed(Start::Oldest).await.expect("a feed");
        feed.next().await.expect("an event");

        // With fewer events than the old one had, as many, and more.
        for _ in 0..3 {
            assert_eq!(new.feed(Start::After(feed.cursor())).await.err(), Some(QueryError::Expired));
            new.call("k", 0).await.expect("a reply");
        }
    });
}

#[test]
fn the_manual_has_the_metrics_of_the_outbox() {
    run(async {
        let node = alone();
        let metrics = Metrics::of(&node);
        host(builder(&Arc::default()), &node).await.call("k", Do::Add).await.expect("a reply");

        let page = metrics.page();
        let served =
            page.lines().filter_map(|line| line.strip_prefix("# HELP regatta_outbox_")?.split_once(' '));
        let rows =
            Vec::from_iter(served.map(|(name, about)| format!("| `regatta_outbox_{name}` | {about} |")));
        let manual = include_str!("../../../../../docs/OUTBOX.md").lines();
        assert_eq!(Vec::from_iter(manual.filter(|line| line.starts_with("| `regatta_outbox_"))), rows);
    });
}
