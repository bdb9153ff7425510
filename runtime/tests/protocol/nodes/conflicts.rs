//! Two nodes register the same names with every pair of policies, and then meet.

use regatta::cluster::{Keep, OnConflict};
use regatta::{Name, Received};

use super::processes::{Log, Recorder};
use super::world::{connect, pick, seeded, settle};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Policy {
    NotifyLoser,
    NotifyBoth,
    KillLoser,
    /// `None` panics.
    Resolve(Option<Keep>),
}

const POLICIES: [Policy; 6] = [
    Policy::NotifyLoser,
    Policy::NotifyBoth,
    Policy::KillLoser,
    Policy::Resolve(Some(Keep::Mine)),
    Policy::Resolve(Some(Keep::Other)),
    Policy::Resolve(None),
];

struct Rival {
    node: usize,
    policy: Policy,
    process: Recorder,
}

#[test]
fn with_each_pair_of_policies_the_rivals_for_a_name_are_told_who_has_won() {
    seeded(async |rng, world| {
        let nodes = [world.node("here"), world.node("there")];
        let resolved = Log::default();
        let mut contests = Vec::new();

        for policies in POLICIES.into_iter().flat_map(|earlier| POLICIES.map(|later| [earlier, later])) {
            let name = Name::new(format!("{policies:?}")).expect("a name");
            let mut rivals = Vec::new();
            for (node, policy) in pick(rng, &[[0, 1], [1, 0]]).into_iter().zip(policies) {
                let process = Recorder::start(nodes[node].runtime());
                nodes[node]
                    .try_register_global_with(
                        name.as_str(),
                        process.pid,
                        policy.on_conflict(resolved.clone()),
                    )
                    .expect("the name is free");
                rivals.push(Rival { node, policy, process });
                settle().await;
            }
            contests.push((name, rivals));
        }
        connect(&nodes[0], &nodes[1]).await;

        let resolved = resolved.take();
        for (name, mut rivals) in contests {
            let is_resolved = rivals.iter().all(|rival| matches!(rival.policy, Policy::Resolve(_)));
            assert_eq!(
                resolved.iter().filter(|it| **it == name).count(),
                usize::from(is_resolved),
                "the calls of resolvers for {name}"
            );
            if is_resolved && rivals[0].policy == Policy::Resolve(Some(Keep::Other)) {
                rivals.reverse();
            }

            let [winner, loser] = [&rivals[0], &rivals[1]];
            let notice = |other: &Rival, kept| Received::NameConflict {
                name: name.clone(),
                other: other.process.pid,
                kept,
            };
            let survives = loser.policy != Policy::KillLoser;
            assert_eq!(
                nodes.each_ref().map(|it| it.whereis_global_pid(name.as_str())),
                [Some(winner.process.pid); 2],
                "the owner of {name}"
            );
            assert_eq!(nodes[loser.node].runtime().is_alive(loser.process.pid), survives);
            assert_eq!(
                loser.process.take(),
                Vec::from_iter(survives.then(|| notice(winner, false))),
                "what the loser is told"
            );
            assert_eq!(
                winner.process.take(),
                Vec::from_iter((winner.policy == Policy::NotifyBoth).then(|| notice(loser, true))),
                "what the winner is told"
            );
        }
    });
}

impl Policy {
    fn on_conflict(self, resolved: Log<Name>) -> OnConflict {
        match self {
            Self::NotifyLoser => OnConflict::NotifyLoser,
            Self::NotifyBoth => OnConflict::NotifyBoth,
            Self::KillLoser => OnConflict::KillLoser,
            Self::Resolve(keep) => OnConflict::resolve(move |conflict| {
                resolved.push(conflict.name.clone());
                keep.unwrap_or_else(|| panic!("as asked"))
            }),
        }
    }
}
