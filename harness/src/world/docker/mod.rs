//! The world `docker`: the backend [`process`](super::process) with another way to start a node, `docker run`.
//!
//! | File | Job |
//! |---|---|
//! | `options` | hosts, base image, and whether nodes are kept |
//! | `run` | everything that one run has on the engines, from the image to the clean-up |
//! | `engine` | calls of the command `docker`, for one context |
//! | `hosts` | whether the engines are there, and in one swarm |
//! | `bundle`, `image` | the program with its libraries, as an archive and as an image |
//! | `network` | the network of a run, and its addresses |
//! | `container` | starts the container of a node, and changes it |
//! | `clock` | how far the clocks of a host are off |
//! | `owner`, `leftovers` | who has made an object, and the removal of objects |
//!
//! # Why nothing is left
//! - A node ends when its stdin does, which it does when the harness ends. The engine removes its container then.
//! - At its end, a run removes what has its label.
//! - A harness that is killed leaves its network, its volume, and containers that were frozen. The next run removes them,
//!   because another label names their owner, which is dead.

mod bundle;
mod clock;
mod container;
mod engine;
mod error;
mod hosts;
mod image;
mod leftovers;
mod network;
mod options;
mod owner;
mod run;

pub(crate) use clock::HostClock;
pub use options::DockerOptions;
pub(crate) use run::DockerRun;
