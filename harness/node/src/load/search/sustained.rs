//! Which loads a search runs, and the rate and interval that follow from their outcomes.
//!
//! 1. Short loads enclose the rate at which the goal stops holding. That is one *measurement*, and it is repeated.
//! 2. A long, steady load tries the mean of the measurements. If it misses the goal, steady loads step down until one holds.
//!
//! The result is always the rate of a steady load that has held. Short loads only propose it, because they miss rare pauses
//! and have too few requests for a p99.

use std::time::Duration;

/// The service, as a search sees it.
pub(super) trait Service {
    type Error;

    /// The time since the search began.
    fn elapsed(&self) -> Duration;

    /// Runs an open load, and returns whether it has held the goal.
    async fn holds(&mut self, rate: f64, length: Duration, kind: Kind) -> Result<bool, Self::Error>;
}

/// What a load is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Short,
    Steady,
}

/// What is known before the first load.
#[derive(Debug, Clone, Copy)]
pub(super) struct Search {
    /// The most replies a second that the service gives.
    pub(super) saturation: f64,
    /// The response time of the idle service.
    pub(super) response_time: Duration,
    /// How long the file wants a steady load to be.
    pub(super) duration: Duration,
    /// No load starts that would end after this time.
    pub(super) time: Duration,
}

/// How a search has ended.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum End {
    /// The 95 % interval reaches from `rate / (1 + margin)` to `rate * (1 + margin)`.
    Found { rate: f64, margin: f64 },
    /// The last load has missed the goal, and it had the lowest rate that there was time for.
    NoRate,
    /// The search needs about this time.
    TooShort(Duration),
}

/// The highest rate that has held, and the lowest rate that has not.
#[derive(Debug, Default)]
struct Bracket {
    held: Option<f64>,
    missed: Option<f64>,
    is_out_of_time: bool,
}

impl Search {
    pub(super) async fn run<S: Service>(&self, service: &mut S) -> Result<End, S::Error> {
        let ceiling = self.saturation * CEILING;
        // The logarithms of the measurements.
        let mut levels: Vec<f64> = Vec::new();
        while !self.has_measured_enough(&levels, service.elapsed()) {
            // Each measurement starts elsewhere, so that their steps do not all end at the same rates.
            let offset = STEP_FIRST.powf((levels.len() as f64 * GOLDEN_RATIO).fract() - 0.5);
            let start = if levels.is_empty() { ceiling } else { (mean(&levels).exp() * offset).min(ceiling) };

            match self.enclose(service, Kind::Short, start, ceiling, STEP_FIRST).await? {
                Bracket { held: None, missed: Some(lowest), .. } if self.rules_out_all(lowest, start) => {
                    return Ok(End::NoRate);
                }
                Bracket { is_out_of_time: true, .. } | Bracket { held: None, .. } => {
                    return Ok(self.too_short(start));
                }
                Bracket { held: Some(held), missed, .. } => {
                    levels.push(f64::midpoint(held.ln(), missed.unwrap_or(held).ln()));
                }
            }
        }

        let estimate = mean(&levels).exp();
        let uncertainty = half_width(&levels);
        let step = (uncertainty / 2.0).exp().max(RESOLUTION);
        Ok(match self.enclose(service, Kind::Steady, estimate, estimate, step).await? {
            Bracket { held: Some(rate), missed, .. } => {
                // The truth may be as high as the rate that a steady load has missed.
                let gap = (missed.unwrap_or(rate) / rate).ln();
                End::Found { rate, margin: (uncertainty + gap).exp_m1().max(MARGIN_MIN) }
            }
            Bracket { missed: Some(lowest), .. } if self.rules_out_all(lowest, estimate) => End::NoRate,
            _ => self.too_short(estimate),
        })
    }

    /// The lowest rate that is tried, in requests a second.
    pub(super) fn rate_min(&self) -> f64 {
        (self.saturation / 20.0).min(1.0)
    }

    /// Whether misses from `start` down to `lowest` mean that no rate holds. A few near the start do not.
    fn rules_out_all(&self, lowest: f64, start: f64) -> bool {
        lowest <= (start / 3.0).max(self.rate_min())
    }

    fn has_measured_enough(&self, levels: &[f64], elapsed: Duration) -> bool {
        if levels.len() < MEASUREMENTS_MIN {
            return false;
        }
        // The other half of the time is for steady loads, and another measurement must not eat into it.
        let after_another = elapsed + elapsed / levels.len() as u32;
        let is_precise = levels.len() >= MEASUREMENTS_ENOUGH && half_width(levels) <= MARGIN_MIN;
        is_precise || levels.len() == MEASUREMENTS_MAX || after_another > self.time / 2
    }

