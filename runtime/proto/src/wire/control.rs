//! Messages of the control stream and of queries: protobuf, so that later versions can add fields.
//!
//! The dialer opens the control stream, which is bidirectional:
//!
//! ```text
//! dialer                              acceptor
//!   Hello ------------------------------->
//!   <----------------------------- Welcome    whether there is another connection
//!   Confirm ----------------------------->    or the dialer closes this connection
//!   Members ...                 Members ...   known members, then new ones
//!   Connections ...         Connections ...   which nodes each side is connected to, then changes
//!   Names ...                     Names ...   own global names and group memberships, then changes
//!   Ballots ...                   Votes ...   requests to confirm names
//! ```
//!
//! An unknown message is skipped unless it is marked as required.

use bytes::{BufMut, BytesMut};
use prost::Message;

use super::codec::LENGTH_BYTES;

/// Introduces a node.
#[derive(Clone, PartialEq, Message)]
pub struct Hello {
    /// Lowest protocol version that the node supports.
    #[prost(uint32, tag = "1")]
    pub version_min: u32,
    /// Highest protocol version that the node supports.
    #[prost(uint32, tag = "2")]
    pub version_max: u32,
    /// The [bits](super::features::Features::bits) of the node's features.
    #[prost(fixed64, tag = "3")]
    pub features: u64,
    /// The cluster of the node.
    #[prost(string, tag = "4")]
    pub cluster: String,
    /// The name of the node; must match its certificate.
    #[prost(string, tag = "5")]
    pub node: String,
    /// The incarnation of the node.
    #[prost(fixed64, tag = "6")]
    pub incarnation: u64,
    /// The largest message that the node accepts, in bytes.
    #[prost(uint64, tag = "7")]
    pub message_bytes_max: u64,
    /// The version of the node's application, for people. Empty if it has not set one.
    #[prost(string, tag = "8")]
    pub application_version: String,
    /// The bytes of large bodies that the node takes at a time; 0 if it does not announce them.
    #[prost(uint64, tag = "9")]
    pub bodies_bytes_max: u64,
    /// Whether the node has a roster, and admits other such nodes only if they are of that roster.
    #[prost(bool, tag = "10")]
    pub has_roster: bool,
    /// The node's own [`Member::hidden`], which follows only after the handshake.
    #[prost(bool, tag = "11")]
    pub hidden: bool,
    /// The same for [`Member::sparse`].
    #[prost(bool, tag = "12")]
    pub sparse: bool,
    /// The first of [`Member::addrs`], if the node uses TCP. It shows that a new start has taken the place of a silent one.
    #[prost(bytes = "vec", tag = "13")]
    pub addr: Vec<u8>,
}

/// The acceptor's reply to a hello.
#[derive(Clone, PartialEq, Message)]
pub struct Welcome {
    /// Introduces the acceptor.
    #[prost(message, optional, tag = "1")]
    pub hello: Option<Hello>,
    /// Whether the acceptor has a live connection to the dialer.
    #[prost(bool, tag = "2")]
    pub connected: bool,
    /// The acceptor's copy of the dialer's names.
    #[prost(message, optional, tag = "3")]
    pub held: Option<NamesVersion>,
}

/// The dialer keeps this connection. Both sides use it from now on.
#[derive(Clone, PartialEq, Message)]
pub struct Confirm {
    /// The dialer's copy of the acceptor's names.
    #[prost(message, optional, tag = "1")]
    pub held: Option<NamesVersion>,
}

/// Replaces the certificate that the sender has shown on this connection.
#[derive(Clone, PartialEq, Message)]
pub struct Renewal {
    /// The certificate in DER.
    #[prost(bytes = "vec", tag = "1")]
    pub certificate: Vec<u8>,
    /// Proves that the sender has the certificate's key. Valid for this end of this connection only.
    #[prost(bytes = "vec", tag = "2")]
    pub signature: Vec<u8>,
    /// The certificates of the CAs between it and a trusted one, in DER.
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub intermediates: Vec<Vec<u8>>,
}

