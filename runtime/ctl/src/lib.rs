//! The verbs `secret`, `ca` and `acl`. Each writes to the outputs that it is given, and returns an exit code.

mod acl;
mod audit;
mod ca;
mod secret;

pub use acl::AclArgs;
pub use ca::CaArgs;
pub use secret::SecretArgs;
