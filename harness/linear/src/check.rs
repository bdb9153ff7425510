//! The verdict on a whole history: each key is searched by itself.

use std::collections::BTreeMap;
use std::fmt;

use regatta_text::{name_text, plural};

use crate::history::{End, History, Operation};
use crate::model::Model;
use crate::models::{Shortcut, Timed};
use crate::search::{Found, search};
use crate::violation::{NoOrder, Row, Violation, Wording, short};

/// The default bound on the search of one key: see [`check_within`].
pub const STEPS_MAX: u64 = 20_000_000;
/// A key with more operations is not searched only to explain a violation that is already known.
const EXPLAINED_MAX: usize = 10_000;

/// The result of a [`check`], or of judging another [`Property`](crate::Property).
#[derive(Debug, Clone)]
#[must_use]
pub enum Verdict {
    /// Some order explains all answers, and there is at least one answer. For another property: it holds, and the history
    /// could have shown otherwise.
    Linearizable,
    /// No order does, or the property is violated.
    Violation(Box<Violation>),
    /// The history proves nothing either way.
    Unknown(Undecided),
}

/// Why a verdict is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Undecided {
    /// No operation has an answer.
    #[non_exhaustive]
    NoAnswer {
        /// How many operations were invoked.
        invoked: usize,
        /// Why the last one that ended has no answer.
        last_reason: Option<String>,
    },
    /// The search reached its bound, and no other key has a violation.
    #[non_exhaustive]
    Bound {
        /// The first key whose search did.
        key: Option<String>,
        /// How many operations of that key have an answer.
        answered: usize,
        /// How many may or may not have taken effect.
        unanswered: usize,
        /// The first operation that no order so far explains, as text.
        unexplained: String,
    },
    /// The check could not have failed. The text says what the history lacks.
    NoEvidence(String),
    /// The clients have broken a rule of the check, as by appending an element twice. The text says where.
    Unusable(String),
    /// Under snapshot isolation, the search for an order of the appends that no read shows reached its bound.
    #[non_exhaustive]
    UnreadAppends {
        /// The key at which it stopped, as text.
        key: String,
    },
}

/// Checks a history against a model, within [`STEPS_MAX`] steps.
pub fn check<M: Model>(model: &M, history: &History<M::Input, M::Output>) -> Verdict {
    check_within(model, history, STEPS_MAX)
}

/// Like [`check`], with another bound on time and memory.
///
/// A step is one try of an operation; remembering a state counts as 32, and one more for each 16 bytes of its
/// [size](Model::size). The search of a key may take `steps_max` steps, and 512 more for each operation, so that length alone
/// never reaches the bound while states are small. Each key that reaches it halves it for the others.
/// The verdict does not depend on the speed of the machine.
pub fn check_within<M: Model>(model: &M, history: &History<M::Input, M::Output>, steps_max: u64) -> Verdict {
    let operation = |it: &Operation<M::Input, M::Output>| {
        format!("{} → {}", short(&it.input), it.output().map_or_else(|| "?".to_owned(), short))
    };
    check_worded(model, history, steps_max, &Wording { operation: &operation, state: &short })
}

