//! Promises that are checked without the trace.
//!
//! A drill draws operations from a seed, does them with processes of its own, and compares each result with the one that it
//! expects. So it needs no bounds, and it does not show in the other acts. It runs on a node of the file, among its other
//! acts and under its faults. A check that needs calm is a test beside the code instead.

mod groups;
mod mailbox;
mod server;
mod supervisor;
mod timers;

use std::pin::Pin;
use std::time::Duration;

use regatta::Context;
use tokio::time::sleep;

use crate::checks::{Checked, expect};
use crate::dice::Dice;
use crate::trace::Drill;

/// A drill that has not ended after so many seconds waits for something that never comes.
const SECONDS_MAX: u32 = 20;

type Drilling = Pin<Box<dyn Future<Output = Checked> + Send>>;

pub(crate) async fn run(drill: Drill, seed: u64, context: Context) -> Checked {
    let dice = Dice::new(seed);
    let drilling: Drilling = match drill {
        Drill::Mailbox => Box::pin(mailbox::run(dice, context)),
        Drill::Timers => Box::pin(timers::run(dice, context)),
        Drill::Server => Box::pin(server::run(dice, context)),
        Drill::Supervisor => Box::pin(supervisor::run(dice, context)),
        Drill::Groups => Box::pin(groups::run(dice, context)),
    };

    // Second by second, so that a pause of the node counts as one.
    let patience = async {
        for _ in 0..SECONDS_MAX {
            sleep(Duration::from_secs(1)).await;
        }
    };

    tokio::select! {
        biased;
        result = drilling => result,
        () = patience => expect("its end", false, true),
    }
}

/// The promise that a drill checks.
pub(crate) const fn rule(drill: Drill) -> &'static str {
    match drill {
        Drill::Mailbox => "each kind of receive takes the first entry that it may",
        Drill::Timers => "timers fire in the order in which they are due and were set",
        Drill::Server => "a server starts and ends as its `init`, its parent and `stop` say",
        Drill::Supervisor => "a supervisor retries and counts failed starts, and leaves no child behind",
        Drill::Groups => "a group lists, notifies and reaches its local members",
    }
}
