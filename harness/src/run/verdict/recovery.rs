//! Notices a service that answers only some kinds of operation after the faults, such as one that stays read-only.
//!
//! That is a warning and no failure: a correct service can refuse a kind for good, as when its stock is sold out.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use regatta_node::history::{End, Operation, Shows};

use super::clients::Clients;
use crate::run::session::{Remark, RemarkKind};

/// Fewer attempts in a row may fail by chance while a service recovers key by key.
const ATTEMPTS_MIN: usize = 5;
/// The kinds that the built-in models refuse in some states.
const REFUSABLE: [&str; 2] = ["cas", "dequeue"];

/// A warning for each kind that was once answered, and only fails after the time of the `faults`.
pub(super) fn lost_kinds(clients: &Clients<'_>, faults: &Range<Duration>) -> Vec<Remark> {
    let is_answered = |it: &&Operation| it.end == End::Answered || it.shows > Shows::Nothing;
    let is_late = |it: &&Operation| Duration::from_nanos(it.begun_ns) >= faults.end;

    let mut warnings = Vec::new();
    for checker in clients.checkers() {
        let answers = || clients.operations(checker).filter(is_answered);
        // Until its first answer, the service may simply be starting.
        let Some(back_ns) = answers().filter(is_late).map(|it| it.ended_ns).min() else { continue };
        let once: BTreeSet<&str> = answers().map(|it| it.kind.as_str()).collect();
        let again: BTreeSet<&str> = answers().filter(is_late).map(|it| it.kind.as_str()).collect();

        for kind in once.difference(&again) {
            let all = || clients.operations(checker).filter(|it| it.kind == *kind);
            let early = all().filter(|it| Duration::from_nanos(it.ended_ns) < faults.start);
            let is_refusal_usual = REFUSABLE.contains(kind)
                || early.skip_while(|it| !is_answered(it)).any(|it| matches!(it.end, End::Failed(_)));
            let has_failed = |it: &&Operation| match it.end {
                End::GivenUp(_) => true,
                End::Failed(_) => !is_refusal_usual,
                End::Answered | End::CutOff | End::Open => false,
            };
            let attempts = all().filter(|it| it.begun_ns >= back_ns).filter(has_failed).count();
            if attempts >= ATTEMPTS_MIN {
                warnings.push(RemarkKind::HalfRecovered.saying(format!(
                    "the service may have recovered only in part: after the last fault, no `{kind}` of `{checker}` was \
                     answered in {attempts} attempts"
                )));
            }
        }
    }
    warnings
}
