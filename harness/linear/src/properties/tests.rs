//! Sets, counters and banks: what each refuses, what it accepts, and when it has no evidence.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::jepsen::tests::report;
use crate::jepsen::{Log, Options, Value};
use crate::search_tests::{decided, in_turn, served};
use crate::*;

/// The report on operations that do not overlap, each given by its end, as in `ok add 1|ok read [1]`.
fn judged(ends: &str, options: &Options) -> String {
    let lines = ends.split('|').map(|end| {
        let (kind, rest) = end.split_once(' ').unwrap();
        format!("0 :invoke :{rest}|0 :{kind} :{rest}|")
    });
    report(&lines.collect::<String>(), options)
}

#[track_caller]
fn assert_reports(options: &Options, cases: &[(&str, &str)]) {
    for (ends, start) in cases {
        let text = judged(ends, options);
        assert!(text.starts_with(start), "{ends}: {text}");
    }
}

#[test]
fn a_set_names_each_wrong_element() {
    let expected = r#"lost elements: 1
  "a": added by process 0 (line 1 to line 2), and missing for process 0 (line 7 to line 8)
doubled elements: 1
  :b: read by process 0 (line 7 to line 8)
elements that were never written: 1
  4.0: read by process 0 (line 7 to line 8)
elements whose add failed: 1
  3: read by process 0 (line 7 to line 8), although the add by process 0 (line 5 to line 6) failed"#;
    assert_eq!(
        judged(r#"ok add "a"|ok add :b|fail add 3|ok read [:b :b :b 3 4.0]"#, &Options::default()),
        expected
    );

    assert_reports(
        &Options::default(),
        &[
            ("ok add 1|info add 2|info add 3|ok read []|ok read #{3 1}|ok add 4", "holds"),
            ("fail add 1|ok add 1|fail add 1|ok read [1]", "holds"),
            ("info add 1|ok read [1]|ok read []", "lost"),
            ("ok add 1|ok read nil", "lost"),
            ("info add 1|ok add 1|ok read [1 1]|ok read [1]", "doubled"),
            ("ok read [1]|ok add 1|ok read [1]", "elements that were never written"),
            ("ok read []|ok add 1|fail read nil", "the history proves nothing"),
            ("info add 1", "1 operation and no answer"),
        ],
    );
}

#[test]
fn the_full_report_of_a_set_lists_all_elements_and_the_short_one_counts_them() {
    let adds = (0..1_000).map(|it| (SetInput::Add(it), Some(Reply::Done)));
    let history = in_turn(adds.chain([(SetInput::Read, Some(Reply::Empty))]));
    let Verdict::Violation(violation) = Set::default().judge(&history) else { panic!("all is lost") };
    assert_eq!(format!("{violation:#}").lines().count(), 1_001);
    assert!(violation.to_string().ends_with("\n  and 995 more"));
    assert!(violation.timeline().contains("lost elements: 1000"));
}

#[test]
fn each_key_is_judged_by_itself() {
    assert_reports(
        &Options { independent: true, ..Options::default() },
        &[
            ("ok add [1 5]|ok add [2 6]|ok add [3 7]|ok read [2 [6]]", "holds"),
            (
                "ok add [1 5]|ok add [2 6]|ok read [1 []]|ok read [2 []]",
                "lost elements: 2\n  on the key 1, 5:",
            ),
            ("ok add [1 5]|ok read [2 5]", "reads that are too high"),
            ("ok add [1 5]|ok read [2 0]", "the history proves nothing"),
        ],
    );
}

#[test]
fn a_counter_stays_between_its_sure_and_its_possible_adds() {
    assert_reports(
        &Options::default(),
        &[
            ("ok add 5|info add 2|info add -1|ok read 4|ok read 7", "holds"),
            ("ok add 5|info add 2|info add -1|ok read 3", "reads that are too low"),
            ("ok add 5|fail add 2|ok read 7", "reads that are too high"),
            ("ok add 9223372036854775807|ok add 1|ok read -9223372036854775808", "reads that are too low"),
            ("ok read 0|ok add 1", "the history proves nothing"),
        ],
    );
    assert_reports(
        &Options { initial: Value::Integer(100), ..Options::default() },
        &[("ok add -5|ok read 95", "holds"), ("ok add -5|ok read 90", "reads that are too low")],
    );
}

#[test]
fn a_bank_keeps_its_total() {
    assert_reports(
        &Options::default(),
        &[
            ("ok read {1 5 2 5}|ok transfer nil|ok read {1 0 2 10}", "holds"),
            ("ok read {1 5 2 5}|ok transfer nil|ok read {1 0 2 5}", "wrong totals"),
            ("ok transfer nil|ok read {1 -1 2 11}", "negative balances"),
            ("ok transfer nil|ok read {1 0 2 5}", "the history proves nothing"),
            ("ok read {}|ok transfer nil|ok read {}", "the history proves nothing"),
            ("ok read {1 5}|fail transfer nil|ok read {1 5}", "the history proves nothing"),
        ],
    );
    let stated = Options { total: Some(10), overdraft: true, ..Options::default() };
    assert_reports(&stated, &[("ok read {1 -1 2 11}", "holds"), ("ok read nil", "wrong totals")]);
    let mixed = Options { isolation: Some(Isolation::Serializable), ..stated };
    assert_reports(&mixed, &[("ok txn []", "the model `list-append` has no accounts")]);
}

#[test]
fn correct_services_pass_despite_overlaps_and_timeouts_also_after_an_export() {
    fn passes<P: Property<Input: Serialize, Output: Serialize>>(
        property: &P,
        history: &History<P::Input, P::Output>,
    ) {
        assert_eq!(decided(&property.judge(history)), Some(true));
        assert_eq!(report(&Log::of(property, history).unwrap().to_string(), &Options::default()), "holds");
    }

    for seed in 0..10 {
        let generate =
            |it: &mut fastrand::Rng| if it.bool() { SetInput::Read } else { SetInput::Add(it.u64(..)) };
        let history = served(seed, 8, 100, 0.2, Vec::new(), generate, |set, input| {
            let SetInput::Add(element) = input else { return Reply::Value(set.clone()) };
            set.push(*element);
            Reply::Done
        });
        passes(&Set::default(), &history);

        let generate = |it: &mut fastrand::Rng| {
            if it.bool() { CounterInput::Read } else { CounterInput::Add(it.i64(-9..9)) }
        };
        let history = served(seed, 8, 100, 0.05, 0, generate, |sum, input| {
            let CounterInput::Add(amount) = input else { return Reply::Value(*sum) };
            *sum += amount;
            Reply::Done
        });
        passes(&Counter::default(), &history);
    }

    let read = |first| (BankInput::Read, Some(Reply::Value(BTreeMap::from([(1, first), (2, 9 - first)]))));
    let transfer = (BankInput::Transfer { from: 1, to: 2, amount: 3 }, Some(Reply::Done));
    passes(&Bank::new(9), &in_turn([read(9), transfer, read(6)]));
}

#[test]
fn a_counter_whose_read_is_a_fraction_is_not_taken_for_a_set() {
    let text = judged("ok add 1|ok read 1.0", &Options::default());
    assert_eq!(text, "an amount must be an integer of 64 bits");
}

#[test]
fn the_value_of_an_operation_is_not_taken_for_its_error() {
    let text = judged("fail write 157", &Options::default());
    assert!(text.ends_with("the last error: the client gave no `error`"), "{text}");
}
