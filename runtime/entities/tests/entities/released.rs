//! Stores that releases wrote, from `tests/released`. The types here are those that wrote them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta::{Clock, Runtime};
use regatta_entities::store::{Postgres, Sql, Sqlite, Store};
use regatta_entities::{Entities, EntitiesBuilder, Entity, EntityContext};
use serde::{Deserialize, Serialize};

use super::postgres::Server;
use super::world::{alone, host, run};

#[derive(Default, Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Locker {
    parcels: Vec<Parcel>,
    code: Option<Vec<u8>>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Parcel {
    Letter,
    Box { grams: u64, label: String },
}

impl Entity for Locker {
    const KIND: &'static str = "locker";
    const VERSION: u32 = 2;
    type Call = ();
    /// The content, and whether the timer was set. A call cancels it.
    type Reply = (Self, bool);

    async fn call(&mut self, (): (), ctx: &mut EntityContext<'_>) -> (Self, bool) {
        (self.clone(), ctx.cancel_timer("return"))
    }
}

fn content(number: u8) -> Locker {
    let parcel = Parcel::Box { grams: u64::MAX - u64::from(number), label: format!("é\0{number}") };
    Locker { parcels: vec![Parcel::Letter, parcel], code: number.is_multiple_of(2).then(|| vec![number; 20]) }
}

pub(super) fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/c8fd2e4f").join(name)
}

/// A runtime whose clock starts an hour after a store was written, when no request id or event has expired.
pub(super) fn soon_after(written_at: Duration) -> Runtime {
    let clock = SetClock { since_1970: written_at + Duration::from_secs(3_600), set_at: Instant::now() };
    Runtime::builder().clock(Arc::new(clock)).build()
}

struct SetClock {
    since_1970: Duration,
    set_at: Instant,
}

impl Clock for SetClock {
    fn unix_us(&self) -> u64 {
        (self.since_1970 + self.set_at.elapsed()).as_micros() as u64
    }
}

/// Each key leads to its shard and record, and the record can be replaced.
async fn has_every_locker(builder: EntitiesBuilder<Locker>) {
    let node = alone();
    let lockers = host(builder.shards(8), &node).await;

    for has_timer in [true, false] {
        for number in 0..40 {
            let key = format!("gare de l'Est/{number}");
            let found = lockers.call(&key, ()).await.expect("it replies");
            assert_eq!(found, (content(number), has_timer), "{key}");
        }
    }
}

/// The store has format 1 before and after it is used, unless that is with an outbox.
async fn opens_whole(store: impl Store + Clone, has_outbox: bool) {
    let builder = Entities::builder().store(store.clone());
    has_every_locker(if has_outbox { builder.outbox() } else { builder }).await;

    let rows = Sql::new("SELECT format FROM regatta_store").fetch::<BTreeMap<String, u32>>(&store).await;
    assert_eq!(rows.expect("a row")[0]["format"], if has_outbox { 2 } else { 1 });
}

#[test]
fn the_sqlite_file_of_a_release_has_every_state_and_timer() {
    for has_outbox in [false, true] {
        let folder = tempfile::tempdir().expect("a folder");
        let copy = folder.path().join("lockers.db");
        std::fs::copy(fixture("lockers.db"), &copy).expect("it is copied");

        run(opens_whole(Sqlite::open(copy).expect("it opens"), has_outbox));
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_postgres_tables_of_a_release_have_every_state_and_timer() {
    for has_outbox in [false, true] {
        let server = Server::start();
        server.restore(&fixture("lockers.sql"));

        run(opens_whole(Postgres::new(&server.url()).expect("settings"), has_outbox));
    }
}
