//! The orderly way out of a cluster: the node hands its work over before it says goodbye.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta_proto::limits::NEVER;
use thiserror::Error;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

use crate::actor::roots::Roots;
use crate::actor::wind_down::Servers;
use crate::cluster::core::{Core, UNIQUE_GRACE};
use crate::cluster::node::ClusterNode;
use crate::cluster::state::life::Stage;

/// What a node had not finished when it [left](ClusterNode::leave).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaveReport {
    /// Unique processes and [global servers](crate::Runtime::start_global) that were killed at the deadline.
    pub unique_killed: usize,
    /// Calls from and to other nodes that had no reply by then, or whose server stopped without a reply. Their callers get an error.
    pub calls_unanswered: usize,
    /// Whether processes still had work then, or applications had not stopped.
    pub was_busy: bool,
}

/// A supervisor has given up or was killed, and nothing could act on that. The text names the supervisor and the cause.
///
/// The node does not fail if something outside of the application monitors the supervisor, joins it, traps its exit, or links to
/// it from another node. That also counts through a chain of links. An application that was started with `start_link` also ends
/// with its parent, which is no failure.
#[derive(Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct ApplicationFailed(String);

/// A `main` that returns an error prints this form.
impl fmt::Debug for ApplicationFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl LeaveReport {
    /// Whether everything was finished in time.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        *self == Self::default()
    }
}

impl ClusterNode {
    /// Hands the node's work over and leaves the cluster, within `deadline`:
    ///
    /// 1. The node is no longer [ready](Self::ready). It refuses spawns, and its processes leave their groups.
    /// 2. Its [unique processes](Self::run_unique) end. The node serves calls meanwhile, and for half a second, so that peers
    ///    have seen the first step.
    /// 3. If it has [global servers](crate::Runtime::start_global) or children of other nodes, it first answers the calls from
    ///    other nodes. Then its supervision trees and such servers stop, the latest first, until no server is left that another node
    ///    takes over. Peers get another half second to see that.
    /// 4. New calls from other nodes fail with an error that is [safe to retry](crate::CallError::may_have_happened).
    ///    The node waits until no call is in flight and no process has work.
    /// 5. The remaining trees stop. Step 4 leaves them 5 s, or half of its own time if that is less.
    /// 6. It [shuts down](Self::shutdown). Its other processes continue to run without the cluster.
    ///
    /// At the deadline the node goes on to the last step, and logs what it had not finished. It starts to leave when this is
    /// called, and goes on if the future is dropped. A server that awaits it in a handler counts as having work.
    ///
    /// A process has no work when it is not running, is not waiting in a call, and has no message to handle.
    ///
    /// ```
    /// # use regatta::{ClusterNode, Identity, Runtime};
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let london = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &Identity::generate()?)?;
    /// let report = london.leave(std::time::Duration::from_secs(20)).await;
    /// assert!(report.is_complete());
    /// # Ok(()) }
    /// ```
    pub fn leave(&self, deadline: Duration) -> impl Future<Output = LeaveReport> + Send + use<> {
        let report = self.core().leave(deadline);
        let ended = self.ended();
        // Dropping the last handle would shut the node down early.
        let node = self.clone();
        async move {
            let report = report.await.unwrap_or_default();
            ended.await;
            drop(node);
            report
        }
    }

    /// The end of a service's `main`: waits for SIGTERM, SIGINT or a [failure](ApplicationFailed), [leaves](Self::leave) within `deadline`, and then
    /// [shuts down the runtime](crate::Runtime::shutdown), which takes up to 5 s more.
    ///
    /// The signals take effect from this call on, whether the future is polled or not. So make the call before you wait for
    /// [`ready`](Self::ready), and await its future last. A second signal ends the wait for work. The future also completes if
    /// the node ends for another reason, such as an operator's `drain`.
    ///
    /// ```no_run
    /// # async fn serve(node: regatta::ClusterNode) -> Result<(), regatta::cluster::ApplicationFailed> {
    /// let left = node.leave_on_signal(std::time::Duration::from_secs(25));
    /// node.ready().await;
    /// left.await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// An application has failed. The node has left by then, so return the error from `main`.
    ///
    /// # Panics
    /// Outside of a tokio runtime with I/O enabled.
    pub fn leave_on_signal(
        &self,
        deadline: Duration,
    ) -> impl Future<Output = Result<LeaveReport, ApplicationFailed>> + Send + use<> {
        let report = self.core().leave_on_signal(deadline);
        let node = self.clone();
        async move {
            let report = report.await.unwrap_or_default();
            node.ended().await;
            node.runtime().shutdown().await;
            node.core().life.failure.get().map_or(Ok(report), |cause| Err(ApplicationFailed(cause.clone())))
        }
    }

    /// The time until the deadline of [`leave`](Self::leave), which is zero once that has passed. `None` before the node
    /// begins to leave.
    #[must_use]
    pub fn time_to_leave(&self) -> Option<Duration> {
        let core = self.core();
        let deadline = (*core.life.leave_deadline.lock())?;
        Some(deadline.saturating_duration_since(core.runtime.clock().now()))
    }
}

impl Core {
    /// Starts to leave. Of several deadlines, the earliest applies.
    pub(crate) fn leave(self: &Arc<Self>, deadline: Duration) -> oneshot::Receiver<LeaveReport> {
        let until = self.runtime.clock().now() + deadline.min(NEVER);
        // First, so that those who see the node leave can ask for it.
        {
            let mut earliest = self.life.leave_deadline.lock();
            *earliest = Some(earliest.map_or(until, |earlier| earlier.min(until)));
        }
        if self.begin_to_leave() {
            tracing::info!(node = %self.id.name, ?deadline, "leaving the cluster");
        }
        self.runtime.leave_all_groups();

        let (done, report) = oneshot::channel();
        let core = self.clone();
        self.run_boxed(Box::pin(async move {
            let report = core.hand_over(until).await;
            core.shutdown();
            // Fails if the caller has stopped waiting.
            let _ = done.send(report);
        }));
        report
    }

