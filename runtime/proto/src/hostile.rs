//! A hostile member for tests: sends well-formed frames and control messages with random content.
//!
//! Values come from small pools, so that they meet each other and the state of the cluster: real and invented
//! nodes, given names, small numbers and extreme ones.

use std::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::engine::Engine;
use crate::id::{Incarnation, Name, NodeId, NodeName, Pid, Reference};
use crate::reason::ExitReason;
use crate::signal::{Delivery, Signal, TargetRef};
use crate::spawn::{ChildStart, SpawnRequest};
use crate::wire::control::{self, ControlBody};
use crate::wire::frame::{self, BulkKind};
use crate::wire::heartbeat::{Heartbeat, PacketRun, ProbeReply};
use crate::wire::mark::Encoding;

/// The start of every body, so that a test can tell it from a damaged message of an honest process.
pub const BODY_START: &[u8] = b"hostile";

/// The source of the content. Equal seeds and engines produce equal frames.
#[derive(Debug)]
pub struct Hostile {
    random: fastrand::Rng,
    names: Vec<Name>,
    nodes: Vec<NodeId>,
    /// The tokens of those names that are confirmed.
    tokens: Vec<u64>,
}

impl Hostile {
    /// `names` are the names of processes, groups and factories to use, besides an invented one.
    #[must_use]
    pub fn new(seed: u64, mut names: Vec<Name>) -> Self {
        names.push(Name::new("invented").expect("a name"));
        Self { random: fastrand::Rng::with_seed(seed), names, nodes: Vec::new(), tokens: Vec::new() }
    }

    /// Queues one frame, control message or heartbeat for each peer of the engine. Exit signals are among the frames,
    /// and may end processes with small serials.
    pub fn send(&mut self, engine: &mut Engine) {
        self.nodes = engine.members().map(|member| member.id).chain([engine.id().clone()]).collect();
        self.tokens =
            self.names.iter().filter_map(|name| Some(engine.owner(name.as_str())?.token?.raw())).collect();
        for connection in engine.connections().collect::<Vec<_>>() {
            let mut raw = engine.raw(connection.peer.name.as_str()).expect("it is live");
            match self.random.u8(..8) {
                0 => raw.datagram(self.heartbeat().datagram()),
                1..4 => raw.lane(&self.frame()),
                _ => raw.control(self.control()),
            }
        }
    }

    fn number(&mut self) -> u64 {
        match self.random.u8(..32) {
            0 => u64::MAX,
            1 => self.random.u64(..) >> self.random.u8(..64),
            _ => self.random.u64(..6),
        }
    }

    fn token(&mut self) -> u64 {
        let near = self.random.choice(&self.tokens).copied().filter(|_| self.random.bool());
        near.unwrap_or(0).saturating_add(self.number())
    }

    fn name(&mut self) -> Name {
        self.names[self.random.usize(..self.names.len())].clone()
    }

    fn node(&mut self) -> NodeId {
        let mut node = self.nodes[self.random.usize(..self.nodes.len())].clone();
        if self.random.u8(..4) == 0 {
            node.name = NodeName::new(format!("invented-{}", self.random.u8(..4))).expect("a label");
        }
        if self.random.u8(..4) == 0 {
            node.incarnation = Incarnation::from_raw(self.number());
        }
        node
    }

    fn incarnation(&mut self) -> u64 {
        self.node().incarnation.raw()
    }

    /// An address for documentation (RFC 5737), which no host has.
    fn address(&mut self) -> Vec<u8> {
        vec![192, 0, 2, self.random.u8(..), 0, self.random.u8(..)]
    }

    fn some<T>(&mut self, make: impl Fn(&mut Self) -> T) -> Vec<T> {
        (0..self.random.u8(..4)).map(|_| make(self)).collect()
    }

    fn heartbeat(&mut self) -> Heartbeat {
        Heartbeat {
            view: self.number(),
            names_version: self.number(),
            names_digest: self.number(),
            probes: self.some(Self::incarnation),
            replies: self.some(|this| ProbeReply {
                incarnation: this.incarnation(),
                ago_ms: this.number().checked_sub(1),
            }),
            // Disproves every loss.
            arrived: vec![PacketRun { start: 0, end: u64::MAX }],
        }
    }

