//! What the calling thread is to the scheduler of a simulation, and what it does instead of blocking.

use std::cell::Cell;
#[cfg(target_os = "linux")]
use std::ffi::{c_int, c_long};
use std::marker::PhantomData;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Once, PoisonError, Weak};
use std::time::Duration;

use super::slot::Slot;
use super::start::{self, Start};
use super::{IS_REAL, Simulated, is_simulated, real};
use crate::threads::{
    GroupId, Interruption, Key, Reason, Scope, Slice, ThreadId, Threads, Turn, Wait, Wakeup, is_scheduling,
};

/// What the threads of one start of a node share.
pub struct NodeThreads {
    /// The scheduler of the simulation.
    pub threads: Arc<Threads>,
    /// What the scheduler calls this start.
    pub group: GroupId,
    /// The clocks, the randomness and the sockets.
    pub system: Arc<dyn Simulated>,
    /// Gives the calling thread the node's name, its log and its observers.
    pub adopt: Box<dyn Fn() + Send + Sync>,
    /// Draws how long a sync takes before and after the moment at which its data is durable.
    pub sync_times: Box<dyn Fn() -> [Duration; 2] + Send + Sync>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// It runs a simulation that has threads.
    Simulation,
    /// It is a thread of a node.
    Member(ThreadId),
}

thread_local! {
    /// These have no destructors, so that they can be read at any time.
    static THREADS: Slot<Threads> = const { Slot::new() };
    /// Unlike the simulated system, the role stays while the harness answers a call, because it may need a lock for that.
    static ROLE: Cell<Option<Role>> = const { Cell::new(None) };
    /// What is left of this thread's turn. It has no steps on a thread that cannot be preempted.
    static SLICE: Cell<Slice> = const { Cell::new(Slice::whole(0)) };
    static TURNS_BEGUN: Cell<u64> = const { Cell::new(0) };
    /// How many mutexes of C it holds. SQLite and allocators guard their global state with those.
    static MUTEXES_HELD: Cell<u32> = const { Cell::new(0) };
    /// Whether the thread is within [`wake_from_outside`], whose own lock may wake too.
    static IS_WAKING: Cell<bool> = const { Cell::new(false) };
}

/// The schedulers of this program. It is a `static`, because a thread outside of a simulation does not know whom it wakes.
static ALL: Mutex<Vec<Weak<Threads>>> = Mutex::new(Vec::new());
/// How many of them are in use.
static IN_USE: AtomicUsize = AtomicUsize::new(0);

/// Keeps a thread in its role until it is dropped.
#[must_use]
pub struct Joined {
    role: Role,
    _not_send: PhantomData<*const ()>,
}

/// Makes this thread the one that runs these threads.
pub fn run_here(threads: &Arc<Threads>) -> Joined {
    let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
    all.retain(|other| other.strong_count() > 0);
    all.push(Arc::downgrade(threads));
    drop(all);

    static AT_FORK: Once = Once::new();
    // SAFETY: the function only sets plain values.
    AT_FORK.call_once(|| _ = unsafe { libc::pthread_atfork(None, None, Some(leave_in_child)) });

    IN_USE.fetch_add(1, Relaxed);
    join(threads, Role::Simulation)
}

/// The child of a `fork` has no other thread to which it could pass its turn.
extern "C" fn leave_in_child() {
    IN_USE.store(0, Relaxed);
    if ROLE.take().is_some() {
        SLICE.set(Slice::whole(0));
        IS_REAL.set(true);
    }
}

pub(super) fn join(threads: &Arc<Threads>, role: Role) -> Joined {
    THREADS.with(|slot| slot.replace(Some(threads.clone())));
    ROLE.set(Some(role));
    Joined { role, _not_send: PhantomData }
}

impl Drop for Joined {
    fn drop(&mut self) {
        ROLE.set(None);
        SLICE.set(Slice::whole(0));
        if self.role == Role::Simulation {
            IN_USE.fetch_sub(1, Relaxed);
        }
        THREADS.with(|slot| slot.replace(None));
    }
}

