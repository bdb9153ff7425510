//! `regatta node` among the other programs of a host: signals, and the reader of its log.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, Command};

use crate::folder::Folder;
use crate::terminal::Terminal;

fn send(signal: &str, child: &Child) {
    let sent = Command::new("kill").args([signal, &child.id().to_string()]).status().expect("kill");
    assert!(sent.success());
}

#[test]
fn a_node_without_a_terminal_outlives_a_hang_up_and_leaves_on_sigterm() {
    let folder = Folder::new();
    folder.write("a.toml", "name = 'a'");
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("ready");

    send("-HUP", &node.child);
    assert_eq!(Terminal::start(folder.path(), "attach a ps").finish("").0, 0);

    send("-TERM", &node.child);
    let (code, log) = node.finish("");
    assert!(code == 0 && log.contains("left the cluster"), "{log}");
}

#[test]
fn a_node_whose_log_is_not_read_answers_and_ends() {
    let folder = Folder::new();
    folder.write("a.toml", "name = 'a'\nprocess = [{ behaviour = 'echo', global = 'e' }]");
    let (reader, mut pipe) = io::pipe().expect("a pipe");
    let log = pipe.try_clone().expect("a pipe");
    let mut node = folder.command().args(["node", "a.toml"]).stderr(log).spawn().expect("it starts");
    let mut lines = BufReader::new(reader).lines();
    assert!(lines.any(|line| line.expect("a text").contains("ready")));

    // Fills the pipe to its last byte, and blocks until the reader is dropped.
    std::thread::spawn(move || while pipe.write_all(&[b'x'; 4_096]).is_ok() {});

    // Each operation is logged.
    let answers = [(); 3].map(|()| folder.regatta(["attach", "a", "call", "e", "hello"]).code);
    send("-TERM", &node);
    assert_eq!(node.wait().expect("it ends").code(), Some(0));
    assert_eq!(answers, [Some(0); 3]);
}
