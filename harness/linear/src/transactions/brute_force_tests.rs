//! The checker against a search that knows no dependencies: it runs the transactions in every order, on every snapshot.

use fastrand::Rng;

use crate::history::Operation;
use crate::jepsen::{Log, Options};
use crate::search_tests::decided;
use crate::*;

const KEYS: usize = 3;
/// The most transactions of [`contended_history`], in which each has one more key.
const WRITERS_MAX: usize = 6;

type Steps = Vec<Step<usize, u32>>;
type Transaction = Operation<Steps, Steps>;
type State = [Vec<u32>; KEYS + WRITERS_MAX];

#[test]
fn the_checker_agrees_with_brute_force_on_small_random_histories() {
    let seeds = std::env::var("PROPTEST_CASES").map_or(3_000, |cases| cases.parse().unwrap());
    // How many histories satisfy none of the levels, one, two, and so on.
    let mut strengths = [0; 5];
    for seed in 0..seeds {
        let history = random_history(&mut Rng::with_seed(seed));
        let strength =
            Isolation::ALL.iter().filter(|it| agreed_violation(&history, **it, seed).is_none()).count();
        strengths[strength] += 1;
    }
    assert!(strengths.iter().all(|count| *count >= seeds / 300), "{strengths:?}");
}

#[test]
fn the_checker_agrees_with_brute_force_on_the_orders_of_unread_appends() {
    let seeds = std::env::var("PROPTEST_CASES").map_or(3_000, |cases| cases.parse().unwrap()) / 10;
    // How many histories pass, are refuted by two cases, and are refuted by more.
    let mut counts = [0; 3];
    for seed in 0..seeds {
        let history = contended_history(&mut Rng::with_seed(seed));
        match agreed_violation(&history, Isolation::SnapshotIsolation, seed) {
            None => counts[0] += 1,
            Some(text) if text.contains("case 3") => counts[2] += 1,
            Some(text) if text.contains("case 2") => counts[1] += 1,
            Some(_) => {}
        }
    }
    assert!(counts.iter().all(|count| *count >= seeds / 100), "{counts:?}");
}

#[test]
fn transactions_keep_their_verdict_when_they_are_exported() {
    let property = ListAppend::new(Isolation::default());
    for seed in 0..200 {
        let history = random_history(&mut Rng::with_seed(seed));
        let text = Log::of(&property, &history).unwrap().to_string();
        let again = Log::read(&text).unwrap().check(&Options::default()).unwrap();
        assert_eq!(decided(&again), decided(&property.judge(&history)), "{text}");
    }
}

/// The report of the checker, if it finds a violation. Panics unless brute force has the same verdict.
fn agreed_violation(history: &History<Steps, Steps>, level: Isolation, seed: u64) -> Option<String> {
    let candidates: Vec<_> = history.operations.iter().filter(|it| !it.has_failed()).collect();
    let expected = has_order(level, &candidates, &[State::default()]);
    let has_evidence = candidates.iter().filter_map(|it| it.output()).any(reads_from_another);

    let property = ListAppend::new(level).stale_reads(true);
    match property.judge(history) {
        Verdict::Violation(violation) if !expected => Some(violation.to_string()),
        Verdict::Linearizable if expected && has_evidence => None,
        Verdict::Unknown(Undecided::NoEvidence(_) | Undecided::NoAnswer { .. })
            if expected && !has_evidence =>
        {
            None
        }
        verdict => panic!(
            "seed {seed}, {level:?}, expected {expected}: {verdict:?}\n{}",
            Log::of(&property, history).unwrap()
        ),
    }
}

fn reads_from_another(steps: &Steps) -> bool {
    steps.iter().any(|step| match step {
        Step::Read(key, list) => list.iter().any(|element| !steps.contains(&Step::Append(*key, *element))),
        Step::Append(..) => false,
    })
}

/// Whether the transactions that are `left` can commit after these states. Those without an answer need not.
fn has_order(level: Isolation, left: &[&Transaction], states: &[State]) -> bool {
    left.iter().all(|it| it.output().is_none())
        || (0..left.len()).any(|index| {
            let mut rest = left.to_vec();
            let next = rest.remove(index);
            let is_early = rest.iter().any(|other| other.answered_at() < next.invoked.position);
            if is_early && level == Isolation::StrictSerializable {
                return false;
            }
            next.output().is_none_or(|steps| can_commit(level, steps, states))
                && has_order(level, &rest, &[states, &[after(states.last().unwrap(), &next.input)]].concat())
        })
}

