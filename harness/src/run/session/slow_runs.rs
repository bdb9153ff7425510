//! How far the runs have come that take long in real time.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Takes the reports of such runs.
#[derive(Clone)]
pub struct SlowRuns(Arc<dyn Fn(Reached) + Send + Sync>);

/// How far a simulation has come.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Reached {
    pub(crate) seed: u64,
    pub(crate) virtual_time: Duration,
    /// Such as "in step 2 of 5".
    pub(crate) phase: String,
}

impl SlowRuns {
    pub(crate) fn new(take: impl Fn(Reached) + Send + Sync + 'static) -> Self {
        Self(Arc::new(take))
    }

    pub(crate) fn report(&self, reached: Reached) {
        (self.0)(reached);
    }
}

impl fmt::Debug for SlowRuns {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SlowRuns")
    }
}
