//! Decides which losses CUBIC hears of, and when.
//!
//! CUBIC normally hears of a loss at once. If the peer then reports that the packets have arrived, CUBIC gets its earlier state
//! back (RFC 9438, section 4.9). That is not enough where such losses overlap, so after one of them, each loss waits for a
//! report. Without a report, CUBIC cuts its window as often as it would have, and at most [`PATIENCE_MAX`] later.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use quinn_proto::congestion::Controller;

use crate::wire::heartbeat::PacketRun;

/// Packets that QUIC has taken for lost at one time.
#[derive(Debug, Clone)]
pub(crate) struct Loss {
    /// Their numbers are among these.
    pub(crate) among: Range<u64>,
    /// The numbers in `among` that are not theirs, whether they arrive or not.
    pub(crate) exempt: Vec<u64>,
    pub(crate) bytes: u64,
    /// When the last of them was sent.
    pub(crate) sent: Instant,
    pub(crate) found: Instant,
}

impl Loss {
    /// Whether these runs, in ascending order, leave no packet that could be lost.
    fn is_disproved(&self, runs: &[PacketRun]) -> bool {
        let first_needed = |from: u64| (from..self.among.end).find(|number| !self.exempt.contains(number));
        let mut missing = first_needed(self.among.start);
        for run in runs {
            if missing.is_some_and(|number| (run.start..run.end).contains(&number)) {
                missing = first_needed(run.end);
            }
        }
        missing.is_none()
    }
}

/// The losses of a path that may still be forgiven, oldest first.
#[derive(Default)]
pub(crate) struct Losses {
    waiting: VecDeque<Suspect>,
    /// Those that CUBIC has heard of.
    applied: VecDeque<Suspect>,
    /// How long a loss waits for a report.
    patience: Duration,
    /// Until when the path counts as one that reorders.
    reorders_until: Option<Instant>,
    /// When QUIC last found persistent congestion.
    outage_found: Option<Instant>,
}

struct Suspect {
    loss: Loss,
    /// CUBIC without this loss.
    before: Box<dyn Controller>,
    is_forgiven: bool,
}

impl Losses {
    pub(crate) fn handle_loss(&mut self, loss: Loss, cubic: &mut Box<dyn Controller>) {
        if Some(loss.sent) <= self.outage_found {
            return;
        }

        let now = loss.found;
        if self.reorders_until < Some(now) {
            self.patience = Duration::ZERO;
        }
        self.waiting.push_back(Suspect { loss, before: cubic.clone_box(), is_forgiven: false });
        self.apply_overdue(now, cubic);
    }

    /// Notes congestion that no report can disprove. No earlier cut may be undone after that.
    pub(crate) fn handle_certain_congestion(&mut self) {
        self.applied.clear();
    }

    /// Notes persistent congestion, which answers for the loss of all earlier packets.
    ///
    /// QUIC often finds the last packets of an outage a moment later, when the window is at its minimum. CUBIC would take that
    /// for the capacity of the path and skip its slow start, so a long path would stay almost empty for many seconds.
    pub(crate) fn handle_outage(&mut self, now: Instant) {
        self.waiting.clear();
        self.outage_found = Some(now);
    }

    /// Forgives the losses whose packets have arrived. Undoes their cuts, unless a later loss still stands.
    pub(crate) fn handle_report(
        &mut self,
        now: Instant,
        runs: &[PacketRun],
        cubic: &mut Box<dyn Controller>,
    ) {
        for suspect in self.waiting.iter_mut().chain(&mut self.applied) {
            if !suspect.is_forgiven && suspect.loss.is_disproved(runs) {
                suspect.is_forgiven = true;
                // Twice as long, because a report can be overtaken like the packet.
                let took = now.saturating_duration_since(suspect.loss.found);
                self.patience = (2 * took).clamp(self.patience, PATIENCE_MAX);
                self.reorders_until = Some(now + REORDERS_FOR);
            }
        }

        self.waiting.retain(|suspect| !suspect.is_forgiven);
        while let Some(suspect) = self.applied.pop_back_if(|suspect| suspect.is_forgiven) {
            *cubic = suspect.before;
        }
    }

    pub(crate) fn set_mtu(&mut self, mtu: u16) {
        for suspect in self.waiting.iter_mut().chain(&mut self.applied) {
            suspect.before.on_mtu_update(mtu);
        }
    }

