//! Loads on a server that the test runs on loopback: `bench URL`, and files with `url`.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use serde_json::Value;

use crate::folder::{Ended, Folder};

/// Starts a server that answers each request with a token. Returns its URL, and each line that it has read.
fn server() -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("it is bound"));
    let (seen, lines) = channel();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let seen = seen.clone();
            thread::spawn(move || answer(&stream, &seen));
        }
    });
    (url, lines)
}

fn answer(mut stream: &TcpStream, seen: &Sender<String>) -> Option<()> {
    let body =
        r#"{"token": "kept-s3cret", "echo": "given-s3cret", "pin": 918273645, "id": 18446744073709551615}"#;
    let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    BufReader::new(stream).lines().map_while(Result::ok).try_for_each(|line| {
        if line.is_empty() { stream.write_all(response.as_bytes()).ok() } else { seen.send(line).ok() }
    })
}

/// A file whose closed load has these keys, and these keys of `http`.
pub(crate) fn scenario(load: &str, http: &str) -> String {
    format!(
        "about = 'x'\nworlds = ['inproc', 'process', 'sim']\nnode = [{{ name = 'user', cluster = false }}]\nstep = [{{ load = 'it' }}]
        [[load]]\nid = 'it'\nfrom = 'user'\nmodel = 'closed'\n{load}\n[load.http]\n{http}"
    )
}

#[track_caller]
pub(crate) fn assert_ends(ended: &Ended, code: i32, text: &str) {
    assert!(ended.code == Some(code) && ended.text.contains(text), "{:?}\n{}", ended.code, ended.text);
}

pub(crate) fn all_text(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| all_text(&entry.expect("an entry").path())).collect(),
        Err(_) => String::from_utf8_lossy(&fs::read(path).expect("a file")).into_owned(),
    }
}

#[test]
fn a_lack_of_files_is_not_booked_to_the_service() {
    let (url, _lines) = server();
    let folder = Folder::new();
    folder.write("it.toml", scenario("in_flight = 100\nduration = '300ms'", &format!("url = '{url}'")));

    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -n 64; exec \"$0\" run it.toml", env!("CARGO_BIN_EXE_regatta")]);
    let output = command.current_dir(folder.path()).output().expect("the command starts");
    let text = String::from_utf8_lossy(&output.stdout);
    let why = "the figures would blame the service: the client has too many open files";
    assert!(output.status.code() == Some(2) && text.contains(why), "{output:?}");
}

#[test]
fn bench_sends_ten_requests_a_second_unless_it_is_asked_for_the_saturation() {
    let (url, lines) = server();
    let folder = Folder::new();
    let url = format!("{url}/items?page=1");
    let bench = |options: &[&str]| {
        let ended = folder.regatta([&["bench", &url, "--rounds=1", "--duration=1s"], options].concat());
        // A busy machine cannot send on time, and then has no latency.
        assert!(
            ended.code == Some(0) || ended.text.contains("the load generator was late"),
            "{}",
            ended.text
        );
        ended.text
    };

    bench(&[]);
    assert_eq!(lines.try_iter().filter(|line| line == "GET /items?page=1 HTTP/1.1").count(), 12);

    bench(&["--saturation", "--connections=3", "--save=before"]);
    let stored: Value =
        serde_json::from_str(&all_text(&folder.path().join("results/runs/before/manifest.json")))
            .expect("JSON");
    let saturation = stored["loads"].as_array().and_then(|loads| loads.last()).expect("a load");
    assert_eq!([0, 1, 2].map(|step| saturation["steps"][step]["in_flight"].clone()), [1, 2, 3]);

    let compared = bench(&["--saturation", "--connections=2", "--baseline=before"]);
    assert!(compared.contains("Compared with before") && compared.contains("was 3 and is 2"), "{compared}");
}

#[test]
fn wrong_options_are_refused_before_any_request() {
    let (url, lines) = server();
    let folder = Folder::new();
    for (arguments, text) in [
        (["scenarios", "--rate=5"], "need a URL"),
        ([&url, "scenarios"], "either one URL"),
        ([&url, "--body=@order.json"], "$(cat FILE)"),
        ([&url, "--header=Token"], "NAME: VALUE"),
        ([&url, "--check=boddy.ok"], "did you mean `body`?"),
        ([&url.replace("//", "//ann:word@"), "--rate=5"], "a password in a URL"),
    ] {
        assert_ends(&folder.regatta(["bench", arguments[0], arguments[1]]), 64, text);
    }
    assert_eq!(lines.try_iter().count(), 0);
}

