//! The search against brute force, on long histories, and at its bound.

use proptest::prelude::*;

use crate::history::Operation;
use crate::search::{Found, search};
use crate::*;

/// How an operation of a test ends.
#[derive(Debug, Clone)]
pub(crate) enum Ending<O> {
    Answer(O),
    Fail,
    GiveUp,
    Never,
}

/// Histories of a few operations that overlap in any way, with any answers.
pub(crate) fn histories<I: Clone + std::fmt::Debug, O: Clone + std::fmt::Debug>(
    operation: impl Strategy<Value = (I, O)>,
) -> impl Strategy<Value = History<I, O>> {
    let timed = (0..10_usize, 0..6_usize, 0..10_u8, operation);
    proptest::collection::vec(timed, 1..8).prop_map(|operations| {
        let moments = operations.iter().enumerate().flat_map(|(index, (invoked, takes, ..))| {
            [(2 * invoked, index), (2 * (invoked + takes) + 1, index)]
        });
        let mut moments: Vec<_> = moments.collect();
        moments.sort_unstable();

        let mut history = History::new();
        let mut ids = vec![None; operations.len()];
        for (_, index) in moments {
            let (.., ending, (input, output)) = operations[index].clone();
            let ending = match ending {
                0 => Ending::Fail,
                1 | 2 => Ending::GiveUp,
                3 | 4 => Ending::Never,
                _ => Ending::Answer(output),
            };
            match (ids[index], ending) {
                (None, _) => ids[index] = Some(history.invoke(format!("c{}", index % 3), input)),
                (Some(id), ending) => end(&mut history, id, ending),
            }
        }
        history
    })
}

fn end<I, O>(history: &mut History<I, O>, id: OperationId, ending: Ending<O>) {
    match ending {
        Ending::Answer(output) => history.answer(id, output),
        Ending::Fail => history.fail(id, "refused"),
        Ending::GiveUp => history.give_up(id, "no reply in time"),
        Ending::Never => {}
    }
}

pub(crate) fn register_operation() -> impl Strategy<Value = (RegisterInput<u8>, Reply<u8>)> {
    let value = || 0..3_u8;
    let swapped = prop_oneof![Just(Reply::Done), Just(Reply::Mismatch)];
    prop_oneof![
        proptest::option::of(value()).prop_map(|read| (RegisterInput::Read, read.into())),
        value().prop_map(|value| (RegisterInput::Write(value), Reply::Done)),
        (proptest::option::of(value()), value(), swapped)
            .prop_map(|(from, to, reply)| (RegisterInput::Cas(from, to), reply)),
    ]
}

pub(crate) fn key_value_operation() -> impl Strategy<Value = (KeyValueInput, Reply<String>)> {
    let key = || prop_oneof![4 => Just("x".to_owned()), 1 => Just("y".to_owned())];
    let text = |length_max| {
        proptest::collection::vec(prop_oneof![Just('a'), Just('b')], 0..=length_max)
            .prop_map(String::from_iter)
    };
    prop_oneof![
        (key(), text(2)).prop_map(|(key, text)| (KeyValueInput::Get { key }, Reply::Value(text))),
        (key(), text(1)).prop_map(|(key, value)| (KeyValueInput::Put { key, value }, Reply::Done)),
        (key(), text(1)).prop_map(|(key, value)| (KeyValueInput::Append { key, value }, Reply::Done)),
    ]
}

pub(crate) fn queue_operation() -> impl Strategy<Value = (QueueInput<u8>, Reply<u8>)> {
    prop_oneof![
        (0..3_u8).prop_map(|value| (QueueInput::Enqueue(value), Reply::Done)),
        proptest::option::of(0..3_u8).prop_map(|value| (QueueInput::Dequeue, value.into())),
    ]
}

/// `None` if the verdict is unknown.
pub(crate) fn decided(verdict: &Verdict) -> Option<bool> {
    match verdict {
        Verdict::Linearizable => Some(true),
        Verdict::Violation(_) => Some(false),
        Verdict::Unknown(_) => None,
    }
}

type States<M> = std::collections::BTreeMap<Option<String>, <M as Model>::State>;

