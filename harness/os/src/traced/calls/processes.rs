//! The calls that start and end threads and processes, and wait for them.

use std::mem::offset_of;
use std::time::Duration;

use rustix::io::Errno;

use super::computer::write_usage;
use super::{time_of_calls, users};
use crate::threads::{Reason, ThreadId};
use crate::traced::host::{SignalInfo, Stop};
use crate::traced::tracer::Place;
use crate::traced::{Blocked, Call, Next, Only, Outcome, Parts, Rule, SignalSet, bytes_of, rules};

pub(super) const RULES: &[Rule] = rules![
    SYS_clone(Flags, Hex) => |call, parts| clone(call, parts, call.int(0)),
    SYS_fork() => |call, parts| clone(call, parts, 0),
    SYS_vfork() => |call, parts| clone(call, parts, libc::CLONE_VFORK),
    SYS_execve(Hex, Hex, Hex) => |call, parts| execute(call, parts, call.arguments[0]),
    SYS_execveat(Int, Hex, Hex, Hex, Flags) => |call, parts| execute(call, parts, call.arguments[1]),
    SYS_exit(Int) => exit_thread,
    SYS_exit_group(Int) => |_, _| Ok(Next::Pass),
    SYS_set_tid_address(Hex) => set_tid_address,
    SYS_wait4(Int, Hex, Flags, Hex) => wait4,
    SYS_waitid(Int, Int, Hex, Flags, Hex) => waitid,
    SYS_prctl(Int) if Only::OneOf(0, WATCHED_SETTINGS) => prctl,
    SYS_personality(Flags) => personality,
];

fn clone(call: &mut Call<'_>, parts: &mut Parts, flags: i32) -> Outcome {
    let Call { thread, process, machine, arguments, number, .. } = *call;
    let has = |flag: i32| flags & flag != 0;
    // The tracer keeps descriptors and private futexes for each process, and one set of namespaces for each machine.
    let shares_memory = has(libc::CLONE_VM) && !has(libc::CLONE_THREAD | libc::CLONE_VFORK);
    if has(UNMODELLED_FLAGS) || shares_memory || has(libc::CLONE_FILES) != has(libc::CLONE_THREAD) {
        return Ok(Next::Limit(format!("`clone` with the flags {flags:#x}")));
    }

    if call.caller().place != Place::Inside {
        call.replace(number, &arguments)?;
        if call.advance()? != Stop::Cloned {
            return match call.tracee.result() {
                Err(Errno::AGAIN | Errno::NOMEM) => {
                    Ok(Next::Limit("more threads than the computer allows".to_owned()))
                }
                result => result.map(Next::Done),
            };
        }
        let tracee = call.tracee.await_child();

        let new = if has(libc::CLONE_THREAD) {
            call.add_thread(process, tracee)
        } else {
            let command = call.own_process().child;
            let child = call.add_process(machine, command, tracee);
            call.process_mut(child).signals.fault_action = call.own_process().signals.fault_action;
            call.process_mut(child).is_dumpable = call.own_process().is_dumpable;
            call.process_mut(child).vfork_parent = has(libc::CLONE_VFORK).then_some(thread);
            parts.fork(process, child);
            call.process(child).threads[0]
        };
        call.thread_mut(new).scheduling = call.caller().scheduling;
        call.thread_mut(new).credentials = call.credentials().clone();
        if has(libc::CLONE_CHILD_CLEARTID) {
            call.thread_mut(new).clear_at_exit = arguments[3];
        }
    }

    if call.has_vfork_child(thread) {
        return Ok(Blocked::new(Reason::Child, Vec::new()).uninterruptible().into());
    }
    call.complete().map(Next::Done)
}

fn execute(call: &mut Call<'_>, parts: &mut Parts, path: u64) -> Outcome {
    let Call { thread, process, arguments, number, memory, .. } = *call;
    call.record(memory.read_path(path)?.as_os_str().as_encoded_bytes());
    let others: Vec<ThreadId> =
        call.own_process().threads.iter().copied().filter(|it| *it != thread).collect();

    call.replace(number, &arguments)?;
    let stop = if others.is_empty() { call.advance()? } else { execute_beside(call, &others) };
    if stop != Stop::Executed {
        call.caller().place = Place::Exit;
        return call.tracee.result().map(Next::Done);
    }

    // Linux has given the caller the id of the main thread.
    others.into_iter().for_each(|other| call.remove_thread(other));
    call.tracee = call.own_process().tracee;
    call.caller().tracee = call.tracee;
    call.complete()?;
    call.begin_program(process);
    parts.exec(call, process);
    Ok(Next::Done(0))
}

/// An `execve` that succeeds kills the other threads, and waits until the tracer has reaped them.
///
/// This polls, because a wait for any child could take the status of a child that is not traced.
fn execute_beside(call: &Call<'_>, others: &[ThreadId]) -> Stop {
    let main = call.process(call.process).tracee;
    call.tracee.resume_to_boundary();
    loop {
        for tracee in others.iter().map(|id| call.thread(*id).tracee).chain([call.tracee]) {
            match tracee.wait_once(libc::WNOHANG) {
                Some(stop @ (Stop::Executed | Stop::Boundary)) => return stop,
                Some(stop @ Stop::Gone(_)) if tracee == main => return stop,
                Some(Stop::Gone(_)) | None => {}
                Some(_) => tracee.resume_to_boundary(),
            }
        }
        std::thread::sleep(EXECUTE_LOOK_EVERY);
    }
}

