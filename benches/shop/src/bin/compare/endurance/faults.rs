//! The kills and the rollout during the load. They happen one at a time, so at most one node is down.

use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::Result;
use serde::Serialize;

use super::Options;
use crate::nodes::{NODES, Nodes, name};

/// A fault that has happened.
#[derive(Serialize)]
pub struct Fault {
    /// When it began, in seconds since the start of the load.
    at_s: f64,
    node: String,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Kill,
    /// The template replaces the previous build.
    Upgrade,
    /// The previous build replaces the template.
    Rollback,
}

struct Planned<'a> {
    due_s: u64,
    node: usize,
    kind: Kind,
    /// What the node runs afterwards, unless that stays the same.
    program: Option<&'a Path>,
}

/// Returns after the last fault, or when the sender of `load_has_ended` is dropped.
pub fn run(
    template: &Path,
    options: &Options,
    nodes: &Nodes,
    begun: Instant,
    load_has_ended: Receiver<()>,
) -> Result<Vec<Fault>> {
    let mut faults = Vec::new();
    for Planned { due_s, node, kind, program } in plan(template, options) {
        let wait = Duration::from_secs(due_s).saturating_sub(begun.elapsed());
        if load_has_ended.recv_timeout(wait) != Err(RecvTimeoutError::Timeout) {
            break;
        }

        let fault = Fault { at_s: begun.elapsed().as_secs_f64(), node: name(node), kind };
        let act = match kind {
            Kind::Kill => "killing",
            Kind::Upgrade => "upgrading",
            Kind::Rollback => "rolling back",
        };
        println!("{:>5.0} s: {act} {}", fault.at_s, fault.node);
        match program {
            Some(program) => nodes.replace(node, program)?,
            None => nodes.kill_and_restart(node)?,
        }
        faults.push(fault);
    }
    Ok(faults)
}

/// Whether all nodes have returned to the previous build.
pub fn has_rolled_back(faults: &[Fault]) -> bool {
    faults.iter().filter(|fault| fault.kind == Kind::Rollback).count() == NODES
}

fn plan<'a>(template: &'a Path, options: &'a Options) -> Vec<Planned<'a>> {
    let mut planned = Vec::new();
    if let Some(previous) = options.previous.as_deref() {
        let third_s = options.seconds / 3;
        for (from_s, kind, program) in
            [(third_s, Kind::Upgrade, template), (2 * third_s, Kind::Rollback, previous)]
        {
            // A rollout lasts a third of its phase, so that both builds serve side by side for a while.
            let pause_s = third_s / 3 / (NODES as u64 - 1);
            let step =
                |node| Planned { due_s: from_s + node as u64 * pause_s, node, kind, program: Some(program) };
            planned.extend((0..NODES).map(step));
        }
    }
    if let Some(every_s) = options.kill_every {
        let times = (every_s..options.seconds).step_by(every_s as usize);
        let kill = |(due_s, node)| Planned { due_s, node, kind: Kind::Kill, program: None };
        planned.extend(times.zip((0..NODES).cycle()).map(kill));
    }
    planned.sort_by_key(|planned| planned.due_s);
    planned
}
