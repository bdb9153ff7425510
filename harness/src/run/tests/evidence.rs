//! A run passes only with evidence, and only if its service keeps answering.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use regatta_linear::{Register, RegisterInput, Reply, from_fn};
use regatta_node::behaviour::{Behaviours, Client, Failure};
use regatta_scenario::document::Outcome;
use regatta_scenario::document::evidence::{CheckResult, Examined};
use regatta_scenario::random::Random;
use regatta_scenario::{World, load_str};
use serde::{Deserialize, Serialize};

use crate::run::{RunOptions, RunReport, Skip, run};

const SLEEP: &str = "{ sleep = '1s' }";
const JUDGED: &str = "expect = [{ id = 'it', history = 'user' }]";

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Account {
    Deposit,
    Balance,
}

/// A correct register. It refuses the kind `args.refuses`, and with `args.hangs` it answers nothing.
/// After a restart, it refuses the kind `args.loses`. It gives only `args.answers` answers, or one in `args.answers_one_in`.
async fn perform(client: Client, input: RegisterInput<u64>) -> Result<Reply<u64>, Failure> {
    if client.setup.number("hangs", 0) > 0 {
        std::future::pending::<()>().await;
    }
    let earlier = client.setup.shared::<AtomicU64>().fetch_add(1, Relaxed);
    if earlier >= client.setup.number("answers", u64::MAX) && client.setup.number("then_hangs", 0) > 0 {
        std::future::pending::<()>().await;
    }
    if earlier >= client.setup.number("answers", u64::MAX)
        || !earlier.is_multiple_of(client.setup.number("answers_one_in", 1))
    {
        return Err(Failure::NoEffect("503".to_owned()));
    }

    let value = client.setup.shared::<Mutex<Option<u64>>>();
    let is_write = matches!(input, RegisterInput::Write(_));
    if client.setup.starts_before() > 0
        && client.setup.text("loses") == Some(if is_write { "write" } else { "read" })
    {
        return Err(Failure::NoEffect("503".to_owned()));
    }
    match (input, client.setup.text("refuses")) {
        (RegisterInput::Write(new), None | Some("read")) => {
            *value.lock() = Some(new).filter(|_| client.setup.number("forgets", 0) == 0);
            Ok(Reply::Done)
        }
        (RegisterInput::Read, None | Some("write")) => Ok(Reply::from(*value.lock())),
        _ => Err(Failure::NoEffect("404".to_owned())),
    }
}

fn played(text: &str) -> RunReport {
    let draw = |random: &mut Random| {
        if random.happens(0.5) { RegisterInput::Read } else { RegisterInput::Write(random.below(9)) }
    };
    let mut behaviours = Behaviours::default();
    behaviours.add_client("user", Register::default(), draw, perform);
    behaviours.add_client("writer", Register::default(), |_| RegisterInput::Write(1), perform);
    let same =
        |random: &mut Random| if random.happens(0.5) { RegisterInput::Read } else { RegisterInput::Write(1) };
    behaviours.add_client("repeater", Register::default(), same, perform);
    behaviours.add_workload("reporter", async |client, _| {
        client.setup.report_state("leader", true);
        client.setup.report_state("broken", false);
        Ok(())
    });
    behaviours.add_client(
        "taker",
        from_fn((), |(), input: &String| u64::from(input == "size")),
        |random| if random.happens(0.5) { "size" } else { "dequeue" }.to_owned(),
        async |client, input| match input.as_str() {
            "dequeue" if client.setup.starts_before() > 0 => Err(Failure::NoEffect("empty".to_owned())),
            kind => Ok(u64::from(kind == "size")),
        },
    );
    behaviours.add_workload("visitor", async |_, _| Ok(()));
    behaviours.add_client(
        "saver",
        from_fn((), |(), input: &Account| (*input == Account::Balance).then_some(0)),
        |random| if random.happens(0.5) { Account::Deposit } else { Account::Balance },
        async |client, input| match (input, client.setup.text("refuses")) {
            (Account::Deposit, _) => Ok(None),
            (Account::Balance, None) => Ok(Some(0)),
            (Account::Balance, Some(_)) => Err(Failure::NoEffect("404".to_owned())),
        },
    );

    let spare = if text.contains("'spare'") { "{ name = 'spare', cluster = false }" } else { "" };
    let text = format!("about = 'x'\ntimeout = '60s'\nnode = [{{ name = 'n', count = 2 }}, {spare}]\n{text}");
    let mut cells =
        load_str("x.toml", &text, &behaviours.vocabulary()).unwrap_or_else(|wrong| panic!("{wrong}"));
    run(Arc::new(cells.swap_remove(0)), World::Sim, &RunOptions { behaviours, ..RunOptions::default() })
}

