//! What a peer without [`Feature::Denials`](crate::wire::features::Feature::Denials) is sent in place of a denial.
//!
//! Each substitute keeps the promise that matters: the request had no effect, and its target may be alive.

use crate::reason::ExitReason;
use crate::signal::{Delivery, ReplyError, Signal};
use crate::spawn::SpawnRefusal;

/// For [`Delivery::Denied`].
pub(super) const DELIVERY: Delivery = Delivery::NoProc;
/// For [`SpawnRefusal::Denied`].
pub(super) const SPAWN: SpawnRefusal = SpawnRefusal::NoFactory;
/// For [`ExitReason::Denied`]. No other reason leaves open whether the process has ended.
const REASON: ExitReason = ExitReason::NoConnection;

/// The substitute for a signal, if it is a denial.
#[inline]
pub(super) fn signal(signal: &Signal) -> Option<Signal> {
    let reply = |reference, error| Signal::Reply { reference, result: Err(error) };
    Some(match *signal {
        Signal::Reply { reference, result: Err(ReplyError::Denied) } => reply(reference, ReplyError::NoProc),
        Signal::Reply { reference, result: Err(ReplyError::Limited) } => {
            reply(reference, ReplyError::MailboxFull)
        }
        Signal::Down { reference, reason: ExitReason::Denied } => Signal::Down { reference, reason: REASON },
        Signal::LinkExit(ExitReason::Denied) => Signal::LinkExit(REASON),
        Signal::Exit(ExitReason::Denied) => Signal::Exit(REASON),
        _ => return None,
    })
}
