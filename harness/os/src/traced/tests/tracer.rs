//! Time, replay, faults and limits.

use std::env::var;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt as _;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tempfile::TempDir;

use super::rig::{Rig, assert_same_lines, compile};
use crate::traced::{ChildId, MachineId, PROJECT, Settings};

/// To try a program by hand, set `SCRIPT`, and perhaps `SEED`, `PROJECT`, `TRACE` (a file), `STARVE` or `LEAVE_CPUID`.
#[test]
fn a_script_repeats_from_its_seed() {
    let script = var("SCRIPT")
        .unwrap_or_else(|_| "date +%N & head -c 9 /dev/urandom | od; ls -il /tmp .; wait".to_owned());
    let [first, second] = ["", ".again"].map(|suffix| {
        let settings = Settings {
            keeps_whole_trace: true,
            // That must not change the run.
            may_handle_faults: suffix.is_empty(),
            has_no_foreign_code: suffix.is_empty(),
            leaves_cpuid: var("LEAVE_CPUID").is_ok(),
            ..Settings::default()
        };
        let mut rig = Rig::with(var("SEED").map_or(1, |seed| seed.parse().unwrap()), settings);
        rig.project = var("PROJECT").unwrap_or_default().into();
        rig.is_seeded = var("STARVE").is_ok();
        let machine = rig.boot("a");
        let child = rig.spawn(machine, &["sh", "-c", &script]);
        rig.run_until(Duration::from_secs(120), Some(child));

        let trace = rig.programs.trace();
        if let Ok(path) = var("TRACE") {
            std::fs::write(path + suffix, &trace).unwrap();
        }
        let status = rig.finish(child).status;
        if suffix.is_empty() {
            println!(
                "{}{:?}, {} calls, {:?}",
                rig.output(child),
                rig.now(),
                rig.programs.calls(),
                rig.programs.notes()
            );
        }
        assert!(status.success(), "{status}");
        trace
    });
    assert_same_lines(&first, &second);
}

#[test]
fn chance_follows_the_seed() {
    let guest = Guest::build();
    let [first, again, other] = [1, 1, 2].map(|seed| {
        let mut rig = Rig::new(seed);
        let (_, child) = guest.start(&mut rig, "chance");
        (rig.finish(child).stdout, rig.programs.digest())
    });
    assert_eq!(first, again);
    assert!(first.0 != other.0 && first.1 != other.1);
}

#[test]
fn a_thread_that_waits_without_a_call_lets_time_pass_and_repeats() {
    let guest = Guest::build();
    for act in ["spin", "poll", "count"] {
        let [first, second] = [(); 2].map(|()| {
            let mut rig = Rig::new(1);
            let (_, child) = guest.start(&mut rig, act);
            assert!(rig.finish(child).status.success());
            rig.programs.trace()
        });
        assert_eq!(first.contains("spins at"), act != "poll");
        assert_same_lines(&first, &second);
    }
}

#[test]
fn what_is_not_modelled_is_a_named_limit_and_no_exit() {
    let guest = Guest::build();
    for (act, name) in
        [("hash", "a loop that computes"), ("unknown", "number 999"), ("io_uring", "`io_uring_setup`")]
    {
        let mut rig =
            Rig::with(1, Settings { computing_max: Some(Duration::from_millis(300)), ..Settings::default() });
        let (_, child) = guest.start(&mut rig, act);
        rig.run_for(SECOND);

        let limit = rig.programs.limit().unwrap();
        assert!(limit.call.contains(name), "{limit:?}");
        let stack = limit.stack();
        assert!(stack.starts_with("the thread `guest 2` on `a` has met the limit"), "{stack}");
        assert_eq!(
            stack.contains("in main of guest"),
            act != "io_uring",
            "only a living thread has a stack: {stack}"
        );
        assert_eq!(rig.status(child), None);
        assert!(!rig.programs.trace().contains("spins at"));
    }
}

