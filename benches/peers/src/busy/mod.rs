//! Latency under load: small round trips beside a flood on the same connection.
//!
//! The small requests are an open load. Each is due at a given time, whatever became of the earlier ones, and its round trip
//! counts from then. A closed load would send nothing during a stall, and show it as one slow sample.
//!
//! | File | Its one job |
//! |---|---|
//! | `requests` | paces the small requests, and notes when each is sent and answered |
//! | `batches` | holds a paced flood to its rate |
//! | `timeline` | turns those times into figures |
//! | `rate` | measures the rate of the flood |
//! | `processes` | the trial on a system with processes |

mod batches;
mod processes;
mod rate;
mod requests;
mod timeline;

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::far_process::Counts;
use crate::process;
use crate::trial::{Outcome, Trial};
use crate::workload::{BULK_BYTES, Failure};

pub(crate) use self::batches::Batches;
pub(crate) use self::processes::run;
pub(crate) use self::requests::Requests;
pub(crate) use self::timeline::Timeline;

/// How long after the last request was due the trial waits for replies. The flood goes on during that time.
pub(crate) const PATIENCE: Duration = Duration::from_secs(1);

/// Messages of a paced flood in each millisecond. That is 62.5 MiB/s, about what rusm-cluster can carry on two slow cores.
const PACED_BATCH: u64 = 64;

/// The flood's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Body {
    /// 1 KiB.
    Kib,
    /// 1 MiB.
    Mib,
    /// 1 KiB, at the same rate on every system.
    PacedKib,
}

impl Body {
    /// The size in bytes.
    pub(crate) const fn bytes(self) -> usize {
        match self {
            Self::Kib | Self::PacedKib => 1 << 10,
            Self::Mib => BULK_BYTES,
        }
    }

    /// How many are sent with each small request. `None` if only backpressure limits them.
    pub(crate) fn batch(self) -> Option<u64> {
        (self == Self::PacedKib).then_some(PACED_BATCH)
    }

    /// How the names of the figures beside such a flood begin.
    const fn name(self) -> &'static str {
        match self {
            Self::Kib => "beside_1kib",
            Self::Mib => "beside_1mib",
            Self::PacedKib => "beside_paced",
        }
    }
}

/// Measures beside a flood that has just begun. A thread calls `send` with the number of each request when it is due. `counts`
/// asks the flood's sink.
pub(crate) fn measure(
    trial: &Trial,
    body: Body,
    requests: &Arc<Requests>,
    batches: Batches,
    mut send: impl FnMut(usize) + Send + 'static,
    counts: impl FnMut() -> Result<Counts, Failure>,
) -> Result<Outcome, Failure> {
    let paced = requests.clone();
    // The thread is never joined: `send` may block for longer than the trial waits.
    thread::Builder::new().name("pacer".into()).spawn(move || {
        paced.pace(|number| {
            batches.release();
            send(number);
        });
        while batches.release() {
            thread::sleep(timeline::PERIOD);
        }
    })?;

    let cpu = process::nodes_cpu();
    let begin = Instant::now();
    let flood_per_s = rate::per_second(trial.warm_up + trial.window, counts)?;
    let cores = (process::nodes_cpu() - cpu).div_duration_f64(begin.elapsed());
    requests.wait(PATIENCE).outcome(trial.warm_up, body, flood_per_s, cores)
}
