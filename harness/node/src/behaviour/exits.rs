//! Which processes ended abnormally, up to a bound.

use crate::history::Event;

/// Exits that are kept; later ones are counted.
const EXITS_MAX: usize = 100;

/// The abnormal exits of a run.
#[derive(Debug, Default)]
pub struct Exits {
    /// The first ones, in order of their arrival.
    pub events: Vec<Event>,
    /// How many are missing there.
    pub left_out: u64,
}

impl Exits {
    pub(super) fn add(&mut self, event: &Event) {
        if self.events.len() < EXITS_MAX {
            self.events.push(event.clone());
        } else {
            self.left_out += 1;
        }
    }
}
