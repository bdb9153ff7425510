//! futex(2). The tracer keeps the queue, because no thread may wait in the kernel.

use std::time::Duration;

use libc::{FUTEX_OWNER_DIED, FUTEX_TID_MASK, FUTEX_WAITERS};
use rustix::io::Errno;

use crate::threads::{Key, Reason, ThreadId};
use crate::traced::host::{Memory, PAGE_BYTES};
use crate::traced::{Blocked, Call, Kernel, MachineId, Next, Outcome, Parts, ProcessId, Rule, rules};

pub(super) const RULES: &[Rule] = rules![SYS_futex(Hex, Flags, Int) => futex];

/// The threads that wait and have not been woken, oldest first.
#[derive(Default)]
pub(crate) struct Futexes(Vec<Waiter>);

struct Waiter {
    thread: ThreadId,
    futex: Futex,
    /// Only a wake-up with one of these bits concerns it.
    bits: u32,
    /// What the futex held when the wait began.
    value: u32,
}

/// A word in the memory of a process.
#[derive(Clone, Copy)]
struct Futex {
    machine: MachineId,
    process: ProcessId,
    memory: Memory,
    address: u64,
    is_private: bool,
}

fn futex(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [address, _, value, timeout, second, third] = call.arguments;
    let [value, third] = [value as u32, third as u32];
    let flags = call.int(1);
    let futex = call.futex_at(call.process, address, flags & libc::FUTEX_PRIVATE_FLAG != 0).aligned()?;
    let second = Futex { address: second, ..futex };
    let clock =
        if flags & libc::FUTEX_CLOCK_REALTIME == 0 { libc::CLOCK_MONOTONIC } else { libc::CLOCK_REALTIME };
    // Linux wakes one thread even if it is asked for none.
    let count = call.int(2).max(1) as usize;

    match flags & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if third == 0 => Err(Errno::INVAL),
        libc::FUTEX_WAIT => {
            let timeout = read_timeout(call, timeout)?;
            wait(call, futex, value, ANY_BITS, call.deadline_after(timeout))
        }
        libc::FUTEX_WAIT_BITSET => {
            let time = read_timeout(call, timeout)?;
            wait(call, futex, value, third, call.deadline_at(clock, time)?)
        }
        libc::FUTEX_WAKE => Ok(Next::Done(call.wake_futex(futex, ANY_BITS, count))),
        libc::FUTEX_WAKE_BITSET => Ok(Next::Done(call.wake_futex(futex, third, count))),
        libc::FUTEX_CMP_REQUEUE if futex.read()? != third => Err(Errno::AGAIN),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => requeue(call, futex, second.aligned()?),
        libc::FUTEX_WAKE_OP => wake_and_change(call, futex, second, count),
        libc::FUTEX_TRYLOCK_PI => try_lock(call, futex),
        libc::FUTEX_LOCK_PI => lock(call, futex, libc::CLOCK_REALTIME),
        libc::FUTEX_LOCK_PI2 => lock(call, futex, clock),
        libc::FUTEX_UNLOCK_PI => unlock(call, futex),
        libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_CMP_REQUEUE_PI => {
            Ok(Next::Limit("`futex` with `REQUEUE_PI`".to_owned()))
        }
        _ => Err(Errno::NOSYS),
    }
}

/// Reads it once for each call.
fn read_timeout(call: &mut Call<'_>, address: u64) -> Result<Option<Duration>, Errno> {
    if !call.has_waited() {
        *call.state() = call.memory.read_timespec(address)?;
    }
    Ok(*call.state())
}

fn wait(call: &mut Call<'_>, futex: Futex, value: u32, bits: u32, deadline: Option<u64>) -> Outcome {
    let thread = call.thread;
    if !call.has_waited() {
        if futex.read()? != value {
            return Err(Errno::AGAIN);
        }
        call.futexes.0.push(Waiter { thread, futex, bits, value });
    } else if call.futexes.0.iter().all(|waiter| waiter.thread != thread) {
        return Ok(Next::Done(0));
    }

    if call.is_past(deadline) {
        call.futexes.remove(thread);
        return Err(Errno::TIMEDOUT);
    }
    if call.is_interrupted(None) {
        call.futexes.remove(thread);
    }
    Ok(Blocked::new(Reason::Lock, Vec::new()).until(deadline).into())
}

fn requeue(call: &mut Call<'_>, from: Futex, to: Futex) -> Outcome {
    let [Ok(wakes), Ok(moves)] = [call.int(2), call.int(3)].map(usize::try_from) else {
        return Err(Errno::INVAL);
    };
    let mut count = call.wake_futex(from, ANY_BITS, wakes);
    for waiter in call.futexes.0.iter_mut().filter(|waiter| waiter.futex.is_same(from)).take(moves) {
        waiter.futex = to;
        count += 1;
    }
    Ok(Next::Done(count))
}

