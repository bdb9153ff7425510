//! `regatta ui`, in a browser. Most of these tests need `chromedriver`, and are ignored unless asked for. `.ci/run` runs them.

mod browser;
#[path = "../command/terminal.rs"]
mod terminal;

use std::fs;
use std::path::Path;

use regatta_entities::typed::{Context, Durable, Handle, Never, Service, Stop, handlers};
use serde_json::{Value, json};
use tempfile::TempDir;

use browser::{Browser, http};
use terminal::Terminal;

const FORM: &str = "Content-Type: application/x-www-form-urlencoded\r\n";
const LEFT_ARROW: &str = "\u{e012}";
const RIGHT_ARROW: &str = "\u{e014}";
const LOAD: &str = r#"
about = "<script>alert(1)</script>"
worlds = ["process"]
node = [{ name = "n", count = 2 }]
process = [{ on = "n2", behaviour = "echo", global = "echo" }]
step = [{ id = "ready", await = "'echo' in nodes[0].names" }]
load = [{ id = "calls", after = "ready", from = "n1", to = "echo", model = "closed", duration = "50s" }]
"#;

fn project() -> TempDir {
    let home = tempfile::tempdir().expect("a folder");
    let files = [
        ("partition", include_str!("../../../../examples/partition.toml")),
        ("leader", include_str!("../../../../examples/leader.toml")),
        ("load", LOAD),
        ("wrong", "about = 1"),
    ];
    for (name, text) in files {
        regatta_scenario::files::write(&home.path().join(format!("scenarios/{name}.toml")), text)
            .expect("written");
    }
    fs::create_dir(home.path().join("results")).expect("a folder");
    home
}

/// Returns the server and its address.
fn serve(home: &Path, options: &str) -> (Terminal, String) {
    let mut server = Terminal::start(home, &format!("ui --listen {options}"));
    let url = server.wait_for("Open ");
    (server, url)
}

fn host(url: &str) -> &str {
    url.split('/').nth(2).expect("a URL")
}

/// The first segment of each path, with its slashes.
fn root(url: &str) -> String {
    format!("/{}/", url.split('/').nth(3).expect("a token"))
}

fn nodes(home: &Path) -> [Terminal; 3] {
    [("a", "ticker", "on-b"), ("b", "relay", "on-c"), ("c", "echo", "none")].map(|(name, behaviour, to)| {
        let process = format!("{{ behaviour = '{behaviour}', global = 'on-{name}', to = '{to}' }}");
        fs::write(home.join(name), format!("name = '{name}'\nseeds = ['a']\nprocess = [{process}]"))
            .expect("written");
        let mut node = Terminal::start(home, &format!("node {name}"));
        node.wait_for("ready");
        node
    })
}

#[test]
#[ignore = "needs chromedriver"]
fn a_partition_is_drawn_and_healed_and_the_run_passes() {
    let home = project();
    let (_server, url) = serve(home.path(), "127.0.0.1:0");
    let browser = Browser::open(&url);
    browser.sees("scenarios", "wrong.toml");
    browser.keys("[name=filter]", "parti");
    browser.sees("heading", "(1)");
    browser.assert_sound();
    browser.press("#list .primary");
    browser.sees("status", "pass");

    // Step by step, no state can pass unseen.
    browser.press("#stepwise");
    let step_until = |condition: &str| {
        while browser.evaluate(&format!("Boolean({condition})")) == false {
            let at = browser.evaluate("events.querySelector('a').search");
            browser.press("#step");
            browser.find(&format!("#events li:first-child a:not([href={at}])"));
        }
    };
    browser.sees("step", "Next event");
    browser.find("#events li");
    step_until("['conflict', 'down n4, n5'].every(it => beliefs.textContent.includes(it))");
    browser.find(".graph[aria-label='n1, n2, n3 cut off from n4, n5'] .rift");
    browser.find("#throughput rect.band");
    assert_eq!(browser.evaluate("document.querySelectorAll('.edge.cut').length"), 6);
    browser.assert_sound();
    browser.press("#fast");
    browser.sees("status", "pass");
    assert_eq!(
        browser.evaluate("['.edge.up', '.rift'].map(it => document.querySelectorAll(it).length)"),
        json!([10, 0])
    );
    browser.press("nav a");
    browser.sees("list", "pass in sim, seed 1");

    Terminal::start(home.path(), "run scenarios/partition.toml").finish("");
    assert_same_digests(home.path(), 3);
}

