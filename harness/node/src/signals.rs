//! The signals that a scenario names.

use regatta_scenario::model::StopSignal;
use rustix::process::Signal;

pub(crate) const fn signal_of(signal: StopSignal) -> Signal {
    match signal {
        StopSignal::Terminate => Signal::TERM,
        StopSignal::Interrupt => Signal::INT,
        StopSignal::Quit => Signal::QUIT,
        StopSignal::HangUp => Signal::HUP,
        StopSignal::User1 => Signal::USR1,
        StopSignal::User2 => Signal::USR2,
        StopSignal::Window => Signal::WINCH,
    }
}
