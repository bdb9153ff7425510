//! Faults between two points of a run.
//!
//! A strike has no effect if its target matches no node, or if the node is paused and the fault is `rebind`, `clock`,
//! `cpu-hog`, `hostile` or `out-of-memory`. As a step, the same fault would fail. A strike that waits for a disk write
//! begins anyway after 5 s, or earlier if the next listed strike is due.

use std::time::Duration;

use regatta_types::words;

use super::fault::Fault;
use super::scenario::Tolerance;

/// Faults between two points.
#[derive(Debug, Clone, PartialEq)]
pub struct Nemesis {
    /// The point at which they begin; the first step if absent.
    pub from: Option<String>,
    /// The point at which they end; the last step if absent.
    pub until: Option<String>,
    /// When it strikes, and with what.
    pub strikes: Strikes,
    /// Its line in the file, from 1.
    pub line: usize,
    /// What does not keep the run from passing, if it concerns this nemesis.
    pub tolerate: Vec<Tolerance>,
}

/// When a nemesis strikes, and with what.
#[derive(Debug, Clone, PartialEq)]
pub enum Strikes {
    /// At random.
    Random {
        /// The mean time between two strikes.
        every: Duration,
        /// How these times are distributed.
        distribution: Distribution,
        /// The faults, each chosen with the same chance; at least one.
        faults: Vec<Fault>,
    },
    /// At these times after its beginning, in order; at least one.
    Listed(Vec<(Duration, Fault)>),
}

impl Nemesis {
    /// Every fault that it may begin.
    pub fn faults(&self) -> impl Iterator<Item = &Fault> {
        let (random, listed) = match &self.strikes {
            Strikes::Random { faults, .. } => (faults.as_slice(), &[][..]),
            Strikes::Listed(strikes) => (&[][..], strikes.as_slice()),
        };
        random.iter().chain(listed.iter().map(|(_, fault)| fault))
    }
}

words! {
    /// How random times are distributed around their mean.
    pub enum Distribution {
        /// As in a Poisson process.
        Exponential = "exponential",
        /// Evenly, from 0 to twice the mean.
        Uniform = "uniform",
        /// All are equal to it.
        Constant = "constant",
    }
}
