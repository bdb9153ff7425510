//! A valid member breaks the rules, and the cluster is not harmed.

mod allocator;
mod cluster;
mod dialer;
mod frames;
mod gossip;
mod handshakes;
mod matrix;
mod memory;
mod names;
mod random;
mod replies;
mod requests;
