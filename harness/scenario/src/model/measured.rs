//! Which figures a load measures, and whose they are. Runs, gates and the reader of files all ask here.

use regatta_types::words;

use super::load::{Gate, GateRule, INSTRUCTIONS, Load, LoadModel, SYSCALLS};
use super::requests::HttpRequests;
use super::scenario::{Scenario, World};
use crate::document::{FigureInfo, P95_US, RequestTimes, SATURATION_RATE, WRONG_BODIES};

words! {
    /// What a node, or a group of nodes together, uses during a load. A gate names it as in `ask.web.memory_mib`.
    #[non_exhaustive]
    pub enum NodeFigure {
        /// Processor time for each answered request, in microseconds.
        ProcessorTime = "cpu_us_per_request",
        /// The most resident memory that was seen during the load or at its end, in MiB.
        Memory = "memory_mib",
    }
}

impl Load {
    /// The figures that some loads do not measure, in some worlds.
    pub fn figures_that_may_be_absent() -> impl Iterator<Item = &'static str> {
        let others = ["out_of_order", SATURATION_RATE, WRONG_BODIES];
        [&RESPONSE_TIMES[..], &OF_SCHEDULE, &OF_SEARCH, &OF_PROCESS, &OF_SOCKET]
            .concat()
            .into_iter()
            .chain(others)
    }

    /// Why it does not measure a figure in any world, if it does not.
    pub(crate) fn why_never_measured(&self, figure: &str) -> Option<&'static str> {
        if let Some((request, figure)) = RequestTimes::split_name(figure) {
            let is_known = self.has_request(request) && RequestTimes::FIGURES.contains(&figure);
            return (!is_known)
                .then_some("write the `name` of one of its requests, and a figure such as `p99_us`");
        }

        let is_flood = self.model == LoadModel::Flood;
        let searches_rates = matches!(self.model, LoadModel::Search { .. }) && self.model.is_open();
        match figure {
            WRONG_BODIES if !self.http().is_some_and(HttpRequests::reads_bodies) => {
                Some("only an HTTP load with `check` or `keep` has this figure")
            }
            _ if is_flood && RESPONSE_TIMES.contains(&figure) => {
                Some("a `flood` gets no replies; bound its `rate`, or use a `closed` load")
            }
            _ if !searches_rates && OF_SEARCH.contains(&figure) => {
                Some("only a `search` without `in_flight` has this figure")
            }
            SATURATION_RATE if !searches_rates && !matches!(self.model, LoadModel::Curve { .. }) => {
                Some("only a `curve` and a `search` without `in_flight` have this figure")
            }
            _ => None,
        }
    }

    /// Whether all of its time goes into one measurement, and not into several rates or numbers in flight.
    fn is_one_measurement(&self) -> bool {
        match &self.model {
            LoadModel::Closed(in_flight) | LoadModel::Search { in_flight, .. } => in_flight.len() == 1,
            LoadModel::Curve { .. } => false,
            LoadModel::Flood | LoadModel::Open { .. } | LoadModel::Ramp { .. } => true,
        }
    }

    fn senders(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.from).chain(&self.also_from)
    }
}

impl World {
    /// Whether a figure describes only the OS process that sends a load, because the other nodes have processes of their own.
    #[must_use]
    pub fn limits_to_sender(self, figure: &str) -> bool {
        !matches!(self, Self::Sim | Self::Inproc) && OF_PROCESS.contains(&figure)
    }
}

