//! The command `trace`.
//!
//! | File | Its one job |
//! |---|---|
//! | `record` | starts the trace on the nodes, and reads it until it stops |
//! | `sequence` | joins the events of all nodes into messages |
//! | `diagram` | draws them, as text and as SVG |

mod diagram;
mod record;
mod sequence;

pub(crate) use record::Trace;
