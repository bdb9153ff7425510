//! What a node measures for a live view.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::ClusterNode;
use regatta::cluster::ConnectionInfo;
use regatta_scenario::document::live::{ConnectionGauge, GAUGED_NODES_MAX, Gauges, RecentLoss};

use crate::load::Meter;
use crate::world::context::RunContext;

/// Gauges change only this often, because each change makes a new view. Frames come more often, so none is missed.
const EVERY: Duration = Duration::from_millis(500);

pub(super) struct Sampler {
    pub(super) meter: Arc<Meter>,
    last: Mutex<(Duration, Gauges)>,
    loss: Mutex<RecentLoss>,
}

impl Sampler {
    pub(super) fn new() -> Self {
        Self { meter: Arc::new(Meter::new()), last: Mutex::default(), loss: Mutex::default() }
    }

    pub(super) fn gauges(&self, node: &ClusterNode, context: &RunContext) -> Gauges {
        let (mut last, now) = (self.last.lock(), context.shared.recorder.now());
        if now >= last.0 + EVERY {
            let all = if context.scenario.nodes.len() <= GAUGED_NODES_MAX {
                node.connections()
            } else {
                Vec::new()
            };
            let connections = all.iter().map(|connection| self.gauge(now, connection)).collect();
            *last = (now, Gauges { connections, load: self.meter.take(now - last.0) });
        }
        last.1.clone()
    }

    fn gauge(&self, now: Duration, connection: &ConnectionInfo) -> ConnectionGauge {
        let peer = connection.peer.name.to_string();
        let loss = self.loss.lock().share(now, &peer, connection.sent_packets, connection.lost_packets);
        ConnectionGauge { peer, rtt_ns: connection.rtt.as_nanos() as u64, loss }
    }
}
