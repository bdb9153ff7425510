//! Stores that releases wrote, from `tests/released`. The types here are those that wrote them.

use std::path::{Path, PathBuf};

use regatta_entities::store::{Postgres, Sqlite};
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

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/c8fd2e4f").join(name)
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

#[test]
fn the_sqlite_file_of_a_release_has_every_state_and_timer() {
    let folder = tempfile::tempdir().expect("a folder");
    let copy = folder.path().join("lockers.db");
    std::fs::copy(fixture("lockers.db"), &copy).expect("it is copied");

    run(has_every_locker(Entities::builder().store(Sqlite::open(copy).expect("it opens"))));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_postgres_tables_of_a_release_have_every_state_and_timer() {
    let server = Server::start();
    server.restore(&fixture("lockers.sql"));

    run(has_every_locker(Entities::builder().store(Postgres::new(&server.url()).expect("settings"))));
}