/// A file with the clients `c1`, `c2` and so on, which have these arguments.
fn clients(args: &[&str], steps: &str, rest: &str) -> String {
    let client = |(args, number)| {
        format!("{{ on = 'n1', behaviour = 'user', label = 'c{number}', args = {{ {args} }} }}")
    };
    let all: Vec<String> = args.iter().zip(1..).map(client).collect();
    format!("process = [{}]\nstep = [{steps}]\n{rest}", all.join(", "))
}

#[track_caller]
fn is_clean(text: &str) -> RunReport {
    let report = played(text);
    assert!(
        report.outcome == Outcome::Pass && report.notes.is_empty(),
        "{:#?} {:#?}",
        report.findings,
        report.notes
    );
    report
}

/// The run passes, and its evidence has a note with these words.
#[track_caller]
fn notes(text: &str, words: &str) -> RunReport {
    let report = played(text);
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
    assert!(report.notes.iter().any(|note| note.text.contains(words)), "{:#?}", report.notes);
    report
}

/// The first finding has this outcome and all these words.
#[track_caller]
fn ends(text: &str, outcome: Outcome, words: &[&str]) {
    let report = played(text);
    assert_eq!(report.outcome, outcome, "{:#?} {:#?}", report.findings, report.notes);
    let message = &report.findings[0].message;
    assert!(words.iter().all(|words| message.contains(words)), "{message}");
}

/// The run is invalid for this reason, and the word that it names for `tolerate` turns that into a note.
#[track_caller]
fn has_gap(text: &str, words: &str, tolerance: &str) -> RunReport {
    ends(text, Outcome::Invalid, &[words, &format!("`tolerate = [\"{tolerance}\"]`")]);
    notes(&format!("tolerate = ['{tolerance}']\n{text}"), words)
}

#[track_caller]
fn lacks_evidence(text: &str, words: &str) {
    has_gap(text, words, "missing-evidence");
}

#[track_caller]
fn has_idle_fault(text: &str, words: &str) -> RunReport {
    has_gap(text, words, "idle-faults")
}

#[test]
fn a_report_does_not_pass_without_the_result_of_each_check() {
    let passed = is_clean(&clients(&[""], SLEEP, JUDGED));
    let fresh = RunReport::new(passed.scenario.clone(), World::Sim, 1);
    let mut partial = passed;
    partial.evidence.as_mut().expect("it has passed").checks.clear();

    for mut report in [fresh, partial] {
        report.judge();
        assert_eq!(report.outcome, Outcome::Internal);
    }
}

#[test]
fn the_evidence_counts_operations_by_client_and_by_fault() {
    let steps = "{ sleep = '1s' }, { fault = { crash = 'n2', hold = '1s' } }, { sleep = '3s' }";
    let report = is_clean(&clients(&["count = 60", "count = 4"], steps, JUDGED));

    let evidence = report.result.evidence.expect("it has passed");
    assert!(
        matches!(evidence.checks[0].result, CheckResult::Held(Examined::Answers(count)) if count.get() == 64)
    );
    let kinds = &evidence.clients[0].operations;
    assert_eq!(kinds["read"].answered + kinds["write"].answered, 60);

    let fault = &evidence.faults[0];
    assert_eq!(fault.nodes, ["n2"]);
    assert!(
        (15..25).contains(&fault.operations_during["c1"]) && fault.operations_during["c2"] == 0,
        "{fault:?}"
    );
    assert_eq!(evidence.answered_since_fault, fault.operations_during["c1"] + fault.operations_after);

    // A client cannot work while its own node is down.
    is_clean(&clients(&[""], &steps.replace("n2", "n1"), JUDGED));
}