pub(crate) fn check_worded<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    steps_max: u64,
    wording: &Wording<'_, M>,
) -> Verdict {
    if let Some(why) = without_answer(history) {
        return Verdict::Unknown(why);
    }

    let mut keys: BTreeMap<Option<String>, Vec<&Operation<_, _>>> = BTreeMap::new();
    for operation in history.operations.iter().filter(|operation| !operation.has_failed()) {
        keys.entry(model.key(&operation.input)).or_default().push(operation);
    }

    let blind = without_evidence(model, keys.values());
    let mut steps_max = steps_max;
    let mut undecided = None;
    for (key, operations) in keys {
        match shortcut(model, &operations) {
            Shortcut::Linearizable => continue,
            Shortcut::Refuted(refutation) => {
                // The verdict stands. A short search may still find an earlier wrong answer, and the order that leads to it.
                let found = (operations.len() <= EXPLAINED_MAX).then(|| search(model, &operations, 0));
                debug_assert!(!matches!(found, Some(Found::Order)), "an order exists despite {refutation:?}");
                return match found {
                    Some(Found::DeadEnd(dead_end)) => NoOrder::searched(key, &operations, &dead_end, wording),
                    _ => NoOrder::refuted(key, &operations, &refutation, wording),
                }
                .verdict();
            }
            Shortcut::Undecided => {}
        }

        match search(model, &operations, steps_max) {
            Found::Order => {}
            Found::DeadEnd(dead_end) => {
                return NoOrder::searched(key, &operations, &dead_end, wording).verdict();
            }
            Found::Bound(stuck) => {
                let answered = operations.iter().filter(|operation| operation.output().is_some()).count();
                let unanswered = operations.len() - answered;
                let unexplained = Row::new(operations[stuck], wording).to_string();
                undecided.get_or_insert(Undecided::Bound { key, answered, unanswered, unexplained });
                steps_max /= 2;
            }
        }
    }
    undecided.or(blind).map_or(Verdict::Linearizable, Verdict::Unknown)
}

/// Says so if the operations of no key could have shown a fault.
fn without_evidence<'a, M: Model<Input: 'a, Output: 'a>>(
    model: &M,
    keys: impl Iterator<Item = &'a Vec<&'a Operation<M::Input, M::Output>>>,
) -> Option<Undecided> {
    let mut why = None;
    for operations in keys {
        let observed = Vec::from_iter(operations.iter().map(|it| (&it.input, it.output())));
        why = Some(model.lacks_evidence(&observed)?);
    }
    why.map(|why| Undecided::NoEvidence(why.to_owned()))
}

fn shortcut<M: Model>(model: &M, operations: &[&Operation<M::Input, M::Output>]) -> Shortcut {
    let timed = operations.iter().map(|it| Timed {
        input: &it.input,
        output: it.output(),
        invoked: it.invoked.position,
        answered: it.answered_at(),
    });
    model.shortcut(&timed.collect::<Vec<_>>())
}

/// Why there is nothing to judge, if no operation has an answer.
pub(crate) fn without_answer<I, O>(history: &History<I, O>) -> Option<Undecided> {
    (history.answered() == 0).then(|| {
        let last_reason = history.operations.iter().rev().find_map(|operation| match &operation.ended {
            Some((_, End::Failed(reason) | End::GivenUp(reason))) => Some(reason.clone()),
            _ => None,
        });
        Undecided::NoAnswer { invoked: history.len(), last_reason }
    })
}

impl fmt::Display for Undecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAnswer { invoked: 0, .. } => {
                write!(f, "no operation was invoked: there is nothing to judge")
            }
            Self::NoAnswer { invoked, last_reason } => {
                write!(f, "{} and no answer: there is nothing to judge", plural(*invoked, "operation"))?;
                last_reason.iter().try_for_each(|reason| write!(f, "\nthe last error: {}", name_text(reason)))
            }
            Self::NoEvidence(why) => write!(f, "the history proves nothing: {why}"),
            Self::Unusable(why) => f.write_str(why),
            Self::UnreadAppends { key } => {
                write!(f, "the search reached its bound on the appends to the key {key} that no read shows")?;
                write!(f, "\nsnapshot isolation depends on their order; read each list at the end")?;
                write!(f, "\n`regatta linear --steps` can search a history for longer")
            }
            Self::Bound { key, answered, unanswered, unexplained } => {
                write!(
                    f,
                    "the search reached its bound on {answered} answered and {unanswered} unanswered operations"
                )?;
                key.iter().try_for_each(|key| write!(f, " of the key {}", name_text(key)))?;
                write!(f, "\nit found no order that explains\n  {unexplained}")?;
                write!(f, "\nuse more keys, fewer clients at a time, or fewer different operations")?;
                write!(f, "\n`regatta linear --steps` can search a history for longer")
            }
        }
    }
}
