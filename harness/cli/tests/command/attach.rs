//! `regatta node` and `regatta attach` in several terminals.

use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::terminal::Terminal;

const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/ATTACH.md");

/// A text without what differs between runs: measured values, ports, incarnations, and the widths of columns.
pub(crate) fn steady(text: &str) -> String {
    const UNITS: [&str; 8] = ["µs", "ms", "s", "min", "d", "B", "kB", "%"];
    let word = |word: &str| {
        let unit = word.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
        let is_measured = unit != word && UNITS.contains(&unit.trim_end_matches([',', ')']));
        if is_measured || word.starts_with("127.0.0.1:") || word.starts_with('<') {
            "…".to_owned()
        } else {
            word.to_owned()
        }
    };
    text.lines().map(|line| line.split_whitespace().map(word).collect::<Vec<_>>().join(" ") + "\n").collect()
}

fn once(home: &Path, arguments: &str) -> (i32, String) {
    Terminal::start(home, arguments).finish("")
}

/// Starts the nodes of the manual, and waits until each knows the other's names.
fn two_nodes(home: &Path) -> [Terminal; 2] {
    let manual = fs::read_to_string(MANUAL).expect("it exists");
    let nodes = ["a", "b"].map(|name| {
        let file = manual.split("```").find_map(|block| block.strip_prefix(&format!("toml\n# {name}.toml")));
        fs::write(home.join(format!("{name}.toml")), file.expect("the manual has it")).expect("written");
        let mut node = Terminal::start(home, &format!("node {name}.toml"));
        node.wait_for("ready");
        node
    });
    while !once(home, "attach a names").1.contains("stock") || once(home, "attach a diff").0 != 0 {}
    nodes
}

/// The transcripts are the golden output of the commands. `UPDATE_MANUAL=1` rewrites them.
#[test]
fn the_manual_is_played() {
    let home = tempfile::tempdir().expect("a folder");
    let [mut a, b] = two_nodes(home.path());
    let mut blocks: Vec<String> =
        fs::read_to_string(MANUAL).expect("it exists").split("```").map(str::to_owned).collect();
    let updates = std::env::var_os("UPDATE_MANUAL").is_some();
    let mut commands = vec!["help".to_owned()];
    for block in blocks.iter_mut().filter(|block| block.starts_with("console\n")) {
        let mut played = "console\n".to_owned();
        for line in block.lines().filter_map(|line| line.strip_prefix("$ regatta ")) {
            played += &format!("$ regatta {line}\n{}", once(home.path(), line).1);
        }
        let typed: Vec<&str> =
            block.lines().filter_map(|line| line.strip_prefix("a> ").or(line.strip_prefix("b> "))).collect();
        played += &Terminal::start(home.path(), "attach a").finish(&typed.join("\n")).1;
        commands.extend(typed.iter().filter_map(|line| line.split(' ').next()).map(str::to_owned));
        assert!(
            updates || steady(&played) == steady(block),
            "the manual has\n{block}\nand the command prints\n{played}"
        );
        *block = played;
    }
    if updates {
        fs::write(MANUAL, blocks.join("```")).expect("written");
    }
    let help = regatta_console::Command::parse("help").expect_err("it is a text");
    for command in
        help.lines().filter(|line| line.starts_with("  ")).filter_map(|line| line.split_whitespace().next())
    {
        assert!(commands.iter().any(|played| played == command), "the manual does not play `{command}`");
    }
    assert_eq!(b.finish("").0, 0, "it was drained");
    a.wait_for("Down of stock: killed");
    assert_eq!(a.text.matches("Down of").count(), 1);
    let key = fs::metadata(home.path().join("regatta/identity/node-key.pem")).expect("it exists");
    assert_eq!(key.permissions().mode() & 0o777, 0o600);
    assert!(
        fs::read_to_string(home.path().join("call.svg")).expect("it was written").contains(">stock</text>")
    );
}

#[test]
fn a_process_on_an_unknown_node_is_blamed_on_that_node() {
    let home = tempfile::tempdir().expect("a folder");
    let _nodes = two_nodes(home.path());
    for process in ["front@typo", "typo#2"] {
        let (code, text) = once(home.path(), &format!("attach a info {process}"));
        assert!(code != 0 && text.contains("there is no node `typo`"), "{text}");
    }
}

