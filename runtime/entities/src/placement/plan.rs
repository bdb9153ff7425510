//! Rendezvous hashing with bounded load, which leaves a shard where it is for as long as the bounds allow.
//!
//! Each host should have within a tenth of the mean. A plan only says who asks first: the voters decide who gets a shard.
//! So nodes with different views, and therefore different plans, lose time and nothing else.

use std::cmp::Reverse;

use super::hash::{mix, text};

/// A node that is ready to hold shards.
#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    hash: u64,
    /// The numbers in the version of its application, so that 1.10 comes after 1.9.
    version: Vec<u64>,
}

impl Candidate {
    pub(crate) fn new(name: &str, version: &str) -> Self {
        let numbers = version.split(|character: char| !character.is_ascii_digit());
        Self { hash: text(name), version: numbers.filter_map(|number| number.parse().ok()).collect() }
    }

    fn score(&self, shard: usize) -> u64 {
        mix(self.hash ^ mix(shard as u64 + 1))
    }
}

/// Where each shard should be. Hosts are indices into the candidates.
#[derive(Debug)]
pub(crate) struct Plan<'a> {
    candidates: &'a [Candidate],
    /// By shard: its owner, or the host that asks for it first.
    homes: Vec<usize>,
    /// By host.
    loads: Vec<usize>,
    load_min: usize,
    load_max: usize,
}

impl<'a> Plan<'a> {
    /// `owners` has, for each shard, the candidate that holds it. There must be a candidate.
    pub(crate) fn new(candidates: &'a [Candidate], owners: &[Option<usize>]) -> Self {
        let shards = owners.len();
        let hosts = candidates.len();
        let mut plan = Self {
            candidates,
            homes: Vec::new(),
            loads: vec![0; hosts],
            load_min: (9 * shards).div_ceil(10 * hosts).min(shards / hosts),
            load_max: (11 * shards / (10 * hosts)).max(shards.div_ceil(hosts)),
        };

        for owner in owners.iter().flatten() {
            plan.loads[*owner] += 1;
        }
        for (shard, owner) in owners.iter().enumerate() {
            let home = owner.unwrap_or_else(|| plan.place(shard));
            plan.homes.push(home);
        }
        plan
    }

    /// By shard: its owner, or the host that asks for it first.
    pub(crate) fn homes(&self) -> &[usize] {
        &self.homes
    }

    /// Has the host that asks first for each shard be that of another plan.
    pub(crate) fn follow(&mut self, leader: &Self) {
        self.homes.clone_from(&leader.homes);
    }

    /// How many hosts ask for a free shard before this one.
    pub(crate) fn rank(&self, shard: usize, host: usize) -> usize {
        let home = self.homes[shard];
        if home == host {
            return 0;
        }
        let own = self.candidates[host].score(shard);
        1 + (0..self.loads.len())
            .filter(|other| *other != home && self.candidates[*other].score(shard) > own)
            .count()
    }

    /// The sum of the squares of the loads. Each useful move lowers it.
    pub(crate) fn unevenness(&self) -> usize {
        self.loads.iter().map(|load| load * load).sum()
    }

    pub(crate) fn is_within_bounds(&self) -> bool {
        self.next_move().is_none()
    }

    /// The first `max` shards that this host gives up, so that all loads come within the bounds.
    pub(crate) fn surplus(mut self, host: usize, max: usize) -> Vec<usize> {
        let mut given = Vec::new();
        while given.len() < max
            && let Some((from, to)) = self.next_move()
        {
            self.loads[from] -= 1;
            self.loads[to] += 1;
            if from == host {
                let own = (0..self.homes.len()).filter(|shard| self.homes[*shard] == host);
                let shard = own.max_by_key(|shard| self.candidates[to].score(*shard)).expect("it has a load");
                self.homes[shard] = to;
                given.push(shard);
            }
        }
        given
    }

