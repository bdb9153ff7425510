//! What the clients of a run have done, and whether a wrong service could have shown itself in that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regatta_node::behaviour::Behaviours;
use regatta_node::history::{
    ANSWERS_AGAIN, ClientHistory, ClientLog, End, LINEARIZABLE, Operation, Shows, client_logs,
};
use regatta_scenario::document::evidence::{ClientEvidence, Examined, OperationCounts};
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{Action, JEPSEN, Rule, SpawnResult, StartMode};
use regatta_text::{name_text, plural};

use super::grounds::{Checked, Gap, failure, listed};
use crate::run::session::Session;

/// The share of answered operations below which a report has a note.
const NOTED_BELOW: f64 = 0.5;
/// An operation that is open for less at the end of the run is simply under way.
const OVERDUE_AFTER: Duration = Duration::from_secs(1);
/// An operation that is open for so long counts against `answered`. Clients time out sooner, by default after 2 s.
const HUNG_AFTER: Duration = Duration::from_secs(10);
/// The kinds that no built-in model can refuse.
const WRITES: [&str; 4] = ["write", "put", "append", "enqueue"];
/// Fewer writes may have the same value by chance.
const SAME_WRITES_MIN: usize = 5;

/// The clients of a run, including those without an operation.
pub(super) struct Clients<'a> {
    session: &'a Session,
    pub(super) logs: Vec<ClientLog>,
    /// When the history ends.
    until: Duration,
}

