//! The files of a swarm are valid, and judge what must hold under their faults.

use std::collections::BTreeSet;
use std::path::Path;

use super::*;
use crate::model::{Action, Fault, Heal, Strikes};
use crate::{Vocabulary, discover, load, load_str};

const ALL: &[FaultFamily] = &[FaultFamily::All];

fn read(text: &str) -> Scenario {
    let cells = load_str("f.toml", text, &Vocabulary::default());
    cells.unwrap_or_else(|mistakes| panic!("{}\n{text}", mistakes.render(false))).swap_remove(0)
}

fn swarm(rest: &str) -> Swarm {
    let start = "about = 'x'\nnode = [{ name = 'n', count = 3 }]\n\
                 process = [{ on = 'n1', behaviour = 'echo', global = 'echo' }]\n";
    Swarm::new(&read(&format!("{start}{rest}")))
}

fn own_ids(swarm: &Swarm) -> Vec<&str> {
    swarm.judged().filter(|id| !id.starts_with("explore-")).collect()
}

#[test]
fn every_shipped_scenario_takes_added_faults() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
    for (seed, file) in (0..).zip(discover([folder]).expect("scenarios")) {
        // The folders in `reported` need behaviours of the command.
        if file.parent().and_then(Path::parent).is_some_and(|folder| folder.ends_with("reported")) {
            continue;
        }
        let cells = load(&file, &Vocabulary::default()).unwrap_or_else(|problems| panic!("{problems}"));
        let swarm = Swarm::new(&cells[0]);
        read(&swarm.rehearsal());
        assert_eq!(read(&swarm.as_written(seed)).seed, Some(seed));
        assert_eq!(read(&swarm.text(seed, ALL)).seed, Some(seed), "{}", file.display());
    }
}

#[test]
fn a_seed_repeats_its_file_and_seeds_differ_in_their_kinds_of_faults() {
    let swarm = swarm("step = [{ sleep = '1s' }]");
    assert_eq!(swarm.text(7, ALL), swarm.text(7, ALL));

    let kinds = |seed, allowed| -> BTreeSet<&str> {
        let scenario = read(&swarm.text(seed, allowed));
        scenario.nemeses.iter().flat_map(|nemesis| nemesis.faults()).map(|fault| fault.name).collect()
    };
    let subsets: BTreeSet<_> = (0..100).map(|seed| kinds(seed, ALL)).collect();
    assert!(subsets.len() > 30, "{subsets:?}");
    assert_eq!(subsets.iter().flatten().collect::<BTreeSet<_>>().len(), 12, "{subsets:?}");
    assert!((0..20).all(|seed| kinds(seed, &[FaultFamily::Crash]) == ["crash"].into()));
}

#[test]
fn checkers_invariants_and_states_that_return_are_judged_and_the_rest_only_if_the_file_says_so() {
    let swarm = swarm(
        r#"expect = [
            { id = "checker", history = "order" },
            { id = "members", eventually = "nodes.all(n, n.members.size() == 3)", within = "1s" },
            { id = "name", finally = "'echo' in nodes[0].names" },
            { id = "owner", finally = "nodes[0].names['echo'] == 'n1'" },
            { id = "counter", finally = "nodes.all(n, n.nodes_down == 0)" },
            { id = "quiet", always = "nodes.all(n, n.running)", despite = [] },
            { id = "invariant", always = "names.size() <= 1" },
            { id = "excused", history = "names", despite = [] },
            { id = "proof", sometimes = "names.size() == 1" },
        ]"#,
    );
    assert_eq!(own_ids(&swarm), ["checker", "members", "name", "invariant"]);
    assert!(!swarm.text(1, ALL).contains("eventually"), "faults would make it late");
}

#[test]
fn a_counter_need_not_return() {
    let swarm = swarm("expect = [{ id = 'none', finally = 'nodes.all(n, n.connections_down == 0)' }]");
    assert!(own_ids(&swarm).is_empty());
}

#[test]
fn what_a_step_has_built_need_not_return() {
    let swarm = swarm(
        r#"step = [{ register = { process = "echo", global = "more" } }, { await = "'more' in nodes[0].names" }]"#,
    );
    assert_eq!(Vec::from_iter(swarm.judged()), ["explore-converges"]);
}

#[test]
fn an_expectation_is_left_out_of_runs_with_faults_that_it_does_not_list() {
    let swarm =
        swarm("expect = [{ id = 'stays', always = 'nodes.all(n, n.running)', despite = ['loss', 'delay'] }]");
    assert!(swarm.text(1, &[FaultFamily::Loss, FaultFamily::Delay]).contains("stays"));
    assert!(!swarm.text(1, &[FaultFamily::Crash]).contains("stays"));
    assert!((3..60).step_by(3).all(|seed| swarm.text(seed, ALL).contains("stays")));
}

