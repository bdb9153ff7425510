//! Judges each expectation at the end of a run, and gathers what the run has tested.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::time::Duration;

use regatta_node::history::{
    self, ANSWERS_AGAIN, AppliedFault, ClientHistory, EVENTS_KEPT, FinishedRun, History, LINEARIZABLE,
    Linearizability, OPERATIONS_KEPT, Rules, Violation, calm_since_ns,
};
use regatta_scenario::condition::Condition;
use regatta_scenario::document::evidence::{CheckEvidence, Evidence, Examined, ToleratedStep};
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::judge::Verdict;
use regatta_scenario::model::{Expectation, JEPSEN, NO_PANIC, Rule, Tolerance};
use regatta_scenario::swarm;
use regatta_text::name_text;

use super::clients::Clients;
use super::grounds::{Checked, Grounds, failure, no_verdict};
use super::judge::{KeptHistory, collect_history, collect_panics, is_judged};
use super::linear::Judged;
use super::strikes::Strikes;
use super::troubles::Troubles;
use super::{answers, bodies, command, doubts, implied, linear, lost_requests};
use crate::run::inject::rule_of;
use crate::run::observe::Monitor;
use crate::run::session::{Gap, Part, RemarkKind, Session, StepOutcome};

/// Gives the final verdict on the expectations. If the run has already failed, only those that have failed
/// count: the others did not get the time to be met.
///
/// Panics are looked for all the same, and come first: what else went wrong is likely their consequence.
pub(crate) fn judge_expectations(session: &Session, monitor: &Monitor, until: Duration) -> Grounds {
    let last = monitor.observe();
    let checks = Checks::new(session, until);
    let (verdicts, taken) = monitor.finish();

    let mut results = Vec::new();
    let mut gaps = bodies::judge(session);
    for (index, (expectation, mut verdict)) in session.scenario.expectations.iter().zip(verdicts).enumerate()
    {
        if checks.is_complete {
            verdict.end(expectation, monitor.since(expectation), &last);
        }
        let checked = checks.check(expectation, &verdict);
        let is_implied = expectation.is_implied();
        results.push(CheckEvidence { id: expectation.id.clone(), result: checked.result(), is_implied });

        let gap = |why: String| Gap::no_evidence(Part::Expectation(index), why);
        match checked {
            Checked::Held(_) => {
                let doubt = doubts::about(session, expectation, &verdict, &last);
                gaps.extend(doubt.map(|why| gap(format!("it could not have failed: {why}"))));
            }
            Checked::Objected(found) => {
                let found = found.into_iter().map(|found| about(expectation, found));
                let findings = &mut session.results.lock().findings;
                let at = if expectation.checker() == Some(NO_PANIC) { 0 } else { findings.len() };
                findings.splice(at..at, found);
            }
            Checked::Vacuous(why) => gaps.push(gap(why)),
            Checked::AfterFailedStep => {
                let text = format!(
                    "expectation `{}` was not judged, because a step has failed",
                    name_text(&expectation.id)
                );
                session.note(RemarkKind::SkippedCheck.saying(text));
            }
            Checked::CutShort => {}
        }
    }

    let snapshots = session.scenario.snapshots.iter().zip(&taken);
    for (snapshot, _) in snapshots.filter(|(_, taken)| checks.is_complete && !**taken) {
        let message = format!("was never taken: the point `{}` was not reached", snapshot.after);
        let subject = Subject::Snapshot { id: snapshot.id.clone() };
        session.find(Finding::failure(subject, Kind::MissedSnapshot(snapshot.after.clone()), message));
    }

    // Missing answers and losses are likely consequences of any other failure.
    if !session.has_findings() {
        let troubles = Troubles::of(session);
        gaps.extend(answers::judge(session, checks.clients(), &troubles));
        gaps.extend(lost_requests::judge(session, &troubles));
    }
    gaps.extend(checks.clients().gaps());
    checks.grounds(results, taken.iter().filter(|taken| **taken).count() as u64, gaps)
}

/// Makes it the finding of an expectation.
pub(super) fn about(expectation: &Expectation, found: Finding) -> Finding {
    let found = found.about(Subject::Expectation { id: expectation.id.clone() });
    implied::with_opt_out(Finding { line: expectation.line, ..found }, expectation)
}

/// What the checks of one run share.
struct Checks<'a> {
    session: &'a Session,
    /// When the history ends.
    until: Duration,
    /// Whether nothing went wrong before the checks.
    is_complete: bool,
    /// Copying the history takes time, and many runs do not need it.
    history: OnceCell<KeptHistory>,
    clients: OnceCell<Clients<'a>>,
}

