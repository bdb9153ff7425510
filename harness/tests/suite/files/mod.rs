//! Crashes, power cuts and failing disks reach the real files of a simulated node.

mod explained;
mod programs;
mod scripts;
mod stores;
mod unsynced;

use std::collections::BTreeSet;
use std::fs;

pub(crate) use explained::*;
use regatta_harness::behaviour::Behaviours;
pub(crate) use scripts::RAW_SYNC;
pub(crate) use unsynced::{
    a_file_that_arrives_or_is_refilled_keeps_only_what_was_synced,
    a_sync_of_all_files_covers_only_what_its_own_node_has_staged,
};

use super::conformance::under_valgrind;
use crate::Project;

const NODE: &str = "worlds = ['sim', 'inproc']\nnode = [{ name = 'n', cluster = false }]";

pub(crate) fn add(behaviours: &mut Behaviours) {
    scripts::add(behaviours);
    stores::add(behaviours);
    programs::add(behaviours);
    unsynced::add(behaviours);
}

/// The worst that power cuts do to a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Damage {
    Nothing,
    LostWrites,
    Corruption,
}

/// A counter that is stored in this way, and that gets about 80 power cuts in each run.
fn counter(way: &str, syncs: bool, keys: &str) -> Project {
    let aims = ["", ", after_write = '*'", ", during_write = '*'"].map(str::to_owned).into_iter();
    let aims = aims.chain((1..=4).map(|skip| format!(", during_write = '*', skip_writes = {skip}")));
    // A strike waits for its write only until the next one is due, which matters for a store that never syncs.
    let strike =
        |(number, aim)| format!("{{ at = '{}ms', power-cut = 'n', hold = '10ms'{aim} }}", 25 + 75 * number);
    let strikes: Vec<String> = (0..80).zip(aims.cycle()).map(strike).collect();
    Project::with_text(&format!(
        "{NODE}\n{keys}\nprocess = [{{ on = 'n', behaviour = 'counter', args = {{ way = '{way}', syncs = {} }} }}]\n\
         nemesis = [{{ tolerate = ['idle-faults'], strikes = [{}] }}]\nstep = [{{ sleep = '6200ms' }}]\n\
         expect = [{{ id = 'kept', history = 'kept' }}, {{ id = 'calm', history = 'no-panic' }}]",
        u8::from(syncs),
        strikes.join(",\n")
    ))
}

