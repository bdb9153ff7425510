//! The shortcuts decide what the search cannot, and agree with the search where it can.

use std::collections::VecDeque;

use crate::history::End;
use crate::search::{Found, search};
use crate::search_tests::{decided, served};
use crate::*;

#[test]
fn a_plain_violation_is_found_among_any_number_of_timeouts() {
    use RegisterInput::{Read, Write};

    let generate = |random: &mut fastrand::Rng| if random.bool() { Read } else { Write(random.u8(..5)) };
    let history = served(1, 5, 600, 0.3, None, generate, |state, input| match input {
        Write(value) => {
            *state = Some(*value);
            Reply::Done
        }
        _ => (*state).into(),
    });

    for (answer, reason) in
        [(Reply::Value(9), "no operation can have written"), (Reply::Empty, "had been changed by\n")]
    {
        let mut history = history.clone();
        let read = history.invoke("late", Read);
        history.answer(read, answer);

        let Verdict::Violation(violation) = check(&Register::default(), &history) else { panic!("{reason}") };
        let text = violation.to_string();
        assert!(
            text.starts_with("no order of the operations explains\n  late: ") && text.contains(reason),
            "{text}"
        );
        assert!(violation.timeline().contains("late"));
    }
}

#[test]
fn a_queue_with_many_overlapping_enqueues_needs_no_search() {
    let verdict = |pairs: u32, values: u32, dequeued: fn(u32) -> u32| {
        let mut history = History::new();
        for pair in 0..pairs {
            let both = [0, 1]
                .map(|it| history.invoke(it.to_string(), QueueInput::Enqueue((2 * pair + it) % values)));
            both.into_iter().for_each(|enqueue| history.answer(enqueue, Reply::Done));
        }
        for place in 0..2 * pairs {
            let dequeue = history.invoke("0", QueueInput::Dequeue);
            history.answer(dequeue, Reply::Value(dequeued(place) % values));
        }
        decided(&check_within(&Queue::default(), &history, 0))
    };
    assert_eq!(verdict(20, u32::MAX, |place| place ^ 1), Some(true));
    assert_eq!(verdict(20, 2, |place| place ^ 1), Some(true));
    assert_eq!(verdict(5_000, u32::MAX, |place| place ^ 1), Some(true));
    assert_eq!(verdict(5_000, u32::MAX, |place| place ^ 2), Some(false));
}

#[test]
fn the_shortcut_of_a_queue_agrees_with_the_search_on_distinct_values() {
    let mut verdicts = [0; 2];
    for seed in 0..3_000 {
        let generate = |random: &mut fastrand::Rng| {
            if random.bool() { QueueInput::Dequeue } else { QueueInput::Enqueue(random.u64(..)) }
        };
        let mut history = served(seed, 3, 14, 0.2, VecDeque::new(), generate, |queue, input| match input {
            QueueInput::Enqueue(value) => {
                queue.push_back(*value);
                Reply::Done
            }
            QueueInput::Dequeue => queue.pop_front().into(),
        });

        // Two dequeues exchange their answers.
        let answers = history.operations.iter_mut().filter_map(|it| match (&it.input, &mut it.ended) {
            (QueueInput::Dequeue, Some((_, End::Answered(answer)))) => Some(answer),
            _ => None,
        });
        let mut answers = answers.skip(seed as usize % 3);
        let (Some(one), Some(other)) = (answers.next(), answers.next()) else { continue };
        std::mem::swap(one, other);

        let operations: Vec<_> = history.operations.iter().collect();
        let has_order = matches!(search(&Queue::default(), &operations, STEPS_MAX), Found::Order);
        assert_eq!(decided(&check_within(&Queue::default(), &history, 0)), Some(has_order), "seed {seed}");
        verdicts[usize::from(has_order)] += 1;
    }
    assert!(verdicts.iter().all(|count| *count > 200), "{verdicts:?}");
}
