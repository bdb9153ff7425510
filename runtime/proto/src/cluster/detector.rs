//! Failure detector: which peers have gone silent, and what other nodes report about them.
//!
//! Connected nodes exchange heartbeats every half second, and every received packet counts as a sign of life.
//! A peer that is silent for too long is suspected. Other nodes that are connected to it are then asked when
//! they last heard it: three at first, then all, repeatedly. These are SWIM's indirect probes (Das, Gupta,
//! Motivala, 2002); in a full mesh the helpers can answer at once, because they receive the suspect's
//! heartbeats themselves. One second later:
//!
//! - The suspect is **unreachable** if another node heard it well after this one did: only the connection
//!   between the two has failed.
//! - It is **down** if every node that was asked reports no recent sign of life, and no other node is known
//!   to be connected to it.
//! - Otherwise the detector waits another second for answers and announcements. Then the suspect is
//!   unreachable if a node that this one reaches only through others is connected to it, and down if not.
//!
//! # Invariants
//! - A packet from the suspect ends the suspicion at once.
//! - An answer counts as a sign of life only if the suspect was heard after its last packet here.
//! - The detector does not wait for answers from nodes that are themselves suspected.
//! - After this node was paused, its socket may contain old packets. They end suspicions here, but are not
//!   reported to others as signs of life.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::cluster::evidence::ProbeResult;
use crate::constants::drawn;
use crate::id::{Incarnation, NodeId, NodeName};

/// How many nodes are asked at first.
const ASKED_FIRST: usize = 3;

/// After a pause, packets from the socket may be old for this long.
const BACKLOG: Duration = Duration::from_millis(250);

/// The timeouts of the detector. They grow when this node runs late, and with the size of the cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    /// Silence after which a peer is suspected.
    pub(crate) suspect: Duration,
    /// Silence after which a suspect is judged if all answers have arrived.
    pub(crate) denied: Duration,
    /// Silence after which a suspect is judged without them.
    pub(crate) unanswered: Duration,
    /// Time between two probes of the same suspect.
    pub(crate) probe_interval: Duration,
    /// How much later than here a suspect must have been heard elsewhere to count as alive.
    pub(crate) life: Duration,
}

impl Timeouts {
    /// Multiplies the timeouts.
    pub(crate) fn times(self, factor: f64) -> Self {
        Self {
            suspect: self.suspect.mul_f64(factor),
            denied: self.denied.mul_f64(factor),
            unanswered: self.unanswered.mul_f64(factor),
            ..self
        }
    }
}

/// What the engine has to act on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DetectorEvent {
    /// The peer is suspected.
    Suspected(NodeId),
    /// The suspect was heard again.
    Trusted(NodeId),
    /// Ask `via` when it last heard `target`.
    Probe { via: NodeName, target: NodeId },
    /// The connection has failed, but other nodes reach the suspect.
    Unreachable { node: NodeId, generation: u64, asked: Vec<(NodeName, ProbeResult)> },
    /// No node reaches the suspect.
    Down { node: NodeId, generation: u64, asked: Vec<(NodeName, ProbeResult)> },
}

/// The announced connections between nodes.
pub(crate) trait ConnectionGraph {
    /// Whether `peer` announces a connection to `node`.
    fn is_connected_to(&self, peer: &NodeId, node: &NodeId) -> bool;

    /// The nodes that can be reached through `peers`, without the connections that are `denied`.
    fn reached_through(
        &self,
        peers: &[NodeId],
        denied: &dyn Fn(Incarnation, Incarnation) -> bool,
    ) -> BTreeSet<Incarnation>;
}

#[derive(Debug)]
struct Watched {
    id: NodeId,
    generation: u64,
    heard_at: Instant,
    /// When the last packet arrived that was certainly sent recently.
    lived_at: Instant,
    suspicion: Option<Suspicion>,
}

#[derive(Debug)]
struct Suspicion {
    /// The nodes that were asked, and their answers.
    asked: BTreeMap<NodeName, Option<Answer>>,
    probe_at: Instant,
    /// Whether all connected nodes were asked, and not only the first few.
    all_asked: bool,
}

#[derive(Debug, Clone, Copy)]
enum Answer {
    NotConnected,
    Heard(Instant),
}

/// The peers of this node, and when they were last heard.
#[derive(Debug)]
pub(crate) struct Detector {
    watched: BTreeMap<NodeName, Watched>,
    /// The last pause of this node: its start, and until when old packets may still come out of the socket.
    stall: Option<(Instant, Instant)>,
    random: fastrand::Rng,
}

