//! Requests about a node as a whole. They need `attach:observe`.

use std::collections::BTreeMap;

use prost::Enumeration;

use super::request::{ProcessId, messages};

messages! {
    /// Asks for a node's identity and counters.
    GetStatus: Status -> Status {}

    /// A node's identity and counters.
    Status {
        /// Its certificate in DER.
        1 certificate: Vec<u8> = (bytes = "vec"),
        /// SHA-256 of its roots and revoked serial numbers.
        2 trust_digest: Vec<u8> = (bytes = "vec"),
        /// Seconds until its certificate expires, by its own clock.
        3 expires_in_s: u64 = (uint64),
        /// Whether it warns of that.
        4 expires_soon: bool = (bool),
        /// The address that it is bound to.
        5 address: String = (string),
        /// The age of its runtime.
        6 uptime_ns: u64 = (uint64),
        /// Live processes.
        7 processes: u64 = (uint64),
        /// The global names that it knows.
        8 names: u64 = (uint64),
        /// Equal on nodes that agree about global names.
        9 names_digest: u64 = (fixed64),
        /// Signals from other nodes so far.
        10 signals_received: u64 = (uint64),
        /// What it has dropped or refused so far, by cause.
        11 drops: Vec<Counter> = (message, repeated),
        /// Traces that it keeps for clients.
        12 traces: u64 = (uint64),
        /// [Windows](super::ListProcesses::window) that it keeps for clients.
        13 windows: u64 = (uint64),
        /// Whether it is being [drained](super::Action::Drain).
        14 draining: bool = (bool),
    }

    /// Asks what a node says of itself besides its [`Status`].
    GetHealth: Status -> Health {}

    /// What a node says of itself besides its [`Status`]. Both are read from one reply, so their tags differ.
    #[non_exhaustive]
    Health {
        /// What it finds wrong with itself.
        15 concerns: Vec<Concern> = (message, repeated),
        /// The [version of its application](crate::cluster::ClusterNodeBuilder::version).
        18 version: Option<String> = (string, optional),
        /// The gauges of its [reporters](crate::ClusterNode::add_reporter), summed by name.
        19 gauges: BTreeMap<String, u64> = (btree_map = "string, uint64"),
        /// The addresses at which other nodes dial it.
        20 advertised: Vec<String> = (string, repeated),
        /// The incarnations of the members that it is connected to over TCP; at most 4,096. To the others, that is UDP.
        21 over_tcp: Vec<u64> = (fixed64, repeated),
        /// The lost voters that it still counts, if it has any and votes itself.
        22 lost_voters: Option<LostVoters> = (message, optional),
    }

    /// The voters that a node has lost, and what they leave of its majority.
    #[non_exhaustive]
    LostVoters {
        /// How many are lost.
        1 count: u64 = (uint64),
        /// The first 16 of their names.
        2 names: Vec<String> = (string, repeated),
        /// The voters of which a new confirmed name needs a majority, lost or not.
        3 voters: u64 = (uint64),
        /// The voters that the node is connected to, including itself.
        4 connected: u64 = (uint64),
        /// Its [`expect_nodes`](crate::cluster::ClusterNodeBuilder::expect_nodes), below which `voters` never falls.
        5 expected: Option<u64> = (uint64, optional),
    }

    /// A problem that a node has for now.
    #[non_exhaustive]
    Concern {
        /// What it is about, in one word.
        1 kind: String = (string),
        /// The cause and the remedy, for people.
        2 text: String = (string),
        /// The command of the prompt that shows more about it, if the node knows one.
        3 command: Option<String> = (string, optional),
    }

    /// A number that only grows.
    Counter {
        /// What it counts, for people.
        1 name: String = (string),
        /// Its value.
        2 value: u64 = (uint64),
    }

    /// Lists the members that a node knows, by name.
    ListPeers: Peers -> PeerPage {
        /// The last name of the previous page.
        1 after: String = (string),
    }

    /// Some of a node's peers.
    PeerPage {
        /// The peers.
        1 peers: Vec<Peer> = (message, repeated),
        /// Whether more follow.
        2 more: bool = (bool),
    }

    /// A member, as another node sees it.
    Peer {
        /// Its name.
        1 name: String = (string),
        /// Its latest known incarnation.
        2 incarnation: u64 = (fixed64),
        /// `discovered`, `up`, `suspect`, `unreachable`, `down` or `left`.
        3 status: String = (string),
        /// The time since its connection began or ended.
        4 since_ns: u64 = (uint64),
        /// The connection to it.
        5 connection: Option<Connection> = (message, optional),
        /// Why it was last considered lost, for people. Empty if it never was.
        6 evidence: String = (string),
    }

    /// A connection between two nodes.
    Connection {
        /// The smoothed round-trip time.
        1 rtt_ns: u64 = (uint64),
        /// Packets sent so far.
        2 sent_packets: u64 = (uint64),
        /// How many of them were lost.
        3 lost_packets: u64 = (uint64),
        /// Bytes sent so far.
        4 sent_bytes: u64 = (uint64),
        /// Bytes received so far.
        5 received_bytes: u64 = (uint64),
        /// Bytes that wait to be sent.
        6 queued_bytes: u64 = (uint64),
    }

    /// Lists names, groups or factories, by name.
    ListEntries: Entries -> EntryPage {
        /// Which of them.
        1 table: i32 = (enumeration = "EntryTable"),
        /// Only names that start like this.
        2 prefix: String = (string),
        /// The last name of the previous page.
        3 after: String = (string),
        /// Entries at most, from 1 to 1,000.
        4 max: u32 = (uint32),
        /// Only the name `prefix` itself. Otherwise, a page of names reads all of them.
        5 exact: bool = (bool),
    }

    /// A part of a table.
    EntryPage {
        /// The entries.
        1 entries: Vec<Entry> = (message, repeated),
        /// Whether more follow.
        2 more: bool = (bool),
    }

    /// A name, a group or a factory.
    Entry {
        /// Its name.
        1 name: String = (string),
        /// The holder of a name, or the first eight members of a group.
        2 processes: Vec<ProcessId> = (message, repeated),
        /// The number of all its processes.
        3 count: u64 = (uint64),
        /// Equal for the same processes.
        4 digest: u64 = (fixed64),
        /// The time since a global name or a group last changed on this node.
        5 since_ns: u64 = (uint64),
        /// The incarnations of the nodes of all its processes; at most 256.
        6 homes: Vec<u64> = (fixed64, repeated),
    }
}

/// A table of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
pub enum EntryTable {
    /// The global names that it knows.
    GlobalNames = 0,
    /// The names of its own processes.
    LocalNames = 1,
    /// The groups that it knows.
    Groups = 2,
    /// What can be spawned on it.
    Factories = 3,
}
