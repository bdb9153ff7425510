//! What the clients of a run have done, and whether a wrong service could have shown itself in that.
//!
//! A service that stores nothing could confirm every write, so a history needs an answered read. In a user's model, each variant
//! of the input is a kind of operation. A kind counts as a write if its answer is always the same `()`, boolean, text or variant
//! without fields.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regatta_node::history::{ClientHistory, ClientLog, End, Operation, Shows, client_logs};
use regatta_scenario::document::evidence::{ClientEvidence, Examined, OperationCounts};
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::model::{JEPSEN, StartMode};
use regatta_text::{name_text, plural};

use super::grounds::{Checked, failure, listed};
use super::implied;
use crate::run::session::{Gap, Part, Session};

/// An operation that is open for less at the end of the run is simply under way.
const OVERDUE_AFTER: Duration = Duration::from_secs(1);
/// The kinds that no built-in model can refuse.
const WRITES: [&str; 4] = ["write", "put", "append", "enqueue"];
/// Fewer writes may have the same value by chance.
const SAME_WRITES_MIN: usize = 5;
/// A fault may refuse all of fewer attempts by chance.
const ATTEMPTS_MIN: u64 = 2;

/// The clients of a run, including those without an operation.
pub(super) struct Clients<'a> {
    session: &'a Session,
    pub(super) logs: Vec<ClientLog>,
    /// When the history ends.
    pub(super) until: Duration,
}

impl<'a> Clients<'a> {
    /// There are none without a history.
    pub(super) fn new(session: &'a Session, history: Option<ClientHistory<'_>>, until: Duration) -> Self {
        let Some(history) = history else { return Self { session, logs: Vec::new(), until } };
        let mut logs = client_logs(history);
        let active: BTreeSet<String> = logs.iter().map(|log| log.label.clone()).collect();
        let declared = implied::clients(&session.scenario, &session.options.behaviours);
        logs.extend(declared.filter(|log| !active.contains(&log.label)));
        logs.sort_by(|one, other| one.label.cmp(&other.label));

        // The history misses a restart that falls between two observations.
        let results = session.results.lock();
        for ClientLog { node, operations, .. } in &mut logs {
            for operation in operations.iter_mut().filter(|it| it.end == End::Open) {
                let begun = Duration::from_nanos(operation.begun_ns);
                if let Some((at, _)) =
                    results.killed.iter().find(|(at, killed)| killed == node && *at >= begun)
                {
                    operation.end = End::CutOff;
                    operation.ended_ns = at.as_nanos() as u64;
                }
            }
        }
        Self { session, logs, until }
    }

    /// What `checker` has examined in a history that it accepts. `least` is the expectation's `answered`.
    pub(super) fn examined_by(&self, checker: &str, least: Option<f64>) -> Checked {
        let counts = count(self.operations(checker));
        if let Some(least) = least.filter(|least| (counts.answered as f64) < least * counts.ended() as f64) {
            let few = format!(
                "only {} of {} operations of `{checker}` were answered",
                counts.answered,
                counts.ended()
            );
            let kind = Kind::TooFewAnswers(checker.to_owned());
            return failure(kind, format!("{few}, and `answered` is {least}")).into();
        }

        if let Some(why) = self.silence(checker).or_else(|| self.blindness(checker, least.is_some())) {
            return Checked::Vacuous(why);
        }
        // A `:cas` that has seen another value ends with `:fail`, and is checked all the same.
        let checked =
            self.operations(checker).filter(|it| it.end == End::Answered || it.shows > Shows::Nothing);
        Checked::counted(checked.count(), Examined::Answers, "no operation was answered")
    }

    /// Names the clients that could have worked, and have not.
    pub(super) fn silence(&self, checker: &str) -> Option<String> {
        // A node that a step starts may have come too late.
        let had_time = |log: &ClientLog| {
            self.is_awake(log)
                && self.session.scenario.node(&log.node).is_some_and(|node| node.start == StartMode::Auto)
        };
        let silent = self.of(checker).filter(|log| log.operations.is_empty() && had_time(log));
        let silent = listed(silent.map(|log| &log.label))?;
        Some(if checker == JEPSEN {
            format!(
                "{silent} printed no operation; flush after each line, and wait for the client with `ready`"
            )
        } else {
            format!("{silent} began no operation; check the `args`, and let the run last longer")
        })
    }

