//! A group of local processes that join many times, leave and end, and a monitor that comes and goes.

use std::sync::Arc;

use parking_lot::Mutex;
use regatta::{Context, Pid, Received};

use crate::checks::{Mismatch, drain, expect, settle};
use crate::dice::Dice;

const OPERATIONS: usize = 20;

pub(super) async fn run(mut dice: Dice, mut context: Context) -> Result<(), Mismatch> {
    let runtime = context.runtime().clone();
    let group = format!("group of {}", context.pid());
    let reached = Arc::<Mutex<Vec<Pid>>>::default();
    let mut processes = [(); 3].map(|()| start_member(&context, &reached));
    let mut members: Vec<Pid> = Vec::new();
    // With the members that it has told of.
    let mut monitor = None;

    for _ in 0..OPERATIONS {
        let index = dice.below(processes.len());
        let pid = processes[index];
        match dice.below(10) {
            0..=3 => {
                expect("`join_group`", runtime.join_group(&group, pid).is_ok(), true)?;
                members.push(pid);
            }
            4..=5 => expect("`leave_group`", runtime.leave_group(&group, pid), remove(&mut members, pid))?,
            6 => {
                context.monitor(pid);
                runtime.kill(pid);
                members.retain(|member| *member != pid);
                processes[index] = start_member(&context, &reached);
            }
            7 => match monitor.take() {
                Some((reference, _)) => {
                    expect("`demonitor_group`", context.demonitor_group(reference), true)?;
                }
                None => monitor = context.monitor_group(&group),
            },
            _ => {
                let report = context.send_group(&group, vec![0]).await;
                settle().await;
                let mut each = sorted(&members);
                each.dedup();
                let reached = sorted(&std::mem::take(&mut *reached.lock()));
                expect("`send_group`", (report.processes, reached), (each.len(), each))?;
            }
        }

        settle().await;
        expect("`group_members`", sorted(&runtime.group_members(&group)), sorted(&members))?;
        let exists = runtime.which_groups().iter().any(|name| name.as_str() == group);
        expect("the group exists", exists, !members.is_empty())?;

        let mut notices = drain(&mut context).await;
        // Memberships end before others learn of the end, so a `Down` is the last entry.
        notices.pop_if(|last| matches!(last, Received::Down { .. }));
        match &mut monitor {
            Some((_, told)) => {
                notices.into_iter().try_for_each(|notice| follow(told, notice))?;
                expect("what the monitor has told", sorted(told), sorted(&members))?;
            }
            None => expect("notices without a monitor", notices, Vec::new())?,
        }
    }

    for pid in processes {
        runtime.kill(pid);
    }
    Ok(())
}

/// A process that adds itself to `reached` for each message.
fn start_member(context: &Context, reached: &Arc<Mutex<Vec<Pid>>>) -> Pid {
    let reached = reached.clone();
    let member = context.runtime().spawn(|mut context| async move {
        while let Received::Message(_) = context.recv().await {
            reached.lock().push(context.pid());
        }
    });
    member.pid()
}

fn follow(told: &mut Vec<Pid>, notice: Received) -> Result<(), Mismatch> {
    match notice {
        Received::GroupJoined { pids, .. } => {
            told.extend(pids);
            Ok(())
        }
        Received::GroupLeft { pids, .. } => pids
            .into_iter()
            .try_for_each(|pid| expect("a process that leaves was a member", remove(told, pid), true)),
        other => expect("another entry", Some(other), None),
    }
}

/// Removes one membership, if there is one.
fn remove(members: &mut Vec<Pid>, pid: Pid) -> bool {
    members.iter().position(|member| *member == pid).map(|place| members.remove(place)).is_some()
}

fn sorted(pids: &[Pid]) -> Vec<Pid> {
    let mut pids = pids.to_vec();
    pids.sort_unstable();
    pids
}
