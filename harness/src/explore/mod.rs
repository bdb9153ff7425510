//! Looks for failures that no scenario was written for: runs seed after seed in `sim`, and turns what fails into files.
//!
//! A seed becomes an ordinary scenario file, so everything that runs, explains and reduces a scenario works on a finding.
//!
//! | File | Job |
//! |---|---|
//! | `source` | from a seed to a scenario: by a generator, or by adding faults to a file |
//! | `rehearsal` | the first run of a file, which decides what its seeds check |
//! | `excuses` | which failures of that run the file itself explains |
//! | `search` | runs seeds on all cores, until the time or the seeds are used up |
//! | `tally` | counts runs and situations, and groups equal findings |
//! | `coverage` | counts which checks the runs have judged |
//! | `failed_faults` | notices a command that is a fault, and never succeeds |
//! | `known` | counts the runs that have met a known bug |
//! | `keep` | writes each finding as a file, shrunk, with the folder of its run |

mod coverage;
mod excuses;
mod failed_faults;
mod keep;
mod known;
mod rehearsal;
mod remarks;
mod search;
mod source;
mod tally;
#[cfg(test)]
mod tests;

pub(crate) use keep::{Keeping, keep};
pub(crate) use search::{Plan, search};
pub(crate) use source::Source;

/// How often progress is reported, at least.
const TICK: std::time::Duration = std::time::Duration::from_millis(100);
