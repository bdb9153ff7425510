//! HTTP loads on real servers: HTTPS with nginx on loopback, and an audit of a service in Python.

use std::fs;
use std::net::TcpListener;
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::folder::{Ended, Folder};
use crate::urls::{assert_ends, scenario};

/// nginx, in a folder with the certificates `first`, `second` and `elsewhere` from the authority `ca`.
struct Nginx {
    folder: Folder,
    port: u16,
    master: Option<Child>,
}

impl Nginx {
    fn start(certificate: &str, protocol: &str) -> Self {
        let folder = Folder::new();
        let issue = |name: &str, options: &str| {
            let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
            let arguments =
                format!("req -x509 {key} -subj /CN={name} -keyout {name}.key -out {name}.pem {options}");
            let output = Command::new("openssl")
                .args(arguments.split_whitespace())
                .current_dir(folder.path())
                .output();
            assert!(output.as_ref().is_ok_and(|it| it.status.success()), "{output:?}");
        };
        issue("ca", "");
        issue("other-ca", "");
        for (name, host) in [("first", "localhost"), ("second", "localhost"), ("elsewhere", "shop.test")] {
            issue(
                name,
                &format!(
                    "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{host}"
                ),
            );
        }

        let port = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port").port();
        let mut nginx = Self { folder, port, master: None };
        nginx.configure(certificate, protocol);
        nginx.master = Some(nginx.command().spawn().expect("nginx starts"));
        wait_until(|| !nginx.read("nginx.pid").is_empty());
        nginx
    }

    /// Each request is logged with the name of the certificate.
    fn configure(&self, certificate: &str, protocol: &str) {
        let port = self.port;
        let text = format!(
            r#"daemon off; pid nginx.pid; events {{}}
            http {{
                client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
                log_format short {certificate}; access_log access.log short;
                server {{
                    listen 127.0.0.1:{port} ssl; ssl_protocols {protocol};
                    ssl_certificate {certificate}.pem; ssl_certificate_key {certificate}.key;
                    return 200 "$ssl_protocol $ssl_server_name $http_host";
                }}
            }}"#
        );
        self.folder.write("nginx.conf", text);
    }

    fn command(&self) -> Command {
        let mut command = Command::new("/usr/sbin/nginx");
        command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(self.folder.path());
        command
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.folder.path().join(file)).unwrap_or_default()
    }

    fn load(&self, load: &str, http: &str) -> Ended {
        self.folder
            .write("it.toml", scenario(load, &format!("url = 'https://localhost:{}'\n{http}", self.port)));
        self.folder.regatta(["run", "it.toml", "--json=it.json"])
    }

    /// Changes the certificate during a load with two connections. Returns the load's errors, and its report.
    fn load_through_reload(&self, certificate: &str) -> (u64, String) {
        let ended = thread::scope(|scope| {
            scope.spawn(|| {
                wait_until(|| self.read("access.log").lines().count() > 2);
                self.configure(certificate, "TLSv1.3");
                assert!(self.command().args(["-s", "reload"]).status().expect("nginx runs").success());
            });
            self.load("in_flight = 2\nduration = '4s'\ntolerate = ['lost-requests']", "ca = 'ca.pem'")
        });
        assert_ends(&ended, 0, "");
        let document: Value = serde_json::from_str(&self.read("it.json")).expect("JSON");
        (document["scenarios"][0]["figures"]["it"]["errors"].as_u64().expect("a count"), ended.text)
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        // A killed master would leave its worker behind.
        if let Some(mut master) = self.master.take()
            && self.command().args(["-s", "stop"]).status().is_ok_and(|it| it.success())
        {
            let _status = master.wait();
        }
    }
}

fn wait_until(holds: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(Instant::now() < deadline, "nginx has not got that far");
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
#[ignore = "needs nginx and openssl"]
fn https_works_in_both_versions_with_the_name_of_the_host_and_a_large_body() {
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        let nginx = Nginx::start("first", protocol);
        let check = format!("check = \"text == '{protocol} localhost localhost:{}'\"", nginx.port);
        let http =
            format!("ca = 'ca.pem'\nname = 'put'\nmethod = 'PUT'\n{check}\nbody = '{}'", "1".repeat(500_000));
        assert_ends(&nginx.load("messages = 5", &http), 0, "5 answered");
    }
}

