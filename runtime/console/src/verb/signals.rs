//! The signals that end a command that serves until it is stopped.

use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// SIGINT, SIGTERM, and the SIGHUP of a terminal that closes.
///
/// Without a terminal, SIGHUP comes from a service manager or a script that rotates logs, and the command goes on.
#[derive(Debug)]
pub struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
    hang_up: Signal,
    has_terminal: bool,
}

impl StopSignals {
    /// From now on, these signals do not kill the program.
    ///
    /// # Errors
    /// The operating system refuses the handlers.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn listen() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hang_up: signal(SignalKind::hangup())?,
            has_terminal: io::stderr().is_terminal(),
        })
    }

    /// Waits for one of them. It is cancel safe.
    pub async fn received(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = self.hang_up.recv(), if self.has_terminal => {}
        }
    }

    /// Waits for one of them but SIGINT, which the caller handles itself.
    pub(crate) async fn terminated(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.hang_up.recv(), if self.has_terminal => {}
        }
    }

    /// Waits for a second signal, after one has just been [received](Self::received).
    pub(crate) async fn repeated(&mut self) {
        let first = Instant::now();
        while first.elapsed() < SAME_SIGNAL {
            self.received().await;
        }
    }
}

/// Signals that follow the first one this closely belong to it: `timeout` signals the process, and then its group.
const SAME_SIGNAL: Duration = Duration::from_millis(500);
