//! Chooses the line for a commit. On one line, a commit that waits for a lock would hold up those of other kinds.

use std::sync::Arc;

use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::line::Line;
use super::session::Trouble;
use super::spare::Spare;
use super::sql::{Query, Settings};

pub(super) struct CommitLines {
    necessary: Arc<Line>,
    /// The last is only for joint commits. Kinds whose commits fail make none, so they cannot take all lines.
    optional: [Spare; OPTIONAL],
}

impl CommitLines {
    pub(super) fn beside(necessary: &Arc<Line>, settings: Settings) -> Self {
        Self {
            necessary: necessary.clone(),
            optional: std::array::from_fn(|_| Spare::beside(necessary, settings)),
        }
    }

    /// Runs a query on the first of the lines that have the fewest, so the later lines stay closed unless they are needed.
    pub(super) async fn query(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        let [for_all @ .., _] = &self.optional;
        let optional = if matches!(query, Query::Joint(_)) { &self.optional[..] } else { for_all };

        match optional.iter().min_by_key(|line| line.queries()) {
            Some(line) if line.queries() < self.necessary.queries() => {
                Box::pin(line.query(query, values)).await
            }
            _ => self.necessary.query(query, values).await,
        }
    }

    /// Makes the next query of each line connect again.
    pub(super) fn reset(&self) {
        self.optional.iter().for_each(Spare::reset_both);
    }
}

/// So many kinds can be slow at once without delaying another. A node never has more commits under way than kinds.
const OPTIONAL: usize = 7;