#[test]
fn a_history_of_acknowledgements_is_invalid_with_any_model() {
    let refused = clients(&["refuses = 'read'"], SLEEP, JUDGED);
    lacks_evidence(&refused, "no `read` was answered");
    lacks_evidence(&refused.replace("user", "saver"), "no `balance` was answered");

    let plain = clients(&[""], SLEEP, JUDGED);
    lacks_evidence(&plain.replace("user", "writer"), "no read was answered");
    is_clean(&plain.replace("user", "saver"));
    is_clean(&plain.replace("user", "visitor"));
}

#[test]
fn with_added_faults_a_check_without_evidence_is_skipped() {
    let rest = format!("tolerate = ['failed-steps', 'idle-faults']\n{JUDGED}");
    let steps = "{ id = 'never', await = 'nodes.size() == 3', within = '1s' }";
    let report = notes(&clients(&["refuses = 'read'"], steps, &rest), "step 1 (`await`) has failed");
    assert!(matches!(report.skipped(&report.scenario.expectations[0]), Some((Skip::NoSubject, _))));
    assert_eq!(
        report.result.evidence.expect("it has passed").tolerated_steps[0].id.as_deref(),
        Some("never")
    );
}

#[test]
fn a_client_without_an_operation_is_invalid_unless_its_node_is_down() {
    let args = ["", "every_ms = 60000"];
    lacks_evidence(&clients(&args, SLEEP, JUDGED), "`c2` began no operation");
    let killed = clients(&args, "{ sleep = '1s' }, { stop = { node = 'n1' } }", JUDGED);
    is_clean(&killed);
}

#[test]
fn an_operation_that_hangs_fails_the_run_or_leaves_it_undecided() {
    let args = ["", "hangs = 1, timeout_ms = 99000"];
    let long = clients(&args, "{ sleep = '11s' }", JUDGED);
    ends(&long, Outcome::Fail, &["the service hangs: a `", "of `c2`", "`answered = \"0%\"`"]);
    is_clean(&long.replace("'user' }]", "'user', answered = '0%' }]"));
    lacks_evidence(&clients(&args, "{ sleep = '2s' }", JUDGED), "the service may hang");
}

#[test]
fn a_service_that_stops_answering_fails_although_no_expectation_asks() {
    let file = |args| clients(&[args], "{ sleep = '8s' }", "");
    let opt_out = "`history = \"user\"` and `answered = \"0%\"`";
    ends(&file("answers = 100"), Outcome::Fail, &["has stopped answering: no operation", "503", opt_out]);
    ends(&file("answers = 10, then_hangs = 1"), Outcome::Fail, &["has stopped answering"]);
}

#[test]
fn a_client_needs_answers_to_half_of_its_operations_unless_a_fault_is_in_force() {
    let file = |every: u64, steps: &str| clients(&[&format!("answers_one_in = {every}")], steps, JUDGED);
    let calm = "{ sleep = '5s' }";
    ends(&file(3, calm), Outcome::Fail, &["operations of `c1` were answered while no fault was in force"]);
    is_clean(&file(3, calm).replace("'user' }]", "'user', answered = '30%' }]"));
    is_clean(&file(2, calm));

    let fault = "{ fault = { pause = 'n2', hold = '1s' } }";
    is_clean(&file(3, &format!("{fault}, {{ sleep = '10s' }}")));
    ends(&file(3, &format!("{fault}, {{ sleep = '13s' }}")), Outcome::Fail, &["while no fault was in force"]);
}

