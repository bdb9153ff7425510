//! How a bare QUIC client makes each request, and how its effect shows on the node.

use std::time::Duration;

use bytes::{Buf, Bytes};
use prost::Message;
use quinn_proto::{Dir, Side, StreamId};
use regatta::cluster::Role;
use regatta::{Identity, Incarnation, Pid};
use regatta_proto::access::Request;
use regatta_proto::connection::outgoing::Outgoing;
use regatta_proto::engine::{ConfirmRequest, Credentials};
use regatta_proto::host::Event;
use regatta_proto::registry::Quorum;
use regatta_proto::signal::{Signal, TargetRef};
use regatta_proto::spawn::SpawnRequest;
use regatta_proto::testing::Mesh;
use regatta_proto::wire::control::{self, Claim, Control, ControlBody, Member};
use regatta_proto::wire::frame as wire;
use regatta_proto::wire::heartbeat::Heartbeat;
use regatta_proto::wire::query::{Query, QueryKind};

use super::cluster::STEP;
use super::dialer::Dialer;
use super::frames::*;
use super::handshakes::hello;
use crate::protocol::world::{SOON, credentials, owner, reference};

/// The name of the node's process 1, and of all else that requests refer to.
pub(super) const TARGET: &str = "target";
/// To a pid, a name or a group; large, unordered, or in a datagram.
pub(super) const FORMS_OF_A_MESSAGE: usize = 6;
/// The client's incarnation.
const PEER: u64 = 9;
/// The exit reason `Killed`.
const REASON: &[u8] = &[1, 0, 0];

pub(super) struct Attempt {
    pub(super) mesh: Mesh,
    dialer: Dialer,
    name: &'static str,
    renewed: Identity,
    control: StreamId,
    /// The code with which the node has closed the connection.
    pub(super) closed: Option<u64>,
}

impl Attempt {
    /// Sends a hello together with the end of the TLS handshake, before the node can refuse the certificate.
    pub(super) fn connect(mut mesh: Mesh, mut dialer: Dialer, renewed: Identity) -> Self {
        mesh.nodes[0].host.names.insert(1, TARGET.to_owned());
        // Until the node votes.
        mesh.run_for(SOON);
        let answer = dialer.send(&mut mesh);
        dialer.receive(answer);
        let control = dialer.quic.streams().open(Dir::Bi).expect("the control stream is allowed");
        let name = if renewed.certificate().role == Role::Operator { "client-9" } else { "x" };
        let mut attempt = Self { mesh, dialer, name, renewed, control, closed: None };
        let hello = ControlBody::Hello(control::Hello { message_bytes_max: 1_024, ..hello(name, PEER) });
        attempt.control([hello, ControlBody::Confirm(Default::default()), members(name, PEER)]);
        attempt
    }

