//! Lets a sync take its time, and lets a fault strike at a write.
//!
//! A handler runs again after each wait, but a write must not. So the call keeps how far it has come. No signal ends these
//! waits, as none ends a wait for a real disk.

use std::time::Duration;

use regatta_types::WriteMoment;
use rustix::io::Errno;

use super::Disks;
use crate::files::{Inode, Made, Syncing, WRITTEN_BYTES_MAX, Waiting};
use crate::threads::Reason;
use crate::traced::{Blocked, Call, Next, Outcome};

/// A fault that has waited for a write strikes from a task of the harness. The writer stands still for a tick of its timers.
const TIME_TO_STRIKE: Duration = Duration::from_millis(1);

/// A call that waits.
struct Pending {
    until_ns: u64,
    then: Stage,
    made: Made,
}

enum Stage {
    /// The call has not been made yet.
    Make,
    /// Its data becomes durable, and the rest of its time begins.
    Persist { file: Option<Inode>, rest: Duration },
    /// The faults learn that its syncs are over. The program goes on before they strike, so that it can confirm the write.
    Return,
}

/// Goes on with a call that has waited. `None` if the call has yet to be made.
pub(super) fn resume(call: &mut Call<'_>, disks: &Disks) -> Option<Outcome> {
    let pending = call.has_waited().then(|| call.state::<Option<Pending>>().take())??;
    if !call.is_past(Some(pending.until_ns)) {
        return Some(block(call, pending));
    }
    let is_made = !matches!(pending.then, Stage::Make);
    is_made.then(|| advance(call, disks, pending.then, pending.made))
}

/// Ends a call that does not wait for the disk.
pub(super) fn finish(call: &mut Call<'_>, disks: &Disks, made: Made) -> Outcome {
    made.syncs.iter().try_for_each(Syncing::make_durable)?;
    if made.is_held {
        after(call, disks, TIME_TO_STRIKE, Stage::Make, made)
    } else {
        answer(call, disks, &made)
    }
}

/// Ends a call after the time of a sync. `file` is the file of which it syncs everything, if there is one.
pub(super) fn finish_slowly(call: &mut Call<'_>, disks: &Disks, made: Made, file: Option<Inode>) -> Outcome {
    made.result?;
    let [first, rest] = (call.spec(call.machine).sync_times)();
    let first = first.max(announce(&made, WriteMoment::During));
    after(call, disks, first, Stage::Persist { file, rest }, made)
}

fn advance(call: &mut Call<'_>, disks: &Disks, stage: Stage, made: Made) -> Outcome {
    match stage {
        Stage::Make => unreachable!("the handler makes the call"),
        Stage::Persist { file, rest } => {
            made.syncs.iter().try_for_each(Syncing::make_durable)?;
            if let Some(file) = file {
                disks.files.show(|shown| shown.sync(file));
            }
            after(call, disks, rest, Stage::Return, made)
        }
        Stage::Return => {
            announce(&made, WriteMoment::After);
            answer(call, disks, &made)
        }
    }
}

fn answer(call: &Call<'_>, disks: &Disks, made: &Made) -> Outcome {
    match made.result {
        Err(Errno::NOSPC | Errno::DQUOT) if !disks.caller(call).has_full_disk() => {
            Ok(Next::Limit("more room for files than the host has".to_owned()))
        }
        Ok(_) if disks.files.show(|shown| shown.has_too_much()) => {
            Ok(Next::Limit(format!("more than {} MiB of written files", WRITTEN_BYTES_MAX >> 20)))
        }
        result => Ok(Next::Done(result? as u64)),
    }
}

/// Returns how long the faults need to strike.
fn announce(made: &Made, moment: WriteMoment) -> Duration {
    let awaited = made.syncs.iter().filter(|sync| sync.announce(moment) == Waiting::Ends).count();
    if awaited > 0 { TIME_TO_STRIKE } else { Duration::ZERO }
}

fn after(call: &mut Call<'_>, disks: &Disks, time: Duration, then: Stage, made: Made) -> Outcome {
    if time.is_zero() {
        return advance(call, disks, then, made);
    }
    // The programs' own clock is a little ahead, and would round the wait up to one more tick.
    let until_ns = call.system.now_ns() + time.as_nanos() as u64;
    block(call, Pending { until_ns, then, made })
}

fn block(call: &mut Call<'_>, pending: Pending) -> Outcome {
    let blocked = Blocked::new(Reason::Sync, Vec::new()).until(Some(pending.until_ns)).uninterruptible();
    *call.state() = Some(pending);
    Ok(blocked.into())
}
