//! Interruptions of a verb.

use std::future::poll_fn;
use std::task::Poll;
use std::thread;
use std::time::{Duration, Instant};

use regatta_scenario::exit;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::load::allocation::uncounted;

/// Signals that follow the first one this closely belong to it: `timeout` signals the process, and then its group.
const SAME_INTERRUPTION: Duration = Duration::from_millis(500);

/// Becomes true at the first SIGINT, SIGTERM or SIGHUP. The next one ends the process at once.
pub(super) fn interruption() -> watch::Receiver<bool> {
    let (stop, stopped) = watch::channel(false);
    let listen = move || {
        // Without a listener the signals end the process, as they do by default.
        let Ok(tokio) = tokio::runtime::Builder::new_current_thread().enable_io().build() else { return };
        tokio.block_on(async {
            let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
            // `nohup` lets a command ignore the end of its terminal.
            kinds.extend((!is_ignored(libc::SIGHUP)).then(SignalKind::hangup));
            let mut signals: Vec<Signal> = kinds.into_iter().filter_map(|kind| signal(kind).ok()).collect();
            next(&mut signals).await;
            stop.send_replace(true);
            let first = Instant::now();
            while first.elapsed() < SAME_INTERRUPTION {
                next(&mut signals).await;
            }
            std::process::exit(exit::INTERRUPTED.into());
        });
    };
    // The thread lives as long as the process. On a busy machine it may start during a load.
    let _ = thread::Builder::new().name("interruption".to_owned()).spawn(|| uncounted(listen));
    stopped
}

/// Waits for any of the signals.
async fn next(signals: &mut [Signal]) {
    poll_fn(|context| {
        let came = signals.iter_mut().any(|signal| signal.poll_recv(context).is_ready());
        if came { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Whether the process was started with this signal ignored.
fn is_ignored(signal: libc::c_int) -> bool {
    // SAFETY: an action of zeros is valid, and without a new action the call only writes the current one to `action`.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, std::ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}
