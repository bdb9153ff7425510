//! Totals that always balance: each transfer has two entries, which sum to zero.

use regatta_entities::store::Sql;
use regatta_entities::{Projection, QueryError, Tables};
use serde::Deserialize;

use super::transfer::{Status, Terms, Transfer};

pub(crate) struct Ledger;

impl Projection for Ledger {
    const NAME: &str = "ledger";
    const TABLES: &[&str] = &["entries"];
    type Entity = Transfer;

    fn reset() -> Vec<Sql> {
        vec![
            Sql::new("CREATE TABLE {entries} (transfer text NOT NULL, account text, cents bigint NOT NULL)"),
            Sql::new("CREATE INDEX {entries}_by_transfer ON {entries} (transfer)"),
        ]
    }

    fn state(id: &str, transfer: Transfer) -> Vec<Sql> {
        let Terms { from, to, cents } = transfer.terms;
        let holder = match transfer.status {
            Status::New | Status::Debiting | Status::Refused(_) => return Vec::new(),
            // The money is in transit, and belongs to no account.
            Status::Crediting | Status::InDoubt => None,
            Status::Done => Some(to),
        };

        let both = Sql::new("INSERT INTO {entries} VALUES ($1, $2, $3), ($1, $4, $5)");
        vec![both.bind(id).bind(from).bind(-i64::from(cents)).bind(holder).bind(cents)]
    }

    fn event(id: &str, transfer: Transfer) -> Vec<Sql> {
        let mut statements = vec![Sql::new("DELETE FROM {entries} WHERE transfer = $1").bind(id)];
        statements.extend(Self::state(id, transfer));
        statements
    }
}

#[derive(Debug, Deserialize)]
pub(crate) struct Total {
    /// `None` for the money in transit.
    pub(crate) account: Option<String>,
    pub(crate) cents: i64,
}

pub(crate) async fn totals(ledger: &Tables<Ledger>) -> Result<Vec<Total>, QueryError> {
    let query = "SELECT account, CAST(SUM(cents) AS bigint) AS cents FROM {entries} GROUP BY account";
    ledger.fetch(Sql::new(query)).await
}
