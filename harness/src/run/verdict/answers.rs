//! The clients get answers while no fault is in force. A service that refuses or hangs is linearizable too.
//!
//! Missing answers fail a run only once the service has had [time to recover](RECOVERS_WITHIN). If the run ends sooner, it cannot
//! tell a slow recovery from none, and has a gap.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use regatta_node::history::{ClientLog, End, LINEARIZABLE, Operation, Shows};
use regatta_scenario::document::Finding;
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::model::{ANSWERED_DEFAULT, Expectation};
use regatta_text::{name_text, plural};

use super::clients::Clients;
use super::implied::key_of;
use super::judge::collect_history;
use super::troubles::{Cause, RECOVERS_WITHIN, Troubles, may_never_recover};
use crate::run::session::{Gap, Session};

/// Of fewer operations, most may fail by chance.
const OPERATIONS_MIN: usize = 10;
/// Fewer attempts in a row may fail by chance while a service recovers key by key.
const ATTEMPTS_MIN: usize = 5;
/// Many clients can fail together in one bad moment, which is shorter than this.
const MOMENT: Duration = Duration::from_secs(1);
/// A service that sometimes refuses has stopped only if it refuses so many times as often in a row as ever before.
const TIMES_THE_USUAL: usize = 10;
/// A wait of this length is more than the default timeout of a client, and no longer simply under way.
const LONG_WAIT: Duration = Duration::from_secs(3);
/// Without a fault, a correct service leaves hardly any operation without a result.
const GIVEN_UP_MAX: f64 = 0.1;
/// The kinds that the built-in models refuse in some states.
const REFUSABLE: [&str; 3] = ["cas", "dequeue", "acquire"];

/// Adds a finding for the first way in which the clients of each checker lack answers, and returns what the run cannot tell.
pub(super) fn judge(session: &Session, clients: &Clients<'_>, troubles: &Troubles) -> Vec<Gap> {
    let mut gaps = Vec::new();
    for demand in Demand::all(session, clients, troubles) {
        let mut shortfalls = Vec::from_iter(demand.hang());
        shortfalls.extend(demand.streaks().filter_map(|streak| demand.judge_streak(&streak)));
        shortfalls.extend(clients.of(demand.checker).filter_map(|log| demand.few_answers(log)));

        match shortfalls.iter().find(|it| it.failure.is_some()).or(shortfalls.first()) {
            Some(Shortfall { failure: Some(kind), message }) => {
                session.find(demand.finding(kind.clone(), message));
            }
            Some(Shortfall { message, .. }) => gaps.push(clients.gap(demand.checker, message)),
            None => {}
        }
    }
    gaps
}

/// Whether the clients keep trying a kind of operation that has not been answered since the last trouble.
pub(crate) fn awaits_recovery(session: &Session) -> bool {
    is_any_demand(session, |demand| {
        demand.streaks().any(|streak| !streak.has_recovered && demand.time_since(&streak) < RECOVERS_WITHIN)
    })
}

/// Whether the service may still be recovering from a fault or a step, and more time would tell.
pub(crate) fn is_recovery_undecided(session: &Session) -> bool {
    let troubles = Troubles::of(session);
    // The attempt that decides begins after the time to recover, and may be open until it counts as a hang.
    let decided = troubles.recovered().saturating_add(RECOVERS_WITHIN);
    troubles.last_change() < troubles.recovered()
        && session.points.now() < decided
        && is_any_demand(session, |demand| demand.is_undecided())
}

/// Whether no trouble is in force, and a demand on the history so far is such.
fn is_any_demand(session: &Session, is_such: impl Fn(&Demand<'_>) -> bool) -> bool {
    let troubles = Troubles::of(session);
    let has_clients =
        super::implied::clients(&session.scenario, &session.options.behaviours).next().is_some();
    if !has_clients || troubles.in_force().is_some() {
        return false;
    }

    let now = session.points.now();
    let history = collect_history(session, now);
    let clients = Clients::new(session, history.of_clients(), now);
    Demand::all(session, &clients, &troubles).any(|demand| is_such(&demand))
}

/// The answers that the clients of one checker must get.
struct Demand<'a> {
    clients: &'a Clients<'a>,
    troubles: &'a Troubles,
    checker: &'a str,
    /// The expectation of that checker.
    expectation: Option<&'a Expectation>,
    /// The least share of answers.
    share: f64,
}

