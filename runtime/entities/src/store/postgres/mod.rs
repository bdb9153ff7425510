//! A store in PostgreSQL.
//!
//! A commit is one statement, so the server finishes it without its client. The statement counts the rows that it has changed, and
//! fails unless those are all: PostgreSQL silently skips a row that another session has replaced, or that a trigger refuses.
//!
//! | File | Its one job |
//! |---|---|
//! | `line`, `spare` | runs the store's statements on one connection; an optional line beside a necessary one |
//! | `commit_lines`, `read_lines` | chooses the line for a commit; for a read |
//! | `connection`, `session`, `pooler` | a connection that is made again after a failure; one that was made; its requests through a pooler |
//! | `database`, `hosts` | how connections are made, and where they lead |
//! | `shortage` | closes the optional connections when they are idle, or the server has no room |
//! | `facts`, `identity` | what a new session finds; keeps a client with its store |
//! | `history` | notices that the server has lost commits |
//! | `sql` | the tables and the statements |
//! | `outbox`, `outbox_sql` | what format 2 adds; its tables and statements |
//! | `joint`, `joint_sql` | one commit for several kinds; its statement |
//! | `roster` | what format 3 adds |
//! | `loads` | reads the records of many entities at once |
//! | `locks` | finds the rows of a commit that another session has locked |
//! | `horizon` | notices a transaction that keeps dead rows from being removed |
//! | `statements`, `values`, `escape` | runs the SQL of a program; its parameters and columns; its texts with zero bytes |
//! | `pool`, `upserts` | the connections for that SQL; merges its upserts |
//! | `replay` | repeats the SQL of a simulated store |
//! | `refusal` | the remedies for refusals, and which of them no wait cures |
//! | `libpq`, `keywords` | settings as libpq reads them; those that the client lacks |
//! | `tls`, `verifier` | the settings of TLS; which certificates of a server are accepted |

mod commit_lines;
mod connection;
mod database;
mod escape;
mod facts;
mod history;
mod horizon;
mod hosts;
mod identity;
mod joint;
mod joint_sql;
mod keywords;
mod libpq;
mod line;
mod loads;
mod locks;
mod outbox;
mod outbox_sql;
mod pool;
mod pooler;
mod read_lines;
mod refusal;
#[cfg(all(feature = "simulated", feature = "sqlite"))]
mod replay;
mod roster;
mod session;
mod shortage;
mod spare;
mod sql;
mod statements;
mod tls;
mod upserts;
mod values;
mod verifier;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tokio_postgres::Row;
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::types::{FromSql, ToSql};

use self::commit_lines::CommitLines;
use self::connection::Need;
use self::database::Database;
use self::history::{History, Mark};
use self::horizon::Horizon;
use self::line::Line;
use self::loads::Loads;
use self::locks::Locked;
use self::pool::Pool;
use self::read_lines::ReadLines;
use self::roster::RosterQuery;
use self::session::Trouble;
use self::spare::Spare;
use self::sql::{Query, Settings};
use self::upserts::Merger;
use super::checkpoints::Checkpoints;
use super::contract::{Commit, Epoch, Opened, Store, StoreError, StoreId, Timer};
use super::{JointStore, OutboxStore, RosterStore, Sharing, SqlStore, Write};

