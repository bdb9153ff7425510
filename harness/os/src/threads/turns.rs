//! Passes the turn between real threads, as the [`Scheduler`] says.
//!
//! Each thread sleeps at a gate of its own, and opens that of its successor. If no thread is ready, the turn goes back to the
//! simulation's thread. All state is behind one lock, which no thread holds while it runs other code.
//!
//! A thread of a program has no gate. The simulation's thread takes its turns, because only that thread may trace it.

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::mem::take;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use litemap::LiteMap;

// Not those of parking_lot, whose table of waiting threads a preempted thread may have locked.
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use regatta_types::random::Random;

use super::awaited::{Awaited, Cause};
use super::limits::{Holder, Limit, Stack};
use super::listing::{self, Activity, Listed, Listing};
use super::preemption::Preemption;
use super::scheduler::{GroupId, Interruption, Scheduler, Scope, ThreadId, Turn};
use super::wait::{Key, Reason, Wait};
use crate::allocation::uncounted;

thread_local! {
    /// It has no destructor, so that it can be read at any time.
    static IS_SCHEDULING: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread is within a method of [`Threads`]. Its waits must then be left to the kernel.
#[inline]
pub(crate) fn is_scheduling() -> bool {
    IS_SCHEDULING.get()
}

/// Runs the threads of programs.
pub(crate) trait TakesTurns: Send + Sync {
    /// Runs a thread until it waits, is interrupted or is removed. A thread that does none of these never runs again.
    fn take_turn(&self, turn: Turn);
}

/// The threads of all nodes of one simulation.
pub struct Threads {
    state: Mutex<State>,
    simulation_gate: Arc<Condvar>,
    /// Tells a listing that a thread has left its backtrace.
    traced: Condvar,
    /// Asks the thread with this id in the kernel to give up its turn if it waits for a spin lock.
    probe: fn(i32),
    /// Whether [`run`](Self::run) may have something to do, apart from deadlines.
    needs_run: AtomicBool,
    /// That of the scheduler, readable without the lock.
    now_ns: AtomicU64,
}

struct State {
    scheduler: Scheduler,
    /// `None` while the simulation's thread has the turn.
    turn: Option<Turn>,
    /// How many turns have begun.
    turns: u64,
    /// Also those of ended groups.
    members: LiteMap<ThreadId, Member>,
    /// The node of each group.
    nodes: LiteMap<GroupId, Arc<str>>,
    ended: BTreeSet<GroupId>,
    /// Gates are used again. Otherwise a thread that has just opened one might be the last to hold it, and would free it beside
    /// the thread that has the turn.
    spare_gates: Vec<Arc<Condvar>>,
    /// Waits until the thread that has just ended is gone.
    await_exit: Option<Box<dyn FnOnce() + Send>>,
    notes: BTreeSet<String>,
    /// The first call that is not modelled. Later calls may follow from it.
    limit: Option<Limit>,
    may_probe: bool,
    tracer: Option<Weak<dyn TakesTurns>>,
    /// How many calls have woken a thread.
    wakes: u64,
}

struct Member {
    group: GroupId,
    gate: Arc<Condvar>,
    /// What the C library calls it.
    handle: Option<u64>,
    /// What the kernel calls it.
    kernel_id: Option<i32>,
    name: Option<String>,
    /// Set while it sleeps in a signal handler.
    spin: Option<Spin>,
    /// Whether a [`Key::UnseenEvent`] has come while it did not wait. It may have looked for events just before that.
    has_missed_event: bool,
    wants_backtrace: bool,
    backtrace: Option<Backtrace>,
}

/// How far a thread has come in [`Threads::interrupt_spin`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Spin {
    /// It still has the turn in which it has spun.
    Noticed,
    /// It has lost that turn, and goes on with its next turn.
    Interrupted,
}

type Locked<'a> = MutexGuard<'a, State>;

