//! What the rows of a roster contain. Both kinds are protobuf, so a later release can add fields to the row of a member.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use prost::Message;
use regatta_proto::id::{Incarnation, NodeId, NodeName};
use regatta_proto::registry::FencingToken;

use super::contract::{RosterRow, RoundError};
use crate::cluster::trust::Fingerprints;

/// The id of a member's row. Each registration draws a new one.
pub(super) type MemberId = u64;

/// The row of a member.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Member {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(fixed64, tag = "2")]
    pub(super) incarnation: u64,
    /// Where it can be dialled, the preferred address first.
    #[prost(string, repeated, tag = "3")]
    pub(super) addrs: Vec<String>,
    #[prost(uint64, tag = "4")]
    pub(super) lease_ms: u64,
    /// One more than the highest rank that it saw when it registered. A lower rank is senior.
    #[prost(uint64, tag = "5")]
    pub(super) rank: u64,
    /// The members to which it has had no connection for half a lease.
    #[prost(fixed64, repeated, tag = "6")]
    pub(super) misses: Vec<MemberId>,
    /// The number of its [`Stake`](crate::cluster::state::standing::Stake), or 0 if its release has none.
    #[prost(uint32, tag = "7")]
    pub(super) stake: u32,
    /// With `trusted`, its [`Fingerprints`].
    #[prost(fixed64, repeated, tag = "8")]
    pub(super) issuers: Vec<u64>,
    #[prost(fixed64, repeated, tag = "9")]
    pub(super) trusted: Vec<u64>,
    /// Whether it asks the others to leave the row of names to it.
    #[prost(bool, tag = "10")]
    pub(super) asks_for_turn: bool,
}

impl Member {
    /// `None` if the row is damaged.
    pub(super) fn node(&self) -> Option<NodeId> {
        let name = NodeName::new(&self.name).ok()?;
        Some(NodeId { name, incarnation: Incarnation::from_raw(self.incarnation) })
    }

    pub(super) fn fingerprints(&self) -> Fingerprints {
        Fingerprints { issuers: self.issuers.clone(), trusted: self.trusted.clone() }
    }

    pub(super) fn addrs(&self) -> Vec<SocketAddr> {
        self.addrs.iter().filter_map(|addr| addr.parse().ok()).collect()
    }
}

/// The row of names. Every member rewrites it and would drop unknown fields, so any change needs a new format.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Names {
    #[prost(uint32, tag = "1")]
    pub(super) format: u32,
    /// The highest token so far, also of names that were released.
    #[prost(fixed64, tag = "2")]
    pub(super) highest: u64,
    #[prost(btree_map = "string, message", tag = "3")]
    pub(super) holders: BTreeMap<String, Holder>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct Holder {
    #[prost(fixed64, tag = "1")]
    pub(super) member: MemberId,
    #[prost(fixed64, tag = "2")]
    pub(super) token: u64,
}

/// The rows of a roster at one instant, and the node's own changes since.
#[derive(Default)]
pub(super) struct Snapshot {
    pub(super) members: BTreeMap<MemberId, Member>,
    /// The stamps of all rows.
    pub(super) stamps: BTreeMap<u64, u64>,
    pub(super) names: Names,
}

impl Snapshot {
    /// `None` until a name has been confirmed.
    pub(super) fn names_stamp(&self) -> Option<u64> {
        self.stamps.get(&NAMES_ID).copied()
    }

    /// Takes the rows of a read that knew [`names_stamp`](Self::names_stamp). After an error, nothing has changed.
    pub(super) fn update(&mut self, rows: &[RosterRow]) -> Result<(), RoundError> {
        match rows.iter().find(|row| row.id == NAMES_ID) {
            Some(row) if Some(row.stamp) == self.names_stamp() => {}
            Some(row) => {
                let names = Names::decode(&row.value[..]).map_err(|_| RoundError::Damaged)?;
                if names.format > NAMES_FORMAT {
                    return Err(RoundError::LaterFormat(names.format));
                }
                self.names = names;
            }
            None => self.names = Names::default(),
        }

        // A damaged row still stands for a member, until it has been silent for long enough.
        let member = |row: &RosterRow| (row.id, Member::decode(&row.value[..]).unwrap_or_default());
        self.members = rows.iter().filter(|row| row.id != NAMES_ID).map(member).collect();
        self.stamps = rows.iter().map(|row| (row.id, row.stamp)).collect();
        Ok(())
    }
}