    /// Returns whether the request has had its effect.
    pub(super) fn try_request(&mut self, request: Request, form: usize) -> bool {
        let to = Pid::new(Incarnation::from_raw(PEER), 1);
        let rival = Claim { name: TARGET.to_owned(), serial: 1, ..Claim::default() };
        match request {
            Request::Message => self.message(form),
            Request::Call => self.delivers(request, frame(REQUEST, &[1, 1, 7], &[])),
            Request::Cast => self.delivers(request, frame(REQUEST, &[1, 1, 0], &[])),
            Request::Link => self.delivers(request, frame(LINK, &[1, 1], &[])),
            Request::Unlink => self.delivers(request, frame(UNLINK, &[1, 1, 7], &[])),
            Request::UnlinkAck => self.delivers(request, frame(UNLINK_ACK, &[1, 1, 7], &[])),
            Request::LinkExit => self.delivers(request, frame(LINK_EXIT, &[1, 1], REASON)),
            Request::Monitor => self.delivers(request, frame(MONITOR, &[1, 1, 7], &[])),
            Request::Demonitor => self.delivers(request, frame(DEMONITOR, &[1, 1, 7], &[])),
            Request::Exit => self.delivers(request, frame(EXIT, &[1, 1], REASON)),
            Request::Unknown => self.delivers(request, frame(PADDING, &[1, 1], &[])),
            Request::Reply => {
                self.node_sends(|out| {
                    out.request(
                        None,
                        1,
                        TargetRef::Serial(1),
                        to.incarnation(),
                        Some(reference(7)),
                        Bytes::new(),
                    )
                });
                self.delivers(request, frame(REPLY, &[1, 1, 7], &[0]))
            }
            Request::Down => {
                self.node_sends(|out| out.signal(1, to, Signal::Monitor { reference: reference(7) }));
                self.delivers(request, frame(DOWN, &[1, 1, 7], REASON))
            }
            Request::Spawn => {
                self.lane(&frame(SPAWN, &[1, 0, 7], &[&[0, 0], &named()[..]].concat()));
                self.has_event(|event| matches!(event, Event::SpawnRequested { admitted: Ok(_), .. }))
            }
            Request::SpawnReply => {
                self.node_sends(|out| out.spawn(1, to.incarnation(), &spawn(), None));
                self.lane(&frame(SPAWN_REPLY, &[1, 0, 7], &[0]));
                self.has_event(|event| matches!(event, Event::CallEnded { result: Ok(_), .. }))
            }
            Request::AckRequest => {
                self.lane(&[frame(ACK_REQUEST, &[1, 0, 7], &[]), frame(MESSAGE, &[1, 1], &[])].concat());
                self.has_event(|event| matches!(event, Event::AckRequested { .. }))
            }
            Request::Ack => {
                self.node_sends(|out| out.message_with_ack(1, TargetRef::Serial(1), Bytes::new(), 7, SOON));
                self.lane(&frame(ACK, &[0, 0, 7], &[0]));
                self.has_event(|event| matches!(event, Event::CallEnded { result: Ok(_), .. }))
            }
            Request::Status => self.query(QueryKind::Status, false),
            Request::List => self.query(QueryKind::List, false),
            Request::Inspect => self.query(QueryKind::Inspect, false),
            Request::Peers => self.query(QueryKind::Peers, false),
            Request::Entries => self.query(QueryKind::Entries, false),
            Request::Tree => self.query(QueryKind::Tree, false),
            Request::Trace => self.query(QueryKind::Trace, false),
            Request::TraceRead => self.query(QueryKind::TraceRead, false),
            Request::Operate => self.query(QueryKind::Operate, false),
            Request::Payloads => self.query(QueryKind::Unknown, true),
            Request::TraceMark => self.delivers(request, frame(TRACE_MARK, &[1, 0, 7, 7], &[])),
            Request::Hello => self.has_event(|event| matches!(event, Event::Connected { .. })),
            Request::Names => {
                let memberships =
                    vec![control::GroupMembership { group: TARGET.to_owned(), serial: 1, count: 1 }];
                self.control([ControlBody::Names(control::Names {
                    claimed: vec![rival],
                    memberships,
                    ..Default::default()
                })]);
                self.has_event(|event| matches!(event, Event::NameOwner { .. } | Event::GroupMember { .. }))
            }
            Request::Ballots => {
                let ballots =
                    vec![control::Ballot { name: TARGET.to_owned(), token: 1, ..Default::default() }];
                let answers =
                    self.control([ControlBody::Ballots(control::Ballots { ballots, ..Default::default() })]);
                answers.iter().any(|answer| matches!(answer, ControlBody::Votes(_)))
            }
            Request::NamesRequest => {
                let answers = self.control([ControlBody::NamesRequest(Default::default())]);
                answers.iter().any(|answer| matches!(answer, ControlBody::Names(_)))
            }
            Request::Members => {
                self.control([members("y", 10)]);
                self.mesh.nodes[0].engine.members().any(|member| member.id.name.as_str() == "y")
            }
            Request::Connections => self.connections(),
            Request::Votes => self.votes(),
            Request::Renewal => self.renewal(),
            Request::Heartbeat => {
                self.datagram(Heartbeat { probes: vec![10], ..Heartbeat::default() }.datagram());
                self.dialer.quic.datagrams().recv().is_some()
            }
        }
    }

    fn message(&mut self, form: usize) -> bool {
        let to_pid = frame(MESSAGE, &[1, 1], &[]);
        match form {
            0 => self.lane(&to_pid),
            1 => self.lane(&frame(MESSAGE | NAMED, &[1], &named())),
            2 => self.lane(&frame(MESSAGE | NAMED | GROUP, &[1], &named())),
            3 => {
                self.lane(&frame(BULK, &[1, 1, 0, 0], &[]));
                self.stream(Dir::Uni, &[&[2][..], &[0; 16]].concat());
            }
            4 => self.stream(Dir::Uni, &[&[3], &to_pid[..]].concat()),
            _ => self.datagram([&[DATAGRAM_MESSAGE], &to_pid[4..]].concat().into()),
        }
        self.mesh.nodes[0].messages().count() > 0
    }

    /// Announces a node `y` that only the client is connected to.
    fn connections(&mut self) -> bool {
        let row = |node: &str, incarnation, connected| {
            ControlBody::Connections(control::Connections {
                node: node.to_owned(),
                incarnation,
                version: 1,
                connected,
                ..Default::default()
            })
        };
        self.control([members("y", 10), row(self.name, PEER, vec![1, 10]), row("y", 10, vec![PEER])]);
        self.mesh.nodes[0].engine.view().members.len() == 3
    }

