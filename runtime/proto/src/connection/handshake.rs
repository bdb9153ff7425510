//! Verifies a hello: protocol version and features, cluster, and the identity of the node.
//!
//! With certificates, the hello must repeat the name in the verified certificate. With a shared identity
//! there is no such name, and the hello's name is accepted. A client's name follows from its incarnation, so any
//! certificate of the cluster will do.

use std::net::SocketAddr;

use crate::access::Principal;
use crate::connection::close::{CloseCode, CloseReason};
use crate::id::{ClusterName, Incarnation, LABEL_BYTES_MAX, NodeId, NodeName};
use crate::wire::address;
use crate::wire::control::Hello;
use crate::wire::features::Features;

/// The protocol version that this engine speaks.
pub const PROTOCOL_VERSION: u32 = 1;

/// A peer whose hello was accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedPeer {
    /// The node that it has announced.
    pub id: NodeId,
    pub(crate) principal: Principal,
    /// Whether a certificate proves the name.
    pub(crate) certified: bool,
    /// The largest message that the peer accepts, in bytes.
    pub(crate) message_bytes_max: usize,
    /// The bytes of large bodies that it takes at a time.
    pub(crate) bodies_bytes_max: u64,
    /// What it understands.
    pub(crate) features: Features,
    /// Empty if its hello announces none.
    pub(crate) application_version: String,
    /// Whether its hello announces a roster.
    pub(crate) has_roster: bool,
    /// Whether its hello says that it is hidden.
    pub(crate) hidden: bool,
    /// Whether its hello says that it does not connect to all members.
    pub(crate) sparse: bool,
    /// The address that its hello announces.
    pub(crate) addr: Option<SocketAddr>,
}

/// Checks a hello against the peer's certificate and this node's own identity.
///
/// # Errors
/// The reason to close the connection with.
pub fn verify(
    hello: &Hello,
    proven: &Principal,
    me: &NodeId,
    cluster: &ClusterName,
) -> Result<VerifiedPeer, CloseReason> {
    let refuse = |code, detail: String| Err(CloseReason { code, detail });
    if !(hello.version_min..=hello.version_max).contains(&PROTOCOL_VERSION) {
        let (min, max) = (hello.version_min, hello.version_max);
        return refuse(
            CloseCode::BadHello,
            format!("the peer speaks versions {min} to {max}, not {PROTOCOL_VERSION}"),
        );
    }
    if hello.cluster != cluster.as_str() {
        let theirs = hello.cluster[..hello.cluster.floor_char_boundary(LABEL_BYTES_MAX)].escape_debug();
        return refuse(
            CloseCode::BadHello,
            format!("the peer belongs to cluster \"{theirs}\", not \"{cluster}\""),
        );
    }
    let name = match NodeName::new(&hello.node) {
        Ok(name) => name,
        Err(error) => return refuse(CloseCode::BadHello, error.to_string()),
    };
    let id = NodeId { name, incarnation: Incarnation::from_raw(hello.incarnation) };
    let (is_client, NodeId { name, incarnation }) = (id.is_client(), &id);
    if let Principal::Node(certified) = proven
        && certified != name
        && !is_client
    {
        return refuse(
            CloseCode::IdentityMismatch,
            format!("the peer announced \"{name}\", but its certificate says \"{certified}\""),
        );
    }
    if let Principal::Operator(operator) = proven
        && !is_client
    {
        return refuse(
            CloseCode::IdentityMismatch,
            format!(
                "the peer announced the node \"{name}\", but its certificate is for the operator \"{operator}\""
            ),
        );
    }
    if *incarnation == me.incarnation {
        return refuse(CloseCode::SelfDial, format!("\"{name}\" dialled itself"));
    }
    if *name == me.name {
        return refuse(CloseCode::IdentityMismatch, format!("both ends are called \"{name}\""));
    }
    let features = Features::from_bits(hello.features);
    if !features.contains_all(Features::REQUIRED) {
        // Both ends log this text, so it names the node.
        return refuse(
            CloseCode::BadHello,
            format!("node {name} runs Regatta 0.1.5 or earlier; upgrade it to 0.1.6 first"),
        );
    }

    let certified = matches!(proven, Principal::Node(_)) && !is_client;
    let message_bytes_max = usize::try_from(hello.message_bytes_max).unwrap_or(usize::MAX);
    let application_version = application_version(&hello.application_version);
    Ok(VerifiedPeer {
        id,
        principal: proven.clone(),
        certified,
        message_bytes_max,
        bodies_bytes_max: hello.bodies_bytes_max,
        features,
        application_version,
        has_roster: hello.has_roster,
        hidden: hello.hidden,
        sparse: hello.sparse,
        addr: address::read(&hello.addr),
    })
}

