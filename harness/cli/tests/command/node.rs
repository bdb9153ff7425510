//! `regatta node` among the other programs of a host: variables, signals, replicas, and the reader of its log.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use crate::folder::Folder;
use crate::signals::send;
use crate::terminal::Terminal;

#[test]
fn a_node_without_a_terminal_outlives_a_hang_up_and_leaves_on_sigterm() {
    let folder = Folder::new();
    folder.write("a.toml", "name = 'a'");
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("ready");

    send("-HUP", node.child.id());
    assert_eq!(Terminal::start(folder.path(), "attach a ps").finish("").0, 0);

    send("-TERM", node.child.id());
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
    send("-TERM", node.id());
    assert_eq!(node.wait().expect("it ends").code(), Some(0));
    assert_eq!(answers, [Some(0); 3]);
}

#[test]
fn a_process_whose_global_name_is_taken_stands_by_and_takes_over() {
    let folder = Folder::new();
    let stock = "[[process]]\nbehaviour = 'counter'\nglobal = 'stock'\n";
    folder.write("a.toml", format!("name = 'a'\n{stock}"));
    folder.write(
        "b.toml",
        format!("name = 'b'\nseeds = ['a']\n{stock}[[process]]\nbehaviour = 'echo'\nglobal = 'front'"),
    );
    let attach = |arguments| Terminal::start(folder.path(), arguments).finish("");
    let mut a = Terminal::start(folder.path(), "node a.toml");
    a.wait_for("ready");
    let mut b = Terminal::start(folder.path(), "node b.toml");
    b.wait_for("`stock` stands by");
    let listed = attach("attach b ps").1;
    let stand_by = listed.lines().find(|line| line.contains("counter (standby for stock)"));
    let pid = stand_by.and_then(|line| line.split(' ').find(|word| word.starts_with("b#"))).expect(&listed);

    // Its restart finds the name taken too.
    b.text.clear();
    assert_eq!(Terminal::start(folder.path(), &format!("attach b kill {pid}")).finish("").0, 0);
    b.wait_for("`stock` stands by");
    assert_eq!(attach("attach b call front hello").0, 0);

    send("-TERM", a.child.id());
    b.wait_for("`stock` has taken over");
    let (_, counted) = attach("attach b call stock hello");
    assert!(counted.contains("replied \"1\""), "its attempts are not counted: {counted}");
}

#[test]
fn a_node_that_has_lost_its_supervisor_ends_with_an_error() {
    let folder = Folder::new();
    folder.write("a.toml", "name = 'a'\nprocess = [{ behaviour = 'echo' }]");
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("ready");

    Terminal::start(folder.path(), "attach a kill a#1").finish("");
    let (code, log) = node.finish("");
    assert!(code == 70 && log.contains("error: the supervisor of the processes has ended: killed"), "{log}");
}

#[test]
fn a_node_starts_from_variables_alone_with_the_name_of_its_host() {
    let folder = Folder::new();
    let mut command = folder.command();
    command.arg("node").env("REGATTA_HTTP", "127.0.0.1:0").stderr(Stdio::piped());
    let mut node = command.spawn().expect("it starts");
    let mut lines =
        BufReader::new(node.stderr.take().expect("a pipe")).lines().map(|line| line.expect("a text"));
    let addr = lines.find_map(|line| Some(line.split_once("over HTTP")?.1.split_once("addr=")?.1.to_owned()));
    lines.find(|line| line.contains("ready;"));

    let mut metrics = String::new();
    let scraped = TcpStream::connect(addr.expect("it is logged")).and_then(|mut http| {
        http.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        http.read_to_string(&mut metrics)
    });
    send("-INT", node.id());
    assert_eq!(node.wait().expect("it ends").code(), Some(0));

    scraped.expect("it answers");
    let host = Command::new("uname").arg("-n").output().expect("uname").stdout;
    let host = String::from_utf8_lossy(&host).trim().to_lowercase();
    let label = host.split('.').next().expect("a label");
    assert!(metrics.contains(&format!("regatta_processes{{node=\"{label}\"}} 1")), "{metrics}");
    let state = std::fs::read_dir(folder.path().join("state/regatta")).expect("the state folder");
    assert_eq!(state.count(), 1, "only the identity is left, and no listing");
}

#[test]
fn a_mistake_in_a_variable_is_named() {
    let output = Folder::new().command().arg("node").env("REGATTA_EXPECT_NODES", "three").output();
    let output = output.expect("it starts");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(65) && text.contains("REGATTA_EXPECT_NODES"), "{text}");
}

#[test]
fn a_node_waits_for_its_work_after_sigterm_until_a_second_signal() {
    let folder = Folder::new();
    folder
        .write("a.toml", "name = 'a'\nleave_within = '1h'\nprocess = [{ behaviour = 'echo', global = 'e' }]");
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("ready;");
    assert_eq!(Terminal::start(folder.path(), "attach a").finish("suspend e\nsend e work\n").0, 0);

    send("-TERM", node.child.id());
    assert!(node.wait_for("leaving the cluster").contains("deadline=3600s"));
    assert_eq!(Terminal::start(folder.path(), "attach a ps").finish("").0, 0, "it still answers");

    // Signals that follow the first one closely belong to it.
    while node.child.try_wait().expect("it was started").is_none() {
        send("-TERM", node.child.id());
    }
    let (code, log) = node.finish("");
    assert!(code == 0 && log.contains("still have work"), "{log}");
}
