//! timerfd_create(2), in virtual time. As in Linux, a periodic timer rings once and is started again by the next read.

use std::os::fd::RawFd;
use std::time::Duration;

use rustix::io::Errno;

use super::description::{Description, Kind};
use super::tables::Descriptors;
use crate::sockets::abi::events::READABLE;
use crate::traced::{Call, Kernel, MachineId, Next, Outcome, Parts};

#[derive(Default)]
pub(crate) struct Timer {
    clock: libc::clockid_t,
    /// Those of `timerfd_settime`.
    flags: i32,
    /// Its first expiry that was not read: a time of its clock if it is absolute, and else of the run.
    next_ns: Option<u64>,
    /// Zero if it expires once.
    period_ns: u64,
    /// Whether the wall clock has jumped, and the program has asked to be told.
    is_cancelled: bool,
}

pub(super) fn create(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let clock = call.int(0);
    call.clock_offset_ns(call.machine, clock)?;
    let number = call.perform()?;
    let timer = Timer { clock, ..Timer::default() };
    parts.descriptors.insert(call, number as RawFd, Kind::Timer(timer.into()), call.int(1));
    Ok(Next::Done(number))
}

pub(super) fn set(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let [_, _, new_at, old_at, ..] = call.arguments;
    let subject = parts.descriptors.subject(call);
    let Some(own @ Description { kind: Kind::Timer(timer), .. }) = subject.as_deref() else {
        return Ok(Next::Pass);
    };
    let read_ns = |address| {
        let time = call.memory.read_timespec(address)?.ok_or(Errno::FAULT)?;
        // Linux too counts up to 292 years.
        Ok::<_, Errno>(time.as_nanos().min(i64::MAX as u128) as u64)
    };
    let period_ns = read_ns(new_at)?;
    let value_ns = read_ns(new_at + VALUE_OFFSET)?;
    let flags = call.int(1);
    if flags & !CANCELS != 0 {
        return Err(Errno::INVAL);
    }

    let mut timer = timer.lock();
    let start_ns = if flags & libc::TFD_TIMER_ABSTIME == 0 { call.now_ns() } else { 0 };
    let next_ns = (value_ns > 0).then_some(start_ns + value_ns);
    let new = Timer { clock: timer.clock, flags, next_ns, period_ns, is_cancelled: false };
    let old = std::mem::replace(&mut *timer, new);
    timer.ring_or_start(call, &parts.descriptors, own);

    if old_at == 0 { Ok(Next::Done(0)) } else { old.write(call, own, old_at) }
}

pub(super) fn get(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let subject = parts.descriptors.subject(call);
    let Some(own @ Description { kind: Kind::Timer(timer), .. }) = subject.as_deref() else {
        return Ok(Next::Pass);
    };
    match call.arguments[1] {
        0 => Err(Errno::FAULT),
        place => timer.lock().write(call, own, place),
    }
}

impl Timer {
    pub(super) fn is_readable(&self, kernel: &Kernel, own: &Description) -> bool {
        self.is_cancelled || self.expiries(self.now_ns(kernel, own)).0 > 0
    }

    /// Returns how often it has expired since the last read.
    pub(super) fn take(&mut self, kernel: &mut Kernel, own: &Description) -> Result<u64, Errno> {
        let (count, next_ns) = self.expiries(self.now_ns(kernel, own));
        self.next_ns = next_ns;
        self.start(kernel, own);
        match count {
            _ if std::mem::take(&mut self.is_cancelled) => Err(Errno::CANCELED),
            0 => Err(Errno::AGAIN),
            count => Ok(count),
        }
    }

    /// The count of the unread expiries up to this time, and the time of the next one.
    fn expiries(&self, now_ns: u64) -> (u64, Option<u64>) {
        let Some(late_ns) = self.next_ns.and_then(|next_ns| now_ns.checked_sub(next_ns)) else {
            return (0, self.next_ns);
        };
        match self.period_ns {
            0 => (1, None),
            period_ns => {
                (1 + late_ns / period_ns, Some(now_ns.saturating_add(period_ns - late_ns % period_ns)))
            }
        }
    }

    fn ring_or_start(&self, kernel: &mut Kernel, descriptors: &Descriptors, own: &Description) {
        if self.is_readable(kernel, own) {
            kernel.set_timer(own.token(), None);
            descriptors.notify(own, READABLE);
        } else {
            self.start(kernel, own);
        }
    }

    fn start(&self, kernel: &mut Kernel, own: &Description) {
        let left_ns = self.next_ns.map(|next_ns| next_ns.saturating_sub(self.now_ns(kernel, own)));
        kernel.set_timer(own.token(), left_ns.map(|left_ns| kernel.now_ns().saturating_add(left_ns)));
    }

    fn now_ns(&self, kernel: &Kernel, own: &Description) -> u64 {
        if self.flags & libc::TFD_TIMER_ABSTIME == 0 {
            return kernel.now_ns();
        }
        let offset_ns =
            kernel.clock_offset_ns(own.machine, self.clock).expect("`create` has checked the clock");
        kernel.now_ns().wrapping_add(offset_ns)
    }

    /// Writes its `itimerspec`.
    fn write(&self, call: &Call<'_>, own: &Description, place: u64) -> Outcome {
        let now_ns = self.now_ns(call, own);
        let left_ns = self.expiries(now_ns).1.map_or(0, |next_ns| next_ns - now_ns);
        call.memory.write_timespec(place, Duration::from_nanos(self.period_ns))?;
        call.memory.write_timespec(place + VALUE_OFFSET, Duration::from_nanos(left_ns))?;
        Ok(Next::Done(0))
    }
}

impl Descriptors {
    /// The time that a timer has asked for has come.
    pub(crate) fn ring(&self, kernel: &mut Kernel, token: u64) {
        if let Some(own @ Description { kind: Kind::Timer(timer), .. }) = self.of_token(token).as_deref() {
            timer.lock().ring_or_start(kernel, self, own);
        }
    }

    /// The wall clock of a machine has jumped.
    pub(crate) fn clock_has_changed(&self, kernel: &mut Kernel, machine: MachineId) {
        for own in self.all().filter(|it| it.machine == machine) {
            let Kind::Timer(timer) = &own.kind else { continue };
            let mut timer = timer.lock();
            if timer.clock == libc::CLOCK_REALTIME {
                timer.is_cancelled = timer.flags == CANCELS;
                timer.ring_or_start(kernel, self, &own);
            }
        }
    }
}

const VALUE_OFFSET: u64 = std::mem::offset_of!(libc::itimerspec, it_value) as u64;
/// Both flags that there are. The second counts only with the first.
const CANCELS: i32 = libc::TFD_TIMER_ABSTIME | libc::TFD_TIMER_CANCEL_ON_SET;