    /// Steps away from `start` in growing steps until the outcome changes, and then halves the gap. `step` is a factor.
    async fn enclose<S: Service>(
        &self,
        service: &mut S,
        kind: Kind,
        start: f64,
        ceiling: f64,
        mut step: f64,
    ) -> Result<Bracket, S::Error> {
        let mut bracket = Bracket::default();
        let mut rate = start;
        loop {
            let length = self.length(rate, kind);
            if service.elapsed() + length > self.time {
                return Ok(Bracket { is_out_of_time: true, ..bracket });
            }
            if service.holds(rate, length, kind).await? {
                bracket.held = Some(rate);
            } else {
                bracket.missed = Some(rate);
            }

            step = step.min(STEP_MAX);
            rate = match (bracket.held, bracket.missed) {
                (Some(held), Some(missed)) if missed / held > RESOLUTION * 1.001 => (held * missed).sqrt(),
                (Some(held), None) if held < ceiling => (held * step).min(ceiling),
                (None, Some(missed)) if missed > self.rate_min() => (missed / step).max(self.rate_min()),
                _ => return Ok(bracket),
            };
            step *= step;
        }
    }

    /// As long as is useful and as the time allows, but never too short to mean something.
    fn length(&self, rate: f64, kind: Kind) -> Duration {
        let for_requests = |count: f64| Duration::from_secs_f64(count / rate);
        let (useful, allowed, least) = match kind {
            Kind::Short => (for_requests(2_000.0).max(SHORT), self.time / SHORT_LOADS, for_requests(30.0)),
            Kind::Steady => (
                for_requests(20_000.0).max(STEADY).max(self.duration),
                self.time / STEADY_LOADS,
                for_requests(STEADY_REQUESTS_MIN),
            ),
        };
        let least = least.max(self.response_time * RESPONSE_TIMES_MIN);
        useful.min(allowed).min(for_requests(REQUESTS_MAX)).max(least)
    }

    /// The time for the fewest measurements and a few steady loads. They may well be at a quarter of this rate, and the
    /// saturation takes its time too.
    fn too_short(&self, rate: f64) -> End {
        let [short, steady] = [Kind::Short, Kind::Steady].map(|kind| self.length(rate / 4.0, kind));
        End::TooShort((short * 30 + steady * 4).max(self.time * 2))
    }
}

pub(super) fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// Half the width of the 95 % interval of the mean of at least three values.
pub(super) fn half_width(values: &[f64]) -> f64 {
    let middle = mean(values);
    let degrees = (values.len() - 1) as f64;
    let variance = values.iter().map(|value| (value - middle).powi(2)).sum::<f64>() / degrees;

    // The quantile of Student's t, to within 1 % from two degrees of freedom on.
    let t = 1.96 + 2.37 / degrees + 2.82 / degrees.powi(2) + 3.6 / degrees.powi(3);
    t * (variance / values.len() as f64).sqrt()
}

/// The highest share of saturation that is tried. Closer to it, a backlog grows too slowly to be seen, and a buffer hides it.
const CEILING: f64 = 0.98;
/// A bracket is narrow enough if its rates differ by this factor.
const RESOLUTION: f64 = 1.04;
/// The first step of a measurement. Two halvings take it to the resolution.
const STEP_FIRST: f64 = RESOLUTION * RESOLUTION * RESOLUTION * RESOLUTION;
const STEP_MAX: f64 = 4.0;
/// Its multiples, without their whole part, are spread evenly however many there are.
const GOLDEN_RATIO: f64 = 1.618_034;
/// Measurements that agree exactly still leave the resolution and the ceiling open.
const MARGIN_MIN: f64 = 0.03;

/// With two measurements, the interval would be thirteen times as wide as their standard error.
const MEASUREMENTS_MIN: usize = 3;
/// Fewer than these may agree by chance, and must not end the search while there is time.
const MEASUREMENTS_ENOUGH: usize = 5;
const MEASUREMENTS_MAX: usize = 12;

/// The useful length of a short load. It meets the pauses that come every second or two.
const SHORT: Duration = Duration::from_secs(2);
/// The same for a steady load, which meets rarer pauses.
const STEADY: Duration = Duration::from_secs(30);
/// So many short loads fit into the time. Four measurements then take a third of it.
const SHORT_LOADS: u32 = 60;
/// So many steady loads fit into the time. Its second half then has room to step down three times.
const STEADY_LOADS: u32 = 10;
/// If none of 300 requests is slow, fewer than 1 % of all requests are, with a confidence of 95 %.
const STEADY_REQUESTS_MIN: f64 = 300.0;
/// The schedule of a load then takes 80 MB.
const REQUESTS_MAX: f64 = 5e6;
/// In a load of fewer response times, a slow service would take a rate that it cannot keep.
const RESPONSE_TIMES_MIN: u32 = 10;
