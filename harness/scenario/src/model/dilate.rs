//! More time for the same scenario, where time is real: a busy machine is late, and that is no failure.
//!
//! A run with a time factor also extends the wait for audits, and the time that a leaving node has to deliver its last
//! messages. In `sim`, the factor extends only the wait for audits and the real time for which a run may stand still.

use std::num::NonZeroU32;

use super::{Action, CallResult, ConfirmResult, Rule, Scenario, Spawn, SpawnResult};

impl Scenario {
    /// The same scenario, in which everything that must happen within some time may take `factor` times as long, and so
    /// may the run. What must not happen, how long faults hold and how long loads last stays as it is, and so does a
    /// step whose call, spawn or name must be refused in time: it would only wait longer.
    #[must_use]
    pub fn dilated(&self, factor: NonZeroU32) -> Self {
        let mut dilated = self.clone();
        let factor = factor.get();
        dilated.timeout = dilated.timeout.saturating_mul(factor);
        dilated.calm = dilated.calm.map(|calm| calm.saturating_mul(factor));
        for step in &mut dilated.steps {
            let is_refusal = matches!(
                step.action,
                Action::Call { expect: CallResult::Timeout, .. }
                    | Action::Spawn(Spawn { expect: SpawnResult::Timeout, .. })
                    | Action::Confirm { expect: ConfirmResult::Refused, .. }
            );
            if !is_refusal {
                step.within = step.within.saturating_mul(factor);
            }
        }
        for fault in &mut dilated.command_faults {
            fault.within = fault.within.saturating_mul(factor);
        }
        for expectation in &mut dilated.expectations {
            if let Rule::Eventually { within: Some(within), .. } | Rule::Command { within, .. } =
                &mut expectation.rule
            {
                *within = within.saturating_mul(factor);
            }
        }
        dilated
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Vocabulary, load_str};

    const S: Duration = Duration::from_secs(1);

    #[test]
    fn what_must_happen_in_time_may_take_longer_and_nothing_else_changes() {
        let text = r#"
            about = "x"
            timeout = "20s"

            [[node]]
            name = "n"
            count = 2

            [[process]]
            on = "n1"
            behaviour = "echo"
            label = "e"

            [[step]]
            await = "nodes.all(n, n.members.size() == 2)"
            for = "1s"
            within = "3s"

            [[step]]
            register = { process = "e", global = "svc", confirmed = true, expect = "refused" }
            within = "2s"

            [[step]]
            fault = { pause = "n2", hold = "2s" }

            [[expect]]
            id = "comes"
            eventually = "nodes.all(n, n.members.size() == 2)"
            within = "4s"

            [[expect]]
            id = "stays"
            always = "nodes.all(n, n.members.size() == 2)"
        "#;
        let plain = &load_str("x.toml", text, &Vocabulary::default()).expect("it is right")[0];
        let dilated = plain.dilated(NonZeroU32::new(3).expect("three"));
        assert_eq!(dilated.timeout, 60 * S);
        let within: Vec<Duration> = dilated.steps.iter().map(|step| step.within).collect();
        assert_eq!(within, [9 * S, 2 * S, 30 * S]);
        assert!(
            matches!(&dilated.expectations[0].rule, Rule::Eventually { within: Some(w), .. } if *w == 12 * S)
        );
        let actions = |of: &Scenario| of.steps.iter().map(|step| step.action.clone()).collect::<Vec<_>>();
        assert_eq!(actions(&dilated), actions(plain));
        assert_eq!(dilated.expectations[1], plain.expectations[1]);
    }

    #[test]
    fn a_spawn_that_must_time_out_keeps_its_deadline() {
        let text = r#"
            about = "x"

            [[node]]
            name = "n"
            count = 2

            [[step]]
            spawn = { from = "n1", on = "n2", factory = "echo", label = "prompt" }
            within = "2s"

            [[step]]
            spawn = { from = "n1", on = "n2", factory = "echo", label = "late", expect = "timeout" }
            within = "2s"
        "#;
        let plain = &load_str("x.toml", text, &Vocabulary::default()).expect("it is right")[0];
        let dilated = plain.dilated(NonZeroU32::new(3).expect("three"));
        let within: Vec<Duration> = dilated.steps.iter().map(|step| step.within).collect();
        assert_eq!(within, [6 * S, 2 * S]);
    }
}
