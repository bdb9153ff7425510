//! The process from which all machines descend.
//!
//! It is the only fork of the harness, and sheds all that a program could inherit from there: memory, descriptors, signal
//! dispositions and limits. So a machine is cheap to start, and does not depend on how the harness was started.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::{AsRawFd as _, RawFd};
use std::time::Duration;

use rustix::event::{EventfdFlags, eventfd};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::Errno;
use rustix::process::{Resource, getegid, geteuid, getrlimit};

use super::image::ARCH_SET_CPUID;
use super::page::PAGE_DESCRIPTOR;
use super::{Argument, Filter, Puppet, SharedPage, SignalSet, Stop, Tracee, bytes_of, puppet, raw_call};
use crate::traced::{USER, Unsupported};

/// Dropping it ends the process.
pub(crate) struct Launcher(Puppet);

/// Does each thing that a container or a security module may forbid.
pub(crate) fn try_tracing() -> Result<(), Unsupported> {
    let refused = |remedy| move |error: io::Error| Unsupported { cause: error.to_string(), remedy };

    let page = SharedPage::new().map_err(refused(PTRACE_REMEDY))?;
    let mut launcher = Launcher::start(&page, &Filter::default()).map_err(refused(PTRACE_REMEDY))?;
    launcher
        .0
        .duplicate(0)
        .map_err(failed("take a descriptor from a child"))
        .map_err(refused(PTRACE_REMEDY))?;

    let mut init = launcher.try_init("trial").map_err(refused(NAMESPACE_REMEDY))?;
    let flags = libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC;
    let mounted = init.call(libc::SYS_mount, &["proc".into(), "/proc".into(), "proc".into(), flags.into()]);
    init.kill();
    mounted.map(drop).map_err(failed("mount /proc in a user namespace")).map_err(refused(NAMESPACE_REMEDY))
}

impl Launcher {
    pub(crate) fn start(page: &SharedPage, filter: &Filter) -> io::Result<Self> {
        let mut launcher = Self(Puppet::new(start_puppet(page.descriptor())?));
        launcher.reset_descriptors(page.descriptor()).map_err(failed("close the descriptors of a child"))?;
        launcher.reset_signals_and_limits().map_err(failed("reset the signals and limits of a child"))?;

        let puppet = &mut launcher.0;
        puppet
            .call(libc::SYS_personality, &[libc::ADDR_NO_RANDOMIZE.into()])
            .map_err(failed("turn address randomisation off"))?;
        puppet
            .call(libc::SYS_prctl, &[libc::PR_SET_TSC.into(), libc::PR_TSC_SIGSEGV.into()])
            .map_err(failed("trap `rdtsc`"))?;
        filter.install(puppet).map_err(failed("install a seccomp filter"))?;
        Ok(launcher)
    }

    /// Returns whether the processor has that trap. All puppets inherit the setting, which is [fastest](super::OwnTrap) if it is
    /// the tracer's.
    pub(crate) fn set_cpuid_trap(&mut self, is_on: bool) -> bool {
        // Even allowing the instruction fails where it cannot be trapped.
        self.0.call(libc::SYS_arch_prctl, &[ARCH_SET_CPUID.into(), u64::from(!is_on).into()]).is_ok()
    }

