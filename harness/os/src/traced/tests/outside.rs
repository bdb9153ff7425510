//! `SIGKILL` from outside the run, for a program and for the harness.

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::rig::Rig;
use crate::traced::host::{Status, Tracee};

#[test]
fn a_program_that_is_killed_from_outside_is_a_limit() {
    let mut rig = Rig::new(1);
    let machine = rig.boot("a");
    let child = rig.spawn(machine, &["sleep", "5"]);
    rig.run_for(Duration::from_secs(1));

    let tracer = rustix::thread::gettid().as_raw_pid();
    let tracees = traced_by(|id| id == tracer);
    tracees.iter().find(|it| Status::of(**it).name() == "sleep").unwrap().signal_process(libc::SIGKILL);
    rig.run_for(Duration::from_secs(9));

    assert!(rig.programs.limit().unwrap().call.contains("`SIGKILL` from outside"));
    assert_eq!(rig.status(child), None);
}

#[test]
fn no_process_outlives_a_killed_harness() {
    let folder = tempfile::tempdir().unwrap();
    let mut harness = Command::new(std::env::current_exe().unwrap())
        .arg("a_script_repeats_from_its_seed")
        .env("SCRIPT", "setsid sleep 100 & sleep 1; exec cksum /dev/zero")
        .env("TMPDIR", folder.path())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let tasks = format!("/proc/{}/task", harness.id());
    let tracees = || traced_by(|id| fs::exists(format!("{tasks}/{id}")).unwrap());
    let has_started = comes_true(|| tracees().iter().any(|it| Status::of(*it).name() == "cksum"));
    let all = tracees();

    harness.kill().unwrap();
    harness.wait().unwrap();
    assert!(has_started);
    assert_eq!(all.len(), 4, "the launcher, `init`, a program that waits and one that runs");
    assert!(comes_true(|| all
        .iter()
        .map(|it| Status::of(*it))
        .all(|it| it.is_dead() || it.name().is_empty())));
}

/// The processes whose tracer is such a thread.
fn traced_by(is_meant: impl Fn(i32) -> bool) -> Vec<Tracee> {
    let tracer_of = |id: i32| {
        let status = fs::read_to_string(format!("/proc/{id}/status")).ok()?;
        status.lines().find_map(|line| line.strip_prefix("TracerPid:\t"))?.parse().ok()
    };
    let ids =
        fs::read_dir("/proc").unwrap().filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    ids.filter(|id| tracer_of(*id).is_some_and(&is_meant)).map(Tracee).collect()
}

fn comes_true(condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        if Instant::now() > deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    true
}
