//! Finds the processes that keep nodes busy, by sampling from another thread which ones are being polled.
//!
//! This needs no help from a node's own threads, so it also finds a process that never yields.

use std::cmp::Reverse;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use litemap::LiteMap;
use regatta::Runtime;
use regatta::actor::{ProcessInfo, ProcessStatus};
use serde::{Deserialize, Serialize};

/// The time between two samples.
const SAMPLE_EVERY: Duration = Duration::from_micros(500);
/// Sampling ends after this many samples that found a process.
const HITS_WANTED: u32 = 200;
/// Bounds on its time. On a busy machine, a thread may wait for a processor in the middle of one poll for a good while.
const SAMPLE_FOR_MIN: Duration = Duration::from_millis(500);
const SAMPLE_FOR_MAX: Duration = Duration::from_secs(2);

/// A process that was found running.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Busy {
    /// The name of its node.
    pub node: String,
    /// Its label; without one, a name or the type of its body. Processes that share this count as one. It is empty for
    /// the tasks of tokio.
    pub process: String,
    /// What a report calls the simulated thread that ran, if it was one.
    #[serde(skip)]
    pub thread: Option<String>,
    /// The samples in which it ran.
    pub hits: u32,
    /// All samples.
    pub samples: u32,
}

impl Busy {
    /// Whether it ran in every sample, as a process does that never yields.
    pub const fn is_blocking(&self) -> bool {
        self.hits >= self.samples
    }

    /// Its share of the samples.
    pub fn per_mille(&self) -> u32 {
        1_000 * self.hits / self.samples.max(1)
    }
}

/// Samples on which node a task of tokio or a named thread is `running`, and blocks the thread for that long.
pub(super) fn sample_tasks(running: impl Fn() -> Option<(Arc<str>, Option<String>)>) -> Vec<Busy> {
    let mut hits = LiteMap::<_, u32>::new();
    for _ in 0..HITS_WANTED {
        if let Some(running) = running() {
            *hits.entry(running).or_default() += 1;
        }
        thread::sleep(SAMPLE_EVERY);
    }
    let busy = |((node, thread), hits): ((Arc<str>, _), u32)| Busy {
        node: node.to_string(),
        process: String::new(),
        thread,
        hits,
        samples: HITS_WANTED,
    };
    hits.into_iter().map(busy).collect()
}

/// Samples the processes of these nodes, and blocks the thread for that long. The busiest process comes first.
pub fn sample(nodes: &[(String, Runtime)]) -> Vec<Busy> {
    let begun = Instant::now();
    let mut hits: LiteMap<(&str, String), u32> = LiteMap::new();
    let mut samples = 0;
    let mut sample_for = if nodes.is_empty() { Duration::ZERO } else { SAMPLE_FOR_MAX };
    while begun.elapsed() < sample_for {
        for (node, runtime) in nodes {
            let processes = runtime.process_infos(0, usize::MAX);
            for running in processes.iter().filter(|process| process.status == ProcessStatus::Running) {
                *hits.entry((node, name(running))).or_default() += 1;
            }
        }
        samples += 1;
        if hits.values().sum::<u32>() >= HITS_WANTED {
            sample_for = SAMPLE_FOR_MIN;
        }
        thread::sleep(SAMPLE_EVERY);
    }

    let busy = hits.into_iter().map(|((node, process), hits)| Busy {
        node: node.to_owned(),
        process,
        thread: None,
        hits,
        samples,
    });
    let mut busy: Vec<Busy> = busy.collect();
    busy.sort_by_key(|busy| Reverse(busy.hits));
    busy
}

fn name(process: &ProcessInfo) -> String {
    let name = process.names.first().map(regatta::Name::as_str);
    process.label.as_deref().or(name).unwrap_or(process.initial_call).to_owned()
}