    /// Says so if no answer depends on the state of the service.
    fn blindness(&self, checker: &str, demands_answers: bool) -> Option<String> {
        if self.most_shown(checker) > Shows::Nothing {
            return None;
        }
        // A workload has no reads, and a file may ask only whether writes are answered.
        let only_writes =
            || (!demands_answers && self.only_writes(checker)).then(|| "no read was answered".to_owned());
        let cause = self.unanswered_kinds(checker).into_iter().next().or_else(only_writes)?;
        Some(format!("`{checker}` has seen only acknowledgements, so it could not have failed: {cause}"))
    }

    /// What the clients of each checker have left untested.
    pub(super) fn gaps(&self) -> Vec<Gap> {
        let first_gap = |checker| Some(self.gap(checker, &self.weakness(checker)?));
        self.judged().filter_map(first_gap).collect()
    }

    /// A gap in what the clients of a checker have tested.
    pub(super) fn gap(&self, checker: &str, why: &str) -> Gap {
        let subject = Subject::Clients { checker: checker.to_owned() };
        Gap::no_evidence(self.judge_of(checker).map_or(Part::File(subject), Part::Expectation), why)
    }

    /// The checkers whose operations some expectation reads.
    pub(super) fn judged(&self) -> impl Iterator<Item = &str> {
        self.checkers().into_iter().filter(|checker| self.judge_of(checker).is_some())
    }

    fn judge_of(&self, checker: &str) -> Option<usize> {
        let Session { scenario, options, .. } = self.session;
        let own = scenario.expectations.iter().position(|it| it.checker() == Some(checker));
        own.or_else(|| {
            implied::reader_of_history(scenario, &options.behaviours).filter(|_| checker == JEPSEN)
        })
    }

    fn weakness(&self, checker: &str) -> Option<String> {
        let mut expectations = self.session.scenario.expectations.iter();
        let own = expectations.find(|it| it.checker() == Some(checker));
        if own.is_none_or(|it| it.answered != Some(0.0))
            && let Some(why) =
                self.unanswered_kinds(checker).into_iter().next().or_else(|| self.refused(checker))
        {
            return Some(why);
        }

        self.unread_adds(checker).or_else(|| match self.most_shown(checker) {
            _ if own.is_none() => None,
            Shows::Absence => Some(format!(
                "no read of `{checker}` has returned a value that was written; read the keys that you write"
            )),
            Shows::State if self.writes_one_value(checker) => Some(format!(
                "all writes of `{checker}` have the same value, so a lost or stale one cannot show; write distinct values"
            )),
            _ => None,
        })
    }

    /// Names the clients that have kept asking, and have never got an answer.
    fn refused(&self, checker: &str) -> Option<String> {
        let is_refused = |log: &&ClientLog| {
            let counts = count(&log.operations);
            counts.answered == 0 && counts.ended() >= ATTEMPTS_MIN
        };
        let refused = listed(self.of(checker).filter(is_refused).map(|log| &log.label))?;
        Some(format!("{refused} got no answer; check the client's address and request"))
    }

    /// Says so if a set or a counter was last read before most of its adds.
    fn unread_adds(&self, checker: &str) -> Option<String> {
        let answered =
            |kind| self.operations(checker).filter(move |it| it.end == End::Answered && it.kind == kind);
        let last_read_ns = answered("read").map(|it| it.begun_ns).max()?;
        // The answer to an add of a user's model may show the state itself.
        let unread =
            answered("add").filter(|it| it.ended_ns > last_read_ns && it.shows == Shows::Nothing).count();
        let all = answered("add").count();
        (2 * unread > all).then(|| {
            format!("{unread} of {all} adds of `{checker}` came after its last read, so their loss cannot show; read at the end")
        })
    }

