//! Changes the rows of a commit, and checks that each has changed. A trigger can make SQLite skip a row without an error.

use rusqlite::{Connection, ErrorCode, Params, params};

use crate::store::{Change, Commit, StoreError, Table, Write};

pub(super) fn apply_changes(db: &Connection, kind: &str, commit: &Commit) -> Result<(), StoreError> {
    for Change { key, record, due_us } in &commit.changes {
        let key = key.as_bytes();
        let due_us = due_us.map(u64::cast_signed);
        match record {
            Some(record) => {
                change_row(db, PUT_RECORD, params![kind, commit.shard, key, &record[..], due_us])?;
            }
            None => delete_if_exists(db, Table::Entities, params![kind, commit.shard, key])?,
        }
    }
    Ok(())
}

pub(super) fn apply_write(
    db: &Connection,
    Write { table, kind, shard, key, value, must_exist, .. }: &Write,
) -> Result<(), StoreError> {
    let name = table.name();
    match value {
        Some(value) => {
            let put = format!(
                "INSERT INTO {name} VALUES (?, ?, ?, ?) ON CONFLICT (kind, shard, key) DO UPDATE SET value = excluded.value"
            );
            change_row(db, &put, params![kind, shard, key, &value[..]])
        }
        None if *must_exist => change_row(db, &by_key("DELETE", *table), params![kind, shard, key]),
        None => delete_if_exists(db, *table, params![kind, shard, key]),
    }
}

fn delete_if_exists(db: &Connection, table: Table, key: impl Params + Copy) -> Result<(), StoreError> {
    let exists = db.prepare_cached(&by_key("SELECT 1", table))?.exists(key)?;
    if exists { change_row(db, &by_key("DELETE", table), key) } else { Ok(()) }
}

fn change_row(db: &Connection, statement: &str, row: impl Params) -> Result<(), StoreError> {
    match db.prepare_cached(statement)?.execute(row) {
        Ok(1) => Ok(()),
        Ok(_) => Err(StoreError::row_unchanged()),
        Err(error) => Err(match error.sqlite_error_code() {
            // The last is the code of an expression that fails, as in a trigger.
            Some(ErrorCode::ConstraintViolation | ErrorCode::TooBig | ErrorCode::Unknown) => {
                StoreError::from(error).because_of_some_rows()
            }
            _ => error.into(),
        }),
    }
}

fn by_key(verb: &str, table: Table) -> String {
    format!("{verb} FROM {} WHERE kind = ? AND shard = ? AND key = ?", table.name())
}

const PUT_RECORD: &str = "
    INSERT INTO regatta_entities VALUES (?, ?, ?, ?, ?)
    ON CONFLICT (kind, shard, key) DO UPDATE SET record = excluded.record, due_us = excluded.due_us";
