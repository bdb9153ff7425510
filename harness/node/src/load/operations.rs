//! Closed loads whose rounds are operations of a node instead of messages: remote spawns, and registrations of names that
//! another node has to find.

use std::sync::Arc;

use regatta::{ClusterNode, Context, Pid};
use regatta_scenario::model::{Load, Round};
use serde_json::Value;
use tokio::time::Instant;

use super::closed::measure;
use super::error::LoadError;
use super::meter::Meter;
use super::source::{REPLY_WITHIN, Source, reply};
use super::trial::{Measurement, Trial};
use crate::behaviour::message::{self, Kind};
use crate::behaviour::{FINDER, HARNESS_LABEL, SpawnArgs, work};

/// Runs a process for each operation in flight of each sender, which repeats the operation.
pub(super) async fn run(load: &Load, from: &Source, in_flight: u64) -> Result<Trial, LoadError> {
    let (node, own, meter) = (from.node.clone(), load.clone(), from.meter.clone());
    let operator = move |context| Operator { context, node, load: own, finder: None }.run(meter);
    measure(load, from, in_flight, load.senders.max(1) * in_flight.max(1), operator).await
}

struct Operator {
    context: Context,
    node: ClusterNode,
    load: Load,
    /// The process on the other node that finds names.
    finder: Option<Pid>,
}

impl Operator {
    async fn run(mut self, meter: Option<Arc<Meter>>) -> Trial {
        let mut measurement = Measurement::start(&self.load, 1, meter);
        for number in 0.. {
            work::spin(self.load.work);
            let started = Instant::now();
            if !measurement.goes_on(started) {
                break;
            }
            if !self.operate(number).await {
                measurement.record_lost(started);
                break;
            }
            measurement.trial.handled += 1;
            measurement.record(started, Instant::now());
            if let Round::Register(_) = self.load.round {
                self.node.unregister_global(&self.name(number));
            }
        }
        if let Some(finder) = self.finder {
            self.context.runtime().kill(finder);
        }
        measurement.end()
    }

    /// Spawns and kills a process, or registers a global name and waits until the target node sees it.
    /// Returns whether it succeeded.
    async fn operate(&mut self, number: u64) -> bool {
        match self.load.round.clone() {
            Round::Spawn { on, factory } => {
                let Some(pid) = self.start(&on, &factory).await else { return false };
                self.context.runtime().kill(pid);
                true
            }
            Round::Register(on) => {
                if self.finder.is_none() {
                    self.finder = self.start(&on, FINDER).await;
                }
                let Some(finder) = self.finder else { return false };
                let (name, me) = (self.name(number), self.context.pid());
                if self.node.try_register_global(name.as_str(), me).is_err() {
                    return false;
                }
                let request = message::write(Kind::Request, me, number, name.as_bytes());
                self.context.send(finder, request).await.is_ok() && self.answered(number).await
            }
            _ => unreachable!("no other round is an operation"),
        }
    }

    /// The name that is registered in this round, and in no other.
    fn name(&self, number: u64) -> String {
        format!("{HARNESS_LABEL}load/{}/{number}", self.context.pid().serial())
    }

    async fn start(&self, on: &str, factory: &str) -> Option<Pid> {
        let args = SpawnArgs { label: format!("{HARNESS_LABEL}load"), args: Value::Null };
        let bytes = serde_json::to_vec(&args).ok()?;
        self.node.spawn_remote(on, factory, bytes).await.ok()
    }

    /// Whether the reply with this number arrives in time.
    async fn answered(&mut self, number: u64) -> bool {
        let until = Instant::now() + REPLY_WITHIN;
        while let Some(received) = self.context.recv_timeout(until - Instant::now()).await {
            if reply(received).is_some_and(|reply| reply.number == number) {
                return true;
            }
        }
        false
    }
}
