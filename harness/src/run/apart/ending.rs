//! Hands over what a run has recorded when the service ends the process, by `exit` or by an abort.
//!
//! The thread that ends the process may be in a signal handler with a small stack, and may have lost its thread-local values. So
//! it only wakes a thread that was started for this, and waits.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Barrier, Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use regatta_os::files::has_failed_call;
use rustix::io::{read, retry_on_intr};
use rustix::net::{Shutdown, shutdown};

use super::ENDED_AFTER_CRASH;
use crate::run::verdict::RunReport;

/// The thread that ends the process may hold a lock that the report needs, such as the allocator's.
const REPORT_WITHIN: Duration = Duration::from_secs(20);

/// Makes the report of the run so far.
type Rescue = Box<dyn FnOnce() -> RunReport + Send>;

/// These are `static`s, because a handler of `exit` gets no argument. The rescuing thread holds this lock while it works.
static RESCUE: Mutex<Option<Rescue>> = Mutex::new(None);
/// The socket that wakes that thread, with the id of its process. The child of a `fork` inherits the handlers.
static ALARM: OnceLock<(UnixStream, u32)> = OnceLock::new();
static IS_PANICKING: AtomicBool = AtomicBool::new(false);

/// Keeps a run ready to be rescued, until it is dropped.
#[must_use]
pub(in crate::run) struct RescueGuard(());

/// Has `rescue` called on another thread if the service ends this process, provided that the run has the process to itself.
pub(in crate::run) fn if_program_ends(rescue: impl FnOnce() -> RunReport + Send + 'static) -> RescueGuard {
    if ALARM.get().is_some() {
        *RESCUE.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(rescue));
    }
    RescueGuard(())
}

impl Drop for RescueGuard {
    fn drop(&mut self) {
        RESCUE.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

/// Whether the thread that ends the process is in a panic hook, or unwinds.
pub(in crate::run) fn ends_during_panic() -> bool {
    IS_PANICKING.load(SeqCst)
}

/// Starts the thread that gives the rescued report to `send`.
pub(super) fn watch(send: impl FnOnce(RunReport) + Send + 'static) -> io::Result<()> {
    let (alarm, woken) = UnixStream::pair()?;
    alarm.set_read_timeout(Some(REPORT_WITHIN))?;
    let is_running = Arc::new(Barrier::new(2));
    let has_started = is_running.clone();
    thread::Builder::new().name("rescue".to_owned()).spawn(move || {
        is_running.wait();
        wait_for_end_of(&woken);
        let mut slot = RESCUE.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(rescue) = slot.take() {
            send(rescue());
            // If a thread beside the simulation ends the process, the run must not send a second report meanwhile.
            std::mem::forget(slot);
        }
        let _closed = shutdown(&woken, Shutdown::Write);
    })?;
    // A thread maps memory when it starts, and the addresses of the run must not depend on who is first.
    has_started.wait();

    ALARM.get_or_init(|| (alarm, std::process::id()));
    // SAFETY: the function neither locks nor allocates. If it returns, `abort` goes on to end the program.
    unsafe {
        libc::atexit(at_end);
        let _refused = signal_hook_registry::register(libc::SIGABRT, || at_end());
    }
    Ok(())
}

/// On Linux, rustix bypasses the functions that a simulation redefines, so a simulated thread keeps its turn here.
extern "C" fn at_end() {
    // The code of a crashed node gets errors from its files. A service that then aborts or exits has done nothing wrong.
    let is_excused = has_failed_call();
    IS_PANICKING.store(thread::panicking(), SeqCst);
    if let Some((alarm, _)) = ALARM.get().filter(|(_, process)| *process == std::process::id()) {
        let _closed = shutdown(alarm, Shutdown::Write);
        wait_for_end_of(alarm);
    }
    if is_excused {
        // SAFETY: it may be called at any time.
        unsafe { libc::_exit(ENDED_AFTER_CRASH) }
    }
}

fn wait_for_end_of(socket: &UnixStream) {
    let _timed_out = retry_on_intr(|| read(socket, &mut [0_u8]));
}
