//! Targets that read one input without any state.

use std::fmt::Display;
use std::sync::LazyLock;

use prost::Message;
use regatta::cluster::{Acl, Principal};
use regatta::{ClusterCa, Identity, Incarnation, NodeId};
use regatta_proto::connection::handshake;
use regatta_proto::wire::control::Hello;
use regatta_scenario::{Vocabulary, load_str};

/// A hello makes a member only under the name of a node's certificate, and never under the receiver's own.
pub fn hello(input: &[u8]) {
    let Ok(hello) = Hello::decode(input) else { return };
    let me = NodeId { name: "a".parse().unwrap(), incarnation: Incarnation::from_raw(1) };
    let holder = || "x".parse().unwrap();
    for proven in [Principal::Node(holder()), Principal::Operator(holder()), Principal::Shared] {
        match handshake::verify(&hello, &proven, &me, &"main".parse().unwrap()) {
            Ok(peer) => {
                assert!(
                    peer.id.name != me.name
                        && peer.id.incarnation != me.incarnation
                        && hello.cluster == "main"
                );
                assert!(
                    peer.id.is_client()
                        || [Principal::Shared, Principal::Node(peer.id.name)].contains(&proven)
                );
            }
            Err(refusal) => assert_safe_to_log(&refusal),
        }
    }
}

/// A certificate is accepted only for a holder whose exact SPIFFE ID it contains.
pub fn certificate(input: &[u8]) {
    static NODE: LazyLock<Identity> = LazyLock::new(|| ClusterCa::generate().unwrap().issue("a").unwrap());
    match NODE.peer(&[input.to_vec().into()]) {
        Ok(peer) => {
            let id = format!("spiffe://regatta.internal/main/{}", peer.principal());
            let with_length = [&[id.len() as u8], id.as_bytes()].concat();
            assert!(input.windows(with_length.len()).any(|part| part == with_length), "{id}");
        }
        Err(error) => assert_safe_to_log(&error),
    }
}

/// Parsing any text as a scenario or an ACL succeeds, or gives an error that can be shown.
pub fn scenario(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    match load_str("fuzz.toml", &text, &Vocabulary::default()) {
        Ok(cells) => assert!(!cells.is_empty()),
        Err(mistakes) => assert!(!mistakes.render(false).is_empty()),
    }
    if let Err(mistake) = text.parse::<Acl>() {
        let lines = text.replace("\r\n", "\n").split(['\n', '\r']).count();
        assert!((1..=lines).contains(&mistake.line));
    }
}

fn assert_safe_to_log(error: &impl Display) {
    let text = error.to_string();
    assert!(text.len() < 2_048 && !text.contains(char::is_control), "{text:?}");
}
