//! Stores that releases wrote, from `tests/released`. The types here have the stored fields and names of those that wrote them.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta::{Clock, Runtime};
use regatta_entities::store::{Postgres, Simulated, Sql, Sqlite, Store};
use regatta_entities::transfer::{export, import};
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnTimer, Stop, handlers};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use super::postgres::Server;
use super::world::{alone, alone_with_clock, host, run};
use crate::kind::Hosting;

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

/// Cancels the timer. The reply is the content, and whether the timer was set.
#[derive(Serialize, Deserialize)]
struct Open;

/// The release set this timer without data.
#[derive(Serialize, Deserialize)]
struct Return;

impl Durable for Locker {
    const KIND: &str = "locker";
    const VERSION: u32 = 2;
    type Event = Never;
}

handlers! {
    Locker {
        calls { Open = "open" }
        timers { Return = "return" }
    }
}

impl Handle<Open> for Locker {
    type Reply = (Self, bool);
    type Error = Never;

    async fn handle(&mut self, _: Open, ctx: &mut Context<'_, Self>) -> Result<(Self, bool), Stop<Never>> {
        Ok((self.clone(), ctx.cancel_timer::<Return>()))
    }
}

impl OnTimer<Return> for Locker {
    async fn on_timer(&mut self, _: Return, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.parcels.pop();
        Ok(())
    }
}

fn content(number: u8) -> Locker {
    let parcel = Parcel::Box { grams: u64::MAX - u64::from(number), label: format!("é\0{number}") };
    Locker { parcels: vec![Parcel::Letter, parcel], code: number.is_multiple_of(2).then(|| vec![number; 20]) }
}

/// All timers of the fixtures are due after this time.
pub(super) const SIXTY_YEARS: Duration = Duration::from_secs(60 * 365 * 86_400);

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
async fn has_every_locker(store: impl Store) {
    let node = alone();
    let lockers = host(Hosting::<Locker>::on(store).shards(8), &node).await;

    for has_timer in [true, false] {
        for number in 0..40 {
            let key = format!("gare de l'Est/{number}");
            let found = lockers.call(&key, Open).await.expect("it replies");
            assert_eq!(found, (content(number), has_timer), "{key}");
        }
    }
}

/// The store has format 1 before it is used.
async fn opens_whole(store: impl Store + Clone) {
    has_every_locker(store.clone()).await;

    let rows = Sql::new("SELECT format FROM regatta_store").fetch::<BTreeMap<String, u32>>(&store).await;
    assert_eq!(rows.expect("a row")[0]["format"], 2);
}

fn copy_of_lockers(folder: &TempDir) -> Sqlite {
    let copy = folder.path().join("lockers.db");
    std::fs::copy(fixture("lockers.db"), &copy).expect("it is copied");
    Sqlite::open(copy).expect("it opens")
}

#[test]
fn the_sqlite_file_of_a_release_has_every_state_and_timer() {
    let folder = tempfile::tempdir().expect("a folder");
    run(opens_whole(copy_of_lockers(&folder)));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_postgres_tables_of_a_release_have_every_state_and_timer() {
    let server = Server::start();
    server.restore(&fixture("lockers.sql"));

    run(opens_whole(Postgres::new(&server.url()).expect("settings")));
}

#[test]
fn a_store_of_format_1_is_exported_in_format_1_and_imported_whole() {
    let folder = tempfile::tempdir().expect("a folder");
    run(async {
        let mut lines = Vec::new();
        export(&copy_of_lockers(&folder), "locker", &mut lines).await.expect("it is exported");
        assert!(String::from_utf8_lossy(&lines).contains("regatta.entities/1"));

        let new = Arc::<Simulated>::default();
        import(&new, "locker", None, Cursor::new(lines)).await.expect("it is imported");
        has_every_locker(new).await;
    });
}

#[test]
fn a_timer_that_a_release_has_set_without_data_fires() {
    let folder = tempfile::tempdir().expect("a folder");
    run(async {
        let (node, clock) = alone_with_clock();
        let lockers = host(Hosting::<Locker>::on(copy_of_lockers(&folder)).shards(8), &node).await;
        clock.skip(SIXTY_YEARS);

        let returned = lockers.wait_until("gare de l'Est/0", |locker| locker.parcels == [Parcel::Letter]);
        returned.await.expect("the timer takes the box out");
    });
}