#[test]
fn a_file_with_a_url_runs_only_by_its_name_and_in_real_time() {
    let (url, lines) = server();
    let folder = Folder::new();
    let file = "scenarios/load/gate.toml";
    folder
        .write(file, scenario("messages = 3", &format!("url = '{url}/v1/'\npath = '/items'\nname = 'list'")));

    for (arguments, code) in [
        (&["run"][..], 64),
        (&["run", "scenarios/load"], 64),
        (&["bench"], 64),
        (&["explore", file], 64),
        (&["run", file, "--world=sim"], 69),
        // That is how the web page runs and explores a file.
        (&["run", file, "--live"], 69),
        (&["explore", file, "--live"], 64),
    ] {
        assert_ends(&folder.regatta(arguments), code, "`url`");
    }
    assert_eq!(lines.try_iter().count(), 0);

    assert_ends(&folder.regatta(["run", file, "--world=process"]), 0, "3 answered");
    assert_ends(&folder.regatta(["bench", file, "--rounds=1", "--save=a"]), 0, "Named requests");
    assert_ends(&folder.regatta(["bench", "--stored=a", "--baseline=a"]), 0, "request.list.p99_us");
    assert_eq!(lines.try_iter().filter(|line| line == "GET /v1/items HTTP/1.1").count(), 6);
}

#[test]
fn a_failed_run_with_a_url_is_not_replayed() {
    let (url, lines) = server();
    let folder = Folder::new();
    folder.write("it.toml", scenario("messages = 1", &format!("url = '{url}/'\ncheck = 'body.pin == 0'")));
    assert_ends(&folder.regatta(["run", "it.toml"]), 1, "a body is wrong");
    assert_ne!(lines.try_iter().count(), 0);

    assert_ends(&folder.regatta(["replay"]), 69, "it sends to a `url`");
    assert_eq!(lines.try_iter().count(), 0);
}

#[test]
fn secrets_reach_the_server_and_no_report_or_stored_file() {
    let (url, lines) = server();
    let folder = Folder::new();
    let requests = "path = '/{{kept.token}}'
        headers.Key = '{{env.KEY}}'
        login = { name = 'login', path = '/', keep = { token = 'body.token', pin = 'body.pin' } }";

    for (verb, check, code) in
        [("bench", "status == 200", 0), ("run", "body.echo + kept.token + text > body.pin", 1)]
    {
        folder.write(
            "it.toml",
            scenario("messages = 2", &format!("url = '{url}'\n{requests}\ncheck = '{check}'")),
        );
        let mut command = folder.command();
        command
            .args([verb, "it.toml", "--json=out.json"])
            .env("KEY", "given-s3cret")
            .env("RUST_LOG", "trace");
        let output = command.output().expect("it runs");
        assert_eq!(output.status.code(), Some(code), "{output:?}");

        let seen: String = lines.try_iter().collect();
        assert!(seen.contains("GET /kept-s3cret") && seen.contains("Key: given-s3cret"), "{seen}");
        let written = format!("{output:?}{}", all_text(folder.path()));
        assert!(!written.contains("s3cret") && !written.contains("918273645"), "{written}");
    }
}

#[test]
fn credentials_on_the_command_line_reach_the_server_and_no_report_or_stored_file() {
    let (url, lines) = server();
    let folder = Folder::new();
    let bench = |query: &str, options: &[&str]| {
        let url = format!("{url}/hooks/path-s3cret?key={query}");
        // The token is renewed with the query, and that makes no other load.
        let login = format!("Authorization: Bearer {query}");
        let given = ["--header", &login, "--header=Cookie: a=s3cret", "--body", "s3cret\n"];
        let quick = ["--rounds=1", "--duration=200ms", "--saturation", "--connections=1"];
        let ended = folder.regatta([&["bench", &url][..], &given, &quick, options].concat());

        let seen: String = lines.try_iter().collect();
        let sent = [&login, "Cookie: a=s3cret", &format!("/hooks/path-s3cret?key={query}")];
        assert!(sent.iter().all(|part| seen.contains(part)), "{seen}");
        let written = format!("{}{}", ended.text, all_text(folder.path()));
        assert!(!written.contains("s3cret") && written.contains("/hooks/(hidden-"), "{written}");
        ended
    };

    bench("s3cret", &["--save=before"]);
    let compared = bench("other-s3cret", &["--baseline=before"]).text;
    assert!(compared.contains("`http.url` was") && !compared.contains("headers"), "{compared}");
    assert_ends(&bench("s3cret", &["--check=text == 'a \\' s3cret'"]), 2, "a body is wrong");
}

