//! The options of the tiers that compare two builds.

use std::path::{Path, PathBuf};

use clap::Args;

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
    /// Blocks in a round of the tier `paired`.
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