/// Tries every order of every subset that has all answered operations, on all keys together and without hints.
fn has_order<M: Model>(model: &M, left: &[&Operation<M::Input, M::Output>], states: &States<M>) -> bool {
    left.iter().all(|operation| operation.output().is_none())
        || (0..left.len()).any(|index| {
            let mut rest = left.to_vec();
            let next = rest.remove(index);
            let mut answers = rest.iter().filter_map(|other| other.answer());
            let key = model.key(&next.input);
            let state = states.get(&key).cloned().unwrap_or_else(|| model.initial());

            answers.all(|(answered, _)| answered.position > next.invoked.position)
                && model.step(&state, &next.input, next.output()).into_iter().any(|state| {
                    let mut states = states.clone();
                    states.insert(key.clone(), state);
                    has_order(model, &rest, &states)
                })
        })
}

fn agrees<M: Model>(model: &M, history: &History<M::Input, M::Output>) -> Result<(), TestCaseError> {
    let operations: Vec<_> = history.operations.iter().filter(|operation| !operation.has_failed()).collect();
    let has_answer = operations.iter().any(|operation| operation.output().is_some());
    let expected = has_answer.then(|| has_order(model, &operations, &States::<M>::new()));
    prop_assert_eq!(decided(&check(model, history)), expected);

    // A shortcut may have decided that.
    if has_answer && operations.iter().all(|operation| model.key(&operation.input).is_none()) {
        prop_assert_eq!(Some(matches!(search(model, &operations, STEPS_MAX), Found::Order)), expected);
    }
    Ok(())
}

fn counter() -> impl Model<Input = u64, Output = u64> {
    from_fn(0, |sum: &mut u64, add: &u64| {
        *sum += add;
        *sum
    })
}

/// Adds the input or its double. The answer is the sum before.
struct Unsteady;

impl Model for Unsteady {
    type State = u64;
    type Input = u64;
    type Output = u64;

    fn initial(&self) -> u64 {
        0
    }

    fn step(&self, sum: &u64, add: &u64, before: Option<&u64>) -> impl IntoIterator<Item = u64> {
        [sum + add, sum + 2 * add].into_iter().filter(move |_| before.is_none_or(|before| before == sum))
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases.max(2_000), ..ProptestConfig::default() })]

    #[test]
    fn the_search_agrees_with_brute_force_on_a_register(history in histories(register_operation())) {
        agrees(&Register::default(), &history)?;
    }

    #[test]
    fn the_search_agrees_with_brute_force_on_keys(history in histories(key_value_operation())) {
        agrees(&KeyValue, &history)?;
    }

    #[test]
    fn the_search_agrees_with_brute_force_on_a_queue(history in histories(queue_operation())) {
        agrees(&Queue::default(), &history)?;
    }

    #[test]
    fn the_search_agrees_with_brute_force_on_models_without_hints(history in histories((0..3_u64, 0..5_u64))) {
        agrees(&counter(), &history)?;
        agrees(&counter().by_key(|add| add % 2), &history)?;
        agrees(&Unsteady, &history)?;
    }
}

/// A history in which no two operations overlap, except those without an answer.
pub(crate) fn in_turn<I, O>(operations: impl IntoIterator<Item = (I, Option<O>)>) -> History<I, O> {
    let mut history = History::new();
    for (input, output) in operations {
        let id = history.invoke("c", input);
        end(&mut history, id, output.map_or(Ending::GiveUp, Ending::Answer));
    }
    history
}

#[test]
fn an_unanswered_write_that_was_never_read_can_matter_to_a_compare_and_set() {
    use RegisterInput::{Cas, Write};

    for witness in [(Cas(Some(1), 2), Some(Reply::Done)), (Cas(Some(0), 2), Some(Reply::Mismatch))] {
        let with_write = in_turn([(Write(1), None), witness.clone()]);
        assert_eq!(decided(&check(&Register::new(0), &with_write)), Some(true));
        // Leaving the write out, which is right among reads and writes, makes a violation up.
        assert_eq!(decided(&check(&Register::new(0), &in_turn([witness]))), Some(false));
    }
}

