//! What a peer may do: the role in its certificate is the ceiling, and the node's ACL the grant.
//!
//! An [`Acl`] grants [`Verb`]s to [`Principal`]s. A [`Request`] without its right ends as a [`Denial`].
//!
//! # Every request
//!
//! This table lists every request that a peer can send, and how a node with an ACL treats it. The last column is for an
//! operator who has been granted every right.
//!
//! | Requests | Right | Member without the grant | Member with it | Operator |
//! |---|---|---|---|---|
//! | `message`, `call`, `cast` | `send` | denied | allowed | denied |
//! | `link` | `link` | denied | allowed | denied |
//! | `monitor` | `monitor` | denied | allowed | denied |
//! | `exit` | `exit` | denied | allowed | denied |
//! | `spawn` | `spawn` | denied | allowed | denied |
//! | `names`, `ballots` | `register` | denied | allowed | denied |
//! | `list`, `status`, `inspect`, `peers`, `entries`, `tree` | `attach:observe` | denied | allowed | allowed |
//! | `trace`, `trace-read` | `attach:trace` | denied | denied | allowed |
//! | `payloads` | `attach:payload` | denied | denied | allowed |
//! | `operate` | `attach:operate` | denied | denied | allowed |
//! | `trace-mark` | none: it has an effect only with the random id of a running trace | allowed | allowed | allowed |
//! | `reply`, `down`, `link-exit`, `unlink`, `unlink-ack`, `demonitor`, `spawn-reply`, `ack-request`, `ack` | none: they answer or end something between the two nodes | allowed | allowed | allowed |
//! | `hello`, `renewal`, `heartbeat`, `names-request` | none: they keep the connection running | allowed | allowed | allowed |
//! | `members`, `connections`, `votes` | none, but only members are heard | allowed | allowed | ignored |
//! | `unknown` | none: optional frames of later versions | ignored | ignored | ignored |
//!
//! A peer whose certificate is missing or invalid never gets that far. Its handshake fails with one of these QUIC error
//! codes, and the node reads no request from it:
//!
//! | Certificate | Error | Reason in the audit log |
//! |---|---|---|
//! | none | 0x174 | `no_cert` |
//! | foreign CA | 0x130 | `unknown_ca` |
//! | expired | 0x12d | `expired` |
//! | revoked | 0x12c | `revoked` |
//! | other cluster | 0x12e | `bad_cert` |

// | File | Its one job |
// |---|---|
// | `principal` | who a peer is |
// | `verb` | the rights, and which role can have which |
// | `request` | everything that a peer can send, and the right that each needs |
// | `acl`, `parse`, `pattern` | grants and limits, their TOML form, and names with wildcards |
// | `rights` | the part of an ACL that applies to one peer |
// | `rate` | rate limits |
// | `denial` | what was refused, and why |
//
// The engine applies them in `engine/access.rs`.

mod acl;
mod denial;
mod parse;
mod pattern;
mod principal;
mod rate;
mod request;
mod rights;
#[cfg(test)]
mod tests;
mod verb;

pub use self::acl::Acl;
pub use self::denial::{Denial, DenialReason};
pub use self::parse::ParseAclError;
pub use self::principal::Principal;
pub(crate) use self::rate::Rate;
pub use self::rate::TokenBucket;
pub use self::request::Request;
pub(crate) use self::rights::Rights;
pub use self::verb::{Right, UnknownVerb, Verb};
