//! What a peer may do: the role in its certificate is the ceiling, and the node's ACL the grant.
//!
//! An [`Acl`] grants [`Verb`]s to [`Principal`]s. A [`Request`] without its right ends as a [`Denial`].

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