/// A store in a PostgreSQL database, version 13 or later.
///
/// It connects when it is first used and after each failure. It needs two connections, which clones share, one more for a roster,
/// and one for projections and queries. Up to 13 further connections only add speed. It opens them when work would wait, closes
/// them after 10 s without use, and does without them if the server is short of connections. They may lead through PgBouncer, in
/// either mode.
///
/// At its first use, it creates its tables if they do not exist. From then on it keeps to that store: while the database has no
/// store, another store or an incomplete one, every operation fails with an error that [says so](StoreError::is_replaced).
///
/// Of several hosts or addresses, it uses one that takes writes, and stays with it until it fails. Each has 2 s for each answer
/// during a dial, or a `connect_timeout` of up to 4 s. A single server has 4 s, or a longer `connect_timeout`.
///
/// Behind a pooler, the server has to plan a statement each time it runs, unless that is PgBouncer with `max_prepared_statements`.
///
/// If one connection does not answer for 5 s, the store replaces all of them. While a server waits for its synchronous
/// replica, the replaced sessions stay open there, so they can pile up.
///
/// If `synchronous_commit` is off, the store turns it on for its own transactions. It leaves any other value as it is.
///
/// From PostgreSQL 14 on, large states are compressed with lz4. To use another method, set `default_toast_compression` for the
/// server, the database or the role.
///
/// The server frees the connections of a node that has been unreachable for 20 s. For that, the store sets `tcp_user_timeout` and
/// the three `tcp_keepalives_*` settings of its sessions. Your own values in `options` take precedence.
///
/// A query of the program runs to its end even if its future is dropped. Queries use at most two connections, so they do not
/// hold projections up.
///
/// If a constraint, a trigger or a policy refuses or skips a row, only the entity that has written the row cannot commit, and
/// `check` names it.
///
/// If the server loses commits, a running node reloads its entities and reports the loss for 15 minutes. The node may
/// not notice the loss if the lost commits include a move of one of its shards.
///
/// If a suspended node holds a lock that the next owner needs, the next owner ends that node's session after a second,
/// provided that both have the same role.
///
/// If another session has locked the row of an entity, calls that change that entity wait, and other entities are
/// delayed once, by 0.1 s. A locked message or effect fails only the work of the entity that owns it. However, a row
/// that another session has inserted and not yet committed fails every batch that writes the same key.
///
/// ```
/// use regatta_entities::store::Postgres;
///
/// let store = Postgres::new("postgres://shop@localhost/shop")?;
/// # Ok::<(), regatta_entities::store::StoreError>(())
/// ```
#[derive(Clone)]
pub struct Postgres {
    /// Claims can wait for a lock, and commits for the disk. Reads wait for neither.
    claims: Arc<Spare>,
    commits: Arc<CommitLines>,
    reads: Arc<ReadLines>,
    /// The renewal of the lease waits for nothing else.
    roster: Arc<Line>,
    shared: Arc<Shared>,
}

struct Shared {
    database: Arc<Database>,
    history: History,
    horizon: Horizon,
    loads: Loads,
    locked: Locked,
    has_seen_mark: AtomicBool,
    checkpoints: Checkpoints,
    pool: Pool,
    merger: Merger,
    sharing: Sharing,
}

