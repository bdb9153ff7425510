//! Which members stand aside when some do not reach each other. All nodes compute the same from the same rows.

use std::collections::{BTreeMap, BTreeSet};

use super::rows::{Member, MemberId};

/// The members that stand aside, each with the number of serving members that it is cut off from.
///
/// No two of the others are cut off from each other, and no member stands aside without need.
///
/// The member that has lost the most connections stands aside first. Of a single pair, the newer member does.
pub(super) fn aside(members: &BTreeMap<MemberId, Member>) -> BTreeMap<MemberId, usize> {
    // Both must list each other. Otherwise a member that has crashed could win against one that runs.
    let misses =
        |one: &MemberId, other: &MemberId| members.get(one).is_some_and(|one| one.misses.contains(other));
    let cuts_of = |(id, member): (&MemberId, &Member)| {
        let others = member.misses.iter().copied().filter(|other| other != id && misses(other, id));
        (*id, others.collect())
    };
    let cuts: BTreeMap<MemberId, BTreeSet<MemberId>> = members.iter().map(cuts_of).collect();
    let count = |id: &MemberId, serving: &BTreeSet<MemberId>| cuts[id].intersection(serving).count();

    let mut serving: BTreeSet<MemberId> = members.keys().copied().collect();
    let mut taken_out = Vec::new();
    loop {
        let worst = serving.iter().map(|id| (count(id, &serving), members[id].rank, *id)).max();
        let Some((1.., _, id)) = worst else { break };
        serving.remove(&id);
        taken_out.push(id);
    }

    // All that one of them was cut off from may have been taken out after it.
    for id in taken_out.iter().rev() {
        if count(id, &serving) == 0 {
            serving.insert(*id);
        }
    }
    taken_out.iter().filter(|id| !serving.contains(id)).map(|id| (*id, count(id, &serving))).collect()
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

    proptest! {
        #[test]
        fn those_that_serve_reach_each_other_and_each_other_one_is_cut_off_from_them(
            misses in prop::collection::vec((1..=7_u64, 1..=9_u64), 0..80),
        ) {
            let aside = aside(&members(7, &misses));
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
