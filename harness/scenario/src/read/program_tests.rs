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
        ("command = []", "this command is empty"),
        ("command = ['x']\nbehaviour = 'echo'", "a process has a `behaviour` or a `command`, not both"),
        ("command = ['x', '{{ipp}}']", "unknown placeholder `ipp`"),
        ("command = ['x', '{{n.ip}}']", "unknown placeholder `n.ip`"),
        ("command = ['x', '{{args.size}}']", "unknown placeholder `args.size`"),
        ("command = ['x']\nlists.ip = { of = 'n', each = '' }", "a list cannot be called `ip`"),
        ("command = ['x']\nfiles = { '../x' = '' }", "`files` cannot have `../x`"),
        ("command = ['x']\nfiles = { '/etc/x' = '' }", "`files` cannot have `/etc/x`"),
        ("command = ['x']\nenv = { 'A=B' = '' }", "`env` cannot have `A=B`"),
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