/// For the simulation's thread. Its clock must be the real one during these calls.
impl Threads {
    /// A simulation without threads. `probe` gets the kernel's id of a thread that may wait for a spin lock.
    pub fn new(random: Random, probe: fn(i32)) -> Self {
        let state = State {
            scheduler: Scheduler::new(random),
            turn: None,
            turns: 0,
            members: LiteMap::new(),
            nodes: LiteMap::new(),
            ended: BTreeSet::new(),
            spare_gates: Vec::new(),
            await_exit: None,
            notes: BTreeSet::new(),
            limit: None,
            may_probe: true,
            tracer: None,
            wakes: 0,
        };
        Self {
            state: Mutex::new(state),
            simulation_gate: Arc::default(),
            traced: Condvar::new(),
            probe,
            needs_run: false.into(),
            now_ns: 0.into(),
        }
    }

    /// A node starts, so far without a thread.
    pub fn add_group(&self, node: &str, preemption: Preemption) -> GroupId {
        self.with(|mut state| {
            let group = state.scheduler.add_group(preemption);
            state.nodes.insert(group, node.into());
            group
        })
    }

    /// Whether [`run`](Self::run) may have something to do, apart from deadlines.
    #[inline]
    pub fn needs_run(&self) -> bool {
        self.needs_run.load(Relaxed)
    }

    /// The time has come that [`run`](Self::run) has returned.
    pub fn ask_for_run(&self) {
        self.needs_run.store(true, Relaxed);
    }

    /// Runs the threads at this time until none is ready. Returns when the next one will be, unless it is woken before.
    pub fn run(&self, now_ns: u64) -> Option<u64> {
        self.with(|mut state| {
            self.advance_to(&mut state, now_ns);
            let state = self.run_ready(state);
            // A thread outside of the simulation may have woken another while the turn came back.
            self.needs_run.store(state.scheduler.has_ready(), Relaxed);
            state.scheduler.next_deadline_ns()
        })
    }

    /// Lets each thread run on until it waits, so that it can be stopped. Only a thread that never waits is left elsewhere.
    pub fn settle(&self, now_ns: u64) {
        self.with(|mut state| {
            self.advance_to(&mut state, now_ns);
            state.scheduler.settling = Some(Scope::Nobody);
            for _ in 0..SETTLE_ROUNDS {
                state.scheduler.end_delays();
                state = self.run_ready(state);
            }
            state.scheduler.settling = None;
        });
    }

    /// Stops the threads of a group, or lets them go on. They must have [settled](Self::settle).
    pub fn pause(&self, group: GroupId, is_paused: bool) {
        self.with(|mut state| {
            if is_paused && state.scheduler.has_delayed_in(group) {
                let note = format!(
                    "`{}` has a thread that never waits; it was stopped where it was, and may hold a lock that nodes share",
                    state.nodes[&group]
                );
                state.notes.insert(note);
            }
            state.scheduler.pause(group, is_paused);
        });
        self.needs_run.store(true, Relaxed);
    }

    /// Stops them for good. They must have [settled](Self::settle).
    pub fn end_group(&self, group: GroupId) {
        self.with(|mut state| {
            if !state.scheduler.end_group(group).is_empty() {
                state.ended.insert(group);
            }
        });
    }

    /// The simulation's thread has to wait if `is_blocked`, and runs the threads meanwhile. Time cannot pass, so the sleeps
    /// within `scope` end early. Returns `None` if the threads have not ended its wait.
    pub(crate) fn wait_in_simulation(
        &self,
        wait: Wait,
        is_blocked: &dyn Fn() -> bool,
        scope: Scope,
        now_ns: u64,
    ) -> Option<Turn> {
        self.with(|mut state| {
            self.advance_to(&mut state, now_ns);
            let keys = wait.keys.clone();
            state.scheduler.wait(ThreadId::SIMULATION, wait);
            if !is_blocked() {
                keys.into_iter().for_each(|key| _ = state.scheduler.wake(key, usize::MAX));
            }

            state.scheduler.settling = Some(scope);
            while state.scheduler.waiting(ThreadId::SIMULATION).is_some() {
                state.scheduler.end_delays();
                state = self.run_ready(state);
                let is_over = state.scheduler.waiting(ThreadId::SIMULATION).is_none();
                if !is_over && !state.end_first_sleep() && !state.scheduler.has_delayed() {
                    break;
                }
            }
            state.scheduler.settling = None;
            state.scheduler.resume_simulation()
        })
    }

