//! `[[expect]]` and `[[snapshot]]`.

use super::choice::Choice;
use super::fields::Fields;
use super::program::{EXPECTED_WITHIN, expected_command};
use super::schema;
use crate::model::{
    BuiltInModel, Expectation, IsolationLevel, JEPSEN, NO_PANIC, PrintedModel, Rule, Snapshot, Tolerance,
};

/// The checkers of recorded histories that every build has.
const CHECKERS: [&str; 9] = [
    "order",
    "delivery",
    "down-once",
    "names",
    "linearizable",
    NO_PANIC,
    "finished",
    "answers-again",
    JEPSEN,
];

/// When a condition must hold.
const RULES: &[Choice<Rule>] = &[
    Choice::keys("always", "The condition holds in every observation.", |f, key| {
        Rule::Always(f.condition(key).required())
    }),
    Choice::keys("never", "The condition holds in no observation.", |f, key| {
        Rule::Never(f.condition(key).required())
    }),
    Choice::keys("eventually", "The condition holds from some observation on, until the end.", |f, key| {
        Rule::Eventually {
            condition: f.condition(key).required(),
            within: f
                .duration("within")
                .about(format_args!(
                    "For `eventually`, how soon after `since` the condition must begin to hold for good. \
                     For `run`, how long the command may take, which is {EXPECTED_WITHIN:?} by default."
                ))
                .optional(),
        }
    }),
    Choice::keys("sometimes", "The condition holds in at least one observation.", |f, key| {
        Rule::Sometimes(f.condition(key).required())
    }),
    Choice::keys(
        "finally",
        "The condition holds at the end of the run, or at the point `after`.",
        |f, key| Rule::Finally {
            condition: f.condition(key).required(),
            after: f.point("after").about("For `finally`, when the condition is evaluated.").optional(),
        },
    ),
    Choice::keys(
        "history",
        "This checker accepts the recorded history of the run. It is built in, or the suite registers it.",
        |f, key| {
            let known = CHECKERS.into_iter().chain(f.context.vocabulary.checkers.iter().map(String::as_str));
            let schema = &|| schema::open_words(CHECKERS.into_iter());
            let checker = f.value(key, "order", schema, |given| given.known("checker", known));
            Rule::History(checker.required())
        },
    ),
    Choice::keys("run", "This command succeeds after the calm phase.", expected_command),
];

/// Reads an `[[expect]]` table.
pub(super) fn expectation(f: &Fields<'_>) -> Expectation {
    let (kind, rule) = f.one_of("rule", RULES);
    let moment = match rule {
        Rule::Finally { after: None, .. } => {
            Some("`finally` is judged at the end of the run, or `after` a point")
        }
        Rule::Finally { .. } => Some("`finally` is judged once, `after` its point"),
        Rule::History(_) => Some("a checker reads the history of the whole run"),
        Rule::Command { .. } => Some("a command runs once, after the calm phase"),
        _ => None,
    };
    if let Some(why) = moment {
        f.ignores("since", why);
        f.ignores("until", why);
    }
    if matches!(rule, Rule::Sometimes(_)) {
        f.ignores("despite", "added faults can always keep a `sometimes` from being met");
    }
    if !matches!(rule, Rule::History(_)) {
        f.ignores("answered", "only the clients of a `history` have operations");
    }
    if !matches!(&rule, Rule::History(checker) if checker == NO_PANIC) {
        f.ignores("except", "it lists the panics that the checker `no-panic` accepts");
    }

    Expectation {
        id: f.text("id", "converges").about("Its name in reports, and as a point.").required(),
        line: Some(f.line()),
        since: f
            .point("since")
            .about("When a rule over time begins to apply. By default, that is the start of the first step.")
            .optional(),
        until: f
            .point("until")
            .about("When a rule over time stops applying. By default, that is the end of the run.")
            .optional(),
        despite: f
            .words("despite")
            .about(
                "`explore` judges the expectation only in runs whose added faults are all among these. With \
                 `[]`, it does so only without added faults. `no-panic` is judged in every run.",
            )
            .optional(),
        answered: f
            .share("answered")
            .about(
                "For a checker of clients, the least share of operations that must get an answer, also \
                 under the file's faults. `\"0%\"` turns off all checks that clients get answers.",
            )
            .optional(),
        except: f
            .texts("except", "out of paper")
            .about(
                "For `no-panic`, how the messages of intended panics begin. Any number in such a text \
                 matches any other number.",
            )
            .or_default(),
        printed: printed_model(f, &rule),
        tolerate: f.tolerances(&[Tolerance::MissingEvidence]),
        kind,
        rule,
    }
}

