//! The calls on cores and priorities. A thread reads back what was set, but only the seed decides which thread runs.

use rustix::io::Errno;

use crate::traced::{CORES, Call, Next, Outcome, Parts, Rule, rules};

pub(super) const RULES: &[Rule] = rules![
    SYS_getcpu(Hex, Hex) => getcpu,
    SYS_sched_getaffinity(Int, Int, Hex) => affinity,
    SYS_sched_setaffinity(Int, Int, Hex) => set_affinity,
    SYS_sched_getscheduler(Int) => |call, _| Ok(Next::Done(of_first_argument(call)?.policy as u64)),
    SYS_sched_setscheduler(Int, Int, Hex) => set_policy,
    SYS_sched_getparam(Int, Hex) => parameter,
    SYS_sched_setparam(Int, Hex) => |call, _| check_parameter(call, call.arguments[1]),
    SYS_sched_rr_get_interval(Int, Hex) => time_slice,
    SYS_getpriority(Int, Int) => |call, _| Ok(Next::Done((NICE_MAX + 1 - *nice(call)?) as u64)),
    SYS_setpriority(Int, Int, Int) => set_nice,
    SYS_ioprio_get(Int, Int) => |call, _| Ok(Next::Done(call.caller().scheduling.io_priority as u64)),
    SYS_ioprio_set(Int, Int, Int) => set_io_priority,
];

/// The settings of a thread, which its new threads and processes inherit.
#[derive(Clone, Copy)]
pub(crate) struct Scheduling {
    /// A bit for each core.
    cores: u8,
    policy: i32,
    pub(crate) nice: i32,
    io_priority: i32,
}

impl Default for Scheduling {
    fn default() -> Self {
        Self { cores: ALL_CORES, policy: libc::SCHED_OTHER, nice: 0, io_priority: 0 }
    }
}

/// Always the first core, as in the vDSO.
fn getcpu(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    call.memory.write_optional(call.arguments[0], &0_u32)?;
    call.memory.write_optional(call.arguments[1], &0_u32)?;
    Ok(Next::Done(0))
}

fn affinity(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let length = call.int(1) as usize;
    if length == 0 || !length.is_multiple_of(size_of::<u64>()) {
        return Err(Errno::INVAL);
    }
    let cores = u64::from(of_thread(call, call.int(0))?.cores);
    call.memory.write(call.arguments[2], &cores)?;
    Ok(Next::Done(size_of_val(&cores) as u64))
}

fn set_affinity(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let cores = call.memory.read::<u8>(call.arguments[2])? & ALL_CORES;
    if cores == 0 || call.int(1) == 0 {
        return Err(Errno::INVAL);
    }
    of_thread(call, call.int(0))?.cores = cores;
    Ok(Next::Done(0))
}

fn set_policy(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let policy = call.int(1);
    match policy & !libc::SCHED_RESET_ON_FORK {
        libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE => check_parameter(call, call.arguments[2])?,
        libc::SCHED_FIFO | libc::SCHED_RR => return Err(Errno::PERM),
        _ => return Err(Errno::INVAL),
    };
    of_first_argument(call)?.policy = policy;
    Ok(Next::Done(0))
}

/// Only the policies for real time have a parameter other than zero, and they need privileges.
fn parameter(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    of_first_argument(call)?;
    call.memory.write(call.arguments[1], &0_i32)?;
    Ok(Next::Done(0))
}

fn check_parameter(call: &mut Call<'_>, address: u64) -> Outcome {
    of_first_argument(call)?;
    if call.memory.read_optional(address)? == Some(0_i32) { Ok(Next::Done(0)) } else { Err(Errno::INVAL) }
}

/// Zero stands for a turn without a limit.
fn time_slice(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    of_first_argument(call)?;
    call.memory.write(call.arguments[1], &[0_u64; 2])?;
    Ok(Next::Done(0))
}

fn set_nice(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let wanted = call.int(2).clamp(-NICE_MAX - 1, NICE_MAX);
    let nice = nice(call)?;
    if wanted < *nice {
        return Err(Errno::ACCESS);
    }
    *nice = wanted;
    Ok(Next::Done(0))
}

fn set_io_priority(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    // The class is in the bits from 13 on: see ioprio_set(2). The first class is for real time.
    match call.int(2) >> 13 {
        0 | 2 | 3 => call.caller().scheduling.io_priority = call.int(2),
        1 => return Err(Errno::PERM),
        _ => return Err(Errno::INVAL),
    }
    Ok(Next::Done(0))
}

/// The caller stands in for a process group or a user.
fn nice<'a>(call: &'a mut Call<'_>) -> Result<&'a mut i32, Errno> {
    let tid = match call.int(0).cast_unsigned() {
        libc::PRIO_PROCESS => call.int(1),
        libc::PRIO_PGRP | libc::PRIO_USER => 0,
        _ => return Err(Errno::INVAL),
    };
    Ok(&mut of_thread(call, tid)?.nice)
}

fn of_first_argument<'a>(call: &'a mut Call<'_>) -> Result<&'a mut Scheduling, Errno> {
    if call.int(0) < 0 { Err(Errno::INVAL) } else { of_thread(call, call.int(0)) }
}

/// Zero names the caller, which also stands in for `init`.
fn of_thread<'a>(call: &'a mut Call<'_>, tid: i32) -> Result<&'a mut Scheduling, Errno> {
    let thread = if matches!(tid, 0 | 1) {
        call.thread
    } else {
        call.find_thread(call.machine, tid).ok_or(Errno::SRCH)?
    };
    Ok(&mut call.thread_mut(thread).scheduling)
}

const ALL_CORES: u8 = (1 << CORES) - 1;
const NICE_MAX: i32 = 19;
