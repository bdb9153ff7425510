//! The keys whose handlers have blocked every worker of a node. A host refuses them for a while.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::Pid;

use crate::host::Host;

/// The keys that have blocked nodes.
#[derive(Default)]
pub(crate) struct Blockers {
    /// By the label of the key's process.
    known: Mutex<BTreeMap<String, Blocker>>,
    /// Whether this node has given up its shards, and its balancer does not know that yet.
    pub(crate) has_given_up: AtomicBool,
}

struct Blocker {
    /// The first of its processes that has blocked a node. Another one is another block, also on the same node.
    process: Pid,
    is_repeated: bool,
    reported_at: Instant,
}

impl Blockers {
    pub(crate) fn take_given_up(&self) -> bool {
        self.has_given_up.swap(false, Ordering::SeqCst)
    }

    pub(crate) fn note(&self, culprits: Vec<(String, Pid)>, now: Instant) {
        let mut known = self.known.lock();
        known.retain(|_, blocker| now < blocker.reported_at + REMEMBERED);

        for (label, process) in culprits.into_iter().filter(|(label, _)| label.len() <= LABEL_BYTES_MAX) {
            if known.len() < KEYS_MAX || known.contains_key(&label) {
                let blocker =
                    known.entry(label).or_insert(Blocker { process, is_repeated: false, reported_at: now });
                blocker.is_repeated |= blocker.process != process;
                blocker.reported_at = now;
            }
        }
    }

    /// Why a key is refused, if it is.
    pub(crate) fn refusal(host: &Host, key: &str) -> Option<String> {
        let known = host.health.blockers.known.lock();
        if known.is_empty() {
            return None;
        }
        Some(format!("{} {}", host.describe(key), known.get(&label(host.kind, key))?.reason(host.now())?))
    }

    /// A sentence about the keys that are refused, if there are any.
    pub(crate) fn concern(&self, now: Instant) -> Option<String> {
        let known = self.known.lock();
        let mut refused = known.iter().filter_map(|(label, blocker)| Some((label, blocker.reason(now)?)));
        let (first, reason) = refused.next()?;
        let others = match refused.count() {
            0 => String::new(),
            more => format!("; so are {more} more"),
        };
        Some(format!("`{}` {reason}{others}", first.escape_debug()))
    }

    /// The `KIND/KEY` of the first key that is refused.
    pub(crate) fn first_refused(&self, now: Instant) -> Option<String> {
        let known = self.known.lock();
        known.iter().find(|(_, blocker)| blocker.reason(now).is_some()).map(|(label, _)| label.clone())
    }

    pub(crate) fn forget(&self, kind: &str, key: &str) {
        self.known.lock().remove(&label(kind, key));
    }
}

impl Blocker {
    fn reason(&self, now: Instant) -> Option<&'static str> {
        let (time, reason) = if self.is_repeated {
            (REFUSED_LONG, "has blocked nodes again and again, and is refused")
        } else {
            (REFUSED_SHORT, "blocks a worker of another node, and is refused while it does")
        };
        (now < self.reported_at + time).then_some(reason)
    }
}

/// As the runtime keeps it.
fn label(kind: &str, key: &str) -> String {
    let mut label = format!("{kind}/{key}");
    label.truncate(label.floor_char_boundary(LABEL_BYTES_MAX));
    label
}

/// The runtime cuts the label of a process at this length.
const LABEL_BYTES_MAX: usize = 255;
/// Far more keys than a node has workers to block.
const KEYS_MAX: usize = 256;
/// For how long after the last report a key is refused: after its first block, and after a later one.
const REFUSED_SHORT: Duration = Duration::from_secs(5);
const REFUSED_LONG: Duration = Duration::from_secs(600);
/// Longer than the long refusal, so that a key which blocks again after it is known.
const REMEMBERED: Duration = Duration::from_secs(3_600);

#[cfg(test)]
mod tests {
    use regatta::Incarnation;

    use super::*;

    #[test]
    fn a_key_is_refused_while_it_blocks_a_node_and_for_long_after_a_second_time() {
        let blockers = Blockers::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let culprit = |serial| vec![("job/a".to_owned(), Pid::new(Incarnation::at(1, 1), serial))];
        blockers.note(culprit(1), at(0));
        blockers.note(culprit(1), at(1));
        assert!(blockers.concern(at(5)).is_some_and(|text| text.ends_with("while it does")));
        assert_eq!(blockers.concern(at(6)), None);

        blockers.note(culprit(2), at(100));
        assert_eq!(
            blockers.concern(at(699)).as_deref(),
            Some("`job/a` has blocked nodes again and again, and is refused")
        );
        assert_eq!(blockers.concern(at(700)), None);
    }
}
