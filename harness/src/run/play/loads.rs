//! Runs loads, slice by slice.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join_all;
use regatta::Pid;
use regatta_node::history::EventKind;
use regatta_node::load::{LoadReply, merge_nodes};
use regatta_node::world::{Cause, NodeCommand, NodeError, NodeHandle};
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Figures, Finding, Outcome};
use regatta_scenario::model::{Load, LoadModel, Point, Tolerance};
use regatta_scenario::{Scenario, World};
use regatta_text::name_text;
use tokio::sync::MutexGuard;
use tokio::time::timeout;

use super::runner::{ScenarioRunner, Stage};
use super::totals;
use super::turns::take_turn;
use super::usage::Meter;
use crate::run::session::{Gap, Part, StepError};

impl ScenarioRunner {
    /// Runs loads at the same time, and waits for all.
    pub(super) async fn run_loads(self: &Arc<Self>, ids: &[String]) -> Result<(), StepError> {
        let loads = &self.session.scenario.loads;
        let indices = ids.iter().filter_map(|id| loads.iter().position(|load| load.id == *id));
        let running: Vec<_> = indices
            .map(|index| {
                let runner = self.clone();
                self.session.cluster.spawn(async move { runner.load(index).await })
            })
            .collect();
        for load in running {
            load.join().await.ok_or("a load ended early")?;
        }
        Ok(())
    }

    /// Runs a load and records its figures.
    pub(super) async fn load(&self, index: usize) {
        let session = &self.session;
        let load = &session.scenario.loads[index];
        session.loads_running.fetch_add(1, Relaxed);
        session.record(EventKind::LoadStarted { load: index });
        let measured = self.measure(index, load).await;
        // It has outlasted the `timeout` of the run, and was cut short when the nodes were stopped.
        if *self.stage.lock() != Stage::Steps {
            return;
        }
        session.record(EventKind::LoadEnded { load: index });
        session.loads_running.fetch_sub(1, Relaxed);
        match measured {
            Ok(figures) => {
                if matches!(load.model, LoadModel::Flood) && figures.replies > figures.requests {
                    let why = format!(
                        "it has sent {} messages and counted {}, so its rate is too high and a loss could be hidden; \
                         give each flood a separate receiver",
                        figures.requests, figures.replies
                    );
                    session.lack(Gap::no_evidence(Part::Load(index), why));
                }
                for (kind, count) in figures.breakdown.hindrances.by_count() {
                    session.note(format!("load `{}`: {count} × {kind}", name_text(&load.id)));
                }
                session.results.lock().loads.insert(load.id.clone(), figures);
            }
            Err(error)
                if error.outcome != Outcome::Invalid
                    && session.scenario.tolerates(Tolerance::FailedSteps) =>
            {
                session.note(format!("load `{}` has no figures: {}", name_text(&load.id), error.message));
            }
            Err(error) => {
                let found = Finding::new(
                    Outcome::Invalid,
                    Subject::Load { id: Some(load.id.clone()) },
                    error.message,
                );
                session.find(Finding {
                    line: Some(load.line),
                    harness_was_late: error.harness_was_late,
                    ..found
                });
            }
        }
        session.points.reach(Some(Point::Load(index)));
        self.monitor.observe();
    }

    async fn measure(&self, index: usize, load: &Load) -> Result<Figures, StepError> {
        let mut senders = Vec::new();
        for from in std::iter::once(&load.from).chain(&load.also_from) {
            let node = self.session.cluster.node(from)?;
            let mut to = Vec::new();
            for address in load.round.receivers() {
                to.push(self.look_up(from, address).await?);
            }
            if let (LoadModel::Flood, Some(receiver)) = (&load.model, to.first()) {
                self.collect_tally(index, *receiver).await;
            }
            let label =
                to.first().map(|first| self.session.shared.registry.label(*first)).unwrap_or_default();
            senders.push((node, NodeCommand::Load { load: index, to, label }));
        }

        let measured = self.measure_slices(load, &senders).await;
        // A load without figures may still have had effects, and wrong bodies.
        let nodes: Vec<NodeHandle> = senders.into_iter().map(|(node, _)| node).collect();
        let wrong_bodies = totals::collect(&self.session, index, &nodes).await;

        let mut figures = measured?;
        figures.named.extend(figures.breakdown.requests.figures());
        figures.wrong_bodies = wrong_bodies.map(|count| count as f64);
        Ok(figures)
    }