    fn writes_one_value(&self, checker: &str) -> bool {
        let values: Vec<&String> = self.operations(checker).filter_map(|it| it.written.as_ref()).collect();
        let has_other_changes =
            self.operations(checker).any(|it| matches!(it.kind.as_str(), "cas" | "append"));
        values.len() >= SAME_WRITES_MIN && values.iter().all(|it| *it == values[0]) && !has_other_changes
    }

    /// A sentence for each kind of operation that was tried, and never answered.
    fn unanswered_kinds(&self, checker: &str) -> Vec<String> {
        let is_answered = |it: &&Operation| it.end == End::Answered || it.shows > Shows::Nothing;
        let answered: BTreeSet<&String> =
            self.operations(checker).filter(is_answered).map(|it| &it.kind).collect();

        let mut kinds: BTreeMap<&str, (u64, &str)> = BTreeMap::new();
        for operation in self.operations(checker).filter(|it| !answered.contains(&it.kind)) {
            let reason = match &operation.end {
                End::Failed(reason) | End::GivenUp(reason) => reason,
                End::Open if self.age(operation) >= OVERDUE_AFTER => "it has not ended",
                _ => continue,
            };
            kinds.entry(&operation.kind).or_insert((0, reason)).0 += 1;
        }

        let sentence = |(kind, (tries, reason)): (&str, (u64, &str))| {
            format!(
                "no `{kind}` was answered in {} (one result: {})",
                plural(tries, "attempt"),
                name_text(reason)
            )
        };
        kinds.into_iter().map(sentence).collect()
    }

    pub(super) fn age(&self, operation: &Operation) -> Duration {
        self.until.saturating_sub(Duration::from_nanos(operation.begun_ns))
    }

    fn only_writes(&self, checker: &str) -> bool {
        self.operations(checker).all(|it| it.end != End::Answered || WRITES.contains(&it.kind.as_str()))
    }

    pub(super) fn most_shown(&self, checker: &str) -> Shows {
        self.operations(checker).map(|it| it.shows).max().unwrap_or(Shows::Nothing)
    }

    /// Whether the client's node runs at the end.
    pub(super) fn is_awake(&self, log: &ClientLog) -> bool {
        self.session.cluster.is_running(&log.node) && !self.session.cluster.paused().contains(&log.node)
    }

    pub(super) fn checkers(&self) -> BTreeSet<&str> {
        self.logs.iter().map(|log| log.checker.as_str()).collect()
    }

    pub(super) fn of(&self, checker: &str) -> impl Iterator<Item = &ClientLog> {
        self.logs.iter().filter(move |log| log.checker == checker)
    }

    pub(super) fn operations(&self, checker: &str) -> impl Iterator<Item = &Operation> {
        self.of(checker).flat_map(|log| &log.operations)
    }

    pub(super) fn answers(&self) -> impl Iterator<Item = &Operation> {
        self.logs.iter().flat_map(|log| &log.operations).filter(|it| it.end == End::Answered)
    }

    pub(super) fn evidence(&self) -> Vec<ClientEvidence> {
        let evidence = |ClientLog { label, checker, operations, .. }: &ClientLog| {
            let kinds: BTreeSet<&String> = operations.iter().map(|it| &it.kind).collect();
            let counted =
                |kind: &String| (kind.clone(), count(operations.iter().filter(|it| it.kind == *kind)));
            let operations = kinds.into_iter().map(counted).collect();
            ClientEvidence { label: label.clone(), checker: checker.clone(), operations }
        };
        self.logs.iter().map(evidence).collect()
    }
}

fn count<'a>(operations: impl IntoIterator<Item = &'a Operation>) -> OperationCounts {
    let mut counts = OperationCounts::default();
    for operation in operations {
        match operation.end {
            End::Answered => counts.answered += 1,
            End::Failed(_) => counts.failed += 1,
            End::GivenUp(_) => counts.unknown += 1,
            End::CutOff | End::Open => counts.open += 1,
        }
    }
    counts
}
