//! Which bug a finding shows, and whether the scenario lists that bug as known.
//!
//! A wrong guess can split one bug into two findings, or hide one bug behind another. In doubt, this module splits.
//!
//! | File | Job |
//! |---|---|
//! | `signature` | makes the signature of a failure from its subject and its kind |
//! | `frozen` | has the words of signatures, which never change |
//! | `place` | names a line of code so that the name survives edits elsewhere |
//! | `wording` | removes the data from a message |
//! | `known` | sorts the failures of a run into known bugs, their consequences, and new bugs |

mod frozen;
mod known;
mod place;
mod signature;
mod wording;

pub(super) use known::sort_out;
pub(crate) use known::{line_to_set_aside, why_not_known};
pub(crate) use signature::Signature;