#[test]
fn json_and_exit_codes_tell_findings_from_partial_answers() {
    let home = tempfile::tempdir().expect("a folder");
    let [_a, b] = two_nodes(home.path());
    let ask = |command: &str| {
        let (code, text) = once(home.path(), &format!("attach a {command} --json"));
        (code, serde_json::from_str::<Value>(&text).expect(&text))
    };
    let (code, call) = ask("call front hi");
    assert_eq!(
        (code, &call["schema"], &call["rows"][0]["reply"]),
        (0, &json!("regatta.attach/1"), &json!("0x0131"))
    );
    assert!(call["cost"]["work_ns"].as_u64() > Some(0));
    ask("suspend front");
    let (code, check) = ask("check");
    assert_eq!((code, &check["rows"][0]["see"]), (1, &json!("info a#2")));
    let (code, kill) = ask("kill b#99");
    assert_eq!((code, &kill["errors"]), (2, &json!([{ "node": "b", "error": "no such process" }])));
    drop(b);
    let (code, nodes) = ask("nodes");
    assert_eq!(
        (code, &nodes["rows"][0]["status"], &nodes["errors"][0]["node"]),
        (2, &json!("up"), &json!("b"))
    );
    assert_eq!(steady(&once(home.path(), "attach").1), "NODE ADDRESS\na …\n");
}

#[test]
fn a_script_with_a_mistake_changes_nothing_and_operations_are_logged_at_any_level() {
    let home = tempfile::tempdir().expect("a folder");
    let [mut a, _b] = two_nodes(home.path());
    let script = |lines: &str| Terminal::start(home.path(), "attach a").finish(lines);
    for (lines, error) in [
        ("use typo\nkill front\n", "no further command was run"),
        ("send front 0xabc\n", "two hexadecimal digits"),
        ("spawn echo --name front --dry-run\n", "`front` is taken"),
    ] {
        let (code, text) = script(lines);
        assert!(code != 0 && text.contains(error) && !text.contains("killed"), "{text}");
    }
    assert_eq!(script("log error\nsuspend front\n").0, 0);
    a.wait_for("attach: suspend");
}

#[test]
fn a_prompt_finds_its_node_again_after_a_restart_at_another_port() {
    let home = tempfile::tempdir().expect("a folder");
    let file = "name = 'a'\n[[process]]\nbehaviour = 'echo'\nglobal = 'front'";
    fs::write(home.path().join("a.toml"), file).expect("written");
    let mut prompt = None;
    for start in ["first", "second"] {
        let mut node = Terminal::start(home.path(), "node a.toml");
        node.wait_for("ready");
        let prompt = prompt.get_or_insert_with(|| Terminal::start(home.path(), "attach a --json"));

        let deadline = Instant::now() + Duration::from_secs(150);
        loop {
            prompt.text.clear();
            writeln!(prompt.child.stdin.as_mut().expect("a pipe"), "call front {start}").expect("it reads");
            if prompt.wait_for("\"errors\":").starts_with("[]") {
                break;
            }
            assert!(Instant::now() < deadline, "the {start} start is not found: {}", prompt.text);
        }

        assert_eq!(once(home.path(), "attach a drain a").0, 0);
        node.finish("");
    }
}

#[test]
fn mistakes_are_explained() {
    let home = tempfile::tempdir().expect("a folder");
    let files = [
        "name = 'A'",
        "name = 'a'\nseed = []",
        "name = 'a'\nseeds = ['10.0.0.1']",
        "name = 'a'\nprocess = [{ behaviour = 'relay' }]",
    ];
    let mut results = Vec::from(files.map(|file| {
        fs::write(home.path().join("a.toml"), file).expect("written");
        once(home.path(), "node a.toml")
    }));
    results.extend(
        ["node b.toml", "attach a", "attach kill x", "attach a:b"].map(|line| once(home.path(), line)),
    );
    let error =
        |(code, text): &(i32, String)| format!("{code} {}\n", &text[text.find("error: ").expect(text)..]);
    insta::assert_snapshot!(results.iter().map(error).collect::<String>());
}

#[test]
fn the_nodes_of_a_run_can_be_attached_to() {
    let home = tempfile::tempdir().expect("a folder");
    fs::write(home.path().join("s.toml"), include_str!("../../../../scenarios/attach/list.toml"))
        .expect("written");
    for world in ["inproc", "process"] {
        let mut run = Terminal::start(home.path(), &format!("run s.toml --attach --world {world}"));
        let command = run.wait_for("n2: regatta ");
        run.wait_for("held after the last step");
        let (code, text) = once(home.path(), &format!("{command} kill svc/echo --dry-run"));
        assert!(code == 0 && text.contains("would kill n2#2"), "{text}");
        let (code, text) = run.finish("go");
        assert_eq!(code, 0, "{text}");
    }
}
