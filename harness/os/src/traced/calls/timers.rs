//! The timers that send a signal, and the queue of all timers.
//!
//! A member of the scheduler without a real thread waits for the first timer. So the simulation needs no second kind of event.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rustix::io::Errno;

use super::clocks::Clock;
use crate::threads::{Key, Preemption, Reason, ThreadId, Threads, Wait};
use crate::traced::host::SignalInfo;
use crate::traced::tracer::SLACK_NS;
use crate::traced::{Call, Kernel, Memory, Next, Outcome, Parts, Plain, ProcessId, Rule, SignalSet, rules};

pub(super) const RULES: &[Rule] = rules![
    SYS_alarm(Int) => alarm,
    SYS_setitimer(Int, Hex, Hex) => setitimer,
    SYS_getitimer(Int, Hex) => getitimer,
    SYS_timer_create(Int, Hex, Hex) => timer_create,
    SYS_timer_settime(Int, Flags, Hex, Hex) => timer_settime,
    SYS_timer_gettime(Int, Hex) => timer_gettime,
    SYS_timer_getoverrun(Int) => |call, _| Ok(Next::Done(call.timers.all[&posix_timer(call)?].overruns)),
    SYS_timer_delete(Int) => timer_delete,
];

pub(crate) struct Timers {
    /// Its turn rings the timers that are due.
    pub(crate) thread: ThreadId,
    all: BTreeMap<TimerId, Timer>,
    queue: BTreeSet<(u64, TimerId)>,
    /// The timers that count the processor time of their process. Only a call of that process can make one due.
    of_processor: BTreeSet<(ProcessId, u64, TimerId)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TimerId {
    Descriptor(u64),
    /// One of the three timers of `setitimer`.
    Interval(ProcessId, i32),
    Posix(ProcessId, i32),
}

#[derive(Clone, Copy, Default)]
struct Timer {
    clock: i32,
    event: SignalEvent,
    at_ns: Option<u64>,
    period: Duration,
    /// If it is set to a reading of its clock, the offset that this clock had then.
    offset_ns: Option<u64>,
    /// How often it has rung while its last signal was pending.
    overruns: u64,
}

/// The start of a `sigevent`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
struct SignalEvent {
    value: u64,
    signal: i32,
    notify: i32,
    tid: i32,
    padding: i32,
}

/// An `itimerval` or an `itimerspec`.
#[derive(Clone, Copy, Default)]
struct Setting {
    period: Duration,
    /// Zero for a timer that is off.
    first: Duration,
}

impl Timers {
    pub(crate) fn new(threads: &Threads) -> Self {
        // In a group of its own, it neither starves nor pauses.
        let thread = threads.add_traced(threads.add_group("timers", Preemption::at_wakes()), None);
        Self { thread, all: BTreeMap::new(), queue: BTreeSet::new(), of_processor: BTreeSet::new() }
    }

    /// The timers of `setitimer` outlive an `execve`.
    pub(crate) fn remove_posix(&mut self, process: ProcessId) {
        self.remove(|id| matches!(id, TimerId::Posix(owner, _) if owner == process));
    }

    pub(crate) fn remove_all(&mut self, process: ProcessId) {
        self.remove(
            |id| matches!(id, TimerId::Posix(owner, _) | TimerId::Interval(owner, _) if owner == process),
        );
    }

    fn remove(&mut self, is_meant: impl Fn(TimerId) -> bool) {
        self.all.retain(|id, _| !is_meant(*id));
        self.queue.retain(|(_, id)| !is_meant(*id));
        self.of_processor.retain(|(.., id)| !is_meant(*id));
    }

    /// The process whose processor time a timer counts, if it does.
    fn counted(&self, id: TimerId) -> Option<ProcessId> {
        let (TimerId::Interval(process, _) | TimerId::Posix(process, _)) = id else { return None };
        (Clock::of(self.all[&id].clock) == Ok(Clock::Processor)).then_some(process)
    }

