//! Reads the trace of a run into facts.

use std::collections::BTreeMap;

use regatta::{Incarnation, Pid};
use regatta_harness::history::{EventKind, FinishedRun, Violation};
use regatta_scenario::model::{FaultKind, NodeFault};

use super::network::{Network, Traffic, span_of};
use super::node::{Node, PeerEvent};
use super::operation::Op;
use super::process::Process;
use super::time::{MS, NEVER, Span, TIMER_SLACK, Time, Timeline, shown};
use crate::trace::{Act, Answer, Entry, Failure, Handling, KIND, Kind, OpId, Record, SLOW_MS, Target};

pub(crate) struct Facts<'a> {
    pub(crate) run: &'a FinishedRun<'a>,
    /// When the history ends.
    pub(crate) end: Time,
    /// Each start of a node that has a role, in order.
    pub(crate) nodes: Vec<Node<'a>>,
    pub(crate) processes: BTreeMap<Pid, Process>,
    /// In the order of their start.
    pub(crate) ops: Vec<Op>,
    /// For each flood that has ended, the bytes that have arrived of each sender since it had settled.
    pub(crate) carried: BTreeMap<OpId, Vec<u64>>,
    /// What the client itself has found.
    pub(crate) wrong: Vec<Violation>,
    /// The same for promises that need calm, each with the time in which a fault would explain it.
    pub(crate) wrong_if_calm: Vec<(Span, Violation)>,
    pub(super) network: Network,
}

impl<'a> Facts<'a> {
    pub(crate) fn of(run: &'a FinishedRun<'a>) -> Result<Self, String> {
        let mut facts = Self {
            run,
            end: run.ended.as_nanos() as Time,
            nodes: Vec::new(),
            processes: BTreeMap::new(),
            ops: Vec::new(),
            carried: BTreeMap::new(),
            wrong: Vec::new(),
            wrong_if_calm: Vec::new(),
            network: Network::of(run),
        };

        let mut time = 0;
        for (at_ns, record) in run.history.recorded::<Record>(KIND)? {
            // Records of one turn have the same time, and rules need their order.
            time = at_ns.max(time + 1);
            facts.add(time, record);
        }

        facts.end_nodes();
        facts.end_processes();
        facts.add_operations();
        Ok(facts)
    }

    fn add(&mut self, at: Time, record: Record) -> Option<()> {
        match record {
            Record::Started { node, name } => {
                let (index, file) =
                    self.run.scenario.nodes.iter().enumerate().find(|(_, it)| it.name == name)?;
                self.nodes.push(Node::new(node.incarnation(), file, index, Span::new(at, self.end)));
            }
            Record::Peer { node, peer, name, change, evidence } => {
                self.node_mut(node)?.add_event(PeerEvent {
                    at,
                    peer: peer.incarnation(),
                    name,
                    change,
                    evidence,
                });
            }
            Record::Saw { node, sight } => self.node_mut(node)?.add_sight(at, sight),
            Record::Born { pid, role, kind, mailbox } => {
                let predecessors = self.processes.values().filter(|it| it.role == role).count();
                let mut traps = Timeline::default();
                traps.set(0, false);
                let life = Span::new(at, NEVER);
                let process = Process {
                    pid,
                    role,
                    predecessors,
                    kind,
                    mailbox,
                    life,
                    end: None,
                    got: Vec::new(),
                    traps,
                    busy: Vec::new(),
                };
                self.processes.insert(pid, process);
            }
            Record::Ended { pid, reason } => self.processes.get_mut(&pid)?.end = Some((at, reason)),
            Record::Got { pid, entry } => self.processes.get_mut(&pid)?.got.push((at, entry)),
            Record::Began { op, pid, act, target } => {
                self.ops.push(Op { id: op, by: pid, act, target, span: Span::new(at, NEVER), answer: None });
            }
            Record::Returned { op, answer } => {
                let op = self.ops.iter_mut().rfind(|it| it.id == op)?;
                op.span.until = at;
                op.answer = Some(answer);
            }
            Record::Carried { op, bytes } => drop(self.carried.insert(op, bytes)),
            Record::WrongIfCalm { op, rule, details } => {
                let span = Span::new(self.op(op)?.span.from, at);
                self.wrong_if_calm.push((span, Violation::new(rule, format!("at {}, {details}", shown(at)))));
            }
            Record::Wrong { rule, details } => {
                self.wrong.push(Violation::new(rule, format!("at {}, {details}", shown(at))));
            }
        }
        Some(())
    }

