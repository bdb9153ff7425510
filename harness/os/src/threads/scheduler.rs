//! Decides which thread runs next. It is a state machine that starts no thread and reads no clock.
//!
//! A thread is *ready*, *running*, *waiting* or *delayed*. A delayed thread could run, but starves, or has done too much work at
//! one instant. Unlike a waiting thread, it may be at any place in its code, and hold any lock.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use regatta_types::random::Random;

use super::preemption::{Preemption, Slice};
use super::wait::{Key, Wait, Wakeup};

/// Numbers the threads of a simulation. A number is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ThreadId(u64);

/// The threads of one start of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupId(usize);

/// A thread's permission to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Turn {
    pub(crate) thread: ThreadId,
    pub(crate) wakeup: Wakeup,
    /// What the clocks of its node must read at least. That is ahead of the simulation if its sleep was ended early.
    pub(crate) time_ns: u64,
    pub(crate) slice: Slice,
}

/// Why a thread that could go on gives up its turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// Its [`Slice`] has chosen this place.
    Preempted,
    /// It has asked for that, as a thread does that polls.
    Yielded,
    /// It has used all steps of its [`Slice`].
    Exhausted,
    /// It waits for a spin lock, which a preempted thread may hold.
    Spinning,
}

/// Whose sleeps may end early while the simulation's thread waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Nobody,
    /// This group runs even if it is paused.
    Group(GroupId),
    Everybody,
}

/// What a wake-up has met.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Woken {
    pub(super) count: usize,
    /// The thread that would have been woken, had its node not ended.
    pub(super) ended: Option<ThreadId>,
}

pub(super) struct Scheduler {
    now_ns: u64,
    random: Random,
    groups: Vec<Group>,
    threads: LiteMap<ThreadId, Thread>,
    last_id: ThreadId,
    ready: Vec<ThreadId>,
    waiters: BTreeMap<Key, Vec<ThreadId>>,
    /// Of the waiting and the delayed threads.
    deadlines: BTreeSet<(u64, ThreadId)>,
    /// The addresses at which the threads of ended groups have stopped.
    ended_waiters: BTreeMap<Key, ThreadId>,
    /// Set while all threads have to reach a wait. None is preempted then.
    pub(super) settling: Option<Scope>,
}

struct Group {
    preemption: Preemption,
    is_paused: bool,
}

struct Thread {
    /// The simulation's thread has none.
    group: Option<GroupId>,
    state: State,
    /// What it has done at one instant.
    work: Work,
    /// Whether it belongs to a program. It then shares no lock with the harness, so it can be stopped at any call.
    is_traced: bool,
}

enum State {
    Running,
    /// With the deadline, if its wait has timed out.
    Ready(Option<u64>),
    Waiting {
        wait: Wait,
        since_ns: u64,
    },
    Delayed {
        until_ns: u64,
        timed_out_ns: Option<u64>,
    },
}

#[derive(Default)]
struct Work {
    at_ns: u64,
    turns: u32,
    preemptions: u32,
    /// Whether it has been delayed for too much work, and has not had a rest since.
    is_busy: bool,
}

impl ThreadId {
    /// The thread that runs the simulation. It can wait, but [`Scheduler::next`] never chooses it.
    pub(crate) const SIMULATION: Self = Self(0);
}

impl Scheduler {
    pub(super) fn new(random: Random) -> Self {
        let simulation =
            Thread { group: None, state: State::Running, work: Work::default(), is_traced: false };
        let mut threads = LiteMap::new();
        threads.insert(ThreadId::SIMULATION, simulation);
        Self {
            now_ns: 0,
            random,
            groups: Vec::new(),
            threads,
            last_id: ThreadId::SIMULATION,
            ready: Vec::new(),
            waiters: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            ended_waiters: BTreeMap::new(),
            settling: None,
        }
    }

    pub(super) fn add_group(&mut self, preemption: Preemption) -> GroupId {
        self.groups.push(Group { preemption, is_paused: false });
        GroupId(self.groups.len() - 1)
    }

    /// The new thread is ready.
    pub(super) fn add_thread(&mut self, group: GroupId) -> ThreadId {
        self.last_id.0 += 1;
        let thread =
            Thread { group: Some(group), state: State::Ready(None), work: Work::default(), is_traced: false };
        self.threads.insert(self.last_id, thread);
        self.ready.push(self.last_id);
        self.last_id
    }

    #[cfg(traces_programs)]
    pub(super) fn mark_traced(&mut self, id: ThreadId) {
        self.thread(id).is_traced = true;
    }

    pub(super) fn is_traced(&self, id: ThreadId) -> bool {
        self.threads.get(&id).is_some_and(|thread| thread.is_traced)
    }