struct Shortfall {
    /// `None` if the run has ended too early to tell.
    failure: Option<Kind>,
    message: String,
}

/// The operations that a streak is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope<'a> {
    All,
    Kind(&'a str),
    Key(&'a str),
}

impl<'a> Scope<'a> {
    fn all_of(operation: &'a Operation) -> impl Iterator<Item = Self> {
        [Self::All, Self::Kind(&operation.kind)].into_iter().chain(operation.key.as_deref().map(Self::Key))
    }

    fn has(self, operation: &Operation) -> bool {
        Scope::all_of(operation).any(|scope| scope == self)
    }
}

/// The failed operations after the last answer and the last trouble.
struct Streak<'a> {
    scope: Scope<'a>,
    attempts: usize,
    /// From the start of the first to the end of the last.
    time: Range<Duration>,
    /// When the last began.
    last_begun: Duration,
    /// The result of the last.
    reason: &'a str,
    /// Whether the client gave the last one up.
    is_given_up: bool,
    /// Whether one such operation was answered after the last trouble.
    has_recovered: bool,
}

impl<'a> Demand<'a> {
    fn all(
        session: &'a Session,
        clients: &'a Clients<'a>,
        troubles: &'a Troubles,
    ) -> impl Iterator<Item = Self> {
        clients.checkers().into_iter().filter_map(move |checker| {
            let expectation = session.scenario.expectations.iter().find(|it| it.checker() == Some(checker));
            let share = expectation
                .and_then(|it| it.answered)
                .map_or(ANSWERED_DEFAULT, |it| it.min(ANSWERED_DEFAULT));
            // `answers-again` does not read the built-in client, so nothing has shown that its register comes back.
            let is_excused =
                may_never_recover(session) || checker == LINEARIZABLE && session.scenario.has_added_faults();
            (share > 0.0 && !is_excused).then_some(Self { clients, troubles, checker, expectation, share })
        })
    }

    fn is_undecided(&self) -> bool {
        let hang = self.hang();
        let streaks = Vec::from_iter(self.streaks().map(|streak| (self.judge_streak(&streak), streak)));
        if hang.iter().chain(streaks.iter().flat_map(|(judged, _)| judged)).any(|it| it.failure.is_some()) {
            return false;
        }

        let operations = || self.clients.operations(self.checker);
        let is_waiting = operations().any(|it| it.end == End::Open);
        let is_served = operations().any(|it| is_answered(it) && begun(it) >= self.troubles.last_change());
        let is_doubtful = |(judged, streak): &(Option<Shortfall>, Streak<'_>)| {
            let is_recent = self.time_since(streak) < LONG_WAIT;
            let is_bad = judged.is_some() || !streak.has_recovered;
            match streak.scope {
                // Of many keys, one that has failed may never be asked for again.
                Scope::Key(_) => is_bad && is_recent && streak.attempts > 1,
                Scope::Kind(_) => is_bad && (is_recent || is_waiting),
                // The clients go on until the verdict, so a short outage may yet become a gap.
                Scope::All => {
                    (is_bad || streak.time.start + MOMENT / 2 <= streak.time.end) && (is_recent || is_waiting)
                }
            }
        };
        hang.is_some() || is_waiting && !is_served || streaks.iter().any(is_doubtful)
    }

    fn time_since(&self, streak: &Streak<'_>) -> Duration {
        self.clients.until.saturating_sub(streak.time.end)
    }

