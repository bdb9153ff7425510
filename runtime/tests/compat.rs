//! A program that is written with the names of release d55e2d3 compiles, and does what it did.

#![expect(deprecated, reason = "the earlier names are what is tested")]
#![expect(clippy::unwrap_used, reason = "all of this file is a test")]

use std::any::TypeId;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use regatta::actor::{self, AckError, IntoExit};
use regatta::cluster::{self, identity, tls};
use regatta::server::{self, LocalOnly, ServerPlace};
use regatta::supervisor::{self, ChildSpec, ControlError, Order, Outcome, Refused, Shutdown};
use regatta::supervisor::{Strategy, Supervisor, SupervisorSpec};
use regatta::{CallError, ExitReason, Identity, NodeName, Runtime, SendError, SystemClock, net};
use regatta_proto::connection::close::CloseCode;

/// Only keeps a failed test from hanging.
const PATIENCE: Duration = Duration::from_secs(150);

/// Asserts that each earlier path names the same type as its successor.
macro_rules! assert_same_types {
    ($($old:ty => $new:ty,)*) => {
        $(assert_eq!(TypeId::of::<$old>(), TypeId::of::<$new>(), stringify!($old));)*
    };
}

fn loopback() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

fn idle(id: &str) -> ChildSpec {
    ChildSpec::process(id, |_| std::future::pending::<()>())
}

#[test]
fn earlier_paths_name_the_same_types() {
    assert_same_types! {
        actor::Acked => actor::AckFuture,
        actor::Blocking<u8> => actor::BlockingTask<u8>,
        actor::GroupSent => actor::GroupSendReport,
        actor::JoinError => actor::JoinGroupError,
        actor::Mark => actor::ReceiveMarker,
        actor::Status => actor::ProcessStatus,
        actor::Way => actor::DeliveryMode,
        actor::groups::GroupSent => actor::GroupSendReport,
        actor::groups::JoinError => actor::JoinGroupError,
        actor::info::Status => actor::ProcessStatus,
        actor::remote::Acked => actor::AckFuture,
        actor::remote::Way => actor::DeliveryMode,
        actor::runtime::RuntimeBuilder => actor::RuntimeBuilder,
        actor::runtime::SpawnOptions => actor::SpawnOptions,

        cluster::AttachError => regatta::attach::AttachError,
        cluster::CallError => regatta_proto::host::CallError,
        cluster::LinkEnd => cluster::DisconnectReason,
        cluster::LinkInfo => cluster::ConnectionInfo,
        cluster::NodeAckError => AckError,
        cluster::NodeSendError => SendError,
        cluster::Standing => cluster::MemberStatus,
        cluster::Testimony => cluster::ProbeResult,
        cluster::attach::RemoteProcess => cluster::RemoteProcess,
        cluster::builder::ClusterNodeBuilder => cluster::ClusterNodeBuilder,
        cluster::certificate::CertificateError => cluster::CertificateError,
        cluster::certificate::PeerCertificate => cluster::PeerCertificate,
        cluster::confirmed::Quorum => cluster::Quorum,
        cluster::discovery::StaticSeeds => cluster::StaticSeeds,
        cluster::error::NodeSendError => SendError,
        cluster::events::LinkEnd => cluster::DisconnectReason,
        cluster::node::Standing => cluster::MemberStatus,
        cluster::spawn::SpawnRemote => cluster::SpawnRemote,
        identity::ClusterCa => cluster::ClusterCa,
        identity::Identity => Identity,
        identity::IdentityError => cluster::IdentityError,
        identity::IssueOptions => cluster::IssueOptions,
        tls::TlsConfigs => cluster::TlsConfigs,
        tls::TlsError => cluster::TlsError,

        ServerPlace => server::ServerAddress,
        supervisor::Branch => supervisor::SupervisorTree,
        supervisor::Counts => supervisor::ChildCounts,
        supervisor::Twig => supervisor::TreeChild,
        ControlError => supervisor::SupervisorError,
        Order => supervisor::SupervisorRequest,
        Outcome => supervisor::SupervisorReply,
        Refused => supervisor::ChildError,
    }
}

#[test]
fn earlier_constants_have_the_values_of_their_successors() {
    assert_eq!(actor::context::RECEIVES_PER_TURN, actor::context::RECEIVE_BUDGET);
    assert_eq!(cluster::certificate::TRUST_DOMAIN, cluster::TRUST_DOMAIN);
    assert_eq!(identity::BACKDATE, cluster::BACKDATE);
    assert_eq!(identity::CA_VALID_FOR, cluster::CA_VALID_FOR);
    assert_eq!(identity::DEFAULT_CLUSTER, cluster::DEFAULT_CLUSTER);
    assert_eq!(identity::NODE_VALID_FOR, cluster::NODE_VALID_FOR);
    assert_eq!(identity::SHARED_VALID_FOR, cluster::SHARED_VALID_FOR);
    assert_eq!(tls::ALPN, cluster::ALPN);
}

