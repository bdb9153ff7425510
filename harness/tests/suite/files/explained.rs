//! Correct use of files is not blamed, and a failed run has what explains it. `programs` has the services.

use std::fs;
use std::path::PathBuf;

use super::found;
use crate::Project;

const CRASH: &str = "{ fault = { crash = 'n1', hold = '10ms' } }, { sleep = '100ms' },";
const CUTS: &str = "disk_faults = ['power-cut']";
const FOUND: &str = "expect = [{ id = 'found', history = 'found' }]";

/// A program on so many nodes. The `steps` begin after 5 s.
fn program(name: &str, how: &str, nodes: usize, steps: &str, keys: &str) -> Project {
    Project::with_text(&format!(
        "worlds = ['sim']\n{keys}\nnode = [{{ name = 'n', count = {nodes}, cluster = false, threads = true }}]\n\
         process = [{{ on = 'n', behaviour = 'on-files', args = {{ name = '{name}', how = '{how}' }} }}]\n\
         step = [{{ sleep = '5s' }}, {steps}]"
    ))
}

fn folder(project: &Project) -> PathBuf {
    project.0.path().join("out/a-it@sim-1")
}

#[track_caller]
fn read(project: &Project, file: &str) -> String {
    fs::read_to_string(folder(project).join(file)).expect(file)
}

/// The number of the start that had written the disk whose name begins so.
#[track_caller]
fn start_on_disk(project: &Project, name: &str) -> String {
    let mut disks = fs::read_dir(folder(project).join("disks")).expect("it has disks").flatten();
    let disk = disks.find(|disk| disk.file_name().to_string_lossy().starts_with(name)).expect(name);
    fs::read_to_string(disk.path().join("start")).expect("it has the file")
}

pub(crate) fn files_and_folders_have_virtual_times_which_a_crash_keeps() {
    for keys in ["", CUTS] {
        let project = program("ages", "", 1, CRASH, &format!("{keys}\n{FOUND}"));
        assert_eq!(
            found(&project, 1),
            "log 3|shared 5|copy 5|folder 3|link 5|stdio 5|aged 65|touched 3|by-path 3|persisted 4|moved 5",
            "{keys}"
        );
    }
}

pub(crate) fn added_cuts_spare_the_first_start_of_a_node_with_threads() {
    let explore = "regatta explore --seeds 1..6 --faults power-cut --fail-fast --no-shrink --report out";
    assert!(program("creates", "", 1, "", CUTS).suite(explore, 0).contains("no finding"));

    let output =
        program("creates", "", 1, "", &format!("{CUTS}\ninstant_first_start = false")).suite(explore, 1);
    assert!(output.contains("its creation was cut"), "{output}");
}

pub(crate) fn the_folder_keeps_the_disk_of_a_failure_however_many_crashes_follow() {
    let project = program("gives up", "error", 1, &CRASH.repeat(103), "");
    assert!(project.suite("regatta run --seed 1 --report out", 1).contains("it refuses its file"));
    assert_eq!(start_on_disk(&project, "n1@5.0"), "0");
    assert!(read(&project, "disks/left-out.txt").contains("no room for 2 other disks"));
}

pub(crate) fn a_run_that_exits_aborts_or_stands_still_keeps_its_log_disks_and_faults() {
    for (how, code, reason) in
        [("exit", 1, "exit status: 7"), ("abort", 1, "SIGABRT"), ("standstill", 69, "a limit of the harness")]
    {
        let project = program("gives up", how, 1, CRASH, "timeout = '6s'");
        let temporary = tempfile::tempdir().expect("a folder");
        let mut command = project.command("regatta run --seed 1 --report out");
        let output = crate::ended(command.env("TMPDIR", temporary.path()), code);
        assert!(output.contains(reason) && output.contains("crash"), "{output}");

        assert!(read(&project, "log.txt").contains("start 1 has written"), "{how}");
        assert_eq!(["n1@5.0", "n1@end"].map(|disk| start_on_disk(&project, disk)), ["0", "1"], "{how}");
        assert_eq!(fs::read_dir(temporary.path()).expect("it is there").count(), 0, "{how}");
    }

    let explore = "regatta explore --seeds 1..3 --faults crash --no-shrink --report out";
    let output = program("gives up", "exit", 1, "", "").suite(explore, 1);
    assert!(
        output.contains("exit status: 7") && output.contains(" crash\n") && !output.contains("not tried"),
        "{output}"
    );
}

pub(crate) fn a_note_names_a_record_lock_that_two_nodes_hold_or_that_outlives_its_node() {
    for (nodes, steps, code, note) in [
        (2, "", 0, "has got a lock on `lease` that `n"),
        (1, CRASH, 1, "`n1` has ended while it held a lock of `fcntl` on the shared file `lease`"),
    ] {
        let output = program("locks", "holds", nodes, steps, "").suite("regatta run", code);
        assert!(output.contains(note) && output.contains("or use the world `process`"), "{output}");
        let output = program("locks", "closes", nodes, steps, "").suite("regatta run", code);
        assert!(!output.contains("fcntl"), "{output}");
    }
}

pub(crate) fn a_note_names_a_stored_inode_that_a_restart_has_changed() {
    for how in ["inode", "name"] {
        let output = program("remembers", how, 1, CRASH, "").suite("regatta run", 1);
        let inode: u64 = output.split(['<', '>']).nth(1).and_then(|it| it.parse().ok()).expect(&output);
        // The harness does not look for small numbers.
        let is_noticed = how == "inode" && inode >= 10_000;
        assert_eq!(output.contains("stored the number of an inode in `position`"), is_noticed, "{output}");
    }
}

pub(crate) fn a_thread_may_block_all_signals_and_a_note_names_the_one_that_the_harness_needs() {
    program("masks", "blocks", 1, "", CUTS).suite("regatta run", 0);
    let output = program("masks", "resets", 1, "", CUTS).suite("regatta run", 1);
    assert!(
        output.contains("by the signal SIGSYS") && output.contains("leave that signal alone"),
        "{output}"
    );
}
