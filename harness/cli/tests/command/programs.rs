//! Steps and conditions reach the program itself, and commands can be expectations.

use crate::folder::Folder;
use crate::namespaces::{fails, kept, once, one_program, passes, run, shell};

/// A program whose worker has left its process group, and has written its id.
const WITH_WORKER: &str = r#"
label = "it"
command = ["sh", "-c", "setsid sh -c 'echo $$ >worker; while :; do sleep 0.05 & wait; echo >>ticks; done' & wait"]
ready = { command = ["test", "-s", "worker"] }
states.up = { command = ["true"] }
"#;

fn step(keys: &str) -> String {
    format!("[[step]]\n{keys}\n")
}

fn awaits(condition: &str) -> String {
    step(&format!("await = \"{condition}\""))
}

fn audit(line: &str) -> String {
    format!("[[expect]]\nid = 'audit'\nrun = {{ on = 'n', command = ['sh', '-c', '''{line} '''] }}\n")
}

fn text(folder: &Folder, name: &str) -> String {
    String::from_utf8(kept(folder, name)).expect("text")
}

#[test]
fn a_paused_program_stands_still_until_it_is_resumed_or_stopped() {
    let steps = [
        step("pause = { process = 'it' }"),
        once("n", "rm -f ticks"),
        awaits("!nodes[0].ready"),
        step("pause = { node = 'n' }"),
        step("resume = { node = 'n' }"),
        once("n", "grep stopped /proc/$(cat worker)/status && test ! -e ticks"),
        step("resume = { process = 'it' }"),
        shell("n", "test -e ticks"),
        step("pause = { process = 'it' }"),
        step("stop = { node = 'n' }"),
    ];
    passes(&(one_program(WITH_WORKER) + &steps.concat()));
}

#[test]
fn kill_exit_and_a_link_end_all_processes_of_a_program() {
    let file = one_program(WITH_WORKER) + "[[process]]\non = 'n'\ncommand = ['sleep', '99']\n";
    let linked = step("link = { from = 'it', to = 'sleep' }") + &step("kill = { process = 'sleep' }");
    for end in [step("kill = { process = 'it' }"), step("exit = { process = 'it' }"), linked] {
        let steps = [
            awaits("nodes[0].ready && nodes[0].states == ['up']"),
            step("monitor = { from = 'n', to = 'it' }"),
            once("n", "test -e /proc/$(cat worker)"),
            end,
            shell("n", "test ! -e /proc/$(cat worker)"),
            awaits("!nodes[0].ready && nodes[0].states == [] && downs.exists(d, d.process == 'it')"),
        ];
        passes(&(file.clone() + &steps.concat()));
    }
}

#[test]
fn ready_follows_the_probe_also_after_a_crash() {
    let program =
        "setup = ['touch', 'up']\ncommand = ['sleep', '99']\nready = { command = ['test', '-e', 'up'] }";
    let steps = [
        once("n", "rm up") + "id = 'down'\n",
        awaits("!nodes[0].ready") + "id = 'seen'\n",
        step("fault = { crash = 'n' }"),
        step("heal = 'all'"),
        awaits("nodes[0].running") + "id = 'back'\nfor = '300ms'\n",
        once("n", "touch up"),
        awaits("nodes[0].ready"),
    ];
    let expected = "[[expect]]\nid = 'first'\nsometimes = 'nodes[0].ready'\nuntil = 'down'\n\
                    [[expect]]\nid = 'then'\nnever = 'nodes[0].ready'\nsince = 'seen'\nuntil = 'back'";
    passes(&(one_program(program) + &steps.concat() + expected));
}

#[test]
fn the_memory_of_a_node_includes_its_programs() {
    let program = r#"command = ["python3", "-c", "import time; held = b'x' * (200 << 20); time.sleep(99)"]"#;
    let steps = [
        awaits("nodes[0].memory_kib > 200 * 1024"),
        step("kill = { process = 'python3' }"),
        awaits("nodes[0].memory_kib < 200 * 1024"),
    ];
    passes(&(one_program(program) + &steps.concat()));
}

#[test]
fn a_restart_that_is_late_points_to_the_probe() {
    let program = "setup = ['touch', 'up']\ncommand = ['sleep', '99']\nready = { command = ['rm', 'up'] }";
    fails(
        &(one_program(program) + &step("restart = { node = 'n' }\nwithin = '300ms'")),
        &["not ready", "`within`"],
    );
}