    /// Starts the first process of new namespaces. It has all capabilities there.
    pub(crate) fn start_init(&mut self, host_name: &str) -> io::Result<Puppet> {
        self.0.reap_children();
        // Linux frees the namespaces of ended machines late, and counts them against a limit until then.
        for _ in 0..NAMESPACE_RETRIES {
            match self.try_init(host_name) {
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    std::thread::sleep(NAMESPACE_RETRY_AFTER);
                }
                result => return result,
            }
        }
        self.try_init(host_name)
    }

    fn try_init(&mut self, host_name: &str) -> io::Result<Puppet> {
        let namespaces = libc::CLONE_NEWUSER
            | libc::CLONE_NEWPID
            | libc::CLONE_NEWNS
            | libc::CLONE_NEWNET
            | libc::CLONE_NEWIPC
            | libc::CLONE_NEWUTS;
        let mut init = self.0.fork(namespaces).map_err(failed("create a user namespace"))?;
        set_identity(&mut init, host_name)
            .inspect_err(|_| init.kill())
            .map_err(failed("set up a user namespace"))?;
        Ok(init)
    }

    fn reset_descriptors(&mut self, page: RawFd) -> Result<(), Errno> {
        let puppet = &mut self.0;
        puppet.call(libc::SYS_dup2, &[page.into(), PAGE_DESCRIPTOR.into()])?;
        puppet.call(
            libc::SYS_fcntl,
            &[PAGE_DESCRIPTOR.into(), libc::F_SETFD.into(), libc::FD_CLOEXEC.into()],
        )?;
        puppet.call(libc::SYS_close_range, &[(PAGE_DESCRIPTOR + 1).into(), i32::MAX.into()])?;
        puppet.call(libc::SYS_close_range, &[0.into(), (PAGE_DESCRIPTOR - 1).into()])?;
        for _ in 0..PAGE_DESCRIPTOR {
            puppet.call(libc::SYS_open, &["/dev/null".into(), libc::O_RDWR.into()])?;
        }
        Ok(())
    }

    fn reset_signals_and_limits(&mut self) -> Result<(), Errno> {
        let puppet = &mut self.0;
        puppet.tracee.set_mask(SignalSet::ALL);
        // Without a terminal, no key sends a signal.
        puppet.call(libc::SYS_setsid, &[])?;
        puppet.call(libc::SYS_umask, &[0o022.into()])?;

        // `execve` has removed the handlers, but an ignored signal stays ignored.
        let ignored = super::Status::of(puppet.tracee).ignored();
        let default = puppet.place(bytes_of(&[0_u64; 4]))?;
        for signal in (1..=64).filter(|signal| ignored.contains(*signal)) {
            let size = size_of::<SignalSet>() as u64;
            puppet.call(libc::SYS_rt_sigaction, &[signal.into(), default.into(), 0.into(), size.into()])?;
        }

        for (resource, limits) in LIMITS {
            let allowed = getrlimit(resource).maximum.unwrap_or(u64::MAX);
            let limits = limits.map(|limit| limit.min(allowed));
            puppet
                .call(libc::SYS_setrlimit, &[(resource as u64).into(), Argument::Text(bytes_of(&limits))])?;
        }
        Ok(())
    }
}

impl Drop for Launcher {
    fn drop(&mut self) {
        self.0.kill();
    }
}

/// Starts a traced child that has just executed the program of a puppet, and still has the descriptor `kept`.
fn start_puppet(kept: RawFd) -> io::Result<Tracee> {
    let mut program = File::from(memfd_create("init", MemfdFlags::CLOEXEC)?);
    program.write_all(&puppet::executable())?;
    let is_traced = eventfd(0, EventfdFlags::CLOEXEC)?;
    let parent = std::process::id();

    // SAFETY: the child makes only raw calls. The `fork` of the C library would run the handlers of `pthread_atfork`.
    let child = match unsafe { raw_call(libc::SYS_fork, &[]) }.map_err(failed("start a process"))? {
        0 => run_child(parent, is_traced.as_raw_fd(), program.as_raw_fd(), kept),
        id => Tracee(id as i32),
    };

    let attach = || {
        child.seize().map_err(failed("trace a child with ptrace"))?;
        rustix::io::write(&is_traced, bytes_of(&1_u64))?;
        loop {
            match child.wait() {
                Stop::Executed => return Ok(child.run_to_boundary().map(|_| child)?),
                Stop::Exiting | Stop::Gone(_) => {
                    return Err(io::Error::other(
                        "failed to execute a program in memory, which `vm.memfd_noexec` may forbid",
                    ));
                }
                _ => child.resume(None),
            }
        }
    };
    attach().inspect_err(|_| {
        child.signal_process(libc::SIGKILL);
        child.reap();
    })
}

