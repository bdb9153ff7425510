//! Promises that are checked without the trace.
//!
//! A drill draws operations from a seed, does them with processes of its own, and compares each result with a sequential
//! reference. So it needs no bounds, and it does not show in the other acts. The drills in this folder run on a node of the
//! file. Those in the folders below have a [`lab`].

mod attach;
mod folder;
mod groups;
mod lab;
mod local;
mod mailbox;
mod nodes;
mod server;
mod supervisor;
mod support;
mod timers;
mod values;

use std::pin::Pin;
use std::time::Duration;

use regatta::Context;
use regatta::disk::DataFolder;
use tokio::time::{sleep, timeout};

use crate::dice::Dice;
use crate::trace::Drill;
use lab::Lab;
use support::Checked;

/// A drill that has not ended after so many seconds waits for something that never comes.
const SECONDS_MAX: u32 = 20;
/// The same for one that does not run among other acts.
pub(crate) const LAB_SECONDS_MAX: u64 = 100;

type Drilling = Pin<Box<dyn Future<Output = Checked> + Send>>;

pub(crate) async fn run(
    drill: Drill,
    seed: u64,
    context: Context,
    data: impl FnOnce() -> DataFolder,
) -> Checked {
    let dice = Dice::new(seed);
    let lab = || Lab::new(seed);
    let drilling: Drilling = match drill {
        Drill::Mailbox => Box::pin(mailbox::run(dice, context)),
        Drill::Timers => Box::pin(timers::run(dice, context)),
        Drill::Server => Box::pin(server::run(dice, context)),
        Drill::Supervisor => Box::pin(supervisor::run(dice, context)),
        Drill::Groups => Box::pin(groups::run(dice, context)),
        Drill::Folder => Box::pin(folder::run(dice, data())),
        Drill::Codec => Box::pin(values::codec::run(dice, lab()?)),
        Drill::Ids => Box::pin(values::ids::run(dice, lab()?)),
        Drill::Certificates => Box::pin(values::certificates::run(dice, lab()?)),
        Drill::Damage => Box::pin(values::damage::run(dice, lab()?)),
        Drill::Inspection => Box::pin(local::inspection::run(dice, lab()?)),
        Drill::Shutdown => Box::pin(local::shutdown::run(dice, lab()?)),
        Drill::Process => Box::pin(local::process::run(dice, lab()?)),
        Drill::Calls => Box::pin(nodes::calls::run(dice, lab()?)),
        Drill::Sends => Box::pin(nodes::sends::run(dice, lab()?)),
        Drill::Topics => Box::pin(nodes::topics::run(dice, lab()?)),
        Drill::Children => Box::pin(nodes::children::run(dice, lab()?)),
        Drill::Access => Box::pin(nodes::access::run(dice, lab()?)),
        Drill::Rates => Box::pin(nodes::rates::run(dice, lab()?)),
        Drill::Limits => Box::pin(nodes::limits::run(dice, lab()?)),
        Drill::Dials => Box::pin(nodes::dials::run(dice, lab()?)),
        Drill::Restarts => Box::pin(nodes::restarts::run(dice, lab()?)),
        Drill::Trust => Box::pin(nodes::trust::run(dice, lab()?)),
        Drill::Members => Box::pin(nodes::members::run(dice, lab()?)),
        Drill::Discovery => Box::pin(nodes::discovery::run(dice, lab()?)),
        Drill::Quorums => Box::pin(nodes::quorums::run(dice, lab()?)),
        Drill::Conflicts => Box::pin(nodes::conflicts::run(dice, lab()?)),
        Drill::Processes => Box::pin(attach::processes::run(dice, lab()?)),
        Drill::Tables => Box::pin(attach::tables::run(dice, lab()?)),
        Drill::Status => Box::pin(attach::status::run(dice, lab()?)),
        Drill::Operations => Box::pin(attach::operations::run(dice, lab()?)),
        Drill::Traces => Box::pin(attach::traces::run(dice, lab()?)),
    };

    if !Drill::AMONG_ACTS.contains(&drill) {
        // As a task, it is outside of every process, and no pause of this node stops it.
        let ended = tokio::spawn(timeout(Duration::from_secs(LAB_SECONDS_MAX), drilling)).await?;
        return support::expect_some("its end", ended.ok())?;
    }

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
        Drill::Folder => "a data folder has what was written to it",
        Drill::Codec => "a typed value is decoded as it was meant, or refused",
        Drill::Ids => "names and pids are read and written as their terms say",
        Drill::Certificates => "a certificate says what was issued, and is valid for exactly that time",
        Drill::Damage => "a damaged certificate or revocation list is refused",
        Drill::Inspection => "snapshots and counters show what was done to processes",
        Drill::Shutdown => "a runtime shuts down in order, and reports what it drops",
        Drill::Process => "a process yields, drops old messages, and ends with its first reason",
        Drill::Calls => "a call is answered, forwarded or refused as its types say, and is counted",
        Drill::Sends => "sends from outside of a process arrive, or fail with their cause",
        Drill::Topics => "a topic reaches each subscriber, and counts them",
        Drill::Children => "a supervisor lists and changes its children for any node",
        Drill::Access => "a peer may do exactly what the ACL grants",
        Drill::Rates => "a peer gets its rates and its quota, and no more",
        Drill::Limits => "a limit admits what it says, and no more",
        Drill::Dials => "a start or a dial fails with its cause",
        Drill::Restarts => "a second start replaces the first unless that answers, and a time may be endless",
        Drill::Trust => "a peer is connected only while its certificate is trusted",
        Drill::Members => "clients, hidden nodes and forgotten ones are no members",
        Drill::Discovery => "a node searches and dials with the promised pauses",
        Drill::Quorums => "a name needs its quorum, and a unique server or child ends in order",
        Drill::Conflicts => "rivals for a name are told who has won",
        Drill::Processes => "attach sorts, filters and shows processes as they are",
        Drill::Tables => "attach lists names, groups and factories page by page",
        Drill::Status => "a node reports its state, its peers and its traffic",
        Drill::Operations => "an operation has its effect, and a dry run has none",
        Drill::Traces => "a trace has each stage of its messages, up to its limits",
    }
}
