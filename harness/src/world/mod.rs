//! The worlds in which a scenario can run.
//!
//! The `Cluster` starts and ends nodes through a `Backend`, of which there is one for each world:
//!
//! | Backend | Nodes | Network | Time |
//! |---|---|---|---|
//! | `inproc` | a tokio runtime each, in this OS process | UDP on loopback | real |
//! | `process` | an OS process each | UDP on loopback | real |
//! | `namespace` | namespaces of Linux each | a switch in the harness | real |
//! | `docker` | a container each | UDP on a bridge, or on an overlay between hosts | real |
//! | `sim` | all in one thread | virtual | virtual |
//!
//! On each node, an `agent` carries out the commands of the harness. The agent and all backends but `docker` are in the
//! module `world` of the crate `regatta-node`, as are the files of the next paragraph.
//!
//! # Adding a world
//!
//! If the nodes of the new world are programs with a stdin and a stdout, implement `Launcher`, which starts such a
//! program, and `Enclosure`, which signals it. Both are in `process/launcher.rs`, and `process/local.rs` is an example.
//! For any other kind of node, implement `Backend`, which starts a node, and `NodeControl`, which acts on it. Both are
//! in `backend.rs`, and `inproc.rs` is an example.
//!
//! Then add the world's name to `World` in `regatta-scenario`, start the world in `run/single.rs`, and state in
//! `support.rs` what it cannot do. Steps, faults, conditions and reports need no change, because the same agent runs on
//! every node. The world is correct when the files in `scenarios/` pass in it with their snapshots.

mod cluster;
mod deadlock;
mod docker;
mod identities;
mod previous;
mod reach;
mod support;

pub(crate) use cluster::{Cluster, Condition, KeptNode, Standing, index_of};
pub(crate) use deadlock::unless_deadlocked;
pub use docker::DockerOptions;
pub(crate) use docker::{DockerRun, HostClock};
pub(crate) use previous::PreviousBuild;
pub(crate) use reach::Reach;
pub(crate) use support::{
    NO_SOCKETS, URL_NOT_NAMED, cannot_run_programs, lacking_faults, lacks_sockets, needs_linux,
    runs_programs, unsupported,
};