#[test]
fn only_what_the_file_does_not_ask_for_can_be_left_out() {
    let mut swarm = swarm(
        "step = [{ await = 'names.size() == 1' }]\n\
         expect = [{ id = 'asked', never = 'names.size() > 1', despite = 'all' }, { id = 'order', history = 'order' }]",
    );
    assert!(swarm.judged().any(|id| id == "explore-last-await"));
    swarm.learn(Vec::new(), |_| true);
    assert_eq!(Vec::from_iter(swarm.judged()), ["asked", "order"]);
}

#[test]
fn a_step_that_heals_all_leaves_the_added_faults_alone() {
    let swarm = swarm(
        "step = [{ fault = { isolate = 'n1' } }, { heal = 'all' }]\n\
         nemesis = [{ every = { mean = '1s' }, faults = [{ loss = 0.1 }] }]",
    );
    let scenario = read(&swarm.text(1, &[FaultFamily::Crash]));
    assert_eq!(scenario.steps[1].action, Action::Heal(Heal::Ids(vec!["explore-fault-1".to_owned()])));
    let ends: Vec<_> = scenario.nemeses.iter().map(|nemesis| nemesis.until.as_deref()).collect();
    assert_eq!(ends, [Some("explore-heal"), None]);
}

#[test]
fn nodes_that_move_need_not_find_each_other_again() {
    let swarm = swarm("step = [{ fault = { rebind = 'n1' } }, { await = 'nodes[0].members.size() == 3' }]");
    assert_eq!(swarm.judged().count(), 0);
}

#[test]
fn what_a_file_intends_stays_intended_under_added_faults() {
    let swarm = swarm(
        "load = [{ id = 'l', from = 'n1', to = 'echo', model = 'closed' }]
        step = [{ load = 'l' }]
        expect = [
            { id = 'panics', history = 'no-panic', except = 'no paper', despite = [] },
            { id = 'few', finally = 'loads.l.errors < 9' },
            { id = 'fragile', history = 'names', despite = 'loss' },
        ]",
    );
    let scenario = read(&swarm.text(1, &[FaultFamily::Crash]));
    assert_eq!(scenario.expectations[0].except, ["no paper"]);
    assert!(scenario.tolerates(Tolerance::LostRequests) && scenario.tolerates(Tolerance::WrongAnswers));
    assert!(!read(&swarm.text(1, &[FaultFamily::Loss])).tolerates(Tolerance::WrongAnswers));
}

/// The files of many seeds, for a file whose steps took 3 s in its rehearsal, and whose `user` is a client.
fn drawn(file: &str, allowed: &[FaultFamily]) -> Vec<Scenario> {
    let mut vocabulary = Vocabulary::default();
    vocabulary.behaviours.insert("user".to_owned());
    let read = |text: &str| {
        let cells = load_str("f.toml", text, &vocabulary);
        cells.unwrap_or_else(|mistakes| panic!("{}\n{text}", mistakes.render(false))).swap_remove(0)
    };

    let mut swarm = Swarm::new(&read(&format!("about = 'x'\nstep = [{{ sleep = '3s' }}]\n{file}")));
    swarm.learn(vec![Duration::ZERO, Duration::from_secs(3)], |_| false);
    swarm.learn_clients(["user".to_owned()].into());
    (0..200).map(|seed| read(&swarm.text(seed, allowed))).collect()
}

#[test]
fn most_runs_are_short_but_no_seed_shortens_what_the_file_has() {
    let runs = drawn("node = [{ name = 'n' }]", ALL);
    let short = runs.iter().filter(|run| run.settled_for.is_some()).count();
    assert!((140..180).contains(&short), "{short} of 200");
    assert!(runs.iter().all(|run| run.steps[0].action == Action::Sleep(Duration::from_secs(3))));

    let calm = Some(Duration::from_secs(20));
    let runs = drawn("calm = '20s'\nnode = [{ name = 'n' }]", ALL);
    assert!(runs.iter().all(|run| run.calm == calm && run.settled_for.is_none()));
}

