//! The page of settings, limits and metrics, the alert rules and the dashboard agree with the code.
//!
//! The tests that need Prometheus's tool are ignored unless asked for. `.ci/run` installs it and runs them.

use std::collections::{BTreeMap, BTreeSet};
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
use super::world::{pair, run};

fn docs(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(docs(name)).expect("it exists")
}

/// The lines of the table whose first heading is `heading`, below its head.
fn rows(heading: &str) -> Vec<String> {
    let page = read("SETTINGS.md");
    let lines = page.lines().skip_while(|line| !line.starts_with(&format!("| {heading} |"))).skip(2);
    lines.take_while(|line| line.starts_with('|')).map(str::to_owned).collect()
}

/// The first two cells of each row.
fn pairs(heading: &str) -> BTreeMap<String, String> {
    let cell = |row: &str, index| row.split('|').nth(index).expect("a cell").trim().replace('`', "");
    rows(heading).iter().map(|row| (cell(row, 1), cell(row, 2))).collect()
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
fn the_page_lists_every_setting_with_its_variable() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("node.toml");
    let load = |text: &str| {
        fs::write(&file, text).expect("written");
        NodeSettings::from_sources(Some(&file), [("", ""); 0])
    };

    let mistake = load("unheard_of = 1").expect_err("it is no key").to_string();
    let (_, known) = mistake.split_once("known fields: ").expect("a list");
    let known = known.split(", ").map(|key| (key.to_owned(), format!("REGATTA_{}", key.to_uppercase())));
    assert_eq!(pairs("Key"), known.collect());

    let page = read("SETTINGS.md");
    let example = page.split("```").find_map(|block| block.strip_prefix("toml\n")).expect("an example");
    load(example).expect("the example is valid");
}

#[test]
fn the_page_lists_every_limit_with_its_default() {
    fn check(heading: &str, defaults: impl Debug) {
        let defaults = format!("{defaults:#?}");
        let fields = defaults.lines().filter_map(|line| line.trim().trim_end_matches(',').split_once(": "));
        let fields = fields.map(|(name, value)| (name.to_owned(), value.to_owned()));

        let as_debug = |text: String| {
            let text = text.replace([' ', ','], "");
            let duration = units::duration(&text).map(|duration| format!("{duration:?}"));
            duration.or_else(|_| units::size(&text).map(|bytes| bytes.to_string())).unwrap_or(text)
        };
        let listed = pairs(heading).into_iter().map(|(name, default)| (name, as_debug(default)));
        assert_eq!(listed.collect::<BTreeMap<_, _>>(), fields.collect());
    }

    check("`Limits`", Limits::default());
    check("`MailboxLimits`", MailboxLimits::default());
}

/// `UPDATE_MANUAL=1` rewrites the table.
#[test]
fn the_page_lists_every_metric() {
    let row = |family: &str| {
        let mut lines = family.lines();
        let (name, help) = lines.next()?.split_once(' ')?;
        let (_, kind) = lines.next()?.rsplit_once(' ')?;
        let labels = lines.next()?.split(',').skip(1).filter_map(|label| label.split_once('='));
        let labels: Vec<String> = labels.map(|(label, _)| format!("`{label}`")).collect();
        Some(format!("| `{name}` | {kind} | {} | {help} |", labels.join(", ")))
    };
    let exposition = exposition();
    let mut exported: Vec<String> =
        exposition.split("# HELP ").skip(1).map(|family| row(family).expect(family)).collect();
    exported.sort();

    if std::env::var_os("UPDATE_MANUAL").is_some() {
        let head = "| Metric | Type | Other labels | Meaning |\n|---|---|---|---|\n";
        let table = |rows: &[String]| rows.iter().fold(head.to_owned(), |table, row| table + row + "\n");
        let page = read("SETTINGS.md").replace(&table(&rows("Metric")), &table(&exported));
        fs::write(docs("SETTINGS.md"), page).expect("written");
    }
    assert_eq!(rows("Metric"), exported, "UPDATE_MANUAL=1 rewrites the table");
}

#[test]
fn rules_and_dashboard_name_only_metrics_that_exist() {
    let exposition = exposition();
    let mut exported: BTreeSet<&str> =
        exposition.lines().filter_map(|line| Some(line.split_once('{')?.0)).collect();

    // Tests of `regatta-entities` compare these pages with a node that hosts entities.
    let entities = read("ENTITIES.md") + &read("OUTBOX.md") + &read("PROJECTIONS.md");
    exported.extend(entities.lines().filter_map(|line| Some(line.strip_prefix("| `")?.split_once('`')?.0)));

    for file in ["alerts.yml", "alerts.test.yml", "dashboard.json"] {
        let text = read(&format!("monitoring/{file}"));
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let named: BTreeSet<&str> = words.filter(|word| word.starts_with("regatta_")).collect();
        assert!(!named.is_empty() && named.is_subset(&exported), "{file}: {:?}", named.difference(&exported));
    }
}

#[test]
fn every_alert_is_on_the_page_and_has_a_test() {
    let rules = read("monitoring/alerts.yml");
    let severity = |rule: &str| {
        let severity = rule.split_once("severity: ")?.1.split(' ').next()?;
        Some((rule.lines().next()?.to_owned(), severity.to_owned()))
    };
    let alerts: BTreeMap<_, _> =
        rules.split("- alert: ").skip(1).map(|rule| severity(rule).expect(rule)).collect();
    assert_eq!(pairs("Alert"), alerts);

    let tests = read("monitoring/alerts.test.yml");
    for alert in alerts.keys() {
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
