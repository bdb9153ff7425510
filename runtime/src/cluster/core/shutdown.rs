//! The end of a node: its unique processes first, then its applications, then its connections.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::shared::Core;
use crate::actor::foreign;
use crate::actor::roots::Roots;
use crate::cluster::state::life::Stage;

/// How long unique processes and applications have to end, unless the program sets a deadline.
pub(crate) const UNIQUE_GRACE: Duration = Duration::from_secs(5);

impl Core {
    /// [`shutdown`](Self::shutdown), once the node's unique processes and applications have ended.
    pub(crate) fn shutdown_in_order(self: &Arc<Self>) {
        self.begin_to_leave();
        if self.life.is_closing()
            || *self.life.unique.borrow() == 0 && self.runtime.roots(Roots::All).is_empty()
        {
            return self.shutdown();
        }

        let core = self.clone();
        let until = self.runtime.clock().now() + UNIQUE_GRACE;
        self.run_boxed(Box::pin(async move {
            core.unique_ended(until).await;
            core.stop_roots(Roots::All, until).await;
            core.shutdown();
        }));
    }

    /// The node is no longer ready, refuses spawns, and asks its unique processes to end. Returns `false` if it did so
    /// before.
    pub(crate) fn begin_to_leave(&self) -> bool {
        let is_first = self.life.advance(Stage::Leaving);
        if is_first {
            let _panic = foreign::catch(|| self.changed());
        }
        is_first
    }

    /// Waits until no unique process runs here, but not beyond `until`. Returns how many still do.
    pub(crate) async fn unique_ended(&self, until: Instant) -> usize {
        let mut running = self.life.unique.subscribe();
        tokio::select! {
            biased;
            _ = running.wait_for(|count| *count == 0) => {}
            () = self.sleep_until(until) => {}
        }

        let left = *self.life.unique.borrow();
        if left > 0 {
            tracing::warn!(node = %self.id.name, count = left, "unique processes have not ended in time, and are killed");
        }
        left
    }

    /// Stops applications and global servers, but does not wait beyond `until`. Returns whether they have ended.
    pub(crate) async fn stop_roots(&self, which: Roots, until: Instant) -> bool {
        let impatience = || {
            let left = until.saturating_duration_since(self.runtime.clock().now());
            self.sleep_until(until - UNIQUE_GRACE.min(left / 2))
        };
        tokio::select! {
            biased;
            () = self.runtime.stop_roots(which, impatience) => return true,
            () = self.reached(Stage::Closing) => {}
            () = self.sleep_until(until) => {}
        }
        if which == Roots::All {
            tracing::warn!(node = %self.id.name, "applications have not stopped in time; their global servers are killed");
        }
        false
    }

    /// Starts the shutdown: nothing more can be sent; each connection delivers what was queued and says
    /// goodbye.
    pub(crate) fn shutdown(&self) {
        if self.life.advance(Stage::Closing) {
            // The peers free their names at the goodbye.
            for server in self.runtime.global_servers() {
                self.runtime.kill(server);
            }
            self.with_engine(|now, engine, host| {
                for outbox in self.peers.all() {
                    if let Some(mut left) = outbox.close() {
                        engine.flush(now, outbox.connection, &mut left, host);
                    }
                }
                engine.shutdown(now, host);
            });
        }
    }

    /// The loop has ended, by a shutdown or with the tokio runtime around it. Ends everything that still
    /// waits.
    pub(super) fn over(&self) {
        // In this order, they are gone when `ended` returns, and one that holds the node's last handle starts no shutdown.
        self.life.advance(Stage::Closing);
        self.factories.clear();
        self.life.advance(Stage::Over);
        self.peers.clear();
        // Wakes those that wait for a connection.
        let _panic = foreign::catch(|| self.changed());
        self.runtime.forget_remote_members();
        self.awaited.end_all();
    }
}
