//! Floods to the node `b`, whose index is 1, and their rates.

use std::time::Duration;

use regatta_proto::signal::{Signal, TargetRef};
use regatta_proto::testing::Mesh;

use super::world::pid;

/// One process that sends numbered messages.
pub(crate) struct Flood {
    node: usize,
    body: Vec<u8>,
    bytes_per_ms: usize,
    sent: u64,
    arrived: u64,
}

impl Flood {
    pub(crate) fn new(node: usize, len: usize) -> Self {
        Self { node, body: vec![0; len], bytes_per_ms: usize::MAX, sent: 0, arrived: 0 }
    }

    pub(crate) fn at_most(self, bytes_per_ms: usize) -> Self {
        Self { bytes_per_ms, ..self }
    }

    fn send(&mut self, mesh: &mut Mesh) {
        let queued =
            mesh.nodes[self.node].engine.connections().map(|connection| connection.queued_bytes).sum();
        let bytes = QUEUE_BYTES.saturating_sub(queued).min(self.bytes_per_ms);
        mesh.send(self.node, "b", |out| {
            for _ in 0..bytes / self.body.len() {
                self.body[..8].copy_from_slice(&self.sent.to_le_bytes());
                out.message(1, TargetRef::Serial(9), &self.body).expect("it fits");
                self.sent += 1;
            }
        });
    }
}

/// Runs floods for `ms` milliseconds, and checks their order. Returns the bytes per millisecond that have arrived of each.
pub(crate) fn run<const N: usize>(mesh: &mut Mesh, floods: &mut [Flood; N], ms: u32) -> [f64; N] {
    let mut rates = [0.0; N];
    for _ in 0..ms {
        floods.iter_mut().for_each(|flood| flood.send(mesh));
        mesh.run_for(Duration::from_millis(1));

        for (from, _, signal) in std::mem::take(&mut mesh.nodes[1].host.delivered) {
            let at = floods.iter().position(|flood| pid(mesh, flood.node, 1) == from);
            let (Some(at), Signal::Message(body)) = (at, signal) else { continue };
            assert_eq!(body[..8], floods[at].arrived.to_le_bytes());
            floods[at].arrived += 1;
            rates[at] += body.len() as f64 / f64::from(ms);
        }
    }
    rates
}

/// The backlog at which a flood waits, as in a node.
const QUEUE_BYTES: usize = 4 << 20;
