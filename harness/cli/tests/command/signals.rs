//! Commands that get a signal leave nothing behind: no raw terminal, no process, no folder and no listing.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::folder::Folder;
use crate::terminal::Terminal;

/// What a line editor writes when it takes the terminal, and what `top` writes.
const EDITS: &str = "\x1b[?2004h";
const DRAWS: &str = "\x1b[?1049h";
const SCENARIO: &str = "about = 'x'\nworlds = ['sim', 'inproc', 'process']\nnode = [{ name = 'n' }]\nstep = [{ id = 's', barrier = true }]";

pub(crate) fn send(signal: &str, pid: impl ToString) {
    let sent = Command::new("kill").args([signal, &pid.to_string()]).status().expect("kill");
    assert!(sent.success());
}

/// A command on a pseudo-terminal. The shell around it writes the terminal's modes and the exit code to files.
struct OnTerminal {
    script: Child,
    pid: String,
}

impl OnTerminal {
    /// Returns once the command has written `taken`.
    fn start(home: &Path, arguments: &str, taken: &str) -> Self {
        let shell = format!(
            "trap : HUP; stty rows 24 cols 80; stty -g > before; \
             sh -c 'echo $$ > pid; exec \"$PROGRAM\" {arguments}'; echo $? > code; stty -g > after"
        );
        let mut script = Command::new("script");
        script
            .args(["-qec", &shell, "/dev/null"])
            .current_dir(home)
            .env("PROGRAM", env!("CARGO_BIN_EXE_regatta"));
        script
            .env("SHELL", "/bin/sh")
            .env("TERM", "xterm")
            .env("XDG_STATE_HOME", home)
            .env("TMPDIR", home.join("tmp"));
        fs::create_dir_all(home.join("tmp")).expect("a folder");
        let mut script =
            script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("`script` starts");

        let mut output = BufReader::new(script.stdout.take().expect("a pipe"));
        let mut seen = Vec::new();
        while !seen.ends_with(taken.as_bytes()) {
            let mut byte = [0];
            let read = output.read_exact(&mut byte);
            read.unwrap_or_else(|_| panic!("it has ended: {}", String::from_utf8_lossy(&seen)));
            seen.extend(byte);
        }
        std::thread::spawn(move || std::io::copy(&mut output, &mut std::io::sink()));
        Self { script, pid: note(home, "pid") }
    }

    /// Sends the signal. Returns the exit code, having checked that the terminal is as it was.
    fn end(mut self, home: &Path, signal: &str) -> String {
        // `wait` would close the input, which ends a prompt too.
        let _input = self.script.stdin.take();
        send(signal, &self.pid);
        self.script.wait().expect("it ends");

        assert_eq!(note(home, "before"), note(home, "after"), "the modes of the terminal after {signal}");
        note(home, "code")
    }
}

fn note(home: &Path, name: &str) -> String {
    fs::read_to_string(home.join(name)).expect(name).trim().to_owned()
}

fn node(folder: &Folder) -> Terminal {
    folder.write("a.toml", "name = 'a'\nprocess = [{ behaviour = 'echo', global = 'e' }]");
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("ready");
    node
}

fn entries(folder: &Path) -> Vec<String> {
    let names = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").file_name());
    names.map(|name| name.to_string_lossy().into_owned()).collect()
}

#[test]
fn top_and_the_prompt_restore_the_terminal() {
    let folder = Folder::new();
    let home = folder.path();
    let _node = node(&folder);

    for signal in ["-INT", "-TERM", "-HUP"] {
        assert_eq!(OnTerminal::start(home, "top a", DRAWS).end(home, signal), "0");
    }
    for signal in ["-TERM", "-HUP"] {
        assert_eq!(OnTerminal::start(home, "attach a", EDITS).end(home, signal), "130");
    }
}

#[test]
fn top_and_the_prompt_end_with_their_terminal() {
    for (arguments, taken) in [("top a", DRAWS), ("attach a", EDITS)] {
        let folder = Folder::new();
        let _node = node(&folder);
        let code = folder.path().join("code");
        assert!(Command::new("mkfifo").arg(&code).status().expect("mkfifo").success());

        let mut command = OnTerminal::start(folder.path(), arguments, taken);
        command.script.kill().expect("it runs");
        assert_eq!(note(folder.path(), "code"), "0", "{arguments}");
        command.script.wait().expect("it ends");
    }
}