    fn timer(&mut self, id: TimerId) -> &mut Timer {
        self.all.entry(id).or_default()
    }
}

impl Kernel {
    /// Has the descriptors called with this token at a time, instead of at any time that was set before.
    pub(crate) fn set_timer(&mut self, token: u64, at_ns: Option<u64>) {
        self.schedule(TimerId::Descriptor(token), at_ns);
        if at_ns.is_none() {
            self.timers.all.remove(&TimerId::Descriptor(token));
        }
    }

    /// Takes the turn of [`Timers::thread`].
    pub(crate) fn ring_timers(&mut self, parts: &mut Parts) {
        let now_ns = self.now_ns();
        while let Some(&(at_ns, id)) = self.timers.queue.first().filter(|(at_ns, _)| *at_ns <= now_ns) {
            // Periods that end within the slack count as missed, so a tiny period cannot hold time up.
            let period_ns = self.timers.timer(id).period.as_nanos() as u64;
            let missed = (now_ns + SLACK_NS - at_ns).checked_div(period_ns);
            self.schedule(id, missed.map(|missed| at_ns.saturating_add((missed + 1) * period_ns)));

            match id {
                TimerId::Descriptor(token) => {
                    self.set_timer(token, None);
                    parts.ring(self, token);
                }
                TimerId::Interval(process, _) => self.send(process, libc::SIGALRM),
                TimerId::Posix(process, number) => self.ring_posix(process, number, missed.unwrap_or(0)),
            }
        }

        let thread = self.timers.thread;
        let deadline_ns = self.timers.queue.first().map(|(at_ns, _)| *at_ns);
        self.threads.wait_traced(
            thread,
            Wait { keys: vec![Key::Traced(thread)], deadline_ns, reason: Reason::Sleep },
        );
    }

    /// A process has made a call, and so has used some processor time.
    pub(crate) fn ring_processor_timers(&mut self, process: ProcessId) {
        let least = TimerId::Descriptor(0);
        let due = (process, 0, least)..(process, self.processor_time_ns(process) + 1, least);
        for (_, at_ns, id) in Vec::from_iter(self.timers.of_processor.range(due).copied()) {
            let period_ns = self.timers.timer(id).period.as_nanos() as u64;
            self.schedule(id, (period_ns > 0).then(|| at_ns.saturating_add(period_ns.max(TICK_NS))));

            match id {
                TimerId::Posix(_, number) => self.ring_posix(process, number, 0),
                TimerId::Interval(_, libc::ITIMER_VIRTUAL) => self.send(process, libc::SIGVTALRM),
                _ => self.send(process, libc::SIGPROF),
            }
        }
    }

    fn ring_posix(&mut self, process: ProcessId, number: i32, missed: u64) {
        let id = TimerId::Posix(process, number);
        let SignalEvent { value, signal, notify, tid, .. } = self.timers.timer(id).event;
        let thread = match (notify, self.find_thread(self.machine_of(process), tid)) {
            (libc::SIGEV_NONE, _) | (libc::SIGEV_THREAD_ID, None) => return,
            (libc::SIGEV_THREAD_ID, thread) => thread,
            _ => None,
        };
        let main = self.process(process).tracee;
        let target = thread.map(|thread| self.thread(thread).tracee);

        // A timer has at most one signal in a queue, which it may share with other timers.
        let queued = target.map_or_else(|| main.pending_for_process(), |target| target.pending_for_thread());
        if queued.iter().any(|info| info.code == libc::SI_TIMER && info.sender == number) {
            self.timers.timer(id).overruns += missed + 1;
            return;
        }
        self.timers.timer(id).overruns = missed;
        main.queue_signal(target, &SignalInfo::of_timer(signal, number, value));
        self.has_signalled(process, thread, signal);
    }