    /// Whether a thread stands still at a place where it may hold any lock.
    pub(crate) fn has_delayed(&self) -> bool {
        self.with(|state| state.scheduler.has_delayed())
    }

    fn advance_to(&self, state: &mut State, now_ns: u64) {
        debug_assert_eq!(state.holder(), ThreadId::SIMULATION, "time stands still during a turn");
        state.scheduler.advance_to(now_ns);
        self.now_ns.store(state.scheduler.now_ns(), Relaxed);
        self.needs_run.store(true, Relaxed);
    }

    fn run_ready<'a>(&'a self, state: Locked<'a>) -> Locked<'a> {
        self.switch(state, ThreadId::SIMULATION)
    }
}

/// For the threads of nodes. A method that returns a [`Turn`] returns when the thread has that turn.
impl Threads {
    /// The time at which threads have last been run.
    pub(crate) fn now_ns(&self) -> u64 {
        self.now_ns.load(Relaxed)
    }

    /// The new thread is ready, and must call [`begin`](Self::begin) first.
    pub(crate) fn add_thread(&self, group: GroupId) -> ThreadId {
        self.needs_run.store(true, Relaxed);
        self.with(|mut state| {
            let id = state.scheduler.add_thread(group);
            let gate = state.spare_gates.pop().unwrap_or_default();
            let member = Member {
                group,
                gate,
                handle: None,
                kernel_id: None,
                name: None,
                spin: None,
                has_missed_event: false,
                wants_backtrace: false,
                backtrace: None,
            };
            state.members.insert(id, member);
            id
        })
    }

    /// The operating system has started the thread, or with `None` has refused it.
    pub(crate) fn has_started(&self, id: ThreadId, handle: Option<u64>) {
        self.with(|mut state| match handle {
            Some(_) => state.member(id).handle = handle,
            None => state.remove(id),
        });
    }

    /// The thread with this handle, unless it has come to its end.
    pub(crate) fn find(&self, handle: u64) -> Option<ThreadId> {
        self.with(|state| state.members.iter().find(|(_, it)| it.handle == Some(handle)).map(|(id, _)| *id))
    }

    /// Lets the thread be probed.
    pub(crate) fn set_kernel_id(&self, id: ThreadId, kernel_id: i32) {
        self.with(|mut state| state.member(id).kernel_id = Some(kernel_id));
    }

    pub(crate) fn set_name(&self, id: ThreadId, name: String) {
        self.with(|mut state| state.member(id).name = Some(name));
    }

    /// The calling thread, which has the turn, makes a call that is not modelled.
    pub(crate) fn note_limit(&self, call: &str, remedy: &'static str) {
        let Some(caller) = self.holder().filter(|_| self.limit().is_none()) else { return };
        let stack = Stack::OfService(Some(Arc::new(Backtrace::force_capture())));
        self.with(|mut state| state.limit = Some(Limit { call: call.to_owned(), remedy, caller, stack }));
    }

    pub(crate) fn begin(&self, id: ThreadId) -> Turn {
        self.with(|state| self.sleep(state, id).own_turn())
    }

    /// Waits, unless `is_blocked` is false. No wake-up can come between that check and the wait.
    pub(crate) fn wait(&self, id: ThreadId, wait: Wait, is_blocked: &dyn Fn() -> bool) -> Option<Turn> {
        self.with(|mut state| {
            if wait.keys.contains(&Key::UnseenEvent) && take(&mut state.member(id).has_missed_event) {
                return None;
            }
            is_blocked().then(|| {
                state.scheduler.wait(id, wait);
                self.switch(state, id).own_turn()
            })
        })
    }