    /// Waits for the receiver's current count, from which a flood begins. A node in another OS process reports it with a
    /// delay, so the flood would count earlier messages as its own.
    async fn collect_tally(&self, load: usize, receiver: Pid) {
        if matches!(self.session.world, World::Sim | World::Inproc) {
            return;
        }

        let has_receiver = |node: &NodeHandle| node.control_pid.incarnation() == receiver.incarnation();
        let Some(node) = self.unpaused_nodes().find(has_receiver) else { return };

        // A node reports before it replies.
        if timeout(TALLY_WITHIN, node.ask::<bool>(NodeCommand::IsIdle)).await.is_err() {
            let why = format!(
                "it may count earlier messages too, because `{}` has not reported its receiver's count within {} s",
                node.name,
                TALLY_WITHIN.as_secs()
            );
            self.session.lack(Gap::no_evidence(Part::Load(load), why));
        }
    }

    async fn measure_slices(
        &self,
        load: &Load,
        senders: &[(NodeHandle, NodeCommand)],
    ) -> Result<Figures, StepError> {
        let mut replies = None;
        let mut meter = Meter::new(&self.session.scenario);
        for _ in 0..load.slices.max(1) {
            let _turn = self.take_turn().await?;
            let asked = senders.iter().map(|(node, command)| node.ask::<Option<LoadReply>>(command.clone()));
            let measured = meter.during(&self.session.cluster, async { join_all(asked).await }).await;
            replies = measured.into_iter().collect::<Result<Option<Vec<_>>, _>>().map_err(failed)?;
        }
        // What follows up to the next load, or to the end, is a turn too.
        drop(self.take_turn().await?);
        let replies = replies.ok_or("the node restarted between two slices")?;
        let mut figures = merge_nodes(&load.id, replies.into_iter().map(|reply| reply.0).collect())?;
        meter.add_to(&mut figures, &self.session.scenario, load, self.session.world)?;
        remove_unmeasured(&mut figures, &self.session.scenario, load, self.session.world);
        Ok(figures)
    }

    /// Waits for the run's next turn if it takes turns with others. Concurrent loads have one after the
    /// other.
    async fn take_turn(&self) -> Result<Option<MutexGuard<'_, ()>>, StepError> {
        let Some(output) = self.session.options.turns.clone() else { return Ok(None) };
        let turn = self.turn.lock().await;
        let take = move || take_turn(&mut io::stdin().lock(), &mut &*output);
        let taken = tokio::task::spawn_blocking(take).await;
        if taken.unwrap_or(false) { Ok(Some(turn)) } else { Err("there are no more turns".into()) }
    }
}

/// A node refuses a load that lacks a file or a variable. No fault excuses that, or `explore` would pass without any request.
fn failed(error: NodeError) -> StepError {
    let outcome = if error.cause == Cause::Refused { Outcome::Invalid } else { Outcome::Fail };
    StepError { outcome, harness_was_late: error.cause == Cause::Late, ..error.into() }
}

/// Removes the figures that the load has not measured, so that none of them passes for a 0 or for a figure of the service.
fn remove_unmeasured(figures: &mut Figures, scenario: &Scenario, load: &Load, world: World) {
    for name in Load::figures_that_may_be_absent() {
        if scenario.why_not_measured(load, name, world).is_some() {
            figures.remove(name);
        }
    }

    // The client has used sockets of its own.
    if load.round.requests().is_some() && figures.datagrams_per_message.is_none_or(|count| count == 0.0) {
        figures.remove("datagrams_per_message");
    }
}

/// A node replies within milliseconds, unless a process blocks its thread or a pause has just begun.
const TALLY_WITHIN: Duration = Duration::from_secs(5);
