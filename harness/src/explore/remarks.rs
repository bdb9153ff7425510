//! Which notes of passing runs say something about the whole search.
//!
//! Random faults often leave something untested in one run. That matters only if no comparable run has tested it.

use std::collections::{BTreeMap, BTreeSet};

use regatta_node::history::masked;
use regatta_scenario::Words;
use regatta_scenario::model::Tolerance;
use regatta_text::plural;

use super::tally::kind_of;
use crate::run::{Remark, RemarkKind, RunReport};

/// The most remarks that are told apart.
const REMARKS_MAX: usize = 10_000;
/// In fewer runs, added faults may keep something from being tested by chance.
const UNTESTED_RUNS_MIN: u64 = 6;

/// Runs that are comparable.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    All,
    AddedFaults,
    /// A fault of this kind has begun.
    Fault(String),
}

impl Class {
    /// Fewer runs may share a remark by chance. With a dozen kinds of faults, that is far likelier for one of the kinds.
    const fn runs_min(&self) -> u64 {
        match self {
            Self::All | Self::AddedFaults => 2,
            Self::Fault(_) => 6,
        }
    }
}

/// The notes of the passing runs of one source.
#[derive(Default)]
pub(super) struct Remarks {
    runs: BTreeMap<Class, u64>,
    /// By their text without numbers.
    all: BTreeMap<String, Counted>,
    left_out: u64,
}

/// A remark, and the runs that have had it.
struct Counted {
    kind: RemarkKind,
    /// As the run with the lowest seed has it.
    text: String,
    seed: u64,
    /// Whether another run has other numbers.
    varies: bool,
    runs: BTreeMap<Class, u64>,
}

impl Remarks {
    pub(super) fn add<'a>(
        &mut self,
        remarks: impl Iterator<Item = &'a Remark>,
        report: &RunReport,
        seed: u64,
        has_added_faults: bool,
    ) {
        let kinds = report.timeline.faults.iter().map(|it| kind_of(&it.name, &report.scenario));
        let mut classes: BTreeSet<Class> = kinds.map(|kind| Class::Fault(kind.to_owned())).collect();
        classes.insert(Class::All);
        classes.extend(has_added_faults.then_some(Class::AddedFaults));
        let count = |runs: &mut BTreeMap<Class, u64>| {
            for class in &classes {
                *runs.entry(class.clone()).or_default() += 1;
            }
        };
        count(&mut self.runs);

        // Remarks of one run that differ only in numbers, as those about `n1` and `n2` do, stay apart.
        let mut repeats: BTreeMap<String, u64> = BTreeMap::new();
        // The search has its own lines for the checks and faults that those leave out.
        let remarks = remarks.filter(|remark| !(has_added_faults && remark.kind.is_usual_under_faults()));
        for Remark { kind, text } in remarks {
            let shape = masked(text);
            let repeat = repeats.entry(shape.clone()).and_modify(|it| *it += 1).or_default();
            let key = format!("{shape} {repeat}");
            if self.all.len() == REMARKS_MAX && !self.all.contains_key(&key) {
                self.left_out += 1;
                continue;
            }
            let new = || Counted {
                kind: kind.clone(),
                text: text.clone(),
                seed,
                varies: false,
                runs: BTreeMap::new(),
            };
            let remark = self.all.entry(key).or_insert_with(new);
            remark.varies |= remark.text != *text;
            if seed < remark.seed {
                remark.seed = seed;
                remark.text.clone_from(text);
            }
            count(&mut remark.runs);
        }
    }

    /// Those that all runs of some class have had, and each restart. What no run has tested comes with the tolerance that it needs.
    pub(super) fn shown(&self) -> Vec<(Option<Tolerance>, String)> {
        let shown = self.all.values().filter_map(|Counted { kind, text, seed, varies, runs }| {
            let (count, all) = (runs[&Class::All], self.runs[&Class::All]);
            let needs = match kind {
                RemarkKind::Untested(word) if count == all && all >= UNTESTED_RUNS_MIN => {
                    Tolerance::from_name(word)
                }
                _ => None,
            };
            if count == all && !varies {
                return Some((needs, text.clone()));
            }
            let is_common =
                runs.iter().any(|(class, runs)| *runs >= class.runs_min() && *runs == self.runs[class]);
            let text = format!("in {count} of {}, as with seed {seed}: {text}", plural(all, "passing run"));
            (is_common || *kind == RemarkKind::Restarted).then_some((needs, text))
        });
        let more =
            (self.left_out > 0).then(|| (None, format!("{} more were too many to compare", self.left_out)));
        shown.chain(more).collect()
    }
}
