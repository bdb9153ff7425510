//! Runs real programs in a tiny world.
//!
//! | File | Its one job |
//! |---|---|
//! | `rig` | that world |
//! | `probe` | compares the answers to many calls with those of Linux |
//! | `network` | sockets between machines, and descriptors under faults |
//! | `disks` | power cuts, failing disks and mounts |
//! | `host` | what must not show of the host, and what a machine lacks |
//! | `tracer` | time, replay, faults and limits |
//! | `outside` | `SIGKILL` from outside the run |

mod disks;
mod host;
mod network;
mod outside;
mod probe;
mod rig;
mod tracer;