/// The sender has widened its windows for a long path, and asks the receiver to do the same.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Widened {
    /// Replaces [`Hello::bodies_bytes_max`].
    #[prost(uint64, tag = "1")]
    pub bodies_bytes_max: u64,
    /// Whether the sender takes [batches](super::frame::BulkKind::Batch) from now on.
    #[prost(bool, tag = "2")]
    pub takes_batches: bool,
}

/// A claim to a global name by a process of the sender.
#[derive(Clone, PartialEq, Message)]
pub struct Claim {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Serial of the process.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// When the claim was made, as a hybrid logical clock.
    #[prost(fixed64, tag = "3")]
    pub claimed_at: u64,
    /// Only a part of the digest. A node of 0.1 may set it.
    #[prost(bool, tag = "4")]
    pub resolves: bool,
    /// The highest value while a start competes for the name. Otherwise only a part of the digest.
    #[prost(fixed64, tag = "5")]
    pub kept_against: u64,
    /// The token under which a majority confirmed the name; 0 if it was only registered.
    #[prost(fixed64, tag = "6")]
    pub token: u64,
}

/// The sender's own global names and group memberships: changes, or everything.
#[derive(Clone, PartialEq, Message)]
pub struct Names {
    /// New or changed claims.
    #[prost(message, repeated, tag = "1")]
    pub claimed: Vec<Claim>,
    /// Withdrawn names.
    #[prost(string, repeated, tag = "2")]
    pub withdrawn: Vec<String>,
    /// The version that the last message of this update leads to.
    #[prost(uint64, tag = "3")]
    pub version: u64,
    /// The version that the changes are based on.
    #[prost(uint64, tag = "4")]
    pub base: u64,
    /// Whether this is a full update: names that it does not mention are withdrawn once it is complete.
    #[prost(bool, tag = "5")]
    pub all: bool,
    /// Whether more messages of this update follow.
    #[prost(bool, tag = "6")]
    pub more: bool,
    /// Group memberships with their current counts. They share the version with the names.
    #[prost(message, repeated, tag = "7")]
    pub memberships: Vec<GroupMembership>,
    /// Whether this message starts a full update. An incomplete earlier one is void.
    #[prost(bool, tag = "8")]
    pub first: bool,
    /// Digest of all claims at `version`; in the last message of a change, otherwise 0.
    #[prost(fixed64, tag = "9")]
    pub digest: u64,
}

/// A process of the sender in a group.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct GroupMembership {
    /// The group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// Serial of the process.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// How many times the process is a member; 0 if it left.
    #[prost(uint32, tag = "3")]
    pub count: u32,
}

/// Identifies the sender's copy of the receiver's names.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct NamesVersion {
    /// The version; 0 if the copy is missing or incomplete.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// The digest.
    #[prost(fixed64, tag = "2")]
    pub digest: u64,
}

/// Requests a full update of names, because the sender's copy does not match the receiver's heartbeats.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct NamesRequest {}

/// Follows all changes to the sender's names so far. After a question and its answer, each side knows the names that the
/// other side had when it sent its message.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct NamesExchange {
    /// How many questions the sender has asked on this connection.
    #[prost(uint64, tag = "1")]
    pub asked: u64,
    /// How many of the receiver's questions the sender has answered.
    #[prost(uint64, tag = "2")]
    pub answered: u64,
}

/// Global names of a third node, which the asker cannot reach.
#[derive(Clone, PartialEq, Message)]
pub struct NamesOfNode {
    /// The incarnation of that node.
    #[prost(fixed64, tag = "1")]
    pub incarnation: u64,
    /// The latest version of its names that the asker has heard of.
    #[prost(uint64, tag = "2")]
    pub version: u64,
    /// Its claims, each with only its name and serial.
    #[prost(message, repeated, tag = "3")]
    pub claims: Vec<Claim>,
}

/// Requests a vote for a name.
#[derive(Clone, PartialEq, Message)]
pub struct Ballot {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Serial of the process that is to hold the name.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// The fencing token.
    #[prost(fixed64, tag = "3")]
    pub token: u64,
    /// The duration of the lease, in milliseconds.
    #[prost(uint64, tag = "4")]
    pub lease_ms: u64,
    /// The sender's number for this round; repeated in the vote.
    #[prost(uint64, tag = "5")]
    pub round: u64,
    /// Whether the process already holds the name under this token.
    #[prost(bool, tag = "6")]
    pub renews: bool,
    /// Whether the sender ignores late votes: for a new name after half a lease, and for a renewal after the end of its lease.
    #[prost(bool, tag = "7")]
    pub timely: bool,
}

