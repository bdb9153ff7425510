//! Nemeses: random faults from the seed between two points.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use regatta_node::fault::network::Key;
use regatta_scenario::document::finding::Subject;
use regatta_scenario::model::{Distribution, Fault, Nemesis, Strikes};
use regatta_scenario::random::Random;
use tokio::time::{Instant, sleep_until};

use super::aim::{Due, WRITE_WITHIN};
use super::injector::FaultInjector;
use crate::run::session::FaultOrigin;

impl FaultInjector {
    /// Runs a nemesis from its start until its point `until`, the last step, or a step that heals all.
    pub(crate) async fn nemesis(self: Arc<Self>, index: usize) {
        let session = self.session.clone();
        let (nemesis, points) = (&session.scenario.nemeses[index], &session.points);
        let mut over = self.over.subscribe();
        tokio::select! {
            biased;
            _ = over.wait_for(|over| *over) => return,
            () = points.wait(nemesis.from.as_deref()) => {}
        }
        let ends = async {
            let until = async {
                match &nemesis.until {
                    Some(until) => points.wait(Some(until)).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                _ = over.wait_for(|over| *over) => {}
                () = until => {}
            }
        };
        self.strike(index, nemesis, ends).await;
        for key in self.in_order_of_ending(|record| record.origin == FaultOrigin::Nemesis(index)) {
            self.end_or_report(key, Subject::Nemesis).await;
        }
    }

    /// Strikes until `ends` resolves. That interrupts pauses, but no strike.
    async fn strike(self: &Arc<Self>, index: usize, nemesis: &Nemesis, ends: impl Future<Output = ()>) {
        let mut ends = pin!(ends);
        self.session.faults.nemeses.lock().insert(index, self.session.points.now());
        let mut plan = Plan::new(nemesis, self.session.options.seed, index);
        let origin = FaultOrigin::Nemesis(index);
        while let Some((at, chosen, fault)) = plan.next() {
            tokio::select! {
                biased;
                () = &mut ends => return,
                () = sleep_until(at) => {}
            }
            let mut due = Due { fault, turn: None };
            if due.fault.aim.is_some() {
                // Ending the last strike takes time, which must not come between the write and this strike.
                if let Some(before) = plan.active[chosen].take() {
                    let _one = self.striking.lock().await;
                    self.end_or_report(before, Subject::Nemesis).await;
                }
                let aimed = tokio::select! {
                    biased;
                    // First, because it may have interrupted a node.
                    aimed = self.when_due(&due.fault, origin, plan.time_to_wait(&due.fault)) => aimed,
                    () = &mut ends => return,
                };
                // A strike whose write has not come is better made late than left out.
                match aimed {
                    Ok(aimed) => due = aimed,
                    Err(error) => self.session.faults.miss(&due.fault, error.message),
                }
            }

            let Due { fault, turn } = due;
            let has_begun = turn.is_some();
            let held = self.before_strike.get().and_then(|tell| tell(&fault));
            // The prompt may heal, which waits for the turn. So a strike that has begun does not wait for the prompt.
            if let Some(held) = held.filter(|_| !has_begun) {
                held.join().await;
            }
            let _turn = match turn {
                Some(turn) => turn,
                None => self.striking.clone().lock_owned().await,
            };
            if *self.over.borrow() && !has_begun {
                return;
            }
            if let Some(before) = plan.active[chosen].take() {
                self.end_or_report(before, Subject::Nemesis).await;
            }
            match self.start(&fault, origin).await {
                Ok(key) => plan.active[chosen] = Some(key),
                // There may be no node to choose from, or it may be paused.
                Err(error) => self.session.faults.miss(&fault, error.message),
            }
        }
        // Faults without a duration last until the nemesis ends.
        ends.await;
    }
}

/// The strikes of a nemesis.
struct Plan<'a> {
    strikes: &'a Strikes,
    started: Instant,
    random: Random,
    /// The index of the next listed strike.
    next: usize,
    /// For each fault of the nemesis, the last one that was started. It ends when the same fault strikes
    /// again.
    active: Vec<Option<Key>>,
}

impl<'a> Plan<'a> {
    fn new(nemesis: &'a Nemesis, seed: u64, index: usize) -> Self {
        let random = Random::apart(seed, &format!("nemesis {index}"));
        let active = vec![None; nemesis.faults().count()];
        Self { strikes: &nemesis.strikes, started: Instant::now(), random, next: 0, active }
    }

    /// How long a strike may wait for a write. Only one that waits for a file to grow may make the next strike late, because no
    /// schedule can foresee when that happens.
    fn time_to_wait(&self, fault: &Fault) -> Duration {
        if fault.aim.as_ref().is_some_and(|aim| aim.if_grown) {
            return WRITE_WITHIN;
        }
        let Strikes::Listed(strikes) = self.strikes else { return WRITE_WITHIN };
        let until_next = |(after, _): &(Duration, Fault)| after.saturating_sub(self.started.elapsed());
        strikes.get(self.next).map_or(WRITE_WITHIN, until_next).min(WRITE_WITHIN)
    }

    /// When the next strike comes, and the index of its fault.
    fn next(&mut self) -> Option<(Instant, usize, Fault)> {
        match self.strikes {
            Strikes::Random { every, distribution, faults } => {
                let at = Instant::now() + pause(*every, *distribution, &mut self.random);
                let chosen = self.random.below(faults.len() as u64) as usize;
                Some((at, chosen, faults[chosen].clone()))
            }
            Strikes::Listed(strikes) => {
                let (after, fault) = strikes.get(self.next)?;
                self.next += 1;
                Some((self.started + *after, self.next - 1, fault.clone()))
            }
        }
    }
}

/// The time to the next strike.
fn pause(mean: Duration, distribution: Distribution, random: &mut Random) -> Duration {
    match distribution {
        Distribution::Constant => mean,
        Distribution::Uniform => mean.mul_f64(2.0 * random.share()),
        // The inverse of the distribution function. The share is below 1, so the logarithm is finite.
        Distribution::Exponential => mean.mul_f64(-(1.0 - random.share()).ln()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_distribution_has_the_mean_that_was_asked_for() {
        let mean = Duration::from_millis(400);
        for distribution in [Distribution::Constant, Distribution::Uniform, Distribution::Exponential] {
            let mut random = Random::new(11);
            let sum: Duration = (0..10_000).map(|_| pause(mean, distribution, &mut random)).sum();
            let average = sum / 10_000;
            assert!((380..420).contains(&average.as_millis()), "{distribution:?}: {average:?}");
        }
    }
}
