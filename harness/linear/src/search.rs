//! The search for an order of the operations of one key.
//!
//! It is that of Wing and Gong ("Testing and verifying concurrent objects", 1993): apply any operation that was invoked before
//! the first answer among those left, and go on with the rest. Configurations that were visited before are skipped, as Lowe
//! proposes ("Testing for linearizability", 2017). A configuration lists only the operations that are open at that first
//! answer, so only its state can grow with the number of answers.
//!
//! An unanswered operation stays available for ever, and each one can double the work. Three rules limit that:
//!
//! - Of two configurations that differ only in the unanswered operations that they have used, one that has used a subset can
//!   do all that the other can. The other is dropped.
//! - Unanswered operations with equal inputs are used in the order of their invocations.
//! - The search is depth first, but using one counts as a few steps back, the more the older it is. This changes only how soon
//!   an order is found.

use std::collections::BinaryHeap;
use std::collections::hash_map::Entry;
use std::rc::Rc;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::history::Operation;
use crate::model::{Model, Observed};

/// The result of a search.
pub(crate) enum Found<S> {
    Order,
    DeadEnd(DeadEnd<S>),
    /// The bound was reached before an order got past the answer to this operation.
    Bound(usize),
}

/// How far any order gets. Operations are indices into those that were searched.
pub(crate) struct DeadEnd<S> {
    /// An order that gets there, with the state after each operation.
    pub(crate) order: Vec<(usize, S)>,
    /// The answered operations that are open after it. No order gets past the answer to the first.
    pub(crate) open: Vec<usize>,
    /// The unanswered operations that it could still use, the latest first.
    pub(crate) unused: Vec<usize>,
    /// The different states in which that first operation was tried.
    pub(crate) states: Vec<S>,
}

/// Searches `operations`, which are in order of invocation. None of them has certainly failed.
pub(crate) fn search<M: Model>(
    model: &M,
    operations: &[&Operation<M::Input, M::Output>],
    steps_max: u64,
) -> Found<M::State> {
    let steps_max = steps_max.saturating_add(STEPS_PER_OPERATION * operations.len() as u64);
    let mut search = Search::new(model, operations);
    let front = Front::default().refilled(&search.answered);
    search.visit(Position { front, state: model.initial() }, Used::default(), None, 0);

    while let Some(task) = search.agenda.pop() {
        let configuration = &search.configurations[task.configuration];
        if configuration.position.front.open.is_empty() {
            return Found::Order;
        }
        if search.steps > steps_max {
            break;
        }
        if !configuration.is_dropped {
            search.perform(task, steps_max);
        }
    }

    // The last step may have completed an order.
    match search.configurations[search.furthest].position.front.open.first() {
        None => Found::Order,
        Some(next) if search.steps > steps_max => Found::Bound(search.answered[*next].operation),
        Some(_) => Found::DeadEnd(search.dead_end()),
    }
}

struct Search<'a, M: Model> {
    model: &'a M,
    /// In order of invocation.
    answered: Vec<Answered<'a, M>>,
    /// In order of invocation, without those that cannot matter.
    unanswered: Vec<Unanswered<'a, M>>,
    configurations: Vec<Configuration<M::State>>,
    /// The configurations at each position. None has used a subset of what another has.
    visited: FxHashMap<Rc<Position<M::State>>, Vec<usize>>,
    agenda: BinaryHeap<Task>,
    /// The first configuration whose next answer is the latest so far.
    furthest: usize,
    steps: u64,
}

struct Answered<'a, M: Model> {
    operation: usize,
    input: &'a M::Input,
    output: &'a M::Output,
    invoked: usize,
    answered: usize,
    is_read: bool,
}

struct Unanswered<'a, M: Model> {
    operation: usize,
    input: &'a M::Input,
    invoked: usize,
    /// The last one before it with an equal input.
    twin: Option<usize>,
}

struct Configuration<S> {
    position: Rc<Position<S>>,
    used: Used,
    /// How it was reached.
    origin: Option<Origin>,
    /// The steps back that it owes for the unanswered operations used since it was last the furthest.
    penalty: i64,
    /// Whether another one can do all that this one can.
    is_dropped: bool,
}

#[derive(Clone, Copy)]
struct Origin {
    configuration: usize,
    operation: usize,
}

#[derive(PartialEq, Eq, Hash)]
struct Position<S> {
    front: Front,
    state: S,
}

/// Which answered operations are applied: the first `invoked`, except those that are `open`.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Front {
    /// How many were invoked before the first answer that is left.
    invoked: usize,
    /// In order of their answers. Empty only at the end of the history.
    open: Vec<usize>,
}

/// The unanswered operations that are applied, one bit each.
#[derive(Clone, Default)]
struct Used(Rc<[u64]>);

/// What is left to try from a configuration. The greatest is done first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Task {
    priority: i64,
    configuration: usize,
    next: Try,
}