impl<'a> Checks<'a> {
    fn new(session: &'a Session, until: Duration) -> Self {
        let is_complete = !session.has_findings();
        Self { session, until, is_complete, history: OnceCell::new(), clients: OnceCell::new() }
    }

    fn check(&self, expectation: &Expectation, verdict: &Verdict) -> Checked {
        if !is_judged(self.session, expectation) {
            return Checked::AfterFailedStep;
        }
        match &expectation.rule {
            Rule::History(name) => self.check_history(name, expectation),
            Rule::Command { run, .. } => match command::check(self.session, expectation) {
                Checked::Held(_)
                    if run.reads_history()
                        && self.client_history().is_some()
                        && self.clients().operations(JEPSEN).next().is_none() =>
                {
                    let why = self.clients().silence(JEPSEN);
                    let why = why.as_deref().unwrap_or("no client has printed an operation");
                    Checked::Vacuous(format!("the command has read an empty history: {why}"))
                }
                Checked::Held(_) if command::has_nothing_to_audit(self.session, run) => Checked::Vacuous(
                    "no request that the command counts is known to have got an accepted status".to_owned(),
                ),
                checked => checked,
            },
            Rule::Always(condition)
            | Rule::Never(condition)
            | Rule::Sometimes(condition)
            | Rule::Eventually { condition, .. }
            | Rule::Finally { condition, .. } => self.check_condition(condition, expectation, verdict),
        }
    }

    fn check_condition(
        &self,
        condition: &Condition,
        expectation: &Expectation,
        verdict: &Verdict,
    ) -> Checked {
        let source = condition.source().trim();
        if let Some(undecided) = verdict.undecided() {
            return no_verdict(format!("`{source}` is {undecided}")).into();
        }
        match &verdict.failed {
            Some(breach) => {
                let key = expectation.kind.to_owned();
                let message = format!("`{key}` {breach}: {source}");
                let kind = Kind::Condition { key, breach: breach.clone(), source: source.to_owned() };
                Finding { values: verdict.values(expectation), ..failure(kind, message) }.into()
            }
            None if !self.is_complete => Checked::CutShort,
            None => Checked::counted(
                verdict.observations(),
                Examined::Observations,
                "no observation fell into its window",
            ),
        }
    }

    fn check_history(&self, name: &str, expectation: &Expectation) -> Checked {
        let session = self.session;
        let behaviours = &session.options.behaviours;
        // A user's checker may have the name of a built-in one.
        let built_in = Some(name).filter(|name| !behaviours.vocabulary().checkers.contains(*name));
        if !self.is_complete && name != NO_PANIC {
            return self.check_behind_known_bug(name, expectation).unwrap_or(Checked::CutShort);
        }
        if self.is_complete
            && let Some(checker) = behaviours.linearizability.get(name)
        {
            return self.check_clients(name, &**checker, expectation);
        }

        let panics =
            (built_in == Some(NO_PANIC)).then(|| collect_panics(session, &expectation.except, self.until));
        let history = match (
            behaviours.rules.get(name),
            panics.as_ref().map_or_else(|| self.history(), Option::as_ref),
        ) {
            (Some(rules), Some(history)) => {
                let run = self.finished_run(history);
                let mut found = check_rules(rules, &run);
                found.extend(expectation.answered.map(|_| without_clients(name)));
                return match built_in {
                    _ if !found.is_empty() => Checked::Objected(found),
                    Some(ANSWERS_AGAIN) => self.answers_after_faults(&run, expectation),
                    _ => Checked::Held(Examined::Ran),
                };
            }
            _ if !self.is_complete => return Checked::CutShort,
            (_, None) => {
                let message = format!("the history is too long to check: {EVENTS_KEPT}");
                return no_verdict(message).into();
            }
            (None, Some(history)) => history,
        };

        if expectation.answered.is_some() {
            return without_clients(name).into();
        }
        self.check_plain(name, built_in.and_then(history::Subject::of), history)
    }

    fn check_clients(&self, name: &str, checker: &dyn Linearizability, expectation: &Expectation) -> Checked {
        let Some(history) = self.client_history() else {
            let message = format!("the history is too long to check: {OPERATIONS_KEPT}");
            return no_verdict(message).into();
        };
        match linear::check(self.session, name, checker.verdict(history, &expectation.printed)) {
            Judged::Accepted => self.clients().examined_by(name, expectation.answered),
            // The clients may show the cause, or fail `answered`.
            Judged::NoEvidence(why) => match self.clients().examined_by(name, expectation.answered) {
                Checked::Held(_) => Checked::Vacuous(format!("`{name}` had nothing to judge: {why}")),
                other => other,
            },
            // Such a client may be there for its traffic, which a file can say with `missing-evidence`.
            Judged::NoAnswer(found) if expectation.is_implied() => {
                let why = self.clients().silence(name).or(found.values).unwrap_or_default();
                Checked::Vacuous(format!("`{name}` had nothing to judge: {why}"))
            }
            Judged::NoAnswer(mut found) | Judged::Refused(mut found) => {
                if found.outcome == Outcome::Invalid
                    && let Some(why) = self.clients().silence(name)
                {
                    found.message += &format!("\n{why}");
                }
                (*found).into()
            }
        }
    }

