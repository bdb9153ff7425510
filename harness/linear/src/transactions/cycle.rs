//! A cycle of dependencies in words: the name of its anomaly, its transactions, and why each precedes the next.

use std::fmt::{self, Debug};

use super::dependencies::{Dependency, Kind};
use super::lists::{Lists, list_text};
use super::unread::Refutation;
use super::{Isolation, Step};
use crate::violation::short;

/// The transactions of a cycle that are shown.
const MEMBERS_MAX: usize = 40;
/// The steps of a transaction that are shown. The sentences repeat the steps that matter.
const STEPS_MAX: usize = 6;

#[derive(Debug, Clone)]
pub(crate) struct Cycle {
    /// The first cycle of a write conflict has two lines: the anomaly, and its own case.
    pub(crate) title: String,
    pub(crate) members: Vec<Member>,
}

/// A transaction, and its dependency to the next one.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    /// Its number in the report, its client and its time.
    pub(crate) name: String,
    pub(crate) steps: String,
    pub(crate) reason: String,
}

impl Cycle {
    /// `level` is the weakest that forbids the cycle.
    pub(super) fn new<K: Debug, V: Debug>(
        level: Isolation,
        cycle: &[Dependency],
        lists: &Lists<'_, K, V>,
    ) -> Self {
        let cycle = without_chains(cycle);
        let name = name(level, &cycle, lists);
        let title = format!("{name}: {} forbids this cycle of {} transactions", level.name(), cycle.len());
        Self::titled(title, &cycle, lists, &mut Vec::new())
    }

    /// A cycle for each case of a write conflict. A transaction has the same number in all of them.
    pub(super) fn cases<K: Debug, V: Debug>(refutation: &Refutation, lists: &Lists<'_, K, V>) -> Vec<Self> {
        let Refutation { cycles, count, .. } = refutation;
        let mut heading = format!(
            "write conflict (unread appends): snapshot-isolation forbids a cycle in each of {count} possible cases"
        );
        if cycles.len() < *count {
            heading += &format!(", of which {} are shown", cycles.len());
        }
        heading.push('\n');

        let mut numbered = Vec::new();
        let cases = cycles.iter().zip(1..).map(|(cycle, number)| {
            let cycle = without_chains(cycle);
            let orders = cycle.iter().take(MEMBERS_MAX).filter(|it| it.kind == Kind::Assumed).map(|it| {
                let [first, second] = [it.from, it.to].map(|party| &lists.appends[party.step]);
                let key = short(lists.lists[first.list].key);
                format!("the key {key} has {} before {}", short(first.element), short(second.element))
            });
            let mut title = std::mem::take(&mut heading);
            title += &format!("case {number}: {}", orders.collect::<Vec<_>>().join(", and "));
            if cycle.len() > MEMBERS_MAX {
                title += &format!("; the cycle has {} transactions", cycle.len());
            }
            Self::titled(title, &cycle, lists, &mut numbered)
        });
        cases.collect()
    }

    /// `numbered` has the transactions that the report has named so far.
    fn titled<K: Debug, V: Debug>(
        mut title: String,
        cycle: &[Dependency],
        lists: &Lists<'_, K, V>,
        numbered: &mut Vec<usize>,
    ) -> Self {
        if cycle.len() > MEMBERS_MAX {
            title += &format!(", of which {MEMBERS_MAX} are shown");
        }

        let members = cycle.iter().take(MEMBERS_MAX).map(|dependency| {
            let [first, second] = [dependency.from.node, dependency.to.node].map(|node| {
                let index = numbered.iter().position(|it| *it == node).unwrap_or_else(|| {
                    numbered.push(node);
                    numbered.len() - 1
                });
                format!("T{}", index + 1)
            });
            let transaction = &lists.transactions[dependency.from.node];
            let steps = transaction.output().unwrap_or(&transaction.input).iter().map(|step| match step {
                Step::Append(key, element) => format!("append {} to {}", short(element), short(key)),
                Step::Read(key, _) if transaction.output().is_none() => format!("read {}", short(key)),
                Step::Read(key, elements) => format!("read {} as {}", short(key), list_text(elements)),
            });
            let mut steps: Vec<String> = steps.take(STEPS_MAX).collect();
            if transaction.input.len() > STEPS_MAX {
                steps.push(format!("and {} more", transaction.input.len() - STEPS_MAX));
            }
            Member {
                name: format!("{first}, {}", transaction.who()),
                steps: steps.join("; "),
                reason: reason(dependency, &first, &second, lists),
            }
        });
        Self { title, members: members.collect() }
    }
}