fn wake_and_change(call: &mut Call<'_>, first: Futex, second: Futex, count: usize) -> Outcome {
    let before = second.read()?.cast_signed();
    // Linux checks the operation and changes the word. It finds no waiter.
    call.perform()?;

    // The lowest 12 bits are a signed number, and bits 24 to 27 say how it is compared.
    let operation = call.int(5);
    let order = before.cmp(&(operation << 20 >> 20));
    let holds = match operation >> 24 & 0xf {
        libc::FUTEX_OP_CMP_EQ => order.is_eq(),
        libc::FUTEX_OP_CMP_NE => order.is_ne(),
        libc::FUTEX_OP_CMP_LT => order.is_lt(),
        libc::FUTEX_OP_CMP_LE => order.is_le(),
        libc::FUTEX_OP_CMP_GT => order.is_gt(),
        _ => order.is_ge(),
    };
    let second_count = if holds { call.int(3).max(1) as usize } else { 0 };
    Ok(Next::Done(call.wake_futex(first, ANY_BITS, count) + call.wake_futex(second, ANY_BITS, second_count)))
}

/// A futex with priority inheritance holds the id of its owner. No thread has a priority here, so it is a plain lock.
fn try_lock(call: &mut Call<'_>, futex: Futex) -> Outcome {
    let tid = call.caller().tid as u32;
    let value = futex.read()?;
    match value & FUTEX_TID_MASK {
        0 => futex.write(tid | value & FUTEX_OWNER_DIED).map(|()| Next::Done(0)),
        owner if owner == tid => Err(Errno::DEADLK),
        _ => Err(Errno::AGAIN),
    }
}

fn lock(call: &mut Call<'_>, futex: Futex, clock: i32) -> Outcome {
    let thread = call.thread;
    let time = read_timeout(call, call.arguments[3])?;
    let deadline = call.deadline_at(clock, time)?;

    call.futexes.remove(thread);
    match try_lock(call, futex) {
        Err(Errno::AGAIN) if call.is_past(deadline) => Err(Errno::TIMEDOUT),
        Err(Errno::AGAIN) => {
            // With this bit, the owner unlocks by a call.
            let value = futex.read()? | FUTEX_WAITERS;
            futex.write(value)?;
            call.futexes.0.push(Waiter { thread, futex, bits: ANY_BITS, value });
            Ok(Blocked::new(Reason::Lock, Vec::new()).until(deadline).uninterruptible().into())
        }
        outcome => outcome,
    }
}

fn unlock(call: &mut Call<'_>, futex: Futex) -> Outcome {
    if futex.read()? & FUTEX_TID_MASK != call.caller().tid as u32 {
        return Err(Errno::PERM);
    }
    futex.write(0)?;
    call.wake_futex(futex, ANY_BITS, usize::MAX);
    Ok(Next::Done(0))
}

impl Kernel {
    /// A thread has ended. Linux has changed its futexes, but knows none of their waiters.
    pub(crate) fn release_futexes(&mut self, id: ThreadId) {
        self.futexes.remove(id);
        let thread = self.thread(id);
        let joined = self.futex_at(thread.process, thread.clear_at_exit, false);
        // A robust mutex holds the id of its owner. It may have changed hands since a wait has begun.
        let is_orphaned = |waiter: &Waiter| {
            waiter.value & FUTEX_WAITERS != 0
                && waiter.futex.machine == joined.machine
                && waiter.futex.read().is_ok_and(|value| value != waiter.value && value & FUTEX_TID_MASK == 0)
        };
        self.wake_waiters(usize::MAX, is_orphaned);
        self.wake_futex(joined, ANY_BITS, 1);
    }

    fn futex_at(&self, process: ProcessId, address: u64, is_private: bool) -> Futex {
        let memory = self.process(process).tracee.memory();
        Futex { machine: self.machine_of(process), process, memory, address, is_private }
    }

    fn wake_futex(&mut self, futex: Futex, bits: u32, count_max: usize) -> u64 {
        self.wake_waiters(count_max, |waiter| waiter.bits & bits != 0 && waiter.futex.is_same(futex))
    }

    fn wake_waiters(&mut self, count_max: usize, is_meant: impl Fn(&Waiter) -> bool) -> u64 {
        let mut count = 0;
        for waiter in self.futexes.0.extract_if(.., |waiter| is_meant(waiter)).take(count_max) {
            self.threads.wake(Key::Traced(waiter.thread), 1);
            count += 1;
        }
        count
    }
}

impl Futexes {
    fn remove(&mut self, thread: ThreadId) {
        self.0.retain(|waiter| waiter.thread != thread);
    }
}

impl Futex {
    fn is_same(self, other: Self) -> bool {
        if self.is_private != other.is_private {
            return false;
        }
        if self.process == other.process && self.address == other.address {
            return true;
        }
        // A shared mapping may have any address, but a word keeps its place within its page.
        !self.is_private
            && self.machine == other.machine
            && self.address.abs_diff(other.address).is_multiple_of(PAGE_BYTES as u64)
            && self.shows_in(other).or_else(|_| other.shows_in(self)).unwrap_or(false)
    }

    /// Changes the word for a moment, which no thread can see. That is exact, and far faster than reading two lists of mappings.
    fn shows_in(self, other: Self) -> Result<bool, Errno> {
        let value = self.read()?;
        if other.read()? != value {
            return Ok(false);
        }
        self.write(!value)?;
        let seen = other.read();
        self.write(value)?;
        Ok(seen? != value)
    }

    const fn aligned(self) -> Result<Self, Errno> {
        if self.address.is_multiple_of(size_of::<u32>() as u64) { Ok(self) } else { Err(Errno::INVAL) }
    }

    fn read(self) -> Result<u32, Errno> {
        self.memory.read(self.address)
    }

    fn write(self, value: u32) -> Result<(), Errno> {
        self.memory.write(self.address, &value)
    }
}

const ANY_BITS: u32 = u32::MAX;
