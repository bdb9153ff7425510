//! The session of a node.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use ::zenoh::pubsub::Publisher;
use ::zenoh::qos::CongestionControl;
use ::zenoh::sample::Sample;
use ::zenoh::{Config, Session, Wait};
use serde_json::json;
use tempfile::TempDir;

use super::failed;
use super::tuning::{Class, Tuning};
use crate::pem;
use crate::workload::Failure;

/// What connects the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Link {
    /// QUIC, with a stream for each priority.
    Quic,
    /// TLS over TCP.
    Tls,
}

/// What both nodes know before they start.
pub(super) struct Settings {
    endpoint: String,
    certificates: TempDir,
    tuning: Tuning,
}

impl Settings {
    pub(super) fn new(link: Link, far: Ipv4Addr, tuning: Tuning) -> Result<Self, Failure> {
        let certificates = tempfile::tempdir()?;
        pem::issue(certificates.path())?;

        // The port is free again after the statement.
        let any = (Ipv4Addr::LOCALHOST, 0);
        let endpoint = match link {
            Link::Quic => format!("quic/{far}:{}", UdpSocket::bind(any)?.local_addr()?.port()),
            Link::Tls => format!("tls/{far}:{}", TcpListener::bind(any)?.local_addr()?.port()),
        };
        Ok(Self { endpoint, certificates, tuning })
    }

    pub(super) fn listen(&self) -> Result<Session, Failure> {
        self.open(&[&self.endpoint], &[])
    }

    pub(super) fn connect(&self) -> Result<Session, Failure> {
        self.open(&[], &[&self.endpoint])
    }

    fn open(&self, listen: &[&str], connect: &[&str]) -> Result<Session, Failure> {
        let file = |name| self.certificates.path().join(name);
        let mut config = json!({
            "mode": "peer",
            "listen": { "endpoints": listen },
            "connect": { "endpoints": connect },
            "scouting": { "multicast": { "enabled": false }, "gossip": { "enabled": false }, "delay": 0 },
            "transport": {
                "link": { "tls": {
                    "enable_mtls": true,
                    "root_ca_certificate": file("ca.pem"),
                    "listen_certificate": file("node.pem"),
                    "listen_private_key": file("node.key"),
                    "connect_certificate": file("node.pem"),
                    "connect_private_key": file("node.key"),
                } },
            },
        });
        self.tuning.configure(&mut config["transport"]["link"]);

        let config = Config::from_json5(&config.to_string()).map_err(failed("read the settings"))?;
        ::zenoh::open(config).wait().map_err(failed("open a session"))
    }
}

/// A publisher that waits under congestion and loses nothing.
pub(super) fn publisher(session: &Session, key: String, class: Class) -> Result<Publisher<'static>, Failure> {
    let builder = session.declare_publisher(key).congestion_control(CongestionControl::Block);
    builder.priority(class.priority).express(class.express).wait().map_err(failed("declare a publisher"))
}

/// Calls `callback` with each sample for `key`, until the process ends.
pub(super) fn subscribe(
    session: &Session,
    key: String,
    callback: impl Fn(Sample) + Send + Sync + 'static,
) -> Result<(), Failure> {
    session.declare_subscriber(key).callback(callback).background().wait().map_err(failed("subscribe"))
}
