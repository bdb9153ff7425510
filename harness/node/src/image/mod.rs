//! Container images: where they come from, and what a node makes of one. [`regatta_os::container`] mounts the result.
//!
//! An image is named by its *digest*, the SHA-256 of its configuration. That configuration lists the SHA-256 of each layer, which
//! the unpacking checks. So a digest stands for the same files on every machine.
//!
//! | File | Job |
//! |---|---|
//! | `find` | finds the image of a name: in an archive, in an engine, or in the cache |
//! | `archive` | reads what `docker save` has written |
//! | `layers` | unpacks layers into one folder |
//! | `store` | the cache of unpacked images |
//! | `settings` | what an image says about its program |
//! | `users` | finds a user among those of an image |
//! | `nodes` | joins the images with a scenario |
//!
//! # The design
//!
//! An image changes only what a machine mounts, and what its commands start with. No engine takes part in a run, so the
//! tracer, the faults and the life cycle are those of any program.
//!
//! ```text
//!  compose.yaml ── Compose ──► init ──► scenario file ─┐
//!                                                      ├──► root of a machine:  tmpfs     new at each start
//!  engine or archive ── check, unpack ──► cache ───────┘                        base      /etc/hosts, places for mounts
//!                                                                               image     read-only, shared by all runs
//! ```
//!
//! - **Other tools do their own jobs.** Compose resolves its files, and an engine builds, pulls and saves. `init`
//!   translates once, into an ordinary scenario, so a run never reads a Compose file.
//! - **A digest stands for the files.** It is the hash of the image's configuration, which lists the hashes of the layers.
//!   The unpacking checks them, follows links only within the image, and names the entry of the cache last. A run records
//!   the digests.
//! - **Only volumes outlive a start.** They lie in the data folder, where the model of the disk already decides what a
//!   power cut leaves.
//! - **Users are records of the tracer.** A user namespace without privileges has one id. So the cache keeps the owners of
//!   an image's files in a table, and the tracer answers the calls on users, groups and owners. Permissions are not
//!   enforced between those users. `namespace` has no tracer, and therefore one user for each node.

mod archive;
mod error;
mod find;
mod layers;
mod nodes;
mod settings;
mod store;
#[cfg(test)]
mod tests;
mod users;

pub use error::ImageError;
pub use find::Images;
pub(crate) use nodes::Defaults;
#[cfg(target_os = "linux")]
pub(crate) use nodes::NodeImage;
pub use nodes::{NodeImages, Unusable};
pub use settings::{HealthCheck, Settings};
pub use store::Image;
