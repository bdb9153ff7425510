//! Runs real programs in a tiny world.
//!
//! | File | Its one job |
//! |---|---|
//! | `rig` | that world |
//! | `probe` | compares the answers to many calls with those of Linux |
//! | `network` | sockets between machines, and descriptors under faults |
//! | `tracer` | time, replay, faults and limits |

mod network;
mod probe;
mod rig;
mod tracer;