impl Postgres {
    /// A store at a URL, or at settings such as `host=db user=shop`. What they leave out is taken from the `PG*` variables.
    ///
    /// | Treatment | Settings |
    /// |---|---|
    /// | supported, for the connection | `host`, `hostaddr`, `port`, `dbname`, `user`, `password`, `options`, `connect_timeout`, `tcp_user_timeout`, `keepalives` and its three related settings, `load_balance_hosts` |
    /// | supported, for security | `channel_binding`, `sslmode` and its older forms `ssl` and `requiressl`, `sslnegotiation`, `sslrootcert`, `sslcert`, `sslkey`, `sslcertmode` except `require`, `sslsni`, the minimum and maximum TLS version |
    /// | ignored | `application_name`, `fallback_application_name`, `client_encoding`, `target_session_attrs`, `sslcompression`, `max_protocol_version`, the Kerberos settings, the file `~/.pgpass` |
    /// | refused, because the store cannot enforce them | `require_auth` (use `channel_binding=require`), `requirepeer`, `gssencmode=require`, `sslcrl`, `sslcrldir` |
    /// | refused, because the store cannot use them | `service`, `passfile`, `sslpassword`, `target_session_attrs=standby` in the connection string, `min_protocol_version` above 3.0 |
    ///
    /// Without an `sslmode`, a server beyond loopback and Unix sockets must have a certificate for its name, as with
    /// `verify-full`. The roots are those of `sslrootcert` or `~/.postgresql/root.crt`, and otherwise those of the system.
    ///
    /// A given `sslmode`, `sslrootcert`, `sslcert` or `sslkey` means what it does in libpq, and the files are read now. But
    /// `allow` is taken as `prefer`, which uses plain text only if the server offers no TLS.
    ///
    /// The server needs TLS 1.2 or 1.3. Its key must be RSA with at least 2,048 bits, P-256, P-384 or Ed25519, so a
    /// P-521 key is refused. When the store verifies the server, it refuses an X.509 version 1 certificate that an
    /// intermediate CA has signed. It also refuses a CA certificate as the server's certificate, unless that
    /// certificate is itself the trusted root.
    ///
    /// # Errors
    /// A setting is malformed or not supported, or one of those files cannot be used. The text has no password.
    pub fn new(url: &str) -> Result<Self, StoreError> {
        let (mut config, tls) = libpq::read(url)?;
        // The first query of a session checks that the server takes writes, which saves a round trip.
        config.target_session_attrs(TargetSessionAttrs::Any);
        let database = Arc::new(Database::new(config, tls));
        let line = |settings| Arc::new(Line::new(&database, settings, Need::Necessary));
        let writes = line(COMMITS);
        let claims = Arc::new(Spare::beside(&writes, CLAIMS).with_lock_waits(LOCK_WAITS));
        let commits = Arc::new(CommitLines::beside(&writes, COMMITS));
        let reads = Arc::new(ReadLines::new(&database));
        let roster = line(CLAIMS);
        let shared = Shared {
            history: History::default(),
            horizon: Horizon::default(),
            loads: Loads::new(),
            locked: Locked::default(),
            has_seen_mark: false.into(),
            checkpoints: Checkpoints::default(),
            pool: Pool::new(&database),
            merger: Merger::default(),
            sharing: Sharing::default(),
            database,
        };
        Ok(Self { claims, commits, reads, roster, shared: Arc::new(shared) })
    }

    /// Another name for [`new`](Self::new).
    #[doc(hidden)]
    pub fn configure(url: &str) -> Result<Self, StoreError> {
        Self::new(url)
    }

