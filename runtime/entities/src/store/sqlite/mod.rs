//! A store in one SQLite file. `outbox` has the tables of format 2, `roster` that of format 3, and `statements` runs those of a program.
//! `pacer` keeps them from taking all of the writer's time. `identity` notices that the file or its store has been replaced.
//! `rows` changes the rows of a commit.

mod identity;
mod joint;
mod outbox;
mod pacer;
mod roster;
mod rows;
pub(super) mod statements;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rusqlite::{Connection, ErrorCode, OptionalExtension, Transaction, TransactionBehavior, params};
use tokio::sync::Mutex;

use self::identity::Identity;
use self::pacer::Pacer;
use super::checkpoints::Checkpoints;
use super::contract::{Commit, Epoch, Opened, Store, StoreError, StoreId, Timer};
use super::{JointStore, OutboxStore, RosterStore, Sharing, SqlStore};

/// A store in one SQLite file, which the processes of one machine can share. It does not work on a network file system.
///
/// SQLite keeps its latest commits in another file of the same folder. So containers must share the folder, not only the file.
///
/// Each commit is synced to the disk. The file has one writer at a time: a process that is suspended within a commit keeps
/// all others from writing, and from taking over its shards, until it goes on or is killed.
///
/// A projection's transaction of 25 ms or more is followed by a pause of the same length, in which others can write.
///
/// It keeps to the store that it has opened. While the file is removed or replaced, or holds another store, every operation fails
/// with an error that [says so](StoreError::is_replaced).
///
/// Clones share their connections. See the [crate](crate) for an example.
#[derive(Debug, Clone)]
pub struct Sqlite {
    identity: Arc<Identity>,
    writer: Arc<Mutex<Connection>>,
    /// Reads do not wait for a sync.
    reader: Arc<Mutex<Connection>>,
    /// Nor do they wait for the queries of the program, or for the count of a large backlog.
    queries: Arc<Mutex<Connection>>,
    counts: Arc<Mutex<Connection>>,
    checkpoints: Arc<Checkpoints>,
    pacer: Arc<Pacer>,
    has_seen_mark: Arc<AtomicBool>,
    sharing: Arc<Sharing>,
}

enum Access {
    Read,
    Write,
}

impl Sqlite {
    /// Opens the file, and creates it and its tables if they do not exist. This blocks, for up to 10 s if another process
    /// has locked the file.
    ///
    /// # Errors
    /// The file cannot be opened, is no database, is mounted by itself, or was written by a later release. It was not changed then.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, StoreError> {
        let path = path.as_ref();
        let open = || {
            if is_mount_point(path) {
                return Err(StoreError::new(
                    "the file is mounted by itself, so the latest commits would stay outside of the volume and get lost; mount its folder",
                ));
            }

            let mut writer = connect(path)?;
            let id = prepare(&mut writer)?;
            let reader = connect(path)?;
            if !reader.table_exists(None, "regatta_store")? {
                return Err(StoreError::new("the store must be a file, which all nodes share"));
            }
            let queries = Arc::new(connect(path)?.into());
            Ok(Self {
                identity: Arc::new(Identity::of(&writer, path, id)?),
                writer: Arc::new(writer.into()),
                reader: Arc::new(reader.into()),
                queries,
                counts: Arc::new(connect(path)?.into()),
                checkpoints: Arc::default(),
                pacer: Arc::default(),
                has_seen_mark: Arc::default(),
                sharing: Arc::default(),
            })
        };
        open().map_err(|error: StoreError| StoreError::new(format!("{}: {error}", path.display())))
    }

    /// Reads at one instant.
    async fn look<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        self.run(Access::Read, |db| Ok(work(db)?)).await
    }

    async fn change<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        self.run(Access::Write, |db| Ok(work(db)?)).await
    }

    /// Commits explicitly, so that a failed sync is an error.
    async fn run<T: Send + 'static>(
        &self,
        access: Access,
        work: impl FnOnce(&Connection) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let (connection, behavior) = match access {
            Access::Read => (&self.reader, TransactionBehavior::Deferred),
            Access::Write => (&self.writer, TransactionBehavior::Immediate),
        };
        self.begin(connection, behavior, |transaction| {
            let result = work(&transaction)?;
            transaction.commit()?;
            Ok(result)
        })
        .await
    }

    /// Waits for a connection without taking a thread, and begins a transaction of this store on a thread that may block.
    async fn begin<T: Send + 'static>(
        &self,
        connection: &Arc<Mutex<Connection>>,
        behavior: TransactionBehavior,
        work: impl FnOnce(Transaction<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let locked = tokio::time::timeout(PATIENCE, connection.clone().lock_owned()).await;
        let mut connection =
            locked.map_err(|_| StoreError::new("the database is locked, or its disk is too slow"))?;

        let identity = self.identity.clone();
        let done = tokio::task::spawn_blocking(move || {
            let transaction = connection.transaction_with_behavior(behavior)?;
            identity.check(&transaction)?;
            work(transaction)
        });
        done.await.map_err(|error| StoreError::of(&error))?
    }
}