impl Scenario {
    /// Why a load does not measure a figure in this world, and what to do instead. `None` if nothing in the file rules the
    /// figure out. The figure of a node is named as in `web.memory_mib`.
    #[must_use]
    pub fn why_not_measured(&self, load: &Load, figure: &str, world: World) -> Option<String> {
        if let Some((nodes, figure)) =
            figure.rsplit_once('.').filter(|_| RequestTimes::split_name(figure).is_none())
        {
            return self.why_not_of_nodes(load, nodes, figure, world).map(str::to_owned);
        }

        let target = load.http().and_then(|http| http.to.first());
        let only_generates =
            load.http().is_some() && !load.senders().any(|node| self.runs_behaviour_on(node));
        if let Some(target) = target.and_then(|name| self.node(name))
            && only_generates
            && world.limits_to_sender(figure)
        {
            let of_service = format!("{}.{}", load.id, target.group);
            return Some(format!(
                "it would describe only the load generator; for the service, gate `{of_service}.cpu_us_per_request` or \
                 `{of_service}.memory_mib`"
            ));
        }

        let why = match figure {
            _ if only_generates && target.is_none() && OF_PROCESS.contains(&figure) => {
                "it would describe only the load generator, and not the server at the URL"
            }
            _ if only_generates && OF_SOCKET.contains(&figure) => {
                "it counts the runtime's datagrams, and HTTP uses TCP"
            }
            "bytes_per_message" | "socket_calls_per_message" if world != World::Sim => "only `sim` counts it",
            "out_of_order" if load.model.is_open() || load.round.receivers().len() != 1 => {
                "only a `flood` and a closed load of messages to one process check the order"
            }
            _ if !load.model.is_open() && OF_SCHEDULE.contains(&figure) => {
                "only a load that sends at given times has this figure"
            }
            INSTRUCTIONS | SYSCALLS => "only the tier `counts` of a gate counts it",
            _ => load.why_never_measured(figure)?,
        };
        Some(why.to_owned())
    }

    /// The key that a gate should have instead, if all gates on its figure bound only a change for the better.
    #[must_use]
    pub fn missing_bound(&self, gate: &Gate) -> Option<&'static str> {
        let name = RequestTimes::split_name(&gate.figure).map_or(&*gate.figure, |(_, figure)| figure);
        let known = FigureInfo::all().find(|figure| figure.name == name);
        // The others are costs.
        let higher_is_better = known.map_or(Some(false), |figure| figure.higher_is_better)?;
        let bounds_worse = |other: &Gate| match other.rule {
            GateRule::Paired { max_decrease, .. } => max_decrease.is_some() == higher_is_better,
            GateRule::Exact => gate.rule == GateRule::Exact,
        };

        let mut on_figure =
            self.gates.iter().filter(|other| other.load == gate.load && other.figure == gate.figure);
        (!on_figure.any(bounds_worse)).then_some(if higher_is_better {
            "max_decrease"
        } else {
            "max_increase"
        })
    }

    fn why_not_of_nodes(&self, load: &Load, nodes: &str, figure: &str, world: World) -> Option<&'static str> {
        let mut named = self.nodes.iter().filter(|node| node.name == nodes || node.group == nodes);
        let has_process = |name: &String| self.processes.iter().any(|process| process.on == *name);

        if !matches!(world, World::Process | World::Namespace) {
            Some("only the worlds `process` and `namespace` measure each node")
        } else if named
            .all(|node| load.senders().any(|sender| *sender == node.name) && !has_process(&node.name))
        {
            Some("that node runs only the load generator; name the nodes that serve")
        } else if figure == NodeFigure::ProcessorTime.name() && !load.is_one_measurement() {
            Some(
                "this load tries several rates; use an `open` load, or a `closed` one with one number in flight",
            )
        } else {
            None
        }
    }

    /// Whether a node has a process that runs in the node's own OS process, as a program does not.
    fn runs_behaviour_on(&self, node: &str) -> bool {
        self.processes.iter().any(|process| process.on == node && process.program.is_none())
    }
}

const RESPONSE_TIMES: [&str; 7] = ["mean_us", "p50_us", "p90_us", P95_US, "p99_us", "p999_us", "max_us"];
const OF_SCHEDULE: [&str; 3] = ["service_p99_us", "send_delay_p99_us", "send_delay_max_us"];
const OF_SEARCH: [&str; 3] = ["rate_margin", "normalized_rate", "normalized_rate_margin"];
/// The costs of the OS process that sends.
const OF_PROCESS: [&str; 4] =
    ["cpu_us_per_message", "context_switches_per_message", "allocations_per_message", "rss_peak_mib"];
/// The costs of the socket of the node that sends.
const OF_SOCKET: [&str; 3] = ["datagrams_per_message", "bytes_per_message", "socket_calls_per_message"];
