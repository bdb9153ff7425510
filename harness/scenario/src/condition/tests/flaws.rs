//! Conditions whose result is fixed, or that never have one.

use std::collections::BTreeMap;

use super::*;
use crate::Words;
use crate::model::{CallResult, ConfirmResult, DialResult, SpawnResult};

/// The flaws of a condition in a file with the nodes `n1` to `n3`: the place, the message and the help of each.
pub(super) fn flaws(source: &str) -> Vec<String> {
    let ids = ids();
    let group = ["n1", "n2", "n3"].map(str::to_owned);
    let mut nodes: BTreeMap<_, _> = group.iter().map(|name| (name.clone(), vec![name.clone()])).collect();
    nodes.insert("n".to_owned(), group.into());
    let trusts = BTreeSet::from(["member".to_owned()]);

    let declared = Declared { ids: &ids, nodes: Some(&nodes), trusts: Some(&trusts) };
    let flaws = Condition::compile_in(source, declared).expect(source).flaws.into_iter();
    flaws
        .map(|flaw| format!("{} => {} ({})", &source[flaw.span], flaw.message, flaw.help.unwrap_or_default()))
        .collect()
}

/// The only flaw of each of these conditions, in which `n` is a node and `d` a down.
fn told(conditions: &[&str]) -> String {
    let only = |condition: &&str| {
        let mut all = flaws(&format!("nodes.all(n, downs.all(d, {condition}))"));
        assert_eq!(all.len(), 1, "{condition}: {all:?}");
        all.remove(0)
    };
    conditions.iter().map(only).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_comparison_of_different_types_is_refused() {
    insta::assert_snapshot!(told(&[
        "n.members == 3",
        "3 != n.names",
        "n.members == 'n1'",
        "n == 'n1'",
        "n.running == 'true'",
        "n.nodes_down == '0'",
        "n.members != null",
        "received.sink == 7",
        "loads.latency.bytes_per_message == 'none'",
        "type(n.name) == 'string'",
        "n.name == b'n1'",
        "n == d",
        "n.members > 2",
        "n.name <= 1",
    ]), @"");
}

#[test]
fn types_are_followed_through_lists_maps_macros_and_functions() {
    insta::assert_snapshot!(told(&[
        "'n1' in nodes",
        "n in n.members",
        "1 in n.names",
        "['n1'] in n.members",
        "n.name in ['n1', 2]",
        "'n1' in n",
        "n.members == [1, 2]",
        "n.groups == {'g': [1]}",
        "nodes.filter(m, m.running) == 3",
        "n.names.filter(k, true)[0] == 1",
        "nodes.map(m, m.members).exists(m, m == 3)",
        "[n][0].members + ['x'] == 4",
        "(n.running ? n.members : []) == 0",
        "(n.running ? 1 : 'none') == 1",
        "string(n.nodes_down) == 0",
        "max(n.members) == 3",
        "nodes.exists(m, m.running) == 1",
        "steps.ask.reply + 1 == '2'",
    ]), @"");
}

#[test]
fn a_word_that_a_field_never_has_is_refused() {
    insta::assert_snapshot!(told(&[
        "d.kind == 'moniter'",
        "d.kind in ['link', 'exit']",
        "['link', 'exit'].exists(k, k == d.kind)",
        "d.kind.startsWith('down')",
        "d.kind.matches('^M')",
        "d.kind != steps.ask.outcome",
        "steps.ask.outcome != 'noconnection'",
        "n.statuses.n2 == 'up'",
        "n.statuses == {'n3': 'dead'}",
        "n.statuses['n3'] == (n.running ? 'down' : 'lefft')",
        "n.name == 'n'",
        "n.trust == 'members'",
        "'sinc' in received",
    ]), @"");
}

#[test]
fn an_operand_with_which_there_is_never_a_value_is_refused() {
    insta::assert_snapshot!(told(&[
        "n.members",
        "!n.nodes_down",
        "n.running && n.view",
        "n.members ? true : false",
        "nodes.map(m, m, m.name) == []",
        "47.5 % 5.5 == 3.5",
        "loads.latency.rate % 2 == 0",
        "n.members - 1 == 2",
        "n.name + 1 == 'n2'",
        "-n.running",
        "'n1' in n.view",
        "n.members.contains('n1')",
        "n.members.size == 3",
        "n.nodes_down.size() == 0",
        "int(n.members) == 0",
        "max(1, n.name) == 1",
        "nodes['n1'].running",
        "n.names[0] == 'n1'",
        "n.name.matches('(')",
        "has(steps.ask.reply)",
        "n.running && !has(n.view)",
    ]), @"");
}

#[test]
fn what_can_go_either_way_is_accepted() {
    for condition in [
        "n.nodes_down == 1.0 && loads.latency.rate != 1u && loads.latency.requests % 2 == 0",
        "loads.latency.bytes_per_message != null && loads.latency.bytes_per_message * 2 < 100",
        "steps.ask.reply == 3 || steps.ask.reply == 'a' || steps.ask.reply.all(row, row.x[0] in row)",
        "n.members == [] && n.names == {} && n.statuses == {'n3': 'down'} && n == nodes[0]",
        "(n.running ? n.name : null) == 'n1' && (n.running ? [1] : ['a']) == [1]",
        "(n.running ? d.kind : 'none') == 'none' && (n.running ? d.kind : d.reason) == 'killed'",
        "'reject' != 'drop' && d.reason == 'anything' && 'stranger' in n.members",
        "d.kind + 's' == 'links' && d.kind.contains('n') && d.kind < 'z'",
        "[1, 'a'].exists(x, x == 'a') && [n, d].exists(x, has(x.kind))",
        "has(steps.ask.reply) && steps.ask.reply == 1",
        "!has(steps.ask.reply) || has(received.sink)",
        "dyn(n.members) == 3 && dyn(n.name) == 'n9'",
        "[1].all(list, list == 1)",
    ] {
        assert_eq!(flaws(&format!("nodes.all(n, downs.all(d, {condition}))")), [""; 0], "{condition}");
    }
}

#[test]
fn every_end_that_a_step_can_expect_is_an_outcome() {
    // The first word of each is success, which is `ok`.
    fn ends<E: Words>() -> impl Iterator<Item = &'static str> {
        E::ALL[1..].iter().map(|end| end.name())
    }
    let ends = ends::<CallResult>()
        .chain(ends::<SpawnResult>())
        .chain(ends::<DialResult>())
        .chain(ends::<ConfirmResult>());
    let outcomes: BTreeSet<_> = ends.chain(["pending", "running", "ok", "failed"]).collect();
    assert_eq!(outcomes, variables::OUTCOMES.all.iter().copied().collect());
}
