//! The order in which a runtime ends nested supervisors and other processes, and its report.

use regatta::actor::ShutdownReport;
use regatta::supervisor::{ChildSpec, Shutdown, Strategy, Supervisor, SupervisorSpec};
use regatta::{Context, ExitReason};
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::drills::lab::{Lab, Log, Recorder, idle};
use crate::drills::support::{Checked, expect, ms, settle};

/// How long a worker takes to end.
const ENDING_MS: u64 = 10;
const GRACE_MS: u64 = 5_000;

#[derive(Clone, Default)]
struct Workers {
    count: usize,
    /// When each was asked to end.
    asked: Log<(usize, Instant)>,
}

/// Workers that are asked to end together, and how long that takes.
struct Stage {
    workers: Vec<usize>,
    time_ms: u64,
}

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let runtime = lab.runtime().build();
    let mut workers = Workers::default();
    let mut stages = vec![Stage { workers: vec![0], time_ms: ENDING_MS }];
    runtime.spawn(|context| workers.clone().work(context));
    for _ in 0..dice.within(1..=3) {
        runtime.start::<Supervisor>(workers.tree(&mut dice, 2, &mut stages)).await?;
    }

    let stubborn = dice.within(0..=2);
    for _ in 0..stubborn {
        Recorder::start(&runtime);
    }
    let unread = dice.within(0..=3);
    let [earlier, deaf] = [(); 2].map(|()| idle(&runtime));
    for _ in 0..unread {
        runtime.try_send(earlier, vec![])?;
        runtime.try_send(deaf, vec![])?;
        runtime.send_after(deaf, vec![], ms(60_000));
    }
    runtime.kill(earlier);
    settle().await;

    let graceful = runtime.process_count() as u64 - stubborn;
    let began = Instant::now();
    let report = ShutdownReport {
        graceful,
        killed: stubborn,
        dropped_unread: unread,
        dropped_timers: unread,
        ..ShutdownReport::default()
    };
    expect("the report", runtime.shutdown().await, report)?;

    let mut time_ms = 0;
    let mut expected = Vec::new();
    for stage in stages.into_iter().rev() {
        expected.extend(stage.workers.into_iter().map(|worker| (ms(time_ms), worker)));
        time_ms += stage.time_ms;
    }
    let mut asked: Vec<_> =
        workers.asked.take().into_iter().map(|(worker, at)| (at - began, worker)).collect();
    asked.sort_unstable();
    expect("when each worker is asked to end", asked, expected)?;
    expect("the time of the shutdown", began.elapsed(), ms(if stubborn > 0 { GRACE_MS } else { time_ms }))?;
    expect("a late process", runtime.spawn(|_| async {}).join().await, ExitReason::Shutdown)
}

impl Workers {
    /// Adds its stages in the order of their start.
    fn tree(&mut self, dice: &mut Dice, depth: u32, stages: &mut Vec<Stage>) -> SupervisorSpec {
        let strategy = dice.pick(&[Strategy::OneForOne, Strategy::RestForOne, Strategy::Dynamic]);
        let mut spec = SupervisorSpec::new(strategy);

        for child in 0..dice.within(1..=3) {
            if depth > 0 && strategy != Strategy::Dynamic && dice.happens(0.4) {
                spec =
                    spec.child(ChildSpec::supervisor(child.to_string(), self.tree(dice, depth - 1, stages)));
                continue;
            }

            let (shutdown, time_ms) = dice.pick(&[
                (Shutdown::Kill, 0),
                (Shutdown::Timeout(ms(4)), 4),
                (Shutdown::Timeout(ms(50)), ENDING_MS),
                (Shutdown::Infinity, ENDING_MS),
            ]);
            self.count += 1;
            let worker = self.clone();
            spec = spec.child(
                ChildSpec::process(child.to_string(), move |context| worker.clone().work(context))
                    .shutdown(shutdown),
            );

            let mut stage = stages
                .pop_if(|_| strategy == Strategy::Dynamic && child > 0)
                .unwrap_or(Stage { workers: Vec::new(), time_ms });
            stage.workers.extend((shutdown != Shutdown::Kill).then_some(self.count));
            stage.time_ms = stage.time_ms.max(time_ms);
            stages.push(stage);
        }
        spec
    }

    async fn work(self, mut context: Context) {
        context.trap_exit(true);
        context.recv().await;
        self.asked.push((self.count, Instant::now()));
        sleep(ms(ENDING_MS)).await;
    }
}
