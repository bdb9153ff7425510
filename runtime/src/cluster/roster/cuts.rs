//! Which members stand aside when some do not reach each other. All nodes compute the same from the same rows.
//!
//! # The rule
//!
//! In its row, a member lists the members to which it has had no connection for half a lease. Two members are *cut* from
//! each other if each lists the other, so a crash alone never makes a cut.
//!
//! A row also has the member's *stake*, which says what the cluster would lose with it. A host of entities has the highest
//! stake, followed by a candidate for a unique process, and then by a member that only calls others. In each of these
//! classes, a member that has served ranks above one that has not. A stake never falls, so standing aside does not change
//! it. While any row has no stake, because an older release wrote it, all stakes count as equal.
//!
//! From the same rows, every node computes the same set of *losers*. For each stake, from the highest down, it does this:
//!
//! 1. It takes out each member that is cut from a remaining member with a higher stake.
//! 2. It repeatedly takes out the member with the most cuts to others of this stake, until no such cut is left. In a tie,
//!    it takes out the member with more cuts to other stakes, and then the most junior member.
//! 3. It puts back each member from step 2 that has no cut with the remaining members.
//!
//! A member that has been a loser for half a lease *stands aside*: it gives up its names and reports that it is not ready.
//! It keeps its row. A member that is new or has stood aside becomes ready once it is not a loser, and can reach every
//! senior member that is not a loser.

use std::collections::{BTreeMap, BTreeSet};

use super::rows::{Member, MemberId};

/// The members that stand aside, each with the number of serving members that it is cut off from.
///
/// No two of the others are cut off from each other, and no member stands aside without need. The members with the highest
/// stake decide among themselves first, so a member never stands aside for one with a lower stake.
pub(super) fn aside(members: &BTreeMap<MemberId, Member>) -> BTreeMap<MemberId, usize> {
    let cuts = Cuts::of(members);

    // A release without stakes ignores them, and all nodes must come to the same result.
    let all_tell = members.values().all(|member| member.stake > 0);
    let mut by_stake: BTreeMap<u32, BTreeSet<MemberId>> = BTreeMap::new();
    for (id, member) in members {
        by_stake.entry(if all_tell { member.stake } else { 0 }).or_default().insert(*id);
    }

    let mut serving = BTreeSet::new();
    for mut equals in by_stake.into_values().rev() {
        equals.retain(|id| cuts.count(*id, &serving) == 0);
        serving.extend(cuts.winners(equals, members));
    }
    members.keys().filter(|id| !serving.contains(id)).map(|id| (*id, cuts.count(*id, &serving))).collect()
}

/// For each member, those that it is cut off from.
struct Cuts(BTreeMap<MemberId, BTreeSet<MemberId>>);

impl Cuts {
    fn of(members: &BTreeMap<MemberId, Member>) -> Self {
        // Both must list each other. Otherwise a member that has crashed could win against one that runs.
        let misses =
            |one: &MemberId, other: &MemberId| members.get(one).is_some_and(|one| one.misses.contains(other));
        let cuts_of = |(id, member): (&MemberId, &Member)| {
            let others = member.misses.iter().copied().filter(|other| other != id && misses(other, id));
            (*id, others.collect())
        };
        Self(members.iter().map(cuts_of).collect())
    }

    fn count(&self, id: MemberId, among: &BTreeSet<MemberId>) -> usize {
        self.0[&id].intersection(among).count()
    }