/// What is tried from a configuration, in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Try {
    /// The open operation at this place.
    Open(usize),
    /// The unanswered operation after the one that led to it.
    Successor,
    /// Each unanswered operation.
    Unanswered,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(model: &'a M, operations: &[&'a Operation<M::Input, M::Output>]) -> Self {
        let observed: Vec<Observed<'_, _, _>> =
            operations.iter().map(|it| (&it.input, it.output())).collect();
        let unseen: FxHashSet<usize> = model.unseen(&observed).into_iter().collect();

        let mut answered = Vec::new();
        let mut unanswered = Vec::new();
        let mut last_with_input = FxHashMap::default();
        for (operation, it) in operations.iter().enumerate() {
            let input = &it.input;
            let invoked = it.invoked.position;
            let is_read = model.is_read(input, it.output());
            if let Some((moment, output)) = it.answer() {
                answered.push(Answered {
                    operation,
                    input,
                    output,
                    invoked,
                    answered: moment.position,
                    is_read,
                });
            } else if !is_read && !unseen.contains(&operation) {
                let twin = last_with_input.insert(input, unanswered.len());
                unanswered.push(Unanswered { operation, input, invoked, twin });
            }
        }

        Self {
            model,
            answered,
            unanswered,
            configurations: Vec::new(),
            visited: FxHashMap::default(),
            agenda: BinaryHeap::new(),
            furthest: 0,
            steps: 0,
        }
    }

    fn perform(&mut self, task: Task, steps_max: u64) {
        let from = task.configuration;
        let place = match task.next {
            Try::Open(place) => place,
            Try::Successor => {
                self.use_successor(from);
                return self.agenda.push(Task {
                    next: Try::Unanswered,
                    priority: task.priority - STEPS_BACK,
                    ..task
                });
            }
            Try::Unanswered => return self.use_each(from, steps_max),
        };
        let position = self.configurations[from].position.clone();
        let open = &position.front.open;

        // A read that fits now can be moved here from any later place in an order, so nothing else needs a try.
        if place == 0 {
            for (place, index) in open.iter().enumerate() {
                if self.answered[*index].is_read && self.apply(from, place) {
                    return;
                }
            }
        }

        if !self.answered[open[place]].is_read {
            self.apply(from, place);
        }
        if place + 1 < open.len() {
            self.agenda.push(Task { next: Try::Open(place + 1), ..task });
        } else if !self.unanswered.is_empty() {
            self.agenda.push(Task { next: Try::Successor, ..task });
        }
    }

    /// Tries the open operation at `place`, and returns whether the model allows it.
    fn apply(&mut self, from: usize, place: usize) -> bool {
        let Configuration { position, used, penalty, .. } = &self.configurations[from];
        let position = position.clone();
        let used = used.clone();
        let penalty = *penalty;
        let Answered { operation, input, output, .. } = self.answered[position.front.open[place]];

        self.steps += 1;
        let mut is_allowed = false;
        for state in self.model.step(&position.state, input, Some(output)) {
            let mut front = position.front.clone();
            front.open.remove(place);
            let next = Position { front: front.refilled(&self.answered), state };
            self.visit(next, used.clone(), Some(Origin { configuration: from, operation }), penalty);
            is_allowed = true;
        }
        is_allowed
    }

    /// After an unanswered operation, tries the next one without a penalty: a server that has stalled works off its backlog.
    fn use_successor(&mut self, from: usize) {
        let Configuration { position, used, origin, .. } = &self.configurations[from];
        let last = origin.and_then(|origin| {
            self.unanswered.binary_search_by_key(&origin.operation, |it| it.operation).ok()
        });
        let Some(last) = last else { return };

        let next_answer = self.next_answer(&position.front);
        if self.unanswered.get(last + 1).is_some_and(|it| it.invoked < next_answer)
            && !used.contains(last + 1)
        {
            self.use_one(from, last + 1, 0);
        }
    }

    /// Tries all unanswered operations at once, so that each state is first reached with as few of them as possible.
    fn use_each(&mut self, from: usize, steps_max: u64) {
        for (age, index) in self.unused(from).into_iter().enumerate() {
            if self.steps > steps_max {
                return;
            }
            self.use_one(from, index, STEPS_BACK * i64::from((age + 2).ilog2()));
        }
    }

    fn use_one(&mut self, from: usize, index: usize, steps_back: i64) {
        let Unanswered { operation, input, twin, .. } = self.unanswered[index];
        let Configuration { position, used, penalty, .. } = &self.configurations[from];
        self.steps += 1;
        if twin.is_some_and(|twin| !used.contains(twin)) {
            return;
        }

        let position = position.clone();
        let used = used.clone();
        let penalty = penalty + steps_back;
        for state in self.model.step(&position.state, input, None) {
            if state != position.state {
                let next = Position { front: position.front.clone(), state };
                self.visit(next, used.with(index), Some(Origin { configuration: from, operation }), penalty);
            }
        }
    }

    /// The unanswered operations that a configuration can still use, the latest first.
    fn unused(&self, configuration: usize) -> Vec<usize> {
        let Configuration { position, used, .. } = &self.configurations[configuration];
        let next_answer = self.next_answer(&position.front);
        used.absent_below(self.unanswered.partition_point(|it| it.invoked < next_answer))
    }

    /// Puts a configuration on the agenda, unless an earlier one can do all that it can.
    fn visit(&mut self, position: Position<M::State>, used: Used, origin: Option<Origin>, penalty: i64) {
        let size = position.front.open.len() + used.0.len();
        self.steps += 1 + size as u64 / 8;

        let (position, rivals) = match self.visited.entry(Rc::new(position)) {
            Entry::Occupied(entry) => (entry.key().clone(), entry.into_mut()),
            Entry::Vacant(entry) => {
                let Position { front, state } = &**entry.key();
                let front_bytes = (front.open.capacity() * size_of::<usize>()).saturating_sub(SMALL_BYTES);
                self.steps += (self.model.size(state) + front_bytes) as u64 / BYTES_PER_STEP;
                (entry.key().clone(), entry.insert(Vec::new()))
            }
        };
        self.steps += rivals.len() as u64;
        if rivals.iter().any(|rival| self.configurations[*rival].used.is_subset(&used)) {
            return;
        }
        rivals.retain(|rival| {
            let rival = &mut self.configurations[*rival];
            rival.is_dropped = used.is_subset(&rival.used);
            !rival.is_dropped
        });
        let configuration = self.configurations.len();
        rivals.push(configuration);

        let record = self.configurations.get(self.furthest).map(|it| self.next_answer(&it.position.front));
        let is_furthest = record < Some(self.next_answer(&position.front));
        if is_furthest {
            self.furthest = configuration;
        }
        let penalty = if is_furthest { 0 } else { penalty };
        let applied = position.front.invoked - position.front.open.len();

        self.steps += STEPS_PER_CONFIGURATION
            + size_of_val(&*used.0).saturating_sub(SMALL_BYTES) as u64 / BYTES_PER_STEP;
        self.agenda.push(Task { priority: applied as i64 - penalty, configuration, next: Try::Open(0) });
        self.configurations.push(Configuration { position, used, origin, penalty, is_dropped: false });
    }

    fn next_answer(&self, front: &Front) -> usize {
        front.open.first().map_or(usize::MAX, |first| self.answered[*first].answered)
    }

    fn dead_end(&self) -> DeadEnd<M::State> {
        let furthest = &self.configurations[self.furthest];
        let open = &furthest.position.front.open;

        let mut order = Vec::new();
        let mut at = furthest;
        while let Some(origin) = at.origin {
            order.push((origin.operation, at.position.state.clone()));
            at = &self.configurations[origin.configuration];
        }
        order.reverse();

        let mut seen = FxHashSet::default();
        let positions = self.configurations[self.furthest..].iter().map(|it| &it.position);
        let stuck = positions.filter(|it| it.front.open.first() == open.first() && seen.insert(&it.state));
        DeadEnd {
            order,
            open: open.iter().map(|index| self.answered[*index].operation).collect(),
            unused: self
                .unused(self.furthest)
                .iter()
                .map(|index| self.unanswered[*index].operation)
                .collect(),
            states: stuck.map(|it| it.state.clone()).collect(),
        }
    }
}