#[test]
fn the_only_write_of_a_value_need_not_take_effect_before_the_first_read_of_it() {
    use RegisterInput::{Cas, Read, Write};

    // The first read shows what the compare-and-set wrote. The write comes last.
    let history = |answers_the_write: bool| {
        let mut history = History::new();
        let write = history.invoke("a", Write(1));
        let steps = [
            (Cas(Some(0), 1), Reply::Done),
            (Read, Reply::Value(1)),
            (Write(2), Reply::Done),
            (Read, Reply::Value(1)),
        ];
        for (index, (input, output)) in steps.into_iter().enumerate() {
            let id = history.invoke("b", input);
            history.answer(id, output);
            if answers_the_write && index == 1 {
                history.answer(write, Reply::Done);
            }
        }
        history
    };
    assert_eq!(decided(&check(&Register::new(0), &history(false))), Some(true));
    assert_eq!(
        decided(&check(&Register::new(0), &history(true))),
        Some(false),
        "with the read as its deadline"
    );
}

/// What clients see of a correct service. Of the operations, the share `unanswered` has no answer, and half of those no effect.
pub(crate) fn served<S, I: Clone, O>(
    seed: u64,
    clients: usize,
    count: usize,
    unanswered: f64,
    mut state: S,
    mut generate: impl FnMut(&mut fastrand::Rng) -> I,
    apply: impl Fn(&mut S, &I) -> O,
) -> History<I, O> {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut history = History::new();
    let mut open: Vec<Option<(OperationId, I, Option<O>)>> = (0..clients).map(|_| None).collect();
    while history.len() < count {
        let client = random.usize(..clients);
        open[client] = match open[client].take() {
            None => {
                let input = generate(&mut random);
                Some((history.invoke(client.to_string(), input.clone()), input, None))
            }
            Some(_) if random.f64() < unanswered / 2.0 => None,
            Some((id, input, None)) => Some((id, input.clone(), Some(apply(&mut state, &input)))),
            Some((id, _, Some(output))) => {
                history.answer(id, output);
                None
            }
        };
    }
    history
}

fn served_register(clients: usize, count: usize, unanswered: f64) -> History<RegisterInput<u64>, Reply<u64>> {
    let generate = |random: &mut fastrand::Rng| {
        if random.bool() { RegisterInput::Read } else { RegisterInput::Write(random.u64(1..)) }
    };
    served(1, clients, count, unanswered, None, generate, |state, input| match input {
        RegisterInput::Write(value) => {
            *state = Some(*value);
            Reply::Done
        }
        _ => (*state).into(),
    })
}

fn served_counter(count: usize, unanswered: f64, add_max: u64) -> History<u64, u64> {
    served(
        1,
        3,
        count,
        unanswered,
        0,
        |random| random.u64(1..=add_max),
        |sum, add| {
            *sum += add;
            *sum
        },
    )
}

/// A bound of 0 leaves only the fixed number of steps for each operation.
#[test]
fn a_long_history_takes_a_fixed_number_of_steps_for_each_operation() {
    let mut history = served_register(3, 30_000, 0.01);
    assert_eq!(decided(&check_within(&Register::default(), &history, 0)), Some(true));

    let read = history.invoke("late", RegisterInput::Read);
    history.answer(read, Reply::Value(0));
    assert_eq!(decided(&check_within(&Register::default(), &history, 0)), Some(false));
    let operations: Vec<_> = history.operations.iter().collect();
    assert!(matches!(search(&Register::default(), &operations, 0), Found::DeadEnd(_)));
}

#[test]
fn an_operation_that_overlaps_all_others_makes_no_configuration_larger() {
    let mut history = History::new();
    let slow = history.invoke("slow", RegisterInput::Read);
    for value in 0..20_000 {
        let write = history.invoke("fast", RegisterInput::Write(value));
        history.answer(write, Reply::Done);
    }
    history.answer(slow, Reply::Value(19_999));
    assert_eq!(decided(&check_within(&Register::default(), &history, 0)), Some(true));
}

#[test]
fn thousands_of_unanswered_writes_that_were_read_are_no_burden() {
    let pair =
        |value| [(RegisterInput::Write(value), None), (RegisterInput::Read, Some(Reply::Value(value)))];
    let history = in_turn((0..10_000).flat_map(pair));
    assert_eq!(decided(&check_within(&Register::default(), &history, 0)), Some(true));
}

#[test]
fn a_model_without_hints_is_decided_despite_dozens_of_unanswered_operations() {
    assert_eq!(decided(&check(&counter(), &served_counter(2_000, 0.05, 1_000))), Some(true));

    let mut history = served_counter(300, 0.1, 3);
    let lost = history.invoke("late", 1);
    history.answer(lost, 1);
    assert_eq!(decided(&check(&counter(), &history)), Some(false));
}

