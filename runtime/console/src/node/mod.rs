//! A node without code: its settings are those of every node, and its file can list processes.
//!
//! | File | Its one job |
//! |---|---|
//! | `file` | reads and checks the file |
//! | `start` | starts the node that it describes |
//! | `log` | writes its log without blocking it |
//! | `built_in` | the behaviours of its processes |

mod built_in;
mod file;
mod log;
mod start;

pub(crate) use file::NodeFile;
pub use file::load_acl;
pub(crate) use log::Log;