    /// For [`Interruption::Spinning`], the calling thread neither allocates nor frees.
    pub(crate) fn interrupt(&self, id: ThreadId, why: Interruption) -> Turn {
        if why == Interruption::Spinning {
            return self.interrupt_spin(id);
        }
        self.with(|mut state| {
            state.scheduler.interrupt(id, why);
            self.switch(state, id).own_turn()
        })
    }

    /// A signal handler calls this, perhaps within the allocator. So the thread only sleeps, and the simulation's thread
    /// [does the rest](Self::act_for_spinner).
    fn interrupt_spin(&self, id: ThreadId) -> Turn {
        self.with(|mut state| {
            state.member(id).spin = Some(Spin::Noticed);
            self.simulation_gate.notify_one();

            let gate = self.gate(&state, id);
            let woken = gate.wait_while(state, |state| state.member(id).spin.is_some());
            woken.unwrap_or_else(PoisonError::into_inner).own_turn()
        })
    }

    /// Passes the turn on for good. The successor calls `await_exit` first.
    pub(crate) fn end(&self, id: ThreadId, await_exit: Box<dyn FnOnce() + Send>) {
        self.with(|mut state| {
            debug_assert_eq!(state.holder(), id, "a thread keeps the turn until its end");
            state.remove(id);
            debug_assert!(state.await_exit.is_none(), "no thread runs beside one that ends");
            state.await_exit = Some(await_exit);
            let gate = self.choose_next(&mut state);
            drop(state);
            gate.notify_one();
        });
    }

    /// Wakes up to `count_max` threads that wait for a key, and returns how many. Any thread may call this.
    pub(crate) fn wake(&self, key: Key, count_max: usize) -> usize {
        self.with(|mut state| {
            if key == Key::UnseenEvent {
                state.mark_missed_event();
            }
            let woken = state.scheduler.wake(key, count_max);
            if woken.count > 0 {
                state.wakes += 1;
                self.needs_run.store(true, Relaxed);
            }
            if let Some((waker, ended)) = state.turn.map(|turn| turn.thread).zip(woken.ended) {
                state.note_ended_waiter(waker, ended);
            }
            woken.count
        })
    }

    /// Gives the turn to the thread that is next, and sleeps until it comes back.
    fn switch<'a>(&'a self, mut state: Locked<'a>, id: ThreadId) -> Locked<'a> {
        debug_assert_eq!(state.holder(), id, "only the thread that has the turn passes it on");
        let gate = self.choose_next(&mut state);
        if state.holder() == id {
            return state;
        }
        if id == ThreadId::SIMULATION && state.scheduler.is_traced(state.holder()) {
            return self.sleep(state, id);
        }
        // Without the lock, for which the successor would have to wait.
        drop(state);
        gate.notify_one();
        self.sleep(self.lock(), id)
    }

    /// Returns the gate of the thread that has the turn now, or of the thread that acts for it.
    fn choose_next(&self, state: &mut State) -> Arc<Condvar> {
        debug_assert!(
            state.turn.is_none_or(|turn| !state.scheduler.is_running(turn.thread)),
            "one thread runs at a time"
        );
        state.turn = state.scheduler.next();
        state.turns += 1;
        let is_passive = state.spin_of_holder().is_some() || state.scheduler.is_traced(state.holder());
        let actor = if is_passive { ThreadId::SIMULATION } else { state.holder() };
        self.gate(state, actor)
    }

    fn sleep<'a>(&'a self, mut state: Locked<'a>, id: ThreadId) -> Locked<'a> {
        let gate = self.gate(&state, id);
        while state.holder() != id {
            if let Some(member) = state.members.get_mut(&id).filter(|member| member.wants_backtrace) {
                member.wants_backtrace = false;
                member.backtrace = Some(Backtrace::force_capture());
                self.traced.notify_one();
            }
            state = if id != ThreadId::SIMULATION {
                gate.wait(state).unwrap_or_else(PoisonError::into_inner)
            } else if let Some(spin) = state.spin_of_holder() {
                uncounted(|| self.act_for_spinner(state, spin))
            } else if state.scheduler.is_traced(state.holder()) {
                uncounted(|| self.act_for_traced(state))
            } else {
                self.watch(state)
            };
        }
        self.await_predecessor(state)
    }

