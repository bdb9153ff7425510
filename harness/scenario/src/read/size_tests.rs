//! Large files, and small ones that stand for too much. A reader that listed these first, or whose cost grew with the
//! square of their size, would not finish.

use super::{load_stored, load_str};
use crate::{MISTAKES_MAX, Scenario, Vocabulary};

const STEP: &str = "[[step]]\nbarrier = true\n";

fn text(nodes: u64, more: &str) -> String {
    format!("about = 'x'\n[[node]]\nname = 'n'\ncount = {nodes}\n{more}")
}

fn right(nodes: u64, more: &str) -> Scenario {
    load_str("f.toml", &text(nodes, more), &Vocabulary::default())
        .unwrap_or_else(|wrong| panic!("{wrong}"))
        .remove(0)
}

fn mistakes(nodes: u64, more: &str) -> Vec<String> {
    let mistakes =
        load_str("f.toml", &text(nodes, more), &Vocabulary::default()).map(drop).expect_err("it is wrong");
    mistakes.iter().map(|it| it.message.clone()).collect()
}

/// `part` so many times, with each `#` replaced by its number, and each `^` by the one before.
fn numbered(part: &str, count: usize) -> String {
    let one = |number: usize| part.replace('#', &number.to_string()).replace('^', &(number - 1).to_string());
    (1..=count).map(one).collect()
}

fn sinks(count: u64, more: &str) -> String {
    format!("[[process]]\non = 'n'\nbehaviour = 'sink'\ncount = {count}\n{more}\n{STEP}")
}

#[test]
fn processes_and_nodes_are_counted_before_they_are_listed() {
    let processes =
        |total: u64| [format!("with this table the scenario has {total} processes; the limit is 250000")];
    assert_eq!(mistakes(1_000, &sinks(4_000_000_000, "")), processes(4_000_000_000_000));
    assert_eq!(mistakes(1_000, &sinks(100_000, "")), processes(100_000_000));
    assert_eq!(mistakes(1_000, &sinks(i64::MAX as u64, "")), processes(u64::MAX));
    assert_eq!(mistakes(1, &numbered(&sinks(100_000, "label = 'p#-'"), 3)), processes(300_000));

    let groups = numbered("[[node]]\nname = 'g#-'\ncount = 1000\n", 20_000);
    assert_eq!(mistakes(1, &groups), ["with this table the scenario has 5001 nodes; the limit is 4096"]);
}

#[test]
fn the_largest_counts_are_accepted() {
    assert_eq!(right(1_000, &sinks(250, "")).processes.len(), 250_000);

    let tickers = sinks(100_000, "args = { to = 'ticker1@n1', every_ms = 5 }").replace("sink", "ticker");
    assert_eq!(right(1, &tickers).processes.len(), 100_000);
}

#[test]
fn a_stored_run_can_be_above_the_limits_of_a_file() {
    let nodes = format!("{}{STEP}", numbered("[[node]]\nname = 'g#-'\ncount = 1000\n", 5));
    let stored = load_stored("f.toml", &text(1, &nodes), &Vocabulary::default()).expect("it has run");
    assert_eq!(stored.cells[0].nodes.len(), 5_001);
}

