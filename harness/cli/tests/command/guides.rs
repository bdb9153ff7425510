//! The commands of the guides to failures, measuring and the gate run, and the page of formats has the current versions.

use crate::folder::Folder;

const FAILURES: &str = include_str!("../../../../docs/FAILURES.md");
const MEASURING: &str = include_str!("../../../../docs/MEASURING.md");
const GATE: &str = include_str!("../../../../docs/GATE.md");
const FORMATS: &str = include_str!("../../../../docs/FORMATS.md");

const ASK: &str = "scenarios/load/ask.toml";

fn toml_blocks(page: &str) -> Vec<&str> {
    page.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect()
}

/// Runs a command that the page shows. Both the page and the output must have the text `shown`.
#[track_caller]
fn follow(folder: &Folder, page: &str, line: &str, code: i32, shown: &str) {
    assert!(page.contains(&format!("$ regatta {line}\n")), "the page lacks the command `{line}`");
    assert!(page.contains(shown), "the page lacks `{shown}`");

    let ended = folder.regatta(line.split(' '));
    assert!(ended.code == Some(code) && ended.text.contains(shown), "{ended:?}");
}

#[test]
fn a_failure_is_replayed_and_shrunk() {
    let folder = Folder::new();
    folder.write("examples/leader.toml", include_str!("../../../../examples/leader.toml"));

    follow(&folder, FAILURES, "run examples/leader.toml", 1, r#"name.owners is ["n1", "n2"]"#);
    follow(&folder, FAILURES, "replay", 1, "as recorded: the same run");
    follow(&folder, FAILURES, "shrink", 0, "scenarios/reported/examples-leader-1.toml");
}

#[test]
fn a_first_load_is_measured_and_gated() {
    let folder = Folder::new();
    let load = toml_blocks(MEASURING)[0];
    folder.write(ASK, load);
    follow(&folder, MEASURING, "bench", 0, "virtual time");

    let gates = toml_blocks(GATE)[0];
    folder.write(ASK, format!("{load}{gates}"));
    follow(&folder, GATE, "gate --accept", 0, "results/exact/scenarios/load/ask.json");

    folder.write(ASK, format!("{load}payload = \"1KiB\"\n{gates}"));
    follow(&folder, GATE, "gate", 3, "ask.bytes_per_message: ");
}

#[test]
fn the_scenarios_of_the_other_tiers_are_right() {
    let (without_load, _) = toml_blocks(MEASURING)[0].split_once("[[load]]").expect("it has a load");
    let in_real_time = without_load.replace(r#"["sim", "inproc"]"#, r#"["inproc"]"#);
    let blocks = toml_blocks(GATE);

    let folder = Folder::new();
    folder.write("scenarios/load/counts.toml", format!("{without_load}{}", blocks[1]));
    folder.write("scenarios/load/gate.toml", format!("{in_real_time}{}", blocks[2]));
    folder.write("scenarios/load/program.toml", blocks[3]);

    let ended = folder.regatta(["check", "scenarios"]);
    assert_eq!(ended.code, Some(0), "{}", ended.text);
}

#[test]
fn the_page_of_formats_has_the_versions_of_documents_and_exports() {
    let sources = [
        include_str!("../../../perf/src/bench/mod.rs"),
        include_str!("../../../perf/src/gate.rs"),
        include_str!("../../../perf/src/self_test/document.rs"),
        include_str!("../../../perf/src/tiers/exact.rs"),
        include_str!("../../../scenario/src/document/explore.rs"),
        include_str!("../../../scenario/src/document/mod.rs"),
        include_str!("../../../src/report/manifest.rs"),
        include_str!("../../../../runtime/console/src/response.rs"),
        include_str!("../../../../runtime/entities/src/transfer/lines.rs"),
    ];
    for source in sources {
        let constants =
            source.lines().filter(|line| line.contains("const ") && line.contains("= \"regatta."));
        let formats: Vec<_> = constants.filter_map(|line| line.split('"').nth(1)).collect();
        assert!(!formats.is_empty(), "a source no longer names its format");

        for format in formats {
            assert!(FORMATS.contains(&format!("`{format}`")), "the page lacks {format}");
        }
    }
}