/// What is kept of the version of an application.
pub(crate) fn application_version(text: &str) -> String {
    text[..text.floor_char_boundary(VERSION_BYTES_MAX)].replace(char::is_control, "")
}

const VERSION_BYTES_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    fn me() -> NodeId {
        NodeId { name: NodeName::new("n1").unwrap(), incarnation: Incarnation::from_raw(1) }
    }

    fn hello() -> Hello {
        Hello {
            version_min: 1,
            version_max: 3,
            features: Features::REQUIRED.bits(),
            application_version: String::new(),
            cluster: "main".into(),
            node: "n2".into(),
            incarnation: 2,
            message_bytes_max: 1 << 20,
            bodies_bytes_max: 0,
            has_roster: false,
            hidden: false,
            sparse: false,
            addr: Vec::new(),
        }
    }

    fn verdict(hello: &Hello, proven: &Principal) -> Result<VerifiedPeer, CloseCode> {
        verify(hello, proven, &me(), &ClusterName::new("main").unwrap()).map_err(|refusal| refusal.code)
    }

    #[test]
    fn a_hello_that_matches_the_certificate_is_accepted() {
        let proven = Principal::Node(NodeName::new("n2").unwrap());
        let verified = verdict(&hello(), &proven).expect("welcome");
        assert_eq!((verified.id.to_string().as_str(), verified.certified), ("n2.2", true));
        assert!(!verdict(&hello(), &Principal::Shared).expect("welcome").certified);
    }

    #[test]
    fn each_invalid_hello_has_its_close_code() {
        let shared = Principal::Shared;
        let with = |change: fn(&mut Hello)| {
            let mut hello = hello();
            change(&mut hello);
            hello
        };
        assert_eq!(verdict(&with(|h| h.version_min = 2), &shared), Err(CloseCode::BadHello));
        assert_eq!(verdict(&with(|h| h.cluster = "other".into()), &shared), Err(CloseCode::BadHello));
        assert_eq!(verdict(&with(|h| h.node = "a\u{1b}[2J".into()), &shared), Err(CloseCode::BadHello));
        assert_eq!(verdict(&with(|h| h.node = "x".repeat(1 << 20)), &shared), Err(CloseCode::BadHello));
        assert_eq!(verdict(&with(|h| h.incarnation = 1), &shared), Err(CloseCode::SelfDial));
        assert_eq!(verdict(&with(|h| h.node = "n1".into()), &shared), Err(CloseCode::IdentityMismatch));
        let other = Principal::Node(NodeName::new("n3").unwrap());
        assert_eq!(verdict(&hello(), &other), Err(CloseCode::IdentityMismatch));
    }

    #[test]
    fn a_client_needs_no_certificate_of_its_own_name() {
        let proven = Principal::Node(NodeName::new("n1").unwrap());
        let client = NodeId::client(Incarnation::from_raw(2));
        let with = |node: &str| Hello { node: node.into(), ..hello() };
        let verified = verdict(&with(client.name.as_str()), &proven).expect("n1's own certificate will do");
        assert_eq!((verified.id, verified.certified), (client, false));
        assert_eq!(verdict(&with("client-3"), &proven), Err(CloseCode::IdentityMismatch), "another's name");
    }

    #[test]
    fn a_refusal_shows_no_raw_control_characters() {
        let mut hello = hello();
        hello.cluster = "a\u{1b}[2J\n".into();
        let refusal =
            verify(&hello, &Principal::Shared, &me(), &ClusterName::new("main").unwrap()).unwrap_err();
        assert!(!refusal.to_string().chars().any(char::is_control), "{refusal}");
    }
}
