//! `regatta init` for a command or a binary, and the first runs of what it writes.

use std::fs;

use crate::folder::Folder;

const PACKAGE: &str = "[package]\nname = \"server\"\nversion = \"0.1.0\"\nedition = \"2021\"\n";
/// It cannot start again after a crash, because its lock file is left.
const MAIN: &str = r#"
use std::io::{BufRead, BufReader, Write};

fn main() {
    std::fs::File::create_new("lock").expect("the lock is free");
    let listener = std::net::TcpListener::bind("0.0.0.0:8080").unwrap();
    for mut stream in listener.incoming().flatten() {
        std::thread::spawn(move || {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            stream.write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n")
        });
    }
}
"#;

/// Expects an exit code, and returns the output.
#[track_caller]
fn regatta(folder: &Folder, line: &str, code: i32) -> String {
    let mut command = folder.command();
    // rustup looks for Cargo in the real home folder.
    command.envs(std::env::var_os("HOME").map(|home| ("HOME", home)));
    let output = command.args(line.split(' ')).output().expect("the command starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

fn read(folder: &Folder, file: &str) -> String {
    fs::read_to_string(folder.path().join(file)).expect("the file exists")
}

#[test]
fn a_command_finds_the_code_of_the_project_but_not_its_data() {
    let folder = Folder::new();
    for file in ["bin/serve", "app.py", "app.yaml", "real.db"] {
        folder.write(file, "");
    }
    let line = r#"init --port 80 -- ./bin/serve app.py --config=app.yaml real.db "größe\"#;
    assert!(regatta(&folder, line, 0).contains("warning: `real.db`"));

    let text = read(&folder, "scenarios/serve/recovers.toml");
    let command = r#"["{{project}}/bin/serve", "{{project}}/app.py", "--config={{project}}/app.yaml", "real.db", "\"größe\\"]"#;
    assert!(text.contains(command) && text.contains(r#"PYTHONPATH = "{{project}}""#), "{text}");
    assert!(regatta(&folder, "init --port 81 -- serve", 64).contains("exists already"));
    assert_eq!(read(&folder, "scenarios/serve/recovers.toml"), text);
}

#[test]
fn credentials_of_the_command_line_become_variables() {
    let folder = Folder::new();
    let line = "init --port 80 --http /?token=s3cret -- serve --requirepass s3cret --api-key=s3cret db://ann:s3cret@db";
    assert!(regatta(&folder, line, 0).contains("Set SECRET_1 and SECRET_2 and SECRET_3 and SECRET_4"));

    let text = read(&folder, "scenarios/serve/recovers.toml");
    let words = r#""--requirepass", "{{env.SECRET_1}}", "--api-key={{env.SECRET_2}}", "db://ann:{{env.SECRET_3}}@db""#;
    assert!(text.contains(words) && !text.contains("s3cret"), "{text}");
}

#[test]
fn a_wrong_command_line_writes_nothing() {
    let folder = Folder::new();
    folder.write("Cargo.toml", PACKAGE);
    folder.write("src/main.rs", "");
    folder.write("src/bin/tool.rs", "");
    for (line, part) in [
        ("init -- serve", "--port"),
        ("init --port 80", "--bin"),
        ("init --port 80 --bin", "server, tool"),
        ("init --port 80 --bin tool -- serve", "cannot be used with"),
        ("init --port 80 --bin --split-main", "cannot be used with"),
        ("init --port 80 --http health -- serve", "must begin with `/`"),
        ("init --port 80 -- serve {{nothing}}", "unknown placeholder"),
    ] {
        let text = regatta(&folder, line, 64);
        assert!(text.contains(part) && !folder.path().join("scenarios").exists(), "{line}: {text}");
    }
}

#[test]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu", not(regatta_portable))),
    ignore = "it needs programs in `sim`"
)]
fn a_crate_without_a_suite_is_built_searched_and_mended() {
    let folder = Folder::new();
    folder.write("Cargo.toml", PACKAGE);
    folder.write("src/main.rs", MAIN);
    regatta(&folder, "init --bin --port 8080 --http /", 0);
    assert_eq!(read(&folder, "Cargo.toml"), PACKAGE);

    let found = regatta(&folder, "explore --faults crash --seeds 1..3 --no-shrink", 1);
    assert!(found.contains("the lock is free"), "{found}");
    assert!(regatta(&folder, "replay", 1).contains("as recorded: the same run"));

    folder.write("src/main.rs", MAIN.replace("create_new", "create"));
    regatta(&folder, "replay", 0);
    regatta(&folder, "run", 0);
}
