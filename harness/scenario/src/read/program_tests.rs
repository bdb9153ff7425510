//! Processes that are commands, and their placeholders.

use super::load_str;
use crate::Vocabulary;
use crate::model::{NodeFact, Piece, Scenario, World};

fn read(keys: &str) -> Result<Scenario, Vec<String>> {
    let text = format!(
        "about = 'x'\nnode = [{{ name = 'n', count = 2 }}, {{ name = 'other' }}]\nstep = [{{ sleep = '1s' }}]\n\
         [[process]]\non = 'n'\n{keys}"
    );
    let cells = load_str("it.toml", &text, &Vocabulary::default());
    cells.map(|mut cells| cells.remove(0)).map_err(|all| all.iter().map(|it| it.message.clone()).collect())
}

#[test]
fn a_command_sets_the_defaults_of_world_cluster_and_label() {
    let scenario = read("command = ['/usr/bin/etcd']").expect("it is valid");
    assert_eq!(scenario.worlds, [World::Namespace]);
    assert_eq!(scenario.nodes.iter().map(|node| node.cluster).collect::<Vec<_>>(), [false, false, true]);
    assert_eq!(scenario.processes[1].label, "etcd@n2");
}

#[test]
fn only_a_name_in_double_braces_is_a_placeholder() {
    let scenario = read(
        "args = { size = 7 }\ncommand = ['{{{ip}}} {{ .Go }} {{\"a\":1}} {{n2.name}}{{args.size}} {{x']",
    );
    let scenario = scenario.expect("it is valid");
    let (_, program) = scenario.programs().next().expect("a program");

    let text = |text: &str| Piece::Text(text.to_owned());
    let (ip, name) = (Piece::Node(None, NodeFact::Ip), Piece::Node(Some("n2".to_owned()), NodeFact::Name));
    let pieces = [text("{"), ip, text("} {{ .Go }} {{\"a\":1}} "), name, text(""), text("7"), text(" {{x")];
    assert_eq!(program.command.arguments[0].0, pieces);
}

#[test]
fn each_of_these_is_one_mistake() {
    for (keys, message) in [
        ("command = 'etcd --name x'", "`command` must be a list of arguments, not a string"),
        ("command = ['x', '{{history}}']", "unknown placeholder `history`"),
        (
            "command = ['x']\n[[expect]]\nid = 'x'\nrun = { on = 'n1', command = ['x', '{{history}}'] }",
            "`{{history}}` is always empty: no program prints a history",
        ),
        ("command = []", "this command is empty"),
        ("command = ['x']\nbehaviour = 'echo'", "a process has a `behaviour` or a `command`, not both"),
        ("command = ['x', '{{ipp}}']", "unknown placeholder `ipp`"),
        ("command = ['x', '{{n.ip}}']", "unknown placeholder `n.ip`"),
        ("command = ['x', '{{args.size}}']", "unknown placeholder `args.size`"),
        ("command = ['x']\nlists.ip = { of = 'n', each = '' }", "a list cannot be called `ip`"),
        ("command = ['x']\nfiles = { '../x' = '' }", "`files` cannot have `../x`"),
        ("command = ['x']\nfiles = { '/etc/x' = '' }", "`files` cannot have `/etc/x`"),
        ("command = ['x']\nenv = { 'A=B' = '' }", "`env` cannot have `A=B`"),
        (
            "command = ['x']\nready = { command = ['y'], contains = '' }",
            "`contains` is empty, so any output would match",
        ),
        ("command = ['x']\nready = {}", "`ready` has no probe"),
        (
            "command = ['x']\nready = { port = 1, contains = 'x' }",
            "a port gives no answer that could contain a text",
        ),
        (
            "command = ['x']\n[[expect]]\nid = 'x'\nhistory = 'jepsen'",
            "this expectation cannot fail: no program prints a history",
        ),
    ] {
        assert_eq!(read(keys).err(), Some(vec![message.to_owned()]), "{keys}");
    }
}

