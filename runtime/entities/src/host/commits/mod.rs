//! Commits the outcomes of all kinds that share a store, in batches.
//!
//! | File | Its one job |
//! |---|---|
//! | `committer` | the process: gathers outcomes, and chooses how to send them |
//! | `batches` | which outcomes go into the next batch |
//! | `share` | one kind's share of a batch: what the store gets of it, and what follows from the store's answer |
//! | `joint`, `apart` | sends a batch as one commit; sends one kind's share by itself |
//! | `hints` | tells receivers, effects and readers what was committed |

mod apart;
mod batches;
pub(crate) mod committer;
mod hints;
mod joint;
mod share;