/// Releases a name.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Released {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Releases grants under this token or a lower one.
    #[prost(fixed64, tag = "2")]
    pub token: u64,
}

/// Requests to a voter. Releases are handled before ballots.
#[derive(Clone, PartialEq, Message)]
pub struct Ballots {
    /// Names to release.
    #[prost(message, repeated, tag = "1")]
    pub released: Vec<Released>,
    /// Names to vote on.
    #[prost(message, repeated, tag = "2")]
    pub ballots: Vec<Ballot>,
    /// The highest token that the sender has seen for any name.
    #[prost(fixed64, tag = "3")]
    pub seen: u64,
}

/// The decision of a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Enumeration)]
#[repr(i32)]
pub enum Verdict {
    /// Refused for another reason, which waiting does not change.
    Refused = 0,
    /// Granted for the duration of the lease.
    Granted = 1,
    /// Another process holds a grant from this voter.
    Held = 2,
    /// The voter has granted a higher token.
    StaleToken = 3,
    /// The voter started recently and may have forgotten earlier grants.
    JustStarted = 4,
}

/// The reply to a [`Ballot`].
#[derive(Clone, PartialEq, Message)]
pub struct Vote {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The token of the ballot.
    #[prost(fixed64, tag = "2")]
    pub token: u64,
    /// The round of the ballot.
    #[prost(uint64, tag = "3")]
    pub round: u64,
    /// The decision.
    #[prost(enumeration = "Verdict", tag = "4")]
    pub verdict: i32,
    /// The highest token that the voter has granted for the name.
    #[prost(fixed64, tag = "5")]
    pub highest: u64,
    /// If another process holds a grant: the name of its node.
    #[prost(string, tag = "6")]
    pub holder: String,
    /// The incarnation of that node.
    #[prost(fixed64, tag = "7")]
    pub holder_incarnation: u64,
    /// The serial of that process.
    #[prost(uint64, tag = "8")]
    pub holder_serial: u64,
}

/// The reply to [`Ballots`].
#[derive(Clone, PartialEq, Message)]
pub struct Votes {
    /// One vote per ballot.
    #[prost(message, repeated, tag = "1")]
    pub votes: Vec<Vote>,
    /// How many voters the sender knows.
    #[prost(uint64, tag = "2")]
    pub voters: u64,
}

/// What a node announces about itself. Other nodes pass it on.
#[derive(Clone, PartialEq, Message)]
pub struct Member {
    /// The name of the node.
    #[prost(string, tag = "1")]
    pub node: String,
    /// The incarnation of the node.
    #[prost(fixed64, tag = "2")]
    pub incarnation: u64,
    /// Counts the node's announcements; of the same incarnation, the highest version wins.
    #[prost(uint64, tag = "3")]
    pub version: u64,
    /// Where the node can be dialled: the IP address (4 or 16 bytes) and the port (2 bytes), in network byte
    /// order.
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub addrs: Vec<Vec<u8>>,
    /// Whether the node is hidden: not passed on.
    #[prost(bool, tag = "5")]
    pub hidden: bool,
    /// Whether the node connects to others only on demand (`connect_all = false`).
    #[prost(bool, tag = "6")]
    pub sparse: bool,
    /// Whether this incarnation has left for good.
    #[prost(bool, tag = "7")]
    pub left: bool,
    /// The address at which the sender is connected to the node, if `addrs` does not contain it.
    #[prost(bytes = "vec", tag = "8")]
    pub seen: Vec<u8>,
    /// Seconds since any node in the chain of senders was last connected to it. It limits how long gossip can
    /// keep a node known.
    #[prost(uint64, tag = "9")]
    pub disconnected_s: u64,
    /// How often a start with a lower incarnation has replaced one with a higher incarnation, because a clock was set
    /// back. Of two starts, the one with the higher term is the later one.
    #[prost(uint64, tag = "10")]
    pub term: u64,
}