    fn leave_on_signal(self: &Arc<Self>, deadline: Duration) -> oneshot::Receiver<LeaveReport> {
        let mut signals = StopSignals::listen();
        let (done, report) = oneshot::channel();
        let core = self.clone();
        self.run_boxed(Box::pin(async move {
            tokio::select! {
                () = signals.received() => {}
                () = core.failed() => {}
                () = core.reached(Stage::Closing) => return,
            }
            let report = tokio::select! {
                report = core.leave(deadline) => report,
                () = signals.received() => core.leave(Duration::ZERO).await,
            };
            // Fails if the caller has stopped waiting.
            let _ = done.send(report.unwrap_or_default());
        }));
        report
    }

    /// Waits until an application has failed.
    async fn failed(&self) {
        let mut changes = self.changes.subscribe();
        let _node_is_alive = changes.wait_for(|_| self.life.failure.get().is_some()).await;
    }

    async fn hand_over(&self, until: Instant) -> LeaveReport {
        let clock = self.runtime.clock();
        let begun = clock.now();
        let unique_left = self.unique_ended(until).await;
        // A step that only waits must leave time for `terminate`.
        let leaving_time = |from: Instant, reserve: Duration| {
            let has_roots = !self.runtime.roots(Roots::All).is_empty();
            if has_roots { until - reserve.min(until.saturating_duration_since(from) / 2) } else { until }
        };
        self.pause_until((begun + NOTICE).min(leaving_time(begun, NOTICE))).await;
        if !self.runtime.roots(Roots::ToHandOver).is_empty() {
            let drained_by = leaving_time(clock.now(), UNIQUE_GRACE);
            self.finish_calls(Servers::Own, drained_by).await;
            self.stop_roots(Roots::AfterHandOver, until).await;
            // No node serves their names during this wait.
            self.finish_calls(Servers::ToHandOver, drained_by.min(clock.now() + HAND_OVER_WAIT_MAX)).await;
            self.stop_roots(Roots::ToHandOver, until).await;
            // A call under one of their names may still be on its way. Its caller must get a refusal, and not a lost connection.
            let stopped = clock.now();
            self.pause_until((stopped + NOTICE).min(leaving_time(stopped, NOTICE))).await;
        }

        self.runtime.refuse_remote_calls(Servers::Own);
        self.runtime.refuse_remote_calls(Servers::ToHandOver);
        let is_idle =
            self.comes_true(|| self.runtime.is_idle(), leaving_time(clock.now(), UNIQUE_GRACE)).await;
        let has_stopped = self.stop_roots(Roots::All, until).await;
        // The work may have been that of a tree.
        let was_busy = !has_stopped || !is_idle && !self.comes_true(|| self.runtime.is_idle(), until).await;

        let calls_unanswered =
            self.runtime.calls_cut_off() + if was_busy { self.runtime.calls_in_flight() } else { 0 };
        if was_busy || calls_unanswered > 0 {
            tracing::warn!(node = %self.id.name, calls_unanswered, "leaving although processes still have work");
        }
        LeaveReport {
            unique_killed: unique_left + self.runtime.global_servers().len(),
            calls_unanswered,
            was_busy,
        }
    }

    /// Refuses new calls, and waits for the replies to earlier ones. A server that stops would not send those that it has deferred.
    async fn finish_calls(&self, servers: Servers, until: Instant) {
        self.runtime.refuse_remote_calls(servers);
        self.comes_true(|| self.runtime.requests_in_flight(servers) == 0, until).await;
    }

    async fn comes_true(&self, condition: impl Fn() -> bool, until: Instant) -> bool {
        let mut pause = IDLE_PAUSE_MIN;
        loop {
            // Each time, because a restarted process joins again.
            self.runtime.leave_all_groups();
            if condition() {
                return true;
            }

            let now = self.runtime.clock().now();
            if now >= until || self.life.is_closing() {
                return false;
            }
            self.pause_until(until.min(now + pause)).await;
            pause = IDLE_PAUSE_MAX.min(2 * pause);
        }
    }

    /// Waits, unless the node shuts down.
    async fn pause_until(&self, at: Instant) {
        tokio::select! {
            biased;
            () = self.reached(Stage::Closing) => {}
            () = self.sleep_until(at) => {}
        }
    }
}

/// SIGTERM and SIGINT.
struct StopSignals(Vec<Signal>);

impl StopSignals {
    fn listen() -> Self {
        let listen = |kind| {
            signal(kind).inspect_err(|error| tracing::error!(?kind, %error, "cannot catch this signal, so it ends the node at once")).ok()
        };
        Self([SignalKind::terminate(), SignalKind::interrupt()].into_iter().filter_map(listen).collect())
    }

    async fn received(&mut self) {
        std::future::poll_fn(|poller| {
            let has_come = self.0.iter_mut().any(|signal| signal.poll_recv(poller).is_ready());
            if has_come { std::task::Poll::Ready(()) } else { std::task::Poll::Pending }
        })
        .await;
    }
}

/// How long peers have to see that the node's processes have left their groups, or have given up their names.
const NOTICE: Duration = Duration::from_millis(500);
/// How long a global server may take for its deferred replies. A long poll would otherwise keep its successor from starting.
const HAND_OVER_WAIT_MAX: Duration = Duration::from_secs(2);
/// The pause between two scans of all processes doubles from the first of these to the second.
const IDLE_PAUSE_MIN: Duration = Duration::from_millis(5);
const IDLE_PAUSE_MAX: Duration = Duration::from_millis(200);
