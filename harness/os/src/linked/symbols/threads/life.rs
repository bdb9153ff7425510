//! Starts, joins and ends the threads of a node.

use std::cell::Cell;
use std::ffi::{CStr, c_int, c_void};
use std::ptr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use libc::{pthread_attr_t, pthread_key_t, pthread_t};

use super::Answer;
use crate::linked::start::{self, Following, Start};
use crate::linked::symbols::posix::simulated;
use crate::linked::threads::{self, Joined, NodeThreads, Role};
use crate::linked::{self, Entered, real};
use crate::threads::{Key, Reason, ThreadId, Wait, Wakeup};

/// `pthread_exit` unwinds through it.
pub(super) type Body = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;

/// What a new thread is started with.
struct Launch {
    id: ThreadId,
    start: Arc<Start>,
    body: Body,
    argument: *mut c_void,
}

/// What makes a thread one of its node.
struct Membership {
    id: ThreadId,
    start: Arc<Start>,
    guards: (Entered, Following, Joined),
    /// How often [`at_end`] has been called.
    rounds: Cell<u32>,
}

/// glibc calls the destructors of keys so often if they set their values again: `PTHREAD_DESTRUCTOR_ITERATIONS`.
const DESTRUCTOR_ROUNDS: u32 = 4;
/// A thread is usually gone after some microseconds. A wait that takes longer leaves the processor to others.
const EXIT_YIELDS: u32 = 20;
const EXIT_LOOK_EVERY: Duration = Duration::from_micros(50);

/// # Safety
/// The arguments are right for `pthread_create`.
pub(super) unsafe fn create(
    handle: *mut pthread_t,
    attributes: *const pthread_attr_t,
    body: Body,
    argument: *mut c_void,
) -> Answer {
    let start = simulated(|_| start::current().filter(|_| threads::is_on_node()))??;
    let error = real(|| {
        let NodeThreads { threads, group, .. } = node_threads(&start);
        let id = threads.add_thread(*group);
        let launch = Box::into_raw(Box::new(Launch { id, start: start.clone(), body, argument }));

        // SAFETY: the two ABIs differ only in unwinding, which glibc supports. The thread owns `launch` if it starts.
        unsafe {
            let begin = std::mem::transmute::<Body, extern "C" fn(*mut c_void) -> *mut c_void>(begin);
            let error = libc::pthread_create(handle, attributes, begin, launch.cast());
            if error != 0 {
                drop(Box::from_raw(launch));
            }
            threads.has_started(id, (error == 0).then(|| *handle));
            error
        }
    });
    threads::has_woken();
    Some(Ok(error as isize))
}

/// Waits until a thread of a node has ended, so that the real join does not block. Answers only if the deadline comes first.
pub(super) fn await_end(handle: pthread_t, deadline_ns: Option<u64>) -> Answer {
    loop {
        let id = other_member(handle)?;
        let wait = Wait { keys: vec![Key::End(id)], deadline_ns, reason: Reason::Join };
        if threads::wait(wait, &|| true)? == Wakeup::TimedOut {
            return Some(Ok(libc::ETIMEDOUT as isize));
        }
    }
}

/// The living thread of a node with this handle, unless that is the calling thread.
pub(super) fn other_member(handle: pthread_t) -> Option<ThreadId> {
    threads::with_threads(|threads, role| threads.find(handle).filter(|id| role != Role::Member(*id)))?
}

pub(super) fn set_name(handle: pthread_t, name: &CStr) {
    threads::with_threads(|threads, _| {
        threads.find(handle).inspect(|id| threads.set_name(*id, name.to_string_lossy().into_owned()))
    });
}

/// It has no value with a destructor when it calls the body, so `pthread_exit` may unwind through it.
unsafe extern "C-unwind" fn begin(launch: *mut c_void) -> *mut c_void {
    // SAFETY: `create` has given it up. The caller of `pthread_create` answers for the body.
    unsafe {
        let (body, argument) = enter(launch.cast());
        body(argument)
    }
}

/// Waits for the first turn, and makes the thread one of its node.
///
/// # Safety
/// The pointer is that of a box, which this takes over.
unsafe fn enter(launch: *mut Launch) -> (Body, *mut c_void) {
    // SAFETY: as the caller says. The box is freed only when this thread has the turn.
    let (turn, Launch { id, start, body, argument }) =
        unsafe { (node_threads(&(*launch).start).threads.begin((*launch).id), *Box::from_raw(launch)) };

    let node = node_threads(&start);
    node.threads.set_kernel_id(id, rustix::thread::gettid().as_raw_nonzero().get());
    let joined = threads::join(&node.threads, Role::Member(id));
    (node.adopt)();
    let guards = (linked::enter(node.system.clone()), start::follow(&start), joined);
    threads::stop_timers_of_parking_lot();
    threads::begin_turn(turn);

    let membership = Box::new(Membership { id, start, guards, rounds: Cell::new(0) });
    // SAFETY: `at_end` takes the box over.
    unsafe { libc::pthread_setspecific(key(), Box::into_raw(membership).cast()) };
    (body, argument)
}

/// The destructors of thread-local values may wait and wake too. So the turn is passed on only in the last round of the
/// destructors of keys, which come after all others.
unsafe extern "C" fn at_end(value: *mut c_void) {
    let membership = value.cast::<Membership>();
    // SAFETY: the value of the key is a box, and glibc has cleared the key before this call.
    let Membership { id, start, guards, .. } = unsafe {
        let rounds = &(*membership).rounds;
        rounds.set(rounds.get() + 1);
        if rounds.get() < DESTRUCTOR_ROUNDS {
            libc::pthread_setspecific(key(), value);
            return;
        }
        *Box::from_raw(membership)
    };

    drop(guards);
    let thread = rustix::thread::gettid().as_raw_nonzero().get();
    node_threads(&start).threads.end(id, Box::new(move || real(|| await_exit(thread))));
}

/// Waits until the kernel has removed a thread. Only then are its stack and its arena free for the next one.
fn await_exit(thread: c_int) {
    // SAFETY: the signal 0 only asks whether the thread exists.
    let exists = || unsafe { libc::syscall(libc::SYS_tgkill, libc::getpid(), thread, 0) } == 0;
    for look in (0..).take_while(|_| exists()) {
        if look < EXIT_YIELDS { std::thread::yield_now() } else { std::thread::sleep(EXIT_LOOK_EVERY) }
    }
}

fn key() -> pthread_key_t {
    static KEY: OnceLock<pthread_key_t> = OnceLock::new();
    *KEY.get_or_init(|| {
        let mut key = 0;
        // SAFETY: it gets room for a key.
        let error = unsafe { libc::pthread_key_create(ptr::from_mut(&mut key), Some(at_end)) };
        assert_eq!(error, 0, "a program has room for 1,024 keys");
        key
    })
}

fn node_threads(start: &Start) -> &NodeThreads {
    start.threads.as_ref().expect("only such a node's threads are started here")
}