impl Detector {
    pub(crate) fn new(seed: u64) -> Self {
        Self { watched: BTreeMap::new(), stall: None, random: fastrand::Rng::with_seed(seed) }
    }

    /// Starts to watch a peer. It has just been heard.
    pub(crate) fn connection_up(&mut self, id: &NodeId, generation: u64, now: Instant) {
        let watched = Watched { id: id.clone(), generation, heard_at: now, lived_at: now, suspicion: None };
        self.watched.insert(id.name.clone(), watched);
    }

    /// Stops watching a peer, unless it has a newer connection.
    pub(crate) fn connection_down(&mut self, name: &NodeName, generation: u64) {
        if self.watched.get(name).is_some_and(|watched| watched.generation == generation) {
            self.watched.remove(name);
        }
    }

    /// Notes a packet that arrived at `at`.
    pub(crate) fn heard(&mut self, name: &NodeName, at: Instant) {
        if let Some(watched) = self.watched.get_mut(name) {
            watched.heard_at = watched.heard_at.max(at);
            if !self.stall.is_some_and(|(from, until)| from < at && at <= until) {
                watched.lived_at = watched.lived_at.max(at);
            }
        }
    }

    /// Gives all peers a new grace period, since this node was paused from `from` until `now`.
    pub(crate) fn reset_after_stall(&mut self, from: Instant, now: Instant) {
        // A pause that follows while old packets of the previous one are still being read extends it.
        let from = self.stall.filter(|(_, until)| from <= *until).map_or(from, |(first, _)| first.min(from));
        self.stall = Some((from, now + BACKLOG));
        for watched in self.watched.values_mut() {
            watched.heard_at = now;
            // Packets may have been read before the pause was noticed.
            watched.lived_at = watched.lived_at.min(from);
        }
    }

    /// When the peer was last heard, for other nodes. `None` if its latest packets may be old.
    pub(crate) fn last_heard(&self, name: &NodeName) -> Option<Instant> {
        let watched = self.watched.get(name)?;
        (watched.lived_at == watched.heard_at).then_some(watched.lived_at)
    }

    /// Handles an answer: when the suspect was last heard, or `None` if the helper is not connected to it.
    pub(crate) fn handle_probe_reply(&mut self, from: &NodeName, about: u64, heard: Option<Instant>) {
        let suspect = self.watched.values_mut().find(|watched| watched.id.incarnation.raw() == about);
        if let Some(suspicion) = suspect.and_then(|suspect| suspect.suspicion.as_mut())
            && let Some(answer) = suspicion.asked.get_mut(from)
        {
            *answer = Some(heard.map_or(Answer::NotConnected, Answer::Heard));
        }
    }

    /// Checks all peers. Returns what follows.
    pub(crate) fn check(
        &mut self,
        now: Instant,
        timeouts: &Timeouts,
        graph: &impl ConnectionGraph,
    ) -> Vec<DetectorEvent> {
        let mut findings = Vec::new();
        self.suspect(now, timeouts, &mut findings);
        if self.watched.values().all(|watched| watched.suspicion.is_none()) {
            return findings;
        }
        let trusted: Vec<NodeId> = self
            .watched
            .values()
            .filter(|watched| watched.suspicion.is_none())
            .map(|watched| watched.id.clone())
            .collect();
        for watched in self.watched.values_mut() {
            let Some(suspicion) = watched.suspicion.as_mut() else { continue };
            let silence = now.saturating_duration_since(watched.heard_at);
            if suspicion.probe_at <= now {
                let wide = silence >= (timeouts.suspect + timeouts.denied) / 2;
                if suspicion.asked.is_empty() || wide && !suspicion.all_asked {
                    suspicion.all_asked = wide;
                    let mut helpers: Vec<&NodeId> =
                        trusted.iter().filter(|peer| graph.is_connected_to(peer, &watched.id)).collect();
                    self.random.shuffle(&mut helpers);
                    helpers.truncate(if wide { usize::MAX } else { drawn("first probes", ASKED_FIRST) });
                    for helper in helpers {
                        suspicion.asked.entry(helper.name.clone()).or_insert(None);
                    }
                }
                suspicion.probe_at = now + timeouts.probe_interval;
                let helpers = suspicion.asked.keys().cloned();
                findings.extend(helpers.map(|via| DetectorEvent::Probe { via, target: watched.id.clone() }));
            }
        }
        self.judge(now, timeouts, &trusted, graph, &mut findings);
        findings
    }