/// Whether any simulation of this program has threads. All other calls skip them, and keep their speed.
#[inline]
pub(super) fn are_in_use() -> bool {
    IN_USE.load(Relaxed) > 0
}

/// Whether this thread belongs to a simulated node, and takes turns.
#[inline]
pub fn is_member() -> bool {
    matches!(role(), Some(Role::Member(_)))
}

/// Whether this thread runs a simulation that has threads.
pub fn runs_simulation() -> bool {
    role() == Some(Role::Simulation)
}

/// Whether this thread runs code of a node whose threads take turns. The simulation's thread does so for its processes.
#[inline]
pub fn is_on_node() -> bool {
    role().is_some() && group().is_some()
}

#[inline]
pub(super) fn role() -> Option<Role> {
    ROLE.get().filter(|_| !is_scheduling())
}

/// Acts on the scheduler of this thread, with the real clock.
#[inline]
pub(super) fn with_threads<T>(act: impl FnOnce(&Threads, Role) -> T) -> Option<T> {
    let role = role()?;
    THREADS.with(|slot| slot.with(|threads| real(|| act(threads, role))))
}

/// When a wait times out that begins now.
pub(super) fn deadline_after(timeout: Duration) -> u64 {
    now_ns().saturating_add(timeout.as_nanos().try_into().unwrap_or(u64::MAX))
}

/// The time of this thread's node, since the start of the run.
pub(super) fn now_ns() -> u64 {
    start::with(|start| start.ahead_ns.load(Relaxed)).unwrap_or(0).max(simulation_ns())
}

/// Waits if `is_blocked` still holds. Returns `None` if the kernel has to do the waiting.
///
/// The simulation's thread waits only for the threads of the node whose code it runs.
pub(super) fn wait(wait: Wait, is_blocked: &dyn Fn() -> bool) -> Option<Wakeup> {
    match role()? {
        Role::Member(id) => {
            let turn = with_threads(|threads, _| threads.wait(id, wait, is_blocked))?;
            Some(turn.map_or(Wakeup::Woken, begin_turn))
        }
        Role::Simulation => wait_in_simulation(wait, is_blocked, Scope::Group(group()?)),
    }
}

/// Lets the simulation's thread run the threads until its wait is over. Returns `None` if they do not end that wait.
pub(super) fn wait_in_simulation(wait: Wait, is_blocked: &dyn Fn() -> bool, scope: Scope) -> Option<Wakeup> {
    let now_ns = simulation_ns();
    let turn = with_threads(|threads, _| threads.wait_in_simulation(wait, is_blocked, scope, now_ns))??;
    Some(begin_turn(turn))
}

/// Returns whether the thread has slept in virtual time.
pub(super) fn sleep(time: Duration, reason: Reason) -> bool {
    is_on_node()
        && wait(Wait { keys: Vec::new(), deadline_ns: Some(deadline_after(time)), reason }, &|| true)
            .is_some()
}

/// How long the sync takes that this thread begins, before and after the moment at which its data is durable.
pub(super) fn sync_times() -> Option<[Duration; 2]> {
    start::with(|start| start.threads.as_ref().filter(|_| is_member()).map(|node| (node.sync_times)()))?
}

/// Wakes up to `count_max` threads that wait for a key, and returns how many. Any thread may call this.
#[inline]
pub(super) fn wake(key: Key, count_max: usize) -> usize {
    if !are_in_use() || is_scheduling() {
        return 0;
    }
    with_threads(|threads, _| threads.wake(key, count_max))
        .unwrap_or_else(|| wake_from_outside(key, count_max))
}

/// Answers `FUTEX_WAKE`, which `in_kernel` does for all other threads.
#[cfg(target_os = "linux")]
#[inline]
pub(super) fn wake_futex(address: usize, count_max: c_int, in_kernel: impl FnOnce() -> c_long) -> c_long {
    // Linux wakes one thread even if it is asked for none.
    let count_max = count_max.max(1);
    let woken = wake(Key::Address(address), count_max as usize) as c_long;
    let in_kernel = in_kernel();
    if woken == 0 {
        return in_kernel;
    }
    has_woken();
    (woken + in_kernel.max(0)).min(count_max.into())
}

