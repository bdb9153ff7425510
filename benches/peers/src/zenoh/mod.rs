//! zenoh: two peers with one link, over QUIC or over TLS, with mutual authentication.
//!
//! zenoh has keys and callbacks, not processes and mailboxes, so the workload is a translation. It follows zenoh's own benchmarks:
//! publishers are declared once and block under congestion, payloads are shared and not copied, and the work is done in
//! callbacks. Trials of latency use `express`, those of rates batch. There is no scouting and no shared memory.
//!
//! | File | Its one job |
//! |---|---|
//! | `tuning` | chooses the set-up for a trial |
//! | `session` | opens the session of a node |
//! | `far` | echoes, sinks and the queryable |
//! | `near` | clients, callers and flooding senders |

mod far;
mod near;
mod session;
mod tuning;

use crate::clients::Clients;
use crate::far_process::{FarProcess, Response};
use crate::layout::Layout;
use crate::network::Network;
use crate::process;
use crate::trial::{Outcome, Probe, Trial};
use crate::workload::{BULK_BYTES, Failure, Features, PAYLOAD_BYTES};

use self::far::Far;
use self::near::Near;
pub(crate) use self::session::Link;
use self::session::Settings;
use self::tuning::Tuning;

/// Its queries stand for typed calls.
pub(crate) const FEATURES: Features = Features { bulk: true, calls: true, ..Features::MESSAGES };
/// zenoh starts threads of its own, so it has no layout with one worker.
pub(crate) const LAYOUTS: &[Layout] =
    &[Layout::TwoProcesses, Layout::TwoProcessesMtu1500, Layout::TwoProcessesShaped];

/// Runs the trial over `link`.
pub(crate) fn run(trial: &Trial, link: Link) -> Result<Outcome, Failure> {
    let tuning = Tuning::of(trial, link);
    if tuning.one_thread {
        receive_and_send_on_one_thread();
    }

    let network = Network::enter(trial.layout)?;
    let settings = Settings::new(link, network.far, tuning)?;
    let far = FarProcess::fork(|| {
        network.move_to_far_end()?;
        let mut far = Far::new(settings.listen()?, tuning);
        Ok(move |request| {
            far.respond(request).unwrap_or_else(|failure| Response::Failed(failure.to_string()))
        })
    })?;
    process::end_with_stdin();
    let mut near = Near::connect(&settings, far, tuning.class)?;

    let clients = Clients::new(trial.probe.in_flight());
    match trial.probe {
        Probe::RoundTrip => near.start_clients(&clients).and_then(|()| clients.latency(trial, "rtt")),
        Probe::Saturation(_) => {
            near.start_clients(&clients).and_then(|()| clients.rate(trial, "saturation_rt_per_s"))
        }
        Probe::Call => near.start_callers(&clients).and_then(|()| clients.latency(trial, "call")),
        Probe::Calls => near.start_callers(&clients).and_then(|()| clients.rate(trial, "calls_per_s")),
        Probe::Flood => Ok([("flood_msgs_per_s".into(), near.flood(trial, PAYLOAD_BYTES)?)].into()),
        Probe::Bulk => Ok([("bulk_mib_per_s".into(), near.flood(trial, BULK_BYTES)?)].into()),
        Probe::Busy(body) => near.busy(trial, body),
        Probe::Loss | Probe::Spawn | Probe::Handshake => {
            Err(Failure::system("choose a workload", "zenoh does not support it"))
        }
    }
}

/// Makes zenoh faster in most trials. With two threads, its link over TLS also breaks under round trips: both use one
/// TLS stream without a common lock.
fn receive_and_send_on_one_thread() {
    // SAFETY: the trial has no other thread yet, which `FarProcess::fork` checks right afterwards.
    unsafe { std::env::set_var("ZENOH_RUNTIME", "(rx: (handover: tx))") };
}

/// Turns an error of zenoh into a failure of `action`.
fn failed(action: &'static str) -> impl Fn(::zenoh::Error) -> Failure {
    move |error| Failure::system(action, error)
}