#[test]
fn no_round_of_a_loop_with_an_end_is_skipped() {
    let guest = Guest::build();
    let mut rig = Rig::new(1);
    let (_, child) = guest.start(&mut rig, "bounded");
    assert!(rig.finish(child).status.success());
    assert_eq!(rig.now(), Duration::ZERO);
}

#[test]
fn a_wait_that_branches_on_its_count_is_a_limit_long_before_a_computation_is() {
    let guest = Guest::build();
    let mut rig = Rig::new(1);
    guest.start(&mut rig, "bursts");
    rig.run_for(SECOND);

    let limit = rig.programs.limit().unwrap();
    assert!(limit.call.contains("waits in a loop"), "{limit:?}");
    assert!(limit.stack().contains("in wait_in_bursts of guest\n    in main of guest"), "{limit:?}");
}

#[test]
fn a_spin_that_lets_time_pass_and_never_ends_is_a_limit() {
    let guest = Guest::build();
    let mut rig =
        Rig::with(1, Settings { computing_max: Some(Duration::from_millis(300)), ..Settings::default() });
    let (_, child) = guest.start(&mut rig, "endless");
    rig.run_for(10 * SECOND);

    assert!(rig.programs.limit().unwrap().call.contains("a loop that computes or spins"));
    assert!(rig.programs.trace().contains("spins at"));
    assert_eq!(rig.status(child), None);
}

#[test]
fn a_program_that_can_do_without_io_uring_fails_on_its_own_account() {
    let guest = Guest::build();
    let mut rig = Rig::new(1);
    let (_, child) = guest.start(&mut rig, "fallback");
    assert_eq!(rig.finish(child).status.code(), Some(3));
    assert!(rig.programs.notes().concat().contains("`io_uring_setup`"));
}

#[test]
fn the_main_thread_takes_a_signal_for_its_process() {
    let guest = Guest::build();
    for seed in 0..6 {
        let mut rig = Rig::new(seed);
        let (_, child) = guest.start(&mut rig, "signal");
        assert!(rig.finish(child).status.success(), "seed {seed}");
    }
}

#[test]
fn a_jump_of_the_clock_ends_a_wait_for_a_time_of_day_but_no_other_sleep() {
    let guest = Guest::build();
    let mut rig = Rig::new(1);
    let (machine, until_tomorrow) = guest.start(&mut rig, "tomorrow");
    let sleeper = rig.spawn(machine, &["sleep", "100"]);
    rig.run_for(SECOND);

    rig.wall_offset_ns.fetch_add(86_400 * 1_000_000_000, Relaxed);
    rig.programs.clock_has_changed(machine);
    for (child, seconds) in [(until_tomorrow, 1), (sleeper, 100)] {
        assert!(rig.finish(child).status.success());
        assert_eq!(rig.now().as_secs(), seconds);
    }
}

#[test]
fn a_stopped_or_paused_program_stands_still_and_its_sleep_keeps_its_deadline() {
    let mut rig = Rig::new(1);
    let [a, b] = ["a", "b"].map(|name| rig.boot(name));
    let [stopped, paused] = [a, b].map(|machine| rig.spawn(machine, &["sh", "-c", "sleep 5; exit 3"]));
    rig.run_for(SECOND);

    rig.programs.signal(stopped, libc::SIGSTOP);
    rig.programs.pause(b, true);
    rig.run_for(9 * SECOND);
    assert_eq!([rig.status(stopped), rig.status(paused)], [None; 2]);

    rig.programs.signal(stopped, libc::SIGCONT);
    rig.programs.pause(b, false);
    assert_eq!([stopped, paused].map(|child| rig.finish(child).status.code()), [Some(3); 2]);
    assert_eq!(rig.now().as_secs(), 10);
}

