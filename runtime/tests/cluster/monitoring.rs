//! The page of settings and limits, the alert rules and the dashboard agree with the code.
//!
//! The tests that need Prometheus's tool are ignored unless asked for. `.ci/run` installs it and runs them.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use regatta::actor::MailboxLimits;
use regatta::{Limits, NodeSettings};
use regatta_text::units;
use serde_json::Value;

use super::http::{get, serve};
use super::manual::{assert_generated, table};
use super::world::{pair, run};

fn docs(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(docs(name)).expect("it exists")
}

/// The name and the doc comment of each field of a struct in `runtime/`. Links become plain code.
fn fields(file: &str, name: &str) -> Vec<(String, String)> {
    let source = read(&format!("../runtime/{file}"));
    let (_, body) = source.split_once(&format!("pub struct {name} {{\n")).expect("the file has the struct");

    let mut fields = Vec::new();
    let mut comment = String::new();
    for line in body.lines().take_while(|line| *line != "}").map(str::trim) {
        if let Some(text) = line.strip_prefix("///") {
            comment.push_str(text);
        } else {
            let field = line.split([' ', ':']).nth(1).expect("a name follows the visibility");
            assert!(!comment.is_empty(), "{name}::{field} has no doc comment");
            fields.push((field.to_owned(), comment.trim().replace("[`", "`").replace("`]", "`")));
            comment.clear();
        }
    }
    fields
}

/// The table of a struct of limits. The comment of each field must end with the value that `defaults` has.
fn limits(file: &str, name: &str, defaults: impl Debug) -> String {
    let defaults = format!("{defaults:#?}");
    let rows = fields(file, name).into_iter().map(|(field, comment)| {
        let (meaning, default) = comment.trim_end_matches('.').rsplit_once(" Default ").expect(&comment);
        let text = default.replace([' ', ',', '`'], "");
        let duration = units::duration(&text).map(|duration| format!("{duration:?}"));
        let value = duration.or_else(|_| units::size(&text).map(|bytes| bytes.to_string())).unwrap_or(text);
        assert!(defaults.contains(&format!(" {field}: {value},")), "{field} is not {default} in {defaults}");
        [format!("`{field}`"), default.to_owned(), meaning.to_owned()]
    });
    table(["Field", "Default", "Meaning"], rows)
}

/// The metrics of a node with a connection.
fn exposition() -> String {
    let mut text = String::new();
    run(async {
        let (a, _b) = pair().await;
        text = get(serve(&a), "/metrics").1;
    });
    text
}

fn promtool(arguments: &[&str], input: &str) {
    let mut command = Command::new("promtool");
    command.args(arguments).current_dir(docs("monitoring"));
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.expect("promtool is installed");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it reads");

    let output = child.wait_with_output().expect("it ends");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

#[test]
fn the_page_lists_every_setting_and_limit() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("node.toml");
    let load = |text: &str| {
        fs::write(&file, text).expect("written");
        NodeSettings::from_sources(Some(&file), [("", ""); 0])
    };

    let page = read("reference/SETTINGS.md");
    let example = page.split("```").find_map(|block| block.strip_prefix("toml\n")).expect("an example");
    load(example).expect("the example is valid");

    // The table shows fields, so they must have the names of the keys.
    let settings = fields("src/cluster/settings/values.rs", "NodeSettings");
    let mistake = load("unheard_of = 1").expect_err("it is no key").to_string();
    let (_, known) = mistake.split_once("known fields: ").expect("a list");
    let keys: BTreeSet<&str> = settings.iter().map(|(key, _)| key.as_str()).collect();
    assert_eq!(keys, known.split(", ").collect::<BTreeSet<_>>());

    let rows = settings
        .into_iter()
        .map(|(key, meaning)| [format!("`{key}`"), format!("`REGATTA_{}`", key.to_uppercase()), meaning]);
    let tables = [
        ("settings", table(["Key", "Variable", "Meaning"], rows)),
        ("limits", limits("proto/src/limits.rs", "Limits", Limits::default())),
        ("mailbox limits", limits("src/actor/mailbox.rs", "MailboxLimits", MailboxLimits::default())),
    ];
    assert_generated(&docs("reference/SETTINGS.md"), &tables);
}

#[test]
fn rules_and_dashboard_name_only_metrics_that_exist() {
    let exposition = exposition();
    let mut exported: BTreeSet<&str> =
        exposition.lines().filter_map(|line| Some(line.split_once('{')?.0)).collect();

    // A test of `regatta-entities` generates this page from a node that hosts entities.
    let page = read("reference/METRICS.md");
    exported.extend(page.lines().filter_map(|line| Some(line.strip_prefix("| `")?.split_once('`')?.0)));

    for file in ["alerts.yml", "alerts.test.yml", "dashboard.json"] {
        let text = read(&format!("monitoring/{file}"));
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let named: BTreeSet<&str> = words.filter(|word| word.starts_with("regatta_")).collect();
        assert!(!named.is_empty() && named.is_subset(&exported), "{file}: {:?}", named.difference(&exported));
    }
}

#[test]
fn every_alert_has_a_test() {
    let rules = read("monitoring/alerts.yml");
    let tests = read("monitoring/alerts.test.yml");
    for alert in rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(tests.contains(&format!("alertname=\"{alert}\"")), "{alert} has no test");
    }
}

#[test]
#[ignore = "needs promtool"]
fn prometheus_accepts_the_exposition() {
    promtool(&["check", "metrics"], &exposition());
}

#[test]
#[ignore = "needs promtool"]
fn prometheus_accepts_the_rules_and_fires_each_when_it_should() {
    promtool(&["check", "rules", "alerts.yml"], "");
    promtool(&["test", "rules", "alerts.test.yml"], "");
}

#[test]
#[ignore = "needs promtool"]
fn prometheus_accepts_the_queries_of_the_dashboard() {
    let dashboard: Value = serde_json::from_str(&read("monitoring/dashboard.json")).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels");
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    let rule = |(number, target): (usize, &Value)| {
        let query = target["expr"].as_str().expect("a query");
        let query = query.replace("$__rate_interval", "1m").replace("$__range", "1h");
        serde_json::json!({ "record": format!("query_{number}"), "expr": query })
    };
    let rules: Vec<Value> = targets.enumerate().map(rule).collect();
    assert!(!rules.is_empty());

    // JSON is YAML.
    let file = serde_json::json!({ "groups": [{ "name": "dashboard", "rules": rules }] });
    promtool(&["check", "rules", "/dev/stdin"], &file.to_string());
}
