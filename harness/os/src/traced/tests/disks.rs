//! What faults do to the files of programs, and what those see of the host's files.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, UNIX_EPOCH};

use regatta_types::{DiskFault, WriteMoment};

use super::rig::{Rig, assert_same_lines, compile};
use crate::files::Waiting;
use crate::traced::MachineId;

/// Both outputs of a script.
fn shell(rig: &mut Rig, machine: MachineId, script: &str) -> String {
    let ended = rig.run(machine, &["sh", "-c", script]);
    ended.stdout + &ended.stderr
}

#[test]
fn a_power_cut_keeps_what_any_call_has_synced_and_can_lose_all_else() {
    let built = compile("writes", &["main"]);
    let mut lost = BTreeSet::new();
    for seed in 0..10 {
        let mut rig = Rig::new(seed);
        rig.project = built.path().to_owned();
        let machine = rig.boot("a");
        let before = shell(&mut rig, machine, "/regatta/project/writes && grep -l new */*");
        assert_eq!(before.lines().count(), 21, "{before}");

        let machine = rig.power_cut(machine);
        let after = shell(&mut rig, machine, "grep -l new */*");
        lost.extend(before.lines().filter(|file| !after.lines().any(|it| it == *file)).map(str::to_owned));
    }
    let at_risk = ["close", "copy", "ms-async", "msync-of-reader", "o-direct", "range", "renamed", "unnamed"];
    assert_eq!(lost, at_risk.map(|name| format!("at-risk/{name}")).into());
}

#[test]
fn a_power_cut_keeps_inode_numbers_and_empties_tmp_and_run_and_shared_memory() {
    let mut rig = Rig::new(1);
    let machine = rig.boot("a");
    let number =
        shell(&mut rig, machine, "touch file /tmp/x /run/x /dev/shm/x; sync; stat -c '%d %i %y' file");
    let find = "ls /tmp/x /run/x /dev/shm/x 2> /dev/null";
    let other = rig.boot("b");
    assert_eq!(shell(&mut rig, other, find), "");

    let machine = rig.power_cut(machine);
    assert_eq!(shell(&mut rig, machine, find), "");
    assert_eq!(shell(&mut rig, machine, "stat -c '%d %i %y' file"), number);
}

#[test]
fn neither_a_checkout_nor_a_stored_run_nor_the_mounts_of_the_host_show() {
    let look = "cd /regatta/project; ls; ls -d target target/regatta; stat -c '%d %i %h %x %y %z' . page - /usr /tmp <page";
    let seen =
        [("/dev/shm".into(), false), (std::env::temp_dir(), true)].map(|(folder, has_run): (PathBuf, _)| {
            let project = tempfile::tempdir_in(folder).unwrap();
            fs::write(project.path().join("page"), "text").unwrap();
            if has_run {
                fs::create_dir_all(project.path().join("target/regatta")).unwrap();
                fs::File::open(project.path().join("page")).unwrap().set_modified(UNIX_EPOCH).unwrap();
            }

            let mut rig = Rig::new(1);
            rig.project = project.path().to_owned();
            let machine = rig.boot("a");
            shell(&mut rig, machine, look)
        });
    assert!(seen[0].starts_with("page\n32 "), "{}", seen[0]);
    assert_same_lines(&seen[0], &seen[1]);
}

#[test]
fn no_new_file_gets_the_number_of_a_removed_one() {
    let mut rig = Rig::new(1);
    let mut machine = rig.boot("a");
    let mut numbers = Vec::new();
    for _ in 0..3 {
        let found = shell(&mut rig, machine, "touch x /run/x; stat -c %i x /run /run/x; rm x; sync");
        numbers.extend(found.lines().map(|line| line.parse::<u64>().unwrap()));
        machine = rig.power_cut(machine);
    }
    assert_eq!(BTreeSet::from_iter(&numbers).len(), 9, "{numbers:?}");
}

