//! Reading from the store on any node or client: `feed` has the events, and `scan` the states. Both ask through `client`.

mod client;
mod feed;
mod scan;

pub use feed::{Feed, FeedEvent, Start};
pub use scan::ScanPage;