impl Front {
    /// Opens all operations that were invoked before the first answer that is left.
    fn refilled<M: Model>(mut self, all: &[Answered<'_, M>]) -> Self {
        while let Some(next) = all.get(self.invoked)
            && self.open.first().is_none_or(|first| next.invoked < all[*first].answered)
        {
            let place = self.open.partition_point(|other| all[*other].answered < next.answered);
            self.open.insert(place, self.invoked);
            self.invoked += 1;
        }
        self
    }
}

impl Used {
    fn word(&self, index: usize) -> u64 {
        self.0.get(index).copied().unwrap_or(0)
    }

    fn contains(&self, index: usize) -> bool {
        self.word(index / 64) & (1 << (index % 64)) != 0
    }

    fn is_subset(&self, other: &Self) -> bool {
        self.0.len() <= other.0.len()
            && self.0.iter().zip(other.0.iter()).all(|(own, other)| own & !other == 0)
    }

    fn with(&self, index: usize) -> Self {
        let mut words = self.0.to_vec();
        words.resize(words.len().max(index / 64 + 1), 0);
        words[index / 64] |= 1 << (index % 64);
        Self(words.into())
    }

    /// The indices below `end` that it does not contain, in descending order.
    fn absent_below(&self, end: usize) -> Vec<usize> {
        let words = (0..end.div_ceil(64)).filter(|word| self.word(*word) != u64::MAX);
        let indices = words.flat_map(|word| 64 * word..end.min(64 * word + 64));
        indices.filter(|index| !self.contains(*index)).rev().collect()
    }
}

/// What remembering a configuration counts as, without its state.
const STEPS_PER_CONFIGURATION: u64 = 32;
/// That includes this much of each of its lists of operations.
const SMALL_BYTES: usize = 128;
/// How much of a remembered state counts as a step, so that the bound on steps is one on memory too.
const BYTES_PER_STEP: u64 = 16;
/// Added to the bound for each operation.
pub(crate) const STEPS_PER_OPERATION: u64 = 16 * STEPS_PER_CONFIGURATION;
/// What using the latest unanswered operation counts as.
const STEPS_BACK: i64 = 2;
