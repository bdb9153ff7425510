//! The settings of a node, from a file and from the environment. `regatta node` and other programs share this reader.
//!
//! | File | Its one job |
//! |---|---|
//! | `values` | [`NodeSettings`]: what is set, and where it is read from |
//! | `key` | the keys, and their variables |
//! | `read` | how each key is read from a file and from a variable |
//! | `start` | starts the node that the settings describe |
//! | `host` | the name and the addresses of this host |
//! | `seeds` | other nodes, by address, host name or local name |
//! | `error` | why settings cannot be read, or their node cannot start |

mod error;
mod host;
mod key;
mod read;
mod seeds;
mod start;
mod values;
mod variables;

pub use error::{SettingsError, StartNodeError};
pub use values::NodeSettings;
