//! How much a connection may have in flight.
//!
//! Two limits apply. CUBIC's window reacts to losses, so by itself it fills the queue of the path before it gives way,
//! and every message waits in that queue. A second limit therefore follows the round trip. It holds back backlogs only:
//! control messages never see it, and senders with little queued may exceed it.
//!
//! quinn-proto's BBR is no substitute for the two, because it keeps more in flight. In `scenarios/busy/matrix.toml` at
//! 10 Mbit/s, with one sender of 1 KiB and an idle round trip of 10 ms, the longest round trip was 134 ms with BBR and
//! 25 ms with this limit, at the same rate.
//!
//! | File | Job |
//! |---|---|
//! | `delay` | the limit that follows the round trip, as a pure function of acknowledgements |
//! | `probe` | whether a path that delays a small flight is narrow, or has become longer |
//! | `span` | a length of time in round trips and in seconds |
//! | `controller` | CUBIC and that limit, as quinn-proto's congestion controller |
//! | `observer` | what the controller shares with the rest of the connection |
//! | `flight` | how much the sending half may write to QUIC now |

mod controller;
mod delay;
mod flight;
mod observer;
mod probe;
mod span;

pub(crate) use self::controller::ObservedControllerFactory;
pub(crate) use self::flight::{Flight, Room};
pub(crate) use self::observer::PathObserver;
