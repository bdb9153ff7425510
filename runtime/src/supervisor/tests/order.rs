//! The order in which a runtime ends random trees of supervisors and other processes, and its report.

use std::sync::Arc;

use fastrand::Rng;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::actor::ShutdownReport;
use crate::actor::tests::world::{Probe, ms, pick, seeded, settle};
use crate::supervisor::{ChildSpec, Shutdown, Strategy, Supervisor, SupervisorSpec};
use crate::{Context, ExitReason, Runtime};

/// How long a worker takes to end.
const ENDING_MS: u64 = 10;
const GRACE_MS: u64 = 5_000;

#[derive(Clone, Default)]
struct Workers {
    count: usize,
    /// When each was asked to end.
    asked: Arc<Mutex<Vec<(usize, Instant)>>>,
}

/// Workers that are asked to end together, and how long that takes.
struct Stage {
    workers: Vec<usize>,
    time_ms: u64,
}

#[test]
fn a_runtime_shuts_down_in_the_reverse_order_of_its_starts_and_reports_what_it_drops() {
    seeded(async |rng| {
        let runtime = Runtime::new();
        let mut workers = Workers::default();
        let mut stages = vec![Stage { workers: vec![0], time_ms: ENDING_MS }];
        runtime.spawn(|context| workers.clone().work(context));
        for _ in 0..rng.u64(1..=3) {
            runtime.start::<Supervisor>(workers.tree(rng, 2, &mut stages)).await.expect("it starts");
        }

        let stubborn = rng.u64(0..=2);
        let _probes: Vec<_> = (0..stubborn).map(|_| Probe::start(&runtime)).collect();
        let unread = rng.u64(0..=3);
        let [earlier, deaf] = [(); 2].map(|()| runtime.spawn(never_receives).pid());
        for _ in 0..unread {
            runtime.try_send(earlier, vec![]).expect("it is sent");
            runtime.try_send(deaf, vec![]).expect("it is sent");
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
        assert_eq!(runtime.shutdown().await, report);

        let mut time_ms = 0;
        let mut expected = Vec::new();
        for stage in stages.into_iter().rev() {
            expected.extend(stage.workers.into_iter().map(|worker| (ms(time_ms), worker)));
            time_ms += stage.time_ms;
        }
        let mut asked: Vec<_> =
            workers.asked.lock().drain(..).map(|(worker, at)| (at - began, worker)).collect();
        asked.sort_unstable();
        assert_eq!(asked, expected, "when each worker is asked to end");
        assert_eq!(
            began.elapsed(),
            ms(if stubborn > 0 { GRACE_MS } else { time_ms }),
            "the time of the shutdown"
        );
        assert_eq!(runtime.spawn(|_| async {}).join().await, ExitReason::Shutdown, "a late process");
    });
}

async fn never_receives(_context: Context) {
    std::future::pending::<()>().await;
}

impl Workers {
    /// Adds its stages in the order of their start.
    fn tree(&mut self, rng: &mut Rng, depth: u32, stages: &mut Vec<Stage>) -> SupervisorSpec {
        let strategy = pick(rng, &[Strategy::OneForOne, Strategy::RestForOne, Strategy::Dynamic]);
        let mut spec = SupervisorSpec::new(strategy);

        for child in 0..rng.u64(1..=3) {
            if depth > 0 && strategy != Strategy::Dynamic && rng.f64() < 0.4 {
                spec =
                    spec.child(ChildSpec::supervisor(child.to_string(), self.tree(rng, depth - 1, stages)));
                continue;
            }

            let (shutdown, time_ms) = pick(
                rng,
                &[
                    (Shutdown::Kill, 0),
                    (Shutdown::Timeout(ms(4)), 4),
                    (Shutdown::Timeout(ms(50)), ENDING_MS),
                    (Shutdown::Infinity, ENDING_MS),
                ],
            );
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
        self.asked.lock().push((self.count, Instant::now()));
        sleep(ms(ENDING_MS)).await;
    }
}
