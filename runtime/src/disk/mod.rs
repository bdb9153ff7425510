//! Files that survive a restart (feature `disk`).
//!
//! A [`DataFolder`] holds files by name. It offers the two ways in which services keep state: a log, to which a
//! [`DataFile`] appends, and a snapshot, which [`DataFolder::replace`] swaps at once.
//!
//! ```
//! use regatta::disk::DataFolder;
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> std::io::Result<()> {
//! # let path = tempfile::tempdir()?;
//! let folder = DataFolder::open(&path)?;
//!
//! let log = folder.file("orders.log").await?;
//! log.append("two tickets\n").await?;
//! log.sync().await?;
//! // Only now may the customer be told.
//!
//! assert_eq!(folder.read("orders.log").await?.as_deref(), Some(&b"two tickets\n"[..]));
//! # Ok(()) }
//! ```
//!
//! # What a crash leaves
//! - Creating, replacing and removing a file are atomic, and durable when they return.
//! - Appends and truncations are durable once a [`sync`](DataFile::sync) that started after them has returned. Until
//!   then a crash may keep, lose or tear each of them, and leave zeros in place of lost bytes. A [`Journal`] takes care
//!   of that: it removes a torn last append, and refuses to open if confirmed records are damaged.
//!
//! In a scenario, open the folder at `Setup::data_path` of the harness. In the world `sim`, the fault `power-cut` then does
//! all of the above, as the seed chooses.
//!
//! # Cancel safety
//! An operation whose future is dropped, as when its process is killed, may still take effect. It does so before any
//! later operation on that file through the same `DataFolder` or a clone of it.

mod folder;
mod journal;
mod lock;
mod mark;
mod mark_file;
mod records;
mod tear;
#[cfg(test)]
mod tests;

pub use folder::{DataFile, DataFolder};
pub use journal::Journal;
