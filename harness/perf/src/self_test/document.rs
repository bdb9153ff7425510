//! The result of a self-test, and where it is kept.

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, value_parser};
use regatta_scenario::document::Machine;
use regatta_scenario::document::migration::EARLIER_RULE;
use regatta_text::{exit, units};
use serde::{Deserialize, Serialize};

use super::Decisions;
use crate::error::Error;
use crate::results::{self, Document, Origin};

/// How many decisions a self-test makes.
#[derive(Debug, Clone, Default, Serialize, Deserialize, Args)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[command(next_help_heading = "Self-test")]
#[group(skip)]
pub struct Plan {
    /// Decisions on identical builds.
    #[arg(long, value_name = "N", default_value_t = IDENTICAL, value_parser = value_parser!(u64).range(..=DECISIONS_MAX), requires = "self_test")]
    pub identical: u64,
    /// Decisions for each metric that is made slower.
    #[arg(long, value_name = "N", default_value_t = PER_SLOWDOWN, value_parser = value_parser!(u64).range(..=DECISIONS_MAX), requires = "self_test")]
    pub per_slowdown: u64,
    /// End within about this time: a number of minutes, or a duration such as `1h30m`.
    #[arg(long, value_name = "TIME", default_value_t = 15, value_parser = minutes, requires = "self_test")]
    #[serde(skip)]
    pub minutes: u64,
    /// The fewest blocks of a decision.
    #[arg(skip)]
    pub blocks: usize,
}

/// All decisions are listed and shuffled before the first one is made.
const DECISIONS_MAX: u64 = 1_000_000;
/// The default of [`Plan::identical`]. A quiet machine makes about so many decisions in the default time.
const IDENTICAL: u64 = 40;
/// The default of [`Plan::per_slowdown`].
const PER_SLOWDOWN: u64 = 20;

/// The result of a self-test.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SelfTest {
    /// The version of this document.
    pub schema: String,
    /// Where the figures come from. Another machine's gate has another resolution.
    pub origin: Origin,
    /// What was planned.
    pub plan: Plan,
    /// Decisions on identical builds: a regression is a false positive.
    pub identical: Decisions,
    /// Decisions on the counts of identical builds.
    pub identical_counts: Decisions,
    /// Each metric that can fail the gate.
    pub metrics: Vec<MetricSelfTest>,
    /// How long it took, in seconds.
    pub seconds: f64,
    /// Whether time ran out before all decisions were made.
    pub timed_out: bool,
    /// Decisions without a verdict, and why.
    pub failures: Vec<String>,
    /// Metrics that cannot be tested here, and why.
    pub unsupported: Vec<String>,
    /// All self-tests of the machine up to this one.
    #[serde(default)]
    pub all: AllSelfTests,
}

impl Document for SelfTest {
    const SCHEMA: &'static str = "regatta.self-test/3";
}

/// How the gate judges one metric.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MetricSelfTest {
    /// The metric.
    pub name: String,
    /// Its threshold, as a share.
    pub threshold: f64,
    /// Decisions on identical builds.
    pub identical: Decisions,
    /// Each injected slowdown; empty for metrics that a slowdown does not change, such as memory.
    pub slowdowns: Vec<SlowdownResult>,
    /// The smallest slowdown that is caught at least 9 times in 10, if there is one.
    pub resolution: Option<f64>,
}

/// How often one slowdown was caught.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SlowdownResult {
    /// The injected slowdown, as a share.
    pub injected: f64,
    /// What the gate measured: the median over the decisions.
    pub measured: Option<f64>,
    /// The decisions.
    pub decisions: Decisions,
}

/// Decisions on identical builds, over all self-tests of a machine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AllSelfTests {
    /// The number of self-tests.
    pub self_tests: u64,
    /// Their decisions on identical builds, counts included.
    pub identical: Decisions,
}

