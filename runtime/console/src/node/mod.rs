//! A node from a file.
//!
//! | File | Its one job |
//! |---|---|
//! | `file` | reads and checks the file |
//! | `start` | starts the node that it describes |
//! | `log` | writes its log without blocking it |
//! | `seeds` | finds other nodes by address or by name |
//! | `built_in` | the behaviours of its processes |

mod built_in;
mod file;
mod log;
mod seeds;
mod start;

pub(crate) use file::NodeFile;
pub use file::load_acl;
pub(crate) use log::Log;