#[test]
fn the_model_of_a_client_is_judged_unless_the_file_tolerates_wrong_answers() {
    let file = clients(&["forgets = 1"], SLEEP, "");
    ends(&file, Outcome::Fail, &["the history violates `user`", "`tolerate = [\"wrong-answers\"]`"]);
    is_clean(&format!("tolerate = ['wrong-answers']\n{file}"));

    let evidence = is_clean(&clients(&[""], SLEEP, "")).result.evidence.expect("it has passed");
    let implied = Vec::from_iter(evidence.checks.iter().filter(|it| it.is_implied).map(|it| &*it.id));
    assert_eq!(implied, ["no panic", "model of user"]);
}

#[test]
fn a_table_tolerates_only_its_own_gap() {
    let vacuous = "always = 'nodes.filter(n, !n.running).all(n, n.ready)'";
    let file = |other| {
        format!(
            "step = [{SLEEP}]\nexpect = [{{ id = 'a', {vacuous}, tolerate = ['missing-evidence'] }}, {other}]"
        )
    };
    notes(&file(String::new()), "expectation `a`: it could not have failed");
    ends(&file(format!("{{ id = 'b', {vacuous} }}")), Outcome::Invalid, &["give this expectation `tolerate"]);

    let idle = "{ fault = { isolate = 'n2', hold = '1us' }, tolerate = ['idle-faults'] }";
    notes(&format!("step = [{idle}]"), "the fault `isolate` of step 1 did nothing");
    ends(
        &format!("step = [{idle}, {{ fault = {{ isolate = 'n1' }} }}]"),
        Outcome::Invalid,
        &["of step 2", "give this step"],
    );
}

#[test]
fn the_timeouts_of_the_built_in_client_count_against_answered() {
    let text = "process = [{ on = 'n1', behaviour = 'register' }, { on = 'n1', behaviour = 'client', args = { to = 'register' } }]
        step = [{ sleep = '1s' }, STEP { sleep = '5s' }]
        expect = [{ id = 'it', history = 'linearizable', answered = '100%' }]";
    is_clean(&text.replace("STEP", ""));
    let report = played(&text.replace("STEP", "{ pause = { process = 'register' } },"));
    assert!(
        report.failure().is_some_and(|it| it.message.contains("`answered` is 1")),
        "{:#?}",
        report.findings
    );
}

#[test]
fn a_history_that_could_not_show_a_mistake_is_invalid() {
    lacks_evidence(&clients(&["refuses = 'write'"], SLEEP, JUDGED), "no `write` was answered");
    lacks_evidence(&clients(&["", "refuses = 'all'"], SLEEP, JUDGED), "`c2` got no answer");
    let unwritten = clients(&["refuses = 'write'"], SLEEP, &JUDGED.replace(" }", ", answered = '0%' }"));
    lacks_evidence(&unwritten, "has returned a value that was written");
    is_clean(&clients(&[""], SLEEP, "").replace("user", "visitor"));

    let restart = "{ sleep = '1s' }, { restart = { node = 'n2' } }, { sleep = '1s' }";
    lacks_evidence(
        &clients(&["count = 9"], restart, JUDGED),
        "no read of `user` was answered once the fault `restart`",
    );
    is_clean(&clients(&[""], restart, JUDGED));
}

#[test]
fn recovery_is_not_shown_by_clients_that_have_stopped() {
    let steps = "{ sleep = '1s' }, { fault = { crash = 'n2', hold = '1s' } }, { sleep = '2s' }";
    let again = "expect = [{ id = 'it', history = 'answers-again' }]";
    lacks_evidence(&clients(&["count = 5"], steps, again), "no client got an answer after the faults");
    is_clean(&clients(&[""], steps, again).replace("user", "visitor"));
}

