//! Answers about the node as a whole.

use std::collections::{BTreeMap, BTreeSet};

use regatta_proto::engine::ConnectionInfo;
use regatta_proto::id::{Incarnation, Name, Pid};

use super::page::{cut, fill, nanos, rows_max};
use crate::attach::{
    Concern, Connection, Counter, Dropped, Entry, EntryPage, EntryTable, Health, ListEntries, ListPeers,
    LostVoters, NAME_BUCKETS, NameDigests, Peer, PeerPage, Status,
};
use crate::cluster::core::Core;
use crate::cluster::life::readiness::NotReady;
use crate::cluster::state::concerns;
use crate::cluster::state::name_table::hash;
use crate::net::PathKind;

/// Members of a group that its entry lists.
const MEMBERS_MAX: usize = 8;
const HOMES_MAX: usize = 256;
const OVER_TCP_MAX: usize = 4_096;
/// For the text of a concern, and for its command.
const CONCERN_BYTES_MAX: usize = 1_024;
/// Lost voters that are named. The list of peers has them all.
const LOST_NAMES_MAX: usize = 16;

impl Core {
    pub(super) fn status(&self) -> Status {
        let (identity, runtime, node) =
            (self.identity(), self.runtime.stats(), self.read_engine(|engine| engine.stats()));
        let expires_in_s =
            identity.validity().1.saturating_sub_unsigned(self.runtime.clock().unix_us() / 1_000_000);
        let expires_soon = expires_in_s <= self.guard.expiry.lock().soon();
        let windows = self.attach.windows.lock().len() as u64;
        let drops = [
            (Dropped::Messages, runtime.refused_full + runtime.dropped_overflow),
            (Dropped::Signals, node.signals_dropped),
            (Dropped::Datagrams, node.datagrams_dropped),
            (Dropped::Requests, node.requests_denied),
            (Dropped::Handshakes, node.handshakes_refused),
            (Dropped::Packets, self.socket_drops()),
            (Dropped::Typed, runtime.refused_typed),
        ];
        let names = self.names.read();
        Status {
            expires_in_s: expires_in_s.try_into().unwrap_or(0),
            expires_soon,
            address: self.addresses.bound.to_string(),
            uptime_ns: self.runtime.age(),
            processes: runtime.live,
            names: names.len() as u64,
            names_digest: names.digest(),
            signals_received: node.signals_received,
            drops: drops.map(|(what, value)| Counter { name: what.to_string(), value }).into(),
            traces: self.runtime.trace_count() as u64,
            windows,
            draining: self.is_leaving(),
            ..identity.status()
        }
    }

    pub(super) fn health(&self) -> Health {
        // A node without peers has no timer that would do this.
        self.check_certificate(self.runtime.clock().now());

        let mut concerns = self.concerns.all();

        let readiness = self.readiness();
        if readiness.reasons().iter().any(|reason| matches!(reason, NotReady::TooFewNodes { .. })) {
            concerns.insert(concerns::Concern::Minority, readiness.to_string());
        }

        let reported = self.reporters.ask();
        let mut gauges = BTreeMap::new();
        for gauge in reported.figures.iter().filter(|figure| !figure.is_counter) {
            let sum: &mut u64 = gauges.entry(gauge.name.to_owned()).or_default();
            *sum = sum.saturating_add(gauge.value);
        }

        let own = concerns.into_iter().map(|(kind, text)| Concern {
            kind: kind.word().to_owned(),
            text,
            command: None,
        });
        let bounded = |Concern { kind, text, command }| Concern {
            kind,
            text: cut(&text, CONCERN_BYTES_MAX),
            // A part of a command could be another command.
            command: command.filter(|command| command.len() <= CONCERN_BYTES_MAX),
        };
        Health {
            concerns: own.chain(reported.concerns).map(bounded).collect(),
            gauges,
            advertised: self.addresses.advertised.iter().map(ToString::to_string).collect(),
            version: self.read_engine(|engine| engine.version_of(self.id.name.as_str()).map(str::to_owned)),
            over_tcp: self.read_engine(|engine| {
                let members = engine.members().filter(|member| !member.hidden).map(|member| member.id);
                let over_tcp = members.filter(|id| engine.path_to(id.name.as_str()) == Some(PathKind::Tcp));
                over_tcp.map(|id| id.incarnation.raw()).take(OVER_TCP_MAX).collect()
            }),
            lost_voters: self.lost_voters(),
        }
    }

    fn lost_voters(&self) -> Option<LostVoters> {
        let now = self.runtime.clock().now();
        self.read_engine(|engine| {
            let voters = engine.voters(now);
            let count = engine.lost_voters().count();
            let is_voter = voters.votes_in.is_some() && self.standing.get().is_none();
            (is_voter && count > 0).then(|| LostVoters {
                count: count as u64,
                names: engine.lost_voters().take(LOST_NAMES_MAX).map(ToString::to_string).collect(),
                voters: voters.counted as u64,
                connected: voters.connected as u64,
                expected: voters.expected.map(|expected| expected as u64),
            })
        })
    }