/// Reads the keys of the checker `jepsen`. One that would be ignored is an error: the run would check less than the file says.
fn printed_model(f: &Fields<'_>, rule: &Rule) -> PrintedModel {
    use BuiltInModel::{Bank, Counter, KeyValue, ListAppend, Lock, Queue, Register, Set};

    let printed = PrintedModel {
        model: f
            .word("model")
            .about(
                "For `jepsen`, what the operations act on. By default, that follows from the other keys or \
                 from the operations.",
            )
            .optional(),
        initial: f
            .json("initial", "0")
            .about(
                "For `jepsen`, what a register or a counter holds at first. By default, a register is empty \
                 and a counter is 0.",
            )
            .or_default(),
        independent: f
            .flag("independent")
            .about("For `jepsen`, whether each value is a pair of a key and a value.")
            .or_default(),
        isolation: f
            .word("isolation")
            .about(
                "For `jepsen`, the isolation that transactions must have. The default is \
                 `strict-serializable`, or `serializable` with `stale_reads`.",
            )
            .optional(),
        stale_reads: f
            .flag("stale_reads")
            .about("For `jepsen`, whether transactions may read from a replica that lags.")
            .or_default(),
        total: f
            .integer("total", 0..=i64::MAX as u64)
            .about("For `jepsen`, the sum of a bank's balances. By default, the first read decides it.")
            .map(|total| total as i64)
            .optional(),
        overdraft: f
            .flag("overdraft")
            .about("For `jepsen`, whether a bank's balances may be negative.")
            .or_default(),
    };

    if printed.stale_reads && printed.isolation == Some(IsolationLevel::StrictSerializable) {
        f.report("stale_reads", "`strict-serializable` forbids stale reads", "remove one of the two keys");
    }

    // The models that each key leaves possible.
    let keys: [(&str, &[BuiltInModel]); 7] = [
        ("model", printed.model.as_slice()),
        ("isolation", &[ListAppend]),
        ("stale_reads", &[ListAppend]),
        ("total", &[Bank]),
        ("overdraft", &[Bank]),
        ("initial", if printed.initial.is_i64() { &[Register, Counter] } else { &[Register] }),
        ("independent", &[Register, KeyValue, Queue, Lock, Set, Counter, Bank]),
    ];
    let mut first = None;
    for (key, models) in keys.into_iter().filter(|(key, models)| f.has(key) && !models.is_empty()) {
        let (first_key, possible) = *first.get_or_insert((key, models));
        if !matches!(rule, Rule::History(checker) if checker == JEPSEN) {
            let help = "remove it; a client in Rust gets its model from `add_client`";
            f.report(key, format!("`{key}` is only for `history = \"{JEPSEN}\"`"), help);
        } else if !models.iter().any(|model| possible.contains(model)) {
            let names: Vec<&str> = models.iter().map(|model| model.name()).collect();
            let help = format!("it is for `{}`; remove one of the two keys", names.join("`, `"));
            f.report(key, format!("this `{key}` does not go with this `{first_key}`"), help.as_str());
        }
    }
    printed
}

/// Reads a `[[snapshot]]` table.
pub(super) fn snapshot(f: &Fields<'_>) -> Snapshot {
    Snapshot {
        id: f.text("id", "registry").about("The name of the snapshot.").required(),
        after: f.point("after").about("When the snapshot is taken.").required(),
        view: f
            .word("view")
            .about(
                "What it shows of each node: the global names with their owners, the members, or the labels \
                 and local names of the processes.",
            )
            .required(),
    }
}
