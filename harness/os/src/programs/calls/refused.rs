//! The calls that are not modelled. Each is refused as some real Linux would refuse it, or else is a limit with a name.

use rustix::io::Errno;

use crate::programs::tracer::Refusal;
use crate::programs::{Call, Next, Outcome, Parts, Rule, rules};

pub(super) const RULES: &[Rule] = rules![
    // Kernels and containers often lack these, so programs have another way.
    SYS_clone3() => missing,
    SYS_rseq() => missing,
    SYS_futex_waitv() => missing,
    SYS_get_mempolicy() => missing,
    SYS_set_mempolicy() => missing,
    SYS_mbind() => missing,
    SYS_move_pages() => missing,
    SYS_migrate_pages() => missing,
    SYS_pkey_alloc() => missing,
    SYS_pkey_mprotect() => missing,
    SYS_pkey_free() => missing,
    SYS_memfd_secret() => missing,
    SYS_process_madvise() => missing,
    SYS_process_mrelease() => missing,
    SYS_fanotify_init() => missing,
    SYS_quotactl() => missing,
    SYS_mseal() => missing,
    SYS_userfaultfd() => missing,
    SYS_perf_event_open() => missing,
    SYS_bpf() => missing,
    SYS_kcmp() => missing,
    SYS_keyctl() => missing,
    SYS_add_key() => missing,
    SYS_request_key() => missing,
    SYS_landlock_create_ruleset() => missing,
    SYS_sched_getattr() => missing,
    SYS_sched_setattr() => missing,
    SYS_seccomp() => missing_with_note,
    SYS_io_uring_setup() => missing_with_note,

    // These need privileges, which no program has.
    SYS_settimeofday() => forbidden,
    SYS_clock_settime() => forbidden,
    SYS_sethostname() => forbidden,
    SYS_setdomainname() => forbidden,
    SYS_reboot() => forbidden,
    SYS_acct() => forbidden,
    SYS_swapon() => forbidden,
    SYS_swapoff() => forbidden,
    SYS_iopl() => forbidden,
    SYS_ioperm() => forbidden,
    SYS_open_by_handle_at() => forbidden,
    SYS_syslog() => forbidden,

    SYS_io_uring_enter() => limit,
    SYS_io_uring_register() => limit,
    SYS_ptrace() => limit,
    SYS_unshare() => limit,
    SYS_setns() => limit,
    SYS_pidfd_getfd() => limit,
    SYS_process_vm_writev() => limit,
    SYS_mq_unlink() => limit,
    SYS_mq_open() => limit,
];

fn missing(_: &mut Call<'_>, _: &mut Parts) -> Outcome {
    Err(Errno::NOSYS)
}

/// The program now runs other code than it would on most computers, or gives up.
fn missing_with_note(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let name = call.rule.name();
    let refusal = Refusal { name, at_ns: call.now_ns(), has_fallen_back: false };
    call.own_process().refused.get_or_insert(refusal);
    call.note(format!("a program has tried `{name}`, and was told that the kernel lacks it"));
    Err(Errno::NOSYS)
}

fn forbidden(_: &mut Call<'_>, _: &mut Parts) -> Outcome {
    Err(Errno::PERM)
}

fn limit(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    Ok(Next::Limit(format!("`{}`", call.rule.name())))
}