/// What the rows of a [`Roster`](super::Roster) say, for tools.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RosterSummary {
    /// The names of the members, in order. Those that have crashed stay until another member removes them.
    pub members: Vec<String>,
    /// The longest lease of a member. One that runs and reaches the database renews its row within this time.
    pub lease: Duration,
    /// From this time on, the tokens that majorities give exceed all that the roster has given.
    pub tokens_until: Option<SystemTime>,
}

impl RosterSummary {
    /// Reads rows with all their values. Those that are damaged count as empty.
    #[must_use]
    pub fn of(rows: &[RosterRow]) -> Self {
        let mut summary = Self::default();
        for row in rows {
            if row.id == NAMES_ID {
                let highest =
                    FencingToken::from_raw(Names::decode(&row.value[..]).unwrap_or_default().highest);
                summary.tokens_until =
                    SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(highest.wall_ms() + 1));
            } else {
                let member = Member::decode(&row.value[..]).unwrap_or_default();
                summary.lease = summary.lease.max(Duration::from_millis(member.lease_ms));
                summary.members.push(member.name);
            }
        }
        summary.members.sort();
        summary
    }
}

/// The id of the row of names, which no member draws.
pub(super) const NAMES_ID: u64 = 0;
pub(super) const NAMES_FORMAT: u32 = 1;

#[cfg(test)]
mod tests {
    use super::*;

    /// The value of a member's row, and of the row of names, as they are stored.
    const MEMBER: &[u8] =
        b"\x0a\x02n1\x11\x07\0\0\0\0\0\0\0\x1a\x0a10.0.0.1:1\x20\xb8\x17\x28\x02\x32\x08\x09\0\0\0\0\0\0\0";
    const NAMES: &[u8] = b"\x08\x01\x11\0\0\x05\0\0\0\0\0\x1a\x17\x0a\x01a\x12\x12\x09\x03\0\0\0\0\0\0\0\x11\x04\0\0\0\0\0\0\0";

    fn row(id: u64, stamp: u64, value: &[u8]) -> RosterRow {
        RosterRow { id, stamp, value: value.to_vec() }
    }

    #[test]
    fn stored_rows_of_format_1_are_read() {
        let rows = [row(3, 30, MEMBER), row(NAMES_ID, 10, NAMES)];
        let mut snapshot = Snapshot::default();
        snapshot.update(&rows).expect("they are read");

        let member = &snapshot.members[&3];
        assert_eq!((member.incarnation, member.rank, &member.misses[..]), (7, 2, &[9][..]));
        assert_eq!(member.addrs(), [SocketAddr::from(([10, 0, 0, 1], 1))]);
        assert_eq!(snapshot.names.holders["a"], Holder { member: 3, token: 4 });

        let summary = RosterSummary::of(&rows);
        assert_eq!((summary.members, summary.lease), (vec!["n1".to_owned()], Duration::from_secs(3)));
        assert_eq!(summary.tokens_until, Some(SystemTime::UNIX_EPOCH + Duration::from_millis(6)));
    }

    #[test]
    fn names_that_were_left_out_are_kept_and_unreadable_ones_are_refused() {
        let mut snapshot = Snapshot::default();
        snapshot.update(&[row(NAMES_ID, 10, NAMES)]).expect("it is read");

        snapshot.update(&[row(NAMES_ID, 10, b"")]).expect("it is known");
        assert!(matches!(snapshot.update(&[row(NAMES_ID, 11, b"\xff")]), Err(RoundError::Damaged)));
        assert!(matches!(
            snapshot.update(&[row(NAMES_ID, 11, b"\x08\x02")]),
            Err(RoundError::LaterFormat(2))
        ));
        assert_eq!((snapshot.names_stamp(), snapshot.names.holders.len()), (Some(10), 1));
    }
}
