//! Why a load has no figures.

use std::io;
use std::time::Duration;

use regatta_scenario::document::{Failures, time_text};
use regatta_scenario::model::SCHEDULED_REQUESTS_MAX;
use thiserror::Error;
use tokio::sync::oneshot::error::RecvError;

use super::requests::RowsError;
use super::source::REPLY_WITHIN;
use crate::http::ClientLimit;

/// Why a load has no figures: the run proves nothing about speed.
#[derive(Debug, Error)]
pub(crate) enum LoadError {
    /// The load has no sender or receiver, for this reason.
    #[error("{0}")]
    NoPeer(&'static str),
    #[error(transparent)]
    Input(#[from] InputError),
    /// A sender's process ended early.
    #[error("a sender ended before it had measured")]
    Ended(#[from] RecvError),
    /// No message came back, or none arrived.
    #[error("nothing was measured: no message came back, or none arrived")]
    Nothing,
    /// No message of a flood has arrived in time.
    #[error(
        "nothing was measured: no message has arrived whole during the `duration`, or within {} s; if the path is too \
         slow for that, use a smaller `payload`",
        REPLY_WITHIN.as_secs()
    )]
    NoArrival,
    /// A flood has no rate, because virtual time has not passed.
    #[error(
        "the flood took no virtual time, so it has no rate; send it to another node, or use another world"
    )]
    NoTime,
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
        "the load generator was late: {:.1} % of the requests left more than {} after they were due, the worst {}; the \
         figures would describe the generator and not the system; stop other work on this machine, lower the rate, or \
         measure without a schedule: `model = \"closed\"` in a file, or `--saturation` for a URL that you may overload",
        share * 100.0,
        time_text(allowed.as_secs_f64() * 1e6),
        time_text(worst.as_secs_f64() * 1e6)
    )]
    Late {
        /// The share of requests that were late.
        share: f64,
        /// The delay from which they count as late.
        allowed: Duration,
        /// The greatest delay.
        worst: Duration,
    },
    /// A closed load has waited for the checks of bodies, so its rate would be that of the checks.
    #[error(
        "the load generator cannot keep up: it has waited for the checks of bodies for {:.0} % of its time, so the rate would \
         describe those checks and not the system; check less of a body, or send at a fixed rate",
        share * 100.0
    )]
    Checking { share: f64 },
    /// Requests have failed, because the load generator had reached this limit.
    #[error(
        "{count} requests have failed in the load generator, and the figures would blame the service: {limit}"
    )]
    ClientLimit { count: u64, limit: ClientLimit },
    /// The load generator's thread could not be started.
    #[error("the load generator could not be started: {0}")]
    Generator(#[source] io::Error),
    /// The machine's own speed could not be measured.
    #[error("the machine's own speed could not be measured, with datagrams over loopback: {0}")]
    Reference(#[source] io::Error),
    /// No load of a search has held the goal. `why` is about the last one.
    #[error(
        "no rate meets the goal, although the service gives up to {saturation:.0} replies a second: {why}"
    )]
    NoRate { why: String, saturation: f64 },
    /// A search has run out of time. The scenario needs this `timeout` for each of its searches.
    #[error(
        "the search has run out of time before a steady load could hold; give the scenario a `timeout` of about {}s \
         for each search",
        .0.as_secs() + 1
    )]
    TooShort(Duration),
    /// More requests in flight always gave a higher rate.
    #[error(
        "the service has no limit that this load can reach: with {in_flight} requests in flight, its rate of {rate:.0} a \
         second was still rising; use `model = \"open\"`"
    )]
    NoLimit { in_flight: u64, rate: f64 },
}

/// What a load needs from outside the run, and lacks. No fault causes this, so no run tolerates it.
#[derive(Debug, Error)]
pub(crate) enum InputError {
    #[error("its requests need the environment variable `{0}`, as text; set it")]
    Variable(String),
    #[error("the file `{path}` cannot be used: {why}")]
    File { path: String, why: RowsError },
    #[error("no request was sent to {name}: {why}")]
    Server { name: String, why: io::Error },
}
