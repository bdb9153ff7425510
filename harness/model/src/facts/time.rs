//! Times of a run, spans of them, and values that change.

/// Nanoseconds since the start of the run. No two records have the same.
pub(crate) type Time = u64;

pub(crate) const MS: Time = 1_000_000;
pub(crate) const SECOND: Time = 1_000 * MS;
/// After the end of every run, with room to add to it.
pub(crate) const NEVER: Time = u64::MAX / 4;
/// Within this time, all that one event causes on its node has happened and is recorded.
pub(crate) const MOMENT: Time = MS / 10;
/// How late a timer may be.
pub(crate) const TIMER_SLACK: Time = 5 * MS;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) from: Time,
    pub(crate) until: Time,
}

impl Span {
    pub(crate) const fn new(from: Time, until: Time) -> Self {
        Self { from, until }
    }

    pub(crate) const fn at(time: Time) -> Self {
        Self::new(time, time)
    }

    /// This much time up to `until`.
    pub(crate) const fn before(until: Time, length: Time) -> Self {
        Self::new(until.saturating_sub(length), until)
    }

    pub(crate) const fn length(self) -> Time {
        self.until.saturating_sub(self.from)
    }

    pub(crate) const fn covers(self, other: Self) -> bool {
        self.from <= other.from && other.until <= self.until
    }

    pub(crate) const fn overlaps(self, other: Self) -> bool {
        self.from <= other.until && other.from <= self.until
    }

    /// The part that both have. Its length is 0 if they have none.
    pub(crate) fn within(self, other: Self) -> Self {
        Self::new(self.from.max(other.from), self.until.min(other.until))
    }
}

/// The end of the first stretch of `length` from `time` on that no obstacle touches.
pub(super) fn clear_after(obstacles: &[Span], mut time: Time, length: Time) -> Time {
    while let Some(obstacle) = obstacles.iter().find(|it| it.overlaps(Span::new(time, time + length))) {
        time = obstacle.until + 1;
    }
    time + length
}

/// The start of the last such stretch up to `time`.
pub(super) fn clear_before(obstacles: &[Span], mut time: Time, length: Time) -> Time {
    while time > 0
        && let Some(obstacle) = obstacles.iter().find(|it| it.overlaps(Span::before(time, length)))
    {
        time = obstacle.from.saturating_sub(1);
    }
    time.saturating_sub(length)
}

/// A value, with the time of each change.
#[derive(Debug)]
pub(crate) struct Timeline<T>(Vec<(Time, T)>);

impl<T> Timeline<T> {
    pub(crate) fn set(&mut self, time: Time, value: T) {
        self.0.push((time, value));
    }

    pub(crate) fn at(&self, time: Time) -> Option<&T> {
        let later = self.0.partition_point(|(from, _)| *from <= time);
        Some(&self.0[later.checked_sub(1)?].1)
    }

    /// Each value that it has within `span`, with the part of the span in which it has it.
    pub(crate) fn during(&self, span: Span) -> impl Iterator<Item = (Span, &T)> {
        let ends = self.0.iter().skip(1).map(|(from, _)| *from).chain([NEVER]);
        let all = self.0.iter().zip(ends).map(|((from, value), until)| (Span::new(*from, until), value));
        all.filter(move |(its, _)| span.from <= span.until && its.overlaps(span))
            .map(move |(its, value)| (its.within(span), value))
    }
}

impl<T> Default for Timeline<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

/// A time in a message.
pub(crate) fn shown(time: Time) -> String {
    format!("{:.4} s", time as f64 / SECOND as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clear_stretch_skips_obstacles_and_the_gaps_that_are_too_short() {
        let obstacles = [Span::new(24, 30), Span::new(10, 20)];
        assert_eq!([0, 8].map(|time| clear_after(&obstacles, time, 5)), [5, 36]);
        assert_eq!([40, 33].map(|time| clear_before(&obstacles, time, 5)), [35, 4]);
    }

    #[test]
    fn a_timeline_gives_each_value_with_its_part_of_a_span() {
        let mut timeline = Timeline::default();
        timeline.set(10, 'a');
        timeline.set(20, 'b');

        assert_eq!([5, 10, 25].map(|time| timeline.at(time)), [None, Some(&'a'), Some(&'b')]);
        let parts: Vec<_> = timeline.during(Span::new(15, 30)).collect();
        assert_eq!(parts, [(Span::new(15, 20), &'a'), (Span::new(20, 30), &'b')]);
    }
}
