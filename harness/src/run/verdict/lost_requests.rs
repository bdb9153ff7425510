//! A load loses no request while no fault is in force.

use std::ops::Range;
use std::time::Duration;

use regatta_node::history::{Event, EventKind};
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Figures, Finding, Interval, Stretch, TRIAL_VARIABLE};
use regatta_scenario::model::{Load, LoadModel, Tolerance};

use super::timeline::{is_shown, timeline};
use super::troubles::{Troubles, may_never_recover};
use crate::run::session::{Gap, Part, Session};

/// A request may be under way for this much longer than any that was answered, and then meet a fault.
const MARGIN: Duration = Duration::from_secs(1);

/// Adds a finding for each load that has lost requests without a cause in the file, and returns what the run cannot tell.
pub(super) fn judge(session: &Session, troubles: &Troubles) -> Vec<Gap> {
    let scenario = &session.scenario;
    let mut gaps = Vec::new();
    for (index, load) in scenario.loads.iter().enumerate() {
        let refusing = refusing_server(session, load);
        let has_trouble = |it: &&Figures| it.errors > 0 || refusing.is_some();
        let figures = session.results.lock().loads.get(&load.id).filter(has_trouble).cloned();
        let Some(figures) = figures.filter(|_| !may_lose(session, load)) else { continue };
        let stretches = timeline(scenario, &session.shared.recorder.select(&is_shown)).loads;
        let Some(stretch) = stretches.iter().rfind(|it| it.name == load.id) else { continue };

        let course = Course::of(load, &figures, stretch);
        let quiet = troubles.quiet();
        let lost = course.lost_in(&quiet);
        if lost > 0 {
            let all = figures.requests.max(figures.errors);
            fail(session, load, &format!("it has lost {lost} of {all} requests"));
        } else if let Some(server) = refusing.filter(|_| course.is_within(&quiet)) {
            // The load has lost nothing only because it has asked another server.
            fail(session, load, &format!("its server {server} has refused connections"));
        } else if troubles.in_force().is_none() && course.ends_with_losses(troubles.last_change()) {
            let why = "the run has not shown that the service recovers: the load still lost requests at its end; let it last longer";
            gaps.push(Gap::no_evidence(Part::Load(index), why));
        }
    }
    gaps
}

fn refusing_server(session: &Session, load: &Load) -> Option<String> {
    let server_of = |event: &Event| match &event.kind {
        EventKind::LoadRefused { load: id, server } if *id == load.id => Some(server.clone()),
        _ => None,
    };
    session.shared.recorder.select(&|event| server_of(event).is_some()).iter().find_map(server_of)
}

fn fail(session: &Session, load: &Load, what: &str) {
    let message = format!(
        "{what} although no fault was in force\nif that is intended, give this load `tolerate = [\"lost-requests\"]`"
    );
    let found = Finding::failure(Subject::Load { id: Some(load.id.clone()) }, Kind::LostRequests, message);
    session.find(Finding { line: Some(load.line), ..found });
}

fn may_lose(session: &Session, load: &Load) -> bool {
    let scenario = &session.scenario;
    // These overload the service to find its limit.
    let is_search = matches!(load.model, LoadModel::Search { .. } | LoadModel::Curve { .. });
    // Only a load of requests is asked to recover, by `answers-again`.
    let may_stay_down = may_never_recover(session)
        || scenario.has_added_faults()
            && load.round.requests().is_none()
            && scenario.faults().next().is_some();
    is_search
        || may_stay_down
        || load.tolerate.contains(&Tolerance::LostRequests)
        || scenario.tolerates(Tolerance::LostRequests)
        || scenario.bounds_loss_of(load)
        || std::env::var_os(TRIAL_VARIABLE).is_some()
}

/// When a load has lost its requests.
struct Course {
    /// From its start to its end, since the start of the run.
    time: Range<Duration>,
    lost: u64,
    /// In order. Empty if the figures do not say when the requests were sent.
    periods: Vec<Period>,
}

struct Period {
    begun: Duration,
    /// Each of its requests would have had its reply by then.
    over: Duration,
    replies: u64,
    lost: u64,
}

impl Course {
    fn of(load: &Load, figures: &Figures, stretch: &Stretch) -> Self {
        let measured = Duration::from_secs_f64(stretch.measured_s);
        let ended = stretch.ended_s.map_or(Duration::MAX, Duration::from_secs_f64);
        let is_one_measurement = load.slices <= 1 && figures.steps.is_empty();
        let intervals = figures.breakdown.intervals().take_while(|_| is_one_measurement).flatten();
        let mut slowest = Duration::ZERO;
        let mut periods = Vec::from_iter(intervals.map(|Interval { begun, length, times }| {
            slowest = slowest.max(Duration::from_nanos(times.max()));
            Period { begun: measured + begun, over: measured + begun + length, replies: times.len(), lost: 0 }
        }));

        // The measurement begins later than planned by the time that connections and logins take, which is not recorded.
        let delay = ended.saturating_sub(periods.last().map_or(measured, |last| last.over));
        for period in &mut periods {
            period.over = (period.over + slowest + MARGIN).saturating_add(delay);
        }

        // The log has rounded the starts of the intervals, and those of the losses may be exact.
        for (begun, lost) in &figures.breakdown.lost {
            let nearest = periods.iter_mut().min_by_key(|it| it.begun.abs_diff(measured + *begun));
            nearest.into_iter().for_each(|period| period.lost += lost);
        }
        Self { time: Duration::from_secs_f64(stretch.begun_s)..ended, lost: figures.errors, periods }
    }

    fn is_within(&self, times: &[Range<Duration>]) -> bool {
        times.iter().any(|it| it.start <= self.time.start && self.time.end <= it.end)
    }

    fn lost_in(&self, quiet: &[Range<Duration>]) -> u64 {
        if self.is_within(quiet) {
            return self.lost;
        }

        let lost_within = |time: &Range<Duration>| {
            let periods = || self.periods.iter().filter(|it| time.start <= it.begun && it.over <= time.end);
            let is_clean = |period: &Period| period.lost == 0 && period.replies > 0;
            // Until a period without a loss, the service may still be recovering. At the end, it has had all the time it gets.
            let is_overdue =
                time.start <= self.time.start || time.end == Duration::MAX && !periods().any(is_clean);
            periods().skip_while(|it| !is_overdue && !is_clean(it)).map(|it| it.lost).sum::<u64>()
        };
        quiet.iter().map(lost_within).sum()
    }

    /// Whether it has gone on for a while after a time, and has still lost requests in its last moment.
    fn ends_with_losses(&self, since: Duration) -> bool {
        let Some(last) = self.periods.last() else { return false };
        let late = (since + MARGIN).max(last.begun.saturating_sub(MARGIN));
        self.periods.iter().any(|it| it.begun >= late && it.lost > 0)
    }
}