#[test]
fn every_product_of_parts_counts_towards_the_file_written_out() {
    let long = "x".repeat(100_000);
    let matrix = format!("[matrix]\nk = [{}]\n", numbered("#,", 256));
    let snapshots = numbered("[[snapshot]]\nid = 's#'\nafter = 'a'\nview = 'members'\n", 5_000);
    for (what, more) in [
        ("cells × steps", format!("{matrix}{}", STEP.repeat(2_000))),
        ("cells × processes", format!("{matrix}{}", sinks(100, ""))),
        ("cells × a long value", format!("{matrix}long = ['{long}']\n{STEP}")),
        (
            "a long value × its uses",
            format!("[matrix]\nk = ['{long}']\n[[step]]\nid = '{}'\nbarrier = true", "${k}".repeat(100_000)),
        ),
        ("a long value × snapshots", format!("[matrix]\nk = ['{long}']\n{STEP}id = 'a'\n{snapshots}")),
        ("a group × its uses", format!("[[step]]\nstop = {{ node = [{}] }}", "'n',".repeat(10_000))),
        ("the rest × partitions", "[[step]]\nfault = { partition = [['n1'], ['rest']] }\n".repeat(10_000)),
        ("nodes × their dials", format!("connect = [{}]\n{STEP}", "'n',".repeat(100))),
        ("processes × a label", sinks(100, &format!("label = '{long}'"))),
        ("processes × arguments", sinks(100, &format!("args = {{ a = '{long}' }}"))),
    ] {
        let too_large = "written out, with all cells, nodes and processes, the file takes more than 200 MB";
        assert_eq!(mistakes(1_000, &more), [too_large], "{what}");
    }
}

#[test]
fn tables_are_counted_before_they_are_parsed() {
    let keys = numbered(&format!("k#{} = 1\n", ".a".repeat(70)), 3_000);
    assert_eq!(mistakes(1, &keys), ["the file has more than 150000 tables and lists"]);

    right(1, &format!("{STEP}# {}", "[{.".repeat(60_000)));
}

#[test]
fn long_lists_of_parts_that_refer_to_each_other_are_read() {
    let steps =
        numbered("[[step]]\nid = 's#'\nfault = { id = 'f#', loss = 1 }\n[[step]]\nheal = 'f#'\n", 20_000);
    let chain = numbered("[[expect]]\nid = 's0#'\nsometimes = 'nodes[0].running'\nsince = 's0^'\n", 20_000);
    let scenario = right(1, &format!("{steps}{STEP}id = 's00'\n{chain}"));

    assert_eq!((scenario.fault_ids().len(), scenario.expectations.len()), (20_000, 20_000));
    assert_eq!(scenario.steps[40_000].line, 100_005);
}

#[test]
fn a_long_list_of_matrix_values_is_refused() {
    let values = format!("[matrix]\nk = [{}]\n{STEP}", numbered("#,", 150_000));
    assert_eq!(mistakes(1, &values), ["the matrix has more than 256 cells"]);
}

#[test]
fn reading_ends_after_a_hundred_mistakes_and_says_so() {
    let calls = "[[step]]\ncall = { from = 'n1', to = 'sinc#' }\n";
    assert_eq!(mistakes(1, &numbered(calls, MISTAKES_MAX)).len(), MISTAKES_MAX);

    for more in [
        format!("{}{}", sinks(50_000, ""), numbered(calls, 20_000)),
        numbered("key# = 1\n", 50_000),
        numbered("= #\n", 5_000),
        format!("[[step]]\nid = '{}'", numbered("${#}", 50_000)),
    ] {
        let mistakes = mistakes(1, &more);
        assert_eq!(mistakes.len(), MISTAKES_MAX + 1);
        assert!(mistakes[MISTAKES_MAX].starts_with("only the first 100 "));
    }
}

#[test]
fn of_a_million_syntax_errors_the_first_is_reported_unless_the_format_is_later() {
    let commas = format!("x = [{}]", ",".repeat(1_000_000));
    assert!(matches!(&mistakes(1, &commas)[..], [only] if only.starts_with("not valid TOML")));

    let later = load_str("f.toml", &format!("format = 2\n{commas}"), &Vocabulary::default())
        .expect_err("it is later");
    assert!(later.iter().all(|it| it.message.contains("has format 2")));
}

#[test]
fn a_misspelt_label_among_many_gets_its_suggestion() {
    let more = format!("{}[[step]]\npause = {{ process = 'sink777@m1' }}\n", sinks(5_000, ""));
    let mistakes = load_str("f.toml", &text(1, &more), &Vocabulary::default()).expect_err("it is misspelt");
    assert_eq!(mistakes.iter().next().and_then(|it| it.help.as_deref()), Some("did you mean `sink777@n1`?"));
}
