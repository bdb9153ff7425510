//! Runs that the page has started. Each is `regatta run --live` in another OS process.
//!
//! | File | Its one job |
//! |---|---|
//! | `control` | starts, stops and shrinks a run, and records what it writes |
//! | `explore` | the same for an exploration, `regatta explore --live` |
//! | `job` | the OS process |
//! | `pace` | the speed of a simulation |
//! | `recording` | the frames so far, within a bound |
//! | `events` | what has changed between two frames, in words |

mod control;
mod events;
mod explore;
mod job;
mod pace;
mod recording;

pub(crate) use control::{Record, Run, RunRequest, timelines};
pub(crate) use events::some_of;
pub(crate) use explore::{ExploreRequest, Explored, Explorer};
pub(crate) use pace::Speed;
pub(crate) use recording::Moment;
