//! Authorisation around the engine, which checks the requests ([`regatta_proto::access`]).
//!
//! | File | Its one job |
//! |---|---|
//! | `acl_file` | reads an ACL from a file |
//! | `children` | the processes that peers have spawned on this node |
//! | `audit` | [`AuditLog`]: what was refused and what operators did, as JSON lines |
//! | `chain` | the file of an audit log, in which each line has the hash of the previous one |
//!
//! Apart from the audit log, refused peers cause at most 10 log lines per second, and the next line says how many were
//! left out. The metric `regatta_handshakes_refused_total` counts every refusal.

mod acl_file;
mod audit;
mod chain;
mod children;

pub use acl_file::{AclFileError, read_acl};
pub use audit::AuditLog;
pub(super) use audit::{Audited, Operation};
pub use chain::{AuditError, AuditSummary};
pub(super) use children::{Child, Children};
pub use regatta_proto::access::{Acl, DenialReason, ParseAclError, Principal, Right, UnknownVerb, Verb};
