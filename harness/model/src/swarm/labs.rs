//! The file that runs the drills that need calm. Most of them start runtimes and nodes of their own.

use super::inline::inline;
use crate::drills;
use crate::trace::{Act, Drill};

/// One seed in so many has this file.
const EVERY: u64 = 33;

pub(super) fn write(seed: u64) -> Option<String> {
    if seed % EVERY != EVERY / 2 {
        return None;
    }

    let constants = if seed.is_multiple_of(2) { "seeded" } else { "usual" };
    let mut text = format!(
        "about = \"Drills with runtimes and nodes of their own.\"\n\
         worlds = [\"sim\"]\nseed = {seed}\ntimeout = \"10min\"\nconstants = \"{constants}\"\n\n\
         [[node]]\nname = \"n1\"\n\n\
         [[process]]\non = \"n1\"\nbehaviour = \"player\"\nlabel = \"a\"\n\n\
         [[expect]]\nid = \"semantics\"\nhistory = \"semantics\"\n"
    );
    for &of in Drill::ALL.iter().filter(|drill| !Drill::AMONG_ACTS.contains(drill)) {
        text += &format!("\n[[step]]\nact = \"a\"\nwith = {}\n", inline(&Act::Drill { of, seed }));
    }
    Some(text + &format!("\n[[step]]\nsleep = \"{}s\"\n", drills::LAB_SECONDS_MAX + 1))
}
