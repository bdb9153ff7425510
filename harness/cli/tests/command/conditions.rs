//! What conditions accept and refuse, through the command.

use std::fs;

use crate::folder::Folder;

/// Two nodes that find each other, with a process on one, and then `rest`.
fn scenario(rest: &str) -> String {
    format!(
        r#"about = "x"
worlds = ["sim"]
[[node]]
name = "n"
count = 2
[[process]]
on = "n2"
behaviour = "echo"
global = "e"
[[step]]
id = "up"
await = "nodes.all(n, n.members.size() == 2 && n.names_count > 0)"
{rest}
"#
    )
}

fn never(id: &str, condition: &str) -> String {
    format!("[[expect]]\nid = \"{id}\"\nnever = \"{condition}\"\n")
}

#[test]
fn a_condition_that_cannot_fail_is_refused_by_check_and_by_run() {
    let folder = Folder::new();
    for (condition, told) in [
        ("nodes.exists(n, n.members == 3)", "did you mean `n.members.size()`?"),
        ("nodes.exists(n, n.name == 'n3')", "unknown node `n3`"),
        ("nodes.exists(n, n.trust == 'membr')", "did you mean `member`?"),
        ("steps.up.outcome == 'faild'", "did you mean `failed`?"),
        ("47.5 % 5.5 == 0.0", "`%` needs whole numbers"),
    ] {
        folder.write("a.toml", scenario(&never("e", condition)));
        for verb in ["check", "run"] {
            let ended = folder.regatta([verb, "a.toml"]);
            assert_eq!(ended.code, Some(regatta_scenario::exit::BAD_FILE.into()), "{}", ended.text);
            assert!(ended.text.contains(told), "{}", ended.text);
        }
    }
}

#[test]
fn a_node_may_be_missing_from_a_cell_of_a_matrix() {
    let folder = Folder::new();
    let rest =
        never("e", "nodes.exists(n, n.name == 'n3' && n.nodes_down > ${most})") + "[matrix]\nmost = [0, 1]";
    folder.write("a.toml", scenario(&rest));
    let ended = folder.regatta(["check", "a.toml"]);
    assert_eq!(ended.code, Some(0), "{}", ended.text);
}

#[test]
fn never_fails_when_its_condition_loses_its_value_by_a_mistake() {
    let folder = Folder::new();
    folder.write("a.toml", scenario(&never("e", "names.exists(n, int(n.name) > 3)")));
    let ended = folder.regatta(["run", "a.toml"]);
    assert_eq!(ended.code, Some(1), "{}", ended.text);
    assert!(ended.text.contains("`never` cannot be evaluated"), "{}", ended.text);
}

#[test]
fn a_step_does_not_wait_for_a_condition_that_is_too_costly() {
    let folder = Folder::new();
    let doubled = format!("['a']{}.size() == 1", ".map(a, a + a)".repeat(40));
    folder.write("a.toml", scenario(&format!("[[step]]\nawait = \"{doubled}\"")));
    let ended = folder.regatta(["run", "a.toml"]);
    assert_eq!(ended.code, Some(1), "{}", ended.text);
    assert!(ended.text.contains("cannot be evaluated: it takes more than"), "{}", ended.text);
}

#[test]
fn functions_and_literals_hold_in_a_run() {
    let conditions = [
        "nodes[0].name.matches('^n') && max(1, 2) == 2 && min(1, 2) == 1",
        "uint(1) == 1u && type(1) == type(2) && dyn(1) == 1",
        r"0x10 == 16 && r'a' == 'a' && b'a' == bytes('a') && '\\u00e9' == 'é' // it's a comment",
    ];
    let steps = conditions.map(|condition| format!("[[step]]\nawait = \"{condition}\"\n"));
    let folder = Folder::new();
    folder.write("a.toml", scenario(&steps.concat()));
    let ended = folder.regatta(["run", "a.toml"]);
    assert_eq!(ended.code, Some(0), "{}", ended.text);
}

#[test]
fn a_stored_run_with_a_condition_that_cannot_fail_is_replayed_with_a_warning() {
    let folder = Folder::new();
    let expectations =
        never("meant", "nodes.exists(n, n.members.size() == 3)") + &never("fails", "names.size() > 0");
    folder.write("a.toml", scenario(&expectations));
    fs::create_dir(folder.path().join("results")).expect("a folder");
    assert_eq!(folder.regatta(["run", "a.toml"]).code, Some(1));

    let runs = fs::read_dir(folder.path().join("results/runs")).expect("the run is kept");
    let stored = runs.flatten().map(|run| run.path().join("scenario.toml")).find(|file| file.exists());
    let stored = stored.expect("with its scenario");
    let text = fs::read_to_string(&stored).expect("it can be read");
    fs::write(&stored, text.replace("n.members.size() == 3", "n.members == 3")).expect("it can be written");

    let ended = folder.regatta(["replay"]);
    assert_eq!(ended.code, Some(1), "{}", ended.text);
    assert!(ended.text.contains("warning: this comparison is always false"), "{}", ended.text);
    assert!(ended.text.contains("as recorded: the same run"), "{}", ended.text);
}
