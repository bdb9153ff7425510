//! Fills the store. A request for each wallet would take too long, so SQL copies the row of one real wallet.

use anyhow::{Result, ensure};
use regatta_harness::http::Request;
use serde_json::json;

use super::DATABASE;
use super::buyers::{Buyers, customer};
use crate::customers::{ITEMS, PLENTY};
use crate::postgres::Postgres;

/// Selects the record of the wallet that is copied. It never pays, so it keeps that record.
pub const ORIGINAL: &str = "SELECT record FROM regatta_entities WHERE kind = 'wallet' AND key = 'original'";
/// So many copies are read back, of which a wrong hash would misplace nearly all.
const SAMPLES: u64 = 16;

pub fn run(postgres: &Postgres, buyers: &Buyers) -> Result<()> {
    buyers.for_each("stock", ITEMS, async |client, item| {
        let restock = Request::new("POST", format!("/stock/item-{item}")).json(&json!({ "pieces": PLENTY }));
        client.send(&restock.header("Idempotency-Key", "restock")).await?;
        Ok(())
    })?;
    buyers.for_each("wallet", 1, async |client, _| {
        let deposit = Request::new("POST", "/wallets/original").json(&json!({ "coins": PLENTY }));
        client.send(&deposit.header("Idempotency-Key", "deposit")).await?;
        Ok(())
    })?;

    let record = postgres.ask(DATABASE, ORIGINAL)?;
    let shards: u64 =
        postgres.ask(DATABASE, "SELECT shards FROM regatta_kinds WHERE kind = 'wallet'")?.parse()?;
    // The record is printed as `\x…`, and `COPY` needs that backslash twice.
    let row = |key: String| format!("wallet\t{}\t{key}\t\\{record}", hash(&key) % shards);
    let rows = (0..buyers.customers).map(customer).map(row);
    postgres.copy(DATABASE, "regatta_entities (kind, shard, key, record)", rows)?;
    // Otherwise the first slice would pay for the copy.
    postgres.ask(DATABASE, "VACUUM ANALYZE regatta_entities")?;
    postgres.ask(DATABASE, "CHECKPOINT")?;

    buyers.for_each("copies", SAMPLES, async |client, number| {
        let coins = client.count(&format!("/wallets/{}", customer(number))).await?;
        ensure!(coins == u64::from(PLENTY), "the nodes do not find a copied wallet");
        Ok(())
    })
}

/// The hash that gives a key its shard: FNV-1a, and then the finaliser of SplitMix64.
///
/// It is private in `runtime/entities/src/placement/hash.rs`, and the same in every release.
fn hash(key: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let mut hash = key.bytes().fold(0xcbf2_9ce4_8422_2325, step);
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}
