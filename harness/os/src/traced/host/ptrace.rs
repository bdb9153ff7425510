//! Stops, inspects and resumes a thread. ptrace(2) describes each request.
//!
//! A request fails only if its thread has been killed meanwhile. That error is not passed on, because the next wait reports it.

use std::ffi::{c_long, c_uint};
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use super::memory::zeroed;
use super::raw::{decode_result, read_clock};
use super::{Memory, Plain, SignalInfo, SignalSet, raw_call};

pub(crate) type Registers = libc::user_regs_struct;

/// A traced thread, by its id on the host. That differs between runs, so it has no order.
///
/// The id cannot be given to another thread before the tracer has seen [`Stop::Gone`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tracee(pub(crate) i32);

/// Why a thread has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The filter has stopped a call before Linux has looked at it.
    Call,
    /// It enters or leaves a call, after [`Tracee::resume_to_boundary`].
    Boundary,
    /// It has started a thread or a process.
    Cloned,
    Executed,
    /// It has taken this signal from a queue. The signal is delivered only if the thread is resumed with it.
    Signal(i32),
    /// A signal has stopped its process.
    Group,
    /// It is new, or has been interrupted, or its process has got `SIGCONT`.
    Trap,
    /// It is about to end, and still has its memory and its descriptors.
    Exiting,
    /// It has ended with this status.
    Gone(i32),
}

impl Tracee {
    /// Traces a child with all its descendants. They are killed when the calling thread ends.
    pub(super) fn seize(self) -> Result<(), Errno> {
        let options = libc::PTRACE_O_EXITKILL
            | libc::PTRACE_O_TRACESECCOMP
            | libc::PTRACE_O_TRACESYSGOOD
            | libc::PTRACE_O_TRACECLONE
            | libc::PTRACE_O_TRACEFORK
            | libc::PTRACE_O_TRACEVFORK
            | libc::PTRACE_O_TRACEEXEC
            | libc::PTRACE_O_TRACEEXIT;
        // SAFETY: the request takes no pointer.
        unsafe { self.tell(libc::PTRACE_SEIZE, 0, options as u64) }
    }

    pub(crate) fn resume(self, signal: Option<i32>) {
        // SAFETY: the request takes no pointer.
        let _killed = unsafe { self.tell(libc::PTRACE_CONT, 0, signal.unwrap_or(0) as u64) };
    }

    pub(crate) fn resume_to_boundary(self) {
        // SAFETY: the request takes no pointer.
        let _killed = unsafe { self.tell(libc::PTRACE_SYSCALL, 0, 0) };
    }

    /// Runs one instruction.
    pub(crate) fn step(self) -> Stop {
        // SAFETY: the request takes no pointer.
        let _killed = unsafe { self.tell(libc::PTRACE_SINGLESTEP, 0, 0) };
        self.wait()
    }

    /// Lets the processor raise `SIGTRAP` before this thread runs one of these instructions. `execve` removes them.
    pub(crate) fn set_breakpoints(self, addresses: impl Iterator<Item = u64>) {
        /// The debug register with two bits for each breakpoint, of which the lower one turns it on.
        const CONTROL: usize = 7;

        let set = |register: usize, value: u64| {
            let offset = std::mem::offset_of!(libc::user, u_debugreg) + register * size_of::<u64>();
            // SAFETY: the data is the word itself.
            let _killed = unsafe { self.tell(libc::PTRACE_POKEUSER, offset as u64, value) };
        };
        let mut control = 0;
        for (register, address) in addresses.enumerate() {
            assert!(register < BREAKPOINTS, "the other debug registers hold no address");
            set(register, address);
            control |= 1 << (2 * register);
        }
        set(CONTROL, control);
    }

    /// Asks a running thread to stop, without a signal that it could see.
    pub(crate) fn interrupt(self) {
        // SAFETY: the request takes no pointer.
        let _killed = unsafe { self.tell(libc::PTRACE_INTERRUPT, 0, 0) };
    }