    /// Takes members out until no cut is left. The member with the most cuts among these goes first, then the member with the
    /// most cuts in all, and then the newest.
    fn winners(
        &self,
        mut serving: BTreeSet<MemberId>,
        members: &BTreeMap<MemberId, Member>,
    ) -> BTreeSet<MemberId> {
        let others: BTreeSet<MemberId> = members.keys().copied().filter(|id| !serving.contains(id)).collect();
        let mut taken_out = Vec::new();
        loop {
            let weigh =
                |id: &MemberId| (self.count(*id, &serving), self.count(*id, &others), members[id].rank, *id);
            let Some((1.., _, _, id)) = serving.iter().map(weigh).max() else { break };
            serving.remove(&id);
            taken_out.push(id);
        }

        // All that one of them was cut off from may have been taken out after it.
        for id in taken_out.into_iter().rev() {
            if self.count(id, &serving) == 0 {
                serving.insert(id);
            }
        }
        serving
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Members 1 to `count`, in order of seniority. In each pair, the first misses the second.
    fn members(count: u64, misses: &[(u64, u64)]) -> BTreeMap<MemberId, Member> {
        let member = |id| {
            let misses = misses.iter().filter(|(one, _)| *one == id).map(|(_, other)| *other).collect();
            (id, Member { rank: id, misses, ..Member::default() })
        };
        (1..=count).map(member).collect()
    }

    fn split(one: &[u64], other: &[u64]) -> Vec<(u64, u64)> {
        one.iter().flat_map(|a| other.iter().flat_map(move |b| [(*a, *b), (*b, *a)])).collect()
    }

    fn ids_aside(count: u64, misses: &[(u64, u64)]) -> Vec<MemberId> {
        aside(&members(count, misses)).into_keys().collect()
    }

    #[test]
    fn the_larger_side_serves_and_of_equal_ones_that_without_the_newest_member() {
        assert_eq!(ids_aside(5, &split(&[1, 2], &[3, 4, 5])), [1, 2]);
        assert_eq!(ids_aside(4, &split(&[1, 4], &[2, 3])), [1, 4]);
        assert_eq!(ids_aside(2, &split(&[1], &[2])), [2]);
    }

    #[test]
    fn of_one_cut_pair_only_the_junior_stands_aside() {
        assert_eq!(ids_aside(5, &split(&[2], &[4])), [4]);
    }

    #[test]
    fn a_member_that_has_crashed_puts_no_other_aside() {
        assert!(ids_aside(2, &[(2, 1)]).is_empty());
    }

    fn with_stakes(mut members: BTreeMap<MemberId, Member>, stakes: &[u32]) -> BTreeMap<MemberId, Member> {
        members.values_mut().zip(stakes).for_each(|(member, stake)| member.stake = *stake);
        members
    }

    fn ids_aside_with(stakes: &[u32], misses: &[(u64, u64)]) -> Vec<MemberId> {
        aside(&with_stakes(members(stakes.len() as u64, misses), stakes)).into_keys().collect()
    }

    #[test]
    fn two_hosts_outweigh_three_callers_once_all_members_tell_their_stakes() {
        let cut = split(&[1, 2, 3], &[4, 5]);
        assert_eq!(ids_aside_with(&[2, 2, 2, 4, 4], &cut), [1, 2, 3]);
        assert_eq!(ids_aside_with(&[0, 2, 2, 4, 4], &cut), [4, 5]);
    }

    #[test]
    fn of_two_hosts_the_one_that_reaches_the_callers_serves() {
        assert_eq!(ids_aside_with(&[4, 4, 2], &split(&[1], &[2, 3])), [1]);
    }

    proptest! {
        #[test]
        fn a_member_stands_aside_only_for_one_with_at_least_its_stake(
            misses in prop::collection::vec((1..=7_u64, 1..=7_u64), 0..80),
            stakes in prop::collection::vec(1..=4_u32, 7),
        ) {
            let members = with_stakes(members(7, &misses), &stakes);
            let aside = aside(&members);
            let is_cut = |a: u64, b: u64| misses.contains(&(a, b)) && misses.contains(&(b, a));

            for id in aside.keys() {
                let mut serving = members.iter().filter(|(other, _)| !aside.contains_key(other));
                prop_assert!(serving.any(|(other, member)| is_cut(*id, *other) && member.stake >= members[id].stake));
            }
        }

        #[test]
        fn those_that_serve_reach_each_other_and_each_other_one_is_cut_off_from_them(
            misses in prop::collection::vec((1..=7_u64, 1..=9_u64), 0..80),
            stakes in prop::collection::vec(0..=4_u32, 7),
        ) {
            let aside = aside(&with_stakes(members(7, &misses), &stakes));
            let serving: Vec<u64> = (1..=7).filter(|id| !aside.contains_key(id)).collect();
            let is_cut = |a: u64, b: u64| a != b && misses.contains(&(a, b)) && misses.contains(&(b, a));

            prop_assert!(!serving.is_empty());
            for id in 1..=7 {
                let cuts = serving.iter().filter(|other| is_cut(id, **other)).count();
                prop_assert_eq!(aside.get(&id).copied(), Some(cuts).filter(|cuts| *cuts > 0));
            }
        }
    }
}
