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
    ]), @r#"
    n.members == 3 => this comparison is always false: a list is compared with a number (did you mean `n.members.size()`?)
    3 != n.names => this comparison is always true: a number is compared with a map (did you mean `n.names.size()`?)
    n.members == 'n1' => this comparison is always false: a list is compared with a text (did you mean `'n1' in n.members`?)
    n == 'n1' => this comparison is always false: a node is compared with a text (did you mean `n.name`?)
    n.running == 'true' => this comparison is always false: a bool is compared with a text (did you mean `true`?)
    n.nodes_down == '0' => this comparison is always false: a number is compared with a text (did you mean `0`?)
    n.members != null => this comparison is always true: a list is compared with null (did you mean `n.members.size()`?)
    received.sink == 7 => this comparison is always false: a receiver is compared with a number (did you mean `received.sink.messages`?)
    loads.latency.bytes_per_message == 'none' => this comparison is always false: a number is compared with a text (compare values of the same type)
    type(n.name) == 'string' => this comparison is always false: a type is compared with a text (did you mean `string`?)
    n.name == b'n1' => this comparison is always false: a text is compared with bytes (compare values of the same type)
    n == d => this comparison is always false: a node is compared with a down (compare values of the same type)
    n.members > 2 => `>` cannot compare a list with a number (did you mean `n.members.size()`?)
    n.name <= 1 => `<=` cannot compare a text with a number (two numbers have an order, and two texts)
    "#);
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
    ]), @r#"
    'n1' in nodes => this comparison is always false: a text is compared with a node (did you mean `nodes.exists(x, x.name == 'n1')`?)
    n in n.members => this comparison is always false: a node is compared with a text (did you mean `n.name`?)
    1 in n.names => this comparison is always false: a number is compared with a text (compare values of the same type)
    ['n1'] in n.members => this comparison is always false: a list is compared with a text (did you mean `['n1'].all(x, x in n.members)`?)
    2 => this element is never found: a text is compared with a number (compare values of the same type)
    'n1' in n => the result of this is fixed: a node always has the same fields (look into one of them: `'n1' in n.FIELD`)
    n.members == [1, 2] => this comparison is always false: a text in a list is compared with a number in a list (compare values of the same type)
    n.groups == {'g': [1]} => this comparison is always false: a text in a list in a map is compared with a number in a list in a map (compare values of the same type)
    nodes.filter(m, m.running) == 3 => this comparison is always false: a list is compared with a number (did you mean `nodes.filter(m, m.running).size()`?)
    n.names.filter(k, true)[0] == 1 => this comparison is always false: a text is compared with a number (compare values of the same type)
    m == 3 => this comparison is always false: a list is compared with a number (did you mean `m.size()`?)
    [n][0].members + ['x'] == 4 => this comparison is always false: a list is compared with a number (did you mean `([n][0].members + ['x']).size()`?)
    (n.running ? n.members : []) == 0 => this comparison is always false: a list is compared with a number (did you mean `(n.running ? n.members : []).size()`?)
    n.running ? 1 : 'none' => one branch of `? :` is a number, and the other is a text (give both the same type)
    string(n.nodes_down) == 0 => this comparison is always false: a text is compared with a number (compare values of the same type)
    max(n.members) == 3 => this comparison is always false: a text is compared with a number (compare values of the same type)
    nodes.exists(m, m.running) == 1 => this comparison is always false: a bool is compared with a number (compare values of the same type)
    steps.ask.reply + 1 == '2' => this comparison is always false: a number is compared with a text (did you mean `2`?)
    "#);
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
    ]), @r#"
    'moniter' => the kind of a down is never `moniter` (did you mean `monitor`?)
    'exit' => the kind of a down is never `exit` (known words: monitor, link, name)
    'exit' => the kind of a down is never `exit` (known words: monitor, link, name)
    d.kind.startsWith('down') => this is always false: `down` is not found in any word that the kind of a down can be (known words: monitor, link, name)
    d.kind.matches('^M') => this is always false: `^M` is not found in any word that the kind of a down can be (known words: monitor, link, name)
    d.kind != steps.ask.outcome => this comparison is always true: the kind of a down is compared with the outcome of a step (compare values of the same type)
    'noconnection' => the outcome of a step is never `noconnection` (did you mean `no-connection`?)
    'up' => an entry of `statuses` is never `up` (a node that is up has no entry: `!('n1' in n.statuses)`)
    'dead' => an entry of `statuses` is never `dead` (known words: discovered, suspect, unreachable, down, left)
    'lefft' => an entry of `statuses` is never `lefft` (did you mean `left`?)
    'n' => unknown node `n` (did you mean `n1`?)
    'members' => unknown trust `members` (did you mean `member`?)
    'sinc' => unknown process `sinc` (did you mean `sink`?)
    "#);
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
    ]), @r#"
    n.members => the body of `all` must be true or false, but this is a list (compare it with something, for example `n.members.size() > 0`)
    n.nodes_down => the operand of `!` must be true or false, but this is a number (compare it with something, for example `n.nodes_down > 0`)
    n.view => an operand of `&&` must be true or false, but this is a text (compare it with something, for example `n.view.size() > 0`)
    n.members => what stands before `?` must be true or false, but this is a list (compare it with something, for example `n.members.size() > 0`)
    m => the filter of `map` must be true or false, but this is a node (compare it with something)
    47.5 => `%` needs whole numbers, but this is a `double` (did you mean `int(47.5)`?)
    loads.latency.rate => `%` needs whole numbers, but this is a `double` (did you mean `int(loads.latency.rate)`?)
    n.members - 1 => `-` has no value for a list and a number (did you mean `n.members.size()`?)
    n.name + 1 => `+` has no value for a text and a number (arithmetic needs numbers; `+` also joins two texts or two lists)
    n.running => `-` needs a number, but this is a bool (the opposite of true or false is `!`)
    'n1' in n.view => `in` looks into a list or a map, not into a text (did you mean `n.view.contains('n1')`?)
    n.members => `contains` needs a text, but this is a list (did you mean `'n1' in n.members`?)
    size => a list has no field `size` (did you mean `n.members.size()`?)
    n.nodes_down => `size` needs a list, a map, a text or bytes, but this is a number (for example `nodes.size()`)
    n.members => `int` needs a number in the range of `int`, but this is a list (for example `int(value)`)
    max(1, n.name) => `max` cannot compare a number with a text (for example `max(nodes.map(n, n.nodes_down))`)
    'n1' => a list cannot be indexed by a text (the index of a list is a number, from 0; to find an element, use `.filter(x, …)[0]`)
    0 => a map cannot be indexed by a number (its keys are texts)
    '(' => not a valid pattern: found open group without closing ')' (patterns have the syntax of RE2, for example `r'^n\d+$'`)
    has(steps.ask.reply) => this is never false: a step always has the field `reply` (did you mean `steps.ask.reply != null`?)
    has(n.view) => this is never false: a node always has the field `view` (compare its value with something)
    "#);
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
        "n.names['svc/echo'] != null && null != received.sink && n.members[2] != null",
        "[{'node': 'n1', 'name': 'svc'}].all(p, n.name == p.node && p.name in n.names)",
        "[['n1', 'svc']].all(p, n.name == p[0]) && n.name in {'nodes': ['n1'], 'names': ['svc']}.nodes",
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