/// Members that the sender knows. The first message on a connection starts with the sender itself.
#[derive(Clone, PartialEq, Message)]
pub struct Members {
    /// The members.
    #[prost(message, repeated, tag = "1")]
    pub members: Vec<Member>,
}

/// The nodes that a node is connected to. Announced by the node itself, or passed on.
#[derive(Clone, PartialEq, Message)]
pub struct Connections {
    /// The name of the node.
    #[prost(string, tag = "1")]
    pub node: String,
    /// The incarnation of the node.
    #[prost(fixed64, tag = "2")]
    pub incarnation: u64,
    /// Counts the changes; the highest version wins.
    #[prost(uint64, tag = "3")]
    pub version: u64,
    /// The version that the changes are based on; 0 if `connected` is complete.
    #[prost(uint64, tag = "4")]
    pub base: u64,
    /// Whether the node connects to others only on demand, so that a missing connection is not a fault.
    #[prost(bool, tag = "5")]
    pub sparse: bool,
    /// Incarnations that the node is connected to: all of them, or the new ones since `base`.
    #[prost(fixed64, repeated, tag = "6")]
    pub connected: Vec<u64>,
    /// Incarnations that the node has lost since `base`.
    #[prost(fixed64, repeated, tag = "7")]
    pub lost: Vec<u64>,
}

/// A message on the control stream.
#[derive(Clone, PartialEq, Message)]
pub struct Control {
    /// The content; `None` if its kind is unknown.
    #[prost(oneof = "ControlBody", tags = "1, 2, 3, 4, 5, 6, 7, 9, 10, 11, 12, 13, 16, 17")]
    pub body: Option<ControlBody>,
    /// Whether a peer that does not know this kind must close the connection.
    #[prost(bool, tag = "15")]
    pub required: bool,
}

/// The content of a control message.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum ControlBody {
    /// From the dialer.
    #[prost(message, tag = "1")]
    Hello(Hello),
    /// From the acceptor.
    #[prost(message, tag = "2")]
    Welcome(Welcome),
    /// From the dialer.
    #[prost(message, tag = "3")]
    Confirm(Confirm),
    /// Global names and group memberships.
    #[prost(message, tag = "4")]
    Names(Names),
    /// Members of the cluster.
    #[prost(message, tag = "5")]
    Members(Members),
    /// Request for all names.
    #[prost(message, tag = "6")]
    NamesRequest(NamesRequest),
    /// Connections of a node.
    #[prost(message, tag = "7")]
    Connections(Connections),
    /// Requests to a voter.
    #[prost(message, tag = "9")]
    Ballots(Ballots),
    /// Replies of a voter.
    #[prost(message, tag = "10")]
    Votes(Votes),
    /// The sender's new certificate.
    #[prost(message, tag = "11")]
    Renewal(Renewal),
    /// A question or an answer in an exchange of names.
    #[prost(message, tag = "12")]
    NamesExchange(NamesExchange),
    /// The sender's larger windows.
    #[prost(message, tag = "13")]
    Widened(Widened),
    /// Asks which of these claims their node has withdrawn.
    #[prost(message, tag = "16")]
    NamesInDoubt(NamesOfNode),
    /// The answer to that.
    #[prost(message, tag = "17")]
    NamesGivenUp(NamesOfNode),
}