impl SelfTest {
    /// The exit code of the command. A false alarm or a false pass is a failure. A self-test is inconclusive if a decision
    /// has failed, or if the gate decided fewer than half of the identical builds or of a metric's slowdowns.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        if self.identical.and(self.identical_counts).regressions + self.slower().passes() > 0 {
            exit::EXPECTATION_FAILED
        } else if !self.gaps().is_empty() {
            exit::INVALID
        } else {
            exit::PASS
        }
    }

    /// The decisions on builds that were slower than a limit allows: a pass is a false pass.
    #[must_use]
    pub fn slower(&self) -> Decisions {
        let beyond_limit = self.metrics.iter().flat_map(|metric| {
            metric.slowdowns.iter().filter(|slowdown| slowdown.injected > metric.threshold)
        });
        beyond_limit.map(|slowdown| slowdown.decisions).fold(Decisions::default(), Decisions::and)
    }

    pub(crate) fn is_of_earlier_rule(&self) -> bool {
        self.unsupported.iter().any(|what| what == EARLIER_RULE)
    }

    /// Why this self-test does not show that the gate works; empty if it does.
    pub(crate) fn gaps(&self) -> Vec<String> {
        let greatest = self.metrics.iter().filter_map(|metric| {
            Some((format!("a worse {}", metric.name), metric.slowdowns.last()?.decisions))
        });
        let kinds = [("identical builds".to_owned(), self.identical)].into_iter().chain(greatest);
        let undecided = kinds.filter_map(|(kind, Decisions { count, inconclusive, .. })| match count {
            0 => Some(format!("no decision was made on {kind}")),
            _ => (inconclusive * 2 > count)
                .then(|| format!("{inconclusive} of {count} decisions on {kind} were inconclusive")),
        });
        self.failures.iter().map(|why| format!("not tested: {why}")).chain(undecided).collect()
    }

    /// Stores this result, with its decisions on identical builds added to those of earlier self-tests of the machine. A
    /// self-test with fewer decisions than by default says less than an earlier one, so it only adds these.
    ///
    /// # Errors
    /// The file cannot be written, or the earlier result cannot be read. It is unchanged.
    pub fn store(&self, results: &Path) -> io::Result<()> {
        let path = path(results, &self.origin.machine);
        // The decisions of another rule say nothing about this one.
        let earlier = results::read::<Self>(&path)?.filter(|earlier| !earlier.is_of_earlier_rule());
        let mut all = earlier.as_ref().map(|earlier| earlier.all).unwrap_or_default();
        all.self_tests += 1;
        all.identical = all.identical.and(self.identical).and(self.identical_counts);
        let is_short = self.plan.identical < IDENTICAL || self.plan.per_slowdown < PER_SLOWDOWN;
        let latest = earlier.filter(|_| is_short).unwrap_or_else(|| self.clone());
        results::write(&path, &Self { all, ..latest })
    }

    /// The latest result on machines of this kind, if there is one.
    ///
    /// # Errors
    /// Its file cannot be read, is damaged, or holds a later version. The message names the file.
    pub fn read(results: &Path, machine: &Machine) -> Result<Option<Self>, Error> {
        results::read(&path(results, machine)).map_err(Error::of_document)
    }

    /// The same as [`read`](Self::read), but `None` if the result cannot be read.
    #[must_use]
    pub fn stored(results: &Path, machine: &Machine) -> Option<Self> {
        Self::read(results, machine).ok()?
    }
}

fn path(results: &Path, machine: &Machine) -> PathBuf {
    results.join("self-test").join(format!("{}.json", machine.id))
}

/// Reads `44` or `1h30m`. A part of a minute counts as a whole one.
fn minutes(text: &str) -> Result<u64, String> {
    text.parse().or_else(|_| Ok(units::duration(text)?.as_nanos().div_ceil(60_000_000_000) as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_a_number_of_minutes_or_a_duration() {
        assert_eq!(["44", "0", "2min", "1h30m", "90s"].map(minutes), [44, 0, 2, 90, 2].map(Ok));
        assert!(minutes("2 parsecs").is_err() && minutes("-1").is_err());
    }

    fn self_test(identical: Decisions, slower: Decisions) -> SelfTest {
        let slowdowns = vec![SlowdownResult { injected: 0.2, measured: None, decisions: slower }];
        let name = "latency.p50_us".to_owned();
        SelfTest {
            schema: SelfTest::SCHEMA.to_owned(),
            origin: Origin::now(),
            plan: Plan { identical: identical.count, per_slowdown: PER_SLOWDOWN, ..Plan::default() },
            identical,
            identical_counts: Decisions::default(),
            metrics: vec![MetricSelfTest { name, threshold: 0.08, identical, slowdowns, resolution: None }],
            seconds: 1.0,
            timed_out: true,
            failures: Vec::new(),
            unsupported: Vec::new(),
            all: AllSelfTests::default(),
        }
    }

    #[test]
    fn a_false_pass_fails_a_self_test_as_a_false_alarm_does_and_its_end_in_time_does_not() {
        for (identical, slower, code, verdict) in [
            ([0, 1], [9, 1], exit::PASS, "no wrong verdict"),
            ([1, 0], [10, 0], exit::EXPECTATION_FAILED, "false alarms"),
            ([0, 0], [9, 0], exit::EXPECTATION_FAILED, "false passes"),
            ([0, 0], [4, 6], exit::INVALID, "6 of 10 decisions on a worse latency.p50_us were inconclusive"),
        ] {
            let of_ten =
                |[regressions, inconclusive]: [u64; 2]| Decisions { count: 10, regressions, inconclusive };
            let test = self_test(of_ten(identical), of_ten(slower));
            let text = test.report().text(false);
            let conclusion = text.rsplit("\n\n").next().expect("an end");
            assert!(test.exit_code() == code && conclusion.contains(verdict), "{text}");
        }
    }

    #[test]
    fn the_latest_result_is_kept_and_decisions_on_identical_builds_add_up() {
        let results = tempfile::tempdir().expect("a folder");
        for count in [100, 200] {
            let test = self_test(Decisions { count, regressions: 0, inconclusive: 1 }, Decisions::default());
            test.store(results.path()).expect("written");
        }
        let latest = SelfTest::stored(results.path(), &Machine::this()).expect("stored");
        assert_eq!(latest.identical.count, 200);
        let all = latest.all;
        assert_eq!((all.self_tests, all.identical.count, all.identical.inconclusive), (2, 300, 2));
        assert!(all.identical.rate_max() < 0.01, "0 in 300 bound the rate below 1 %");
    }
}
