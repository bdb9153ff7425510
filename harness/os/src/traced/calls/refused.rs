//! The calls that are not modelled. Each is refused as some real Linux would refuse it, or else is a limit with a name.

use std::ffi::c_long;

use rustix::io::Errno;

use crate::traced::tracer::Refusal;
use crate::traced::{Call, Next, Outcome, Parts, Rule, rules};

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
    SYS_io_destroy() => missing,
    SYS_io_getevents() => missing,
    SYS_io_submit() => missing,
    SYS_io_cancel() => missing,
    SYS_fanotify_mark() => missing,
    SYS_quotactl_fd() => missing,
    SYS_landlock_add_rule() => missing,
    SYS_landlock_restrict_self() => missing,
    SYS_set_mempolicy_home_node() => missing,
    SYS_seccomp() => missing_with_note,
    SYS_io_uring_setup() => missing_with_note,

    // Linux has removed these, or has never had them on x86-64.
    SYS_uselib() => missing,
    SYS__sysctl() => missing,
    SYS_nfsservctl() => missing,
    SYS_getpmsg() => missing,
    SYS_putpmsg() => missing,
    SYS_afs_syscall() => missing,
    SYS_tuxcall() => missing,
    SYS_security() => missing,
    SYS_set_thread_area() => missing,
    SYS_get_thread_area() => missing,
    SYS_lookup_dcookie() => missing,
    SYS_epoll_ctl_old() => missing,
    SYS_epoll_wait_old() => missing,
    SYS_vserver() => missing,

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
    SYS_vhangup() => forbidden,
    SYS_pivot_root() => forbidden,
    SYS_init_module() => forbidden,
    SYS_finit_module() => forbidden,
    SYS_delete_module() => forbidden,
    SYS_kexec_load() => forbidden,
    SYS_kexec_file_load() => forbidden,
    SYS_move_mount() => forbidden,
    SYS_fsopen() => forbidden,
    SYS_fsconfig() => forbidden,
    SYS_fsmount() => forbidden,
    SYS_fspick() => forbidden,
    SYS_mount_setattr() => forbidden,

    SYS_io_uring_enter() => limit,
    SYS_io_uring_register() => limit,
    SYS_ptrace() => limit,
    SYS_unshare() => limit,
    SYS_setns() => limit,
    SYS_pidfd_getfd() => limit,
    SYS_process_vm_writev() => limit,
    SYS_mq_unlink() => limit,
    SYS_mq_open() => limit,
    SYS_mq_timedsend() => limit,
    SYS_mq_timedreceive() => limit,
    SYS_mq_notify() => limit,
    SYS_mq_getsetattr() => limit,
    SYS_getdents() => limit,
    SYS_ustat() => limit,
    SYS_sysfs() => limit,
    SYS_modify_ldt() => limit,
    SYS_remap_file_pages() => limit,
    SYS_restart_syscall() => limit,
    SYS_open_tree() => limit,
];

/// The calls that are too old or too new for the crate `libc`, and so for many kernels.
pub(super) const BY_NUMBER: &[Rule] = &[
    absent(174, "create_module"),
    absent(177, "get_kernel_syms"),
    absent(178, "query_module"),
    absent(333, "io_pgetevents"),
    absent(451, "cachestat"),
    absent(453, "map_shadow_stack"),
    absent(454, "futex_wake"),
    absent(455, "futex_wait"),
    absent(456, "futex_requeue"),
    absent(457, "statmount"),
    absent(458, "listmount"),
    absent(459, "lsm_get_self_attr"),
    absent(460, "lsm_set_self_attr"),
    absent(461, "lsm_list_modules"),
    absent(463, "setxattrat"),
    absent(464, "getxattrat"),
    absent(465, "listxattrat"),
    absent(466, "removexattrat"),
    absent(467, "open_tree_attr"),
    absent(468, "file_getattr"),
    absent(469, "file_setattr"),
];

impl Call<'_> {
    /// The caller is refused a feature of Linux. If it then fails at once, the run has met a limit with this name.
    pub(crate) fn note_refusal(&mut self, name: &'static str) {
        let refusal = Refusal { name, at_ns: self.now_ns(), has_fallen_back: false };
        let last = &mut self.own_process().refused;
        if last.is_none_or(|it| it.name != name) {
            *last = Some(refusal);
        }
    }
}

const fn absent(number: c_long, name: &'static str) -> Rule {
    Rule { number, constant: name, arguments: &[], only: None, handler: missing }
}

fn missing(_: &mut Call<'_>, _: &mut Parts) -> Outcome {
    Err(Errno::NOSYS)
}

/// The program now runs other code than it would on most computers, or gives up.
fn missing_with_note(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let name = call.rule.name();
    call.note_refusal(name);
    call.note(format!("a program has tried `{name}`, and was told that the kernel lacks it"));
    Err(Errno::NOSYS)
}

fn forbidden(_: &mut Call<'_>, _: &mut Parts) -> Outcome {
    Err(Errno::PERM)
}

fn limit(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    Ok(Next::Limit(format!("`{}`", call.rule.name())))
}