/// Appends a message with its length in front.
pub(crate) fn put(out: &mut BytesMut, message: &impl Message) {
    let len = message.encoded_len();
    out.reserve(LENGTH_BYTES + len);
    out.put_u32_le(u32::try_from(len).expect("control messages are bounded"));
    message.encode(out).expect("room was reserved");
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Golden vectors. A change here is a change of the protocol.
    #[test]
    fn the_bytes_of_the_handshake_are_stable() {
        let hello = Hello {
            version_min: 1,
            version_max: 1,
            features: 0,
            application_version: String::new(),
            cluster: "main".into(),
            node: "n1".into(),
            incarnation: 0x0102,
            message_bytes_max: 1 << 20,
            bodies_bytes_max: 0,
            has_roster: false,
            hidden: false,
            sparse: false,
            addr: Vec::new(),
        };
        let control = Control { body: Some(ControlBody::Hello(hello)), required: true };
        let mut out = BytesMut::new();
        put(&mut out, &control);
        let hex: String = out.iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(hex, "1f0000000a1b0801100122046d61696e2a026e31310201000000000000388080407801");
        assert_eq!(Control::decode(&out[LENGTH_BYTES..]).expect("reads back"), control);
    }

    #[test]
    fn the_bytes_of_a_member_are_stable() {
        let member = Member {
            node: "n1".into(),
            incarnation: 0x0102,
            version: 1,
            addrs: vec![vec![10, 0, 0, 1, 0x0f, 0xa0]],
            hidden: false,
            sparse: true,
            left: true,
            seen: Vec::new(),
            disconnected_s: 0,
            term: 0,
        };
        let control =
            Control { body: Some(ControlBody::Members(Members { members: vec![member] })), required: false };
        let mut out = BytesMut::new();
        put(&mut out, &control);
        let hex: String = out.iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(hex, "1f0000002a1d0a1b0a026e31110201000000000000180122060a0000010fa030013801");
        assert_eq!(Control::decode(&out[LENGTH_BYTES..]).expect("reads back"), control);
    }

    #[test]
    fn the_bytes_of_ballots_and_votes_are_stable() {
        let ballot = Ballot {
            name: "x".into(),
            serial: 1,
            token: 2,
            lease_ms: 3_000,
            round: 4,
            renews: true,
            timely: false,
        };
        let released = Released { name: "y".into(), token: 5 };
        let vote = Vote {
            name: "x".into(),
            token: 2,
            round: 4,
            verdict: Verdict::Held as i32,
            highest: 6,
            holder: "n1".into(),
            holder_incarnation: 7,
            holder_serial: 8,
        };
        let ballots = Ballots { released: vec![released], ballots: vec![ballot], seen: 9 };
        let bytes = |body| {
            let control = Control { body: Some(body), required: false };
            let mut out = BytesMut::new();
            put(&mut out, &control);
            assert_eq!(Control::decode(&out[LENGTH_BYTES..]).expect("reads back"), control);
            out.iter().map(|b| format!("{b:02x}")).collect::<String>()
        };
        assert_eq!(
            bytes(ControlBody::Ballots(ballots)),
            "300000004a2e0a0c0a017911050000000000000012150a0178100119020000000000000020b81728043001190900000000000000"
        );
        assert_eq!(
            bytes(ControlBody::Votes(Votes { votes: vec![vote], voters: 3 })),
            "2e000000522c0a280a01781102000000000000001804200229060000000000000032026e3139070000000000000040081003"
        );
    }

    #[test]
    fn the_bytes_of_an_exchange_of_names_are_stable() {
        let body = ControlBody::NamesExchange(NamesExchange { asked: 3, answered: 2 });
        assert_eq!(
            Control { body: Some(body), required: false }.encode_to_vec(),
            [0x62, 4, 0x08, 3, 0x10, 2]
        );
    }

    #[test]
    fn the_bytes_of_widened_windows_are_stable() {
        let body = ControlBody::Widened(Widened { bodies_bytes_max: 3, takes_batches: true });
        assert_eq!(
            Control { body: Some(body), required: false }.encode_to_vec(),
            [0x6a, 4, 0x08, 3, 0x10, 1]
        );
    }

    #[test]
    fn unknown_fields_are_ignored() {
        // A known body, followed by an unknown field 14 (a string).
        let mut bytes = Control { body: Some(ControlBody::Confirm(Confirm { held: None })), required: false }
            .encode_to_vec();
        bytes.extend_from_slice(&[0x72, 2, b'h', b'i']);
        let control = Control::decode(&bytes[..]).expect("reads");
        assert_eq!(control.body, Some(ControlBody::Confirm(Confirm { held: None })));
        // An unknown body: the flag decides.
        let control = Control::decode(&[0x72, 2, b'h', b'i', 0x78, 1][..]).expect("reads");
        assert_eq!(control, Control { body: None, required: true });
    }
}
