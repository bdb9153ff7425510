//! The clocks of a machine, and the calls that read them or sleep. Most readings make no call, and use the shared page.

use std::time::Duration;

use rustix::io::Errno;

use crate::threads::{Key, Reason};
use crate::traced::host::CLOCKS;
use crate::traced::tracer::SLACK_NS;
use crate::traced::{Blocked, Call, Kernel, MachineId, Next, Outcome, Parts, ProcessId, Rule, rules};

pub(super) const RULES: &[Rule] = rules![
    SYS_clock_gettime(Int, Hex) => clock_gettime,
    SYS_gettimeofday(Hex, Hex) => gettimeofday,
    SYS_time(Hex) => time,
    SYS_adjtimex(Hex) => |call, _| read_adjustment(call, call.arguments[0]),
    SYS_clock_adjtime(Int, Hex) => |call, _| read_adjustment(call, call.arguments[1]),
    SYS_nanosleep(Hex, Hex) => |call, _| sleep_for(call, call.arguments[0], call.arguments[1]),
    SYS_clock_nanosleep(Int, Flags, Hex, Hex) => clock_nanosleep,
    SYS_sched_yield() => sched_yield,
];

/// What a clock counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Clock {
    Wall,
    Uptime,
    Processor,
}

impl Clock {
    pub(super) const fn of(id: i32) -> Result<Self, Errno> {
        match id {
            libc::CLOCK_REALTIME
            | libc::CLOCK_REALTIME_COARSE
            | libc::CLOCK_REALTIME_ALARM
            | libc::CLOCK_TAI => Ok(Self::Wall),
            libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_BOOTTIME
            | libc::CLOCK_BOOTTIME_ALARM => Ok(Self::Uptime),
            // A negative id names a process or a thread.
            libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID | ..0 => Ok(Self::Processor),
            _ => Err(Errno::INVAL),
        }
    }
}

/// The processor time of so many calls. With no time at all, a loop that waits for that clock would never end.
pub(crate) const fn time_of_calls(calls: u64) -> Duration {
    Duration::from_micros(calls)
}

impl Kernel {
    /// The time since the start of the run. Readings of the clock may have moved it a little ahead of the simulation's.
    pub(crate) fn now_ns(&self) -> u64 {
        self.page.now_ns()
    }

    /// The simulation's time may have moved since the tracer has last run.
    pub(crate) fn catch_up(&self) {
        self.page.advance_to(self.system.now_ns().max(self.threads.now_ns()));
    }

    /// What a clock of a machine adds to [`now_ns`](Self::now_ns).
    pub(crate) fn clock_offset_ns(&self, machine: MachineId, clock: i32) -> Result<u64, Errno> {
        match Clock::of(clock)? {
            Clock::Wall => Ok((self.spec(machine).wall_offset_ns)()),
            Clock::Uptime => Ok(self.uptime_offset_ns(machine)),
            Clock::Processor => Err(Errno::INVAL),
        }
    }

    pub(super) fn processor_time_ns(&self, process: ProcessId) -> u64 {
        time_of_calls(self.process(process).calls).as_nanos() as u64
    }

    /// The time of a machine since 1970.
    pub(crate) fn wall(&self, machine: MachineId) -> Duration {
        Duration::from_nanos(self.now_ns().wrapping_add((self.spec(machine).wall_offset_ns)()))
    }

    /// A thread of this machine is about to run.
    pub(crate) fn show_clocks(&self, machine: MachineId) {
        let wall_ns = (self.spec(machine).wall_offset_ns)();
        let uptime_ns = self.uptime_offset_ns(machine);
        for id in 0..CLOCKS {
            let offset_ns = match Clock::of(id as i32) {
                Ok(Clock::Wall) => Some(wall_ns),
                Ok(Clock::Uptime) => Some(uptime_ns),
                Ok(Clock::Processor) | Err(_) => None,
            };
            self.page.set_offset(id, offset_ns);
        }
    }

    /// The wall clock of a machine has jumped. Each of its waits works its deadline out again.
    pub(crate) fn follow_wall_clock(&mut self, machine: MachineId) {
        for process in self.processes_of(machine) {
            self.move_wall_timers(process);
            for thread in self.process(process).threads.clone() {
                self.wake(Key::Traced(thread));
            }
        }
    }
}