    /// Chooses the host of a free shard: one below the lower bound, and else one below the upper. Among those, a later
    /// version comes first, so that an upgrade moves the shard once.
    fn place(&mut self, shard: usize) -> usize {
        let preference = |host: &usize| {
            let candidate = &self.candidates[*host];
            let load = self.loads[*host];
            (load < self.load_min, load < self.load_max, &candidate.version, candidate.score(shard))
        };
        let home = (0..self.loads.len()).max_by_key(preference).expect("there is a candidate");
        self.loads[home] += 1;
        home
    }

    /// The hosts with the highest and the lowest load, if one of them is out of bounds.
    fn next_move(&self) -> Option<(usize, usize)> {
        let hosts = || 0..self.loads.len();
        let from = hosts().min_by_key(|host| Reverse(self.loads[*host]))?;
        let to = hosts().min_by_key(|host| self.loads[*host])?;
        (self.loads[from] > self.load_max || self.loads[to] < self.load_min).then_some((from, to))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(count: usize) -> Vec<Candidate> {
        (0..count).map(|index| Candidate::new(&format!("shop-{index}"), "1.0")).collect()
    }

    /// Lets all hosts give up and take shards until nothing moves. Returns how many shards were given up.
    fn settle(candidates: &[Candidate], owners: &mut [Option<usize>]) -> usize {
        let mut moves = 0;
        loop {
            let homes = Plan::new(candidates, owners).homes;
            owners.iter_mut().zip(homes).for_each(|(owner, home)| *owner = Some(home));

            let given: Vec<usize> = (0..candidates.len())
                .flat_map(|host| Plan::new(candidates, owners).surplus(host, 4))
                .collect();
            if given.is_empty() {
                return moves;
            }
            moves += given.len();
            assert!(moves <= owners.len(), "shards go back and forth");
            given.into_iter().for_each(|shard| owners[shard] = None);
        }
    }

    fn load(owners: &[Option<usize>], host: usize) -> usize {
        owners.iter().filter(|owner| **owner == Some(host)).count()
    }

    #[test]
    fn after_each_join_loads_are_within_a_fifth_of_even_and_at_most_one_and_a_half_shares_have_moved() {
        let mut owners = vec![None; 256];
        settle(&hosts(1), &mut owners);

        for count in 2..=24 {
            let moves = settle(&hosts(count), &mut owners);
            let share = 256.0 / count as f64;
            assert!(moves as f64 <= 1.5 * share, "{moves} moves for {count} hosts");
            assert!(
                (0..count).all(|host| (load(&owners, host) as f64 - share).abs() <= 0.2 * share),
                "{count}"
            );
        }
    }

    #[test]
    fn when_a_host_is_lost_only_its_shards_move() {
        for count in 2..=12 {
            let mut owners = vec![None; 256];
            settle(&hosts(count), &mut owners);
            owners.iter_mut().filter(|owner| **owner == Some(count - 1)).for_each(|owner| *owner = None);
            assert_eq!(settle(&hosts(count - 1), &mut owners), 0, "{count}");
        }
    }

    #[test]
    fn any_number_of_shards_settles_on_any_number_of_hosts() {
        for (shards, count) in (1..=20).flat_map(|shards| (1..=7).map(move |count| (shards, count))) {
            let mut owners = vec![Some(0); shards];
            settle(&hosts(count), &mut owners);
            assert!((0..count).all(|host| load(&owners, host).abs_diff(shards / count) <= 1), "{owners:?}");
        }
    }

    #[test]
    fn free_shards_go_to_the_later_version_up_to_the_bound() {
        let candidates = [Candidate::new("a", "1.9.0"), Candidate::new("b", "1.10.0")];
        let owners: Vec<_> = (0..300).map(|shard| Some(shard % 3).filter(|host| *host < 2)).collect();
        assert_eq!(Plan::new(&candidates, &owners).loads, [135, 165]);
    }

    #[test]
    fn the_hosts_ask_for_a_shard_one_after_another() {
        let candidates = hosts(5);
        let plan = Plan::new(&candidates, &[None; 16]);
        for shard in 0..16 {
            let mut ranks: Vec<usize> = (0..5).map(|host| plan.rank(shard, host)).collect();
            ranks.sort_unstable();
            assert_eq!(ranks, [0, 1, 2, 3, 4]);
        }
    }
}
