//! Promises within one node that a process can check by itself.
//!
//! A drill draws operations from a seed, does them with processes of its own, and compares each result with a sequential
//! reference. So it needs no trace and no bounds, and it runs beside the other acts and faults without showing in them.

mod groups;
mod mailbox;
mod server;
mod supervisor;
mod support;
mod timers;

use std::time::Duration;

use regatta::Context;
use tokio::time::sleep;

use crate::dice::Dice;
use crate::trace::Drill;
pub(crate) use support::Mismatch;

/// A drill that has not ended after so many seconds waits for something that never comes.
const SECONDS_MAX: u32 = 20;

pub(crate) async fn run(drill: Drill, seed: u64, context: Context) -> Result<(), Mismatch> {
    let dice = Dice::new(seed);
    let drilling = async {
        match drill {
            Drill::Mailbox => mailbox::run(dice, context).await,
            Drill::Timers => timers::run(dice, context).await,
            Drill::Server => server::run(dice, context).await,
            Drill::Supervisor => supervisor::run(dice, context).await,
            Drill::Groups => groups::run(dice, context).await,
        }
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
        () = patience => support::expect("its end", false, true),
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
