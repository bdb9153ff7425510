//! What the two processes say. They are one build, so this is no format that has to last.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::num::NonZeroU32;
use std::os::fd::RawFd;
use std::time::Duration;

use regatta::Incarnation;
use regatta_node::fault::emulator::Counts;
use regatta_node::fault::network::Key;
use regatta_scenario::PortableFault;
use regatta_scenario::document::evidence::Evidence;
use regatta_scenario::document::finding::Kind;
use regatta_scenario::document::{Detection, Figures, Finding, ProcessExit, ProcessWait, Timeline};
use serde::{Deserialize, Serialize};

use crate::run::session::{FaultOrigin, FaultRecord, Moment, Remark};
use crate::run::verdict::{Artifacts, RunReport};

/// The scenario, and those options that a simulation reads.
#[derive(Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) file: OsString,
    pub(super) source: String,
    pub(super) cell: usize,
    /// `explore` adds to those of the text.
    pub(super) tolerate: Vec<String>,
    pub(super) seed: u64,
    pub(super) accept: bool,
    pub(super) explain: bool,
    pub(super) command: String,
    pub(super) planted: Option<String>,
    pub(super) time_factor: Option<NonZeroU32>,
    pub(super) standstill_max: Option<Duration>,
    /// The fields of a `Breakpoint`.
    pub(super) breakpoint: Option<(usize, bool)>,
    pub(super) moment: Option<Moment>,
    pub(super) live: Option<RawFd>,
    pub(super) are_panics_quiet: bool,
    /// Whether the child only fills the cache of set-ups, and sends no reply.
    pub(super) only_sets_up: bool,
    /// An empty folder for the disks of crashes, which goes away however the parent ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) disks: Option<String>,
}

/// The one line with which the child answers.
#[derive(Serialize, Deserialize)]
pub(super) enum Reply {
    /// The run has its verdict.
    Finished(Played),
    /// The service is ending the process, and the run has recorded this.
    Rescued(Played),
}

/// What a simulation adds to a report.
#[derive(Serialize, Deserialize)]
pub(super) struct Played {
    virtual_time: Option<Duration>,
    digest: Option<u64>,
    findings: Vec<WrittenFinding>,
    figures: Vec<(String, Figures)>,
    detection: Detection,
    timeline: Timeline,
    exits: Vec<ProcessExit>,
    exits_left_out: u64,
    waits: Vec<ProcessWait>,
    accepted: Vec<String>,
    situations: BTreeMap<String, bool>,
    fault_points: BTreeMap<String, u64>,
    is_partly_judged: bool,
    judged_bodies: BTreeSet<String>,
    evidence: Option<Evidence>,
    warnings: Vec<Remark>,
    notes: Vec<Remark>,
    escapes: Vec<String>,
    artifacts: Option<Box<Artifacts>>,
    /// These two belong to the artifacts.
    nodes: Vec<(u64, String)>,
    faults: Vec<WrittenFault>,
}

/// A `Finding` with the fields that no document stores.
#[derive(Serialize, Deserialize)]
struct WrittenFinding {
    stored: Finding,
    kind: Kind,
    lead_bytes: usize,
}

impl From<Finding> for WrittenFinding {
    fn from(finding: Finding) -> Self {
        Self { kind: finding.kind.clone(), lead_bytes: finding.lead_bytes, stored: finding }
    }
}

impl From<WrittenFinding> for Finding {
    fn from(WrittenFinding { stored, kind, lead_bytes }: WrittenFinding) -> Self {
        Self { kind, lead_bytes, ..stored }
    }
}

/// A `FaultRecord` with its key and its counts.
#[derive(Serialize, Deserialize)]
struct WrittenFault {
    key: Key,
    fault: PortableFault,
    origin: FaultOrigin,
    started: Duration,
    ended: Option<Duration>,
    nodes: Vec<String>,
    released: BTreeSet<String>,
    counts: Counts,
}

impl Played {
    pub(super) fn of(report: RunReport) -> Self {
        let write = |(key, record, counts): &(Key, FaultRecord, Counts)| {
            let FaultRecord { fault, origin, started, ended, nodes, released } = record.clone();
            WrittenFault {
                key: *key,
                fault: fault.into(),
                origin,
                started,
                ended,
                nodes,
                released,
                counts: *counts,
            }
        };
        let nodes = report.artifacts.iter().flat_map(|artifacts| &artifacts.nodes);
        Self {
            nodes: nodes.map(|(start, name)| (start.raw(), name.clone())).collect(),
            faults: report.artifacts.iter().flat_map(|artifacts| &artifacts.faults).map(write).collect(),
            virtual_time: report.virtual_time,
            digest: report.digest,
            findings: report.findings.into_iter().map(WrittenFinding::from).collect(),
            figures: report.figures,
            detection: report.detection,
            timeline: report.timeline,
            exits: report.exits,
            exits_left_out: report.exits_left_out,
            waits: report.waits,
            accepted: report.accepted,
            situations: report.situations,
            fault_points: report.fault_points,
            is_partly_judged: report.is_partly_judged,
            judged_bodies: report.judged_bodies,
            evidence: report.evidence,
            warnings: report.warnings,
            notes: report.notes,
            escapes: report.escapes,
            artifacts: report.artifacts,
        }
    }

    pub(super) fn complete(self, report: &mut RunReport) {
        report.virtual_time = self.virtual_time;
        report.digest = self.digest;
        report.findings = self.findings.into_iter().map(Finding::from).collect();
        report.figures = self.figures;
        report.detection = self.detection;
        report.timeline = self.timeline;
        report.exits = self.exits;
        report.exits_left_out = self.exits_left_out;
        report.waits = self.waits;
        report.accepted = self.accepted;
        report.situations = self.situations;
        report.fault_points = self.fault_points;
        report.is_partly_judged = self.is_partly_judged;
        report.judged_bodies = self.judged_bodies;
        report.evidence = self.evidence;
        report.warnings = self.warnings;
        report.notes = self.notes;
        report.escapes = self.escapes;
        report.artifacts = self.artifacts;

        let Some(artifacts) = &mut report.artifacts else { return };
        artifacts
            .nodes
            .extend(self.nodes.into_iter().map(|(start, name)| (Incarnation::from_raw(start), name)));
        for WrittenFault { key, fault, origin, started, ended, nodes, released, counts } in self.faults {
            let fault = fault.into();
            artifacts.faults.push((
                key,
                FaultRecord { fault, origin, started, ended, nodes, released },
                counts,
            ));
        }
    }
}