#[test]
fn a_pause_fails_the_waits_that_a_stop_would_fail() {
    let mut rig = Rig::new(1);
    let machine = rig.boot("a");
    // `epoll_wait` on a new `epoll`.
    let child =
        rig.spawn(machine, &["perl", "-e", "syscall(232, syscall(291, 0), $e = 'x' x 12, 1, -1); exit $!"]);
    rig.run_for(SECOND);

    rig.programs.pause(machine, true);
    rig.run_for(SECOND);
    assert_eq!(rig.status(child), None);
    rig.programs.pause(machine, false);
    assert_eq!(rig.finish(child).status.code(), Some(libc::EINTR));
}

#[test]
fn each_boot_has_its_own_uptime() {
    let mut rig = Rig::new(1);
    let uptime = |rig: &mut Rig, machine| rig.run(machine, &["cut", "-d.", "-f1", "/proc/uptime"]).stdout;
    let [a, b] = ["a", "b"].map(|name| rig.boot(name));
    let [first, other] = [a, b].map(|machine| uptime(&mut rig, machine));

    let a = rig.power_cut(a);
    let second = uptime(&mut rig, a);
    assert!(first != other && first != second, "{first} {other} {second}");
}

#[test]
fn a_signal_reaches_the_group_of_a_command_and_a_shutdown_leaves_no_process() {
    let mut rig = Rig::new(1);
    let machine = rig.boot("a");
    let child = rig.spawn(machine, &["sh", "-c", "setsid sleep 100 & sleep 100 & wait"]);
    rig.run_for(SECOND);
    assert!(rig.programs.has_processes(child));

    rig.programs.signal(child, libc::SIGTERM);
    assert_eq!(rig.finish(child).status.signal(), Some(libc::SIGTERM));
    assert!(!rig.programs.has_processes(child));
    assert!(rig.programs.memory_kib(machine) > 0, "the process that has left the group lives on");

    rig.programs.shut_down();
    let flags = libc::WNOHANG | libc::__WALL | libc::__WNOTHREAD;
    // SAFETY: the status may be null.
    let left = unsafe { libc::waitpid(-1, std::ptr::null_mut(), flags) };
    assert_eq!(left, -1, "no child and no tracee is left");
    assert!(rig.programs.executables().iter().any(|it| it.ends_with("setsid")));
}

#[test]
fn a_command_that_cannot_start_says_why() {
    let mut rig = Rig::new(1);
    let machine = rig.boot("a");
    let long = "x".repeat(5 << 20);
    for (arguments, kind) in [
        (&["no-such-program"][..], ErrorKind::NotFound),
        (&["/etc/hosts"], ErrorKind::PermissionDenied),
        (&["true", "a\0b"], ErrorKind::InvalidInput),
        (&["true", &long], ErrorKind::ArgumentListTooLong),
    ] {
        assert_eq!(rig.try_spawn(machine, arguments).unwrap_err().kind(), kind);
    }
    assert!(rig.run(machine, &["true"]).status.success());

    rig.programs.kill(machine);
    assert_eq!(rig.try_spawn(machine, &["true"]).unwrap_err().to_string(), "its node is down");
}

#[test]
fn a_computation_repeats_wherever_the_tracer_has_looked_at_it() {
    let guest = Guest::build();
    let [first, second] = [(); 2].map(|()| {
        let mut rig = Rig::new(1);
        let (_, child) = guest.start(&mut rig, "compute");
        assert!(rig.finish(child).status.success(), "its handler of SIGTRAP is still there");
        assert_eq!(rig.now(), Duration::ZERO);
        rig.programs.trace()
    });
    assert_same_lines(&first, &second);
}

/// The program in `tests/guest`.
struct Guest(TempDir);

impl Guest {
    fn build() -> Self {
        Self(compile("guest", &["main"]))
    }

    fn start(&self, rig: &mut Rig, act: &str) -> (MachineId, ChildId) {
        rig.project = self.0.path().to_owned();
        let machine = rig.boot("a");
        (machine, rig.spawn(machine, &[&format!("{PROJECT}/guest"), act]))
    }
}

const SECOND: Duration = Duration::from_secs(1);
