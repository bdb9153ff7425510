//! Compares the wall clock of a node with those of other hosts. Timers, deadlines and retention all follow the clock of a shard's owner.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use regatta::Pid;

use super::peer_server::{self, Question, Reply};
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::placement::{clocks_group, mix};
use crate::time::sleep;

/// How this node's clock differs from that of another host.
struct Offset {
    peer_server: Pid,
    /// A lower bound, which the delay of the answer cannot raise.
    size: Duration,
    is_ahead: bool,
}

pub(crate) async fn watch(host: Arc<Host>) {
    loop {
        sleep(&host.runtime, LOOK_EVERY).await;
        let offset = median_offset(&host).await;
        host.health.figures.clock_offset_s.set(offset.as_ref().map_or(0, Offset::seconds));

        let text = offset.filter(|offset| offset.size >= REPORTED_FROM).and_then(|offset| {
            Some(format!(
                "the clock of this node is {} s {} that of node `{}`, so timers and deadlines are off; synchronise the clocks",
                offset.seconds(),
                if offset.is_ahead { "ahead of" } else { "behind" },
                host.runtime.node_of(offset.peer_server)?
            ))
        });
        host.health.findings.set(Concern::Clock, text);
    }
}

/// The lower median, so that of three hosts only the one with the wrong clock reports.
async fn median_offset(host: &Host) -> Option<Offset> {
    let here = host.runtime.incarnation();
    let others_with = |kind| {
        let mut others = host.runtime.group_members(clocks_group(kind));
        others.retain(|other| other.incarnation() != here);
        (!others.is_empty()).then_some((kind, others))
    };

    // The first of the siblings that has other hosts asks for all. A kind without a store has no siblings.
    let first =
        host.siblings.hosts().iter().map(|sibling| sibling.kind).chain([host.kind]).find_map(others_with);
    let (_, mut others) = first.filter(|(kind, _)| *kind == host.kind)?;
    others.sort_by_key(|other| mix(other.incarnation().raw() ^ here.raw()));

    let offsets =
        join_all(others.into_iter().take(OTHERS_MAX).map(|other| Offset::measure(host, other))).await;
    let mut offsets = Vec::from_iter(offsets.into_iter().flatten());
    offsets.sort_by_key(|offset| offset.size);
    offsets.truncate(offsets.len().div_ceil(2));
    offsets.pop()
}

impl Offset {
    async fn measure(host: &Host, peer_server: Pid) -> Option<Self> {
        let asked_us = host.now_us();
        let Reply::Time { unix_us } = peer_server::ask(host, peer_server, Question::Time).await? else {
            return None;
        };

        // With equal clocks, the other host's time lies between the question and the answer.
        let ahead_us = asked_us.saturating_sub(unix_us);
        let behind_us = unix_us.saturating_sub(host.now_us());
        Some(Self {
            peer_server,
            size: Duration::from_micros(ahead_us.max(behind_us)),
            is_ahead: ahead_us > behind_us,
        })
    }

    fn seconds(&self) -> u64 {
        self.size.as_secs_f64().round() as u64
    }
}

/// A clock can jump at any time, as when a virtual machine resumes.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Enough to outvote two wrong clocks.
const OTHERS_MAX: usize = 4;
/// NTP keeps clocks within milliseconds, and the smearing of a leap second within a second.
const REPORTED_FROM: Duration = Duration::from_secs(2);