    pub(super) fn list_peers(&self, request: &ListPeers) -> PeerPage {
        let now = self.runtime.clock().now();
        self.read_engine(|engine| {
            let connections: Vec<ConnectionInfo> = engine.connections().collect();
            let members =
                engine.members().filter(|member| !member.hidden && *member.id.name.as_str() > *request.after);
            let mut rows = members.map(|member| Peer {
                name: member.id.name.to_string(),
                incarnation: member.id.incarnation.raw(),
                status: member.status.as_str().to_owned(),
                since_ns: nanos(now.saturating_duration_since(member.since)),
                connection: connections.iter().find(|info| info.peer == member.id).map(connection),
                evidence: engine
                    .down_evidence(member.id.name.as_str())
                    .map_or_else(String::new, |evidence| cut(&evidence.to_string(), 1_024)),
            });
            PeerPage { peers: fill(&mut rows, usize::MAX), more: rows.next().is_some() }
        })
    }

    pub(super) fn digest_names(&self) -> NameDigests {
        let mut digests = vec![0_u64; NAME_BUCKETS as usize];
        for (name, owner, _) in self.names.read().iter() {
            let digest = &mut digests[bucket(name) as usize];
            *digest = digest.wrapping_add(hash(name.as_str(), owner.pid));
        }
        NameDigests { digests }
    }

    /// Global names are limited to `buckets`, unless that is empty.
    pub(super) fn list_entries(&self, request: &ListEntries, buckets: &BTreeSet<u32>) -> EntryPage {
        let (max, now) = (rows_max(request.max), self.runtime.age());
        // One more than a page shows whether more follow.
        let mut first: BTreeMap<Name, Entry> = BTreeMap::new();
        // Returns whether the name, or one after it, may belong to the page.
        let mut offer = |name: &Name, pids: &mut dyn Iterator<Item = Pid>, changed_at: u64| {
            let is_beyond = first.len() > max && first.last_key_value().is_some_and(|(last, _)| name > last);
            let rest = name.as_str().strip_prefix(&request.prefix);
            if is_beyond || rest.is_none_or(|rest| request.exact && !rest.is_empty()) {
                return false;
            }
            if *name.as_str() > *request.after {
                first.insert(name.clone(), entry(name, pids, now.saturating_sub(changed_at)));
                if first.len() > max + 1 {
                    first.pop_last();
                }
            }
            true
        };
        match request.table() {
            EntryTable::GlobalNames if request.exact => {
                if let Some((name, owner, changed_at)) = self.names.read().entry(&request.prefix) {
                    offer(name, &mut Some(owner.pid).into_iter(), changed_at);
                }
            }
            EntryTable::LocalNames if request.exact => {
                if let (Ok(name), Some(pid)) =
                    (Name::new(&request.prefix), self.runtime.whereis(&request.prefix))
                {
                    offer(&name, &mut Some(pid).into_iter(), now);
                }
            }
            EntryTable::GlobalNames => {
                for (name, owner, changed_at) in self.names.read().iter() {
                    if buckets.is_empty() || buckets.contains(&bucket(name)) {
                        offer(name, &mut Some(owner.pid).into_iter(), changed_at);
                    }
                }
            }
            EntryTable::LocalNames => self.runtime.each_name(&mut |name, pid| {
                offer(name, &mut Some(pid).into_iter(), now);
            }),
            EntryTable::Groups => {
                self.runtime.each_group_from(request.prefix.as_str().max(&request.after), &mut offer);
            }
            EntryTable::Factories => {
                for name in self.factories.names() {
                    offer(&name, &mut None.into_iter(), now);
                }
            }
        }
        let mut rows = first.into_values();
        EntryPage { entries: fill(&mut rows, max), more: rows.next().is_some() }
    }
}

/// The same on all nodes and in all releases.
fn bucket(name: &Name) -> u32 {
    let nobody = Pid::new(Incarnation::from_raw(0), 0);
    (hash(name.as_str(), nobody) % u64::from(NAME_BUCKETS)) as u32
}

fn connection(info: &ConnectionInfo) -> Connection {
    Connection {
        rtt_ns: nanos(info.rtt),
        sent_packets: info.sent_packets,
        lost_packets: info.lost_packets,
        sent_bytes: info.sent_bytes,
        received_bytes: info.received_bytes,
        queued_bytes: info.queued_bytes as u64,
    }
}

fn entry(name: &Name, pids: &mut dyn Iterator<Item = Pid>, since_ns: u64) -> Entry {
    let mut entry = Entry { name: name.to_string(), since_ns, ..Entry::default() };
    for pid in pids {
        // Pids are sorted by incarnation.
        let home = pid.incarnation().raw();
        if entry.homes.last() != Some(&home) && entry.homes.len() < HOMES_MAX {
            entry.homes.push(home);
        }
        entry.count += 1;
        entry.digest = entry.digest.wrapping_add(hash("", pid));
        if entry.processes.len() < MEMBERS_MAX {
            entry.processes.push(pid.into());
        }
    }
    entry
}
