//! What the harness derives from the views of all nodes, at each observation of a run.

mod changes;
mod detection;
pub mod entries;
mod names;
mod points;
mod received;
mod views;

pub use changes::record_changes;
pub use detection::DetectionMonitor;
pub use points::Points;
pub use received::Received;
pub use views::{Observer, Views, changed_views, long_calls, view_text};