#[test]
fn a_condition_that_holds_over_nothing_is_invalid() {
    let file = |rule: &str| {
        format!("step = [{{ id = 'last', sleep = '100ms' }}]\nexpect = [{{ id = 'it', {rule} }}]")
    };
    for (rule, words) in [
        ("always = 'nodes.filter(n, !n.running).all(n, n.ready)'", "`nodes.filter(n, !n.running)` was empty"),
        ("finally = 'nodes.all(n, n.names.all(name, name.size() > 9))'", "`n.names` was empty"),
        ("eventually = 'nodes.filter(n, !n.running).size() <= 1'", "was empty"),
        ("always = 'nodes.size() != 3 || nodes[0].ready'", "`nodes[0].ready` was never evaluated"),
        ("never = \"nodes.exists(n, 'stuck' in n.states)\"", "no node has reported a state"),
        ("always = 'nodes[0].running', since = 'last'", "the run ends as soon as it applies"),
    ] {
        lacks_evidence(&file(rule), words);
    }
    lacks_evidence(
        "step = [{ await = 'nodes.filter(n, !n.running).all(n, n.ready)' }]",
        "it could not have waited",
    );

    is_clean(&file("always = 'nodes.filter(n, n.running).all(n, n.nodes_down == 0)'"));
    is_clean(&file("always = 'nodes.filter(n, !n.running).size() == 0'"));
}

#[test]
fn a_written_fault_must_reach_something_and_a_random_one_may_miss() {
    has_idle_fault("step = [{ fault = { isolate = 'n2' } }]", "the fault `isolate` of step 1 did nothing");

    let nemesis = |other: &str| {
        format!(
            "step = [{{ sleep = '2s' }}]\nnemesis = [{{ every = {{ mean = '200ms' }}, faults = [{{ pause = 'n2', hold = '1ms' }}, {other}] }}]"
        )
    };
    notes(&nemesis("{ crash = { in_state = 'leader' } }"), "none reports the state `leader`");
    is_clean(&nemesis(""));
}

#[test]
fn a_fault_of_a_certificate_that_ends_before_its_node_is_disconnected_is_idle() {
    let file = |steps: &str| format!("step = [{{ await = 'nodes[0].connections.size() > 0' }}, {steps}]");
    let too_short = "it ended while `n2` was still connected to `n1`; let it last at least 5 s";
    has_idle_fault(&file("{ fault = { expire = 'n2', hold = '1s' } }, { sleep = '6s' }"), too_short);
    has_idle_fault(&file("{ fault = { expire = 'n2' } }, { sleep = '1s' }"), too_short);
    has_idle_fault(
        &file("{ fault = { expire = 'n2' } }, { rotate = { node = 'n2' } }, { sleep = '6s' }"),
        too_short,
    );

    let revoke = "{ fault = { revoke = 'n2', hold = '5s' } }, { sleep = '6s' }";
    has_idle_fault(
        &file(&format!("{{ fault = {{ clock = 'n1', offset = '-1h' }} }}, {revoke}")),
        "whose clock was wrong",
    );
    has_idle_fault(&file(&format!("{{ pause = {{ node = 'n1' }} }}, {revoke}")), "which was paused");

    is_clean(&file(revoke));
    is_clean(&file("{ fault = { expire = 'n2', hold = '5s' } }, { sleep = '6s' }"));
}

#[test]
fn a_step_that_needs_a_valid_certificate_fails_instead_of_passing_without_effect() {
    let fails = |steps: &str, words: &str| {
        let report = played(&format!("step = [{steps}]"));
        assert_eq!(report.outcome, Outcome::Fail);
        assert!(report.findings[0].message.contains(words), "{:#?}", report.findings);
    };
    fails(
        "{ fault = { clock = 'n1', offset = '-1h' } }, { rotate = { node = 'n1' } }",
        "node `n1` refuses its new identity",
    );
    fails(
        "{ fault = { expire = 'n2' } }, { sleep = '6s' }, { restart = { node = 'n2' } }",
        "node `n2` did not start: the certificate was valid until",
    );
}