    pub(crate) fn wait(self) -> Stop {
        loop {
            if let Some(stop) = self.wait_once(0) {
                return stop;
            }
        }
    }

    /// `None` if a signal has interrupted the tracer, or if `WNOHANG` finds no stop.
    pub(crate) fn wait_once(self, flags: i32) -> Option<Stop> {
        let mut status = 0_i32;
        let arguments = [self.0 as u64, &raw mut status as u64, (flags | libc::__WALL) as u64];
        // SAFETY: the call writes one integer.
        match unsafe { raw_call(libc::SYS_wait4, &arguments) } {
            Ok(0) | Err(Errno::INTR) => None,
            Ok(_) => Some(Stop::from_status(status)),
            // An earlier wait has taken the status. Only `SIGKILL` ends a thread without `Stop::Exiting`.
            Err(_) => Some(Stop::Gone(libc::SIGKILL)),
        }
    }

    /// Lets a dying thread end, and returns its status. The main thread ends only after all other threads.
    pub(crate) fn reap(self) -> i32 {
        loop {
            self.resume(None);
            if let Stop::Gone(status) = self.wait() {
                return status;
            }
        }
    }

    /// Brings a thread that is in no call to the entry of this call. At `registers.rip` must be a [`SYSCALL`].
    pub(crate) fn enter(self, registers: Registers, number: c_long, arguments: &[u64]) -> Result<(), Errno> {
        // On its way, the thread would take its pending signals.
        let mask = self.mask();
        self.set_mask(SignalSet::ALL);
        self.set_registers(&Registers {
            rax: number as u64,
            orig_rax: NO_CALL,
            ..with_arguments(registers, arguments)
        });
        let entered = self.run_to_boundary();
        self.set_mask(mask);
        entered.map(drop)
    }

    /// Like [`enter`](Self::enter), and completes the call. It must not block. The caller restores the registers.
    pub(crate) fn call(self, registers: Registers, number: c_long, arguments: &[u64]) -> Result<u64, Errno> {
        self.enter(registers, number, arguments)?;
        self.run_to_boundary()?;
        self.result()
    }

    /// Runs to the next entry or exit of a call. Returns the thread that it has started on the way.
    pub(crate) fn run_to_boundary(self) -> Result<Option<Self>, Errno> {
        let mut child = None;
        loop {
            self.resume_to_boundary();
            match self.wait() {
                Stop::Boundary => return Ok(child),
                Stop::Cloned => child = Some(self.await_child()),
                Stop::Exiting | Stop::Gone(_) => return Err(Errno::SRCH),
                // The program has unmapped or overwritten the instruction.
                Stop::Signal(signal) if signal != libc::SIGSTOP => return Err(Errno::FAULT),
                _ => {}
            }
        }
    }

    /// After [`Stop::Cloned`], the new thread. It has stopped before its first instruction.
    pub(crate) fn await_child(self) -> Self {
        // SAFETY: the request writes one `unsigned long`.
        let child = Self(unsafe { self.read::<u64>(libc::PTRACE_GETEVENTMSG, 0) } as i32);
        assert!(child.0 > 0, "a thread was killed from outside while it started another");
        child.wait();
        child
    }

    /// Of the call that it has just left.
    pub(crate) fn result(self) -> Result<u64, Errno> {
        // SAFETY: the request writes one word.
        decode_result(unsafe {
            self.read(libc::PTRACE_PEEKUSER, std::mem::offset_of!(Registers, rax) as u64)
        })
    }

    pub(crate) fn registers(self) -> Registers {
        // SAFETY: the request writes a `user_regs_struct`.
        unsafe { self.read(libc::PTRACE_GETREGS, 0) }
    }

    pub(crate) fn set_registers(self, registers: &Registers) {
        // SAFETY: the request reads a `user_regs_struct`.
        unsafe { self.write(libc::PTRACE_SETREGS, 0, registers) };
    }

