//! The search for an order of unread appends: its report, its bound, and long histories of a database.

use fastrand::Rng;

use super::tests::{judged, lines};
use crate::Isolation::SnapshotIsolation;
use crate::jepsen::Options;
use crate::jepsen::tests::report;
use crate::*;

type Steps = Vec<Step<usize, usize>>;

#[test]
fn a_write_conflict_is_explained_by_a_cycle_for_each_order() {
    let expected =
        "write conflict (unread appends): snapshot-isolation forbids a cycle in each of 2 possible cases
case 1: the key z has 1 before 2
  T1, process 0 (line 1 to line 2): read x as []; append 1 to y; append 1 to z
  T2, process 0 (line 3 to line 4): read y as []; append 2 to x; append 2 to z
T1 comes before T2, because in this case the key z has the 1 of T1 before the 2 of T2
T2 comes before T1, because T2 read the key y as [], without the 1 of T1
case 2: the key z has 2 before 1
  T2, process 0 (line 3 to line 4): read y as []; append 2 to x; append 2 to z
  T1, process 0 (line 1 to line 2): read x as []; append 1 to y; append 1 to z
T2 comes before T1, because in this case the key z has the 2 of T2 before the 1 of T1
T1 comes before T2, because T1 read the key x as [], without the 2 of T2";
    let log = lines("[r x []] [a y 1] [a z 1]|[r y []] [a x 2] [a z 2]").replace('|', "\n");
    let options = Options { isolation: Some(SnapshotIsolation), ..Options::default() };
    let Verdict::Violation(violation) = jepsen::Log::read(&log).unwrap().check(&options).unwrap() else {
        panic!("both orders have a cycle")
    };
    assert_eq!(violation.to_string(), expected);

    let picture = violation.timeline();
    assert!(expected.lines().filter(|it| !it.starts_with(' ')).all(|it| picture.contains(it)), "{picture}");
}

#[test]
fn a_conflict_is_found_behind_many_choices_that_have_no_part_in_it() {
    // Both writers of p begin before the writers of q end, and the other way round. No order is forced by itself.
    let conflict = "[a p 1] [a a 1] [r c []] [r d []]|[a p 2] [a b 1] [r c []] [r d []]|\
                    [a q 1] [a c 1] [r a []] [r b []]|[a q 2] [a d 1] [r a []] [r b []]";
    let text = judged(&format!("{}|{conflict}", crowd(30)), SnapshotIsolation);
    assert!(text.contains("each of 4 possible cases") && !text.contains("T5"), "{text}");
}

#[test]
fn a_search_that_reaches_its_bound_names_the_key_and_the_remedy() {
    let options = Options { isolation: Some(SnapshotIsolation), steps_max: 0, ..Options::default() };
    let text = report(&lines(&crowd(1_500)), &options);
    assert!(
        text.contains("its bound on the appends to the key z") && text.contains("read each list"),
        "{text}"
    );

    assert_eq!(judged(&crowd(1_500), SnapshotIsolation), "holds");
    let with_read = format!("{}|[r z {:?}]", crowd(1_500), Vec::from_iter(0..1_500));
    assert_eq!(report(&lines(&with_read), &options), "holds");
}

/// Writers of z that all run within one long transaction. Its answer comes first, so they overlap in the first schedule.
/// The unread appends to y keep them all in one component.
fn crowd(writers: usize) -> String {
    let writers: String = (0..writers).map(|it| format!("[r x []] [a z {it}]|")).collect();
    format!("[r z []] [a x 1] [a y 1]|{writers}[a y 2]|[r x [1]]")
}

#[test]
fn long_histories_of_a_correct_database_pass_without_final_reads() {
    for clients in [10, 50, 200] {
        // The steps that each transaction adds to the bound suffice, so a longer history passes too.
        let verdict =
            ListAppend::new(SnapshotIsolation).judge_within(&database_history(clients, |_| true), 0);
        assert!(matches!(verdict, Verdict::Linearizable), "{clients} clients: {verdict:?}");
    }
}

#[test]
fn a_database_that_misses_conflicts_only_on_unread_lists_is_caught() {
    for clients in [10, 50, 200] {
        let verdict =
            ListAppend::new(SnapshotIsolation).judge(&database_history(clients, |key| key % 2 == 0));
        let is_caught =
            matches!(&verdict, Verdict::Violation(it) if it.to_string().starts_with("write conflict"));
        assert!(is_caught, "{clients} clients: {verdict:?}");
    }
}

/// How far the transaction of a client is.
enum Phase {
    Idle,
    Invoked(OperationId, Steps),
    /// With the length that the list of each step has in the snapshot.
    Running(OperationId, Steps, Vec<usize>),
    Committed(OperationId, Steps),
}

/// A database in which the first committer wins on each key that `is_guarded`. Answers overtake each other or get lost.
/// The clients move on to new keys, and never read the odd keys.
fn database_history(clients: usize, is_guarded: fn(usize) -> bool) -> History<Steps, Steps> {
    // Many reads make many write skews, without which there is nothing to search.
    const READS: usize = 10;
    const STEPS: usize = 12;
    let length = std::env::var("PROPTEST_CASES").map_or(3_000, |cases| cases.parse().unwrap());
    let mut random = Rng::with_seed(1);
    let mut history = History::new();
    let mut lists = vec![Vec::new(); clients + length];
    let mut phases: Vec<Phase> = (0..clients).map(|_| Phase::Idle).collect();

    while history.len() < length {
        let phase = &mut phases[random.usize(..clients)];
        *phase = match std::mem::replace(phase, Phase::Idle) {
            Phase::Idle => {
                let step = |index| {
                    let key = history.len() / 4 + random.usize(..clients);
                    if index < READS {
                        Step::Read(key - key % 2, Vec::new())
                    } else {
                        Step::Append(key, history.len() * STEPS + index)
                    }
                };
                // With its reads first, a transaction sees only its snapshot.
                let steps: Steps = (0..STEPS).map(step).collect();
                Phase::Invoked(history.invoke("c", steps.clone()), steps)
            }
            Phase::Invoked(id, steps) => {
                let lengths = steps
                    .iter()
                    .map(|(Step::Append(key, _) | Step::Read(key, _))| lists[*key].len())
                    .collect();
                Phase::Running(id, steps, lengths)
            }
            Phase::Running(id, mut steps, lengths) => {
                let has_lost = |(step, length): (&Step<usize, _>, &usize)| match *step {
                    Step::Append(key, _) => is_guarded(key) && lists[key].len() > *length,
                    Step::Read(..) => false,
                };
                if steps.iter().zip(&lengths).any(has_lost) {
                    history.fail(id, "conflict");
                    continue;
                }
                for (step, length) in steps.iter_mut().zip(lengths) {
                    match step {
                        Step::Append(key, element) => lists[*key].push(*element),
                        Step::Read(key, list) => *list = lists[*key][..length].to_vec(),
                    }
                }
                Phase::Committed(id, steps)
            }
            Phase::Committed(id, steps) => {
                match random.u8(..20) {
                    0 => history.give_up(id, "no answer"),
                    _ => history.answer(id, steps),
                }
                Phase::Idle
            }
        };
    }
    history
}
