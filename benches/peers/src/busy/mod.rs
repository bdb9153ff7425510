//! Latency under load: small round trips beside a flood on the same connection.
//!
//! The small requests are an open load. Each is due at a given time, whatever became of the earlier ones, and its round trip
//! counts from then. A closed load would send nothing during a stall, and show it as one slow sample.
//!
//! | File | Its one job |
//! |---|---|
//! | `requests` | paces the small requests, and notes when each is sent and answered |
//! | `timeline` | turns those times into figures |
//! | `rate` | measures the rate of the flood |
//! | `processes` | the trial on a system with processes |

mod processes;
mod rate;
mod requests;
mod timeline;

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::far_process::Counts;
use crate::trial::{Outcome, Trial};
use crate::workload::{BULK_BYTES, Failure};

pub(crate) use self::processes::run;
pub(crate) use self::requests::Requests;
pub(crate) use self::timeline::Timeline;

/// How long after the last request was due the trial waits for replies. The flood goes on during that time.
pub(crate) const PATIENCE: Duration = Duration::from_secs(1);

/// The size of the flood's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Body {
    /// 1 KiB.
    Kib,
    /// 1 MiB.
    Mib,
}

impl Body {
    /// The size in bytes.
    pub(crate) const fn bytes(self) -> usize {
        match self {
            Self::Kib => 1 << 10,
            Self::Mib => BULK_BYTES,
        }
    }

    /// How the names of the figures beside such a flood begin.
    const fn name(self) -> &'static str {
        match self {
            Self::Kib => "beside_1kib",
            Self::Mib => "beside_1mib",
        }
    }
}

/// Measures beside a flood that has just begun. A thread calls `send` with the number of each request when it is due. `counts`
/// asks the flood's sink.
pub(crate) fn measure(
    trial: &Trial,
    body: Body,
    requests: &Arc<Requests>,
    send: impl FnMut(usize) + Send + 'static,
    counts: impl FnMut() -> Result<Counts, Failure>,
) -> Result<Outcome, Failure> {
    let paced = requests.clone();
    // The thread is never joined: `send` may block for longer than the trial waits.
    thread::Builder::new().name("pacer".into()).spawn(move || paced.pace(send))?;

    let flood_per_s = rate::per_second(trial.warm_up + trial.window, counts)?;
    requests.wait(PATIENCE).outcome(trial.warm_up, body, flood_per_s)
}