impl<'a> Clients<'a> {
    /// There are none without a history.
    pub(super) fn new(session: &'a Session, history: Option<ClientHistory<'_>>, until: Duration) -> Self {
        let Some(history) = history else { return Self { session, logs: Vec::new(), until } };
        let mut logs = client_logs(history);
        let active: BTreeSet<String> = logs.iter().map(|log| log.label.clone()).collect();
        logs.extend(declared(session).filter(|log| !active.contains(&log.label)));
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
        let is_below = |share: f64, all: u64| (counts.answered as f64) < share * all as f64;
        let few =
            format!("only {} of {} operations of `{checker}` were answered", counts.answered, counts.ended());
        match least {
            Some(least) if is_below(least, counts.ended()) => {
                let kind = Kind::TooFewAnswers(checker.to_owned());
                return failure(kind, format!("{few}, and `answered` is {least}")).into();
            }
            None if is_below(NOTED_BELOW, counts.ended()) => {
                self.session.note(format!("{few}, so the run proves little; `answered` can demand more"));
            }
            _ => {}
        }

        let hung = self.overdue(checker, HUNG_AFTER).count() as u64;
        if least.is_some_and(|least| is_below(least, counts.ended() + hung)) {
            return Checked::Vacuous(format!(
                "`answered` is met only without {} that had been open for over {} s at the end: the service may hang; \
                 give the client a timeout",
                plural(hung, "operation"),
                HUNG_AFTER.as_secs()
            ));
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

    /// What the clients of each checker have left untested. `is_explained` selects the checkers that have said so themselves.
    pub(super) fn gaps(&self, is_explained: impl Fn(&str) -> bool) -> Vec<Gap> {
        let mut gaps = Vec::new();
        for checker in self.checkers().into_iter().filter(|checker| !is_explained(checker)) {
            gaps.extend(self.unjudged(checker));
            gaps.extend(self.weaknesses(checker).into_iter().map(Gap::warning));
        }
        gaps
    }

    fn unjudged(&self, checker: &str) -> Option<Gap> {
        let own = self.session.options.behaviours.vocabulary().checkers;
        let Behaviours { linearizability, audits, .. } = &self.session.options.behaviours;
        let may_read = |rule: &Rule| match rule {
            Rule::History(name) => {
                own.contains(name) && !linearizability.contains_key(name) && !audits.contains_key(name)
            }
            Rule::Command { run, .. } => run.reads_history(),
            _ => false,
        };
        if self.is_expected(checker) || self.session.scenario.expectations.iter().any(|it| may_read(&it.rule))
        {
            return None;
        }

        let clients = listed(self.of(checker).map(|log| &log.label))?;
        let message = format!(
            "no expectation judges the operations of {clients}; add one with `history = \"{checker}\"`"
        );
        // A program prints a history only to have it judged. Another client may be there for its traffic.
        if checker == JEPSEN && !self.is_expected(ANSWERS_AGAIN) {
            return Some(Gap::NoEvidence(Finding::new(Outcome::Invalid, Subject::History, message)));
        }
        (self.most_shown(checker) > Shows::Nothing).then_some(Gap::warning(message))
    }

    fn weaknesses(&self, checker: &str) -> Vec<String> {
        let clients = |pick: fn(&ClientLog) -> bool| {
            listed(self.of(checker).filter(|log| pick(log)).map(|log| &log.label))
        };
        let mut all = self.unanswered_kinds(checker);
        all.extend(
            clients(|log| log.operations.is_empty()).map(|silent| format!("{silent} had no operation")),
        );

        let refused = clients(|log| !log.operations.is_empty() && count(&log.operations).answered == 0);
        all.extend(refused.map(|refused| format!("{refused} got no answer")));

        let overdue: Vec<&Operation> = self.overdue(checker, OVERDUE_AFTER).collect();
        if let Some(longest) = overdue.iter().map(|operation| self.age(operation)).max() {
            all.push(format!(
                "{} of `{checker}` had been open for up to {:.1} s at the end: the service may hang",
                plural(overdue.len(), "operation"),
                longest.as_secs_f64()
            ));
        }

        all.extend(self.unread_adds(checker));
        match self.most_shown(checker) {
            _ if !self.is_expected(checker) => {}
            Shows::Absence => {
                all.push(format!("no read of `{checker}` has returned a value that was written"));
            }
            Shows::Nothing if self.only_writes(checker) => {
                all.push(format!(
                    "no read of `{checker}` was answered, so only `answered` could have failed"
                ));
            }
            Shows::State if self.writes_one_value(checker) => all.push(format!(
                "all writes of `{checker}` have the same value, so a lost or stale one cannot show; write distinct values"
            )),
            _ => {}
        }
        all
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

    /// The operations that have been open for `least` at the end, and for longer than any operation that has ended.
    fn overdue(&self, checker: &str, least: Duration) -> impl Iterator<Item = &Operation> {
        let ended = self.operations(checker).filter(|it| !matches!(it.end, End::Open | End::CutOff));
        let least =
            ended.map(|it| Duration::from_nanos(it.ended_ns - it.begun_ns)).fold(least, Duration::max);
        let waiting = self.of(checker).filter(|log| self.is_awake(log)).flat_map(|log| &log.operations);
        waiting.filter(move |it| it.end == End::Open && self.age(it) > least)
    }

    fn age(&self, operation: &Operation) -> Duration {
        self.until.saturating_sub(Duration::from_nanos(operation.begun_ns))
    }

    fn only_writes(&self, checker: &str) -> bool {
        self.operations(checker).all(|it| it.end != End::Answered || WRITES.contains(&it.kind.as_str()))
    }

    pub(super) fn most_shown(&self, checker: &str) -> Shows {
        self.operations(checker).map(|it| it.shows).max().unwrap_or(Shows::Nothing)
    }

    /// Whether the client's node runs at the end.
    fn is_awake(&self, log: &ClientLog) -> bool {
        self.session.cluster.is_running(&log.node) && !self.session.cluster.paused().contains(&log.node)
    }

    fn is_expected(&self, checker: &str) -> bool {
        let mut rules = self.session.scenario.expectations.iter().map(|it| &it.rule);
        rules.any(|rule| matches!(rule, Rule::History(name) if name == checker))
    }

    pub(super) fn checkers(&self) -> BTreeSet<&str> {
        self.logs.iter().map(|log| log.checker.as_str()).collect()
    }

    fn of(&self, checker: &str) -> impl Iterator<Item = &ClientLog> {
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

/// The clients that the file starts, without their operations.
pub(super) fn declared(session: &Session) -> impl Iterator<Item = ClientLog> {
    let behaviours = &session.options.behaviours;
    let own = behaviours.vocabulary().behaviours;
    let listed =
        session.scenario.processes.iter().map(|it| (&it.label, &it.on, &it.behaviour, it.program.as_ref()));
    let spawned = session.scenario.steps.iter().filter_map(|step| match &step.action {
        Action::Spawn(it) if it.expect == SpawnResult::Ok => Some((&it.label, &it.on, &it.factory, None)),
        _ => None,
    });

    listed.chain(spawned).filter_map(move |(label, node, behaviour, program)| {
        let checker = match program {
            Some(program) => program.prints_history.then_some(JEPSEN)?,
            None if behaviours.linearizability.contains_key(behaviour) => behaviour,
            None => (behaviour == "client" && !own.contains(behaviour)).then_some(LINEARIZABLE)?,
        };
        Some(ClientLog {
            label: label.clone(),
            node: node.clone(),
            checker: checker.to_owned(),
            operations: Vec::new(),
        })
    })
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