#[test]
#[ignore = "needs nginx and openssl"]
fn a_server_with_a_wrong_certificate_gets_no_request() {
    for (certificate, ca, why) in [
        ("first", "", "from an unknown authority"),
        ("first", "ca = 'other-ca.pem'", "from an unknown authority"),
        ("first", "ca = 'ca.key'", "has no certificate in PEM"),
        ("elsewhere", "ca = 'ca.pem'", "for another host"),
        ("ca", "ca = 'ca.pem'", "CA:FALSE"),
    ] {
        let nginx = Nginx::start(certificate, "TLSv1.3");
        assert_ends(&nginx.load("messages = 5", ca), 2, why);
        assert_eq!(nginx.read("access.log"), "");
    }
}

#[test]
#[ignore = "needs nginx and openssl"]
fn a_load_goes_on_through_a_reload_and_verifies_the_new_certificate() {
    let nginx = Nginx::start("first", "TLSv1.3");
    let (errors, report) = nginx.load_through_reload("second");
    // The old worker closes each connection, perhaps just as a request leaves on it.
    assert!(errors <= 2 && nginx.read("access.log").ends_with("second\n"), "{report}");

    let nginx = Nginx::start("first", "TLSv1.3");
    let (errors, report) = nginx.load_through_reload("elsewhere");
    assert!(errors > 2 && report.contains("for another host"), "{report}");
    assert!(!nginx.read("access.log").contains("elsewhere"));
}

/// Counts in a file. Without `locks`, its first two requests both read before either writes. It fails its fifth request
/// after the write, and its sixth before.
const COUNTER: &str = r#"
import http.server, itertools, pathlib, sys, threading
file = pathlib.Path(sys.argv[1])
file.write_text("0")
lock, both, numbers = threading.Lock(), threading.Barrier(2), itertools.count(1)

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with lock:
            number, stale = next(numbers), int(file.read_text())
        races = number <= 2 and sys.argv[2] != "locks"
        if races:
            both.wait()
        with lock:
            if number != 6:
                file.write_text(str((stale if races else int(file.read_text())) + 1))
        self.send_response(503 if number in (5, 6) else 200)
        self.end_headers()

http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
"#;
const AUDITED: &str = r#"
about = "No accepted request is lost."
node = [{ name = "web", cluster = false }, { name = "user", cluster = false }]
process = [{ on = "web", command = ["/usr/bin/python3", "{{project}}/counter.py", "{{data}}/count", "MODE"], ready.port = 8080 }]
step = [{ load = "it" }]

[[load]]
id = "it"
from = "user"
model = "closed"
in_flight = 2
messages = COUNT
tolerate = ["lost-requests"]
http = { to = "web", port = 8080, name = "add", method = "POST", path = "/" }

[[expect]]
id = "audit"
run.on = "web"
run.command = ["sh", "-c", 'n=$(cat "$0"); echo "$1 <= $n <= $2"; [ $1 -le $n ] && [ $n -le $2 ]',
    "{{data}}/count", "{{loads.it.add.accepted}}", "{{loads.it.add.sent}}"]
within = "5s"
"#;

#[test]
#[ignore = "needs Python"]
fn an_audit_finds_a_lost_update_by_the_counts_of_a_load() {
    let folder = Folder::new();
    folder.write("counter.py", COUNTER);
    let run = |mode: &str, count: &str, keys: &str| {
        folder.write("it.toml", AUDITED.replace("MODE", mode).replace("COUNT", count) + keys);
        folder.regatta(["run", "it.toml"])
    };
    assert_ends(&run("locks", "8", "run.contains = '6 <= 7 <= 8'"), 0, "1 expectation held");
    assert_ends(&run("races", "2", ""), 1, "2 <= 1 <= 2");
}

#[test]
fn an_audit_cannot_count_a_request_that_no_load_has() {
    let folder = Folder::new();
    folder.write("it.toml", AUDITED.replace("COUNT", "2").replace("add.sent", "sub.sent"));
    assert_ends(&folder.regatta(["check", "it.toml"]), 65, "no load `it` with a request `sub`");
}