    /// Judges suspects whose time is up.
    fn judge(
        &self,
        now: Instant,
        timeouts: &Timeouts,
        trusted: &[NodeId],
        graph: &impl ConnectionGraph,
        findings: &mut Vec<DetectorEvent>,
    ) {
        let overdue = self.watched.values().filter(|watched| {
            watched.suspicion.is_some() && now.saturating_duration_since(watched.heard_at) >= timeouts.denied
        });
        let overdue: Vec<&Watched> = overdue.collect();
        if overdue.is_empty() {
            return;
        }
        // An answer overrides what the helper announced about its connections before.
        let mut denied: BTreeSet<(Incarnation, Incarnation)> = BTreeSet::new();
        for watched in self.watched.values() {
            let late = now.saturating_duration_since(watched.heard_at) >= timeouts.unanswered;
            for (name, answer) in watched.suspicion.iter().flat_map(|suspicion| &suspicion.asked) {
                let Some(helper) = self.watched.get(name) else { continue };
                // A suspected helper may not have been able to answer.
                let is_heard = helper.suspicion.is_none();
                let no = answer.map_or(late && is_heard, |answer| !answer.proves_life(watched, timeouts));
                if no {
                    denied.insert((helper.id.incarnation, watched.id.incarnation));
                }
            }
        }
        let reached = graph.reached_through(trusted, &|one, other| denied.contains(&(one, other)));
        for watched in overdue {
            findings.extend(verdict(
                now,
                watched,
                timeouts,
                trusted,
                reached.contains(&watched.id.incarnation),
            ));
        }
    }

    /// Starts and ends suspicions.
    fn suspect(&mut self, now: Instant, timeouts: &Timeouts, findings: &mut Vec<DetectorEvent>) {
        for watched in self.watched.values_mut() {
            let silence = now.saturating_duration_since(watched.heard_at);
            match watched.suspicion {
                None if silence >= timeouts.suspect => {
                    let asked = BTreeMap::new();
                    watched.suspicion = Some(Suspicion { asked, probe_at: now, all_asked: false });
                    findings.push(DetectorEvent::Suspected(watched.id.clone()));
                }
                Some(_) if silence < timeouts.suspect => {
                    watched.suspicion = None;
                    findings.push(DetectorEvent::Trusted(watched.id.clone()));
                }
                _ => {}
            }
        }
    }

    /// When to check again, unless a packet arrives first.
    pub(crate) fn next_due(&self, now: Instant, timeouts: &Timeouts) -> Option<Instant> {
        let due = self.watched.values().map(|watched| match &watched.suspicion {
            None => watched.heard_at + timeouts.suspect,
            Some(suspicion) => {
                let verdicts =
                    [timeouts.denied, timeouts.unanswered].map(|silence| watched.heard_at + silence);
                verdicts.into_iter().filter(|at| *at > now).fold(suspicion.probe_at, Instant::min)
            }
        });
        due.min()
    }
}

impl Answer {
    /// Whether this proves that the suspect was alive well after its last packet here.
    fn proves_life(self, watched: &Watched, timeouts: &Timeouts) -> bool {
        matches!(self, Self::Heard(at) if at >= watched.heard_at + timeouts.life)
    }
}

/// Judges one suspect; `None` if it is too early. `is_reached`: whether other nodes seem to be connected to
/// it.
fn verdict(
    now: Instant,
    watched: &Watched,
    timeouts: &Timeouts,
    trusted: &[NodeId],
    is_reached: bool,
) -> Option<DetectorEvent> {
    let suspicion = watched.suspicion.as_ref()?;
    let silence = now.saturating_duration_since(watched.heard_at);
    let lives = suspicion.asked.values().flatten().any(|answer| answer.proves_life(watched, timeouts));
    let mut waited_for =
        suspicion.asked.iter().filter(|(name, _)| trusted.iter().any(|peer| peer.name == **name));
    // If there was no node to ask, nothing is denied.
    let denied = waited_for.clone().next().is_some() && waited_for.all(|(_, answer)| answer.is_some());
    if !lives && (!denied || is_reached) && silence < timeouts.unanswered {
        return None;
    }
    let (node, generation) = (watched.id.clone(), watched.generation);
    let asked = suspicion.asked.iter().map(|(name, answer)| {
        let result = match answer {
            None => ProbeResult::NoAnswer,
            Some(Answer::NotConnected) => ProbeResult::NotConnected,
            Some(Answer::Heard(at)) => ProbeResult::HeardAgo(now.saturating_duration_since(*at)),
        };
        (name.clone(), result)
    });
    let asked = asked.collect();
    Some(if lives || is_reached {
        DetectorEvent::Unreachable { node, generation, asked }
    } else {
        DetectorEvent::Down { node, generation, asked }
    })
}

#[cfg(test)]
#[path = "detector_tests.rs"]
mod tests;
