//! Checks of large and of packed bodies, against a server on loopback.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;

use serde_json::Value;

use crate::folder::Folder;
use crate::urls::{all_text, assert_ends, scenario};

/// It reads a body of 10 KB for many milliseconds, on any machine.
const SLOW_CHECK: &str = "body.all(a, body.all(b, a == b))";

/// Starts a server that answers each request at once, and returns its URL.
fn server(header: &str, body: &[u8]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("it is bound"));
    let head = format!("HTTP/1.1 200 OK\r\n{header}\r\nContent-Length: {}\r\n\r\n", body.len());
    let response = Arc::new([head.as_bytes(), body].concat());

    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let response = response.clone();
            thread::spawn(move || {
                let ends = BufReader::new(&stream).lines().map_while(Result::ok).filter(String::is_empty);
                ends.map(|_| (&stream).write_all(&response)).find(Result::is_err)
            });
        }
    });
    url
}

/// A list of a thousand equal numbers, with spaces up to this size.
fn list(bytes: usize) -> Vec<u8> {
    let mut list = format!("{:?}", [1; 1_000]).into_bytes();
    list.resize(bytes, b' ');
    list
}

fn in_sequence(url: &str, load: &str) -> String {
    let requests =
        format!("[{{ name = 'a', path = '/', check = '{SLOW_CHECK}' }}, {{ name = 'b', path = '/' }}]");
    scenario(load, &format!("url = '{url}'\nsequence.request = {requests}"))
}

#[test]
fn no_response_time_includes_a_check() {
    for bytes in [4_000, 100_000] {
        let folder = Folder::new();
        folder.write("it.toml", in_sequence(&server("Server: x", &list(bytes)), "messages = 9"));
        assert_ends(&folder.regatta(["run", "it.toml", "--json=run.json"]), 0, "");

        let run: Value = serde_json::from_str(&all_text(&folder.path().join("run.json"))).expect("JSON");
        let figures = &run["scenarios"][0]["figures"]["it"];
        let load = &run["scenarios"][0]["timeline"]["loads"][0];
        let number = |value: &Value| value.as_f64().unwrap_or_else(|| panic!("{run:#}"));
        // The checks take nearly all of the load's time, however busy the machine is.
        let each_us = (number(&load["ended_s"]) - number(&load["measured_s"])) * 1e6 / 9.0;
        assert!(number(&figures["p50_us"]) < each_us / 2.0, "{bytes}: {each_us} µs for each, {figures:#}");
        assert!(number(&figures["rate"]) > 1.5e6 / each_us, "{bytes}: {each_us} µs for each, {figures:#}");
    }
}

#[test]
fn a_load_whose_checks_cannot_keep_up_is_invalid() {
    let folder = Folder::new();
    folder.write("it.toml", in_sequence(&server("Server: x", &list(4_000)), "messages = 16\nin_flight = 4"));
    assert_ends(&folder.regatta(["run", "it.toml"]), 2, "has waited for the checks of bodies");

    // Two such bodies may wait for the thread, which does not end the first check before the last request is due.
    let url = server("Server: x", &list(24 << 20));
    let http = format!("url = '{url}'\ncheck = '{}'", [SLOW_CHECK; 2].join(" && "));
    let open =
        scenario("rate = 1000\nduration = '8ms'\narrivals = 'constant'", &http).replace("closed", "open");
    folder.write("it.toml", open);
    let ended = folder.regatta(["run", "it.toml"]);
    let is_late = ended.text.contains("the load generator was late");
    assert_ends(&ended, 2, if is_late { "was late" } else { "the checks of the bodies cannot keep up" });
}

#[test]
fn a_check_reads_a_packed_body_or_fails() {
    // `{"errors":1}`
    let packed = b"\x78\x9c\xab\x56\x4a\x2d\x2a\xca\x2f\x2a\x56\xb2\x32\xac\x05\x00\x1c\xd3\x04\x45";
    for (coding, check, code, text) in [
        ("deflate", "body.errors == 1", 0, ""),
        ("deflate", "!text.contains('errors')", 1, "is false"),
        ("br", "!text.contains('errors')", 1, "name only those in `Accept-Encoding`"),
    ] {
        let url = server(&format!("Content-Encoding: {coding}"), packed);
        let folder = Folder::new();
        folder.write("it.toml", scenario("messages = 3", &format!("url = '{url}'\ncheck = {check:?}")));
        assert_ends(&folder.regatta(["run", "it.toml"]), code, text);
    }
}
