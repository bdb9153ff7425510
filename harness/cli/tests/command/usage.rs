//! The processor time and the memory of processes that end before their load does.

use serde_json::Value;

use crate::folder::Folder;

/// Serves one request on each connection. The argument is what it does before the answer.
const SERVER: &str = r#"
import os, socket, sys, time
listener = socket.create_server(("", 8080))
while True:
    connection, _ = listener.accept()
    if connection.recv(4096):
        exec(sys.argv[1])
        connection.sendall(b"HTTP/1.1 204 OK\r\nConnection: close\r\n\r\n")
    connection.close()
"#;

/// A file in which the server runs `code` for a single request.
fn one_request(code: &str) -> String {
    format!(
        "about = 'x'
        node = [{{ name = 'web' }}, {{ name = 'user', cluster = false }}]
        step = [{{ load = 'ask' }}]
        [[load]]\nid = 'ask'\nfrom = 'user'\nmodel = 'closed'\nmessages = 1\ntimeout = '60s'
        http = {{ to = 'web', port = 8080, path = '/' }}
        [[process]]\non = 'web'\nready.port = 8080
        command = ['python3', '-S', '{{{{project}}}}/server.py', '''{code}''']\n"
    )
}

fn figure(file: &str, name: &str) -> f64 {
    let folder = Folder::new();
    folder.write("server.py", SERVER);
    folder.write("it.toml", file);
    let output =
        folder.command().args(["run", "it.toml", "--time-factor=3", "--json=-"]).output().expect("it runs");
    let document: Value = serde_json::from_slice(&output.stdout).expect("a document");
    document["scenarios"][0]["figures"]["ask"][name].as_f64().unwrap_or_else(|| panic!("{document}"))
}

#[test]
fn a_program_that_is_restarted_keeps_its_processor_time() {
    // The server releases a worker, and answers when the worker's next start has opened the second pipe.
    let worker = r#"[[process]]
        on = 'web'
        label = 'worker'
        restart = 'always'
        setup = ['mkfifo', 'first', 'second']
        command = ['python3', '-Sc', """
import os, time
if not os.path.exists("first"): open("second").read(); time.sleep(600)
open("first").read(); os.remove("first")
until = time.process_time() + 0.3
while time.process_time() < until: pass"""]"#;
    let file = one_request(r#"open("first", "w").close(); open("second", "w").close()"#) + worker;

    let used_us = figure(&file, "web.cpu_us_per_request");
    assert!(used_us >= 300_000.0, "{used_us}");
}

#[test]
fn the_memory_includes_a_process_that_ends_with_its_connection() {
    // It stays for longer than it took to get its memory, and so outlasts a pause between two readings.
    let backend = r#"
begun = time.time()
if not os.fork(): held = b"x" * (64 << 20); time.sleep(1 + time.time() - begun); os._exit(0)
os.wait()"#;

    let memory_mib = figure(&one_request(backend), "web.memory_mib");
    assert!(memory_mib >= 64.0, "{memory_mib}");
}

#[test]
fn a_node_that_is_killed_keeps_its_processor_time() {
    let file = r#"about = 'x'
        worlds = ['process']
        node = [{ name = 'n', count = 3 }]
        process = [{ on = 'n2', behaviour = 'echo', global = 'echo' }]
        step = [{ id = 'up', await = "nodes.all(n, 'echo' in n.names)" }, { sleep = '1s' }, { kill = { node = 'n3' } }]
        load = [{ id = 'ask', after = 'up', from = 'n1', to = 'echo', model = 'closed', duration = '1500ms' }]"#;
    assert!(figure(file, "n3.cpu_us_per_request") > 0.0);
}