fn wake_from_outside(key: Key, count_max: usize) -> usize {
    if IS_WAKING.replace(true) {
        return 0;
    }
    let woken = real(|| {
        let all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().filter_map(Weak::upgrade).map(|threads| threads.wake(key, count_max)).sum()
    });
    IS_WAKING.set(false);
    woken
}

/// The thread has woken or started another, which may now overtake it.
pub(super) fn has_woken() {
    let mut slice = SLICE.get();
    match slice.wakes.checked_sub(1) {
        Some(left) => {
            slice.wakes = left;
            SLICE.set(slice);
        }
        None => preempt(Interruption::Preempted),
    }
}

/// The thread passes a place in instrumented code.
#[inline]
pub(super) fn passes(place: usize) {
    work(1, |slice| slice.ends_at(place));
}

/// The thread makes a call that a loop may use to poll, such as a reading of the clock.
#[inline]
pub(super) fn polls() {
    /// As many instructions as fit into a microsecond.
    const CALL_STEPS: u32 = 1_000;

    work(CALL_STEPS, |_| false);
}

/// This runs at each branch of instrumented code, so it looks the thread-local value up only once.
#[inline]
fn work(steps: u32, ends_here: impl FnOnce(&Slice) -> bool) {
    SLICE.with(|cell| match cell.get() {
        Slice { steps: 0, .. } => {}
        slice if slice.steps <= steps => preempt(Interruption::Exhausted),
        slice if ends_here(&slice) => preempt(Interruption::Preempted),
        mut slice => {
            slice.steps -= steps;
            cell.set(slice);
        }
    });
}

/// What tells this turn of the thread from its other turns.
pub(super) fn turns_begun() -> u64 {
    TURNS_BEGUN.get()
}

/// The thread has taken a mutex of C, or with -1 has released one. It is not preempted while it holds any.
pub(super) fn count_mutex(change: i32) {
    MUTEXES_HELD.set(MUTEXES_HELD.get().saturating_add_signed(change));
}

#[cold]
pub(super) fn preempt(why: Interruption) {
    // Without a simulated system, the harness is answering a call of this thread, and holds its own locks.
    if is_simulated() && MUTEXES_HELD.get() == 0 {
        interrupt(why);
    }
}

/// Gives up the turn, if this is a thread of a node.
pub(super) fn interrupt(why: Interruption) -> Option<()> {
    let Role::Member(id) = role()? else { return None };
    // The code may be about to read the error of its last call.
    let error = std::io::Error::last_os_error();
    begin_turn(with_threads(|threads, _| threads.interrupt(id, why))?);
    super::restore_error(&error);
    Some(())
}

pub(super) fn begin_turn(turn: Turn) -> Wakeup {
    SLICE.set(turn.slice);
    TURNS_BEGUN.set(TURNS_BEGUN.get() + 1);
    // The simulation's clock moves in whole ticks, and a shorter sleep must not seem too short.
    start::with(|start| start.ahead_ns.fetch_max(turn.time_ns, Relaxed));
    turn.wakeup
}

/// Keeps parking_lot 0.12 from handing a lock over fairly. It does that when a timer has run out which belongs to the lock's bucket,
/// and so to its address. All timers start when a thread that parks for the first time makes the table grow. So each thread
/// parks once at its start, at a time that never comes.
pub fn stop_timers_of_parking_lot() {
    let never = Arc::new(Start { ahead_ns: (u64::MAX / 2).into(), ..Start::default() });
    let past = std::time::Instant::now();
    let _never = start::follow(&never);
    parking_lot::Condvar::new().wait_until(&mut parking_lot::Mutex::new(()).lock(), past);
}

fn group() -> Option<GroupId> {
    start::with(|start| Some(start.threads.as_ref()?.group))?
}

fn simulation_ns() -> u64 {
    let of_node = start::with(|start| Some(start.threads.as_ref()?.system.now_ns())).flatten();
    of_node.or_else(|| with_threads(|threads, _| threads.now_ns())).unwrap_or(0)
}