    fn end_nodes(&mut self) {
        let starts: Vec<_> = self.nodes.iter().map(|node| (node.index, node.life.from)).collect();
        for node in &mut self.nodes {
            let next = starts.iter().filter(|(index, at)| *index == node.index && *at > node.life.from);
            let gone = self.run.history.events.iter().filter(|event| {
                event.at_ns > node.life.from
                    && matches!(&event.kind, EventKind::Node { node: name, runs: false } if *name == node.file.name)
            });
            node.killed = next.map(|(_, at)| *at).chain(gone.map(|event| event.at_ns)).min();

            let leaving = self
                .ops
                .iter()
                .find(|op| matches!(op.act, Act::Leave { .. }) && op.by.incarnation() == node.id);
            // The harness sees the end of a node a little late.
            let killed = node.killed.map(|at| at.saturating_sub(MS));
            node.life.until =
                killed.into_iter().chain(leaving.map(|op| op.span.from)).fold(self.end, Time::min);
            for connection in &mut node.connections {
                connection.span.until = connection.span.until.min(node.life.until);
            }

            let pauses = self.run.faults.iter().filter(|it| {
                matches!(it.fault.kind, FaultKind::Nodes(NodeFault::Pause, _))
                    && it.fault.kind.nodes().contains(&node.file.name)
            });
            let prompt = pauses.clone().filter(|it| {
                let waited = it.completed.map(|at| at.saturating_sub(it.started).as_nanos() as Time);
                it.fault.hold.is_some() && waited.is_some_and(|waited| waited <= TIMER_SLACK)
            });
            node.stalls = prompt.map(span_of).collect();
            node.pauses = pauses.map(span_of).map(|pause| Span::new(pause.from, pause.until + MS)).collect();
        }
    }

    fn end_processes(&mut self) {
        for process in self.processes.values_mut() {
            let Some(node) = self.nodes.iter().find(|node| node.id == process.pid.incarnation()) else {
                continue;
            };
            let dying = process.end.as_ref().map_or(NEVER, |(at, _)| node.just_before(*at));
            process.life.until = dying.min(node.life.until);
            process.busy.clone_from(&node.pauses);
            // A unique process has its name, and gets messages, before its body starts.
            // A child with a name is held until it has won the name. Its first act is a greeting.
            let named = self.ops.iter().find(|op| {
                process.kind == Kind::Spawned(op.id)
                    && matches!(&op.act, Act::Spawn(spawn) if spawn.name.is_some())
            });
            let runs_from = named.map_or(process.life.from, |spawn| {
                let first_act =
                    self.ops.iter().find(|op| op.by == process.pid).map_or(self.end, |op| op.span.from);
                if spawn.has_succeeded() { first_act.min(spawn.span.until) } else { first_act }
            });
            process.busy.push(Span::new(0, runs_from));

            let is_slow = |op: OpId| {
                self.ops
                    .iter()
                    .any(|it| it.id == op && matches!(it.act, Act::Call { then: Handling::Slow, .. }))
            };
            for (at, entry) in &process.got {
                if matches!(entry, Entry::Message { op, .. } if is_slow(*op)) {
                    process.busy.push(Span::new(*at, at + SLOW_MS * MS + TIMER_SLACK));
                }
            }
        }
    }

    /// What operations mean for their processes and for the network.
    fn add_operations(&mut self) {
        for op in &self.ops {
            let Some(process) = self.processes.get_mut(&op.by) else { continue };
            process.busy.push(op.busy());
            if let Act::Trap { on } = op.act {
                process.traps.set(op.span.from, on);
            }
        }

        let mut traffic = Vec::new();
        for op in self.ops.iter().filter(|op| op.act.bytes() > 0) {
            let from = self.node_of(op.by).index;
            let copies = if matches!(op.act, Act::Call { .. }) { 2 } else { 1 };
            let only = self.destination(op);
            let to = self
                .run
                .scenario
                .nodes
                .iter()
                .enumerate()
                .filter(|(_, it)| only.is_none_or(|name| it.name == name));
            let sent = Traffic { span: self.sending(op), bytes: (copies * op.act.bytes()) as u64 };
            traffic.extend(to.map(|(to, _)| (from, to, sent)));
        }
        for (from, to, sent) in traffic {
            self.network.add_traffic(from, to, sent);
        }

        for op in &self.ops {
            let (Act::Flood(flood), Some(sink)) = (&op.act, op.other()) else { continue };
            let from = self.node_of(op.by).index;
            let to = self.node_of(sink).index;
            self.network.add_flood(from, to, op.span.from, flood.senders);
        }
        self.network.carry_traffic();
    }

    /// While an operation may hand bytes to a connection. A server also replies to a caller that has given up.
    fn sending(&self, op: &Op) -> Span {
        let ended = self.processes.get(&op.by).and_then(|it| it.end.as_ref()).map_or(NEVER, |(at, _)| *at);
        let replies =
            self.processes.values().filter(|_| matches!(op.act, Act::Call { .. })).filter_map(|server| {
                Some(self.node_of(server.pid).after(server.got_message(op.id)?, SLOW_MS * MS + TIMER_SLACK))
            });
        Span::new(op.span.from, replies.fold(op.span.until.min(ended), Time::max))
    }

