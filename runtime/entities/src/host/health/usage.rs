//! The hot and the slow keys of a host.
//!
//! Each entity counts for itself, in windows of 5 s. It takes the host's lock only if it is among the first of its window.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::attach::KeyUsage;

use crate::host::terms::job::ActiveEntity;

/// What one entity has done in a window.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Usage {
    window: u32,
    calls: u32,
    longest_us: u32,
}

pub(crate) struct Busiest {
    start: Instant,
    /// The least values that are listed in the current window.
    least: [AtomicU32; 2],
    window: AtomicU32,
    /// For the previous and the current window: the keys with the most calls, and those with the longest handlers.
    windows: Mutex<[[Vec<Listed>; 2]; 2]>,
}

#[derive(Clone)]
struct Listed {
    key: Arc<str>,
    entity: Weak<ActiveEntity>,
    usage: Usage,
}

impl Usage {
    const fn values(self) -> [u32; 2] {
        [self.calls, self.longest_us]
    }
}

impl Busiest {
    pub(crate) fn new(start: Instant) -> Self {
        Self { start, least: Default::default(), window: 0.into(), windows: Mutex::default() }
    }

    /// Counts a job that was handled from `begun` to `now`.
    pub(crate) fn note(&self, entity: &Arc<ActiveEntity>, usage: &mut Usage, begun: Instant, now: Instant) {
        let window = self.turn(now);
        if usage.window != window {
            *usage = Usage { window, ..Usage::default() };
        }
        usage.calls = usage.calls.saturating_add(1);
        usage.longest_us = usage.longest_us.max((now - begun).as_micros().try_into().unwrap_or(u32::MAX));

        for (order, value) in usage.values().into_iter().enumerate() {
            if value > self.least[order].load(Relaxed) {
                self.list(order, entity, *usage);
            }
        }
    }

    pub(crate) fn report(&self, kind: &str, now: Instant) -> Vec<KeyUsage> {
        let begun = self.start + WINDOW * self.turn(now).saturating_sub(1);
        let windows = self.windows.lock().clone();

        let mut rows: Vec<KeyUsage> = Vec::new();
        for lists in windows {
            let mut listed = lists.concat();
            // Of a key in both lists, the later entry has more calls.
            listed.sort_by(|one, other| (&one.key, other.usage.calls).cmp(&(&other.key, one.usage.calls)));
            listed.dedup_by(|one, other| one.key == other.key);

            for Listed { key, entity, usage } in listed {
                let row = row_of(&mut rows, kind, &key);
                row.calls += u64::from(usage.calls);
                row.window_ns = now.saturating_duration_since(begun).as_nanos() as u64;
                row.longest_ns = row.longest_ns.max(1_000 * u64::from(usage.longest_us));
                row.queue = entity.upgrade().map_or(0, |entity| entity.jobs().into());
            }
        }
        rows
    }

    /// The number of the current window, which is begun if need be.
    fn turn(&self, now: Instant) -> u32 {
        let window = (now.saturating_duration_since(self.start).as_secs() / WINDOW.as_secs()) as u32;
        if window > self.window.load(Relaxed) {
            let [previous, current] = &mut *self.windows.lock();
            let before = self.window.fetch_max(window, Relaxed);
            if window > before {
                *previous =
                    Some(std::mem::take(current)).filter(|_| window == before + 1).unwrap_or_default();
                self.least.iter().for_each(|least| least.store(0, Relaxed));
            }
        }
        window
    }

    fn list(&self, order: usize, entity: &Arc<ActiveEntity>, usage: Usage) {
        let list = &mut self.windows.lock()[1][order];
        match list.iter_mut().find(|listed| listed.key == entity.key) {
            Some(listed) => listed.usage = usage,
            None => {
                list.push(Listed { key: entity.key.clone(), entity: Arc::downgrade(entity), usage });
            }
        }

        if list.len() > KEYS_MAX {
            list.sort_by_key(|listed| std::cmp::Reverse(listed.usage.values()[order]));
            list.truncate(KEYS_MAX);
            self.least[order].store(list[KEYS_MAX - 1].usage.values()[order], Relaxed);
        }
    }
}

/// The row of a key, which is added if there is none.
pub(crate) fn row_of<'a>(rows: &'a mut Vec<KeyUsage>, kind: &str, key: &str) -> &'a mut KeyUsage {
    let index = rows.iter().position(|row| row.key == key).unwrap_or_else(|| {
        let mut row = KeyUsage::default();
        (row.kind, row.key) = (kind.to_owned(), key.to_owned());
        rows.push(row);
        rows.len() - 1
    });
    &mut rows[index]
}

/// Longer than `top` takes from one look to the next, and short enough to show what happens now.
const WINDOW: Duration = Duration::from_secs(5);
/// In each of the two lists of a window.
pub(crate) const KEYS_MAX: usize = 10;
