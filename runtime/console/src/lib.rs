//! The commands of `regatta attach`, and the verbs `node`, `attach` and `top`. `docs/ATTACH.md` is their manual.
//!
//! This crate is internal, and any release may change its API.
//!
//! A [`Console`] carries out a [`Command`] with the requests of [`regatta::attach`], and returns a [`Response`].
//!
//! ```
//! use regatta::{ClusterNode, Identity, Runtime};
//! use regatta_console::{Command, Console};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let identity = Identity::generate()?;
//! let node = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &identity)?;
//!
//! let mut console = Console::new(node.attach(), "london");
//! let response = console.run(&Command::parse("nodes")?).await;
//! assert!(response.to_string().contains("london"));
//! # Ok(())
//! # }
//! ```

// | File or folder | Its one job |
// |---|---|
// | `verb` | the command lines of the three verbs |
// | `arguments` | what the command lines of all verbs and the prompt share |
// | `output` | the standard streams, for the verbs of other crates |
// | `program` | whether messages say `regatta` or `regatta-ctl` |
// | `node` | a node from a file, with built-in behaviours |
// | `top` | the full-screen view (feature `top`) |
// | `connect`, `line_reader` | finds a node and connects to its cluster; reads lines, with history and completion |
// | `command`, `trace` | the commands |
// | `inquiry` | the requests of one command: their costs and failures |
// | `response`, `table`, `payload` | results as text and as JSON |

pub mod arguments;
mod command;
mod connect;
mod inquiry;
mod json;
mod line_reader;
mod node;
pub mod output;
mod own_cluster;
mod payload;
pub mod program;
mod response;
mod table;
#[cfg(feature = "top")]
pub mod top;
mod trace;
pub mod verb;

pub use command::{Command, Console};
pub use connect::{Destination, issuer_of};
#[doc(hidden)]
pub use json::as_json as cbor_as_json;
pub use line_reader::LineReader;
pub use node::load_acl;
pub use own_cluster::OwnCluster;
pub use response::{Cost, Failure, Response};
pub use table::{Table, Value};
