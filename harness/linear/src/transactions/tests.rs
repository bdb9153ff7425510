//! Each anomaly has its name and its levels, and is explained by a shortest cycle.

use crate::Isolation::{ReadCommitted, Serializable, SnapshotIsolation, StrictSerializable};
use crate::jepsen::Options;
use crate::jepsen::tests::report;
use crate::search_tests::in_turn;
use crate::*;

/// By the definition of the level alone, under which only the strongest level knows that the transactions do not overlap.
pub(super) fn judged(transactions: &str, level: Isolation) -> String {
    let stale_reads = level != StrictSerializable;
    report(&lines(transactions), &Options { isolation: Some(level), stale_reads, ..Options::default() })
}

/// The log of transactions that do not overlap. Each is its steps, behind `!` if it fails or `?` if it has no answer.
pub(super) fn lines(transactions: &str) -> String {
    let lines = transactions.split('|').map(|steps| {
        let (kind, steps) = match steps.split_at(1) {
            ("!", steps) => ("fail", steps),
            ("?", steps) => ("info", steps),
            _ => ("ok", steps),
        };
        let steps = steps.replace("[a ", "[:append ").replace("[r ", "[:r ");
        format!("0 :invoke :txn [{steps}]|0 :{kind} :txn [{steps}]|")
    });
    lines.collect()
}

#[test]
fn each_anomaly_is_named_from_the_weakest_level_on_that_forbids_it() {
    for (weakest, name, transactions) in [
        (ReadCommitted, "elements that were never written", "[r x [1]]"),
        (ReadCommitted, "doubled", "[a x 1]|[r x [1 1]]"),
        (ReadCommitted, "aborted reads", "![a x 1]|[r x [1]]"),
        (ReadCommitted, "intermediate reads", "[a x 1] [a x 2]|[r x [1]]"),
        (ReadCommitted, "reads that contradict", "[a x 1] [r x []]"),
        (ReadCommitted, "reads that contradict", "[r x [1]] [a x 1]"),
        (ReadCommitted, "appends out of order", "[a x 1] [a x 2]|[r x [2]]"),
        (ReadCommitted, "incompatible orders", "[a x 1]|[a x 2]|[r x [1]]|[r x [2]]"),
        (ReadCommitted, "write cycle", "[a x 1] [a y 1]|[a x 2] [a y 2]|[r x [1 2]] [r y [2 1]]"),
        (ReadCommitted, "circular information flow", "[a x 1] [r y [2]]|[a y 2] [r x [1]]"),
        (SnapshotIsolation, "lost update", "[r x []] [a x 1]|[r x []] [a x 2]"),
        (SnapshotIsolation, "lost update", "[a x 1]|[r x []] [a x 2]|[r x [1 2]]"),
        (SnapshotIsolation, "nonrepeatable read", "[a x 1]|[r x []] [r x [1]]"),
        (SnapshotIsolation, "read skew", "?[a x 1] [a y 1]|[r x []] [r y [1]]"),
        (SnapshotIsolation, "inconsistent", "[a x 1]|[a y 1]|[r x [1]] [r y []]|[r x []] [r y [1]]"),
        (Serializable, "write skew", "[r x []] [a y 1]|[r y []] [a x 1]"),
        (StrictSerializable, "stale read", "[a x 1]|[r x []]"),
        (StrictSerializable, "reordered writes", "[a x 1]|[a x 2]|[r x [2 1]]"),
        (StrictSerializable, "read from the future", "[r x [1]]|[a x 1]"),
    ] {
        let mut is_forbidden = false;
        for level in Isolation::ALL {
            is_forbidden |= *level == weakest;
            // The first two give evidence.
            let text = judged(&format!("[a z 1]|[r z [1]]|{transactions}"), *level);
            assert!(
                text.starts_with(if is_forbidden { name } else { "holds" }),
                "{transactions}, {level:?}: {text}"
            );
        }
    }
}