    /// Asks for the password before each connection, for tokens that expire. This applies to all clones.
    ///
    /// ```
    /// use regatta_entities::store::{Postgres, StoreError};
    ///
    /// let token = || async { std::fs::read_to_string("/run/token").map_err(|error| StoreError::of(&error)) };
    /// let store = Postgres::new("postgres://shop@localhost/shop")?.with_password(token);
    /// # Ok::<(), StoreError>(())
    /// ```
    #[must_use]
    pub fn with_password<F>(self, password: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, StoreError>> + Send + 'static,
    {
        *self.shared.database.password.lock() = Some(Arc::new(move || Box::pin(password())));
        self
    }

    /// Commits with a statement that may have further `parameters`, for `writes` to the outbox.
    async fn commit_by(
        &self,
        query: Query,
        kind: &'static str,
        mut commits: Vec<Commit>,
        writes: &[Write],
        parameters: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<u32>, StoreError> {
        let history = &self.shared.history;
        let mark = history.mark(kind);
        commits.retain(|commit| !history.is_void(kind, commit.shard));
        let shards: Vec<i32> = commits.iter().map(|commit| commit.shard.cast_signed()).collect();
        let epochs: Vec<i64> = commits.iter().map(|commit| commit.epoch.0.cast_signed()).collect();

        let columns = Columns::of(&commits);
        let fence: [&(dyn ToSql + Sync); 6] = [&kind, &shards, &epochs, &mark.row, &mark.count, &mark.kind];
        let is_check = columns.keys.is_empty() && parameters.is_empty();
        let rows = if is_check {
            self.commits.query(Query::Check, &fence).await?
        } else {
            let values =
                [&fence[..], &[&columns.homes, &columns.keys, &columns.records, &columns.dues], parameters]
                    .concat();
            self.write(query, kind, &values, &columns, writes).await?
        };

        let mut accepted: Vec<i32> = only(&rows, 0)?;
        if !only::<bool>(&rows, 1)? {
            history.lost();
            accepted.clear();
        }
        if !is_check && !accepted.is_empty() {
            history.committed(kind, Mark { kind, row: only(&rows, 2)?, count: only(&rows, 3)? });
        }

        // The refusal may be that of a server which is no longer the primary.
        if accepted.len() < shards.len() {
            self.commits.reset();
        }
        Ok(accepted.into_iter().map(i32::cast_unsigned).collect())
    }

    /// Runs a statement again if a lock has stopped it. The last bytes of another node's statement may not have arrived, and then the
    /// server holds its locks until that session is ended.
    async fn past_stalled<F>(&self, run: impl Fn() -> F) -> Result<Vec<Row>, Trouble>
    where
        F: Future<Output = Result<Vec<Row>, Trouble>>,
    {
        match run().await {
            Err(trouble) if trouble.is_lock_timeout() => {
                self.reads.query(Query::EndStalled, &[]).await?;
                run().await
            }
            result => result,
        }
    }

    /// Waits only briefly for a lock, and then looks whether it is that of a row. One of a claim is waited for again.
    async fn write(
        &self,
        query: Query,
        kind: &'static str,
        values: &[&(dyn ToSql + Sync)],
        columns: &Columns<'_>,
        writes: &[Write],
    ) -> Result<Vec<Row>, StoreError> {
        if self.shared.locked.has_any(kind, columns, writes) {
            self.refuse_locked(kind, columns, writes).await?;
        }

        for _ in 1..LOCK_WAITS {
            match self.commits.query(query, values).await {
                Err(trouble) if trouble.is_lock_timeout() => {
                    self.refuse_locked(kind, columns, writes).await?;
                }
                result => return result.map_err(refusal::of_commit),
            }
        }
        self.commits.query(query, values).await.map_err(refusal::of_commit)
    }
}

impl Store for Postgres {
    async fn open(&self, kind: &'static str, shards: u32) -> Result<Opened, StoreError> {
        let rows = self.claims.query(Query::Open, &[&kind, &shards.cast_signed()]).await?;
        let id: i64 = only(&rows, 0)?;
        Ok(Opened { id: StoreId(id.cast_unsigned()), shards: only::<i32>(&rows, 1)?.cast_unsigned() })
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        let has_seen_mark = self.shared.has_seen_mark.load(Relaxed);
        let query = if has_seen_mark { Query::Roster(RosterQuery::Claim) } else { Query::Claim };

        let history = &self.shared.history;
        let before = history.epoch(kind, shard);
        let values: [&(dyn ToSql + Sync); 2] = [&kind, &shard.cast_signed()];
        let rows = match self.past_stalled(|| self.claims.query(query, &values)).await {
            Err(trouble) if roster::is_of_other_mode(&trouble) => return Err(StoreError::other_mode()),
            result => result?,
        };

        let epoch = Epoch(only::<i64>(&rows, 0)?.cast_unsigned());
        if Some(epoch) <= before && history.epoch(kind, shard).is_some() {
            history.lost();
        }
        history.claimed(kind, shard, epoch);
        Ok(epoch)
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let claimed = self.shared.history.epoch(kind, shard);
        let loaded = self.shared.loads.load(&self.reads, kind, shard, key).await?;

        // After a fail-over, the lines may lead to different servers.
        if loaded.epoch < claimed {
            self.reads.reset();
            return Err(StoreError::new(
                "the server lacks a claim that was committed: it is no longer the primary, or has lost data",
            ));
        }
        Ok(loaded.record)
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        self.commit_by(Query::Commit, kind, commits, &[], &[]).await
    }

    async fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        let timers = self.timers(kind, shards, 0..now_us.saturating_add(1), max).await?;
        Ok(timers.into_iter().flatten().map(|timer| timer.key).collect())
    }

    async fn timers(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        due_us: Range<u64>,
        max: u32,
    ) -> Result<Option<Vec<Timer>>, StoreError> {
        let shards: Vec<i32> = shards.into_iter().map(u32::cast_signed).collect();
        let [start, end] = [due_us.start, due_us.end].map(|time| i64::try_from(time).unwrap_or(i64::MAX));
        let rows = self.reads.query(Query::Due, &[&kind, &shards, &start, &end, &i64::from(max)]).await?;

        let timer = |(key, row)| Ok(Timer { key, due_us: value::<i64>(row, 1)?.cast_unsigned() });
        texts(&rows)?.into_iter().zip(&rows).map(timer).collect::<Result<_, _>>().map(Some)
    }

    async fn keys(
        &self,
        kind: &'static str,
        shards: Range<u32>,
        first: &str,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        let start = shards.start.cast_signed();
        let end = shards.end.cast_signed();
        texts(
            &self
                .reads
                .query(Query::Keys, &[&kind, &start, &end, &first.as_bytes(), &i64::from(max)])
                .await?,
        )
    }

    async fn kinds(&self) -> Result<Vec<(String, u32)>, StoreError> {
        let rows = self.reads.query(Query::Kinds, &[]).await?;
        rows.iter().map(|row| Ok((value(row, 0)?, value::<i32>(row, 1)?.cast_unsigned()))).collect()
    }

    fn concerns(&self) -> Vec<String> {
        self.shared.history.concern().into_iter().chain(self.shared.horizon.concern()).collect()
    }

    fn roster(&self) -> Option<&dyn RosterStore> {
        Some(self)
    }

    fn joint(&self) -> Option<&dyn JointStore> {
        Some(self)
    }

    fn outbox(&self) -> Option<&dyn OutboxStore> {
        Some(self)
    }

    fn sql(&self) -> Option<&dyn SqlStore> {
        Some(self)
    }
}

impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Postgres").finish_non_exhaustive()
    }
}

