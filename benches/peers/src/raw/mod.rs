//! The transports without a cluster runtime, as upper limits for the other systems.
//!
//! They have mailboxes with names, which the workload needs, but no pids, links, monitors or checks of incoming data. This code
//! must be as fast as possible, otherwise it shows no limit.

pub(crate) mod certificates;
pub(crate) mod cipher;
pub(crate) mod names;
pub(crate) mod quinn;
pub(crate) mod udp;
