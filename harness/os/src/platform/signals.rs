//! Catches signals for the harness, in a way that shows whether the user's code handles them too.
//!
//! All listeners of `tokio::signal` share one handler, so the harness installs a handler by itself. When the user's code begins to
//! listen, tokio replaces that handler, and calls it for each signal.

use std::ffi::c_int;
use std::io;
use std::os::unix::net::UnixStream;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The end to which the handler writes.
static CAUGHT: OnceLock<UnixStream> = OnceLock::new();
/// Whether [`catch`] has found a handler in place.
static WAS_MAIN_FIRST: AtomicBool = AtomicBool::new(false);

/// Returns a stream that gets one byte for each of these signals.
///
/// # Errors
/// The operating system refuses, or this is not the first call.
pub fn catch(signals: &[c_int]) -> io::Result<UnixStream> {
    let (writer, reader) = UnixStream::pair()?;
    writer.set_nonblocking(true)?;
    CAUGHT.set(writer).map_err(|_| io::Error::other("the harness already catches signals"))?;

    for &signal in signals {
        if has_foreign_handler(signal) {
            WAS_MAIN_FIRST.store(true, Relaxed);
            // This keeps the other handler working.
            // SAFETY: `handle` makes only one system call, which is allowed in a handler.
            unsafe { signal_hook_registry::register(signal, move || handle(signal)) }?;
            continue;
        }
        // SAFETY: as above.
        if unsafe { libc::signal(signal, own_handler()) } == libc::SIG_ERR {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(reader)
}

/// Whether code other than the harness has installed a handler for this signal.
pub fn has_foreign_handler(signal: c_int) -> bool {
    ![libc::SIG_DFL, libc::SIG_IGN, own_handler()].contains(&handler_of(signal))
}

/// Whether the user's `main` had installed a handler before the harness began to catch that signal.
pub fn was_main_first() -> bool {
    WAS_MAIN_FIRST.load(Relaxed)
}

/// Whether this signal is ignored, as SIGHUP is under `nohup`.
pub fn is_ignored(signal: c_int) -> bool {
    handler_of(signal) == libc::SIG_IGN
}

fn handler_of(signal: c_int) -> libc::sighandler_t {
    // SAFETY: an action of zeros is valid, and without a new action the call only writes the current one to `action`.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, std::ptr::null(), &raw mut action);
        action.sa_sigaction
    }
}

fn own_handler() -> libc::sighandler_t {
    handle as extern "C" fn(c_int) as libc::sighandler_t
}

/// It is never inlined, because each copy would have another address.
#[inline(never)]
extern "C" fn handle(_signal: c_int) {
    if let Some(writer) = CAUGHT.get() {
        // rustix bypasses the `write` of a simulation. If the stream is full, the reader has enough to wake up for.
        let _full = rustix::io::write(writer, &[0]);
    }
}