#[track_caller]
fn damage(project: &Project) -> Damage {
    // On a disk, the removal of a folder can take milliseconds.
    let output =
        project.command("regatta run --seed 1").env("TMPDIR", "/dev/shm").output().expect("the suite starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(!text.contains("power cuts lose nothing"), "{text}");
    if text.contains("files are corrupt") {
        Damage::Corruption
    } else if text.contains("writes are lost") {
        Damage::LostWrites
    } else {
        assert!(output.status.success(), "{text}");
        Damage::Nothing
    }
}

/// The promises are those of <https://www.sqlite.org/pragma.html#pragma_synchronous>.
pub(crate) fn sqlite_keeps_what_its_documentation_promises_and_no_more() {
    use Damage::{Corruption, LostWrites, Nothing};

    for (journal, level, allowed) in [
        ("WAL", "EXTRA", Nothing..=Nothing),
        ("WAL", "FULL", Nothing..=Nothing),
        ("WAL", "NORMAL", LostWrites..=LostWrites),
        ("WAL", "OFF", LostWrites..=Corruption),
        ("DELETE", "EXTRA", Nothing..=Nothing),
        // The removal of the journal commits a transaction, and only `EXTRA` syncs it.
        ("DELETE", "FULL", LostWrites..=LostWrites),
        // The documentation admits "a very small (though non-zero) chance" of corruption.
        ("DELETE", "NORMAL", LostWrites..=Corruption),
        ("DELETE", "OFF", Corruption..=Corruption),
    ] {
        let damage = damage(&counter(&format!("sqlite {journal} {level}"), true, ""));
        assert!(allowed.contains(&damage), "{journal}, {level}: {damage:?}");
    }
}

pub(crate) fn each_way_to_sync_keeps_a_write_and_none_is_kept_without_one() {
    let direct = ["fdatasync", "O_DSYNC", "O_SYNC", "RWF_DSYNC", "sync", "msync", "mmap"];
    for way in direct.into_iter().chain(["spawn_blocking", "rustix", "stdio", "copy", "thread"]) {
        assert_eq!(damage(&counter(way, true, "")), Damage::Nothing, "{way}");
        assert_eq!(damage(&counter(way, false, "")), Damage::LostWrites, "{way} without its sync");
    }
}

pub(crate) fn a_file_that_is_replaced_by_a_rename_is_whole_only_if_it_was_synced_first() {
    for (way, syncs, expected) in [
        ("rename", true, Damage::Nothing),
        ("rename across", true, Damage::Nothing),
        ("rename", false, Damage::Corruption),
        ("rename without the folder", true, Damage::LostWrites),
        ("rename after a removal", true, Damage::LostWrites),
    ] {
        assert_eq!(damage(&counter(way, syncs, "file_system = 'posix'")), expected, "{way}, synced: {syncs}");
    }
}

pub(crate) fn the_sync_of_a_file_keeps_its_name_on_linux_but_not_by_posix() {
    for way in ["new", "rename and the file again"] {
        assert_eq!(damage(&counter(way, true, "")), Damage::Nothing, "{way}");
        assert_eq!(damage(&counter(way, true, "file_system = 'posix'")), Damage::LostWrites, "{way}");
    }
    assert_eq!(damage(&counter("new and folders", true, "file_system = 'posix'")), Damage::Nothing);
}

/// A script with these further arguments, under these steps.
fn script(name: &str, arguments: &str, steps: &str) -> Project {
    Project::with_text(&format!(
        "{NODE}\nprocess = [{{ on = 'n', behaviour = 'script', args = {{ name = '{name}'{arguments} }} }}]\n\
         step = [{{ sleep = '50ms' }}, {steps}, {{ sleep = '1s' }}]\n\
         expect = [{{ id = 'found', history = 'found' }}, {{ id = 'calm', history = 'no-panic' }}]"
    ))
}

/// What the script has found with a seed.
#[track_caller]
fn found(project: &Project, seed: u64) -> String {
    let output = project.suite(&format!("regatta run --seed {seed} --report out"), 1);
    assert!(!output.contains("panic") && !output.contains("has ended with an error"), "{output}");
    output.split(['<', '>']).nth(1).unwrap_or_else(|| panic!("{output}")).to_owned()
}

fn found_with_any_seed(project: &Project) -> Vec<String> {
    Vec::from_iter((0..16).map(|seed| found(project, seed)).collect::<BTreeSet<_>>())
}

const POWER_CUT: &str = "{ fault = { power-cut = 'n', hold = '10ms' } }";
const RESTART: &str = "{ restart = { node = 'n' } }";

pub(crate) fn a_crash_keeps_unsynced_writes_but_not_those_of_destructors_or_late_tasks() {
    for steps in [RESTART, "{ fault = { crash = 'n', hold = '10ms' } }"] {
        assert_eq!(found(&script("destructors", "", steps), 1), "flushed|-|-|-|bye", "{steps}");
    }
}

pub(crate) fn a_crash_keeps_links_and_modes_and_changes_nothing_outside_of_the_folder() {
    for steps in [RESTART, POWER_CUT] {
        let outside = tempfile::tempdir().expect("a folder");
        let project = script("links", &format!(", outside = {:?}", outside.path()), steps);
        assert_eq!(found(&project, 1), "secret 100400 true|3 true|true", "{steps}");
        assert_eq!(fs::read_to_string(outside.path().join("unsynced")).expect("it is there"), "stays");
    }
}

pub(crate) fn what_a_crash_has_kept_unsynced_is_lost_by_a_later_power_cut() {
    let found = found_with_any_seed(&script(
        "unsynced",
        "",
        &format!("{RESTART}, {{ sleep = '50ms' }}, {POWER_CUT}"),
    ));
    assert!(found.contains(&"su|s".to_owned()), "{found:?}");
    assert!(found.iter().all(|found| ["su|s", "su|s0", "su|su"].contains(&found.as_str())), "{found:?}");
}

pub(crate) fn a_fault_strikes_within_the_sync_that_it_is_aimed_at() {
    let aimed =
        |fault: &str| script("three syncs", "", &format!("{{ fault = {{ {fault}, hold = '10ms' }} }}"));

    assert_eq!(found(&aimed("crash = 'n', during_write = 'l*s/*st'"), 1), "has 1");
    assert_eq!(found(&aimed("crash = 'n', during_write = '*', skip_writes = 1"), 1), "1|has 12");
    let output = aimed("crash = 'n', during_write = '*/'").suite("regatta run", 1);
    assert!(output.contains("none of the fault's nodes has written `*/`"), "{output}");
    assert_eq!(found(&aimed("power-cut = 'n', after_write = '*'"), 1), "1|2|3|has 123");

    for name in ["aborts", "exits"] {
        let project = script(name, "", "{ fault = { crash = 'n', during_write = '*' } }");
        assert!(project.suite("regatta run", 69).contains("let it panic or return the error"), "{name}");
    }

    assert!(script("aborts late", "", RESTART).suite("regatta run", 69).contains("let it panic or return"));

    let found = found_with_any_seed(&aimed("power-cut = 'n', during_write = '*', skip_writes = 2"));
    assert!(["1|2|has 12", "1|2|has 123"].iter().all(|it| found.contains(&(*it).to_owned())), "{found:?}");
    assert!(found.iter().all(|found| found.starts_with("1|2|has 12")), "{found:?}");
}

pub(crate) fn a_fault_can_wait_for_the_sync_of_a_file_that_has_grown() {
    let crash = "crash = 'n', hold = '10ms', during_write = '*', if_grown = true";
    let step = |keys: &str| script("grows once", "", &format!("{{ fault = {{ {crash}{keys} }} }}"));
    assert_eq!(found(&step(""), 1), "1|has 12");
    let output = step(", skip_writes = 1").suite("regatta run", 1);
    assert!(output.contains("a real file that has grown"), "{output}");

    // The file grows at 100 ms, so the first strike has to wait beyond the time of the second.
    let strikes = Project::with_text(&format!(
        "{NODE}\nprocess = [{{ on = 'n', behaviour = 'script', args = {{ name = 'grows once' }} }}]\n\
         nemesis = [{{ strikes = [{{ at = '50ms', {crash} }}, {{ at = '60ms', {crash} }}] }}]\n\
         step = [{{ sleep = '1s' }}]\nexpect = [{{ id = 'found', history = 'found' }}]"
    ));
    assert_eq!(found(&strikes, 1), "1|has 12");
}

pub(crate) fn a_full_disk_cuts_a_write_short_and_a_failed_sync_loses_its_pages() {
    let full = script("fills", "", "{ fault = { disk-full = 'n', hold = '700ms', restart = true } }");
    assert_eq!(found(&full, 1), "Err(StorageFull)|Ok(())|Err(StorageFull)|has 4096");

    let ends = script("returns", "", "{ fault = { disk-full = 'n', hold = '700ms', restart = true } }");
    assert_eq!(found(&ends, 1), "first start: false");

    let fails = "{ fault = { sync-error = 'n', hold = '700ms' } }, { sleep = '1s' }";
    assert_eq!(found(&script("retries", "", fails), 1), "false true new");
    for end in [RESTART, POWER_CUT] {
        assert_eq!(found(&script("retries", "", &format!("{fails}, {end}")), 1), "false true new|has old");
    }

    let idle = Project::with_text(&format!(
        "{NODE}\nstep = [{{ fault = {{ disk-full = 'n' }} }}, {{ sleep = '1s' }}]"
    ));
    assert!(idle.suite("regatta run", 2).contains("the fault `disk-full` of step 1 did nothing"));
}

pub(crate) fn power_cuts_lose_nothing_and_say_so_where_a_sync_may_be_unseen() {
    let project = script("child", "", POWER_CUT);
    assert_eq!(found_with_any_seed(&project), ["exit status: 0|written"]);
    let output = project.suite("regatta run", 1);
    assert!(
        output.contains("lose nothing in real files, because the harness cannot see what a child"),
        "{output}"
    );

    for (name, why) in [("ring", "cannot see what io_uring"), ("outgrows", "it holds more than 512 MiB")] {
        assert_loses_nothing(
            &script(name, "", POWER_CUT).suite(&format!("regatta run --seed {}", losing_seed()), 1),
            why,
        );
    }

    let sink = "process = [{ on = 'n', behaviour = 'sink' }]";
    let without_files =
        Project::with_text(&format!("{NODE}\n{sink}\nstep = [{POWER_CUT}, {{ sleep = '1s' }}]"));
    assert!(without_files.suite("regatta run", 2).contains("so a power cut was only a crash"));
    assert!(
        without_files.suite("regatta run --world inproc", 69).contains("needs the world `sim`, on Linux")
    );
}

pub(crate) fn memcheck_leaves_no_filter_so_power_cuts_lose_nothing_and_say_so() {
    let project = script("unsynced", "", POWER_CUT);
    let suite = project.command(&format!("regatta run --seed {}", losing_seed()));
    assert_loses_nothing(&crate::ended(&mut under_valgrind(&suite), 1), "it has no seccomp filter here");
}

/// A seed whose power cut loses the `u` of the script `unsynced`.
fn losing_seed() -> u64 {
    let project = script("unsynced", "", POWER_CUT);
    (0..16).find(|seed| found(&project, *seed) == "s").expect("a seed loses the `u`")
}

#[track_caller]
fn assert_loses_nothing(output: &str, why: &str) {
    assert!(output.contains("<su>") && output.contains("lose nothing in real files"), "{output}");
    assert!(output.contains(why), "{output}");
}

pub(crate) fn a_failed_run_says_what_each_file_has_lost_and_keeps_the_files() {
    let project = script("unsynced", "", POWER_CUT);
    let seed = losing_seed();
    assert_eq!(found(&project, seed), "s");

    let folder = project.0.path().join(format!("out/a-it@sim-{seed}"));
    let report = fs::read_to_string(folder.join("report.txt")).expect("it is written");
    assert!(report.contains("s  n  `log` has 1 byte instead of 2"), "{report}");
    let kept: Vec<_> = fs::read_dir(folder.join("disks")).expect("it is written").flatten().collect();
    assert_eq!(kept.len(), 1);
    assert_eq!(fs::read_to_string(kept[0].path().join("log")).expect("it is kept"), "s");

    let temporary = tempfile::tempdir().expect("a folder");
    crate::ended(project.command("regatta run --report out").env("TMPDIR", temporary.path()), 1);
    assert_eq!(fs::read_dir(temporary.path()).expect("it is there").count(), 0);
}

pub(crate) fn explore_cuts_the_power_of_a_service_with_files_unless_its_file_opts_out() {
    let file = |level: &str, keys: &str| {
        Project::with_text(&format!(
            "{NODE}\n{keys}\nprocess = [{{ on = 'n', behaviour = 'counter', args = {{ way = 'sqlite WAL {level}' }} }}]\n\
             step = [{{ sleep = '100ms' }}]\nexpect = [{{ id = 'whole', history = 'whole' }}]"
        ))
    };
    let spared = "disk_faults = []";
    let explore = "regatta explore --seeds 1..8 --fail-fast --report out";

    let output = file("NORMAL", spared).suite(explore, 0);
    assert!(!output.contains("power-cut"), "{output}");
    let output = file("FULL", "").suite(explore, 0);
    assert!(output.contains("situations  1 of 1 reached") && output.contains("power-cut"), "{output}");
    file("NORMAL", spared).suite(&format!("{explore} --faults power-cut --no-shrink"), 1);

    let output = file("NORMAL", "").suite(explore, 1);
    assert!(output.contains("a start has found its files lost") && output.contains("shrunk to"), "{output}");
}

pub(crate) fn explore_lets_the_disk_fail_and_finds_a_store_that_ignores_the_error() {
    for fault in ["disk-full", "sync-error"] {
        let file = |way: &str| {
            Project::with_text(&format!(
                "{NODE}\ndisk_faults = ['{fault}']\n\
                 process = [{{ on = 'n', behaviour = 'counter', args = {{ way = '{way}', syncs = 1 }} }}]\n\
                 step = [{{ sleep = '100ms' }}]\nexpect = [{{ id = 'whole', history = 'whole' }}]"
            ))
        };
        let explore =
            format!("regatta explore --seeds 1..8 --faults {fault} --fail-fast --no-shrink --report out");

        let output = file("rename").suite(&explore, 0);
        assert!(output.contains(&format!(" {fault}\n")), "{output}");
        let output = file("rename whatever happens").suite(&explore, 1);
        assert!(output.contains("a start has found its files"), "{output}");
    }
}

pub(crate) fn runs_with_faults_of_the_disk_repeat() {
    for way in ["sqlite WAL FULL", "rename across", "msync", "stdio"] {
        counter(way, true, "").suite("regatta run --seed 1 --twice", 0);
    }
}