    fn hang(&self) -> Option<Shortfall> {
        let longest = self.clients.operations(self.checker).filter(|it| has_ended(it)).map(took).max();
        let awake = self.clients.of(self.checker).filter(|log| self.clients.is_awake(log));
        let open = awake.flat_map(|log| log.operations.iter().map(move |it| (log, it)));
        let (log, oldest) = open.filter(|(_, it)| it.end == End::Open).min_by_key(|(_, it)| it.begun_ns)?;

        let age = self.clients.age(oldest);
        if self.troubles.in_force().is_some() || Some(age) <= longest {
            return None;
        }
        let waited = age.min(self.clients.until.saturating_sub(self.troubles.last_change()));
        let what = format!(
            "a `{}` of `{}` had been open for {:.1} s at the end",
            oldest.kind,
            name_text(&log.label),
            age.as_secs_f64()
        );
        if waited >= RECOVERS_WITHIN {
            return Some(Shortfall {
                failure: Some(Kind::Hang),
                message: format!("the service hangs: {what}"),
            });
        }

        let is_long = waited >= LONG_WAIT || waited >= MOMENT.max(self.clients.until / 2);
        let message =
            format!("the service may hang: {what}; give the client a timeout, or let the run last longer");
        is_long.then_some(Shortfall { failure: None, message })
    }

    /// One for all operations together, and one for each kind and each key, if those were once answered and now fail.
    fn streaks(&self) -> impl Iterator<Item = Streak<'a>> {
        let mut by_scope: BTreeMap<Scope<'a>, Vec<&Operation>> = BTreeMap::new();
        for operation in self.clients.operations(self.checker) {
            Scope::all_of(operation).for_each(|scope| by_scope.entry(scope).or_default().push(operation));
        }

        let last_change = self.troubles.last_change();
        by_scope.into_iter().filter_map(move |(scope, operations)| {
            let last_answer = operations.iter().filter(|it| is_answered(it)).map(|it| begun(it)).max()?;
            let since = last_answer.max(last_change);
            let failed =
                || operations.iter().copied().filter(|it| begun(it) >= since && failure_of(it).is_some());
            let last = failed().max_by_key(|it| it.ended_ns)?;
            Some(Streak {
                scope,
                attempts: failed().count(),
                time: failed().map(begun).min()?..Duration::from_nanos(last.ended_ns),
                last_begun: failed().map(begun).max()?,
                reason: failure_of(last)?,
                is_given_up: matches!(last.end, End::GivenUp(_)),
                has_recovered: last_answer >= last_change,
            })
        })
    }

    fn judge_streak(&self, streak: &Streak<'_>) -> Option<Shortfall> {
        let Streak { scope, attempts, time, last_begun, reason, is_given_up, has_recovered } = streak;
        let length = time.end.saturating_sub(time.start);
        let is_of_all = *scope == Scope::All;
        // A client that waits for each timeout makes few attempts.
        let attempts_min = if is_of_all && length >= LONG_WAIT { 2 } else { ATTEMPTS_MIN };
        let is_clear = length >= MOMENT && *attempts >= attempts_min;
        // These may be the start of an outage that the end of the run has cut short.
        let is_suspect =
            is_of_all && (*is_given_up && length >= MOMENT || *has_recovered && *attempts >= OPERATIONS_MIN);
        if !(is_clear || is_suspect) || *attempts < TIMES_THE_USUAL * self.longest_refusal(*scope) {
            return None;
        }

        let what = format!(
            "no {} was answered in {} from {:.1} s to {:.1} s (the last result: {})",
            match scope {
                Scope::All => "operation".to_owned(),
                Scope::Kind(kind) => format!("`{kind}`"),
                Scope::Key(key) => format!("operation on the key {}", name_text(key)),
            },
            plural(*attempts, "attempt"),
            time.start.as_secs_f64(),
            time.end.as_secs_f64(),
            name_text(reason)
        );
        // An attempt that began while the service could still be down may fail although that is back.
        if is_clear && *last_begun >= self.troubles.recovered() {
            let verdict = if *has_recovered { "has stopped answering" } else { "does not recover" };
            let kind = if let Scope::Kind(kind) = scope { Some((*kind).to_owned()) } else { None };
            let failure = Some(Kind::NoRecovery(kind));
            return Some(Shortfall { failure, message: format!("the service {verdict}: {what}") });
        }

        // What is left of a service may rightly answer nothing. It is suspect if it answers only some kinds.
        let mut operations = self.clients.operations(self.checker);
        let is_partial = operations.any(|it| is_answered(it) && begun(it) >= time.start);
        let is_due = match self.troubles.in_force() {
            Some(Cause::Fault) => false,
            // The keys of a node that stays down may be gone with it.
            Some(_) => is_partial && matches!(scope, Scope::Kind(_)),
            None => true,
        };
        let message =
            format!("the run has not shown that the service recovers: {what}; give it time with `calm`");
        is_due.then_some(Shortfall { failure: None, message })
    }

    /// The most operations in a row that one client has had refused between two answers, while no fault was in force.
    fn longest_refusal(&self, scope: Scope<'_>) -> usize {
        let mut longest = 0;
        for log in self.clients.of(self.checker) {
            for quiet in self.troubles.quiet() {
                let operations = within(log, &quiet).filter(|it| scope.has(it));
                let mut in_a_row = 0;
                for operation in operations.skip_while(|it| !is_answered(it)) {
                    if is_answered(operation) {
                        longest = longest.max(std::mem::take(&mut in_a_row));
                    } else if failure_of(operation).is_some() {
                        in_a_row += 1;
                    }
                }
            }
        }
        longest
    }

    fn few_answers(&self, log: &ClientLog) -> Option<Shortfall> {
        let first_answer = log.operations.iter().find(|it| is_answered(it)).map(begun)?;
        let mut answered = 0;
        let mut given_up = 0;
        let mut failed = Vec::new();
        for quiet in self.troubles.quiet() {
            // Until its first answer, the service may still be starting or recovering. At the end, it has had all the time it gets.
            let is_overdue = quiet.end == Duration::MAX
                && first_answer < quiet.start
                && !within(log, &quiet).any(is_answered);
            for operation in within(log, &quiet).skip_while(|it| !is_overdue && !is_answered(it)) {
                answered += usize::from(is_answered(operation));
                given_up += usize::from(!is_answered(operation) && matches!(operation.end, End::GivenUp(_)));
                failed.extend(failure_of(operation));
            }
        }

        let all = answered + failed.len();
        let is_few = all >= OPERATIONS_MIN && (answered as f64) < self.share * all as f64;
        let often_hangs = self.share >= ANSWERED_DEFAULT
            && given_up >= ATTEMPTS_MIN
            && given_up as f64 > GIVEN_UP_MAX * all as f64;
        let reason = failed.last().filter(|_| is_few || often_hangs)?;
        let message = format!(
            "only {answered} of {all} operations of `{}` were answered while no fault was in force (the last result: {})",
            name_text(&log.label),
            name_text(reason)
        );
        Some(Shortfall { failure: Some(Kind::FewAnswers), message })
    }

    fn finding(&self, kind: Kind, message: &str) -> Finding {
        let implied = Expectation::implied(String::new(), self.checker);
        let key = key_of(self.expectation.unwrap_or(&implied), "answered = \"0%\"");
        let subject = Subject::Clients { checker: self.checker.to_owned() };
        let found = Finding::failure(subject, kind, format!("{message}\nif that is intended, {key}"));
        Finding { line: self.expectation.and_then(|it| it.line), ..found }
    }
}