    fn node_mut(&mut self, pid: Pid) -> Option<&mut Node<'a>> {
        self.nodes.iter_mut().find(|node| node.id == pid.incarnation())
    }

    pub(crate) fn node(&self, id: Incarnation) -> Option<&Node<'a>> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// The node of a process that the client has started.
    pub(crate) fn node_of(&self, pid: Pid) -> &Node<'a> {
        self.node(pid.incarnation()).expect("a witness starts before the first process of its node")
    }

    /// Each start of a node with each start of another one.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&Node<'a>, &Node<'a>)> {
        let all = self.nodes.iter().flat_map(|one| self.nodes.iter().map(move |other| (one, other)));
        all.filter(|(one, other)| one.index != other.index)
    }

    /// Whether each node of the file has recorded a start. A node without a role records nothing.
    pub(crate) fn knows_all_nodes(&self) -> bool {
        (0..self.run.scenario.nodes.len()).all(|index| self.nodes.iter().any(|it| it.index == index))
    }

    pub(crate) fn op(&self, id: OpId) -> Option<&Op> {
        Some(&self.ops[self.ops.binary_search_by_key(&id, |op| op.id).ok()?])
    }

    pub(crate) fn ops_by(&self, pid: Pid) -> impl Iterator<Item = &Op> {
        self.ops.iter().filter(move |op| op.by == pid)
    }

    /// The operation with which a node has begun to leave.
    pub(crate) fn leave_of(&self, node: &Node<'_>) -> Option<&Op> {
        self.ops.iter().find(|op| matches!(op.act, Act::Leave { .. }) && op.by.incarnation() == node.id)
    }

    /// The process that did an operation.
    pub(crate) fn actor(&self, op: &Op) -> &Process {
        &self.processes[&op.by]
    }

    /// The name of the node that an operation was aimed at.
    pub(crate) fn destination<'s>(&'s self, op: &'s Op) -> Option<&'s str> {
        match op.target.as_ref()? {
            Target::Name { node, .. } | Target::Node(node) => Some(node),
            Target::Pid(pid) | Target::Alias { owner: pid, .. } | Target::Global { owner: Some(pid), .. } => {
                Some(&self.node(pid.incarnation())?.file.name)
            }
            Target::Global { owner: None, .. } | Target::Monitor(_) | Target::Timer(_) => None,
        }
    }

    /// Whether a fault of this kind has struck by `time`, on the node if one is given.
    pub(crate) fn has_struck(
        &self,
        is_kind: impl Fn(&NodeFault) -> bool,
        node: Option<&Node<'_>>,
        time: Time,
    ) -> bool {
        self.run.faults.iter().any(|it| {
            matches!(&it.fault.kind, FaultKind::Nodes(fault, _) if is_kind(fault))
                && span_of(it).from <= time
                && node.is_none_or(|node| it.fault.kind.nodes().contains(&node.file.name))
        })
    }

    /// Whether the same nodes ran under the same faults throughout a span, and no path lost only some of its packets.
    pub(crate) fn is_stable(&self, span: Span) -> bool {
        let is_within = |time: Time| span.covers(Span::at(time));
        let changes = self.run.faults.iter().map(span_of).chain(self.nodes.iter().map(|node| node.life));
        !changes.into_iter().any(|change| is_within(change.from) || is_within(change.until))
            && !self.pairs().any(|(one, other)| self.is_impaired(one, other, span))
            && span.until < self.end
    }

    /// A process in a message.
    pub(crate) fn name(&self, pid: Pid) -> String {
        self.processes.get(&pid).map_or_else(|| pid.to_string(), ToString::to_string)
    }

    /// An operation in a message.
    pub(crate) fn describe(&self, op: &Op) -> String {
        let target = match &op.target {
            Some(Target::Pid(pid)) => format!(" to {}", self.name(*pid)),
            Some(Target::Alias { owner, .. }) => format!(" to an alias of {}", self.name(*owner)),
            Some(Target::Name { node, name }) => format!(" to `{name}` on `{node}`"),
            Some(Target::Global { name, .. }) => format!(" to the global name `{name}`"),
            Some(Target::Node(node)) => format!(" to `{node}`"),
            _ => String::new(),
        };
        format!(
            "the {} of {}{target} (number {}, at {})",
            op.verb(),
            self.name(op.by),
            op.id,
            shown(op.span.from)
        )
    }

    /// The same with its result.
    pub(crate) fn describe_result(&self, op: &Op) -> String {
        let result = match &op.answer {
            None => return format!("{} never returned", self.describe(op)),
            Some(Answer::Failed { failure: Failure::Down(reason), .. }) => {
                format!("failed with Down({reason})")
            }
            Some(Answer::Failed { failure, .. }) => format!("failed with {failure:?}"),
            Some(Answer::Flag(flag)) => format!("returned {flag}"),
            Some(_) => "succeeded".to_owned(),
        };
        format!("{} {result} at {}", self.describe(op), shown(op.span.until))
    }
}
