//! The parts of a node's state. They know neither the node nor its engine.
//!
//! | File | Its one job |
//! |---|---|
//! | `life`, `progress` | the stage of the node, from start to end; a value that grows, and who waits for it |
//! | `outbox`, `waiters`, `peers` | the queue to one peer; the senders that wait for room in it; the queues to all peers |
//! | `queues`, `work` | what waits for the network loop; what the engine leaves for later |
//! | `awaited` | dials, calls and confirmations that are under way |
//! | `name_table` | global names as the node sees them |
//! | `standing` | the lease of the node in its roster, and whether it serves |
//! | `factories` | the kinds of processes that peers can start |
//! | `attach` | queries and windows of attached clients |
//! | `guard`, `expiry` | the identity and the audit log; when to warn of the certificate |
//! | `loop_time` | how busy the network loop is |
//! | `concerns`, `reporters` | what is wrong with the node for now; what the program adds to that and to the metrics |

pub(super) mod attach;
pub(super) mod awaited;
pub(super) mod concerns;
pub(super) mod expiry;
pub(super) mod factories;
pub(super) mod guard;
pub(super) mod life;
pub(super) mod loop_time;
pub(super) mod name_table;
pub(super) mod outbox;
pub(super) mod peers;
pub(super) mod progress;
pub(super) mod queues;
pub(super) mod reporters;
pub(super) mod standing;
mod waiters;
pub(super) mod work;
