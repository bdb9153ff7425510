//! Why a load has no figures.

use std::io;
use std::time::Duration;

use regatta_scenario::document::Failures;
use regatta_scenario::model::SCHEDULED_REQUESTS_MAX;
use thiserror::Error;
use tokio::sync::oneshot::error::RecvError;

/// Why a load has no figures: the run proves nothing about speed.
#[derive(Debug, Error)]
pub(crate) enum LoadError {
    /// The load has no sender or receiver, for this reason.
    #[error("{0}")]
    NoPeer(&'static str),
    /// A sender's process ended early.
    #[error("a sender ended before it had measured")]
    Ended(#[from] RecvError),
    /// No message came back, or none arrived.
    #[error("nothing was measured: no message came back, or none arrived")]
    Nothing,
    /// No request was answered.
    #[error("nothing was measured, because every request has failed: {0}")]
    AllFailed(Failures),
    /// At this rate, the load would schedule too many requests.
    #[error(
        "at {0:.0} requests a second, the load is above the limit of {SCHEDULED_REQUESTS_MAX} scheduled requests; use a \
         shorter `duration` or `warmup`"
    )]
    TooMany(f64),
    /// The load generator was late, so the figures would show its own stall.
    #[error(
        "the load generator was late: {:.1} % of the requests left more than 1 ms after they were due, the worst \
         {worst:?}; the figures would describe the generator and not the system",
        share * 100.0
    )]
    Late {
        /// The share of requests that were late.
        share: f64,
        /// The greatest delay.
        worst: Duration,
    },
    /// The load generator's thread could not be started.
    #[error("the load generator could not be started: {0}")]
    Generator(#[source] io::Error),
    /// The machine's own speed could not be measured.
    #[error("the machine's own speed could not be measured, with datagrams over loopback: {0}")]
    Reference(#[source] io::Error),
    /// The search found no rate, for this reason.
    #[error("inconclusive: {0}")]
    Inconclusive(String),
}