    /// A wrong answer is wrong however early the run has ended. So a known bug that ends runs must not hide it.
    fn check_behind_known_bug(&self, name: &str, expectation: &Expectation) -> Option<Checked> {
        let session = self.session;
        let checker = session
            .options
            .behaviours
            .linearizability
            .get(name)
            .filter(|_| !session.scenario.known.is_empty())?;
        match linear::check(session, name, checker.verdict(self.client_history()?, &expectation.printed)) {
            Judged::NoAnswer(found) | Judged::Refused(found) => Some((*found).into()),
            Judged::NoEvidence(_) => None,
            Judged::Accepted => {
                Some(self.clients().examined_by(name, None)).filter(|it| matches!(it, Checked::Held(_)))
            }
        }
    }

    /// Runs a checker that can only accept or refuse. A built-in one has a `subject`.
    fn check_plain(&self, name: &str, subject: Option<history::Subject>, history: &History) -> Checked {
        let Some(checker) = self.session.options.behaviours.checker(name) else {
            let message = format!("there is no checker `{name}`");
            return Finding::new(Outcome::Internal, Subject::Unknown, message).into();
        };
        if matches!(subject, Some(history::Subject::Messages | history::Subject::NumberedMessages))
            && !self.session.shared.recorder.messages
        {
            let message = format!("`{name}` cannot be judged: a run with a load records no messages");
            return no_verdict(message).into();
        }

        if let Err(wrong) = checker(history) {
            let message = format!("the history violates `{name}`");
            return Finding { values: Some(wrong.clone()), ..failure(Kind::Violation(wrong), message) }
                .into();
        }
        subject.map_or(Checked::Held(Examined::Ran), |subject| {
            let if_none = format!("`{name}` had nothing to judge: {}", subject.absence());
            match subject.count_in(history) {
                // Correct files have this checker without a monitor, as a guard against notices that no process has asked for.
                0 if subject == history::Subject::Monitors => {
                    self.session.note(if_none);
                    Checked::Held(Examined::Ran)
                }
                count => Checked::counted(count, Examined::Events, &if_none),
            }
        })
    }

    /// What `answers-again` has examined. It accepts clients that have stopped asking, and does not read the built-in one.
    fn answers_after_faults(&self, run: &FinishedRun<'_>, expectation: &Expectation) -> Checked {
        let probes = self.session.results.lock().load_probes.clone();
        if let Some((load, Err(why))) = probes.iter().find(|(_, result)| result.is_err()) {
            let message = format!("the load `{load}` gets no accepted response once the faults have ended");
            let found = failure(Kind::UnansweredLoad(load.clone()), message);
            return Finding { values: Some(why.clone()), ..found }.into();
        }

        let clients = self.clients();
        let has_clients = clients.checkers().iter().any(|checker| *checker != LINEARIZABLE);
        if !has_clients && probes.is_empty() {
            // `explore` adds this check before it knows whether the file has clients.
            if expectation.id == swarm::ANSWERS_AGAIN {
                return Checked::Held(Examined::Ran);
            }
            return Checked::Vacuous(format!(
                "`{ANSWERS_AGAIN}` had nothing to judge: the file has no client of your own"
            ));
        }

        let since_ns = calm_since_ns(run).unwrap_or(u64::MAX);
        let if_none = format!(
            "`{ANSWERS_AGAIN}` had nothing to judge: no client got an answer after the faults, and none kept asking"
        );
        Checked::counted(
            clients.answers().filter(|it| it.begun_ns >= since_ns).count() + probes.len(),
            Examined::Answers,
            &if_none,
        )
    }

    fn finished_run<'h>(&'h self, history: &'h History) -> FinishedRun<'h> {
        let Session { scenario, faults, cluster, .. } = self.session;
        let faults = faults.records().into_iter().map(|(key, record)| {
            let pairs = rule_of(scenario, key, &record.fault.kind).map(|rule| rule.pairs);
            let mut applied = AppliedFault::new(record.fault, record.started, record.ended, pairs);
            applied.completed = faults.completed(key);
            applied
        });
        FinishedRun::new(history, scenario, faults.collect(), cluster.lost(), self.until)
    }

    /// `None` if it is too long.
    fn history(&self) -> Option<&History> {
        self.kept().whole()
    }