fn exit_thread(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let Call { thread, process, machine, tracee, arguments, .. } = *call;
    let forever = Blocked::new(Reason::Join, Vec::new()).uninterruptible();
    if call.has_waited() {
        return Ok(forever.into());
    }
    if call.thread_count(process) == 1 {
        return call.perform_as(libc::SYS_exit_group, &arguments).map(Next::Done);
    }

    if tracee == call.own_process().tracee {
        // The tracer reaches the descriptors of a process through its main thread, so that thread only appears to end.
        call.own_process().has_lost_main = true;
        tracee.set_mask(SignalSet::ALL);
        let _as_linux_does = call.memory.write_optional(call.caller().clear_at_exit, &0_u32);
        call.release_futexes(thread);
        return Ok(forever.into());
    }

    call.replace(libc::SYS_exit, &arguments)?;
    tracee.reap();
    call.remove_thread(thread);
    call.find_death_signals(machine);
    Ok(Next::Done(0))
}

fn set_tid_address(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    call.caller().clear_at_exit = call.arguments[0];
    Ok(Next::Pass)
}

/// Each change of a child wakes the threads of its parent.
fn wait4(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [pid, status, options, usage, ..] = call.arguments;
    match call.perform_as(libc::SYS_wait4, &[pid, status, options | NO_HANG])? {
        0 if options & NO_HANG == 0 => Ok(Blocked::new(Reason::Child, Vec::new()).into()),
        0 => Ok(Next::Done(0)),
        child => report_usage(call, child as i32, usage, true).map(|()| Next::Done(child)),
    }
}

fn waitid(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [kind, id, info, options, usage, _] = call.arguments;
    let info = if info == 0 { call.scratch(bytes_of(&SignalInfo::default())) } else { info };

    call.perform_as(libc::SYS_waitid, &[kind, id, info, options | NO_HANG])?;
    // It is zero if no child has changed.
    match call.memory.read::<i32>(info + offset_of!(SignalInfo, sender) as u64)? {
        0 if options & NO_HANG == 0 => Ok(Blocked::new(Reason::Child, Vec::new()).into()),
        0 => Ok(Next::Done(0)),
        child => {
            report_usage(call, child, usage, options & libc::WNOWAIT as u64 == 0).map(|()| Next::Done(0))
        }
    }
}

/// The time of a child that has ended passes to the parent that reaps it.
fn report_usage(call: &mut Call<'_>, child: i32, usage: u64, reaps: bool) -> Result<(), Errno> {
    let machine = call.machine;
    let calls = call.calls_of_ended(machine).get(&child).copied().unwrap_or(0);
    if reaps {
        call.calls_of_ended(machine).remove(&child);
        call.own_process().calls_of_children += calls;
    }
    write_usage(call.memory, usage, time_of_calls(calls))
}

fn prctl(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let value = call.arguments[1];
    match call.int(0) {
        libc::PR_SET_PDEATHSIG => {
            call.perform()?;
            call.own_process().signals.at_parent_death = (value != 0).then_some(value as i32);
        }
        libc::PR_GET_DUMPABLE => return Ok(Next::Done(call.own_process().is_dumpable.into())),
        libc::PR_SET_DUMPABLE if value <= 1 => call.own_process().is_dumpable = value == 1,
        libc::PR_GET_TSC => call.memory.write(value, &libc::PR_TSC_ENABLE)?,
        libc::PR_SET_TSC if value == libc::PR_TSC_ENABLE as u64 => {}
        // A filter of the program's own would also judge the calls that the tracer adds.
        libc::PR_SET_DUMPABLE | libc::PR_SET_TSC | libc::PR_SET_SECCOMP => return Err(Errno::INVAL),
        _ => return users::control(call),
    }
    Ok(Next::Done(0))
}

/// Address randomisation stays off.
fn personality(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let persona = call.arguments[0] | libc::ADDR_NO_RANDOMIZE as u64;
    call.perform_as(libc::SYS_personality, &[persona]).map(Next::Done)
}

const NO_HANG: u64 = libc::WNOHANG as u64;
const UNMODELLED_FLAGS: i32 = libc::CLONE_UNTRACED | libc::CLONE_NEWUSER;
const WATCHED_SETTINGS: &[u32] = &[
    libc::PR_SET_PDEATHSIG as u32,
    libc::PR_GET_DUMPABLE as u32,
    libc::PR_SET_DUMPABLE as u32,
    libc::PR_GET_TSC as u32,
    libc::PR_SET_TSC as u32,
    libc::PR_SET_SECCOMP as u32,
    libc::PR_GET_KEEPCAPS as u32,
    libc::PR_SET_KEEPCAPS as u32,
    libc::PR_SET_SECUREBITS as u32,
    libc::PR_CAPBSET_DROP as u32,
    libc::PR_CAP_AMBIENT as u32,
];
/// In real time. An `execve` takes a few times as long.
const EXECUTE_LOOK_EVERY: Duration = Duration::from_micros(100);