#[test]
fn a_failing_disk_refuses_new_blocks_and_syncs() {
    let mut rig = Rig::new(1);
    let machine = rig.boot("a");
    shell(&mut rig, machine, "echo old > file; sync");

    rig.writes.start_fault("a", DiskFault::DiskFull);
    assert_eq!(shell(&mut rig, machine, "echo new 1<> file; stat -fc %a .; echo fits > /tmp/file"), "0\n");
    for script in ["mkdir new", "touch new", "head -c 5000 /dev/zero >> file"] {
        assert!(shell(&mut rig, machine, script).contains("No space left"), "{script}");
    }

    rig.writes.start_fault("a", DiskFault::SyncError);
    assert!(shell(&mut rig, machine, "sync file").contains("Input/output error"));
    assert_eq!(shell(&mut rig, machine, "sync file; head -n 1 file"), "new\n");
    let machine = rig.power_cut(machine);
    assert_eq!(shell(&mut rig, machine, "head -n 1 file"), "old\n");
}

#[test]
fn a_fault_finds_a_program_before_its_write_or_at_its_next_wait() {
    for (moment, name, said) in [(WriteMoment::During, "old\n", ""), (WriteMoment::After, "new\n", "new\n")] {
        let mut rig = Rig::new(1);
        let [machine, other] = ["a", "b"].map(|name| rig.boot(name));
        let is_met = Arc::new(AtomicBool::new(false));
        let flag = is_met.clone();
        rig.writes.watch(move |write| {
            flag.store(write.moment == moment, Relaxed);
            if write.moment == moment { Waiting::Ends } else { Waiting::GoesOn }
        });

        let child = rig.spawn(machine, &["sh", "-c", "touch old; mv old new && ls"]);
        while !is_met.load(Relaxed) {
            assert!(rig.status(child).is_none() && !rig.programs.has_limit());
            rig.run_for(Duration::from_micros(100));
        }
        rig.programs.pause(machine, true);
        assert_eq!(shell(&mut rig, other, "ls ../a"), name);
        assert_eq!(rig.output(child), said);

        rig.programs.pause(machine, false);
        assert_eq!(rig.finish(child).stdout, "new\n");
    }
}

#[test]
fn the_project_is_read_only_and_a_note_says_so() {
    let project = tempfile::tempdir().unwrap();
    let mut rig = Rig::new(1);
    rig.project = project.path().to_owned();
    let machine = rig.boot("a");

    assert!(shell(&mut rig, machine, "touch /regatta/project/out").contains("Read-only file system"));
    assert!(rig.files.likely_causes().concat().contains("`a` could not change `/regatta/project/out`"));
    assert_eq!(fs::read_dir(&project).unwrap().count(), 0);
}

#[test]
fn nothing_that_a_program_learns_about_files_differs_between_runs() {
    let script = "touch a b c; rm b; mkdir d; ls -fi . /regatta/project /tmp; stat . a d /proc /dev/shm /etc/hosts; df .
        cd /proc; cat cpuinfo meminfo loadavg stat uptime mounts self/stat self/statm self/status self/mountinfo
        cat sys/kernel/random/boot_id; od -N 8 /dev/urandom";
    let [first, second] = [&["x", "y", "z"][..], &["z", "__pycache__", "y", "x"]].map(|names| {
        let project = tempfile::tempdir().unwrap();
        names.iter().for_each(|name| fs::create_dir(project.path().join(name)).unwrap());
        let mut rig = Rig::new(1);
        rig.project = project.path().to_owned();
        let machine = rig.boot("a");
        let ended = rig.run(machine, &["sh", "-c", script]);
        assert_eq!(ended.stderr, "");
        ended.stdout
    });
    assert_same_lines(&first, &second);
}

#[test]
fn each_fault_of_a_disk_that_has_lost_its_model_is_a_miss() {
    for fault in [DiskFault::PowerCut, DiskFault::DiskFull, DiskFault::SyncError] {
        let mut rig = Rig::new(1);
        let [machine, other] = ["a", "b"].map(|name| rig.boot(name));
        rig.files.give_up("a", "it is too large");
        shell(&mut rig, machine, "echo > file");
        rig.power_cut(other);
        assert_eq!(rig.files.missed_fault(), None);

        if fault == DiskFault::PowerCut {
            rig.power_cut(machine);
        } else {
            rig.writes.start_fault("a", fault);
            shell(&mut rig, machine, "echo > new; sync new");
        }
        assert!(rig.files.missed_fault().unwrap().contains("it is too large"), "{fault:?}");
    }
}
