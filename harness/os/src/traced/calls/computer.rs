//! The calls that would show the real computer: its memory, its load and its chance.

use std::mem::offset_of;
use std::time::Duration;

use rustix::io::Errno;

use super::time_of_calls;
use crate::traced::host::{ARCH_SET_CPUID, PAGE_BYTES};
use crate::traced::{Buffer, Call, MEMORY_BYTES, Memory, Next, Only, Outcome, Parts, Rule, rules};

pub(super) const RULES: &[Rule] = rules![
    SYS_getrandom(Hex, Size, Flags) => getrandom,
    SYS_sysinfo(Hex) => sysinfo,
    SYS_getrusage(Int, Hex) => getrusage,
    SYS_times(Hex) => times,
    SYS_mincore(Hex, Size, Hex) => mincore,
    // As on a processor that cannot trap `cpuid`. The trap is the tracer's.
    SYS_arch_prctl(Flags) if Only::OneOf(0, &[ARCH_SET_CPUID as u32]) => |_, _| Err(Errno::NODEV),
];

fn getrandom(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [address, length, flags, ..] = call.arguments;
    if flags as u32 & !(libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE) != 0 {
        return Err(Errno::INVAL);
    }
    let mut bytes = vec![0; length.min(RANDOM_BYTES_MAX) as usize];
    call.fill_random(&mut bytes);
    Ok(Next::Done(call.memory.scatter(&[Buffer { address, length }], 0, &bytes)? as u64))
}

fn sysinfo(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    // Each of these fields begins a word, the rest of which is padding.
    let fields = [
        (offset_of!(libc::sysinfo, uptime), uptime(call).as_secs()),
        (offset_of!(libc::sysinfo, totalram), MEMORY_BYTES),
        (offset_of!(libc::sysinfo, freeram), MEMORY_BYTES / 2),
        (offset_of!(libc::sysinfo, procs), call.processes_of(call.machine).len() as u64),
        (offset_of!(libc::sysinfo, mem_unit), 1),
    ];
    let mut words = [0; size_of::<libc::sysinfo>() / WORD_BYTES];
    for (offset, value) in fields {
        words[offset / WORD_BYTES] = value;
    }
    call.memory.write(call.arguments[0], &words)?;
    Ok(Next::Done(0))
}

fn getrusage(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let time = match call.int(0) {
        libc::RUSAGE_SELF => call.processor_time(libc::CLOCK_PROCESS_CPUTIME_ID)?,
        libc::RUSAGE_THREAD => call.processor_time(libc::CLOCK_THREAD_CPUTIME_ID)?,
        libc::RUSAGE_CHILDREN => time_of_calls(call.own_process().calls_of_children),
        _ => return Err(Errno::INVAL),
    };
    match call.arguments[1] {
        0 => Err(Errno::FAULT),
        address => write_usage(call.memory, address, time).map(|()| Next::Done(0)),
    }
}

/// Writes an `rusage` that has only this time in user mode, and the usual memory. It does nothing for a null pointer.
pub(super) fn write_usage(memory: Memory, address: u64, time: Duration) -> Result<(), Errno> {
    let mut words = [0; size_of::<libc::rusage>() / WORD_BYTES];
    words[..2].copy_from_slice(&[time.as_secs(), time.subsec_micros().into()]);
    words[offset_of!(libc::rusage, ru_maxrss) / WORD_BYTES] = RESIDENT_KIB;
    memory.write_optional(address, &words)
}

fn times(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let ticks = |time: Duration| time.as_millis() as u64 / TICK_MS;
    let process = call.own_process();
    let [own, of_children] = [process.calls, process.calls_of_children].map(time_of_calls).map(ticks);
    call.memory.write_optional(call.arguments[0], &[own, 0, of_children, 0])?;
    Ok(Next::Done(ticks(uptime(call))))
}

/// Each page appears to be in memory.
fn mincore(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    const RESIDENT: [u8; 4096] = [1; 4096];

    let [_, length, address, ..] = call.arguments;
    call.perform()?;
    let list = Buffer { address, length: length.div_ceil(PAGE_BYTES as u64) };
    for written in (0..list.length as usize).step_by(RESIDENT.len()) {
        call.memory.scatter(&[list], written, &RESIDENT)?;
    }
    Ok(Next::Done(0))
}

fn uptime(call: &Call<'_>) -> Duration {
    Duration::from_nanos(call.uptime_offset_ns(call.machine) + call.now_ns())
}

/// What each process seems to hold in memory. The real figure does not repeat.
pub(crate) const RESIDENT_KIB: u64 = 16 << 10;
const WORD_BYTES: usize = size_of::<u64>();
/// The most that one call returns, by getrandom(2).
const RANDOM_BYTES_MAX: u64 = (32 << 20) - 1;
/// `USER_HZ` is 100.
const TICK_MS: u64 = 10;