/// The operations that began and ended within a time.
fn within<'a>(log: &'a ClientLog, time: &Range<Duration>) -> impl Iterator<Item = &'a Operation> {
    let first = log.operations.partition_point(|it| begun(it) < time.start);
    let begun_within = log.operations[first..].iter().take_while(|it| begun(it) < time.end);
    begun_within.filter(|it| Duration::from_nanos(it.ended_ns) < time.end)
}

/// A `:cas` that has seen another value ends with `:fail`, and is an answer all the same.
fn is_answered(operation: &Operation) -> bool {
    operation.end == End::Answered || operation.shows > Shows::Nothing
}

/// Why an operation has failed, unless its model allows that refusal.
fn failure_of(operation: &Operation) -> Option<&str> {
    match &operation.end {
        _ if is_answered(operation) => None,
        End::Failed(_) if REFUSABLE.contains(&operation.kind.as_str()) => None,
        End::Failed(reason) | End::GivenUp(reason) => Some(reason),
        End::Answered | End::CutOff | End::Open => None,
    }
}

const fn has_ended(operation: &Operation) -> bool {
    !matches!(operation.end, End::Open | End::CutOff)
}

const fn begun(operation: &Operation) -> Duration {
    Duration::from_nanos(operation.begun_ns)
}

const fn took(operation: &Operation) -> Duration {
    Duration::from_nanos(operation.ended_ns - operation.begun_ns)
}