impl Store for Sqlite {
    async fn open(&self, kind: &'static str, shards: u32) -> Result<Opened, StoreError> {
        let open = move |db: &Connection| {
            db.execute("INSERT OR IGNORE INTO regatta_kinds VALUES (?, ?)", params![kind, shards])?;
            db.query_row("SELECT shards FROM regatta_kinds WHERE kind = ?", [kind], |row| row.get(0))
        };
        Ok(Opened { id: self.identity.id, shards: self.change(open).await? })
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        let has_seen_mark = self.has_seen_mark.load(Relaxed);
        let statement = if has_seen_mark { roster::CLAIM } else { CLAIM };

        let claim = move |db: &Connection| {
            if roster::is_marked(db)? != has_seen_mark {
                return Ok(None);
            }
            let epoch: i64 =
                db.prepare_cached(statement)?.query_row(params![kind, shard], |row| row.get(0))?;
            Ok(Some(Epoch(epoch.cast_unsigned())))
        };
        self.change(claim).await?.ok_or_else(StoreError::other_mode)
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let key = key.as_bytes().to_vec();
        let load = move |db: &Connection| {
            db.prepare_cached(LOAD)?.query_row(params![kind, shard, key], |row| row.get(0)).optional()
        };
        self.look(load).await
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        let is_check = commits.iter().all(|commit| commit.changes.is_empty());
        let access = if is_check { Access::Read } else { Access::Write };
        self.run(access, move |db| apply_all(db, kind, &commits)).await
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
        // A list of numbers is JSON as it is printed.
        let shards = format!("{shards:?}");
        let [start, end] = [due_us.start, due_us.end].map(|time| i64::try_from(time).unwrap_or(i64::MAX));
        let find = move |db: &Connection| {
            let timer = |row: &rusqlite::Row<'_>| {
                let key = String::from_utf8_lossy(&row.get::<_, Vec<u8>>(0)?).into_owned();
                Ok(Timer { key, due_us: row.get::<_, i64>(1)?.cast_unsigned() })
            };
            db.prepare_cached(DUE)?.query_map(params![kind, start, end, shards, max], timer)?.collect()
        };
        self.look(find).await.map(Some)
    }

    async fn keys(
        &self,
        kind: &'static str,
        shards: Range<u32>,
        first: &str,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        let first = first.as_bytes().to_vec();
        let list = move |db: &Connection| {
            let mut keys = Vec::<Vec<u8>>::new();
            for shard in shards {
                for key in
                    db.prepare_cached(KEYS)?.query_map(params![kind, shard, first, max], |row| row.get(0))?
                {
                    keys.push(key?);
                }
                keys.sort();
                keys.truncate(max as usize);
            }
            Ok(keys.iter().map(|key| String::from_utf8_lossy(key).into_owned()).collect())
        };
        self.look(list).await
    }

    async fn kinds(&self) -> Result<Vec<(String, u32)>, StoreError> {
        let list = |db: &Connection| {
            db.prepare("SELECT kind, shards FROM regatta_kinds ORDER BY kind")?
                .query_map([], |row| row.try_into())?
                .collect()
        };
        self.look(list).await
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

/// Applies the commits that have the epochs of their shards, and returns those shards.
fn apply_all(db: &Connection, kind: &str, commits: &[Commit]) -> Result<Vec<u32>, StoreError> {
    let mut applied = Vec::new();
    for commit in commits {
        if has_epoch(db, kind, commit)? {
            rows::apply_changes(db, kind, commit)?;
            applied.push(commit.shard);
        }
    }
    Ok(applied)
}

fn has_epoch(db: &Connection, kind: &str, commit: &Commit) -> rusqlite::Result<bool> {
    db.prepare_cached(HAS_EPOCH)?.exists(params![kind, commit.shard, commit.epoch.0.cast_signed()])
}

/// Only Linux tells, in a list whose fifth column has the mount points with octal escapes.
fn is_mount_point(path: &Path) -> bool {
    let (Ok(path), Ok(mounts)) = (path.canonicalize(), std::fs::read("/proc/self/mountinfo")) else {
        return false;
    };
    let escape = |byte: &u8| match byte {
        b' ' | b'\t' | b'\n' | b'\\' => format!("\\{byte:03o}").into_bytes(),
        _ => vec![*byte],
    };
    let listed: Vec<u8> = path.as_os_str().as_encoded_bytes().iter().flat_map(escape).collect();

    let mut lines = mounts.split(|byte| *byte == b'\n');
    path.is_file() && lines.any(|line| line.split(|byte| *byte == b' ').nth(4) == Some(&listed))
}

fn connect(path: &Path) -> rusqlite::Result<Connection> {
    let db = Connection::open(path)?;
    db.busy_timeout(PATIENCE)?;

    // SQLite does not wait for this lock by itself if two processes create the file at the same time.
    let until = Instant::now() + PATIENCE;
    loop {
        match db.execute_batch(DURABLE) {
            Err(error)
                if error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy) && Instant::now() < until =>
            {
                std::thread::sleep(Duration::from_millis(10));
            }
            result => return result.map(|()| db),
        }
    }
}

