//! The act that starts the callers of a pattern, and records what they find.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use super::player::Player;
use crate::checks::Mismatch;
use crate::dice::Dice;
use crate::patterns::{self, Caller};
use crate::trace::{Act, Answer, Combination, OpId, Pattern, Record};

/// The state of a node on which all callers of the latest pattern have got every result that they would get without faults.
const HELD: &str = "pattern-held";

impl Player {
    pub(super) fn combine(&self, act: &Act, combination: &Combination) {
        let Combination { pattern, callers, more, seed, .. } = *combination;
        let places: Vec<String> = combination.on.iter().filter_map(|role| self.stage.node_of(role)).collect();
        let Some(node) = self.stage.node().filter(|_| !places.is_empty()) else { return };
        let op = self.stage.begin(self.context.pid(), act, None);
        self.stage.finish(op, Answer::Done);
        self.stage.report_state(HELD, false);

        let unfinished = Arc::new(AtomicU8::new(callers));
        for number in 0..callers {
            let stage = self.stage.clone();
            let unfinished = unfinished.clone();
            node.runtime().spawn(|context| {
                let mut caller = Caller {
                    node: node.clone(),
                    context,
                    dice: Dice::apart(seed, &format!("caller {number}")),
                    notes: stage.notes(),
                    places: places.clone(),
                    name: String::new(),
                };
                async move {
                    for round in 0..=more {
                        caller.name = format!("pattern/{op}/{number}/{round}");
                        match patterns::run(pattern, &mut caller).await {
                            Ok(()) => {}
                            Err(mismatch) if !stage.is_running() && !outlasts_node(pattern, &mismatch) => {
                                return;
                            }
                            Err(mismatch) => return stage.record(&finding(op, pattern, &mismatch)),
                        }
                    }
                    if unfinished.fetch_sub(1, Relaxed) == 1 {
                        stage.report_state(HELD, true);
                    }
                }
            });
        }
    }
}

/// Whether a mismatch counts although the node has begun to leave.
fn outlasts_node(pattern: Pattern, mismatch: &Mismatch) -> bool {
    pattern == Pattern::Application && !mismatch.needs_calm
}

fn finding(op: OpId, pattern: Pattern, mismatch: &Mismatch) -> Record {
    let rule = patterns::rule(pattern).to_owned();
    let details = mismatch.to_string();
    if mismatch.needs_calm {
        Record::WrongIfCalm { op, rule, details }
    } else {
        Record::Wrong { rule, details }
    }
}