    /// Those of x87 and SSE.
    pub(crate) fn vector_registers(self) -> [u8; size_of::<libc::user_fpregs_struct>()] {
        // SAFETY: the request writes a `user_fpregs_struct`.
        unsafe { self.read(libc::PTRACE_GETFPREGS, 0) }
    }

    /// The signals that it blocks.
    pub(crate) fn mask(self) -> SignalSet {
        // SAFETY: the request writes as many bytes as it is told.
        unsafe { self.read(libc::PTRACE_GETSIGMASK, size_of::<SignalSet>() as u64) }
    }

    pub(crate) fn set_mask(self, mask: SignalSet) {
        // SAFETY: the request reads as many bytes as it is told.
        unsafe { self.write(libc::PTRACE_SETSIGMASK, size_of::<SignalSet>() as u64, &mask) };
    }

    /// Of a [`Stop::Signal`].
    pub(crate) fn signal_info(self) -> SignalInfo {
        // SAFETY: the request writes a `siginfo_t`, which has the size of `SignalInfo`.
        unsafe { self.read(libc::PTRACE_GETSIGINFO, 0) }
    }

    pub(crate) fn set_signal_info(self, info: &SignalInfo) {
        // SAFETY: the request reads a `siginfo_t`, which has the size of `SignalInfo`.
        unsafe { self.write(libc::PTRACE_SETSIGINFO, 0, info) };
    }

    /// The signals that are queued for this thread alone.
    pub(crate) fn pending_for_thread(self) -> Vec<SignalInfo> {
        self.pending(0)
    }

    /// The signals that any thread of its process may take.
    pub(crate) fn pending_for_process(self) -> Vec<SignalInfo> {
        const PTRACE_PEEKSIGINFO_SHARED: u32 = 1;
        self.pending(PTRACE_PEEKSIGINFO_SHARED)
    }

    fn pending(self, flags: u32) -> Vec<SignalInfo> {
        const BATCH: usize = 8;

        let mut pending = Vec::new();
        for off in (0..).step_by(BATCH) {
            let range = libc::ptrace_peeksiginfo_args { off, flags, nr: BATCH as i32 };
            // SAFETY: the request reads `range`, and writes at most `BATCH` times a `siginfo_t`.
            let batch: [SignalInfo; BATCH] =
                unsafe { self.read(libc::PTRACE_PEEKSIGINFO, &raw const range as u64) };
            pending.extend(batch.into_iter().filter(|info| info.signal != 0));
            if batch[BATCH - 1].signal == 0 {
                break;
            }
        }
        pending
    }

    /// Signals the process of which this is the main thread.
    pub(crate) fn signal_process(self, signal: i32) {
        assert!(self.0 > 0, "other numbers mean many processes");
        // SAFETY: the call takes no pointer.
        let _killed = unsafe { raw_call(libc::SYS_kill, &[self.0 as u64, signal as u64]) };
    }

    pub(crate) fn signal_thread(self, signal: i32) {
        // SAFETY: the call takes no pointer.
        let _killed = unsafe { raw_call(libc::SYS_tkill, &[self.0 as u64, signal as u64]) };
    }

    /// Queues a signal for the process of which this is the main thread, or for one of its threads.
    pub(crate) fn queue_signal(self, thread: Option<Self>, info: &SignalInfo) {
        let [process, signal, info] = [self.0 as u64, info.signal as u64, &raw const *info as u64];
        // SAFETY: both calls only read `info`.
        let _killed = unsafe {
            match thread {
                Some(thread) => {
                    raw_call(libc::SYS_rt_tgsigqueueinfo, &[process, thread.0 as u64, signal, info])
                }
                None => raw_call(libc::SYS_rt_sigqueueinfo, &[process, signal, info]),
            }
        };
    }

    /// The real processor time of the process of which this is the main thread.
    pub(crate) fn processor_time(self) -> Duration {
        // `MAKE_PROCESS_CPUCLOCK(pid, CPUCLOCK_SCHED)` of Linux.
        read_clock(!self.0 << 3 | 2)
    }

