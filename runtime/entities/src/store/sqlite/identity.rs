//! Keeps a client with the store that it has opened, whatever happens to the file.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rusqlite::Connection;

use crate::store::{StoreError, StoreId};

#[derive(Debug)]
pub(super) struct Identity {
    pub(super) id: StoreId,
    /// Absolute, because the program may change its working folder.
    path: PathBuf,
    inode: u64,
}

impl Identity {
    /// That of a store which was opened at `given`.
    pub(super) fn of(db: &Connection, given: &Path, id: StoreId) -> Result<Self, StoreError> {
        // SQLite knows the file of a URI, but tells only a name in UTF-8.
        let path =
            db.path().map_or(given, Path::new).canonicalize().map_err(|error| StoreError::of(&error))?;
        let inode = path.metadata().map_err(|error| StoreError::of(&error))?.ino();
        Ok(Self { id, path, inode })
    }

    /// Fails unless a transaction is one of this store, in the file that other nodes would open.
    pub(super) fn check(&self, transaction: &Connection) -> Result<(), StoreError> {
        // A program that has given up its privileges may no longer see the file, and can still use it.
        let is_moved = match self.path.metadata() {
            Ok(file) => file.ino() != self.inode,
            Err(error) => error.kind() == ErrorKind::NotFound,
        };
        // Another file is not opened in its place: the log of the old one may lie beside it, and would corrupt it.
        if is_moved {
            return Err(StoreError::replaced(format!(
                "{} has been removed or replaced since this node opened it; move that file back, or restart the nodes",
                self.path.display()
            )));
        }

        match stored_id(transaction) {
            Ok(found) => StoreError::unless_same_store(self.id, found),
            Err(_) if has_tables(transaction) == Ok(false) => Err(StoreError::store_gone(self.id)),
            Err(error) => Err(error),
        }
    }
}

/// `table_exists` would answer from the schema that the connection has read before its transaction.
pub(super) fn has_tables(db: &Connection) -> rusqlite::Result<bool> {
    db.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'regatta_store'")?.exists([])
}

pub(super) fn stored_id(db: &Connection) -> Result<StoreId, StoreError> {
    let mut query = db.prepare_cached("SELECT id FROM regatta_store")?;
    let ids = query.query_map([], |row| row.get(0))?.collect::<Result<Vec<i64>, _>>()?;
    match ids[..] {
        [id] => Ok(StoreId(id.cast_unsigned())),
        [] => Err(StoreError::incomplete_store("`regatta_store` is empty")),
        _ => Err(StoreError::mixed_stores(ids.len() as u64)),
    }
}