    #[inline]
    pub(crate) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Tells CUBIC of the losses that have waited in vain.
    pub(crate) fn apply_overdue(&mut self, now: Instant, cubic: &mut Box<dyn Controller>) {
        loop {
            let is_full = self.waiting.len() > WAITING_MAX;
            let is_due = |suspect: &mut Suspect| is_full || suspect.loss.found + self.patience <= now;
            let Some(mut suspect) = self.waiting.pop_front_if(is_due) else { return };

            // The wait must be no advantage over other traffic, so what the window has gained since the loss is taken back.
            let at_loss = std::mem::replace(&mut suspect.before, cubic.clone_box());
            if at_loss.window() < cubic.window() {
                *cubic = at_loss;
            }
            // With its own time, or all losses during the wait would count as one.
            let Loss { found, sent, bytes, .. } = suspect.loss;
            cubic.on_congestion_event(found, sent, false, bytes);

            if self.applied.len() == APPLIED_MAX {
                self.applied.pop_front();
            }
            self.applied.push_back(suspect);
        }
    }
}

/// The longest wait for a report. It bounds how long a sender keeps its rate on a path that is really congested.
const PATIENCE_MAX: Duration = Duration::from_millis(50);
/// How long losses wait after the last one that was forgiven. Rarer reordering is served as well by undoing the cut.
const REORDERS_FOR: Duration = Duration::from_secs(2);
/// Losses that may wait: one for each gap that the peer remembers.
const WAITING_MAX: usize = 255;
/// Losses that can be undone. Only those before the first report need to be.
const APPLIED_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quinn_proto::congestion::{ControllerFactory, CubicConfig};

    use super::*;

    /// A sender that sends one packet in each millisecond, with a window of 12,000 bytes.
    struct Sender {
        start: Instant,
        losses: Losses,
        cubic: Box<dyn Controller>,
    }

    impl Sender {
        #[expect(clippy::disallowed_methods, reason = "a test needs a start time")]
        fn new() -> Self {
            let start = Instant::now();
            Self {
                start,
                losses: Losses::default(),
                cubic: Arc::new(CubicConfig::default()).build(start, 1_200),
            }
        }

        fn at(&self, ms: u64) -> Instant {
            self.start + Duration::from_millis(ms)
        }

        fn lose(&mut self, packet: u64) {
            let now = self.at(packet);
            let loss =
                Loss { among: packet..packet + 1, exempt: Vec::new(), bytes: 1_200, sent: now, found: now };
            self.losses.handle_loss(loss, &mut self.cubic);
        }

        fn report(&mut self, packet: u64, ms: u64) {
            let run = PacketRun { start: packet, end: packet + 1 };
            self.losses.handle_report(self.at(ms), &[run], &mut self.cubic);
        }

        fn window(&mut self, ms: u64) -> u64 {
            self.losses.apply_overdue(self.at(ms), &mut self.cubic);
            self.cubic.window()
        }
    }

    #[test]
    fn only_exempt_packets_may_be_missing_from_a_report() {
        let now = Sender::new().start;
        let loss = Loss { among: 2..9, exempt: vec![4, 8], bytes: 1, sent: now, found: now };
        let disproves =
            |runs: [(u64, u64); 2]| loss.is_disproved(&runs.map(|(start, end)| PacketRun { start, end }));

        assert!(disproves([(0, 4), (5, 8)]));
        assert!(!disproves([(3, 4), (5, 9)]));
        assert!(!disproves([(0, 5), (6, 9)]));
        assert!(!disproves([(0, 4), (5, 7)]));
    }

    #[test]
    fn a_cut_is_undone_only_if_no_later_loss_stands() {
        let mut sender = Sender::new();
        sender.lose(1);
        sender.lose(2);
        sender.report(1, 5);
        assert_eq!(sender.window(5), 5_880);
        sender.report(2, 6);
        assert_eq!(sender.window(6), 12_000);
    }

    #[test]
    fn a_report_does_not_undo_a_mark_of_congestion() {
        let mut sender = Sender::new();
        sender.lose(1);
        sender.losses.handle_certain_congestion();
        sender.report(1, 5);
        assert_eq!(sender.window(5), 8_400);
    }

    #[test]
    fn real_losses_all_count_and_wait_only_while_the_path_reorders() {
        let mut sender = Sender::new();
        sender.lose(1);
        sender.report(1, 900);

        (1_000..1_003).for_each(|packet| sender.lose(packet));
        sender.report(1_001, 1_010);
        assert_eq!([1_049, 1_052].map(|ms| sender.window(ms)), [12_000, 5_880]);

        sender.lose(4_000);
        assert!(sender.window(4_000) < 5_880);
    }
}
