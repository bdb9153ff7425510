//! Commits the outcomes of all kinds that share a store, in batches.
//!
//! | File | Its one job |
//! |---|---|
//! | `committer` | the process: gathers outcomes, and waits for the commits under way |
//! | `pipelines`, `times` | which kinds commit together; which commits are slow |
//! | `pipeline` | when those kinds send their next commit |
//! | `queue`, `group` | which outcomes of a kind go into its next batch; the outcomes of one entity |
//! | `share` | one kind's share of a batch: what the store gets of it, and what follows from the store's answer |
//! | `joint`, `apart` | sends a batch as one commit; sends one kind's share by itself |
//! | `order` | the conditions that keep the direct messages of a joint commit in order |
//! | `hints` | tells receivers, effects and readers what was committed |

mod apart;
pub(crate) mod committer;
mod group;
mod hints;
mod joint;
mod order;
mod pipeline;
mod pipelines;
mod queue;
mod share;
mod times;