    /// A timer that is set to a time of day follows a jump of the clock.
    pub(super) fn move_wall_timers(&mut self, process: ProcessId) {
        let own = self.timers.all.range(TimerId::Posix(process, 0)..TimerId::Posix(process, TIMERS_MAX));
        for (id, timer) in Vec::from_iter(own.map(|(id, timer)| (*id, *timer))) {
            if let Some((at_ns, before_ns)) = timer.at_ns.zip(timer.offset_ns)
                && let Ok(offset_ns) = self.clock_offset_ns(self.machine_of(process), timer.clock)
            {
                self.timers.timer(id).offset_ns = Some(offset_ns);
                self.schedule(id, Some(at_ns.saturating_add(before_ns).saturating_sub(offset_ns)));
            }
        }
    }

    fn schedule(&mut self, id: TimerId, at_ns: Option<u64>) {
        let before_ns = std::mem::replace(&mut self.timers.timer(id).at_ns, at_ns);
        if let Some(process) = self.timers.counted(id) {
            if let Some(before_ns) = before_ns {
                self.timers.of_processor.remove(&(process, before_ns, id));
            }
            return self.timers.of_processor.extend(at_ns.map(|at_ns| (process, at_ns, id)));
        }

        if let Some(before_ns) = before_ns {
            self.timers.queue.remove(&(before_ns, id));
        }
        self.timers.queue.extend(at_ns.map(|at_ns| (at_ns, id)));
        if self.timers.queue.first().is_some_and(|(_, first)| *first == id) {
            self.wake(Key::Traced(self.timers.thread));
        }
    }

    /// The time that the `at_ns` of a timer is compared with.
    fn time_of(&self, id: TimerId) -> u64 {
        self.timers.counted(id).map_or_else(|| self.now_ns(), |process| self.processor_time_ns(process))
    }

    fn setting(&self, id: TimerId) -> Setting {
        let Timer { at_ns, period, .. } = self.timers.all[&id];
        // A timer that is due must not seem to be off.
        let left_ns = at_ns.map_or(0, |at_ns| at_ns.saturating_sub(self.time_of(id)).max(1_000));
        Setting { period, first: Duration::from_nanos(left_ns) }
    }

    /// With the offset of its clock, `first` is a reading of that clock. Returns the setting before.
    fn set(&mut self, id: TimerId, Setting { period, first }: Setting, offset_ns: Option<u64>) -> Setting {
        let before = self.setting(id);
        let first_ns = first.as_nanos() as u64;
        let at_ns =
            offset_ns.map_or(self.time_of(id) + first_ns, |offset_ns| first_ns.saturating_sub(offset_ns));

        let timer = self.timers.timer(id);
        timer.period = if first.is_zero() { Duration::ZERO } else { period };
        timer.offset_ns = offset_ns;
        self.schedule(id, (!first.is_zero()).then_some(at_ns));
        before
    }
}

impl Setting {
    /// `None` for a null pointer.
    fn read(
        address: u64,
        read: impl Fn(u64) -> Result<Option<Duration>, Errno>,
    ) -> Result<Option<Self>, Errno> {
        let Some(period) = read(address)? else { return Ok(None) };
        Ok(read(address + size_of::<libc::timespec>() as u64)?.map(|first| Self { period, first }))
    }