    /// The first process of its process group.
    pub(crate) fn group(self) -> Option<Self> {
        rustix::process::getpgid(Pid::from_raw(self.0)).ok().map(|group| Self(group.as_raw_pid()))
    }

    /// Of the process of which this is the main thread.
    pub(crate) fn pidfd(self) -> Result<OwnedFd, Errno> {
        pidfd_open(Pid::from_raw(self.0).ok_or(Errno::SRCH)?, PidfdFlags::empty())
    }

    pub(crate) const fn memory(self) -> Memory {
        Memory(self)
    }

    /// Overwrites code, which [`Memory`] may not.
    pub(super) fn patch(self, address: u64, code: [u8; 8]) -> Result<(), Errno> {
        // SAFETY: the address is the tracee's, and the data is the word itself.
        unsafe { self.tell(libc::PTRACE_POKETEXT, address, u64::from_le_bytes(code)) }
    }

    /// # Safety
    /// `address` and `data` are right for the request. Where it takes a pointer into the tracer, that pointer is valid.
    unsafe fn tell(self, request: c_uint, address: u64, data: u64) -> Result<(), Errno> {
        // SAFETY: as for this function.
        unsafe { raw_call(libc::SYS_ptrace, &[request.into(), self.0 as u64, address, data]) }.map(drop)
    }

    /// # Safety
    /// `address` is right for the request, which reads at most a `T` and writes nothing in the tracer.
    unsafe fn write<T: Plain>(self, request: c_uint, address: u64, value: &T) {
        // SAFETY: as for this function.
        let _killed = unsafe { self.tell(request, address, &raw const *value as u64) };
    }

    /// # Safety
    /// `address` is right for the request, which writes at most a `T`.
    unsafe fn read<T: Plain>(self, request: c_uint, address: u64) -> T {
        let mut value = zeroed();
        // SAFETY: as for this function. Any bytes are a valid `Plain` value.
        let _killed = unsafe { self.tell(request, address, &raw mut value as u64) };
        value
    }
}

impl Stop {
    const fn from_status(status: i32) -> Self {
        /// `PTRACE_O_TRACESYSGOOD` sets this bit.
        const BOUNDARY: i32 = libc::SIGTRAP | 0x80;

        if !libc::WIFSTOPPED(status) {
            return Self::Gone(status);
        }
        match (status >> 16, libc::WSTOPSIG(status)) {
            (libc::PTRACE_EVENT_SECCOMP, _) => Self::Call,
            (libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK, _) => {
                Self::Cloned
            }
            (libc::PTRACE_EVENT_EXEC, _) => Self::Executed,
            (libc::PTRACE_EVENT_EXIT, _) => Self::Exiting,
            (libc::PTRACE_EVENT_STOP, libc::SIGTRAP) => Self::Trap,
            (libc::PTRACE_EVENT_STOP, _) => Self::Group,
            (_, BOUNDARY) => Self::Boundary,
            (_, signal) => Self::Signal(signal),
        }
    }
}

/// Missing arguments are zero.
pub(crate) fn with_arguments(registers: Registers, arguments: &[u64]) -> Registers {
    let mut all = [0; 6];
    all[..arguments.len()].copy_from_slice(arguments);
    let [rdi, rsi, rdx, r10, r8, r9] = all;
    Registers { rdi, rsi, rdx, r10, r8, r9, ..registers }
}

// SAFETY: all its fields are `u64`.
unsafe impl Plain for Registers {}

/// With this in `orig_rax`, Linux neither makes a call nor restarts one.
pub(crate) const NO_CALL: u64 = u64::MAX;
/// How many breakpoints the processor has for a thread.
pub(crate) const BREAKPOINTS: usize = 4;
/// The instruction `syscall`.
pub(crate) const SYSCALL: [u8; 2] = [0x0f, 0x05];