impl Call<'_> {
    /// When a wait ends that lasts until a clock reads this time.
    pub(super) fn deadline_at(&self, clock: i32, time: Option<Duration>) -> Result<Option<u64>, Errno> {
        let Some(time) = time else { return Ok(None) };
        let at_ns = (time.as_nanos() as u64).saturating_sub(self.clock_offset_ns(self.machine, clock)?);
        Ok(Some(if at_ns <= self.began_ns() { at_ns } else { at_ns + SLACK_NS }))
    }

    /// Reads the clock of a process or a thread.
    pub(super) fn processor_time(&self, clock: i32) -> Result<Duration, Errno> {
        // `MAKE_THREAD_CPUCLOCK` of Linux, in which the id zero stands for the caller.
        let (tid, is_of_thread) = if clock < 0 {
            (!(clock >> 3), clock & 4 != 0)
        } else {
            (0, clock == libc::CLOCK_THREAD_CPUTIME_ID)
        };
        let id =
            if tid == 0 { self.thread } else { self.find_thread(self.machine, tid).ok_or(Errno::INVAL)? };
        let thread = self.thread(id);
        Ok(time_of_calls(if is_of_thread { thread.calls } else { self.process(thread.process).calls }))
    }

    fn read_clock(&self, clock: i32) -> Result<Duration, Errno> {
        if Clock::of(clock)? == Clock::Processor {
            return self.processor_time(clock);
        }
        Ok(Duration::from_nanos(
            self.page.take_reading().wrapping_add(self.clock_offset_ns(self.machine, clock)?),
        ))
    }
}

fn clock_gettime(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let time = call.read_clock(call.int(0))?;
    call.memory.write(call.arguments[1], &[time.as_secs(), time.subsec_nanos().into()])?;
    Ok(Next::Done(0))
}

fn gettimeofday(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [time, zone, ..] = call.arguments;
    call.memory.write_timeval(time, call.read_clock(libc::CLOCK_REALTIME)?)?;
    call.memory.write_optional(zone, &[0_i32; 2])?;
    Ok(Next::Done(0))
}

fn time(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let seconds = call.read_clock(libc::CLOCK_REALTIME)?.as_secs();
    call.memory.write_optional(call.arguments[0], &seconds)?;
    Ok(Next::Done(seconds))
}

/// A machine believes that its clock is exact.
fn read_adjustment(call: &mut Call<'_>, address: u64) -> Outcome {
    if !matches!(call.memory.read(address)?, 0 | libc::ADJ_OFFSET_SS_READ) {
        return Err(Errno::PERM);
    }
    call.memory.write(address, &[0_u8; size_of::<libc::timex>()])?;
    call.memory
        .write_timeval(address + std::mem::offset_of!(libc::timex, time) as u64, call.wall(call.machine))?;
    Ok(Next::Done(libc::TIME_OK as u64))
}

fn clock_nanosleep(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [_, _, time, rest, ..] = call.arguments;
    call.clock_offset_ns(call.machine, call.int(0))?;
    if call.int(1) & libc::TIMER_ABSTIME == 0 {
        return sleep_for(call, time, rest);
    }
    let time = call.memory.read_timespec(time)?.ok_or(Errno::FAULT)?;
    Ok(sleep_until(call, call.deadline_at(call.int(0), Some(time))?))
}

fn sleep_for(call: &mut Call<'_>, time: u64, rest: u64) -> Outcome {
    if !call.has_waited() {
        *call.state() = call.memory.read_timespec(time)?.ok_or(Errno::FAULT)?;
    }
    let time: Duration = *call.state();
    let deadline = call.deadline_after(Some(time.max(SLEEP_MIN)));

    if rest != 0 && !call.is_past(deadline) && call.is_interrupted(None) {
        let slept = Duration::from_nanos(call.now_ns() - call.began_ns());
        call.memory.write_timespec(rest, time.saturating_sub(slept))?;
    }
    Ok(sleep_until(call, deadline))
}

fn sleep_until(call: &Call<'_>, deadline: Option<u64>) -> Next {
    if call.is_past(deadline) {
        Next::Done(0)
    } else {
        Blocked::new(Reason::Sleep, Vec::new()).until(deadline).into()
    }
}

fn sched_yield(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    if call.has_waited() {
        return Ok(Next::Done(0));
    }
    let thread = call.thread;
    Ok(Blocked::new(Reason::Sleep, Vec::new())
        .until(Some(call.end_of_yield(thread)))
        .uninterruptible()
        .into())
}

/// As on a kernel without high-resolution timers. Go's monitor thread sleeps for 20 µs at a time, and would make most calls.
const SLEEP_MIN: Duration = Duration::from_millis(1);
