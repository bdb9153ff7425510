//! What `explore` makes of the `run` steps of a file.

use crate::folder::Folder;

/// A file as `explore` writes it. Its client gets one result `first`, and then only failures.
fn outage(first: &str, steps: &str) -> String {
    format!(
        r#"about = "x"
tolerate = ["failed-steps", "idle-faults"]
calm = "2s"
node = [{{ name = "n" }}, {{ name = "spare", cluster = false }}]
step = [{steps} {{ id = "audit", run = {{ on = "n", command = ["false"] }} }}]
expect = [{{ id = "explore-answers-again", history = "answers-again" }}]

[[process]]
on = "n"
history = "jepsen"
ready = {{ command = ["test", "-e", "failing"] }}
command = ["sh", "-c", '''
ask() {{ echo "0 :invoke :read nil"; echo "0 :$1 :read nil"; sleep 0.1; }}
ask {first}; while true; do ask fail; touch failing; done
''']
"#
    )
}

#[test]
fn a_failed_command_excuses_an_outage_only_if_it_may_be_the_set_up_or_the_repair() {
    for (first, steps, code, reason) in [
        ("ok", "", 1, "gets an answer once the faults have ended"),
        ("fail", "", 0, "was not judged, because a step has failed"),
        ("ok", "{ kill = { node = 'spare' } },", 0, "was not judged, because a step has failed"),
    ] {
        let folder = Folder::new();
        folder.write("it.toml", outage(first, steps));
        let ended = folder.regatta(["run", "it.toml", "--time-factor", "2", "--report", "runs"]);
        assert!(ended.code == Some(code) && ended.text.contains(reason), "{first} {steps}\n{}", ended.text);
    }
}

#[test]
fn a_search_names_the_commands_that_failed_or_were_not_reached() {
    let folder = Folder::new();
    // The rehearsal has a longer timeout, and gets through.
    let file = "about = 'x'\nworlds = ['namespace']\nnode = [{ name = 'n' }]
        tolerate = ['failed-steps']\ntimeout = '8s'\ncalm = '10ms'
        step = [
            { id = 'fine', run = { on = 'n', command = ['true'] } },
            { id = 'audit', run = { on = 'n', command = ['false'] } },
            { sleep = '7999ms' },
            { run = { on = 'n', command = ['true'] } },
        ]";
    folder.write("it.toml", file);
    let text = folder.regatta(["explore", "it.toml", "--seeds", "0..1", "--report", "runs"]).text;
    for part in ["tolerated  audit in", "failed in 1 run", "tolerated  step 4 in", "was not reached in 1 run"]
    {
        assert!(text.contains(part) && !text.contains("fine"), "no {part:?} in\n{text}");
    }
}
