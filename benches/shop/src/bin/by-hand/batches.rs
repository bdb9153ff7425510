//! Requests that wait at the same time share one statement and one commit. No request waits for a batch to fill.

use std::collections::HashMap;
use std::sync::Arc;

use anyhow::anyhow;
use deadpool_postgres::Pool;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_postgres::Row;
use tokio_postgres::error::Severity;

const BATCH_MAX: usize = 256;
const UNDER_WAY_MAX: usize = 4_096;

/// `None` if the request has had no effect and must run alone, as a repeat or a refusal does.
type Answer = anyhow::Result<Option<Row>>;

struct Waiting {
    path: String,
    key: Option<String>,
    body: String,
    answer: oneshot::Sender<Answer>,
}

#[derive(Clone)]
pub struct Batches {
    queue: mpsc::Sender<(String, Waiting)>,
    pub under_way: Arc<Semaphore>,
}

impl Batches {
    /// `statement` takes four arrays, and its column `name` says whose a row is.
    pub fn start(pool: &Pool, statement: &'static str) -> Self {
        let (queue, waiting) = mpsc::channel(UNDER_WAY_MAX);
        tokio::spawn(work(pool.clone(), statement, waiting));
        Self { queue, under_way: Arc::new(Semaphore::new(UNDER_WAY_MAX)) }
    }

    /// The caller holds a permit of `under_way`.
    pub async fn run(&self, path: &str, key: Option<&str>, body: &str, name: &str) -> Answer {
        // The statement for one request is faster than a batch of one.
        if self.under_way.available_permits() == UNDER_WAY_MAX - 1 {
            return Ok(None);
        }
        let (answer, answered) = oneshot::channel();
        let waiting = Waiting { path: path.into(), key: key.map(Into::into), body: body.into(), answer };
        self.queue.send((name.into(), waiting)).await?;
        answered.await?
    }
}

async fn work(pool: Pool, statement: &str, mut queue: mpsc::Receiver<(String, Waiting)>) {
    let mut arrived = Vec::new();
    while queue.recv_many(&mut arrived, BATCH_MAX).await > 0 {
        let mut batch = HashMap::with_capacity(arrived.len());
        for (name, waiting) in arrived.drain(..) {
            if let Some(twin) = batch.insert(name, waiting) {
                let _gone = twin.answer.send(Ok(None));
            }
        }

        let mut failure = None;
        match query(&pool, statement, &batch).await {
            Ok(rows) => {
                for row in rows {
                    if let Some(waiting) = batch.remove(row.get::<_, &str>("name")) {
                        let _gone = waiting.answer.send(Ok(Some(row)));
                    }
                }
            }
            Err(error) => failure = Some(error),
        }
        for waiting in batch.into_values() {
            let answer = failure.as_ref().map_or(Ok(None), |error| Err(anyhow!("{error:#}")));
            let _gone = waiting.answer.send(answer);
        }
    }
}

/// Returns no rows if the batch was rolled back, and an error if that is not known.
async fn query(pool: &Pool, statement: &str, batch: &HashMap<String, Waiting>) -> anyhow::Result<Vec<Row>> {
    let (paths, keys, bodies, names): (Vec<_>, Vec<_>, Vec<_>, Vec<_>) =
        batch.iter().map(|(name, waiting)| (&waiting.path, &waiting.key, &waiting.body, name)).collect();

    let client = pool.get().await?;
    match client.query(&client.prepare_cached(statement).await?, &[&paths, &keys, &bodies, &names]).await {
        Err(error)
            if error.as_db_error().and_then(|error| error.parsed_severity()) == Some(Severity::Error) =>
        {
            tracing::info!(reason = ?error.code(), "a batch was rolled back, and its requests run alone");
            Ok(Vec::new())
        }
        result => Ok(result?),
    }
}
