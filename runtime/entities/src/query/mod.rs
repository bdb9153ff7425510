//! Reading from the store on any node or client: `feed` has the events, and `scan` the states. Both ask through `client`.
//! `tables` reads those of a projection, straight from the store. `wait` reads one state until it meets a condition.

mod client;
mod feed;
mod scan;
mod tables;
mod wait;

pub use feed::{Feed, FeedEvent, Start};
pub use scan::ScanPage;
pub use tables::{Tables, TablesStatus};