    /// A thread has ended, or could not be started.
    pub(super) fn remove_thread(&mut self, id: ThreadId) {
        self.withdraw(id);
        self.threads.remove(&id);
        self.wake(Key::End(id), usize::MAX);
    }

    pub(super) fn pause(&mut self, group: GroupId, is_paused: bool) {
        self.groups[group.0].is_paused = is_paused;
    }

    /// Its threads never run again, and no thread that joins them does either. Returns them.
    pub(super) fn end_group(&mut self, group: GroupId) -> Vec<ThreadId> {
        self.pause(group, true);
        let members = self.threads.iter().filter(|(_, thread)| thread.group == Some(group));
        let members: Vec<ThreadId> = members.map(|(id, _)| *id).collect();
        for &id in &members {
            if let State::Waiting { wait, .. } = self.withdraw(id) {
                let addresses = wait.keys.into_iter().filter(|key| matches!(key, Key::Address(_)));
                self.ended_waiters.extend(addresses.map(|key| (key, id)));
            }
            self.threads.remove(&id);
        }
        debug_assert!(self.lists_match_states(), "nothing can wake a thread of an ended group");
        members
    }

    /// The running thread begins to wait.
    pub(super) fn wait(&mut self, id: ThreadId, mut wait: Wait) {
        debug_assert!(self.is_running(id), "only a running thread begins to wait");
        // `poll` may list a descriptor twice.
        wait.keys.sort_unstable();
        wait.keys.dedup();
        wait.keys.iter().for_each(|key| self.waiters.entry(*key).or_default().push(id));
        self.deadlines.extend(wait.deadline_ns.map(|deadline_ns| (deadline_ns, id)));
        self.thread(id).state = State::Waiting { wait, since_ns: self.now_ns };
    }

    /// Wakes up to `count_max` of the threads that wait for a key. The seed chooses which.
    pub(super) fn wake(&mut self, key: Key, count_max: usize) -> Woken {
        let mut woken = Woken::default();
        while let Some(waiters) = self.waiters.get(&key).filter(|_| woken.count < count_max) {
            let id = waiters[choose(waiters.len(), &mut self.random)];
            self.make_ready(id, None);
            // A paused thread would not take a lock that nodes share, so the next waiter has to.
            if self.may_run(id) {
                woken.count += 1;
            }
        }
        if woken.count == 0 {
            woken.ended = self.ended_waiters.get(&key).copied();
        }
        woken
    }

    /// The running thread gives up its turn, and stays ready unless it is delayed.
    pub(super) fn interrupt(&mut self, id: ThreadId, why: Interruption) {
        debug_assert!(self.is_running(id), "only a running thread is interrupted");
        self.make_ready(id, None);
        let work = &mut self.thread(id).work;
        match why {
            Interruption::Preempted => {
                // A preemption is no work of the thread.
                work.turns = work.turns.saturating_sub(1);
                work.preemptions += 1;
                self.may_starve(id);
            }
            Interruption::Yielded => work.turns += YIELD_TURNS,
            Interruption::Exhausted => work.turns = TURNS_MAX,
            Interruption::Spinning => {
                self.end_delays();
                // Any delay lets all other threads run first.
                self.delay(id, self.now_ns + 1);
            }
        }
    }

    /// Chooses the thread that runs now. `None` if no thread is ready.
    pub(super) fn next(&mut self) -> Option<Turn> {
        loop {
            let count = self.runnable().count();
            let index = (count > 0).then(|| choose(count, &mut self.random))?;
            let id = self.runnable().nth(index)?;

            let now_ns = self.now_ns;
            let work = &mut self.thread(id).work;
            if work.at_ns != now_ns {
                *work = Work { at_ns: now_ns, is_busy: work.is_busy, ..Work::default() };
            }
            if work.turns >= if work.is_busy { BUSY_TURNS_MAX } else { TURNS_MAX } {
                work.is_busy = true;
                self.delay(id, now_ns + BUSY_DELAY_NS);
                continue;
            }
            // A thread that is woken can be late too. That needs no instrumented code.
            let is_first_turn = work.turns == 0 && work.preemptions == 0;
            work.turns += 1;
            if !(is_first_turn && self.may_starve(id)) {
                return Some(self.begin_turn(id));
            }
        }
    }

    /// Lets time pass.
    pub(super) fn advance_to(&mut self, now_ns: u64) {
        self.now_ns = self.now_ns.max(now_ns);
        while let Some(&(_, id)) = self.deadlines.first().filter(|(at_ns, _)| *at_ns <= self.now_ns) {
            self.expire(id);
        }
    }

    pub(super) fn next_deadline_ns(&self) -> Option<u64> {
        self.deadlines.first().map(|(at_ns, _)| *at_ns)
    }

    pub(super) const fn now_ns(&self) -> u64 {
        self.now_ns
    }

