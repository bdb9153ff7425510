//! `[[expect]]` and `[[snapshot]]`.

use super::choice::Choice;
use super::fields::Fields;
use super::program::expected_command;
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
    Choice::keys("always", "In every observation.", |f, key| Rule::Always(f.condition(key).required())),
    Choice::keys("never", "In no observation.", |f, key| Rule::Never(f.condition(key).required())),
    Choice::keys("eventually", "From some observation on.", |f, key| Rule::Eventually {
        condition: f.condition(key).required(),
        within: f.duration("within").optional(),
    }),
    Choice::keys("sometimes", "In at least one observation.", |f, key| {
        Rule::Sometimes(f.condition(key).required())
    }),
    Choice::keys("finally", "At the end, or after a point.", |f, key| Rule::Finally {
        condition: f.condition(key).required(),
        after: f.point("after").optional(),
    }),
    Choice::keys("history", "A checker that accepts the recorded history.", |f, key| {
        let known = CHECKERS.into_iter().chain(f.context.vocabulary.checkers.iter().map(String::as_str));
        let checker = f.value(key, "order", &schema::text, |given| given.known("checker", known));
        Rule::History(checker.required())
    }),
    Choice::keys("run", "A command that succeeds after the calm phase.", expected_command),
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
        id: f.text("id", "converges").required(),
        line: Some(f.line()),
        since: f.point("since").optional(),
        until: f.point("until").optional(),
        despite: f.words("despite").about("The added faults under which `explore` judges it.").optional(),
        answered: f
            .share("answered")
            .about("The least share of the clients' operations with an answer.")
            .optional(),
        except: f
            .texts("except", "out of paper")
            .about("How the messages of intended panics begin.")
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
        model: f.word("model").about("What the operations that programs print act on.").optional(),
        initial: f.json("initial", "0").about("What a register or a counter holds at first.").or_default(),
        independent: f.flag("independent").about("Each value is a pair of a key and a value.").or_default(),
        isolation: f.word("isolation").about("The isolation that transactions must have.").optional(),
        stale_reads: f
            .flag("stale_reads")
            .about("Transactions may read from a replica that lags.")
            .or_default(),
        total: f
            .integer("total", 0..=i64::MAX as u64)
            .about("The sum of a bank's balances.")
            .map(|total| total as i64)
            .optional(),
        overdraft: f.flag("overdraft").about("A bank's balances may be negative.").or_default(),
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
        id: f.text("id", "registry").required(),
        after: f.point("after").required(),
        view: f.word("view").required(),
    }
}