#[test]
fn each_kind_of_operation_must_recover_unless_it_may_be_refused() {
    let steps = "{ sleep = '1s' }, { restart = { node = 'n1' } }, { sleep = '2s' }";
    for kind in ["read", "write"] {
        let file = clients(&[&format!("loses = '{kind}'")], steps, JUDGED);
        let unanswered = format!("no `{kind}` was answered in");
        let hasty = format!("calm = '1s'\n{file}");
        lacks_evidence(&hasty, &format!("has not shown that the service recovers: {unanswered}"));
        for keys in ["", "calm = '20s'\nsettled_for = '1s'"] {
            ends(&format!("{keys}\n{file}"), Outcome::Fail, &["does not recover", &unanswered]);
        }
    }
    is_clean(&clients(&[""], steps, JUDGED));
    is_clean(&clients(&[""], steps, JUDGED).replace("user", "taker"));
}

#[test]
fn a_state_that_no_node_enters_is_a_gap_unless_it_is_known_and_forbidden() {
    let file = |never: &str| {
        clients(&[""], SLEEP, &format!("expect = [{{ id = 'it', never = \"{never}\" }}]"))
            .replace("user", "reporter")
    };
    let both = "'leader' in nodes[0].states && ('leader' in nodes[0 + 1].states)";
    is_clean(&file(both));
    is_clean(&file("nodes.exists(n, 'broken' in n.states)"));
    is_clean(&file("nodes.filter(n, 'broken' in n.states).size() > 0"));
    lacks_evidence(&file(&both.replace("leader", "broken")), "no node has entered `broken`");
    lacks_evidence(
        &file("nodes.exists(n, 'Broken' in n.states)"),
        "entered `Broken`; the states seen are `leader`",
    );
}

#[test]
fn each_listed_strike_is_judged_alone() {
    let file = |args: &str, at: &str| {
        let strike = |at: &str| format!("{{ at = '{at}', crash = 'n2', hold = '1ms' }}");
        let rest = format!("nemesis = [{{ strikes = [{}, {}] }}]\n{JUDGED}", strike("500ms"), strike(at));
        clients(&[args], "{ sleep = '3s' }", &rest)
    };
    // These crashes are too short to meet an operation.
    is_clean(&file("", "2s"));
    lacks_evidence(&file("count = 20", "2s"), "was answered once the fault `crash` of the nemesis at 2.");
    has_idle_fault(&file("", "9s"), "only 1 of the 2 `strikes`");
}

#[test]
fn a_crash_with_nothing_to_lose_is_a_gap() {
    let early = "{ kill = { node = 'n2' } }, { sleep = '1s' }";
    lacks_evidence(&clients(&[""], early, JUDGED), "no write of `user` was confirmed before a crash");

    let steps = "{ sleep = '1s' }, { fault = { crash = 'spare', hold = '100ms' } }, { sleep = '1s' }";
    let file = clients(&[""], steps, JUDGED);
    assert!(has_idle_fault(&file, "no process or load runs on `spare`").effective_faults().is_empty());
    assert_eq!(is_clean(&file.replace("n1", "spare")).effective_faults()["crash"], 1);
}

#[test]
fn a_stop_is_judged_like_a_restart_unless_the_node_stays_down() {
    let stop = "{ sleep = '1s' }, { stop = { node = 'n2' } }";
    let again = format!("{stop}, {{ start = {{ node = 'n2' }} }}, {SLEEP}");
    lacks_evidence(
        &clients(&["count = 9"], &again, JUDGED),
        "no read of `user` was answered once the fault `stop`",
    );
    is_clean(&clients(&[""], &again, JUDGED));
    is_clean(&clients(&["count = 9"], stop, JUDGED));
}

#[test]
fn writes_of_one_value_are_a_gap() {
    lacks_evidence(
        &clients(&[""], "{ sleep = '2s' }", JUDGED).replace("user", "repeater"),
        "have the same value",
    );
}
