//! Earlier names of types, constants and modules. Each module here is re-exported by the one that had them.
//!
//! A type alias makes the compiler name the successor. An enum whose variants are unchanged is re-exported
//! instead, without that warning, because `use Enum::*` does not work through an alias.

/// Declares `$old` as an alias of the type at a path of this crate.
macro_rules! types {
    ($($old:ident $(<$parameter:tt>)? = $($new:ident)::+;)*) => {$(
        #[doc(hidden)]
        #[deprecated = concat!("use `regatta", $("::", stringify!($new),)+ "`")]
        pub type $old $(<$parameter>)? = crate$(::$new)+ $(<$parameter>)?;
    )*};
}

/// Declares `$old` as a constant with the value at a path of this crate.
macro_rules! constants {
    ($($old:ident: $type:ty = $($new:ident)::+;)*) => {$(
        #[doc(hidden)]
        #[deprecated = concat!("use `regatta", $("::", stringify!($new),)+ "`")]
        pub const $old: $type = crate$(::$new)+;
    )*};
}

/// Re-exports the enum at a path of this crate as `$old`.
macro_rules! enums {
    ($($old:ident = $($new:ident)::+;)*) => {$(
        #[doc(hidden)]
        #[deprecated = concat!("use `regatta", $("::", stringify!($new),)+ "`")]
        pub use crate$(::$new)+ as $old;
    )*};
}

pub(crate) mod actor {
    pub use super::{actor_groups::*, actor_info::*, actor_process::*, actor_remote::*};

    types! {
        Blocking<T> = actor::BlockingTask;
        Mark = actor::ReceiveMarker;
    }
}

pub(crate) mod actor_context {
    constants! { RECEIVES_PER_TURN: u16 = actor::context::RECEIVE_BUDGET; }
}

pub(crate) mod actor_groups {
    types! { GroupSent = actor::GroupSendReport; }
    enums! { JoinError = actor::JoinGroupError; }
}

pub(crate) mod actor_info {
    enums! { Status = actor::ProcessStatus; }
}

pub(crate) mod actor_process {
    use crate::ExitReason;
    use crate::actor::IntoExitReason;

    #[doc(hidden)]
    #[deprecated = "use `regatta::actor::IntoExitReason`"]
    pub trait IntoExit: IntoExitReason + Sized {
        fn into_exit(self) -> ExitReason {
            self.into_exit_reason()
        }
    }

    #[expect(deprecated, reason = "it is the alias itself")]
    impl<T: IntoExitReason> IntoExit for T {}
}

pub(crate) mod actor_remote {
    types! { Acked<'a> = actor::AckFuture; }
    enums! { Way = actor::DeliveryMode; }
}

pub(crate) mod actor_runtime {
    types! { SpawnOptions = actor::SpawnOptions; }
}

pub(crate) mod cluster {
    pub use super::{cluster_error::*, cluster_events::*, cluster_node::*};

    #[doc(hidden)]
    #[deprecated = "no operation returns it: see the variants of `SpawnError` and `AttachError`"]
    pub type CallError = regatta_proto::host::CallError;

    #[doc(hidden)]
    pub mod certificate {
        types! { PeerCertificate = cluster::PeerCertificate; }
        enums! { CertificateError = cluster::CertificateError; }
        constants! { TRUST_DOMAIN: &str = cluster::TRUST_DOMAIN; }
    }

    #[doc(hidden)]
    pub mod identity {
        types! { Identity = Identity; }
        enums! { IdentityError = cluster::IdentityError; }

        #[cfg(feature = "generate")]
        types! {
            ClusterCa = ClusterCa;
            IssueOptions = cluster::IssueOptions;
        }
        #[cfg(feature = "generate")]
        constants! {
            BACKDATE: std::time::Duration = cluster::BACKDATE;
            CA_VALID_FOR: std::time::Duration = cluster::CA_VALID_FOR;
            DEFAULT_CLUSTER: &str = cluster::DEFAULT_CLUSTER;
            NODE_VALID_FOR: std::time::Duration = cluster::NODE_VALID_FOR;
            SHARED_VALID_FOR: std::time::Duration = cluster::SHARED_VALID_FOR;
        }
    }

    #[doc(hidden)]
    pub mod quic {
        use crate::{Identity, NodeName};

        #[deprecated = "use `regatta::cluster::endpoint_config`"]
        pub fn endpoint_config(
            identity: &Identity,
            name: &NodeName,
            seed: Option<[u8; 32]>,
        ) -> quinn_proto::EndpointConfig {
            crate::cluster::endpoint_config(identity, name, seed)
        }
    }

    #[doc(hidden)]
    pub mod tls {
        types! { TlsConfigs = cluster::TlsConfigs; }
        enums! { TlsError = cluster::TlsError; }
        constants! { ALPN: &[u8] = cluster::ALPN; }
    }
}

pub(crate) mod cluster_error {
    types! {
        AttachError = attach::AttachError;
        NodeAckError = actor::AckError;
        NodeSendError = SendError;
    }
}

pub(crate) mod cluster_events {
    types! { Testimony = cluster::ProbeResult; }
    enums! { LinkEnd = cluster::DisconnectReason; }
}

pub(crate) mod cluster_node {
    types! {
        LinkInfo = cluster::ConnectionInfo;
        Standing = cluster::MemberStatus;
    }
}

pub(crate) mod net {
    #[expect(deprecated, reason = "it is the alias itself")]
    pub use crate::compat::driver::Driven;
}

pub(crate) mod server {
    enums! { ServerPlace = server::ServerAddress; }
}

pub(crate) mod supervisor {
    types! {
        Branch = supervisor::SupervisorTree;
        ControlError = supervisor::SupervisorError;
        Counts = supervisor::ChildCounts;
        Order = supervisor::SupervisorRequest;
        Outcome = supervisor::SupervisorReply;
        Refused = supervisor::ChildError;
        Twig = supervisor::TreeChild;
    }
}