#[test]
fn earlier_variants_without_fields_match_their_successors() {
    use regatta::actor::Status::Waiting;

    assert!(matches!(actor::ProcessStatus::Waiting, Waiting));
    assert!(matches!(AckError::NotDelivered(SendError::MailboxFull), AckError::MailboxFull));
    assert!(matches!(AckError::NotDelivered(SendError::NoProc), AckError::NoProc));
    assert!(matches!(CallError::CallingSelf, CallError::CallsItself));
    assert!(matches!(CallError::ConnectionLost, CallError::NoConnection));
    assert!(matches!(CallError::TooManyCalls, CallError::TooMany));
    assert!(matches!(CloseCode::DuplicateConnection, CloseCode::DuplicateLink));
    assert!(matches!(ControlError::UnexpectedReply, ControlError::BadAnswer));
    assert!(matches!(Refused::AlreadyPresent, Refused::Present));
    assert!(matches!(cluster::CallError::ConnectionLost, cluster::CallError::LinkLost));
    assert!(matches!(cluster::MemberStatus::Discovered, cluster::Standing::Heard));
    assert!(matches!(cluster::ProbeResult::NotConnected, cluster::Testimony::NotLinked));
    assert!(matches!(cluster::SpawnRefusal::Limited, cluster::SpawnRefusal::Busy));
}

#[test]
fn earlier_variants_with_fields_build_their_successors() {
    let bad_name = "".parse::<NodeName>().unwrap_err();
    let not_sent = cluster::SpawnError::NotSent(SendError::BadName);
    let silence = cluster::DownCause::Disconnected(cluster::DisconnectReason::Silence);

    assert_eq!(AckError::NotSent(SendError::Busy), AckError::NotDelivered(SendError::Busy));
    assert_eq!(CallError::NotSent(SendError::Busy), CallError::NotDelivered(SendError::Busy));
    assert_eq!(ControlError::Refused(Refused::NotFound), ControlError::Child(Refused::NotFound));
    assert_eq!(Shutdown::After(PATIENCE), Shutdown::Timeout(PATIENCE));
    assert_eq!(cluster::DownCause::LinkEnd(cluster::LinkEnd::Silence), silence);
    assert_eq!(cluster::SpawnError::BadName(bad_name.clone()), not_sent);
    assert_eq!(cluster::SpawnError::from(bad_name), not_sent);
}

#[tokio::test]
async fn a_supervisor_carries_out_the_earlier_orders() {
    let runtime = Runtime::new();
    let supervisor = runtime.start::<Supervisor>(SupervisorSpec::new(Strategy::OneForOne)).await.unwrap();
    let order = async |order| runtime.call_timeout(&supervisor, order, PATIENCE).await.unwrap();
    let id = || "child".to_owned();

    assert!(matches!(order(Order::Start(LocalOnly(idle("child")))).await, Outcome::Started(_)));
    order(Order::Start(LocalOnly(idle("other")))).await;
    assert_eq!(runtime.supervision_tree(PATIENCE).await[0].child_count(), 2);

    assert_eq!(order(Order::Terminate(id())).await, Outcome::Done);
    assert!(matches!(order(Order::Count).await, Outcome::Counts(counts) if counts.active == 1));
    let Outcome::Started(pid) = order(Order::Restart(id())).await else { panic!("the child runs again") };
    assert_eq!(order(Order::TerminatePid(pid)).await, Outcome::Done);

    assert_eq!(order(Order::Delete(id())).await, Outcome::Done);
    assert_eq!(order(Order::Delete(id())).await, Outcome::Refused(Refused::NotFound));
    assert!(matches!(order(Order::Which).await, Outcome::Children(children) if children.len() == 1));
}

#[test]
fn the_earlier_trait_converts_what_a_body_returns() {
    fn reason(returned: impl actor::process::IntoExit) -> ExitReason {
        returned.into_exit()
    }

    assert_eq!(().into_exit(), ExitReason::Normal);
    assert_eq!(reason(Err::<(), _>("failed")), ExitReason::custom("failed"));
}

/// An engine that takes one datagram and is done.
#[derive(Clone, Default)]
struct OneDatagram(Arc<Mutex<Vec<&'static str>>>);

impl net::Driven for OneDatagram {
    fn receive(&self, _: Instant, datagrams: &mut VecDeque<net::Received>, _: usize) -> usize {
        self.0.lock().unwrap().extend(datagrams.drain(..).map(|_| "datagram"));
        0
    }

    fn is_over(&self) -> bool {
        !self.0.lock().unwrap().is_empty()
    }

    fn over(&self) {
        self.0.lock().unwrap().push("over");
    }

    fn running<T>(&self, deliver: impl FnOnce() -> T) -> (T, bool) {
        (deliver(), false)
    }

    fn transmit(&self, _: Instant, _: usize, _: &mut Vec<u8>) -> Option<quinn_proto::Transmit> {
        None
    }

    fn timeout(&self) -> Option<Instant> {
        None
    }

    fn leave(&self) -> Instant {
        Instant::now()
    }

    fn queued(&self) -> usize {
        0
    }

    fn peers(&self) -> usize {
        0
    }

    fn register(&self, _: &std::task::Context<'_>) {}
    fn prepare(&self, _: Instant) {}
    fn perform(&self) {}
    fn stays_awake(&self) {}
    fn taken_over(&self) {}
    fn spins(&self) {}
    fn failed(&self, _: &std::io::Error) {}
}

#[tokio::test]
async fn the_network_loop_drives_an_engine_with_the_earlier_trait() {
    let engine = OneDatagram::default();
    let socket = net::UdpSocket::bind(loopback()).unwrap();
    let sender = std::net::UdpSocket::bind(loopback()).unwrap();
    sender.send_to(b"hello", net::Socket::local_addr(&socket).unwrap()).unwrap();

    let driver = net::driver::Driver::new(engine.clone(), socket, Duration::ZERO, Arc::new(SystemClock));
    let driver = driver.goodbye(false).guarded().unwrap().spun_for(Duration::from_micros(50)).unwrap();
    tokio::time::timeout(PATIENCE, driver).await.unwrap();

    assert_eq!(*engine.0.lock().unwrap(), ["datagram", "over"]);
}
