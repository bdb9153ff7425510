//! The frames of a run so far. A long run is thinned out, so that its memory stays within a bound.

use regatta_scenario::Scenario;
use regatta_scenario::document::live::{Frame, RunState, Stage};

use super::events;

/// The most moments of a run, which are the positions of the slider. From 90 nodes on, `BELIEFS_MAX` allows fewer.
const MOMENTS_MAX: usize = 1_000;
/// Beliefs of one node about another in all moments. Each takes up to two bytes.
const BELIEFS_MAX: usize = 8_000_000;
/// Moments before the first failure, and before now, that are never dropped.
const LEAD_UP: u64 = 20;

pub(crate) struct Moment {
    /// Counts all frames, also those that were dropped.
    pub(crate) number: u64,
    pub(crate) frame: Frame,
    /// What has changed since the previous frame.
    pub(crate) events: Vec<String>,
}

#[derive(Default)]
pub(crate) struct Recording {
    pub(crate) moments: Vec<Moment>,
    /// The first moment at which a step or an expectation had failed.
    pub(crate) failure: Option<u64>,
}

impl Recording {
    /// Returns whether something has happened.
    pub(super) fn push(&mut self, scenario: &Scenario, frame: Frame) -> bool {
        let (number, state) = (self.moments.last().map_or(0, |last| last.number + 1), &frame.state);
        let events = events::between(
            scenario,
            self.moments.last().map_or(&RunState::default(), |last| &last.frame.state),
            state,
        );
        if state.steps.iter().chain(&state.expectations).any(|stage| *stage == Stage::Failed) {
            self.failure.get_or_insert(number);
        }
        let max = (BELIEFS_MAX / state.nodes.len().pow(2).max(1)).clamp(4 * LEAD_UP as usize, MOMENTS_MAX);
        if self.moments.len() >= max {
            self.thin_out(number, max as u64);
        }
        let has_event = !events.is_empty();
        self.moments.push(Moment { number, frame, events });
        has_event
    }

    /// Some failures are found only at the end of the run. They belong to its last moment.
    pub(super) fn note_failure(&mut self) {
        self.failure = self.failure.or_else(|| Some(self.moments.last()?.number));
    }

    /// Keeps evenly spaced moments, and the latest ones with events.
    fn thin_out(&mut self, now: u64, max: u64) {
        let stride = (4 * now / max).next_power_of_two();
        let eventful = self.moments.iter().rev().filter(|moment| !moment.events.is_empty());
        let events_from = eventful.take(max as usize / 4).last().map_or(0, |moment| moment.number);
        self.moments.retain(|Moment { number, events, .. }| {
            let leads_up = self
                .failure
                .iter()
                .chain([&now])
                .any(|end| (end.saturating_sub(LEAD_UP)..=*end).contains(number));
            leads_up || number % stride == 0 || !events.is_empty() && *number >= events_from
        });
    }

    /// The moments up to the one with this number, or all.
    pub(crate) fn until(&self, number: Option<u64>) -> &[Moment] {
        &self.moments
            [..self.moments.partition_point(|moment| number.is_none_or(|number| moment.number <= number))]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thinning_always_makes_room_and_keeps_the_lead_up_to_the_failure() {
        let mut recording = Recording { failure: Some(777), ..Recording::default() };
        for number in 0..50_000 {
            if recording.moments.len() >= MOMENTS_MAX {
                recording.thin_out(number, MOMENTS_MAX as u64);
                assert!(recording.moments.len() < MOMENTS_MAX * 2 / 3);
            }
            recording.moments.push(Moment { number, frame: Frame::default(), events: vec![String::new()] });
        }
        for number in (777 - LEAD_UP..=777).chain([0, 49_999]) {
            assert_eq!(recording.until(Some(number)).last().map(|moment| moment.number), Some(number));
        }
    }
}
