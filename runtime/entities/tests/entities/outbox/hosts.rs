//! Hosts that follow each other on a store: migrations, ids that expire, and cursors.

#[path = "../../../../tests/cluster/manual.rs"]
mod manual;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use regatta::server::CodecError;
use regatta_entities::store::{OutboxStore, Simulated, Span, Table};
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use regatta_entities::{QueryError, Start, StoredState};
use serde::{Deserialize, Serialize};

use self::manual::{assert_generated, table};
use super::wallets::{Balances, wallets_on};
use crate::entities::world::{
    Do, LONG, Metrics, alone, alone_with_clock, builder, cluster, host, identity, run, until,
};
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
fn the_manual_lists_every_metric_and_alert() {
    run(async {
        // Some metrics appear only with a peer, and some only once a projection has been measured.
        let nodes = cluster(2, &identity()).await;
        let metrics = Metrics::of(&nodes[0]);
        let hosting = wallets_on(Simulated::default()).shards(1).projection::<Balances<1>>();
        let _wallets = host(hosting, &nodes[0]).await;
        until(async || metrics.page().contains("regatta_outbox_projection_lag_seconds")).await;

        let exposition = metrics.page();
        let mut families: Vec<&str> = exposition.split("# HELP ").skip(1).collect();
        families.sort_unstable();
        let metrics_of = |part: &str| {
            let families = families.iter().filter(|family| part_of(family) == part);
            let rows = families.map(|family| metric_row(family).expect(family));
            table(["Metric", "Type", "Other labels", "Meaning"], rows)
        };

        let rules = include_str!("../../../../../docs/monitoring/alerts.yml");
        let alerts = rules.split("- alert: ").skip(1).map(|rule| alert_row(rule).expect(rule));

        let mut tables =
            Vec::from(["node", "entities", "outbox", "projections"].map(|part| (part, metrics_of(part))));
        tables.push(("alerts", table(["Alert", "Severity", "Fires", "Summary"], alerts)));
        assert_generated(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/METRICS.md"),
            &tables,
        );
    });
}

/// The table that lists a metric.
fn part_of(family: &str) -> &'static str {
    match family.split('_').collect::<Vec<_>>()[..] {
        [_, "outbox", "projection", ..] => "projections",
        [_, "outbox", ..] => "outbox",
        [_, "entities", ..] => "entities",
        _ => "node",
    }
}

/// A family has a line of help, a line with its type, and samples whose first label is `node`.
fn metric_row(family: &str) -> Option<[String; 4]> {
    let mut lines = family.lines();
    let (name, help) = lines.next()?.split_once(' ')?;
    let (_, kind) = lines.next()?.rsplit_once(' ')?;
    let labels = lines.next()?.split(',').skip(1).filter_map(|label| label.split_once('='));
    let labels: Vec<String> = labels.map(|(label, _)| format!("`{label}`")).collect();
    Some([format!("`{name}`"), kind.to_owned(), labels.join(", "), help.to_owned()])
}

fn alert_row(rule: &str) -> Option<[String; 4]> {
    let value = |key: &str| rule.lines().find_map(|line| line.trim().strip_prefix(key));
    let name = rule.lines().next()?;
    let severity = value("labels: { severity: ")?.trim_end_matches(" }");
    let fires = value("for: ").map_or("at once".to_owned(), |time| format!("after {time}"));
    let summary = value("summary: ")?.trim_matches('"').replace("{{ $labels.", "*").replace(" }}", "*");
    Some([format!("`{name}`"), severity.to_owned(), fires, summary])
}
