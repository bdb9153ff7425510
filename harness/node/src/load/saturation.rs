//! The saturation throughput: the most replies a second that a service gives, whatever its response times.
//!
//! Short closed loads double the requests in flight until the rate stops rising. One long closed load then measures the best
//! number, so that pauses count and a buffer does not. Closed loads leave no backlog behind, as an overload would.

use std::time::Duration;

use regatta_scenario::Scenario;
use regatta_scenario::model::{Amount, Load, LoadModel};

use super::error::LoadError;
use super::open::Target;
use super::source::Source;
use super::trial::Trial;
use super::{closed, requests};

pub(super) struct Saturation {
    /// The long load.
    pub(super) trial: Trial,
    /// The median with one request in flight.
    pub(super) idle_response_time: Duration,
}

/// The time that each search over rates and each curve of a scenario may take.
pub(crate) fn time_for_search(scenario: &Scenario) -> Duration {
    let searches = |load: &&Load| {
        load.model.is_open() && matches!(load.model, LoadModel::Search { .. } | LoadModel::Curve { .. })
    };
    scenario.timeout.mul_f64(SHARE_OF_TIMEOUT) / scenario.loads.iter().filter(searches).count().max(1) as u32
}

/// The `timeout` of a scenario that gives one search this time.
pub(super) fn timeout_for(time: Duration) -> Duration {
    time.div_f64(SHARE_OF_TIMEOUT)
}

/// Measures it in about a fifth of `time`, the time of the whole search.
pub(super) async fn measure(
    load: &Load,
    from: &Source,
    to: &Target,
    time: Duration,
) -> Result<Saturation, LoadError> {
    let short = (time / 150).clamp(SHORT_MIN, SHORT_MAX);
    let try_with = async |in_flight, rate: f64| {
        let length = short.min(Duration::from_secs_f64(SHORT_REQUESTS_MAX / rate.max(1.0)));
        measured_load(load, from, to, in_flight, length).await
    };
    let connections = requests::connections(load);
    let in_flight_max = connections.unwrap_or(IN_FLIGHT_MAX);

    let mut best = try_with(1, 0.0).await?;
    if best.figures.replies == 0 {
        return Err(best.why_nothing());
    }
    let idle_response_time = Duration::from_nanos(best.whole.value_at_quantile(0.5));

    let mut in_flight = 1;
    let mut without_gain = 0;
    let mut has_collapsed = false;
    // One load without a gain may have met a pause.
    while without_gain < 2 && in_flight < in_flight_max {
        in_flight = (in_flight * 2).min(in_flight_max);
        let trial = try_with(in_flight, best.figures.rate).await?;
        let gain = trial.figures.rate / best.figures.rate;
        without_gain = if gain < GAIN_MIN { without_gain + 1 } else { 0 };
        has_collapsed = gain < COLLAPSED;

        if gain > 1.0 {
            best = trial;
        } else if trial.figures.errors > 0 {
            // Each further load would wait for its lost requests too.
            has_collapsed = true;
            break;
        }
    }
    let is_still_rising = without_gain == 0 && !has_collapsed;
    if is_still_rising && connections.is_none() {
        return Err(LoadError::NoLimit { in_flight, rate: best.figures.rate });
    }

    // The peak of a service that collapses is narrow, and may lie between two of the numbers so far.
    if has_collapsed {
        for factor in [0.5, 0.25, 0.125, 0.0625].map(f64::exp2) {
            let peak = best.figures.in_flight;
            let near = [peak as f64 * factor, peak as f64 / factor].map(|near| near.round() as u64);
            for in_flight in near.into_iter().filter(|near| *near != peak && *near <= in_flight_max) {
                let trial = try_with(in_flight, best.figures.rate).await?;
                if trial.figures.rate > best.figures.rate {
                    best = trial;
                }
            }
        }
    }

    let for_requests = Duration::from_secs_f64(LONG_REQUESTS_MAX / best.figures.rate.max(1.0));
    let length = LONG.max(load.amount.length()).min(time / 12).min(for_requests);
    let mut trial = measured_load(load, from, to, best.figures.in_flight, length).await?;
    if trial.figures.replies == 0 {
        return Err(trial.why_nothing());
    }
    trial.check_waits()?;
    if is_still_rising {
        trial.hindrances.add(&format!(
            "saturation that is only that of {in_flight_max} connections; raise `http.connections`"
        ));
    }
    Ok(Saturation { trial, idle_response_time })
}

/// A closed load that is lengthened until a request has been answered or lost. A message that leaves in the warm-up does not
/// count, and a slow service may take all of a short load for it.
async fn measured_load(
    load: &Load,
    from: &Source,
    to: &Target,
    in_flight: u64,
    mut length: Duration,
) -> Result<Trial, LoadError> {
    loop {
        let trial = closed_load(load, from, to, in_flight, length).await?;
        if trial.figures.requests > 0 || length >= LONG {
            return Ok(trial);
        }
        length = (length * 4).max(SHORT_MIN);
    }
}

async fn closed_load(
    load: &Load,
    from: &Source,
    to: &Target,
    in_flight: u64,
    length: Duration,
) -> Result<Trial, LoadError> {
    // The keys that an open load ignores must not count here either.
    let load =
        Load { amount: Amount::Duration(length), warmup: length / 5, work: Duration::ZERO, ..load.clone() };
    let trial = match to {
        Target::Process(to) => closed::run(&load, from, &[*to], in_flight).await?,
        Target::Client(client) => {
            requests::closed::run(&Load { senders: 1, ..load }, from, client, in_flight).await
        }
    };
    trial.check_client()?;
    Ok(trial)
}

/// The rest is for the other steps of the scenario, and for a last load that waits for lost replies.
const SHARE_OF_TIMEOUT: f64 = 0.75;
/// The bounds on the length of a short load. A shorter one would mostly measure the machine's noise.
const SHORT_MIN: Duration = Duration::from_millis(250);
const SHORT_MAX: Duration = Duration::from_secs(4);
/// The length of the long load, if the time allows it.
const LONG: Duration = Duration::from_secs(30);
/// A simulation spends real time on each request, however little virtual time passes.
const SHORT_REQUESTS_MAX: f64 = 2e5;
const LONG_REQUESTS_MAX: f64 = 5e6;
/// As many as an open load has under way at most.
const IN_FLIGHT_MAX: u64 = 65_536;
/// A doubling that raises the rate by a smaller factor has no gain.
const GAIN_MIN: f64 = 1.03;
/// A service has collapsed if its rate falls below this share of its best rate.
const COLLAPSED: f64 = 0.8;