#[test]
fn what_cannot_reach_a_program_is_refused_for_it_and_not_for_a_behaviour() {
    for step in [
        "send = { from = 'n', to = 'it' }",
        "send = { from = 'n', to = 'svc/it' }",
        "call = { from = 'n', to = 'it', expect = 'timeout' }",
        "act = 'it'",
        "spawn = { from = 'it', on = 'n', factory = 'echo' }",
        "monitor = { from = 'it', to = 'it' }",
        "exit = { from = 'it', process = 'it' }",
        "exit = { process = 'it', reason = 'normal' }",
        "barrier = true",
        "load = 'l'\n[[load]]\nid = 'l'\nfrom = 'user'\nto = 'it'\nmodel = 'closed'\nin_flight = 1",
        "await = 'received.it.gaps == 0'",
        "await = 'nodes.all(n, n.connections_down == 0)'",
        "await = 'nodes[0].processes.all(p, p.mailbox == 0)'",
        "await = 'nodes[0].nodes_down == 0'\n[[process]]\non = 'user'\nbehaviour = 'echo'",
        "sleep = '1s'\n[[expect]]\nid = 'e'\nnever = 'nodes.exists(n, n[\"statuses\"].size() > 0)'",
    ] {
        let mistakes = |kind: &str| {
            let text = format!(
                "about = 'x'\nnode = [{{ name = 'n' }}, {{ name = 'user' }}]\n\
                 [[process]]\non = 'n'\nlabel = 'it'\nglobal = 'svc/it'\n{kind}\n[[step]]\n{step}"
            );
            load_str("it.toml", &text, &Vocabulary::default()).err().map(|all| all.to_string())
        };
        assert_eq!(mistakes("behaviour = 'echo'"), None, "{step}");
        assert!(mistakes("command = ['x']").is_some_and(|text| text.contains("cannot reach")), "{step}");
    }
}

#[test]
fn a_step_that_starts_programs_has_their_time_to_become_ready_unless_it_sets_its_own() {
    let text = "about = 'x'\nnode = [{ name = 'n', count = 2, build = 'previous' }, { name = 'other' }]\n\
        process = [{ on = 'n', command = ['x'], ready = { port = 1, within = '20s' } }]\n\
        step = [{ restart.node = 'n' }, { restart.node = 'other' }, { restart.node = 'n', within = '3s' }, \
        { kill.node = 'n1' }, { start.node = 'n1' }, { upgrade.node = 'all' }]";
    let cells = load_str("it.toml", text, &Vocabulary::default()).expect("it is valid");
    let seconds: Vec<u64> = cells[0].steps.iter().map(|step| step.within.as_secs()).collect();
    assert_eq!(seconds, [50, 10, 3, 10, 30, 30]);
}

#[test]
fn wrong_restarts_and_command_faults_are_refused() {
    let fault = "[command_faults.damage]\non = 'n1'\ncommand = ['rm', 'log']";
    let strike = |command: &str| format!("[[nemesis]]\nstrikes = [{{ at = '1s', command = {command} }}]");
    for (keys, part) in [
        ("restart = 'always'\nhistory = 'jepsen'".to_owned(), "is not restarted"),
        ("restart = 'always'\nrestart_after = '1ms'".to_owned(), "at least 10ms"),
        (strike("['rm', 'log']"), "must name a fault"),
        (format!("{fault}\n{}", strike("'damag'")), "unknown command fault `damag`"),
        (fault.replace("damage", "all"), "cannot be called `all`"),
    ] {
        let mistakes = read(&format!("command = ['db']\n{keys}")).expect_err("it is wrong");
        assert!(matches!(&mistakes[..], [one] if one.contains(part)), "{keys}: {mistakes:?}");
    }
}

#[test]
fn a_command_does_not_reach_a_member_that_is_down() {
    let text = "about = 'x'\nnode = [{ name = 'n', count = 2 }]\nstep = [{ sleep = '1s' }]
        command_faults.wipe = { on = 'one', down = true, command = ['rm', 'log'] }";
    let mistakes = load_str("it.toml", text, &Vocabulary::default()).expect_err("it is refused");
    assert!(mistakes.render(false).contains("cannot reach `n1`"));
}
