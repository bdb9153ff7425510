//! The relay of the outbox. A checkout wakes it with its receipt, so it reads the table only for what a crash has left.

use std::time::Duration;

use deadpool_postgres::Pool;
use tokio::sync::mpsc::{self, Receiver, Sender};

/// Receipts that do not fit wait in the table.
const WAITING_MAX: usize = 4_096;
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Rows of receipts that were sent are deleted together, after this time.
const GATHER_FOR: Duration = Duration::from_millis(20);

/// Takes the receipts that are overdue, for 5 s.
const TAKE_OVERDUE: &str = "
    UPDATE receipts SET due_at = now() + interval '5 s'
    WHERE id IN (SELECT id FROM receipts WHERE due_at < now() LIMIT 1000 FOR UPDATE SKIP LOCKED)
    RETURNING id::text, customer, coins";

pub struct Receipt {
    pub order: String,
    pub customer: String,
    pub coins: i64,
}

#[derive(Clone)]
pub struct Relay {
    /// The orders whose receipts were sent.
    sent: Sender<String>,
}

impl Relay {
    pub fn start(pool: &Pool) -> Self {
        let (sent, to_delete) = mpsc::channel(WAITING_MAX);
        let relay = Self { sent };
        tokio::spawn(delete_sent(pool.clone(), to_delete));
        tokio::spawn(relay.clone().send_overdue(pool.clone()));
        relay
    }

    /// Sends a receipt whose row is committed. The template logs the same line.
    pub fn send(&self, Receipt { order, customer, coins }: Receipt) {
        tracing::info!(customer, coins, key = order, "would send a receipt");
        let _or_sent_again = self.sent.try_send(order);
    }

    async fn send_overdue(self, pool: Pool) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let overdue = async { anyhow::Ok(pool.get().await?.query(TAKE_OVERDUE, &[]).await?) };
            match overdue.await {
                Ok(rows) => {
                    for row in rows {
                        self.send(Receipt { order: row.get(0), customer: row.get(1), coins: row.get(2) });
                    }
                }
                Err(error) => tracing::warn!(%error, "cannot read the outbox"),
            }
        }
    }
}

async fn delete_sent(pool: Pool, mut sent: Receiver<String>) {
    while let Some(first) = sent.recv().await {
        tokio::time::sleep(GATHER_FOR).await;
        let orders: Vec<_> = [first].into_iter().chain(std::iter::from_fn(|| sent.try_recv().ok())).collect();

        let deleted = async {
            let client = pool.get().await?;
            let delete = client.prepare_cached("SELECT delete_receipts($1::text[]::uuid[])").await?;
            anyhow::Ok(client.execute(&delete, &[&orders]).await?)
        };
        if let Err(error) = deleted.await {
            tracing::warn!(%error, "receipts will be sent again");
        }
    }
}