#[test]
#[cfg_attr(not(all(target_arch = "x86_64", target_env = "gnu")), ignore = "it needs programs in `sim`")]
fn the_system_calls_of_a_program_do_not_show_the_secret_of_a_load() {
    let folder = Folder::new();
    let program = "[[process]]\non = 'user'\ncommand = ['sh', '-c', 'printf s3%s cret > token; exit 1']";
    for (path, is_shown) in [("/{{env.PATH}}", false), ("/", true)] {
        let load = scenario("messages = 1", &format!("to = 'user'\nport = 80\npath = '{path}'\n{program}"));
        folder.write(
            "it.toml",
            load.replace("'inproc', 'process', ", "").replace("step = [", "step = [{ sleep = '1s' }, "),
        );
        let ended = folder.regatta(["run", "it.toml", "--report=runs"]);
        assert!(ended.text.contains("exit status: 1"), "{}", ended.text);
        assert_eq!(all_text(&folder.path().join("runs")).contains("s3cret"), is_shown, "{path}");
    }
}

#[test]
fn values_reach_the_server_as_they_were_given() {
    let (url, lines) = server();
    let folder = Folder::new();
    folder.write("rows.jsonl", r#"{"name": "Zoë", "id": 123456789012345678901234}"#);
    let requests = "data = 'rows.jsonl'\npath = '/{{kept.id}}/{{row.id}}'\nheaders.Name = '{{user.name}}'
        users = 'rows.jsonl'\nlogin = { name = 'login', path = '/', keep.id = 'body.id' }";
    let run = |check: &str| {
        folder.write(
            "it.toml",
            scenario("messages = 1", &format!("url = '{url}'\n{requests}\ncheck = '{check}'")),
        );
        folder.regatta(["run", "it.toml"])
    };

    assert_ends(&run("body.id == kept.id && double(body.id) > 0.0 && [body].all(user, user.pin > 0)"), 0, "");
    let seen: String = lines.try_iter().collect();
    assert!(
        seen.contains("/18446744073709551615/123456789012345678901234 ") && seen.contains("Zoë"),
        "{seen}"
    );

    // The mistake is the file's, and not the server's.
    assert_ends(&run("body.id != row.idd"), 2, "no row has the column `idd`");
}

#[test]
fn bench_names_itself_and_says_what_is_wrong_with_a_body() {
    let (url, lines) = server();
    let ended =
        Folder::new().regatta(["bench", &url, "--rounds=1", "--duration=200ms", "--check=body.pin == 1"]);
    assert_ends(&ended, 2, "body.pin is 918273645");
    assert!(lines.try_iter().any(|line| line == "User-Agent: regatta"));
}

#[test]
fn a_field_of_graphql_is_never_replaced_by_the_key() {
    let (url, lines) = server();
    let folder = Folder::new();
    let run = |field: &str| {
        let http = format!("url = '{url}'\nmethod = 'POST'\nbody = \"{{issues{field}}}\\n\"");
        folder.write("it.toml", scenario("messages = 2", &http));
        folder.regatta(["run", "it.toml"])
    };

    assert_ends(&run("{key}"), 65, "write `{{literal.key}}` or `{ key }`");
    let ended = run("{{literal.key}}");
    assert!(lines.try_iter().any(|line| line == "{issues{key}}"), "{}", ended.text);
}

#[test]
#[cfg(target_os = "linux")]
fn a_killed_bench_leaves_neither_its_load_nor_its_copy_behind() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("it is bound"));
    let folder = Folder::new();
    let temporary = folder.path().join("tmp");
    fs::create_dir(&temporary).expect("a folder");
    let mut command = folder.command();
    let mut bench =
        command.args(["bench", &url, "--duration=1h"]).env("TMPDIR", &temporary).spawn().expect("it starts");

    // The first connection only probes the address.
    let (seen, lines) = channel();
    let load =
        listener.incoming().flatten().find(|stream| stream.peek(&mut [0]).is_ok_and(|bytes| bytes > 0));
    bench.kill().and_then(|()| bench.wait()).expect("it ends");

    // A load that goes on would keep its connection for an hour, so this would not return.
    answer(&load.expect("a connection"), &seen);
    drop(lines);
    while fs::read_dir(&temporary).expect("a folder").next().is_some() {
        thread::sleep(std::time::Duration::from_millis(10));
    }
}
