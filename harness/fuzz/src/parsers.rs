//! Targets that read one input without any state.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::mem::discriminant;
use std::sync::LazyLock;

use prost::Message;
use regatta::cluster::{Acl, Principal};
use regatta::net::Deframer;
use regatta::server::Codec;
use regatta::{ClusterCa, Identity, Incarnation, NodeId};
use regatta_linear::jepsen::{Log, Options};
use regatta_proto::connection::handshake;
use regatta_proto::wire::control::Hello;
use regatta_proto::wire::trace_context::TraceContext;
use regatta_scenario::{Vocabulary, load_str};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// A TCP stream gives the same datagrams and the same verdict, however it is cut. The first byte is the size of the pieces.
pub(crate) fn stream(input: &[u8]) {
    let Some((piece_bytes, stream)) = input.split_first() else { return };
    let read = |piece_bytes| {
        let mut deframer = Deframer::default();
        let mut datagrams = Vec::new();
        let verdict = stream
            .chunks(piece_bytes)
            .try_for_each(|piece| deframer.push(piece, |it| datagrams.push(it.to_vec())));
        (verdict, datagrams)
    };
    assert_eq!(read(usize::from(*piece_bytes) + 1), read(usize::MAX));
}

/// A hello makes a member only under the name of a node's certificate, and never under the receiver's own.
pub(crate) fn hello(input: &[u8]) {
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
pub(crate) fn certificate(input: &[u8]) {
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
pub(crate) fn scenario(input: &[u8]) {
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

/// Has each shape that serde knows.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    Unit,
    Numbers(u8, i64, u128, i128, char, bool),
    Text { text: String, more: Option<Option<Box<Self>>> },
    List(Vec<Self>),
    Map(BTreeMap<String, Self>),
    Tagged(Tagged),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Plain,
    Flat {
        #[serde(flatten)]
        rest: BTreeMap<String, u32>,
    },
}

/// Any bytes are a message or an error, and what was read reads the same after it was written.
pub(crate) fn cbor(input: &[u8]) {
    drop(Codec::Cbor.decode_lenient::<IgnoredAny>(input));
    drop(Codec::Cbor.decode::<serde_json::Value>(input));
    drop(Codec::decode_from_json::<Shape>(input));

    let Ok(shape) = Codec::Cbor.decode::<Shape>(input) else { return };
    // Its own form can be nested more deeply than the input.
    if let Ok(written) = Codec::Cbor.encode(&shape) {
        assert_eq!(Codec::Cbor.decode::<Shape>(&written), Ok(shape));
    }
}

/// A body is the same after its trace context was taken off and put back. One without a valid context stays whole.
pub(crate) fn trace(input: &[u8]) {
    let mut body = input.to_vec().into();
    let found = TraceContext::split_off(&mut body);

    let mut body = Vec::from(body);
    if let Some((context, encoding)) = found {
        assert_safe_to_log(&context);
        context.append_to(&mut body, encoding);
    }
    assert_eq!(body, input);
}

/// Any text is a history or a mistake, and a history has the same verdict after it was written.
pub(crate) fn jepsen(input: &[u8]) {
    let Ok(log) = Log::read(&String::from_utf8_lossy(input)) else { return };
    let mut options = Options::default();
    options.steps_max = 10_000;
    options.independent = input.len().is_multiple_of(4);
    let verdict = |log: &Log| log.check(&options).ok().map(|verdict| discriminant(&verdict));

    let again = Log::read(&log.to_string()).expect("what was written can be read");
    assert_eq!(verdict(&again), verdict(&log));
}

fn assert_safe_to_log(error: &impl Display) {
    let text = error.to_string();
    assert!(text.len() < 2_048 && !text.contains(char::is_control), "{text:?}");
}
