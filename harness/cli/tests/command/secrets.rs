//! A value from the environment reaches the programs of a run, and nothing that the command stores or prints.

use crate::folder::Folder;
use crate::restarts::WORLDS;
use crate::urls::all_text;

const TOKEN: &str = "s3cret-of-the-environment";
/// The token is in a set-up, a file, packets, a log, a history, and the output of a step and of an audit that fails.
const SCENARIO: &str = r#"
about = "x"
node = [{ name = "web" }, { name = "user" }]

[[process]]
on      = "web"
files.key = "{{env.TOKEN}}"
setup   = ["cat", "key"]
command = ["python3", "-S", "-c", """
import socket
listener = socket.create_server(("", 80))
while True:
    with listener.accept()[0] as connection:
        print("got", connection.recv(99).decode(), flush=True)
"""]
ready   = { port = 80 }

[[process]]
on      = "user"
history = "jepsen"
command = ["sh", "-c", """
say() { echo '{"process": 0, "type": "'$1'", "f": "write", "value": "{{env.TOKEN}}"}'; }
say invoke; sleep 0.1; say ok; sleep 99
"""]

[[step]]
id  = "sent"
run = { on = "user", command = ["bash", "-c", "echo {{env.TOKEN}}; echo {{env.TOKEN}} >/dev/tcp/web/80"] }

[[step]]
await = "steps.sent.reply.size() == 25"

[[step]]
sleep = "300ms"

CUT

[[expect]]
id  = "audit"
run = { on = "user", command = ["sh", "-c", "cat {{history}}; echo refused {{env.TOKEN}}; exit 1"] }
"#;

#[test]
fn a_value_from_the_environment_is_in_no_report_or_stored_file_and_the_run_replays() {
    for world in WORLDS {
        let folder = Folder::new();
        let is_simulated = *world == "sim";
        let cut = "[[step]]\nfault = { power-cut = 'web', hold = '10ms' }\n[[step]]\nsleep = '1s'";
        folder.write("it.toml", SCENARIO.replace("CUT", if is_simulated { cut } else { "" }));
        let regatta = |arguments: &str| {
            let output =
                folder.command().args(arguments.split(' ')).env("TOKEN", TOKEN).output().expect("it runs");
            let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            let stored = all_text(folder.path());
            let leak = printed.lines().chain(stored.lines()).find(|line| line.contains("s3cret"));
            assert_eq!(leak, None, "{arguments}");
            (output.status.code(), printed, stored)
        };

        let (code, printed, stored) =
            regatta(&format!("run it.toml --world={world} --time-factor=3 --json=out.json"));
        assert!(code == Some(1) && printed.contains("refused {{env.TOKEN}}"), "{printed}");
        assert!(printed.contains("no bytes of packets"), "{printed}");
        assert!(stored.contains("got {{env.TOKEN}}") && stored.contains("packets.pcapng"), "{printed}");

        if is_simulated {
            let (_, printed, _) = regatta("replay --report=again");
            assert!(printed.contains("as recorded: the same run"), "{printed}");
            for arguments in
                ["shrink --runs=2", "explore it.toml --world=sim --seeds=1..2 --no-shrink --junit=out.xml"]
            {
                let (_, printed, _) = regatta(arguments);
                assert!(printed.contains("audit"), "{printed}");
            }
        }
    }
}

/// Runs the command with one variable, and returns its exit code and its output.
fn with_variable(folder: &Folder, arguments: &str, mode: &str) -> (Option<i32>, String) {
    let output = folder.command().args(arguments.split(' ')).env("MODE", mode).env("TOKEN", TOKEN).output();
    let output = output.expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
#[cfg_attr(not(all(target_arch = "x86_64", target_env = "gnu")), ignore = "it needs programs in `sim`")]
fn a_value_that_is_a_word_of_the_harness_changes_no_verdict_and_no_word() {
    let folder = Folder::new();
    let scenario = r#"
        about = "x"
        worlds = ["sim"]
        node = [{ name = "web" }]
        process = [{ on = "web", env = { A = "{{env.MODE}}" }, command = ["sh", "-c", "echo Error: {{env.TOKEN}}; exit 3"] }]
        step = [{ sleep = "1s" }]
    "#;
    folder.write("it.toml", scenario);
    let explore = "explore it.toml --seeds=1..2 --no-shrink";
    let (_, printed) = with_variable(&folder, explore, "harmless-1");
    let known = printed.lines().find_map(|line| line.find("known.").map(|at| &line[at..]));
    folder.write("known.toml", format!("{}\n{scenario}", known.unwrap_or_else(|| panic!("{printed}"))));

    for mode in ["fail", "service", "ended", "status", "into"] {
        let (code, printed) = with_variable(&folder, "run it.toml --json=out.json", mode);
        assert!(
            code == Some(1) && printed.contains("a service has ended with an error"),
            "{mode}: {printed}"
        );
        assert!(!(printed + &all_text(folder.path())).contains("s3cret"), "{mode}");

        let (_, printed) = with_variable(&folder, &explore.replace("it.toml", "known.toml"), mode);
        assert!(printed.contains("known bug") && !printed.contains("known.\""), "{mode}: {printed}");
    }
}