#[test]
#[ignore = "needs chromedriver"]
fn frames_between_the_tasks_of_a_slow_simulation_do_not_change_it() {
    let home = project();
    let mesh = "about = 'x'\nworlds = ['sim']\nnode = [{ name = 'n', count = 20 }]\nstep = [{ await = 'nodes.all(n, n.members.size() == 20)' }]";
    fs::write(home.path().join("mesh.toml"), mesh).expect("written");
    for command in ["run mesh.toml", "run mesh.toml --live"] {
        assert_eq!(Terminal::start(home.path(), command).finish("").0, 0);
    }
    assert_same_digests(home.path(), 2);
}

fn assert_same_digests(home: &Path, runs: usize) {
    let documents = fs::read_dir(home.join("results/runs")).expect("it exists").flatten();
    let digest =
        |text: String| serde_json::from_str::<Value>(&text).expect("JSON")["scenarios"][0]["digest"].take();
    let digests: Vec<Value> =
        documents.flat_map(|entry| fs::read_to_string(entry.path())).map(digest).collect();
    assert!(
        digests[0].is_string() && digests == vec![digests[0].clone(); runs],
        "watching changes the run: {digests:?}"
    );
}

#[test]
#[ignore = "needs chromedriver"]
fn a_failure_is_found_among_seeds_reached_with_the_slider_and_shrunk() {
    let home = project();
    let (_server, url) = serve(home.path(), "127.0.0.1:0");
    let browser = Browser::open(&format!("{url}?filter=leader"));
    browser.keys("[name=seeds]", "..4\u{e007}");
    browser.sees("seeds", "3 of 3 seeds");
    browser.press("#seeds button[value='2']");
    browser.find("#slider");
    browser.sees("status", "fail");
    browser.sees("failure", r#"name.owners is ["n1", "n2"]"#);
    browser.sees("failure", "regatta run scenarios/leader.toml --world sim --seed 2");
    assert_eq!(browser.evaluate("document.images[0].decode().then(() => true)"), true);

    browser.press("#to-failure");
    browser.find("#latency .marker");
    browser.keys("#slider", LEFT_ARROW);
    browser.find("#expectations .running");
    browser.keys("#slider", RIGHT_ARROW);
    browser.find("#expectations .failed");
    browser.sees("beliefs", "conflict");
    browser.press("#shrink");
    browser.sees("shrunk", "again regatta run");
    browser.assert_sound();
    browser.press("nav a");
    browser.sees("list", "reported/");
}

#[test]
#[ignore = "needs chromedriver"]
fn a_violation_of_linearizability_is_shown_as_a_timeline() {
    let home = project();
    let scenario = include_str!("../data/two-registers.toml");
    fs::write(home.path().join("scenarios/registers.toml"), scenario).expect("written");
    let (_server, url) = serve(home.path(), "127.0.0.1:0");
    let browser = Browser::open(&format!("{url}?filter=registers"));
    browser.press("#list .primary");

    browser.sees("failure", "no order of the operations explains");
    assert_eq!(browser.evaluate("document.querySelector('.violation img').decode().then(() => true)"), true);
    browser.assert_sound();
}

#[test]
#[ignore = "needs chromedriver"]
fn an_exploration_shows_its_finding_as_a_file_and_can_be_stopped() {
    let home = project();
    let (_server, url) = serve(home.path(), "127.0.0.1:0");
    let browser = Browser::open(&format!("{url}explore"));
    browser.keys("[name=scenario]", "scenarios/leader");
    browser.keys("[name=seeds]", "8..10\u{e007}");
    browser.sees("status", "fail");
    browser.sees("finding-0", "Shrunk to 3 steps");
    browser.sees("finding-0", "[[expect]]");
    assert_eq!(browser.evaluate("document.images[0].decode().then(() => true)"), true);
    browser.assert_sound();

    let start = |form: &str| http(host(&url), &format!("POST {}explore", root(&url)), FORM, form).0;
    assert_eq!(start("scenario=results/../scenarios/leader.toml&time=1s&seeds="), 400);
    assert_eq!(start("scenario=scenarios/partition.toml&time=soon&seeds="), 400);
    assert_eq!(start("scenario=scenarios/partition.toml&time=1h&seeds="), 204);
    assert_eq!(start("scenario=scenarios/partition.toml&time=1h&seeds="), 400, "one at a time");
    browser.sees("sources", "scenarios/partition");
    browser.press("#stop");
    browser.sees("status", "interrupted");
}

#[test]
#[ignore = "needs chromedriver"]
fn a_load_is_drawn_and_stopped_and_results_stand_side_by_side() {
    let home = project();
    fs::write(home.path().join("short.toml"), LOAD.replace(r#"duration = "50s""#, "messages = 200"))
        .expect("written");
    for command in [
        "bench short.toml --rounds 1 --save before",
        concat!("gate --accept ", env!("CARGO_MANIFEST_DIR"), "/../../scenarios/exact"),
    ] {
        let (code, text) = Terminal::start(home.path(), command).finish("");
        assert_eq!(code, 0, "{text}");
    }
    let (_server, url) = serve(home.path(), "127.0.0.1:0");
    let browser = Browser::open(&format!("{url}?filter=load"));
    browser.sees("list", "<script>");
    browser.press("#list .primary");
    browser.sees("latency", "p99");
    browser.find("#throughput .c0 path");
    browser.press("#stop");
    browser.sees("status", "interrupted");
    browser.press("nav [href='results']");
    browser.find("#left .chart");
    browser.sees("right", "Performance gate");
    browser.assert_sound();
    browser.keys("#right select", "before");
    browser.find("#right .chart");
}

#[test]
#[ignore = "needs chromedriver"]
fn three_nodes_are_watched_and_one_is_killed() {
    let home = project();
    let [_a, _b, c] = nodes(home.path());
    let (_server, url) = serve(home.path(), "127.0.0.1:0 --attach a");
    let browser = Browser::open(&url);
    browser.sees("status", "3 of 3");
    browser.sees("check", "no findings on 3 nodes");
    browser.sees("tree", "└─ on-a");
    browser.press("//a[.='a#2']");
    browser.press("#trace");
    browser.sees("action", "on-c");
    browser.assert_sound();
    let (status, text) =
        http(host(&url), &format!("POST {}watch", root(&url)), FORM, "verb=kill&pid=%3C1.1%3E");
    assert!(status == 400 && text.contains("only observes"), "{text}");

    drop(c);
    browser.sees("cluster", "c: no answer");
    browser.sees("beliefs", "down c");
    browser.sees("check", "lost node");

    let (_operator, url) = serve(home.path(), "127.0.0.1:0 --attach b --operate");
    assert_eq!(http(host(&url), "GET /watch", "", "").0, 403);
    browser.post("/url", &json!({ "url": url }));
    browser.press("//a[.='b#2']");
    browser.press("#kill");
    browser.post("/alert/accept", &json!({}));
    browser.sees("action", "has ended: killed");
}

/// Never replies.
#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Stuck;

#[derive(serde::Serialize, serde::Deserialize)]
struct Hang;

impl Durable for Stuck {
    const KIND: &str = "stuck";
    type Event = Never;
}

handlers! { Stuck { calls { Hang = "hang" } } }

impl Handle<Hang> for Stuck {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, _: Hang, _: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        std::future::pending().await
    }
}

#[test]
#[ignore = "needs chromedriver"]
fn a_slow_key_is_shown_as_text() {
    let home = project();
    let tokio = tokio::runtime::Runtime::new().expect("a runtime");
    let identity = regatta::Identity::generate().expect("an identity");
    identity.save(home.path().join("identity")).expect("it is saved");
    let node = tokio.block_on(async {
        let builder = regatta::ClusterNode::builder("a", regatta::Runtime::new(), &identity).expect_nodes(1);
        let node = builder.bind(([127, 0, 0, 1], 0).into()).expect("it starts");
        let service = Service::new().settings_of::<Stuck>(|it| it.shards(1));
        let client = service.host_in_memory(&node).await.expect("it hosts");
        tokio::spawn(async move { client.call(Stuck::at("<b>ann</b>"), Hang).await });
        node
    });

    let address = node.local_addr().expect("it runs");
    let (_server, url) = serve(home.path(), &format!("127.0.0.1:0 --attach {address} --identity identity"));
    let browser = Browser::open(&url);
    browser.sees("keys", "stuck/<b>ann</b>");
    browser.assert_sound();
}

#[test]
#[ignore = "needs chromedriver"]
fn a_scenario_starts_whatever_characters_its_file_and_cell_have() {
    let home = tempfile::tempdir().expect("a folder");
    let text = "about = 'x'\nworlds = ['sim']\nmatrix = { k = [\"\\u202Bx\\t<&\"] }\n\
                node = [{ name = 'n' }]\nstep = [{ barrier = true }]";
    regatta_scenario::files::write(&home.path().join("scenarios/a\u{2067}.toml"), text).expect("written");
    let (_server, url) = serve(home.path(), "127.0.0.1:0");

    let browser = Browser::open(&url);
    browser.press("#list .primary");
    browser.sees("heading", "pass");
}

#[test]
#[ignore = "needs chromedriver"]
fn behind_a_proxy_forms_of_its_origin_are_taken_with_the_token() {
    let home = project();
    let (mut server, url) = serve(home.path(), "127.0.0.1:0 --origin https://Dash.test:443/");
    let token = url.strip_prefix("https://dash.test").expect("the proxy's address");
    let upstream = server.wait_for("forward to http://");
    let start = |root: &str, headers: &str| {
        let form = "scenario=scenarios/leader.toml&world=sim&seeds=1";
        http(&upstream, &format!("POST {root}runs"), &format!("{FORM}{headers}"), form).0
    };

    assert_eq!(start(token, "Origin: https://dash.test\r\n"), 303);
    assert_eq!(start(token, "Origin: https://dash.test\r\nHost: dash.test\r\n"), 303);
    assert_eq!(start(token, "Origin: https://other.test\r\n"), 403);
    assert_eq!(start("/", "Origin: https://dash.test\r\n"), 403);
}

#[test]
fn other_sites_other_files_and_requests_without_the_token_are_refused() {
    let home = project();
    let (_local, url) = serve(home.path(), "127.0.0.1:0");
    let start = |headers: &str, file: &str, seeds: &str| {
        http(
            host(&url),
            &format!("POST {}runs", root(&url)),
            &format!("{FORM}{headers}"),
            &format!("scenario={file}&world=sim&seeds={seeds}"),
        )
        .0
    };
    for headers in ["Origin: http://example.org\r\n", "Origin: null\r\n", "Sec-Fetch-Site: cross-site\r\n"] {
        assert_eq!(start(headers, "scenarios/leader.toml", "1"), 403);
    }
    assert_eq!(start("", "results/../scenarios/leader.toml", "1"), 400);
    for seeds in ["", "5..5", "9..1", "0..999999", "18446744073709551615"] {
        assert_eq!(start("", "scenarios/leader.toml", seeds), 400);
    }

    assert_eq!(http(host(&url), &format!("GET {}", root(&url)), "", "").0, 200);
    for request in ["GET /", "GET /0/", "GET /watch", "POST /runs"] {
        let (status, text) = http(host(&url), request, "", "");
        assert!(status == 403 && text.contains("token"), "{request}: {status} {text}");
    }
}
