//! Lets the tracer trap `cpuid` and `rdtsc` as its programs do, which makes each stop cheaper.
//!
//! At a switch between threads of which only one traps such an instruction, Linux writes a register of the processor. In a virtual
//! machine, the two writes of a stop take about 5 µs for `cpuid`, and on AMD even more for `rdtsc`. The tracer seldom uses either
//! instruction, and a signal handler then gives the real answer.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;
use std::{mem, ptr};

use libc::{REG_RAX, REG_RBX, REG_RCX, REG_RDX, REG_RIP, SIGSEGV, siginfo_t};

use super::{ARCH_SET_CPUID, raw_call};
use crate::linked::counter;

/// Dropping it ends the traps for the calling thread. The handler stays, because new threads inherit the trap of `cpuid`.
pub(crate) struct OwnTrap(());

type Handler = unsafe extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

/// The handler for real faults. That is usually the standard library's, which reports an overflow of the stack.
static EARLIER: OnceLock<Handler> = OnceLock::new();

impl OwnTrap {
    /// `None` if the handler would not get the signal. That only makes the run slower, as does a processor that cannot trap `cpuid`.
    pub(crate) fn start(traps_cpuid: bool) -> Option<Self> {
        install_handler().then(|| {
            set_trap(traps_cpuid);
            Self(())
        })
    }

    /// Programs are about to run. The trap of `rdtsc` may have been [lifted](counter) since they last did.
    #[expect(clippy::unused_self, reason = "the value shows that the handler is there")]
    pub(crate) fn renew(&self) {
        counter::set_trap(true);
    }
}

impl Drop for OwnTrap {
    fn drop(&mut self) {
        set_trap(false);
        counter::set_trap(false);
    }
}

/// Returns whether the handler gets the faults of the calling thread.
fn install_handler() -> bool {
    let own = on_fault as *const () as usize;
    // SAFETY: zeros are a valid action and a valid set. With `SA_SIGINFO`, a handler has the type `Handler`.
    unsafe {
        let mut blocked = mem::zeroed();
        let mut action: libc::sigaction = mem::zeroed();
        libc::pthread_sigmask(libc::SIG_BLOCK, ptr::null(), &raw mut blocked);
        libc::sigaction(SIGSEGV, ptr::null(), &raw mut action);

        let can_be_wrapped = action.sa_flags & (libc::SA_SIGINFO | libc::SA_RESETHAND) == libc::SA_SIGINFO
            && ![libc::SIG_DFL, libc::SIG_IGN].contains(&action.sa_sigaction);
        if can_be_wrapped && EARLIER.set(mem::transmute::<usize, Handler>(action.sa_sigaction)).is_ok() {
            action.sa_sigaction = own;
            libc::sigaction(SIGSEGV, &raw const action, ptr::null_mut());
        }
        action.sa_sigaction == own && libc::sigismember(&raw const blocked, SIGSEGV) == 0
    }
}

/// # Safety
/// Linux calls it for `SIGSEGV`.
unsafe extern "C" fn on_fault(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: Linux gives valid pointers.
    let (code, registers) =
        unsafe { ((*info).si_code, &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs) };
    let is_at = |instruction: &&[u8]| {
        let start = registers[REG_RIP as usize] as *const u8;
        // SAFETY: `SI_KERNEL` is no page fault, so the processor has read the instruction. This stops at its first byte that differs.
        code == libc::SI_KERNEL
            && instruction.iter().enumerate().all(|(at, byte)| unsafe { *start.add(at) } == *byte)
    };
    let Some(instruction) = [CPUID, RDTSC, RDTSCP].into_iter().find(is_at) else {
        if let Some(earlier) = EARLIER.get() {
            // SAFETY: it is a handler of this signal.
            unsafe { earlier(signal, info, context) };
        }
        return;
    };

    if instruction != CPUID {
        // It runs again without the trap, which the next turn of a program renews.
        return counter::lift_any_trap();
    }

    set_trap(false);
    let CpuidResult { eax, ebx, ecx, edx } =
        __cpuid_count(registers[REG_RAX as usize] as u32, registers[REG_RCX as usize] as u32);
    set_trap(true);

    for (register, value) in [(REG_RAX, eax), (REG_RBX, ebx), (REG_RCX, ecx), (REG_RDX, edx)] {
        registers[register as usize] = value.into();
    }
    registers[REG_RIP as usize] += CPUID.len() as i64;
}