#[test]
#[cfg_attr(not(all(target_arch = "x86_64", target_env = "gnu")), ignore = "it needs programs in `sim`")]
fn an_audit_of_requests_that_were_all_refused_proves_nothing() {
    let folder = Folder::new();
    folder.write(
        "it.toml",
        "about = 'x'\nworlds = ['sim']\ncalm = '1s'\ntolerate = ['failed-steps']
        node = [{ name = 'web' }, { name = 'user' }]\nstep = [{ load = 'it' }]
        process = [{ on = 'web', command = ['sleep', '600'] }]
        expect = [{ id = 'audit', run = { on = 'web', command = ['test', '0', '-ge', '{{loads.it.add.accepted}}'] } }]
        [[load]]\nid = 'it'\nfrom = 'user'\nmodel = 'open'\nrate = 5
        http = { to = 'web', port = 80, name = 'add', path = '/' }",
    );
    assert_ends(&folder.regatta(["run", "it.toml"]), 2, "no request that the command counts");
    assert_ends(
        &folder.regatta(["explore", "it.toml", "--seeds=1..3", "--faults=crash", "--jobs=1"]),
        2,
        "not judged",
    );
}

#[test]
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
#[ignore = "needs Python"]
fn a_load_finds_a_service_that_refuses_all_requests_after_a_crash() {
    let folder = Folder::new();
    for (at_restart, code, text) in [("rm -f page", 1, "status 404"), (":", 0, "explore-answers-again")] {
        let script = format!(
            "if test -e ran; then {at_restart}; else touch ran page; fi; exec /usr/bin/python3 -m http.server 8080"
        );
        let scenario = format!(
            "about = 'x'\nworlds = ['sim']\nnode = [{{ name = 'web' }}, {{ name = 'user' }}]\nstep = [{{ load = 'it' }}]
            process = [{{ on = 'web', command = ['sh', '-c', '{script}'], ready.port = 8080 }}]
            [[load]]\nid = 'it'\nfrom = 'user'\nmodel = 'open'\nrate = 5
            http = {{ to = 'web', port = 8080, name = 'get', path = '/page' }}"
        );
        folder.write("it.toml", scenario);
        let ended = folder.regatta(["explore", "it.toml", "--seeds=1..4", "--faults=crash", "--no-shrink"]);
        assert_ends(&ended, code, text);
    }
}

const BROWSED: &str = r#"
about = "Users log in through a form, and page through their list."
node = [{ name = "web", cluster = false }, { name = "user", cluster = false }]
process = [{ on = "web", command = ["/usr/bin/python3", "{{project}}/shop.py"], ready.port = 8080 }]
step = [{ load = "it" }]

[[load]]
id = "it"
from = "user"
model = "closed"
messages = 4

[load.http]
to = "web"
port = 8080
users = "users.csv"
headers.Accept-Encoding = "gzip"
name = "list"
path = "{{kept.home}}"
check = "body.owner == user.name"
next = '''extract(headers.link, '<([^>]*)>; rel="next"')'''

[[load.http.login]]
name = "form"
path = "/login"
keep.token = '''extract(text, 'name="csrfmiddlewaretoken" value="([^"]*)"')'''

[[load.http.login]]
name = "login"
method = "POST"
path = "/login"
headers.Content-Type = "application/x-www-form-urlencoded"
body = "csrfmiddlewaretoken={{kept.token}}&name={{user.name}}"
status = 302
keep.home = "headers.location"
"#;

#[test]
#[ignore = "needs Django"]
fn users_log_in_through_a_form_of_django_and_page_through_a_list() {
    let folder = Folder::new();
    folder.write("shop.py", include_str!("../data/django_shop.py"));
    folder.write("users.csv", "Name\nZoë & Co\nBob\n");
    folder.write("it.toml", BROWSED);
    assert_ends(&folder.regatta(["run", "it.toml"]), 0, "20 answered");

    folder.write("it.toml", BROWSED.replace("{{kept.token}}", "forged"));
    assert_ends(&folder.regatta(["run", "it.toml"]), 2, "status 403 (login)");
}