/// The changes of all commits, as one array for each column.
#[derive(Default)]
struct Columns<'a> {
    homes: Vec<i32>,
    keys: Vec<&'a [u8]>,
    records: Vec<Option<&'a [u8]>>,
    dues: Vec<Option<i64>>,
}

impl<'a> Columns<'a> {
    fn of(commits: &'a [Commit]) -> Self {
        let mut columns = Self::default();
        for commit in commits {
            for change in &commit.changes {
                columns.homes.push(commit.shard.cast_signed());
                columns.keys.push(change.key.as_bytes());
                columns.records.push(change.record.as_deref());
                columns.dues.push(change.due_us.map(u64::cast_signed));
            }
        }
        columns
    }
}

/// The keys in the first column.
fn texts(rows: &[Row]) -> Result<Vec<String>, StoreError> {
    rows.iter().map(|row| Ok(String::from_utf8_lossy(value(row, 0)?).into_owned())).collect()
}

fn only<'a, T: FromSql<'a>>(rows: &'a [Row], column: usize) -> Result<T, StoreError> {
    value(rows.first().ok_or_else(|| StoreError::new("the server has returned no row"))?, column)
}

fn value<'a, T: FromSql<'a>>(row: &'a Row, column: usize) -> Result<T, StoreError> {
    row.try_get(column).map_err(|error| StoreError::of(&error))
}

/// After this wait, the session that holds the lock is ended if it has stalled.
const CLAIMS: Settings = Settings { lock_timeout: "1s" };
/// A locked row must not hold up the other keys of its batch for long.
const COMMITS: Settings = Settings { lock_timeout: "100ms" };
/// How often a statement waits for a lock on the line of commits. That amounts to the one wait of a claim.
const LOCK_WAITS: u32 = 10;
