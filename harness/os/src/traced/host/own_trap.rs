//! Lets the tracer trap `cpuid` as its programs do, which makes each stop cheaper.
//!
//! At a switch between threads of which only one traps `cpuid`, Linux writes a model-specific register. In a virtual machine, the
//! two writes of a stop take about 5 µs. The tracer seldom uses the instruction, and a signal handler then gives the real answer.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;
use std::{mem, ptr};

use libc::{REG_RAX, REG_RBX, REG_RCX, REG_RDX, REG_RIP, SIGSEGV, siginfo_t};

use super::{ARCH_SET_CPUID, raw_call};

/// Dropping it ends the trap for the calling thread. The handler stays, because new threads inherit the trap.
pub(crate) struct OwnTrap(());

type Handler = unsafe extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

/// The handler for real faults. That is usually the standard library's, which reports an overflow of the stack.
static EARLIER: OnceLock<Handler> = OnceLock::new();

impl OwnTrap {
    /// `None` if the processor has no such trap, or if the handler would not get the signal. That only makes the run slower.
    pub(crate) fn start() -> Option<Self> {
        (install_handler() && set_trap(true)).then(|| Self(()))
    }
}

impl Drop for OwnTrap {
    fn drop(&mut self) {
        set_trap(false);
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
    // SAFETY: Linux gives valid pointers. `SI_KERNEL` is no page fault, so the processor has read the instruction too.
    let registers = unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs;
        if (*info).si_code != libc::SI_KERNEL || *(registers[REG_RIP as usize] as *const [u8; 2]) != CPUID {
            if let Some(earlier) = EARLIER.get() {
                earlier(signal, info, context);
            }
            return;
        }
        registers
    };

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

/// The instruction `cpuid`.
pub(crate) const CPUID: &[u8] = &[0x0f, 0xa2];

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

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
    fn the_trap_starts_wherever_the_processor_has_it_and_changes_no_answer() {
        assert!(*HAS_HANDLER);
        // Even allowing the instruction fails where it cannot be trapped.
        let can_trap = set_trap(false);
        let ask = || [(0, 0), (7, 0), (7, 1)].map(|(leaf, subleaf)| __cpuid_count(leaf, subleaf));
        let real = ask();

        let trap = OwnTrap::start();
        assert_eq!(trap.is_some(), can_trap);
        assert_eq!(ask(), real);
        assert_eq!(std::thread::spawn(ask).join().unwrap(), real);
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