/// Runs after a `fork`, so it must neither allocate nor lock.
fn run_child(parent: u32, is_traced: RawFd, program: RawFd, kept: RawFd) -> ! {
    let mut count = 0_u64;
    let arguments = [c"init".as_ptr() as u64, 0];

    // Until the child is traced, only this ends it with the harness. The harness may have died before.
    // SAFETY: the calls take no pointer.
    let dies_with_parent = unsafe {
        raw_call(libc::SYS_prctl, &[libc::PR_SET_PDEATHSIG as u64, libc::SIGKILL as u64]).is_ok()
            && raw_call(libc::SYS_getppid, &[]) == Ok(parent.into())
    };
    // SAFETY: `fcntl` takes no pointer here, and `read` writes at most the bytes of `count`.
    let is_ready = dies_with_parent
        && unsafe {
            raw_call(libc::SYS_fcntl, &[kept as u64, libc::F_SETFD as u64, 0]).is_ok()
                && raw_call(
                    libc::SYS_read,
                    &[is_traced as u64, &raw mut count as u64, size_of::<u64>() as u64],
                )
                .is_ok()
        };
    if is_ready {
        let flags = libc::AT_EMPTY_PATH as u64;
        // SAFETY: both strings end with a zero, and so does the list of arguments.
        let _failed = unsafe {
            raw_call(
                libc::SYS_execveat,
                &[program as u64, c"".as_ptr() as u64, arguments.as_ptr() as u64, 0, flags],
            )
        };
    }
    loop {
        // SAFETY: the call takes no pointer.
        let _never = unsafe { raw_call(libc::SYS_exit_group, &[1]) };
    }
}

fn set_identity(init: &mut Puppet, host_name: &str) -> io::Result<()> {
    let folder = format!("/proc/{}", init.host_pid());
    // Without privileges, a group can be mapped only after this.
    fs::write(format!("{folder}/setgroups"), "deny")?;
    fs::write(format!("{folder}/uid_map"), format!("{USER} {} 1", geteuid().as_raw()))?;
    fs::write(format!("{folder}/gid_map"), format!("{USER} {} 1", getegid().as_raw()))?;

    let length = host_name.len().min(HOST_NAME_MAX) as u64;
    init.call(libc::SYS_sethostname, &[host_name.into(), length.into()])?;
    init.call(libc::SYS_prctl, &[libc::PR_SET_NAME.into(), "init".into()])?;
    init.call(libc::SYS_setsid, &[])?;
    Ok(())
}

fn failed<E: Into<io::Error>>(act: &'static str) -> impl Fn(E) -> io::Error {
    move |error| {
        let error = error.into();
        io::Error::new(error.kind(), format!("failed to {act}: {error}"))
    }
}

/// The soft and the hard limit, as far as the harness's own allow them.
const LIMITS: [(Resource, [u64; 2]); 3] = [
    // The usual size. It decides where mappings begin.
    (Resource::Stack, [8 << 20, u64::MAX]),
    // Enough for the defaults of common servers, and below the usual hard limit.
    (Resource::Nofile, [16_384; 2]),
    // A core dump would fill the data folder, past the model of its disk.
    (Resource::Core, [0; 2]),
];
const HOST_NAME_MAX: usize = 64;
const NAMESPACE_RETRIES: u32 = 50;
const NAMESPACE_RETRY_AFTER: Duration = Duration::from_millis(100);

const PTRACE_REMEDY: &str = "use Linux 5.12 or later with `kernel.yama.ptrace_scope` at 0 or 1, and no `strace -f`; \
    in Docker, add `--security-opt seccomp=unconfined`";
const NAMESPACE_REMEDY: &str = "allow user namespaces: with `user.max_user_namespaces` above 0, \
    on Ubuntu with `sysctl kernel.apparmor_restrict_unprivileged_userns=0`, \
    in Docker with `--security-opt seccomp=unconfined --security-opt apparmor=unconfined --security-opt systempaths=unconfined`";