fn set_trap(is_on: bool) -> bool {
    // SAFETY: the call takes no pointer.
    unsafe { raw_call(libc::SYS_arch_prctl, &[ARCH_SET_CPUID, (!is_on).into()]) }.is_ok()
}

/// The bytes of the instructions that trap.
pub(crate) const CPUID: &[u8] = &[0x0f, 0xa2];
pub(crate) const RDTSC: &[u8] = &[0x0f, 0x31];
pub(crate) const RDTSCP: &[u8] = &[0x0f, 0x01, 0xf9];

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt;
    use std::process::Command;
    use std::sync::LazyLock;
    use std::time::{Duration, Instant};

    use rustix::process::{TimeStampCounterReadability, time_stamp_counter_readability};

    use super::*;

    /// The handler needs no trap, so its tests run on every processor. Tests that share a process install it once.
    static HAS_HANDLER: LazyLock<bool> = LazyLock::new(install_handler);

    #[test]
    fn the_handler_gives_the_real_answer_and_skips_the_instruction() {
        assert!(*HAS_HANDLER);
        let CpuidResult { eax, ebx, ecx, edx } = __cpuid_count(7, 0);
        // The handler leaves the trap on.
        let _trap = OwnTrap(());

        // SAFETY: zeros are valid for both.
        let (mut info, mut context): (siginfo_t, libc::ucontext_t) = unsafe { mem::zeroed() };
        let instruction = CPUID.as_ptr() as i64;
        info.si_code = libc::SI_KERNEL;
        context.uc_mcontext.gregs[REG_RIP as usize] = instruction;
        context.uc_mcontext.gregs[REG_RAX as usize] = 7;
        // SAFETY: these are the arguments that Linux gives for a trapped `cpuid`.
        unsafe { on_fault(SIGSEGV, &raw mut info, (&raw mut context).cast()) };

        let register = |register: c_int| context.uc_mcontext.gregs[register as usize];
        assert_eq!([REG_RAX, REG_RBX, REG_RCX, REG_RDX].map(register), [eax, ebx, ecx, edx].map(i64::from));
        assert_eq!(register(REG_RIP), instruction + 2);
    }

    #[test]
    fn the_trap_of_cpuid_changes_no_answer() {
        assert!(*HAS_HANDLER);
        let ask = || [(0, 0), (7, 0), (7, 1)].map(|(leaf, subleaf)| __cpuid_count(leaf, subleaf));
        let real = ask();

        let _trap = OwnTrap::start(true).unwrap();
        assert_eq!(ask(), real);
        assert_eq!(std::thread::spawn(ask).join().unwrap(), real);
    }

    #[test]
    fn the_trap_of_rdtsc_harms_no_clock_and_no_new_thread_or_program() {
        assert!(*HAS_HANDLER);
        let trap = OwnTrap::start(false).unwrap();
        // SAFETY: each x86-64 has the instruction.
        let ticks = || unsafe { std::arch::x86_64::_rdtsc() };
        let first = ticks();
        let begun = Instant::now();

        trap.renew();
        assert!(begun.elapsed() > Duration::ZERO && counter::is_trapped());
        assert!(ticks() > first);
        trap.renew();
        let inherited = std::thread::spawn(time_stamp_counter_readability).join().unwrap();
        assert_eq!(inherited, Ok(TimeStampCounterReadability::Readable));

        let [mut spawned, mut forked] = [(); 2].map(|()| Command::new("true"));
        // SAFETY: the function does nothing.
        unsafe { forked.pre_exec(|| Ok(())) };
        for command in [&mut spawned, &mut forked] {
            trap.renew();
            assert!(command.status().unwrap().success());
        }
    }

    #[test]
    fn a_real_fault_still_ends_the_process() {
        assert!(*HAS_HANDLER);
        let mut status = 0;
        // SAFETY: the child makes only raw calls, and ends at an instruction that needs privileges.
        unsafe {
            let child = raw_call(libc::SYS_fork, &[]).unwrap();
            if child == 0 {
                let _no_core_dump = raw_call(libc::SYS_prctl, &[libc::PR_SET_DUMPABLE as u64, 0]);
                std::arch::asm!("hlt", "ud2", options(noreturn));
            }
            libc::waitpid(child as i32, &raw mut status, 0);
        }
        assert_eq!(libc::WTERMSIG(status), SIGSEGV);
    }
}