    /// The simulation's thread ends or begins the turn of a thread that sleeps in a signal handler.
    fn act_for_spinner<'a>(&'a self, mut state: Locked<'a>, spin: Spin) -> Locked<'a> {
        let id = state.holder();
        match spin {
            Spin::Noticed => {
                state.member(id).spin = Some(Spin::Interrupted);
                state.scheduler.interrupt(id, Interruption::Spinning);
                self.choose_next(&mut state).notify_one();
            }
            Spin::Interrupted => {
                state = self.await_predecessor(state);
                state.member(id).spin = None;
                state.member(id).gate.notify_one();
            }
        }
        state
    }

    /// The simulation's thread takes the turn of a thread of a program, and passes it on.
    fn act_for_traced<'a>(&'a self, state: Locked<'a>) -> Locked<'a> {
        let state = self.await_predecessor(state);
        let turn = state.own_turn();
        let tracer = state.tracer.as_ref().and_then(Weak::upgrade);
        // The calls of the program wake other threads, which takes the lock.
        drop(state);
        if let Some(tracer) = tracer {
            tracer.take_turn(turn);
        }

        let mut state = self.lock();
        if state.scheduler.is_running(turn.thread) {
            state
                .scheduler
                .wait(turn.thread, Wait { keys: Vec::new(), deadline_ns: None, reason: Reason::Sleep });
        }
        let gate = self.choose_next(&mut state);
        if !Arc::ptr_eq(&gate, &self.simulation_gate) {
            gate.notify_one();
        }
        state
    }

    /// If the last turn was the end of a thread, waits until that thread is gone.
    fn await_predecessor<'a>(&'a self, mut state: Locked<'a>) -> Locked<'a> {
        // The thread that ends may still need the lock, to wake another.
        let Some(await_exit) = state.await_exit.take() else { return state };
        drop(state);
        await_exit();
        self.lock()
    }

    /// The simulation's thread sleeps for a moment, and probes a thread that has kept its turn for all that time.
    fn watch<'a>(&'a self, state: Locked<'a>) -> Locked<'a> {
        let turns = state.turns;
        let state =
            self.simulation_gate.wait_timeout(state, PROBE_EVERY).unwrap_or_else(PoisonError::into_inner).0;
        if state.may_probe
            && state.turns == turns
            && state.spin_of_holder().is_none()
            && state.scheduler.has_alternative()
        {
            state.members.get(&state.holder()).and_then(|member| member.kernel_id).map(self.probe);
        }
        state
    }

    fn gate(&self, state: &State, id: ThreadId) -> Arc<Condvar> {
        state.members.get(&id).map_or(&self.simulation_gate, |member| &member.gate).clone()
    }
}

/// For the tracer of programs. None of these passes the turn on.
#[cfg(traces_programs)]
impl Threads {
    pub(crate) fn set_tracer(&self, tracer: Weak<dyn TakesTurns>) {
        self.with(|mut state| state.tracer = Some(tracer));
    }

    /// The new thread is ready. A listing shows it only if it has a name.
    pub(crate) fn add_traced(&self, group: GroupId, name: Option<String>) -> ThreadId {
        let id = self.add_thread(group);
        self.with(|mut state| {
            state.scheduler.mark_traced(id);
            state.wakes += 1;
            match name {
                Some(_) => state.member(id).name = name,
                None => _ = state.members.remove(&id),
            }
        });
        id
    }

    pub(crate) fn remove_traced(&self, id: ThreadId) {
        self.with(|mut state| {
            // The scheduler has forgotten the thread if its group has ended.
            if state.scheduler.is_traced(id) {
                state.scheduler.remove_thread(id);
            }
            state.members.remove(&id);
        });
    }

    pub(crate) fn wait_traced(&self, id: ThreadId, wait: Wait) {
        self.with(|mut state| state.scheduler.wait(id, wait));
    }

    pub(crate) fn interrupt_traced(&self, id: ThreadId, why: Interruption) {
        self.with(|mut state| state.scheduler.interrupt(id, why));
    }

