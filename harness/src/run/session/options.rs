//! The choices of a run.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use regatta_node::behaviour::Behaviours;
use regatta_node::image::Images;
use tokio::sync::watch;

use super::moment::Moment;
use super::slow_runs::SlowRuns;
use crate::world::{DockerOptions, PreviousBuild};

/// The choices of a run.
///
/// It has further fields, which are internal. Name those that you need, and take the others from the default:
///
/// ```
/// use regatta_harness::run::RunOptions;
///
/// let options = RunOptions { seed: 7, ..RunOptions::default() };
/// assert!(!options.explain);
/// ```
#[derive(Debug, Clone, Default)]
pub struct RunOptions {
    /// The seed of all random choices.
    pub seed: u64,
    /// Whether to accept new snapshot texts.
    pub accept: bool,
    /// Whether to explain a run that passes too.
    pub explain: bool,
    /// Whether a load may send to a `url`, outside the run. Otherwise such a scenario is unsupported.
    pub allow_urls: bool,
    /// The behaviours and checkers that the scenario can name.
    pub behaviours: Behaviours,
    /// The command that runs scenarios with these behaviours, for messages that say how to run one again.
    /// Default: `regatta`.
    pub command: Option<Arc<str>>,
    /// The program that becomes a node in the worlds `process` and `docker`. Default: this program.
    pub node_program: Option<PathBuf>,
    /// The hosts and the base image of the world `docker`, and whether its nodes are kept.
    #[doc(hidden)]
    pub docker: DockerOptions,
    /// The program of nodes on the previous build. Default: that of all other nodes.
    #[doc(hidden)]
    pub previous: Option<PreviousBuild>,
    /// A bug to put into the runtime, in the world `sim`.
    #[cfg(feature = "planted")]
    #[doc(hidden)]
    pub planted: Option<regatta::planted::Bug>,
    /// How many times longer the time limits are in real time, also that of a simulation that stands still. Default: once.
    pub time_factor: Option<NonZeroU32>,
    /// How much real time the run may spend without progress: in `sim` at one moment of virtual time, and in any world in
    /// its checkers. Default: the scenario's `timeout`, and at least 5 s.
    pub standstill_max: Option<Duration>,
    /// Where the run stops for commands. It has no timeout then.
    #[doc(hidden)]
    pub breakpoint: Option<Breakpoint>,
    /// With a `breakpoint`: the run stops at this moment, and not before the step. A simulation then keeps its timeout.
    #[doc(hidden)]
    pub moment: Option<Moment>,
    /// Where the run asks for each turn, if it takes turns with others that measure. It gets them on the standard
    /// input. It has no timeout then, and cannot be simulated.
    #[doc(hidden)]
    pub turns: Option<Arc<std::fs::File>>,
    /// Where the run writes its [frames](regatta_scenario::document::live).
    #[doc(hidden)]
    pub live: Option<Arc<std::fs::File>>,
    /// Whether a simulation of programs captures no packets, because only its verdict is wanted.
    #[doc(hidden)]
    pub omits_packets: bool,
    /// Where a simulation of programs says how far it has come, every few seconds of real time.
    #[doc(hidden)]
    pub slow_runs: Option<SlowRuns>,
    /// The images that runs with these options have found.
    #[doc(hidden)]
    pub images: Images,
    /// Becomes `true` when the run has to stop.
    pub stop: Option<watch::Receiver<bool>>,
}

/// Where a run stops for commands from the standard input.
#[derive(Debug, Clone, Copy)]
pub struct Breakpoint {
    /// The index of the next step, or the number of steps for the end.
    pub before: usize,
    /// Whether `regatta attach` can find the nodes.
    pub lists_nodes: bool,
}

impl RunOptions {
    /// Whether the run has to stop.
    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.as_ref().is_some_and(|stop| *stop.borrow())
    }

    /// Plants the bug with this name.
    ///
    /// # Errors
    /// If there is no such bug.
    #[cfg(feature = "planted")]
    pub(crate) fn plant(&mut self, name: &str) -> Result<(), String> {
        let all = regatta::planted::Bug::ALL;
        let found = all.iter().find(|(known, ..)| *known == name).map(|(_, bug, _)| *bug);
        self.planted = Some(found.ok_or_else(|| {
            let names: Vec<_> = all.iter().map(|(name, ..)| *name).collect();
            format!("there is no planted bug `{name}`; the bugs are {}", names.join(", "))
        })?);
        Ok(())
    }

    /// Fails: planting a bug needs the feature `planted`.
    ///
    /// # Errors
    /// Always.
    #[cfg(not(feature = "planted"))]
    pub(crate) fn plant(&mut self, name: &str) -> Result<(), String> {
        Err(format!("there is no planted bug `{name}` in this build: it needs the feature `planted`"))
    }
}
