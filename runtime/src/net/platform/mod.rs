//! What sockets and timers do differently on Linux. `--cfg regatta_portable` selects the code of other systems there too.

#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod alarm;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod linux;
#[cfg(any(not(target_os = "linux"), regatta_portable))]
mod portable;

#[cfg(all(target_os = "linux", not(regatta_portable)))]
use linux as chosen;
#[cfg(any(not(target_os = "linux"), regatta_portable))]
use portable as chosen;

pub(crate) use self::chosen::{HAS_BATCHES, dropped, has_unmetered_cores, kernel_timer, limit_unsent};

/// Linux reports twice the size that it has granted to a buffer; the other half is for its bookkeeping.
pub(super) const REPORTED_BUFFER_FACTOR: usize = if cfg!(target_os = "linux") { 2 } else { 1 };

/// The setting of the system that allows buffers of this size.
pub(crate) fn buffer_setting(bytes: usize) -> String {
    if cfg!(target_os = "linux") {
        format!("net.core.rmem_max={bytes} net.core.wmem_max={bytes}")
    } else {
        // The limit includes the system's bookkeeping.
        format!("kern.ipc.maxsockbuf={}", 2 * bytes)
    }
}