    /// Whether a linked thread is delayed that may run.
    pub(super) fn has_delayed(&self) -> bool {
        self.delayed().next().is_some()
    }

    /// Whether a thread is ready that may run.
    pub(super) fn has_ready(&self) -> bool {
        self.runnable().next().is_some()
    }

    /// Whether a thread could run instead of the running one.
    pub(super) fn has_alternative(&self) -> bool {
        self.has_ready() || self.has_delayed()
    }

    pub(super) fn has_delayed_in(&self, group: GroupId) -> bool {
        self.delayed().any(|id| self.threads[&id].group == Some(group))
    }

    /// Makes those threads ready, and forgets the work that they have done.
    pub(super) fn end_delays(&mut self) {
        for id in Vec::from_iter(self.delayed()) {
            self.expire(id);
            self.thread(id).work.turns = 0;
        }
    }

    /// Ends the first timed wait within the scope of [`settling`](Self::settling), unless its deadline is after `until_ns`.
    /// Returns its thread.
    pub(super) fn end_first_sleep(&mut self, until_ns: u64) -> Option<ThreadId> {
        let is_meant = |id: ThreadId| {
            let Thread { group, state, .. } = &self.threads[&id];
            let is_in_scope = match self.settling {
                Some(Scope::Group(meant)) => group.is_none_or(|group| group == meant),
                Some(Scope::Everybody) => self.may_run(id),
                Some(Scope::Nobody) | None => false,
            };
            is_in_scope && matches!(state, State::Waiting { .. })
        };
        let &(at_ns, id) = self.deadlines.iter().find(|(_, id)| is_meant(*id))?;
        // The simulation's thread may sleep for any time.
        (at_ns <= until_ns || self.waiting(ThreadId::SIMULATION)?.0.deadline_ns.is_some()).then(|| {
            self.expire(id);
            id
        })
    }

    /// Ends the wait of the simulation's thread. Returns its turn if that wait was over.
    pub(super) fn resume_simulation(&mut self) -> Option<Turn> {
        let State::Ready(timed_out_ns) = self.withdraw(ThreadId::SIMULATION) else { return None };
        Some(self.turn(ThreadId::SIMULATION, timed_out_ns, Slice::whole(0)))
    }

    /// What a thread waits for, and since when.
    pub(super) fn waiting(&self, id: ThreadId) -> Option<(&Wait, u64)> {
        let State::Waiting { wait, since_ns } = &self.threads.get(&id)?.state else { return None };
        Some((wait, *since_ns))
    }

    pub(super) fn is_running(&self, id: ThreadId) -> bool {
        matches!(self.threads.get(&id), Some(Thread { state: State::Running, .. }))
    }

    /// Whether it has worked at each tick since it last had a rest.
    pub(super) fn is_busy(&self, id: ThreadId) -> bool {
        self.threads.get(&id).is_some_and(|thread| thread.work.is_busy)
    }

    fn begin_turn(&mut self, id: ThreadId) -> Turn {
        debug_assert!(self.may_run(id), "a paused thread runs only to end a wait of the simulation");
        let State::Ready(timed_out_ns) = self.withdraw(id) else {
            unreachable!("only a ready thread is chosen")
        };
        let Thread { group, work, .. } = &self.threads[&id];
        let steps = if work.is_busy { BUSY_STEPS_MAX } else { STEPS_MAX };
        let slice = match group.filter(|_| self.settling.is_none() && work.preemptions < PREEMPTIONS_MAX) {
            Some(group) => self.groups[group.0].preemption.slice(steps, &mut self.random),
            None => Slice::whole(steps),
        };
        self.turn(id, timed_out_ns, slice)
    }

    fn turn(&self, thread: ThreadId, timed_out_ns: Option<u64>, slice: Slice) -> Turn {
        let wakeup = if timed_out_ns.is_some() { Wakeup::TimedOut } else { Wakeup::Woken };
        Turn { thread, wakeup, time_ns: self.now_ns.max(timed_out_ns.unwrap_or(0)), slice }
    }

    /// Returns whether the ready thread starves from now on.
    fn may_starve(&mut self, id: ThreadId) -> bool {
        let Some(group) = self.threads[&id].group.filter(|_| self.settling.is_none()) else { return false };
        let until_ns = self.groups[group.0].preemption.starve(self.now_ns, &mut self.random);
        until_ns.inspect(|until_ns| self.delay(id, *until_ns)).is_some()
    }

    fn delay(&mut self, id: ThreadId, until_ns: u64) {
        debug_assert!(until_ns > self.now_ns, "a delay lets time pass");
        let State::Ready(timed_out_ns) = self.withdraw(id) else {
            unreachable!("only a ready thread is delayed")
        };
        self.deadlines.insert((until_ns, id));
        self.thread(id).state = State::Delayed { until_ns, timed_out_ns };
    }