    /// Gives the node the second vote that it needs for a name.
    fn votes(&mut self) -> bool {
        let name = TARGET.parse().expect("a name");
        let request = ConfirmRequest { call: 7, name, serial: 1, quorum: Quorum::Of(2), deadline: SOON };
        let token = (self.mesh.elapsed().as_millis() as u64) << 16;
        self.mesh.act(0, |now, engine, host| engine.confirm(now, request, host));
        let verdict = control::Verdict::Granted as i32;
        let vote = control::Vote { name: TARGET.to_owned(), token, round: 1, verdict, ..Default::default() };
        self.control([ControlBody::Votes(control::Votes { votes: vec![vote], voters: 2 })]);
        owner(&self.mesh, 0, TARGET).is_some()
    }

    /// The next denial has the serial number of the new certificate.
    fn renewal(&mut self) -> bool {
        let renewal = credentials(&self.renewed).renewal(self.dialer.quic.crypto_session(), Side::Client);
        self.control([ControlBody::Renewal(renewal)]);
        self.run_for(60 * STEP);
        self.lane(&frame(MESSAGE, &[1, 2], &[]));
        self.has_event(|event| matches!(event, Event::Denied(denial) if *denial.serial == self.renewed.certificate().serial))
    }

    fn query(&mut self, kind: QueryKind, payloads: bool) -> bool {
        self.stream(Dir::Bi, &with_length(&Query { kind: kind.into(), payloads, ..Query::default() }));
        self.has_event(|event| matches!(event, Event::QueryReceived { .. }))
    }

    fn delivers(&mut self, request: Request, frame: Vec<u8>) -> bool {
        self.lane(&frame);
        assert_eq!(
            Request::of_frame(&wire::read(&Bytes::from(frame).slice(4..)).expect("a frame").body),
            request
        );
        !self.mesh.nodes[0].host.delivered.is_empty()
    }

    fn has_event(&self, which: impl Fn(&Event) -> bool) -> bool {
        self.mesh.nodes[0].host.events.iter().any(which)
    }

    fn node_sends<T, E>(&mut self, put: impl FnOnce(&mut Outgoing) -> Result<T, E>) {
        if self.closed.is_none() {
            self.mesh.send(0, self.name, |outgoing| assert!(put(outgoing).is_ok()));
        }
    }

    /// Returns the node's control messages since the last call. Like all that follows, it sends nothing once QUIC has closed.
    fn control<const N: usize>(&mut self, bodies: [ControlBody; N]) -> Vec<ControlBody> {
        let frames = bodies.map(|body| with_length(&Control { body: Some(body), required: true }));
        let _ = self.dialer.quic.send_stream(self.control).write(&frames.concat());
        self.run_for(4 * STEP);
        let mut stream = self.dialer.quic.recv_stream(self.control);
        let Ok(mut chunks) = stream.read(true) else { return Vec::new() };
        let bytes: Vec<u8> =
            std::iter::from_fn(|| chunks.next(usize::MAX).ok()?).flat_map(|chunk| chunk.bytes).collect();
        let mut bytes = Bytes::from(bytes);
        let next = || {
            let len = bytes.try_get_u32_le().ok()?;
            Control::decode(bytes.split_to(len as usize)).expect("a control message").body
        };
        std::iter::from_fn(next).collect()
    }

    fn lane(&mut self, frames: &[u8]) {
        self.stream(Dir::Uni, &[&[1, 0], frames].concat());
    }

    fn stream(&mut self, dir: Dir, bytes: &[u8]) {
        if let Some(id) = self.dialer.quic.streams().open(dir) {
            let mut stream = self.dialer.quic.send_stream(id);
            assert_eq!((stream.write(bytes), stream.finish()), (Ok(bytes.len()), Ok(())));
        }
        self.run_for(4 * STEP);
    }

    fn datagram(&mut self, bytes: Bytes) {
        let _ = self.dialer.quic.datagrams().send(bytes, false);
        self.run_for(4 * STEP);
    }

    fn run_for(&mut self, time: Duration) {
        self.closed = self.closed.or(self.dialer.run_for(&mut self.mesh, time));
    }
}

fn named() -> Vec<u8> {
    [&[TARGET.len() as u8], TARGET.as_bytes()].concat()
}

fn members(node: &str, incarnation: u64) -> ControlBody {
    let member = Member { node: node.to_owned(), incarnation, version: 1, ..Member::default() };
    ControlBody::Members(control::Members { members: vec![member] })
}

fn spawn() -> SpawnRequest {
    let (factory, args) = (TARGET.parse().expect("a name"), Bytes::new());
    SpawnRequest {
        call: 7,
        factory,
        register: None,
        link: false,
        bound: false,
        monitor: None,
        deadline: SOON,
        args,
    }
}