#[test]
fn a_run_at_a_breakpoint_leaves_nothing() {
    for (world, signal) in [("sim", "-TERM"), ("inproc", "-HUP"), ("process", "-TERM")] {
        let folder = Folder::new();
        let home = folder.path();
        folder.write("s.toml", SCENARIO);
        let hold = if world == "sim" { "--break-at s" } else { "--attach" };
        let run = OnTerminal::start(home, &format!("run s.toml --world {world} {hold}"), EDITS);

        assert_eq!(run.end(home, signal), "130");
        assert_eq!(entries(&home.join("tmp")), [""; 0], "{world}");
        assert!(!entries(&home.join("regatta")).iter().any(|name| name.ends_with(".node")), "{world}");
    }
}

#[test]
fn a_script_of_attach_ends_at_a_signal() {
    let folder = Folder::new();
    let _node = node(&folder);
    for signal in ["-INT", "-TERM"] {
        let mut attach = Terminal::start(folder.path(), "attach a");
        let mut input = attach.child.stdin.take().expect("a pipe");
        std::io::Write::write_all(&mut input, b"trace e --time 1min\nkill e\n").expect("it reads");
        attach.wait_for("trace e");

        send(signal, attach.child.id());
        assert_eq!(attach.child.wait().expect("it ends").code(), Some(130));
    }
    assert!(
        Terminal::start(folder.path(), "attach a names").finish("").1.contains("a#2"),
        "`e` was not killed"
    );
}

#[test]
fn a_build_ends_with_the_command_that_started_it() {
    let folder = Folder::new();
    let manifest =
        "[package]\nname = 'p'\nedition = '2024'\n[package.metadata.regatta]\nsuite = 'suite'\n[workspace]";
    folder.write("Cargo.toml", manifest);
    folder.write("tests/suite.rs", "");
    folder.write("scenarios/s.toml", SCENARIO);
    // In place of Cargo and a compiler that it has started, which share the standard error with the command.
    let cargo = folder.write(
        "cargo",
        format!(
            "#!/bin/sh\n[ \"$1\" = test ] || exec env HOME='{}' '{}' \"$@\"\nsleep 600 &\necho compiling >&2\nwait\n",
            std::env::var("HOME").expect("a home folder"),
            env!("CARGO")
        ),
    );
    assert!(Command::new("chmod").arg("+x").arg(&cargo).status().expect("chmod").success());

    for (verb, signal) in [("run", "-TERM"), ("shrink s.toml", "-INT"), ("bench", "-HUP"), ("gate", "-TERM")]
    {
        let mut command = folder.command();
        command.args(verb.split(' ')).env("CARGO", &cargo).stderr(Stdio::piped());
        let mut child = command.spawn().expect("it starts");
        let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
        assert!(lines.any(|line| line.expect("a text") == "compiling"), "{verb}");

        send(signal, child.id());
        // The pipe ends only when no process has it any more.
        lines.for_each(drop);
        assert_eq!(child.wait().expect("it ends").code(), Some(130), "{verb}");
    }
}

#[test]
fn a_closed_output_changes_no_exit_code() {
    let folder = Folder::new();
    let _node = node(&folder);
    folder.write("s.toml", SCENARIO);

    for (arguments, code) in [
        ("run s.toml --world sim --json -", 0),
        ("check s.toml", 0),
        ("attach a ps", 0),
        ("attach b ps", 69),
        ("node b.toml", 65),
        ("completions bash", 0),
        ("--help", 0),
    ] {
        let (reader, output) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = folder.command();
        command.args(arguments.split(' ')).env("XDG_STATE_HOME", folder.path());
        let ended = command.stdout(output.try_clone().expect("a pipe")).stderr(output).status();
        assert_eq!(ended.expect("it starts").code(), Some(code), "{arguments}");
    }
}