#[test]
fn the_backlog_of_a_server_that_has_stalled_is_found_among_operations_that_were_lost() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut sum = 0;
    let operations = (0..400).map(|number| {
        let add = random.u64(1..1 << 40);
        let is_lost = (100..130).contains(&number);
        let is_late = (200..260).contains(&number);
        if !is_lost {
            sum += add;
        }
        (add, (!is_lost && !is_late).then_some(sum))
    });
    assert_eq!(decided(&check(&counter(), &in_turn(operations))), Some(true));
}

#[test]
fn a_search_that_reaches_its_bound_has_no_verdict_and_hides_no_violation_of_another_key() {
    // Every subset of the unanswered operations has another sum, and none is odd.
    let hard = (1..30).map(|bit| (1 << bit, None)).chain([(0, Some(1))]);
    let on = |key: &str, (input, output)| ((key.to_owned(), input), output);
    let hard: Vec<_> = hard.map(|operation| on("hard", operation)).collect();

    let verdict = check_within(&Keyed(counter()), &in_turn(hard.clone()), 10_000);
    let Verdict::Unknown(why) = verdict else { panic!("{verdict:?}") };
    let expected = "the search reached its bound on 1 answered and 29 unanswered operations of the key hard\n\
                    it found no order that explains\n  c: (\"hard\", 0) → 1  (event 59 to event 60)\n";
    assert!(why.to_string().starts_with(expected), "{why}");

    let both = in_turn(hard.into_iter().chain([on("wrong", (1, Some(2)))]));
    assert_eq!(decided(&check_within(&Keyed(counter()), &both, 10_000)), Some(false));
}

#[test]
fn a_history_without_an_answer_proves_nothing() {
    let Verdict::Unknown(why) = check(&counter(), &in_turn([(1, None), (2, None)])) else {
        panic!("it has a verdict")
    };
    assert_eq!(
        why.to_string(),
        "2 operations and no answer: there is nothing to judge\nthe last error: no reply in time"
    );
    assert_eq!(decided(&check(&counter(), &History::new())), None);
}

#[test]
fn a_violation_names_the_first_wrong_answer_and_shows_texts_as_text() {
    let text = |text: &str| text.to_owned();
    let history = in_turn([
        (RegisterInput::Write(text("old")), Some(Reply::Done)),
        (RegisterInput::Write(text("<new>")), Some(Reply::Done)),
        (RegisterInput::Write(text("late")), None),
        (RegisterInput::Read, Some(Reply::Value(text("old")))),
        (RegisterInput::Read, Some(Reply::Value(text("late")))),
        (RegisterInput::Read, Some(Reply::Empty)),
    ]);
    let Verdict::Violation(violation) = check(&Register::default(), &history) else {
        panic!("a read is stale")
    };

    let expected = r#"no order of the operations explains
  c: Read → Value("old")  (event 7 to event 8)
the states in which it was tried: Some("<new>"), Some("late")
an order of 2 operations gets that far, and ends with
  c: Write("old") → Done  (event 1 to event 2)
  c: Write("<new>") → Done  (event 3 to event 4)
it does not help to add operations that overlap, such as
  c: Write("late") → ?  (from event 5, unanswered)"#;
    assert_eq!(violation.to_string(), expected);
    let timeline = violation.timeline();
    assert!(timeline.contains("&lt;new&gt;") && !timeline.contains("<new>"), "{timeline}");
}

/// Each history would keep more than 16 MB, and its bound allows 4 MB.
#[test]
fn large_states_count_towards_the_bound() {
    fn is_stopped<M: Model<Output = Reply<T>>, T>(model: &M, input: impl Fn() -> M::Input) -> bool {
        let history = in_turn((0..500).map(|_| (input(), Some(Reply::Done))));
        matches!(search(model, &history.operations.iter().collect::<Vec<_>>(), 0), Found::Bound(_))
    }

    let text = || "x".repeat(200);
    let append = || KeyValueInput::Append { key: String::new(), value: text() };
    assert!(is_stopped(&KeyValue, append));
    assert!(is_stopped(&Queue::default(), || QueueInput::Enqueue(text())));

    let hollow = || QueueInput::Enqueue(None::<[u64; 20]>);
    assert!(is_stopped(&Queue::default().by_key(|_| 0), hollow));
    assert!(is_stopped(&Keyed(Queue::default()), || (String::new(), hollow())));
}
