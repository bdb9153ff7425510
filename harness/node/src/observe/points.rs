//! When steps ended, expectations were met and loads ended: the points that a scenario refers to.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use regatta_scenario::Scenario;
use regatta_scenario::model::Point;
use tokio::sync::watch;

use crate::history::Recorder;

/// The points that were reached, with their times since the run's start.
pub struct Points {
    time: Arc<Recorder>,
    /// [`Scenario::point`] as a table: each observation looks points up.
    by_id: HashMap<String, Point>,
    /// `None` is the start of the first step.
    reached: watch::Sender<HashMap<Option<Point>, Duration>>,
}

impl Points {
    /// No point is reached yet. `time` has the clock of the run.
    pub fn new(scenario: &Scenario, time: Arc<Recorder>) -> Self {
        let steps = scenario.steps.iter().enumerate();
        let steps = steps.filter_map(|(index, step)| Some((step.id.clone()?, Point::Step(index))));
        let expectations = scenario.expectations.iter().enumerate();
        let expectations = expectations.map(|(index, it)| (it.id.clone(), Point::Expectation(index)));
        let loads = scenario.loads.iter().enumerate().map(|(index, it)| (it.id.clone(), Point::Load(index)));
        // Of equal ids, the first counts.
        let by_id = steps.chain(expectations).chain(loads).rev().collect();
        Self { time, by_id, reached: watch::Sender::default() }
    }

    /// The time since the run's start.
    pub fn now(&self) -> Duration {
        self.time.now()
    }

    /// A point is reached, or without one the first step starts. Only the first time counts.
    pub fn reach(&self, point: Option<Point>) {
        let now = self.now();
        self.reached.send_modify(|reached| {
            reached.entry(point).or_insert(now);
        });
    }

    /// When the first step started.
    pub fn first_step(&self) -> Option<Duration> {
        self.reached.borrow().get(&None).copied()
    }

    /// The point with this id.
    pub fn point(&self, id: &str) -> Option<Point> {
        self.by_id.get(id).copied()
    }

    /// When the point with this id was reached.
    pub fn when(&self, id: &str) -> Option<Duration> {
        let point = self.point(id)?;
        self.reached.borrow().get(&Some(point)).copied()
    }

    /// Waits for the point with this id, or without one for the first step.
    pub async fn wait(&self, id: Option<&str>) {
        let point = id.and_then(|id| self.point(id));
        let mut reached = self.reached.subscribe();
        drop(reached.wait_for(|reached| reached.contains_key(&point)).await);
    }
}