    /// `None` if even the operations of the clients are too many.
    fn client_history(&self) -> Option<ClientHistory<'_>> {
        self.kept().of_clients()
    }

    fn kept(&self) -> &KeptHistory {
        self.history.get_or_init(|| collect_history(self.session, self.until))
    }

    fn clients(&self) -> &Clients<'a> {
        self.clients.get_or_init(|| {
            let may_have_some = self.history.get().is_some() || self.has_clients();
            let until = self.session.results.lock().clients_stopped.unwrap_or(self.until);
            Clients::new(self.session, may_have_some.then(|| self.client_history()).flatten(), until)
        })
    }

    fn has_clients(&self) -> bool {
        implied::clients(&self.session.scenario, &self.session.options.behaviours).next().is_some()
    }

    /// Adds the evidence of the clients, faults, loads and steps to that of the checks.
    fn grounds(&self, checks: Vec<CheckEvidence>, snapshots: u64, mut gaps: Vec<Gap>) -> Grounds {
        if self.has_clients() && self.client_history().is_none() {
            let why =
                format!("the operations of the clients were neither judged nor counted: {OPERATIONS_KEPT}");
            gaps.push(Gap::no_evidence(Part::File(Subject::History), why));
        }
        let strikes = Strikes::new(self.session, self.clients());
        gaps.extend(strikes.gaps());
        let (faults, faults_left_out) = strikes.evidence();

        // One gap is enough for an expectation, and the first is the most basic.
        let mut seen = BTreeSet::new();
        gaps.retain(|gap| !matches!(gap.of, Part::Expectation(index) if !seen.insert(index)));

        let tolerated_steps = tolerated_steps(self.session);
        for ToleratedStep { index, verb, error, .. } in &tolerated_steps {
            let error = name_text(error.lines().next().unwrap_or_default());
            let text = format!("step {} (`{verb}`) has failed, which the file tolerates: {error}", index + 1);
            self.session.note(RemarkKind::ToleratedStep.saying(text));
        }

        let results = self.session.results.lock();
        let loads = self.session.scenario.loads.iter().enumerate();
        let unmeasured = loads.filter(|(_, load)| !results.loads.contains_key(&load.id));
        if !self.session.scenario.tolerates(Tolerance::FailedSteps) {
            gaps.extend(
                unmeasured.map(|(index, _)| Gap::no_evidence(Part::Load(index), "it has measured nothing")),
            );
        }

        let evidence = Evidence {
            checks,
            clients: self.clients().evidence(),
            faults,
            faults_left_out,
            answered_since_fault: strikes.answered_since_first(),
            replies: results.loads.iter().map(|(id, figures)| (id.clone(), figures.replies)).collect(),
            snapshots,
            steps: results.steps.iter().filter(|step| step.has_succeeded()).count() as u64,
            tolerated_steps,
            notes: Vec::new(),
        };
        Grounds { evidence, gaps }
    }
}

fn tolerated_steps(session: &Session) -> Vec<ToleratedStep> {
    if !session.scenario.tolerates(Tolerance::FailedSteps) {
        return Vec::new();
    }
    let results = session.results.lock();
    let steps = session.scenario.steps.iter().zip(&results.steps).enumerate();
    let failed = steps.filter_map(|(index, (step, state))| {
        let error = match state.outcome {
            StepOutcome::Failed => state.error.clone(),
            StepOutcome::Running => "the `timeout` of the run has ended the steps".to_owned(),
            _ => return None,
        };
        Some(ToleratedStep { index, id: step.id.clone(), line: step.line, verb: step.verb.to_owned(), error })
    });
    failed.collect()
}

/// `answered` is a share of the operations of clients, which only a check of linearizability has.
fn without_clients(checker: &str) -> Finding {
    no_verdict(format!("`{checker}` has no clients, so `answered` cannot be judged"))
}

/// One finding for each rule that is broken, with its first violation.
fn check_rules(rules: &Rules, run: &FinishedRun<'_>) -> Vec<Finding> {
    let mut violations = rules(run);
    let mut reported = BTreeSet::new();
    violations.retain(|violation| reported.insert(violation.rule.clone()));
    violations.into_iter().map(of_violation).collect()
}

/// The finding about a rule, without its expectation.
pub(super) fn of_violation(violation: Violation) -> Finding {
    let Violation { rule, details, is_unjudged, panic, .. } = violation;
    let found = if is_unjudged {
        no_verdict(format!("cannot judge {rule}"))
    } else {
        let message = format!("the history breaks a rule: {rule}");
        failure(panic.map_or(Kind::BrokenRule(rule), Kind::Panic), message)
    };
    Finding { values: Some(details), ..found }
}
