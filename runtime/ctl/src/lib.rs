//! The verbs `secret`, `ca` and `acl`, which the commands `regatta-ctl` and `regatta` share. Each writes to the outputs that
//! it is given, and returns an exit code.
//!
//! The command is for users. This library is internal, and any release may change its API.
//!
//! `regatta-ctl` goes into production images. So this crate must not depend on the harness, which replaces functions of the
//! C library in every program that contains it.

mod acl;
mod audit;
mod ca;
mod secret;

pub use acl::AclArgs;
pub use ca::CaArgs;
pub use secret::SecretArgs;
