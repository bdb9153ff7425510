//! The roster in memory. All nodes share one client, so it cannot refuse the claims of those that have not seen the mark.

use std::collections::BTreeMap;

use regatta::cluster::{RosterRow, RosterWrite};
use regatta::fault_point;

use super::{Late, Simulated, Tables};
use crate::store::{RosterStore, StoreError, StoreFuture, StoreMode};

impl RosterStore for Simulated {
    fn mode(&self) -> StoreFuture<'_, StoreMode> {
        Box::pin(
            self.exchange(|tables| Ok(StoreMode::of(tables.roster.is_some(), !tables.shards.is_empty()))),
        )
    }

    fn mark(&self) -> StoreFuture<'_, ()> {
        Box::pin(self.exchange(|tables| {
            if tables.roster.is_none() {
                tables.roster = Some(BTreeMap::new());
                tables.shards.values_mut().for_each(|shard| shard.is_fenced = true);
            }
            Ok(())
        }))
    }

    fn unmark(&self) -> StoreFuture<'_, ()> {
        Box::pin(self.exchange(|tables| {
            tables.roster = None;
            Ok(())
        }))
    }

    fn read_roster(&self, known: u64) -> StoreFuture<'_, Vec<RosterRow>> {
        let copy = move |row: &RosterRow| {
            let value = if row.stamp == known { Vec::new() } else { row.value.clone() };
            RosterRow { value, ..*row }
        };
        Box::pin(self.exchange(move |tables| Ok(rows(tables)?.values().map(copy).collect())))
    }

    fn write_roster(&self, write: RosterWrite) -> StoreFuture<'_, bool> {
        Box::pin(self.exchange(|tables| {
            if fault_point!("a write to the roster reaches the store late") {
                return Err(tables.delay(Late::Roster(write)));
            }
            Ok(write.apply(rows(tables)?))
        }))
    }
}

fn rows(tables: &mut Tables) -> Result<&mut BTreeMap<u64, RosterRow>, StoreError> {
    tables.roster.as_mut().ok_or_else(|| StoreError::new("the simulated store has no roster"))
}