impl fmt::Display for Cycle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title)?;
        self.members.iter().try_for_each(|it| write!(f, "\n  {}: {}", it.name, it.steps))?;
        self.members.iter().try_for_each(|it| write!(f, "\n{}", it.reason))
    }
}

/// Leaves out the appends between two others in one list, which explain nothing.
fn without_chains(cycle: &[Dependency]) -> Vec<Dependency> {
    let mut cycle = cycle.to_vec();
    cycle.dedup_by(|next, last| {
        let is_chain = [last.kind, next.kind] == [Kind::WriteWrite; 2]
            && last.to.step == next.from.step
            && last.from.node != next.to.node;
        if is_chain {
            last.to = next.to;
        }
        is_chain
    });
    cycle
}

/// The common name of the anomaly, and the name that Adya or Elle gives it. The first becomes the signature of a bug.
fn name<K, V>(level: Isolation, cycle: &[Dependency], lists: &Lists<'_, K, V>) -> &'static str {
    let count = |kind| cycle.iter().filter(|it| it.kind == kind).count();
    let list_of = |it: &Dependency| match it.kind {
        Kind::WriteRead => lists.appends[it.from.step].list,
        _ => lists.appends[it.to.step].list,
    };
    let misses = count(Kind::ReadWrite) + count(Kind::Conflict);
    let sees = count(Kind::WriteRead);

    match level {
        Isolation::ReadCommitted if sees == 0 => "write cycle (G0)",
        Isolation::ReadCommitted => "circular information flow (G1c)",
        Isolation::SnapshotIsolation if count(Kind::ReadWrite) > 1 => {
            "inconsistent snapshots (G-nonadjacent)"
        }
        Isolation::SnapshotIsolation if cycle.iter().any(|it| list_of(it) != list_of(&cycle[0])) => {
            "read skew (G-single)"
        }
        Isolation::SnapshotIsolation if sees == 0 => "lost update (G-single)",
        Isolation::SnapshotIsolation => "nonrepeatable read (G-single)",
        Isolation::Serializable => "write skew (G2-item)",
        Isolation::StrictSerializable if misses > 1 => "stale read (G2-item-realtime)",
        Isolation::StrictSerializable if misses == 1 => "stale read (G-single-realtime)",
        Isolation::StrictSerializable if sees == 0 => "reordered writes (G0-realtime)",
        Isolation::StrictSerializable => "read from the future (G1c-realtime)",
    }
}

/// Why the transaction with the name `first` comes before `second`.
fn reason<K: Debug, V: Debug>(
    dependency: &Dependency,
    first: &str,
    second: &str,
    lists: &Lists<'_, K, V>,
) -> String {
    let Dependency { kind, from, to } = *dependency;
    let element = |append: usize| short(lists.appends[append].element);
    let miss =
        || format!("{first} {}, without the {} of {second}", lists.read_text(from.step), element(to.step));

    let why = match kind {
        Kind::WriteWrite => {
            let later = &lists.appends[to.step];
            format!(
                "a read of the key {} has the {} of {first} {} the {} of {second}",
                short(lists.lists[later.list].key),
                element(from.step),
                if later.read_by.is_some() { "before" } else { "and not yet" },
                element(to.step)
            )
        }
        Kind::Assumed => format!(
            "in this case the key {} has the {} of {first} before the {} of {second}",
            short(lists.lists[lists.appends[to.step].list].key),
            element(from.step),
            element(to.step)
        ),
        Kind::WriteRead => {
            format!("{second} {}, with the {} of {first}", lists.read_text(to.step), element(from.step))
        }
        Kind::ReadWrite => miss(),
        Kind::Conflict => format!("{}, and appended to it too", miss()),
        Kind::RealTime => format!("{first} had ended when {second} began"),
        Kind::ToWriter | Kind::ToLater => unreachable!("a cycle has no junctions"),
    };
    format!("{first} comes before {second}, because {why}")
}