#[test]
fn an_append_that_the_last_read_lacks_is_lost_at_each_level_unless_reads_may_be_stale() {
    let lost = lines("[a x 1]|[a x 2]|[a x 3]|[r x [1 3]]");
    for level in [ReadCommitted, SnapshotIsolation, Serializable] {
        let options = Options { isolation: Some(level), ..Options::default() };
        let text = report(&lost, &options);
        assert!(
            text.starts_with("lost elements: 1\n  2 of the key x: ") && text.contains("`stale_reads = true`"),
            "{text}"
        );
        for kept in ["[a x 1]|[r x []]|[r x [1]]|[a x 2]", "[a x 1]|?[a x 2]|![a x 3]|[r x [1]]"] {
            assert_eq!(report(&lines(kept), &options), "holds", "{kept}");
        }
    }
    assert_eq!(report(&lost, &Options { stale_reads: true, ..Options::default() }), "holds");
}

#[test]
fn transactions_must_be_strictly_serializable_by_default() {
    let text = report(&lines("[a x 1]|[r x []]|[r x [1]]"), &Options::default());
    assert!(text.starts_with("stale read") && text.contains("`isolation = \"serializable\"`"), "{text}");
}

#[test]
fn a_history_needs_distinct_elements_and_a_read_of_one() {
    for (transactions, start) in [
        ("![a x 1]|[a x 1] [a y 1]|![a x 1]|[r x [1]]", "holds"),
        ("?[a x 1]|[a x 1]", "1 is appended to the key x by process 0 (from line 1, unanswered), and again"),
        ("[a x 1] [r x [1]]|[r y []]", "the history proves nothing"),
    ] {
        let text = judged(transactions, Serializable);
        assert!(text.starts_with(start), "{transactions}: {text}");
    }
    let text = report("0 :invoke :txn [[:r 1 nil]]|0 :ok :txn [[:r 2 []]]", &Options::default());
    assert!(text.contains("(line 1 to line 2) ends with other steps"), "{text}");
}

#[test]
fn the_shortest_of_several_cycles_is_explained() {
    let three = "[r a []] [a b 1]|[r b []] [a c 1]|[r c []] [a a 1]";
    let four = "[r d []] [a e 1]|[r e []] [a f 1]|[r f []] [a g 1]|[r g []] [a d 1]";
    assert!(judged(&format!("{four}|{three}"), Serializable).contains("cycle of 3 transactions"));

    let expected = "write skew (G2-item): serializable forbids this cycle of 3 transactions
  T1, process 0 (line 1 to line 2): read a as []; append 1 to b
  T2, process 0 (line 5 to line 6): read c as []; append 1 to a
  T3, process 0 (line 3 to line 4): read b as []; append 1 to c
T1 comes before T2, because T1 read the key a as [], without the 1 of T2
T2 comes before T3, because T2 read the key c as [], without the 1 of T3
T3 comes before T1, because T3 read the key b as [], without the 1 of T1";
    assert_eq!(judged(&format!("{three}|{four}"), Serializable), expected);
}

#[test]
fn a_very_long_cycle_needs_no_deep_stack_and_has_a_short_report() {
    const LENGTH: u32 = 20_000;
    let steps = |key| vec![Step::Append((key + 1) % LENGTH, "<b>"), Step::Read(key, vec!["<b>"])];
    let history = in_turn((0..LENGTH).map(|key| (steps(key), Some(steps(key)))));

    let Verdict::Violation(violation) = ListAppend::new(ReadCommitted).judge(&history) else {
        panic!("a cycle")
    };
    let text = violation.to_string();
    assert!(text.contains("cycle of 20000 transactions") && text.lines().count() < 100, "{text}");
    let picture = violation.timeline();
    assert!(picture.contains("&lt;b&gt;") && !picture.contains("<b>"));
}

#[test]
fn long_lists_and_transactions_are_shortened_between_their_values() {
    let appends: String = (1..=8).map(|element| format!("[a x {element}]")).collect();
    let text = judged(&format!("{appends}|[r x []] [r x [1 2 3 4 5 6 7 8]]"), Serializable);
    assert!(text.contains("append 6 to x; and 2 more\n") && text.contains("as […, 6, 7, 8], with"), "{text}");
}
