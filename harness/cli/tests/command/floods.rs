//! What a flood counts, and what the report says when it cannot count.

use crate::folder::Folder;

/// Runs the loads of two connected nodes. `keys` are further keys of the file.
#[track_caller]
fn runs(world: &str, keys: &str, steps: &str, code: i32, part: &str) {
    let folder = Folder::new();
    let text = format!(
        r#"about = "x"
worlds = ["{world}"]
node = [{{ name = "n", count = 2 }}]
process = [
    {{ on = "n2", behaviour = "echo", global = "echo" }},
    {{ on = "n2", behaviour = "sink", global = "sink" }},
]
step = [{{ await = "nodes.all(n, 'echo' in n.names && 'sink' in n.names)" }}, {steps}]
{keys}
"#
    );
    folder.write("it.toml", text);

    let ended = folder.regatta(["run", "it.toml", "--time-factor", "5"]);
    assert!(ended.code == Some(code) && ended.text.contains(part), "{}", ended.text);
}

#[test]
fn a_flood_does_not_count_the_messages_of_a_load_that_has_just_ended() {
    let keys = r#"load = [
    { id = "before", from = "n1", to = "echo", model = "closed", messages = 20 },
    { id = "flood", from = "n1", to = "echo", model = "flood", messages = 100 },
]
expect = [{ id = "exact", finally = "loads.flood.replies == 100" }]"#;
    runs("process", keys, r#"{ load = ["before"] }, { load = ["flood"] }"#, 0, "1 passed");
}

#[test]
fn floods_that_share_a_receiver_make_the_run_invalid() {
    let keys = r#"load = [
    { id = "one", from = "n1", to = "sink", model = "flood", messages = 10 },
    { id = "other", from = "n1", to = "sink", model = "flood", messages = 10 },
]"#;
    runs("sim", keys, r#"{ load = ["one", "other"] }"#, 2, "has sent 10 messages and counted 20");
}

#[test]
fn a_flood_that_outlasts_its_run_is_reported_as_a_timeout() {
    let keys = r#"timeout = "5s"
network = { default = { bandwidth = "10Mbit" } }
load = [{ id = "flood", from = "n1", to = "sink", model = "flood", senders = 200, payload = "100KiB", messages = 200 }]
expect = [{ id = "whole", finally = "loads.flood.errors == 0" }]"#;
    runs("sim", keys, r#"{ load = ["flood"] }"#, 1, "the run was given up after");
}

#[test]
fn a_flood_that_outlasts_a_tolerated_timeout_leaves_no_task_on_its_node() {
    let keys = r#"timeout = "3s"
tolerate = ["failed-steps"]
network = { default = { bandwidth = "10Mbit" } }
load = [{ id = "flood", from = "n1", to = "sink", model = "flood", duration = "10min" }]"#;
    runs("sim", keys, r#"{ load = ["flood"] }"#, 0, "the `timeout` has ended the steps after");
}

#[test]
fn a_flood_without_a_rate_names_the_cause() {
    let step = r#"{ load = ["flood"] }"#;
    let flood = |keys: &str| {
        format!(r#"load = [{{ id = "flood", to = "sink", model = "flood", messages = 1, {keys} }}]"#)
    };
    runs("sim", &flood(r#"from = "n2""#), step, 2, "took no virtual time");

    let large = flood(r#"from = "n1", payload = "1000KiB""#);
    let narrow = format!("{large}\nnetwork = {{ default = {{ bandwidth = '700kbit' }} }}");
    runs("sim", &narrow, step, 2, "use a smaller `payload`");
}

#[test]
fn a_flood_to_a_process_that_counts_nothing_is_invalid_in_each_world() {
    let folder = Folder::new();
    let text = r#"about = "x"
worlds = ["sim", "process"]
node = [{ name = "n", count = 2, expect_nodes = 2 }]
process = [{ on = "n2", behaviour = "unique", args = { name = "one" } }]
load = [{ id = "flood", from = "n1", to = { global = "one" }, model = "flood", messages = 1 }]
step = [{ await = "nodes.all(n, 'one' in n.names)" }, { load = ["flood"] }]
"#;
    folder.write("it.toml", text);

    for world in ["sim", "process"] {
        let ended = folder.regatta(["run", "it.toml", "--time-factor", "5", "--world", world]);
        assert!(
            ended.code == Some(2) && ended.text.contains("the receiver counts nothing"),
            "{}",
            ended.text
        );
    }
}
