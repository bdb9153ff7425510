//! The conditions of a node's machine, which outlast a restart of the node.

use std::mem::discriminant;
use std::time::Instant;

use regatta_node::world::{NodeCommand, NodeError, NodeHandle};

use super::nodes::{Cluster, carry_out};

/// What a fault keeps wrong on a machine.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Condition {
    /// The wall clock is off by this much at first, and then gains the share `drift`.
    Clock {
        offset_ms: i64,
        drift: f64,
    },
    CpuHog,
    Hostile,
}

impl Condition {
    /// Stands for each wrong clock.
    pub(crate) const ANY_CLOCK: Self = Self::Clock { offset_ms: 0, drift: 0.0 };

    fn is_like(self, other: Self) -> bool {
        discriminant(&self) == discriminant(&other)
    }

    const fn start_command(self) -> NodeCommand {
        match self {
            Self::Clock { offset_ms, drift } => NodeCommand::Clock { offset_ms, drift },
            Self::CpuHog => NodeCommand::Hog { on: true },
            Self::Hostile => NodeCommand::Hostile { on: true },
        }
    }

    const fn end_command(self) -> NodeCommand {
        match self {
            Self::Clock { .. } => NodeCommand::Clock { offset_ms: 0, drift: 0.0 },
            Self::CpuHog => NodeCommand::Hog { on: false },
            Self::Hostile => NodeCommand::Hostile { on: false },
        }
    }
}

/// The conditions of one machine: at most one of each kind, with the time at which it began.
#[derive(Default)]
pub(super) struct Conditions(Vec<(Condition, Instant)>);

impl Conditions {
    fn set(&mut self, condition: Condition, now: Instant) {
        self.remove(condition);
        self.0.push((condition, now));
    }

    fn remove(&mut self, condition: Condition) {
        self.0.retain(|(other, _)| !other.is_like(condition));
    }

    /// The offset of a clock includes what it has drifted by `now`.
    fn at(&self, now: Instant) -> Vec<Condition> {
        let current = self.0.iter().map(|&(condition, since)| match condition {
            Condition::Clock { offset_ms, drift } => {
                let drifted_ms = now.saturating_duration_since(since).as_millis() as f64 * drift;
                Condition::Clock { offset_ms: offset_ms.saturating_add(drifted_ms as i64), drift }
            }
            other => other,
        });
        current.collect()
    }

    pub(super) fn clock_offset_ms(&self, now: Instant) -> i64 {
        let offset = self.at(now).into_iter().find_map(|condition| match condition {
            Condition::Clock { offset_ms, .. } => Some(offset_ms),
            _ => None,
        });
        offset.unwrap_or(0)
    }
}

impl Cluster {
    /// Puts a node under a condition, which replaces one of the same kind.
    ///
    /// # Errors
    /// If the node does not run, or is paused.
    pub(crate) async fn start_condition(&self, name: &str, condition: Condition) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        self.unpaused(name)?.ask::<()>(condition.start_command()).await?;
        self.change_conditions(name, |all| all.set(condition, self.context.clock.now()));
        Ok(())
    }

    /// Gives a condition other values. The node may be down or paused.
    ///
    /// # Errors
    /// If the node fails to carry that out.
    pub(crate) async fn change_condition(&self, name: &str, condition: Condition) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        self.change_conditions(name, |all| all.set(condition, self.context.clock.now()));
        self.tell_locked(name, condition.start_command()).await
    }

    /// Ends the condition of this kind. The node may be down or paused.
    ///
    /// # Errors
    /// If the node fails to carry that out.
    pub(crate) async fn end_condition(&self, name: &str, condition: Condition) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        self.change_conditions(name, |all| all.remove(condition));
        self.tell_locked(name, condition.end_command()).await
    }

    /// Whether a fault has changed the wall clock of a node.
    pub(crate) fn has_wrong_clock(&self, name: &str) -> bool {
        let state = self.state.lock();
        let mut all = state.conditions.get(name).into_iter().flat_map(|all| &all.0);
        all.any(|(condition, _)| condition.is_like(Condition::ANY_CLOCK))
    }

    /// Puts a node that has just started under the conditions of its machine. The caller holds the node's lock.
    pub(super) async fn restore_conditions(&self, node: &NodeHandle) -> Result<(), NodeError> {
        let current =
            self.state.lock().conditions.get(&node.name).map(|all| all.at(self.context.clock.now()));
        for condition in current.into_iter().flatten() {
            carry_out(node, condition.start_command()).await?;
        }
        Ok(())
    }

    fn change_conditions(&self, name: &str, change: impl FnOnce(&mut Conditions)) {
        change(self.state.lock().conditions.entry(name.to_owned()).or_default());
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_restart_keeps_what_a_clock_has_drifted_and_a_hog_beside_it() {
        let began = Instant::now();
        let mut all = Conditions::default();
        all.set(Condition::Clock { offset_ms: 7, drift: 0.0 }, began);
        all.set(Condition::CpuHog, began);
        all.set(Condition::Clock { offset_ms: -5_000, drift: 0.01 }, began);

        let later = all.at(began + Duration::from_secs(10));
        assert!(
            matches!(later[..], [Condition::CpuHog, Condition::Clock { offset_ms: -4_900, .. }]),
            "{later:?}"
        );
    }
}
