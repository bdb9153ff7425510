//! The options of the tiers that compare two builds.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use regatta_text::units;

use crate::results::unix_s;

/// The scenario of the tier `counts` by default.
pub(crate) const COUNTS: &str = "scenarios/load/counts.toml";
/// The scenario of the tier `paired` by default.
pub(crate) const PAIRED: &str = "scenarios/load/gate.toml";

/// How two builds are compared.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Measurement")]
pub struct Method {
    /// The scenario of the tier `counts` [default: scenarios/load/counts.toml, if there is one].
    #[arg(long, value_name = "FILE")]
    pub counts: Option<PathBuf>,
    /// The scenario of the tier `paired` [default: scenarios/load/gate.toml, if there is one].
    #[arg(long, value_name = "FILE")]
    pub paired: Option<PathBuf>,
    /// The fewest blocks of the tier `paired`, which adds more until it can decide.
    #[arg(long, value_name = "N", default_value_t = 12)]
    pub blocks: usize,
    /// The seed of the order of turns [default: the time].
    #[arg(long, value_name = "N", default_value_t = unix_s(), hide_default_value = true)]
    pub seed: u64,
}

impl Method {
    pub(crate) fn counts(&self) -> &Path {
        self.counts.as_deref().unwrap_or(Path::new(COUNTS))
    }

    pub(crate) fn paired(&self) -> &Path {
        self.paired.as_deref().unwrap_or(Path::new(PAIRED))
    }
}

/// How long the tier `paired` goes on.
#[derive(Debug, Clone, Copy, Args)]
#[command(next_help_heading = "Measurement")]
#[non_exhaustive]
pub struct TimeLimit {
    /// Add no blocks beyond --blocks after this time; what is undecided then is inconclusive.
    #[arg(long, value_name = "TIME", default_value = MAX_TIME, value_parser = units::duration)]
    pub max_time: Duration,
}

impl Default for TimeLimit {
    fn default() -> Self {
        Self { max_time: units::duration(MAX_TIME).expect("it is a duration") }
    }
}

/// Enough for the most blocks of a scenario with short slices, and short beside the builds of a pull request.
const MAX_TIME: &str = "5min";