    /// How many calls have woken a thread, or have started a thread of a program.
    pub(crate) fn wakes(&self) -> u64 {
        self.with(|state| state.wakes)
    }

    /// What a report calls a thread.
    pub(crate) fn name_of(&self, id: ThreadId) -> String {
        self.with(|mut state| listing::name(state.member(id).name.as_deref()))
    }

    /// Only the first limit of a run is kept.
    pub(crate) fn set_limit(&self, limit: Limit) {
        self.with(|mut state| _ = state.limit.get_or_insert(limit));
    }
}

/// For reports. Any thread may call these.
impl Threads {
    /// The node and the name of the thread that has the turn, unless that is the simulation's.
    pub fn running(&self) -> Option<(Arc<str>, String)> {
        self.holder().map(|holder| (holder.node, holder.name))
    }

    pub(crate) fn holder(&self) -> Option<Holder> {
        self.with(|state| {
            let member = state.members.get(&state.holder())?;
            let name = listing::name(member.name.as_deref());
            Some(Holder { node: state.nodes[&member.group].clone(), name, kernel_id: member.kernel_id })
        })
    }

    /// The first call that a thread has made although it is not modelled.
    pub fn limit(&self) -> Option<Limit> {
        self.with(|state| state.limit.clone())
    }

    /// Looks at the thread that has the turn. Meanwhile it gets no probe, which would wake it from a call of the kernel.
    pub(crate) fn without_probes<T>(&self, look: impl FnOnce() -> T) -> T {
        self.with(|mut state| state.may_probe = false);
        let seen = look();
        self.with(|mut state| state.may_probe = true);
        seen
    }

    /// What limits the worth of the run, each as a sentence.
    pub fn notes(&self) -> Vec<String> {
        self.with(|state| state.notes.iter().cloned().collect())
    }

    /// Says what the threads of the running nodes do, and where. The caller's clock must be the real one.
    pub fn list(&self, listing: Listing, awaited: &Awaited, now_ns: u64) -> String {
        let listed = self.with(|mut state| {
            let is_alive = |member: &Member| !state.ended.contains(&member.group);
            let ids: Vec<ThreadId> =
                state.members.iter().filter(|(_, it)| is_alive(it)).map(|(id, _)| *id).collect();

            let mut listed = Vec::new();
            for id in ids {
                let Some(thread) = state.listed(id, awaited).filter(|it| it.is_in(listing, now_ns)) else {
                    continue;
                };
                let backtrace;
                (state, backtrace) = self.backtrace(state, id);
                listed.push(Listed { backtrace, ..thread });
            }
            state.note_static_lock(&listed);
            listed
        });
        listing::text(listed)
    }