    fn write(self, memory: Memory, address: u64, fraction: fn(&Duration) -> u32) -> Outcome {
        memory.write(
            address,
            &[self.period, self.first].map(|time| [time.as_secs(), fraction(&time).into()]),
        )?;
        Ok(Next::Done(0))
    }
}

fn alarm(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let id = interval_timer(call, libc::ITIMER_REAL)?;
    let first = Duration::from_secs(call.int(0).cast_unsigned().into());
    let left = call.set(id, Setting { period: Duration::ZERO, first }, None).first;
    // Linux rounds to the nearest second, but not down to "no alarm".
    Ok(Next::Done(if left.is_zero() { 0 } else { (left + Duration::from_millis(500)).as_secs().max(1) }))
}

fn setitimer(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [_, new, old, ..] = call.arguments;
    let setting = Setting::read(new, |address| call.memory.read_timeval(address))?.unwrap_or_default();
    let id = interval_timer(call, call.int(0))?;
    let before = call.set(id, setting, None);
    if old == 0 { Ok(Next::Done(0)) } else { before.write(call.memory, old, Duration::subsec_micros) }
}

fn getitimer(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let id = interval_timer(call, call.int(0))?;
    call.setting(id).write(call.memory, call.arguments[1], Duration::subsec_micros)
}

fn timer_create(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let Call { process, machine, memory, .. } = *call;
    let clock = call.int(0);
    Clock::of(clock)?;
    let number = (0..TIMERS_MAX)
        .find(|it| !call.timers.all.contains_key(&TimerId::Posix(process, *it)))
        .ok_or(Errno::AGAIN)?;

    let default = SignalEvent {
        value: number as u64,
        signal: libc::SIGALRM,
        notify: libc::SIGEV_SIGNAL,
        tid: 0,
        padding: 0,
    };
    let event = memory.read_optional(call.arguments[1])?.unwrap_or(default);
    let has_signal = !SignalSet::of(event.signal).is_empty();
    let is_valid = match event.notify {
        libc::SIGEV_NONE => true,
        libc::SIGEV_SIGNAL | libc::SIGEV_THREAD => has_signal,
        libc::SIGEV_THREAD_ID => {
            has_signal
                && call.find_thread(machine, event.tid).is_some_and(|it| call.thread(it).process == process)
        }
        _ => false,
    };
    if !is_valid {
        return Err(Errno::INVAL);
    }

    memory.write(call.arguments[2], &number)?;
    call.timers.all.insert(TimerId::Posix(process, number), Timer { clock, event, ..Timer::default() });
    Ok(Next::Done(0))
}

fn timer_settime(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [_, _, new, old, ..] = call.arguments;
    let setting = Setting::read(new, |address| call.memory.read_timespec(address))?.ok_or(Errno::INVAL)?;
    let id = posix_timer(call)?;
    let is_absolute = call.int(1) & libc::TIMER_ABSTIME != 0;
    let offset_ns =
        is_absolute.then(|| call.clock_offset_ns(call.machine, call.timers.all[&id].clock).unwrap_or(0));

    let before = call.set(id, setting, offset_ns);
    if old == 0 { Ok(Next::Done(0)) } else { before.write(call.memory, old, Duration::subsec_nanos) }
}

fn timer_gettime(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    call.setting(posix_timer(call)?).write(call.memory, call.arguments[1], Duration::subsec_nanos)
}

fn timer_delete(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let id = posix_timer(call)?;
    call.timers.remove(|other| other == id);
    Ok(Next::Done(0))
}

fn interval_timer(call: &mut Call<'_>, which: i32) -> Result<TimerId, Errno> {
    let id = TimerId::Interval(call.process, which);
    call.timers.timer(id).clock = match which {
        libc::ITIMER_REAL => libc::CLOCK_MONOTONIC,
        libc::ITIMER_VIRTUAL | libc::ITIMER_PROF => libc::CLOCK_PROCESS_CPUTIME_ID,
        _ => return Err(Errno::INVAL),
    };
    Ok(id)
}

/// The timer that the first argument names.
fn posix_timer(call: &Call<'_>) -> Result<TimerId, Errno> {
    Some(TimerId::Posix(call.process, call.int(0)))
        .filter(|id| call.timers.all.contains_key(id))
        .ok_or(Errno::INVAL)
}

// SAFETY: it has only integers, and no gap between them.
unsafe impl Plain for SignalEvent {}

/// Linux looks at the timers of processor time only at its ticks. With a shorter period, a handler's own calls would ring it again.
const TICK_NS: u64 = 1_000_000;
/// For each process. Linux has such a limit too, in `RLIMIT_SIGPENDING`.
const TIMERS_MAX: i32 = 16_384;