    fn frame(&mut self) -> BytesMut {
        let (mut out, name) = (BytesMut::new(), self.name());
        let (from, to, number) = (self.number(), self.number(), self.number());
        let body = Bytes::from([BODY_START, &self.some(|this| this.random.u8(..))].concat());
        let target = [TargetRef::Serial(to), TargetRef::Name(name.as_str()), TargetRef::Group(name.as_str())]
            [self.random.usize(..3)];
        match self.random.u8(..16) {
            0 => frame::put_message(&mut out, from, target, &body),
            1 => frame::put_bulk(&mut out, from, target, number, self.number(), BulkKind::Message),
            2 => frame::put_ack_request(&mut out, from, number),
            3 => frame::put_ack(&mut out, number, Delivery::Delivered),
            4 => frame::put_spawn_reply(&mut out, from, number, &Ok(())),
            5 => {
                let request = SpawnRequest {
                    call: number,
                    factory: name,
                    register: self.some(Self::name).pop(),
                    link: self.random.bool(),
                    bound: self.random.bool(),
                    monitor: self.number().checked_sub(1).map(Reference::from_raw),
                    deadline: Duration::from_millis(self.number()),
                    args: body,
                };
                if number.is_multiple_of(2) {
                    frame::put_spawn(&mut out, from, &request, None);
                } else {
                    let predecessors =
                        self.some(|this| Pid::new(Incarnation::from_raw(this.incarnation()), to));
                    let start = ChildStart::new(Reference::from_raw(to), predecessors);
                    frame::put_spawn(&mut out, from, &request, Some(&start));
                }
            }
            6 => frame::put_request(
                &mut out,
                from,
                target,
                Some(Reference::from_raw(number)),
                Some(if number.is_multiple_of(2) { Encoding::Cbor } else { Encoding::Traced }),
                &body,
            ),
            7 => frame::put_refusal(&mut out, from, to, Reference::from_raw(number), name.as_str()),
            8 => frame::put_leaving(&mut out, from),
            _ => frame::put_signal(&mut out, from, to, &self.signal(number, body)),
        }
        out
    }

    fn signal(&mut self, id: u64, body: Bytes) -> Signal {
        let (reference, reason) = (Reference::from_raw(id), ExitReason::custom(&body));
        match self.random.u8(..10) {
            0 => Signal::Request { reference: Some(reference), body },
            1 => Signal::Reply { reference, result: Ok(body) },
            2 => Signal::Link,
            3 => Signal::Unlink { id },
            4 => Signal::UnlinkAck { id },
            5 => Signal::Monitor { reference },
            6 => Signal::Demonitor { reference },
            7 => Signal::LinkExit(reason),
            8 => Signal::Exit(reason),
            _ => Signal::Down { reference, reason },
        }
    }

    fn control(&mut self) -> ControlBody {
        match self.random.u8(..12) {
            0 | 1 => ControlBody::Names(self.names()),
            2 | 3 => ControlBody::Members(control::Members { members: self.some(Self::member) }),
            4 => ControlBody::Connections(self.connections()),
            5 | 6 => ControlBody::NamesRequest(control::NamesRequest {}),
            10 => ControlBody::NamesInDoubt(self.names_of_node()),
            11 => ControlBody::NamesGivenUp(self.names_of_node()),
            7 => ControlBody::Ballots(control::Ballots {
                released: self
                    .some(|this| control::Released { name: this.name().to_string(), token: this.token() }),
                ballots: self.some(Self::ballot),
                seen: self.token(),
            }),
            8 => ControlBody::NamesExchange(control::NamesExchange {
                asked: self.number(),
                answered: self.number(),
            }),
            _ => ControlBody::Votes(control::Votes { votes: self.some(Self::vote), voters: self.number() }),
        }
    }

    fn names_of_node(&mut self) -> control::NamesOfNode {
        control::NamesOfNode {
            incarnation: self.member().incarnation,
            version: self.number(),
            claims: self.some(Self::claim),
        }
    }

    fn names(&mut self) -> control::Names {
        control::Names {
            claimed: self.some(Self::claim),
            withdrawn: self.some(|this| this.name().to_string()),
            memberships: self.some(|this| control::GroupMembership {
                group: this.name().to_string(),
                serial: this.number(),
                count: this.number() as u32,
            }),
            version: self.number(),
            base: self.number(),
            digest: self.number(),
            all: self.random.bool(),
            first: self.random.bool(),
            more: self.random.bool(),
        }
    }

    fn claim(&mut self) -> control::Claim {
        control::Claim {
            name: self.name().to_string(),
            serial: self.number(),
            claimed_at: self.token(),
            resolves: self.random.bool(),
            kept_against: self.number(),
            token: self.token(),
        }
    }

    fn member(&mut self) -> control::Member {
        let node = self.node();
        control::Member {
            node: node.name.to_string(),
            incarnation: node.incarnation.raw(),
            version: self.number(),
            addrs: self.some(Self::address),
            hidden: self.random.u8(..16) == 0,
            sparse: self.random.bool(),
            left: self.random.bool(),
            seen: self.address(),
            disconnected_s: self.number(),
            term: self.number(),
        }
    }

    fn connections(&mut self) -> control::Connections {
        let node = self.node();
        control::Connections {
            node: node.name.to_string(),
            incarnation: node.incarnation.raw(),
            version: self.number(),
            base: self.random.u64(..2),
            sparse: self.random.bool(),
            connected: self.some(Self::incarnation),
            lost: self.some(Self::incarnation),
        }
    }

    fn ballot(&mut self) -> control::Ballot {
        control::Ballot {
            name: self.name().to_string(),
            serial: self.number(),
            token: self.token(),
            lease_ms: self.number().saturating_mul(1_000),
            round: self.number(),
            renews: self.random.bool(),
            timely: true,
        }
    }

    fn vote(&mut self) -> control::Vote {
        control::Vote {
            name: self.name().to_string(),
            token: self.token(),
            round: self.number(),
            verdict: self.random.i32(0..6),
            highest: self.token(),
            holder: self.node().name.to_string(),
            holder_incarnation: self.incarnation(),
            holder_serial: self.number(),
        }
    }
}
