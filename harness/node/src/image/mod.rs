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
