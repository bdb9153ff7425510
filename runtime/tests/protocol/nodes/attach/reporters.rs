//! What reporters add to a node's health, and what they hear of a blocked worker.

use std::sync::Arc;
use std::time::Duration;

use regatta::attach::GetHealth;
use regatta::cluster::{Blocked, NotReady, Report, Reporter};

use super::query;
use crate::protocol::nodes::processes::{Log, idle};
use crate::protocol::nodes::world::seeded;

struct Meter {
    value: u64,
    blocked: Log<Duration>,
}

impl Reporter for Meter {
    fn report(&self, report: &mut Report) {
        report.gauge("level", "A gauge", &[], self.value);
        report.counter("total", "A counter", &[], self.value);
        (0..9).for_each(|_| report.concern("level", "too high".to_owned()));
    }

    fn on_blocked(&self, blocked: &Blocked) {
        self.blocked.push(blocked.time);
    }
}

#[test]
fn reporters_add_gauges_and_concerns_and_hear_of_a_blocked_worker() {
    seeded(async |rng, world| {
        let node = world.node("there");
        let blocked = Log::default();
        let value = rng.u64(1..=100);
        let mut meters: Vec<_> =
            (0..3).map(|_| Arc::new(Meter { value, blocked: blocked.clone() })).collect();
        meters.iter().for_each(|meter| node.add_reporter(meter));
        meters.pop();
        let culprit = idle(node.runtime());
        node.runtime().set_label(culprit, "culprit");

        for seconds in [Some(1), Some(2), Some(9), Some(10), None] {
            let time = seconds.map(Duration::from_secs);
            node.simulate_blocked(time, Some(culprit));
            let health = query(&node.attach(), GetHealth {}).await.expect("it answers");
            let concerns = |text| health.concerns.iter().filter(|it| it.text.contains(text)).count();

            assert_eq!((concerns("too high"), concerns("culprit")), (16, usize::from(seconds >= Some(2))));
            assert_eq!(health.gauges, [("level".to_owned(), 2 * value)].into());
            assert_eq!(
                blocked.take(),
                [time, time].into_iter().flatten().collect::<Vec<_>>(),
                "what reporters are told"
            );
            assert_eq!(
                node.readiness().reasons().contains(&NotReady::Blocked),
                seconds >= Some(10),
                "it is blocked for too long"
            );
        }
    });
}
