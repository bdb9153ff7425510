//! The suite of the second release. It changes both requests: one so that the first release still reads it, and one not.

mod shop;

use std::collections::BTreeMap;
use std::process::ExitCode;

use regatta_harness::history::History;
use serde::{Deserialize, Serialize};

const RELEASE: u32 = 2;

/// Compatible: a new variant, even before the old one, and an optional field. The next release may use them.
#[derive(Debug, Serialize, Deserialize)]
enum Order {
    Return { tickets: u32 },
    Buy { coupon: Option<String>, tickets: u32 },
}

/// Incompatible: the field was `amount`. `#[serde(rename = "amount")]` would mend it.
#[derive(Debug, Serialize, Deserialize)]
struct Payment {
    cents: u32,
}

impl shop::Request for Order {
    fn of(tickets: u32) -> Self {
        Self::Buy { coupon: None, tickets }
    }

    fn number(&self) -> u32 {
        match self {
            Self::Return { .. } => 0,
            Self::Buy { tickets, .. } => *tickets,
        }
    }
}

impl shop::Request for Payment {
    fn of(cents: u32) -> Self {
        Self { cents }
    }

    fn number(&self) -> u32 {
        self.cents
    }
}

fn main() -> ExitCode {
    let mut behaviours = shop::behaviours::<Order, Payment>();
    behaviours.add_checker("releases-meet", releases_meet);
    regatta_harness::suite(shop::SCENARIOS, behaviours)
}

/// Each release has answered the other one, and one node has gone forth, back and forth again.
fn releases_meet(history: &History) -> Result<(), String> {
    let answers = history.recorded::<shop::Answer>(shop::ANSWERED)?;
    for (caller, server) in [(1, 2), (2, 1)] {
        if !answers.iter().any(|(_, answer)| (answer.caller, answer.server) == (caller, server)) {
            return Err(format!("release {server} has never answered release {caller}"));
        }
    }

    let mut releases = BTreeMap::<_, Vec<u32>>::new();
    for (_, answer) in &answers {
        releases.entry(&answer.node).or_default().push(answer.caller);
    }
    releases.values_mut().for_each(Vec::dedup);
    if releases.values().any(|of_node| of_node == &[1, 2, 1, 2]) {
        Ok(())
    } else {
        Err(format!("no node was rolled back: they ran {releases:?}"))
    }
}