    /// The deadline of a waiting or delayed thread has come.
    fn expire(&mut self, id: ThreadId) {
        let timed_out_ns = match &self.threads[&id].state {
            State::Waiting { wait, .. } => wait.deadline_ns,
            State::Delayed { timed_out_ns, .. } => *timed_out_ns,
            State::Running | State::Ready(_) => unreachable!("such a thread has no deadline"),
        };
        self.make_ready(id, timed_out_ns);
    }

    fn make_ready(&mut self, id: ThreadId, timed_out_ns: Option<u64>) {
        let has_rested =
            matches!(self.withdraw(id), State::Waiting { since_ns, .. } if since_ns < self.now_ns);
        let thread = self.thread(id);
        thread.state = State::Ready(timed_out_ns);
        thread.work.is_busy &= !has_rested;
        self.ready.push(id);
    }

    /// Takes a thread out of all lists, so that it counts as running. Returns its state.
    fn withdraw(&mut self, id: ThreadId) -> State {
        let state = std::mem::replace(&mut self.thread(id).state, State::Running);
        debug_assert_eq!(
            self.ready.contains(&id),
            matches!(state, State::Ready(_)),
            "exactly the ready threads are listed"
        );
        match &state {
            State::Running => {}
            State::Ready(_) => self.ready.retain(|other| *other != id),
            State::Delayed { until_ns, .. } => _ = self.deadlines.remove(&(*until_ns, id)),
            State::Waiting { wait, .. } => {
                wait.deadline_ns.inspect(|deadline_ns| _ = self.deadlines.remove(&(*deadline_ns, id)));
                for key in &wait.keys {
                    let waiters = self.waiters.get_mut(key).expect("a waiting thread is listed for its keys");
                    waiters.retain(|other| *other != id);
                    if waiters.is_empty() {
                        self.waiters.remove(key);
                    }
                }
            }
        }
        state
    }

    /// Whether each entry of a list names a thread in the state for that list. This is too slow for each turn.
    fn lists_match_states(&self) -> bool {
        let state = |id| self.threads.get(id).map(|thread| &thread.state);
        let waits_for = |id, key| self.waiting(id).is_some_and(|(wait, _)| wait.keys.contains(key));
        let deadline_ns = |id| match state(id)? {
            State::Waiting { wait, .. } => wait.deadline_ns,
            State::Delayed { until_ns, .. } => Some(*until_ns),
            State::Running | State::Ready(_) => None,
        };
        self.ready.iter().all(|id| matches!(state(id), Some(State::Ready(_))))
            && self.waiters.iter().all(|(key, ids)| ids.iter().all(|id| waits_for(*id, key)))
            && self.deadlines.iter().all(|(at_ns, id)| deadline_ns(id) == Some(*at_ns))
    }

    fn runnable(&self) -> impl Iterator<Item = ThreadId> {
        self.ready.iter().copied().filter(|id| *id != ThreadId::SIMULATION && self.may_run(*id))
    }

    fn delayed(&self) -> impl Iterator<Item = ThreadId> {
        let ids = self.deadlines.iter().map(|(_, id)| *id);
        ids.filter(|id| {
            matches!(self.threads[id].state, State::Delayed { .. })
                && self.may_run(*id)
                && !self.is_traced(*id)
        })
    }

    fn may_run(&self, id: ThreadId) -> bool {
        let is_helping = |group| self.settling == Some(Scope::Group(group));
        let thread = &self.threads[&id];
        // A program that ran on to its next wait could never crash between two calls.
        if thread.is_traced && self.settling.is_some() {
            return false;
        }
        thread.group.is_none_or(|group| !self.groups[group.0].is_paused || is_helping(group))
    }

    fn thread(&mut self, id: ThreadId) -> &mut Thread {
        self.threads.get_mut(&id).expect("a thread is known until it ends")
    }
}

/// Draws nothing where there is no choice.
fn choose(count: usize, random: &mut Random) -> usize {
    if count == 1 { 0 } else { random.below(count as u64) as usize }
}

/// A thread that has had so many turns at one instant is busy. Few threads that will come to rest need more.
const TURNS_MAX: u32 = 10_000;
/// The same for the steps of one turn.
const STEPS_MAX: u32 = 10_000_000;
/// A busy thread is delayed for a tick of tokio's clock, and then does about as much as a processor would in that time.
const BUSY_DELAY_NS: u64 = 1_000_000;
const BUSY_TURNS_MAX: u32 = 100;
const BUSY_STEPS_MAX: u32 = 1_000_000;
/// A yield counts as so many further turns, because a thread that keeps yielding waits for something.
const YIELD_TURNS: u32 = 9;
/// A thread is preempted so often at one instant, so that a long computation does not switch at each round of its loop.
const PREEMPTIONS_MAX: u32 = 1_000;
