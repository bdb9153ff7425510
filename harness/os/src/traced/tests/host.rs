//! What must not show of the host, and what a machine lacks that the host has.

use std::collections::BTreeSet;
use std::time::Duration;

use super::rig::{Rig, assert_same_lines, compile};
use crate::traced::{calls, descriptors, files, sockets};

#[test]
fn no_answer_has_the_chance_the_clock_or_a_counter_of_the_host() {
    let built = compile("host", &["main"]);
    // Both exist at once, so that the host cannot give them the same numbers.
    let mut rigs = [Rig::new(1), Rig::new(1)];
    let [first, second] = rigs.each_mut().map(|rig| {
        rig.project = built.path().to_owned();
        let machine = rig.boot("a");
        let ended = rig.run(machine, &["sh", "-c", "/regatta/project/host && readlink /proc/self/ns/pid"]);
        assert!(ended.status.success(), "{ended:?}");
        ended.stdout
    });
    assert_same_lines(&first, &second);
}

#[test]
fn each_call_of_linux_passes_or_has_a_rule_with_its_name() {
    let rules = calls::RULES.iter().copied().chain([descriptors::RULES, sockets::RULES, files::RULES]);
    let mut known = BTreeSet::from_iter(rules.flatten().map(|rule| rule.number));
    known.extend([calls::PASSED, descriptors::PASSED, sockets::PASSED, files::PASSED].concat());
    // Those of Linux 6.17, which leaves a gap on x86-64.
    let unknown = Vec::from_iter((0..=334).chain(424..=469).filter(|number| !known.contains(number)));
    assert!(unknown.is_empty(), "{unknown:?}");
}

#[test]
fn a_program_that_gives_up_without_a_feature_has_met_a_limit() {
    for (attempt, name) in [
        ("syscall(206, 1, 0) == 0", "`io_setup`"),
        ("socket(S, 2, 2, 1)", "ICMP"),
        ("open(F, '+<', '/dev/ptmx')", "/dev/ptmx"),
    ] {
        let mut rig = Rig::new(1);
        let machine = rig.boot("a");
        let goes_on = rig.run(machine, &["perl", "-e", &format!("{attempt} or sleep 1; exit 3")]);
        assert_eq!(goes_on.status.code(), Some(3));

        rig.spawn(machine, &["perl", "-e", &format!("{attempt} or die")]);
        rig.run_for(Duration::from_secs(1));
        assert!(rig.programs.limit().unwrap().call.contains(name), "{name}");
    }
}

#[test]
fn a_failure_names_the_files_of_proc_that_were_hidden() {
    let mut rig = Rig::new(1);
    let machine = rig.boot("a");
    assert!(!rig.run(machine, &["cat", "/proc/net/snmp"]).status.success());
    assert!(rig.files.likely_causes().concat().contains("`/proc/net/snmp`"));
}
