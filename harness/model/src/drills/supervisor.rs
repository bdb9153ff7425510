//! A supervisor whose children fail to start, are added later, and end with it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::server::StartError;
use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use regatta::{Context, ExitReason, Pid, Runtime, ServerRef};
use tokio::time::sleep;

use crate::checks::{Mismatch, expect, settle};
use crate::dice::Dice;

/// Longer than a run, so that every restart counts.
const WINDOW: Duration = Duration::from_secs(3_600);
/// A child whose node cannot be reached is tried again within this time.
const RETRY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    Error,
    Panic,
    /// This one does not count as a restart.
    Unreachable,
}

#[derive(Clone, Default)]
struct Child {
    /// How its next starts fail.
    failures: Vec<Failure>,
    starts: Vec<Pid>,
}

#[derive(Clone)]
struct Family {
    runtime: Runtime,
    children: Arc<Mutex<Vec<Child>>>,
}

pub(super) async fn run(mut dice: Dice, context: Context) -> Result<(), Mismatch> {
    let runtime = context.runtime().clone();
    let count = dice.within(2..=4) as usize;
    let family =
        Family { runtime: runtime.clone(), children: Arc::new(Mutex::new(vec![Child::default(); count])) };
    let strategy =
        dice.pick(&[Strategy::OneForOne, Strategy::OneForAll, Strategy::RestForOne, Strategy::Dynamic]);
    let restarts_max = dice.within(1..=6) as usize;

    let at_first = if strategy == Strategy::Dynamic { 0 } else { dice.within(1..=count as u64) as usize };
    let spec = SupervisorSpec::new(strategy).intensity(restarts_max as u32, WINDOW);
    let spec = (0..at_first).fold(spec, |spec, child| spec.child(family.spec(child)));
    let fails = at_first > 0 && dice.happens(0.15);
    if fails {
        family.children.lock()[dice.below(at_first)].failures =
            vec![dice.pick(&[Failure::Error, Failure::Panic])];
    }

    let started = runtime.start::<Supervisor>(spec).await;
    expect("the start fails", started.is_err(), fails)?;
    if let Ok(supervisor) = started {
        // Otherwise its node would fail when it gives up.
        context.monitor(supervisor.pid().expect("it was started here"));
        for child in at_first..count {
            let added = supervisor.start_child(&runtime, family.spec(child)).await;
            expect("`start_child`", added.ok().as_slice(), &family.running()[child])?;
        }
        harass(&mut dice, &family, &supervisor, strategy, restarts_max).await?;
    }

    settle().await;
    expect("the children that are left", family.running().concat(), Vec::new())
}

/// Kills children until the supervisor gives up, or is ended.
async fn harass(
    dice: &mut Dice,
    family: &Family,
    supervisor: &ServerRef<Supervisor>,
    strategy: Strategy,
    restarts_max: usize,
) -> Result<(), Mismatch> {
    let runtime = &family.runtime;
    let process = supervisor.pid().and_then(|pid| runtime.process(pid)).expect("it has just started");
    let mut restarts = 0;

    for _ in 0..dice.within(1..=3) {
        let before = family.running();
        let victim = dice.below(before.len());
        let kinds = [Failure::Error, Failure::Panic, Failure::Unreachable];
        let failures: Vec<_> = (0..dice.pick(&[0, 0, 1, 1, 2])).map(|_| dice.pick(&kinds)).collect();
        let waits = failures.iter().filter(|failure| **failure == Failure::Unreachable).count();
        restarts += 1 + failures.len() - waits;

        family.children.lock()[victim].failures = failures;
        runtime.kill(before[victim][0]);
        for _ in 0..=waits {
            settle().await;
            sleep(if waits > 0 { RETRY } else { Duration::ZERO }).await;
        }
        if restarts > restarts_max {
            return expect("the end after too many restarts", process.join().await, ExitReason::Shutdown);
        }

        let after = family.running();
        let is_restarted = |child: usize| match strategy {
            Strategy::OneForAll => true,
            Strategy::RestForOne => child >= victim,
            _ => child == victim,
        };
        for (child, (before, after)) in before.iter().zip(&after).enumerate() {
            expect(
                "how often a child runs, and whether it is new",
                (after.len(), after != before),
                (1, is_restarted(child)),
            )?;
        }
        let counts = supervisor.count_children(runtime).await.map(|counts| (counts.specs, counts.active));
        expect("`count_children`", counts, Ok((after.len() as u64, after.len() as u64)))?;
    }

    if dice.happens(0.5) {
        process.kill();
        return Ok(());
    }
    expect("`stop`", runtime.stop(supervisor, ExitReason::Normal).await, Ok(ExitReason::Normal))?;
    expect("the children after `stop`", family.running().concat(), Vec::new())
}

impl Family {
    fn spec(&self, child: usize) -> ChildSpec {
        let children = self.children.clone();
        ChildSpec::from_fn(child.to_string(), move |context| {
            let children = children.clone();
            Box::pin(async move {
                let failure = children.lock()[child].failures.pop();
                match failure {
                    Some(Failure::Error) => Err(StartError::Init(ExitReason::custom("as asked"))),
                    Some(Failure::Panic) => std::panic::resume_unwind(Box::new("as asked")),
                    Some(Failure::Unreachable) => Err(StartError::Unreachable("as asked".to_owned())),
                    None => {
                        let pid =
                            context.spawn_link(|mut context| async move { drop(context.recv().await) }).pid();
                        children.lock()[child].starts.push(pid);
                        Ok(pid)
                    }
                }
            })
        })
    }

    /// The live processes of each child.
    fn running(&self) -> Vec<Vec<Pid>> {
        let alive = |child: &Child| {
            child.starts.iter().copied().filter(|pid| self.runtime.process(*pid).is_some()).collect()
        };
        self.children.lock().iter().map(alive).collect()
    }
}