/// Creates the tables unless they exist, and returns the id.
fn prepare(db: &mut Connection) -> Result<StoreId, StoreError> {
    let transaction = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    if !identity::has_tables(&transaction)? {
        transaction.execute_batch(TABLES)?;
    }

    let id = identity::stored_id(&transaction)?;
    StoreError::unless_known_format(transaction.query_row(
        "SELECT format FROM regatta_store",
        [],
        |row| row.get(0),
    )?)?;
    transaction.commit()?;
    Ok(id)
}

impl From<rusqlite::Error> for StoreError {
    fn from(error: rusqlite::Error) -> Self {
        Self::new(error.to_string())
    }
}

/// How long an operation waits for the connection, and then for other processes.
const PATIENCE: Duration = Duration::from_secs(5);

/// On macOS, a plain `fsync` leaves a commit in the cache of the drive. Other systems ignore `fullfsync`.
const DURABLE: &str = "PRAGMA fullfsync = ON; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL";
const TABLES: &str = "
    CREATE TABLE regatta_store (format INTEGER NOT NULL, id INTEGER NOT NULL);
    INSERT INTO regatta_store VALUES (1, random());
    CREATE TABLE regatta_kinds (kind TEXT PRIMARY KEY, shards INTEGER NOT NULL);
    CREATE TABLE regatta_shards (kind TEXT, shard INTEGER, epoch INTEGER NOT NULL, PRIMARY KEY (kind, shard));
    CREATE TABLE regatta_entities (
        kind TEXT, shard INTEGER, key BLOB, record BLOB NOT NULL, due_us INTEGER, PRIMARY KEY (kind, shard, key)
    );
    CREATE INDEX regatta_entities_due ON regatta_entities (kind, due_us) WHERE due_us IS NOT NULL;";
const CLAIM: &str =
    "INSERT INTO regatta_shards VALUES (?, ?, 1) ON CONFLICT DO UPDATE SET epoch = epoch + 1 RETURNING epoch";
const HAS_EPOCH: &str = "SELECT 1 FROM regatta_shards WHERE kind = ? AND shard = ? AND epoch = ?";
const LOAD: &str = "SELECT record FROM regatta_entities WHERE kind = ? AND shard = ? AND key = ?";
const KEYS: &str =
    "SELECT key FROM regatta_entities WHERE kind = ? AND shard = ? AND key >= ? ORDER BY key LIMIT ?";
const DUE: &str = "
    SELECT key, due_us FROM regatta_entities INDEXED BY regatta_entities_due
    WHERE kind = ? AND due_us >= ? AND due_us < ? AND shard IN (SELECT value FROM json_each(?))
    ORDER BY due_us LIMIT ?";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_flushes_the_cache_of_the_drive_at_each_commit() {
        let folder = tempfile::tempdir().expect("a folder");
        let db = connect(&folder.path().join("store.db")).expect("it opens");

        let value =
            |name| db.pragma_query_value(None, name, |row| row.get::<_, i64>(0)).expect("it is known");
        assert_eq!(["synchronous", "fullfsync"].map(value), [2, 1]);
    }
}
