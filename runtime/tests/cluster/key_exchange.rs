//! The key exchange that nodes agree on, with and without the feature `aws-lc-rs`.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::net::{PathKind, TcpMode};
use regatta::{ClusterCa, ClusterNode, Limits, Runtime};
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::{ActiveKeyExchange, CompletedKeyExchange, CryptoProvider, SupportedKxGroup, ring};
use rustls::{Error, NamedGroup};

use super::tcp::Forward;
use super::world::{Probe, anywhere, connect, run};

#[test]
#[cfg(feature = "aws-lc-rs")]
fn two_nodes_agree_on_the_hybrid_key_exchange() {
    run(agree(as_built, as_built, NamedGroup::X25519MLKEM768));
}

#[test]
fn a_node_dials_one_on_ring() {
    run(agree(as_built, on_ring, NamedGroup::X25519));
}

#[test]
fn a_node_accepts_one_on_ring() {
    run(agree(on_ring, as_built, NamedGroup::X25519));
}

#[test]
fn a_node_connects_with_one_that_prefers_another_group() {
    run(agree(as_built, with_p384_first, NamedGroup::X25519));
    run(agree(with_p384_first, as_built, NamedGroup::X25519));
}

fn as_built(_: &mut CryptoProvider) {}

#[expect(deprecated, reason = "what earlier releases have")]
fn on_ring(provider: &mut CryptoProvider) {
    *provider = ring::default_provider();
    provider.kx_groups = vec![X25519, SECP256R1, SECP384R1];
}

/// Releases up to 0.1.2 take the order of rustls, which is this in 0.23.49.
fn with_p384_first(provider: &mut CryptoProvider) {
    on_ring(provider);
    provider.kx_groups = vec![SECP384R1, X25519, SECP256R1];
}

/// Connects two nodes over UDP, over UDP with a Retry, and over TCP.
async fn agree(dialler: fn(&mut CryptoProvider), acceptor: fn(&mut CryptoProvider), expected: NamedGroup) {
    let ca = ClusterCa::generate().expect("a CA");
    for (tcp, half_open_retry, path) in [
        (TcpMode::Off, 1, PathKind::Udp),
        (TcpMode::Off, 0, PathKind::Udp),
        (TcpMode::Prefer, 1, PathKind::Tcp),
    ] {
        let builder = |name: &str| {
            // The hybrid's ClientHello takes two datagrams, which must count as one handshake.
            let limits = Limits {
                half_open_retry,
                half_open_retry_per_address: 1,
                half_open_max_per_address: 1,
                handshake_timeout: Duration::MAX,
                ..Limits::default()
            };
            let identity = ca.issue(name).expect("an identity");
            ClusterNode::builder(name, Runtime::new(), &identity).tcp(tcp).limits(limits)
        };

        let chosen = Chosen::default();
        let tokyo = builder("tokyo").cryptography(dialler).bind(anywhere()).expect("it starts");
        let london =
            builder("london").cryptography(acceptor).cryptography(|provider| watch(provider, &chosen));
        let london = london.bind(anywhere()).expect("it starts");
        // Without a port that carries only TCP, UDP could win on a busy machine.
        let _forward = if path == PathKind::Tcp {
            Some(Forward::connect(&tokyo, &london).await)
        } else {
            connect(&tokyo, &london).await;
            None
        };

        assert_eq!(*chosen.lock(), [expected], "{path:?}");
        assert_eq!(london.path_to("tokyo"), Some(path));
        assert_eq!(london.stats().handshakes_refused, 0, "{path:?}");

        for (from, to) in [(&tokyo, &london), (&london, &tokyo)] {
            let mut probe = Probe::start(to);
            from.runtime().send(probe.pid(), "hello").await.expect("they are connected");
            assert_eq!(probe.message().await, "hello");
        }
    }
}

/// The group of each handshake that a node has accepted.
type Chosen = Arc<Mutex<Vec<NamedGroup>>>;

fn watch(provider: &mut CryptoProvider, chosen: &Chosen) {
    for group in &mut provider.kx_groups {
        *group = Box::leak(Box::new(Watched { group: *group, chosen: chosen.clone() }));
    }
}

#[derive(Debug)]
struct Watched {
    group: &'static dyn SupportedKxGroup,
    chosen: Chosen,
}

impl SupportedKxGroup for Watched {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        self.group.start()
    }

    fn start_and_complete(&self, peer: &[u8]) -> Result<CompletedKeyExchange, Error> {
        self.chosen.lock().push(self.name());
        self.group.start_and_complete(peer)
    }

    fn name(&self) -> NamedGroup {
        self.group.name()
    }
}