fn can_commit(level: Isolation, steps: &Steps, states: &[State]) -> bool {
    let latest = states.last().unwrap();
    let fits = |index: usize, snapshot: &State| match &steps[index] {
        Step::Append(key, _) => snapshot[*key] == latest[*key],
        Step::Read(key, list) => {
            let seen = &after(snapshot, &steps[..index])[*key];
            // An append locks its list, so a read after it has the latest state.
            seen == list && (*seen == snapshot[*key] || snapshot[*key] == latest[*key])
        }
    };
    let indices = || 0..steps.len();
    match level {
        Isolation::ReadCommitted => indices().all(|index| states.iter().any(|state| fits(index, state))),
        Isolation::SnapshotIsolation => states.iter().any(|state| indices().all(|index| fits(index, state))),
        _ => indices().all(|index| fits(index, latest)),
    }
}

fn after(state: &State, steps: &[Step<usize, u32>]) -> State {
    let mut state = state.clone();
    for step in steps {
        if let Step::Append(key, element) = step {
            state[*key].push(*element);
        }
    }
    state
}

/// Each transaction appends to shared lists that are never read, and to a list of its own that the others may see or miss.
fn contended_history(random: &mut Rng) -> History<Steps, Steps> {
    let shared: Vec<usize> = (0..random.usize(4..=WRITERS_MAX)).map(|_| random.usize(..KEYS)).collect();
    let mut transactions = Vec::new();
    for (own, key) in shared.iter().enumerate() {
        let mut steps = vec![Step::Append(KEYS + own, 0), Step::Append(*key, random.u32(..))];
        if random.u8(..8) == 0 {
            steps.push(Step::Append(random.usize(..KEYS), random.u32(..)));
        }
        for other in (0..shared.len()).filter(|other| *other != own) {
            // A miss between the writers of one list forces their order, and leaves less to search.
            let misses = if shared[other] == *key { 4 } else { 32 };
            match random.u8(..40) {
                0 => steps.push(Step::Read(KEYS + other, vec![0])),
                roll if roll <= misses => steps.push(Step::Read(KEYS + other, Vec::new())),
                _ => {}
            }
        }
        transactions.push(steps);
    }
    overlapping(transactions, random)
}

/// What clients see of a database that reads from old states, and sometimes damages an answer.
fn random_history(random: &mut Rng) -> History<Steps, Steps> {
    let mut states = vec![State::default()];
    let mut transactions: Vec<Steps> = Vec::new();
    for _ in 0..random.usize(2..=5) {
        let mut snapshot = random.usize(..states.len());
        let mut steps = Steps::new();
        for _ in 0..random.usize(1..=3) {
            if random.u8(..6) == 0 {
                snapshot = random.usize(..states.len());
            }
            let key = random.usize(..KEYS);
            let list = after(&states[snapshot], &steps)[key].clone();
            steps.push(if random.bool() { Step::Append(key, random.u32(..)) } else { Step::Read(key, list) });
        }
        states.push(after(states.last().unwrap(), &steps));
        transactions.push(steps);
    }
    let last = states.last().unwrap();
    if random.bool() {
        transactions.push((0..KEYS).map(|key| Step::Read(key, last[key].clone())).collect());
    }

    for step in transactions.iter_mut().flatten() {
        let Step::Read(key, list) = step else { continue };
        match random.u8(..40) {
            0 | 1 => random.shuffle(list),
            2 | 3 => *list = last[*key][..random.usize(..=last[*key].len())].to_vec(),
            4 => list.extend(random.choice(&last[*key])),
            _ => {}
        }
    }
    overlapping(transactions, random)
}

/// Some of the transactions fail, and some get no answer.
fn overlapping(transactions: Vec<Steps>, random: &mut Rng) -> History<Steps, Steps> {
    let mut history = History::new();
    let mut open = Vec::new();
    let count = transactions.len();
    for steps in transactions {
        open.push((history.invoke("c", steps.clone()), steps));
        while !open.is_empty() && (random.bool() || history.len() == count) {
            let (id, steps) = open.swap_remove(random.usize(..open.len()));
            match random.u8(..20) {
                0 => history.fail(id, "aborted"),
                1 | 2 => history.give_up(id, "no answer"),
                _ => history.answer(id, steps),
            }
        }
    }
    history
}