#[test]
fn a_run_gives_each_strike_its_time_up_to_five_seconds() {
    for run in drawn("node = [{ name = 'n' }]", &[FaultFamily::Pause]) {
        let Action::Sleep(tail) = run.steps[1].action else { panic!("{}", run.source) };
        let Strikes::Listed(strikes) = &run.nemeses[0].strikes else { panic!("{}", run.source) };
        // A strike that is aimed at the end of the steps comes up to half a second late.
        let end = Duration::from_millis(3_500) + tail;
        let is_whole = |(at, fault): &(Duration, Fault)| {
            *at + fault.hold.unwrap_or_default().min(Duration::from_secs(5)) <= end
        };
        assert!(strikes.iter().all(is_whole), "{}", run.source);
    }
}

#[test]
fn the_seed_draws_the_pace_of_clients_unless_the_file_decides_it() {
    let runs = drawn(
        "node = [{ name = 'n' }]
        process = [
            { on = 'n', behaviour = 'user', label = 'free', args = { every_ms = 160 } },
            { on = 'n', behaviour = 'user', label = 'counted', args = { every_ms = 160, count = 9 } },
            { on = 'n', behaviour = 'user', label = 'pinned', vary = { every_ms = [160, 160] } },
            { on = 'n', behaviour = 'ticker', args = { to = 'free', every_ms = 160 } },
        ]",
        ALL,
    );
    let pauses = |process: usize| -> BTreeSet<u64> {
        runs.iter().filter_map(|run| run.processes[process].args.as_ref()?["every_ms"].as_u64()).collect()
    };

    let free = pauses(0);
    assert!(free.first() < Some(&15) && free.last() > Some(&400), "{free:?}");
    assert!(free.first() >= Some(&10) && free.last() <= Some(&640), "{free:?}");
    assert!((1..4).all(|process| pauses(process) == [160].into()));
}

#[test]
fn only_runs_with_delays_get_another_network_and_disk_and_a_files_own_disk_stays() {
    let has = |runs: &[Scenario], text: &str| runs.iter().filter(|run| run.source.contains(text)).count();

    let crashes = drawn("node = [{ name = 'n', count = 2 }]", &[FaultFamily::Crash]);
    assert_eq!(has(&crashes, "latency"), 0);
    assert!(
        (70..130).contains(&has(&crashes, "tcp_chunks")) && (70..130).contains(&has(&crashes, "task_order"))
    );

    let delays = drawn("node = [{ name = 'n', count = 2 }]", &[FaultFamily::Delay]);
    assert!(has(&delays, "disk_latency = \"30ms\"") > 0 && has(&delays, "latency = \"40ms\"") > 0);
    let own = drawn("disk_latency = '7ms'\nnode = [{ name = 'n' }]", &[FaultFamily::Delay]);
    assert_eq!(has(&own, "disk_latency = \"7ms\""), own.len());
}

#[test]
fn half_of_the_runs_with_entities_have_no_shortcuts_unless_the_file_decides() {
    let without_shortcuts = |keys: &str, has_entities| {
        let file = format!("about = 'x'\n{keys}\nnode = [{{ name = 'n' }}]\nstep = [{{ sleep = '1s' }}]");
        let mut swarm = Swarm::new(&read(&file));
        swarm.learn_entities(has_entities);
        (0..200).filter(|seed| !read(&swarm.text(*seed, ALL)).entity_shortcuts).count()
    };

    assert!((70..130).contains(&without_shortcuts("worlds = ['sim']", true)));
    assert_eq!(without_shortcuts("worlds = ['sim']", false), 0);
    assert_eq!(without_shortcuts("worlds = ['sim']\nentity_shortcuts = true", true), 0);
}

#[test]
fn many_clients_are_not_made_faster() {
    let file = "node = [{ name = 'n' }]\nprocess = [{ on = 'n', behaviour = 'user', count = 40 }]";
    let pause = |run: &Scenario| run.processes[0].args.as_ref()?["every_ms"].as_u64();
    assert_eq!(drawn(file, ALL).iter().map(pause).min(), Some(Some(50)));
}

#[test]
fn a_group_gets_each_size_of_its_range_and_what_counts_its_nodes_follows() {
    let runs = drawn(
        "node = [
            { name = 'n', count = 3, expect_nodes = 4, vary = { count = [2, 5] } },
            { name = 'store', expect_nodes = 4 },
            { name = 'apart', count = 1, cluster = false, vary = { count = [1, 2] } },
        ]",
        ALL,
    );
    let size = |run: &Scenario, group| run.nodes.iter().filter(|node| node.group == group).count();
    assert_eq!(runs.iter().map(|run| size(run, "n")).collect::<BTreeSet<_>>(), [2, 3, 4, 5].into());

    for run in &runs {
        let voters = size(run, "n") as u64 + 1;
        assert!(run.nodes.iter().filter(|node| node.cluster).all(|node| node.expect_nodes == Some(voters)));
        assert_eq!(run.source.contains("'apart2'"), size(run, "apart") == 2, "{}", run.source);
    }
}

