//! Runs real programs in a tiny world.
//!
//! | File | Its one job |
//! |---|---|
//! | `rig` | that world |
//! | `probe` | compares the answers to many calls with those of Linux |
//! | `network` | sockets between machines, and descriptors under faults |
//! | `disks` | power cuts, failing disks and mounts |
//! | `tracer` | time, replay, faults and limits |
//! | `outside` | `SIGKILL` from outside the run |

mod disks;
mod network;
mod outside;
mod probe;
mod rig;
mod tracer;
