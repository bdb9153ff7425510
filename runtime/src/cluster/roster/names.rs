//! The next content of the row of names: what the node's processes hold and want, beside the names of the other members.

use std::collections::BTreeSet;

use regatta_proto::engine::{RosterAnswer, RosterClaims};
use regatta_proto::id::{Name, Pid};
use regatta_proto::registry::{FencingToken, Owner};

use super::rows::{Holder, MemberId, NAMES_FORMAT, Names, Snapshot};

/// A change to the row of names.
#[derive(Default)]
pub(super) struct Plan {
    /// `None` if this node need not write.
    pub(super) row: Option<Names>,
    /// For each request that has an answer once the row is written: its name, its number and the answer.
    pub(super) answers: Vec<(Name, u64, RosterAnswer)>,
}

/// Draws tokens, and plans changes.
pub(super) struct Planner {
    /// The highest token that the node has read. The database forgets it if it loses commits.
    highest: u64,
    names_max: usize,
}

impl Planner {
    pub(super) const fn new(names_max: usize) -> Self {
        Self { highest: 0, names_max }
    }

    /// Notes the tokens of a row that was read or written.
    pub(super) fn observe(&mut self, names: &Names) {
        self.highest = self.highest.max(names.highest);
    }

    /// Plans for the member `me`.
    pub(super) fn plan(&self, snapshot: &Snapshot, me: MemberId, claims: RosterClaims, wall_ms: u64) -> Plan {
        let held: BTreeSet<&str> = claims.held.iter().map(|(name, _)| name.as_str()).collect();
        let is_released = |name: &str, holder: &Holder| holder.member == me && !held.contains(name);
        // The names of removed members alone are no reason to write, or all nodes would do so at once.
        let mut must_write = snapshot.names.holders.iter().any(|(name, holder)| is_released(name, holder));
        if !must_write && claims.wanted.is_empty() {
            return Plan::default();
        }

        let mut row = Names { format: NAMES_FORMAT, ..snapshot.names.clone() };
        row.holders.retain(|name, holder| {
            snapshot.members.contains_key(&holder.member) && !is_released(name, holder)
        });
        let floor = match snapshot.names_stamp() {
            Some(_) => FencingToken::at(wall_ms),
            None => FencingToken::above_votes(wall_ms),
        };
        row.highest = row.highest.max(self.highest).max(floor.raw());

        let mut answers = Vec::new();
        for (name, call) in claims.wanted {
            let answer = if let Some(holder) = row.holders.get(name.as_str()) {
                let Some(owner) = owner(snapshot, holder) else { continue };
                RosterAnswer::Taken(owner)
            } else if row.holders.len() >= self.names_max {
                RosterAnswer::Full(self.names_max)
            } else {
                must_write = true;
                row.highest += 1;
                row.holders.insert(name.to_string(), Holder { member: me, token: row.highest });
                RosterAnswer::Listed(FencingToken::from_raw(row.highest))
            };
            answers.push((name, call, answer));
        }
        Plan { row: must_write.then_some(row), answers }
    }
}

/// The roster does not know the process, so the pid is that of its node.
fn owner(snapshot: &Snapshot, holder: &Holder) -> Option<Owner> {
    let node = snapshot.members.get(&holder.member)?.node()?;
    Some(Owner {
        node: node.name,
        pid: Pid::new(node.incarnation, 0),
        token: Some(FencingToken::from_raw(holder.token)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::roster::rows::{Member, NAMES_ID};

    const ME: MemberId = 1;
    const OTHER: MemberId = 2;
    const REMOVED: MemberId = 3;
    const WALL_MS: u64 = 1_000_000;

    fn snapshot(holders: &[(&str, MemberId)]) -> Snapshot {
        let mut snapshot = Snapshot::default();
        for id in [ME, OTHER] {
            snapshot.members.insert(id, Member { name: format!("n{id}"), ..Member::default() });
        }
        for (name, member) in holders {
            snapshot.names.holders.insert((*name).to_owned(), Holder { member: *member, token: 1 });
            snapshot.stamps.insert(NAMES_ID, 1);
        }
        snapshot
    }

    fn claims(held: &[&str], wanted: &[&str]) -> RosterClaims {
        let name = |text: &&str| Name::new(*text).expect("a name");
        let mut claims = RosterClaims::default();
        claims.held = held.iter().map(|text| (name(text), FencingToken::from_raw(1))).collect();
        claims.wanted = wanted.iter().map(|text| (name(text), 0)).collect();
        claims
    }

    fn token(planner: &Planner, snapshot: &Snapshot, wall_ms: u64) -> FencingToken {
        match planner.plan(snapshot, ME, claims(&[], &["new"]), wall_ms).answers[..] {
            [(_, _, RosterAnswer::Listed(token))] => token,
            _ => panic!("the name is free"),
        }
    }

    #[test]
    fn a_name_is_taken_from_a_removed_member_only_and_the_limit_holds() {
        let snapshot = snapshot(&[("kept", ME), ("released", ME), ("taken", OTHER), ("orphan", REMOVED)]);
        let plan =
            Planner::new(3).plan(&snapshot, ME, claims(&["kept"], &["orphan", "taken", "more"]), WALL_MS);

        let row = plan.row.expect("it writes");
        let holders: Vec<_> =
            row.holders.iter().map(|(name, holder)| (name.as_str(), holder.member)).collect();
        assert_eq!(holders, [("kept", ME), ("orphan", ME), ("taken", OTHER)]);
        let answers: Vec<_> = plan.answers.into_iter().map(|(_, _, answer)| answer).collect();
        assert!(matches!(
            answers[..],
            [RosterAnswer::Listed(_), RosterAnswer::Taken(_), RosterAnswer::Full(3)]
        ));
    }

    #[test]
    fn a_node_that_neither_gets_nor_releases_a_name_does_not_write() {
        let snapshot = snapshot(&[("kept", ME), ("taken", OTHER), ("orphan", REMOVED)]);
        assert!(Planner::new(9).plan(&snapshot, ME, claims(&["kept"], &["taken"]), WALL_MS).row.is_none());
    }

    #[test]
    fn the_first_token_exceeds_those_of_a_claimant_whose_clock_was_a_minute_ahead() {
        assert!(token(&Planner::new(9), &snapshot(&[]), WALL_MS).wall_ms() > WALL_MS + 60_000);
    }

    #[test]
    fn tokens_rise_after_lost_commits_if_the_node_has_read_them_or_its_clock_has_passed_them() {
        let restored = snapshot(&[("old", OTHER)]);
        let lost = FencingToken::at(WALL_MS);
        assert!(token(&Planner::new(9), &restored, WALL_MS + 1) > lost);

        let mut planner = Planner::new(9);
        planner.observe(&Names { highest: lost.raw(), ..Names::default() });
        assert!(token(&planner, &restored, 0) > lost);
    }
}