    /// A thread can only trace its own stack, so this asks it to. The thread that runs cannot be asked, nor can a thread
    /// in a signal handler, because tracing allocates, nor a thread of a program.
    fn backtrace<'a>(&'a self, mut state: Locked<'a>, id: ThreadId) -> (Locked<'a>, Option<Backtrace>) {
        let can_answer = state.holder() != id && !state.scheduler.is_traced(id);
        let Some(member) = state.members.get_mut(&id).filter(|it| can_answer && it.spin.is_none()) else {
            return (state, None);
        };
        member.wants_backtrace = true;
        member.gate.notify_one();

        let is_open = |state: &mut State| state.members.get(&id).is_some_and(|member| member.wants_backtrace);
        let waited = self.traced.wait_timeout_while(state, BACKTRACE_WITHIN, is_open);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
        let backtrace = state.members.get_mut(&id).and_then(|member| member.backtrace.take());
        (state, backtrace)
    }

    fn with<'a, T>(&'a self, act: impl FnOnce(Locked<'a>) -> T) -> T {
        let was_scheduling = IS_SCHEDULING.replace(true);
        let result = act(self.lock());
        IS_SCHEDULING.set(was_scheduling);
        result
    }

    fn lock(&self) -> Locked<'_> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn holder(&self) -> ThreadId {
        self.turn.map_or(ThreadId::SIMULATION, |turn| turn.thread)
    }

    fn spin_of_holder(&self) -> Option<Spin> {
        self.members.get(&self.holder())?.spin
    }

    fn own_turn(&self) -> Turn {
        self.turn.expect("a thread of a node has the turn")
    }

    fn member(&mut self, id: ThreadId) -> &mut Member {
        self.members.get_mut(&id).expect("a thread is known until it ends")
    }

    fn remove(&mut self, id: ThreadId) {
        self.scheduler.remove_thread(id);
        self.spare_gates.extend(self.members.remove(&id).map(|member| member.gate));
    }

    fn mark_missed_event(&mut self) {
        for (id, member) in &mut self.members {
            member.has_missed_event |= self.scheduler.waiting(*id).is_none();
        }
    }

    /// Returns whether there was a sleep to end.
    fn end_first_sleep(&mut self) -> bool {
        let until_ns = self.scheduler.now_ns().saturating_add(AHEAD_NS_MAX);
        let Some(id) = self.scheduler.end_first_sleep(until_ns) else { return false };
        if let Some(member) = self.members.get(&id) {
            self.notes.insert(format!(
                "a process or a client has blocked until a thread of `{}` went on, so sleeps of that node have ended early",
                self.nodes[&member.group]
            ));
        }
        true
    }

    fn note_ended_waiter(&mut self, waker: ThreadId, ended: ThreadId) {
        let [waker, ended] = [waker, ended].map(|id| &self.members[&id]);
        self.notes.insert(format!(
            "`{}` has tried to wake a thread that has ended with an earlier start of `{}`; \
             a pool of threads or a lock in a `static` outlives a crash only in the simulator; {STATIC_REMEDY}",
            self.nodes[&waker.group], self.nodes[&ended.group]
        ));
    }

    fn note_static_lock(&mut self, listed: &[Listed]) {
        let waiter = listed
            .iter()
            .find(|it| matches!(it.activity, Activity::Waits { reason: Reason::StaticLock, .. }));
        if let Some(Listed { node, .. }) = waiter.filter(|_| !self.ended.is_empty()) {
            self.notes.insert(format!(
                "`{node}` waits for a lock in a `static`; a crashed node may still hold that `static`, \
                 which a real crash would have reset; {STATIC_REMEDY}"
            ));
        }
    }

    fn listed(&self, id: ThreadId, awaited: &Awaited) -> Option<Listed> {
        let member = self.members.get(&id)?;
        let activity = match self.scheduler.waiting(id) {
            Some((wait, since_ns)) => {
                let since_ns = awaited.calls.0.get(&id).map_or(since_ns, |call| call.began_ns);
                Activity::Waits { reason: wait.reason, since_ns, has_deadline: wait.deadline_ns.is_some() }
            }
            None if self.holder() == id => Activity::Runs,
            None if self.scheduler.is_busy(id) => Activity::Spins,
            None => Activity::IsReady,
        };
        Some(Listed {
            node: self.nodes[&member.group].clone(),
            name: member.name.clone(),
            activity,
            cause: self
                .scheduler
                .waiting(id)
                .map_or(Cause::Unknown, |(wait, _)| awaited.cause(id, &wait.keys)),
            backtrace: None,
        })
    }
}

/// What to do about a `static` that outlives its node. It may be private to a library.
pub const STATIC_REMEDY: &str =
    "give each start a value of its own, or use `--world process`, where each start is a new program";
/// How far the clocks of a node may get ahead while the simulation's thread waits. If the threads have not ended its wait by then,
/// they need the network, and only their periodic work would go on.
const AHEAD_NS_MAX: u64 = 60_000_000_000;
/// A busy thread gets the work of so many ticks to reach a wait.
const SETTLE_ROUNDS: u32 = 20;
/// In real time. Few turns take so long, and each wait for a spin lock takes a few times as long.
const PROBE_EVERY: Duration = Duration::from_millis(1);
/// How long a listing waits for a thread on a busy machine.
const BACKTRACE_WITHIN: Duration = Duration::from_secs(2);