#[test]
fn a_range_of_nodes_must_be_one_of_a_group() {
    for (keys, mistake) in [
        ("vary = { count = [2, 3] }", "only a group"),
        ("count = 2, vary = { count = [3, 2] }", "is not a range"),
        ("count = 2, vary = { count = [2] }", "is not a range"),
        ("count = 2, vary = { count = [0, 2] }", "must be from 1"),
        ("count = 3, vary = { count = [2, 3] }, connect = ['n3']", "with the lowest `count` of `vary`"),
        ("count = 2, vary = { count = [2, 3] } }, { name = 'n3'", "with the highest `count` of `vary`"),
        ("count = 2, vary = { size = [1, 2] }", "`size`"),
    ] {
        let text = format!("about = 'x'\nnode = [{{ name = 'n', {keys} }}]\nstep = [{{ sleep = '1s' }}]");
        let mistakes = load_str("f.toml", &text, &Vocabulary::default()).expect_err(keys).render(false);
        assert!(mistakes.contains(mistake), "{mistakes}");
    }
}

#[test]
fn faults_of_a_disk_are_added_only_where_they_are_allowed_and_spare_nodes_without_files() {
    let faults = |keys: &str, families: &[FaultFamily]| -> Vec<Fault> {
        let nodes = "node = [{ name = 'server', count = 2 }, { name = 'client' }]";
        let mut swarm =
            Swarm::new(&read(&format!("about = 'x'\n{keys}\n{nodes}\nstep = [{{ sleep = '1s' }}]")));
        swarm.allow(families);
        swarm.learn_aims(BTreeSet::new(), ["wal-*".to_owned(), "./".to_owned()].into());
        swarm.learn_real_files(&["server1".to_owned()].into());
        (0..60).flat_map(|seed| Vec::from_iter(read(&swarm.text(seed, families)).faults().cloned())).collect()
    };
    let of_disk = |faults: &[Fault]| -> BTreeSet<_> {
        faults.iter().filter_map(|fault| <DiskFault as crate::Words>::from_name(fault.name)).collect()
    };

    assert_eq!(of_disk(&faults("", ALL)), [].into());
    assert_eq!(of_disk(&faults("", &[FaultFamily::DiskFull])), [DiskFault::DiskFull].into());
    let mut cuts = faults("disk_faults = ['power-cut']", ALL);
    assert_eq!(of_disk(&cuts), [DiskFault::PowerCut].into());

    cuts.retain(|fault| fault.name == "power-cut");
    assert!(cuts.iter().all(|cut| !format!("{:?}", cut.kind).contains("client")));
    let aims: BTreeSet<_> = cuts.iter().filter_map(|cut| cut.aim.as_ref()?.file.as_deref()).collect();
    assert_eq!(aims, ["*/", "wal-*"].into());
}

#[test]
fn power_cuts_wait_for_a_file_to_grow_only_where_that_is_rare() {
    let runs_with_such_cuts = |of_grown_files, family| {
        let file =
            "about = 'x'\ndisk_faults = ['power-cut']\nnode = [{ name = 'n' }]\nstep = [{ sleep = '1s' }]";
        let mut swarm = Swarm::new(&read(file));
        swarm.learn_real_files(&["n".to_owned()].into());
        swarm.learn_growth(100, of_grown_files);

        let waits = |fault: &Fault| fault.aim.as_ref().is_some_and(|aim| aim.if_grown);
        (0..100).filter(|seed| read(&swarm.text(*seed, &[family])).faults().any(waits)).count()
    };

    assert!((30..70).contains(&runs_with_such_cuts(2, FaultFamily::PowerCut)));
    assert_eq!(runs_with_such_cuts(2, FaultFamily::Crash), 0);
    // A log grows at each sync, and such cuts would let it confirm nothing.
    assert_eq!(runs_with_such_cuts(98, FaultFamily::PowerCut), 0);
}

#[test]
fn a_command_leaves_the_check_for_recovery_in_force_unlike_a_step_that_a_crash_undoes() {
    let checks_recovery = |step: &str| {
        let start =
            "about = 'x'\nnode = [{ name = 'n' }]\nprocess = [{ on = 'n', label = 'db', command = ['db'] }]";
        Swarm::new(&read(&format!("{start}\nstep = [{{ {step} }}]")))
            .must_hold(ANSWERS_AGAIN, &[FaultFamily::Crash])
    };
    assert!(checks_recovery("run = { on = 'n', command = ['true'] }"));
    assert!(!checks_recovery("kill = { process = 'db' }"));
}