#[test]
fn a_shutdown_with_an_error_fails_unless_the_file_lists_its_status() {
    let file = |handler: &str, keys: &str| {
        let script = format!(r#"trap "{handler}" TERM; touch up; sleep 99 & wait"#);
        one_program(&format!(
            "command = ['sh', '-c', '{script}']\nready = {{ command = ['ls', 'up'] }}\n{keys}"
        )) + &step("stop = { node = 'n' }")
    };
    let unsaved = "echo not saved; exit 101";
    fails(&file(unsaved, ""), &["exit status: 101", "not saved", "`stop_status = 101`"]);
    fails(&file("kill -KILL $$", ""), &["SIGKILL"]);
    passes(&file(unsaved, "stop_status = [0, 101]"));
    passes(&file("-", ""));
}

#[test]
#[ignore = "needs Node.js"]
fn a_client_in_javascript_prints_its_history_and_then_leaves_the_processes() {
    // The value comes from the file's own options, which have to stay in force.
    let file = |read: u32| {
        let script = r#"for (it of [":invoke :write 1", ":ok :write 1", ":invoke :read nil", ":ok :read " + process.title]) console.log(0, it)"#;
        one_program(&format!(
            "history = 'jepsen'\nenv.NODE_OPTIONS = '--title={read}'\ncommand = ['node', '-e', '{script}']"
        )) + &awaits("nodes[0].processes == []")
            + "[[expect]]\nid = 'it'\nhistory = 'jepsen'"
    };
    passes(&file(1));
    fails(&file(2), &["the history violates"]);
}

#[test]
fn the_folder_has_the_output_of_each_command_up_to_a_bound() {
    let steps = once("n", "head -c 3000000 /dev/zero >&2") + &once("n", "seq 500; echo why >&2; false");
    let (ended, folder) = run(&(one_program("command = ['sleep', '99']") + &steps));
    assert_eq!(ended.code, Some(1), "{}", ended.text);

    let long = text(&folder, "output-step-1-n.txt");
    assert!(long.len() < 2_100_000 && long.ends_with("of 3000000 bytes, at most 2097152 are kept]\n"));
    assert_eq!(text(&folder, "output-step-2-n.txt").lines().count(), 501);
}

#[test]
fn an_expected_command_passes_fails_or_cannot_run() {
    let file = one_program("command = ['sleep', '99']");
    // The node runs again only in the calm phase.
    passes(&format!("calm = '100ms'\n{file}{}{}", step("fault = { crash = 'n' }"), audit("true")));

    let (ended, folder) = run(&(file.clone() + &audit("seq 30; exit 4")));
    let parts = ["expectation `audit`", "exit status: 4", "output-expect-1-n.txt"];
    assert!(ended.code == Some(1) && parts.iter().all(|part| ended.text.contains(part)), "{}", ended.text);
    assert_eq!(text(&folder, "output-expect-1-n.txt").lines().count(), 30);
    fails(&(file.clone() + &audit("sleep 99") + "within = '50ms'"), &["was killed after", "`within`"]);

    for (rest, why) in [
        (step("kill = { node = 'n' }") + &audit("true"), "does not run"),
        (audit("").replace("'sh'", "'no-such-checker'"), "is not found"),
    ] {
        let (ended, _) = run(&(file.clone() + &rest));
        assert!(
            ended.code != Some(0) && ended.text.contains("invalid") && ended.text.contains(why),
            "{}",
            ended.text
        );
    }
}

#[test]
fn an_expected_command_reads_the_whole_history_of_all_clients() {
    // Each client ends its operation only when it is told to stop. No built-in model knows that operation.
    let clients = r#"
count = 2
history = "jepsen"
command = ["sh", "-c", "trap 'echo 0 :ok :charge 5; exit 0' TERM; echo 0 :invoke :charge 5; echo >>up; while :; do sleep 0.05; done"]
ready = { command = ["sh", "-c", "test $(wc -l <up) = 2"] }
"#;
    let file = |charges: u32| {
        one_program(clients)
            + &audit(&format!("test $(grep -c ':ok, :f :charge' {{{{history}}}}) = {charges}"))
    };
    assert_eq!(text(&passes(&file(2)), "history-jepsen.edn").lines().count(), 4);
    fails(&file(3), &["expectation `audit`"]);

    fails(&(one_program(clients) + &audit("true")), &["no built-in model has the operation `:charge`"]);
}

#[test]
fn explore_and_shrink_judge_an_expected_command() {
    let folder = Folder::new();
    let file = |write: &str, steps: &str| {
        let program = format!(
            "command = ['sh', '-c', 'echo {write}books; touch /run/up; sleep 99']\nready = {{ command = ['ls', '/run/up'] }}"
        );
        folder.write(
            "it.toml",
            format!("calm = '100ms'\n{}{steps}{}", one_program(&program), audit("test $(wc -l <books) = 1")),
        );
    };
    for (write, code) in [(">>", 1), (">", 0)] {
        file(write, &step("sleep = '2s'"));
        let ended = folder.regatta("explore it.toml --seeds 1..2 --faults crash --no-shrink".split(' '));
        assert_eq!(ended.code, Some(code), "{}", ended.text);
        assert!(!ended.text.contains("no panic"), "{}", ended.text);
        assert_eq!(ended.text.contains("the command fails"), code == 1, "{}", ended.text);
    }

    file(">>", &(once("n", "echo needless") + &step("fault = { crash = 'n' }")));
    let shrunk = folder.regatta(["shrink", "it.toml", "--out", "small.toml"]);
    let small = std::fs::read_to_string(folder.path().join("small.toml")).expect(&shrunk.text);
    assert!(small.contains("crash") && small.contains(">>books") && !small.contains("needless"), "{small}");
}

#[test]
fn different_failures_of_one_expected_command_are_different_findings() {
    let folder = Folder::new();
    let complaints =
        ["order 7 is lost", "order 12 is lost", "order 7 is charged twice", "[db] gap", "[db] loop"];
    for (index, complaint) in complaints.iter().enumerate() {
        let program = one_program("command = ['sleep', '99']");
        let audit = audit(&format!("echo checking; echo \"{complaint}\"; false"));
        folder.write(format!("{index}.toml"), format!("calm = '100ms'\n{program}{audit}"));
    }
    let ended = folder.regatta("explore . --seeds 0..1 --no-shrink".split(' '));
    assert_eq!(ended.code, Some(1), "{}", ended.text);
    for words in ["\n4 findings", "`audit`: order is lost\"", "`audit`: order is charged twice\""] {
        assert!(ended.text.contains(words), "{words}: {}", ended.text);
    }
}
