//! The calls that send a signal or wait for one. The sender makes the real call, so Linux checks it and names the sender.

use rustix::io::Errno;

use crate::threads::Reason;
use crate::traced::host::SignalInfo;
use crate::traced::{Blocked, Call, Next, Only, Outcome, Parts, Rule, bytes_of, rules};

pub(super) const RULES: &[Rule] = rules![
    SYS_kill(Int, Int) => |call, _| send(call, Target::of_kill(call.int(0)), call.int(1)),
    SYS_rt_sigqueueinfo(Int, Int, Hex) => |call, _| send(call, Target::Process(call.int(0)), call.int(1)),
    SYS_pidfd_send_signal(Int, Int, Hex, Flags) => |call, _| send(call, Target::Unknown, call.int(1)),
    SYS_tkill(Int, Int) => |call, _| send(call, Target::Thread(call.int(0)), call.int(1)),
    SYS_tgkill(Int, Int, Int) => |call, _| send(call, Target::Thread(call.int(1)), call.int(2)),
    SYS_rt_tgsigqueueinfo(Int, Int, Int, Hex) => |call, _| send(call, Target::Thread(call.int(1)), call.int(2)),
    SYS_pause() => |_, _| Ok(for_signal().into()),
    SYS_rt_sigsuspend(Hex, Size) => suspend,
    SYS_rt_sigtimedwait(Hex, Hex, Hex, Size) => timed_wait,
    SYS_rt_sigaction(Int, Hex, Hex, Size) if Only::OneOf(0, &[libc::SIGSEGV as u32]) => set_fault_action,
];

/// Who gets a signal, by the ids within the machine.
#[derive(Clone, Copy)]
enum Target {
    Process(i32),
    Thread(i32),
    /// Any processes of the machine.
    Unknown,
}

impl Target {
    const fn of_kill(pid: i32) -> Self {
        if pid > 0 { Self::Process(pid) } else { Self::Unknown }
    }
}

fn send(call: &mut Call<'_>, target: Target, signal: i32) -> Outcome {
    let result = call.perform();
    // A sender that has killed itself gets no result.
    if signal == 0 || (result.is_err() && !call.is_dying()) {
        return result.map(Next::Done);
    }

    match target {
        Target::Process(id) | Target::Thread(id) => {
            // `init` and zombies are not found, and take no signal.
            if let Some(thread) = call.find_thread(call.machine, id) {
                let process = call.thread(thread).process;
                call.has_signalled(process, matches!(target, Target::Thread(_)).then_some(thread), signal);
            }
        }
        Target::Unknown => {
            for process in call.processes_of(call.machine) {
                call.look_for_signal(process, signal);
            }
        }
    }
    Ok(Next::Done(0))
}

fn suspend(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let mask = call.memory.read_mask(call.arguments[0], call.arguments[1])?.ok_or(Errno::FAULT)?;
    Ok(for_signal().with_mask(Some(mask)).into())
}

fn timed_wait(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [set, info, timeout, size, ..] = call.arguments;
    let wanted = call.memory.read_mask(set, size)?.ok_or(Errno::FAULT)?;
    let deadline = call.deadline_after(call.memory.read_timespec(timeout)?);

    // Asking Linux at first also finds a signal that the tracer has not seen, such as a blocked `SIGPIPE`.
    if !call.has_waited() || !(call.pending_signals() & wanted).is_empty() {
        let taken = call.scratch(bytes_of(&SignalInfo::default()));
        let at_once = call.scratch(bytes_of(&[0_u64; 2]));
        if let Ok(signal) = call.perform_as(libc::SYS_rt_sigtimedwait, &[set, taken, at_once, size]) {
            call.memory.write_optional(info, &call.read_scratch::<SignalInfo>(taken).without_times())?;
            return Ok(Next::Done(signal));
        }
    }
    if call.is_past(deadline) {
        Err(Errno::AGAIN)
    } else {
        Ok(for_signal().until(deadline).failing_after_stop().into())
    }
}

/// Remembers the handler of `SIGSEGV`, which a trapped instruction may remove.
fn set_fault_action(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let Some(action @ [handler, ..]) = call.memory.read_optional::<[u64; 4]>(call.arguments[1])? else {
        return Ok(Next::Pass);
    };
    call.perform()?;

    let is_function = ![libc::SIG_DFL, libc::SIG_IGN].contains(&(handler as usize));
    call.own_process().signals.fault_action = is_function.then_some(action);
    Ok(Next::Done(0))
}

const fn for_signal() -> Blocked {
    Blocked::new(Reason::Signal, Vec::new()).never_restarted()
}
