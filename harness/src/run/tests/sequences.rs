//! HTTP loads with logins, sequences, data and checks, against a simulated shop.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use regatta_node::behaviour::{Behaviours, Setup};
use regatta_scenario::World;
use regatta_scenario::document::Outcome;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::time::sleep;

use super::requests::{figures, run_file};
use crate::run::verdict::RunReport;

/// 200 operations.
const OPEN: &str = "from = 'user1'\nmodel = 'open'\nrate = 100\nduration = '2s'\narrivals = 'constant'";
const SHOPPING: &str = r#"
    users = 5
    headers = { Authorization = "{{kept.token}}", Cookie = "session={{kept.session}}" }
    login = { name = "login", path = "/login?{{user.number}}", keep = { token = "body.token", session = "cookies.session" } }
    [[load.http.sequence]]
    weight = 3
    request = { name = "browse", path = "/items" }
    [[load.http.sequence]]
    request = [
        { name = "order", method = "POST", path = "/orders", keep = { id = "body.id", tag = "headers.etag" } },
        { name = "receipt", path = "/receipt?{{kept.tag}}", check = "body.id == kept.id && body.token == kept.token" },
    ]"#;
const ONCE: &str = "from = 'user1'\nmodel = 'closed'\nmessages = 1";
const BROWSING: &str = r#"
    login = [
        { name = "form", path = "/form", keep.guard = '''extract(text, 'value="([^"]*)"')''' },
        { name = "enter", method = "POST", path = "/enter", body = "{{kept.guard}}", status = 303, keep.home = "headers.location" },
    ]
    sequence.request = { name = "list", path = "{{kept.home}}", next = "body.next" }"#;
const NUMBERS: &str =
    r#"{"all":[1767225624.4444265,1.000000000000000001,123456789012345678901234],"price":2.50}"#;

#[derive(Default)]
struct Shop {
    flaw: &'static str,
    /// The URL and the body of each request.
    seen: Vec<(String, String)>,
    tokens: BTreeSet<String>,
}

/// A login takes 300 ms, an order 20 ms, and any other request 2 ms.
async fn answer(
    State(shop): State<Arc<Mutex<Shop>>>,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> Response {
    let times_ms = BTreeMap::from([("/login", 300), ("/orders", 20), ("/stall/50", 1_000)]);
    sleep(Duration::from_millis(*times_ms.get(uri.path()).unwrap_or(&2))).await;

    let mut shop = shop.lock();
    shop.seen.push((uri.to_string(), body));
    let count = shop.seen.len();
    if shop.flaw == "forgets" && count == 100 {
        shop.tokens.clear();
    }
    let header = |name| headers.get(name).map_or("", |value| value.to_str().expect("text"));
    let token = header("authorization");
    let is_known = shop.tokens.contains(token) && header("cookie") == format!("session={token}=");

    match uri.path() {
        "/login" if shop.flaw == "starts late" && count <= 4 => {
            StatusCode::SERVICE_UNAVAILABLE.into_response()
        }
        "/login" => {
            let token = format!("secret-{count}");
            shop.tokens.insert(token.clone());
            ([("Set-Cookie", format!("session={token}=; HttpOnly"))], json!({ "token": token }).to_string())
                .into_response()
        }
        "/items" | "/orders" | "/receipt" if !is_known => StatusCode::UNAUTHORIZED.into_response(),
        "/orders" if shop.flaw == "sheds" && count > 100 => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        "/orders" if shop.flaw == "apologises" => "sorry".into_response(),
        "/orders" if shop.flaw == "compresses" => ([("Content-Encoding", "gzip")], "?").into_response(),
        "/orders" => ([("ETag", count.to_string())], json!({ "id": count }).to_string()).into_response(),
        "/receipt" => {
            let id = if shop.flaw == "confuses" && count < 50 { "-1" } else { uri.query().expect("an id") };
            format!(r#"{{"id": {id}, "token": "{token}"}}"#).into_response()
        }
        "/numbers" => NUMBERS.into_response(),
        "/form" => ([("Set-Cookie", "guard=7")], r#"<input name="guard" value="7">"#).into_response(),
        "/enter" if header("cookie") == "guard=7" => {
            let headers = [("Set-Cookie", "session=s; Path=/list"), ("Location", "http://web/list/first")];
            (StatusCode::SEE_OTHER, headers).into_response()
        }
        "/enter" => StatusCode::FORBIDDEN.into_response(),
        "/list/first" if header("cookie") != "session=s; guard=7" => StatusCode::FOUND.into_response(),
        "/list/first" if shop.flaw == "leads away" => r#"{"next": "http://user1/list"}"#.into_response(),
        "/list/first" if shop.flaw == "circles" => r#"{"next": "first"}"#.into_response(),
        "/list/first" if uri.query().is_none() => r#"{"next": "?page[n]=2"}"#.into_response(),
        "/list/first" => r#"{"next": "last"}"#.into_response(),
        "/cursor" => match uri.query() {
            None => r#"{"cursor": "a+b&"}"#.into_response(),
            Some("after=a%2Bb%26") => r#"{"cursor": 17}"#.into_response(),
            Some(_) => r#"{"cursor": ""}"#.into_response(),
        },
        "/list/last" if shop.flaw == "apologises" => "sorry".into_response(),
        "/list/last" => r#"{"next": null, "id": ""}"#.into_response(),
        _ => ().into_response(),
    }
}

async fn serve(setup: Setup, shop: Arc<Mutex<Shop>>) -> io::Result<()> {
    let listener = TcpListener::bind(setup.host().port(80)).await?;
    axum::serve(listener, Router::new().fallback(answer).with_state(shop)).await
}

/// Runs a load that may fail, as under `explore`. Returns the requests that the shop has seen too.
fn run(flaw: &'static str, load: &str, http: &str) -> (RunReport, Vec<(String, String)>) {
    let shop = Arc::new(Mutex::new(Shop { flaw, ..Shop::default() }));
    let served = shop.clone();
    let mut behaviours = Behaviours::default();
    behaviours.add_service("shop", move |setup| serve(setup, served.clone()));

    let text = format!(
        "about = 'x'
        tolerate = ['failed-steps']
        node = [{{ name = 'web', cluster = false }}, {{ name = 'user', count = 2, cluster = false }}]
        process = [{{ on = 'web', behaviour = 'shop' }}]
        step = [{{ sleep = '10ms' }}, {{ load = 'it' }}]
        [[load]]\nid = 'it'\n{load}\n[load.http]\nto = 'web'\nport = 80\n{http}"
    );
    let report = run_file(&text, World::Sim, behaviours);
    (report, shop.lock().seen.clone())
}

#[track_caller]
fn of_request(report: &RunReport, figure: &str) -> f64 {
    figures(report).get(&format!("request.{figure}")).expect(figure)
}

#[test]
fn a_mix_follows_its_weights_has_figures_for_each_request_and_repeats() {
    let (report, seen) = run("", OPEN, SHOPPING);
    let figure = |name| of_request(&report, name);

    assert_eq!((report.outcome, figures(&report).replies), (Outcome::Pass, 200), "{:?}", report.findings);
    assert_eq!(figure("browse.replies") + figure("order.replies"), 200.0);
    assert!((35.0..65.0).contains(&figure("receipt.replies")));
    assert!(figure("receipt.p99_us") < 10e3 && (20e3..30e3).contains(&figure("order.p50_us")));
    assert!(
        figure("login.p50_us") >= 300e3 && figures(&report).max_us.expect("measured") < 100e3,
        "no operation waits for a login"
    );

    let (again, seen_again) = run("", OPEN, SHOPPING);
    assert_eq!((again.digest, seen_again), (report.digest, seen));
}

#[test]
fn a_user_logs_in_once_on_each_node_and_the_figures_of_nodes_and_slices_add_up() {
    let (report, seen) =
        run("", "from = 'user'\nmodel = 'closed'\nin_flight = 8\nmessages = 20\nslices = 3", SHOPPING);

    assert_eq!(seen.iter().filter(|(url, _)| url.starts_with("/login")).count(), 10);
    assert_eq!(of_request(&report, "login.replies"), 10.0);
    assert_eq!(of_request(&report, "browse.replies") + of_request(&report, "order.replies"), 120.0);
}

#[test]
fn a_user_logs_in_again_after_a_failed_login_and_after_a_401() {
    let (report, _) = run("starts late", OPEN, SHOPPING);
    assert_eq!(["login.errors", "login.replies"].map(|name| of_request(&report, name)), [4.0, 5.0]);
    assert_eq!(figures(&report).errors, 0);

    let (report, _) = run("forgets", OPEN, SHOPPING);
    assert_eq!(of_request(&report, "login.replies"), 10.0);
    assert!((5..10).contains(&figures(&report).errors), "{}", figures(&report).breakdown.failures);
}

#[test]
fn a_stall_shows_in_each_request_that_was_due_during_it() {
    let (report, _) = run("", OPEN, "name = 'ask'\npath = '/stall/{{number}}'\nconnections = 1");
    // The server is slow with only one request of 200.
    assert!(of_request(&report, "ask.p90_us") > 700e3);
    assert_eq!(Some(of_request(&report, "ask.p90_us")), figures(&report).p90_us);
}

#[test]
fn a_refused_request_is_lost_and_ends_its_sequence() {
    let (report, _) = run("sheds", OPEN, SHOPPING);
    let load = figures(&report);

    assert_eq!((report.outcome, load.get("wrong_bodies")), (Outcome::Fail, Some(0.0)));
    assert!(report.findings[0].message.contains("although no fault was in force"), "{:#?}", report.findings);
    assert_eq!(load.breakdown.failures.by_count(), [("status 503 (order)", load.errors)]);
    assert_eq!(of_request(&report, "order.errors"), load.errors as f64);
    assert_eq!(of_request(&report, "order.replies"), of_request(&report, "receipt.replies"));
}

#[test]
fn a_wrong_body_is_a_finding_and_no_error_even_in_the_warm_up() {
    for (flaw, what, value) in [
        ("confuses", "body of `receipt`", "body.id is -1"),
        ("apologises", "body of `order`", "no JSON"),
        ("compresses", "body of `order`", "is damaged"),
    ] {
        let (report, _) = run(flaw, &format!("{OPEN}\nwarmup = '1s'"), SHOPPING);
        let [found] = &report.findings[..] else { panic!("{:#?}", report.findings) };

        assert_eq!((found.outcome, &*found.what, figures(&report).errors), (Outcome::Fail, what, 0));
        assert!(found.values.as_ref().is_some_and(|values| values.contains(value)), "{found:?}");
        assert!(!format!("{found:?}").contains("secret-"), "{found:?}");
    }
}

#[test]
fn a_file_can_bound_its_wrong_bodies_itself() {
    for (most, outcome) in [(50, Outcome::Pass), (1, Outcome::Fail)] {
        let bounded =
            format!("{SHOPPING}\n[[expect]]\nid = 'few'\nfinally = 'loads.it.wrong_bodies <= {most}'");
        assert_eq!(run("confuses", OPEN, &bounded).0.outcome, outcome);
    }
}

#[test]
fn a_value_from_a_file_stays_one_value_in_a_path_a_form_and_json() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rows.csv");
    std::fs::write(&file, "name;count\r\n\"é/?&=\"\"\\{key}\";2\r\n...;007\r\n").expect("it is written");
    let requests = r#"sequence.request = [
        { name = "json", path = "/a/{{row.name}}", body = '["\"{{row.name}}", {{row.name}}, {{row.count}}, "{{row.count}}"]' },
        { name = "form", path = "/", headers.Content-Type = "application/x-www-form-urlencoded", body = "a={{row.name}}&b" },
    ]"#;
    let (report, seen) =
        run("", "from = 'user1'\nmodel = 'closed'\nmessages = 3", &format!("data = {file:?}\n{requests}"));
    assert_eq!((report.outcome, seen.len(), report.result.escapes), (Outcome::Pass, 6, Vec::new()));

    let name = "é/?&=\"\\{key}";
    let encoded = "%C3%A9%2F%3F%26%3D%22%5C%7Bkey%7D";
    let body = |index: usize| serde_json::from_str::<Value>(&seen[index].1).expect("JSON");
    assert_eq!((&seen[0].0, body(0)), (&format!("/a/{encoded}"), json!([format!("\"{name}"), name, 2, "2"])));
    assert_eq!(seen[1].1, format!("a={encoded}&b"));
    assert_eq!((&*seen[2].0, body(2)), ("/a/...", json!(["\"...", "...", "007", "007"])));
    assert_eq!(seen[4], seen[0], "the rows begin again");
}

#[test]
fn a_number_of_a_body_or_a_row_is_sent_on_with_its_digits() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rows.jsonl");
    std::fs::write(&file, NUMBERS).expect("it is written");
    let requests = r#"sequence.request = [
        { name = "read", path = "/numbers", check = "body == row && body.price > 2", keep = { all = "body", time = "body.all[0]", long = "body.all[1]", price = "body.price" } },
        { name = "whole", path = "/", body = "{{kept.all}}" },
        { name = "parts", path = "/{{kept.price}}", body = "[{{kept.time}},{{kept.long}}]" },
        { name = "row", path = "/", body = '{"all":{{row.all}},"price":{{row.price}}}' },
    ]"#;
    let (report, seen) =
        run("", "from = 'user1'\nmodel = 'closed'\nmessages = 1", &format!("data = {file:?}\n{requests}"));

    assert_eq!(report.outcome, Outcome::Pass, "{:?}", report.findings);
    assert_eq!([&seen[1].1, &seen[3].1], [NUMBERS; 2]);
    assert_eq!((&*seen[2].0, &*seen[2].1), ("/2.50", "[1767225624.4444265,1.000000000000000001]"));
}

#[test]
fn a_missing_file_or_variable_is_never_tolerated() {
    for http in ["path = '/'\nusers = 'no-such.csv'", "path = '/{{env.NO_SUCH_VARIABLE}}'"] {
        let (report, seen) = run("", OPEN, http);
        assert_eq!((report.outcome, seen.len()), (Outcome::Invalid, 0), "{http}");
    }
}

#[test]
fn only_a_crash_that_names_the_sending_node_ends_the_load() {
    let crash = |target| {
        let strike = format!("{{ at = '1s', crash = '{target}', hold = '100ms' }}");
        run("", OPEN, &format!("{SHOPPING}\n[[nemesis]]\nstrikes = [{strike}]")).0
    };
    for target in ["all", "majority"] {
        let report = crash(target);
        assert!(figures(&report).errors > 0 && figures(&report).requests == 200, "{target}");
    }

    let report = crash("user1");
    assert_eq!(report.outcome, Outcome::Invalid);
    assert!(format!("{:?}", report.findings).contains("`user1`"), "{:?}", report.findings);
}

#[test]
fn a_check_that_has_tested_nothing_makes_the_run_invalid() {
    let play = |check: &str| {
        run("", &OPEN.replace("user1", "user"), &format!("path = '/login'\ncheck = \"{check}\"")).0
    };
    for (check, why) in [
        ("number >= 0", "it reads nothing of the response"),
        ("body.token == '' || true", "holds for any response"),
        ("!has(body.items) || body.items.size() > 0", "`body.items.size() > 0` was never evaluated"),
        ("[body.token].filter(it, it == '').all(it, it == 'a')", "was empty"),
    ] {
        let report = play(check);
        assert_eq!(report.outcome, Outcome::Invalid, "{check}");
        assert!(
            matches!(&report.findings[..], [only] if only.message.contains(why)),
            "{check}: {:?}",
            report.findings
        );
    }
    assert_eq!(play("!has(body.token) || body.token.size() > 0").outcome, Outcome::Pass);
}

#[test]
fn a_user_logs_in_through_a_form_and_pages_through_a_list() {
    let (report, seen) = run("", ONCE, BROWSING);

    assert_eq!(
        (report.outcome, of_request(&report, "list.replies")),
        (Outcome::Pass, 3.0),
        "{:?}",
        report.findings
    );
    let paths = Vec::from_iter(seen.iter().map(|(path, _)| path));
    assert_eq!(paths, ["/form", "/enter", "/list/first", "/list/first?page[n]=2", "/list/last"]);
    assert_eq!(seen[1].1, r#""7""#, "a text stays a text");
}

#[test]
fn a_list_that_was_not_read_to_its_end_is_lost_wrong_or_no_evidence() {
    let in_segment = BROWSING.replace(
        r#"{ name = "list", path = "{{kept.home}}", next = "body.next" }"#,
        r#"[{ name = "a", path = "/list/last", keep.id = "body.id" }, { name = "b", path = "/list/{{kept.id}}" }]"#,
    );
    for (flaw, http, requests, why) in [
        ("leads away", BROWSING, 3, "its link leads to another server"),
        ("circles", BROWSING, 1_002, "more than 1000 pages"),
        ("apologises", BROWSING, 5, "`body.next` has no value"),
        ("", &BROWSING.replace("body.next", "body.nxet"), 3, "has found no link in any response"),
        ("", &in_segment, 3, "`id` is empty"),
        ("", &in_segment.replace("{{kept.id}}", "{{kept.id}}{{kept.id}}#x"), 3, "`id` is empty"),
        ("", "path = '/cursor?after=a%2Bb%26'\nnext = \"'?after=' + body.cursor\"", 1, "has no value"),
    ] {
        let (report, seen) = run(flaw, ONCE, http);
        let said = format!("{:?} {:?}", report.findings, report.notes);
        // The file tolerates a load without figures.
        let has_no_pass = report.outcome != Outcome::Pass || report.figures.is_empty();
        assert!(has_no_pass && said.contains(why), "{why}: {said}");
        assert_eq!(seen.len(), requests, "{why}");
    }
}

#[test]
fn a_table_gives_whole_paths_and_whole_bodies() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rows.csv");
    std::fs::write(&file, "Путь,Body\n/a b/c?d=%2F,\"{\"\"n\"\": 1}\"\n").expect("it is written");

    let (report, seen) =
        run("", ONCE, &format!("data = {file:?}\npath = '{{{{row.путь}}}}'\nbody = '{{{{row.body}}}}'"));
    assert_eq!(report.outcome, Outcome::Pass, "{:?}", report.findings);
    assert_eq!(seen, [("/a%20b/c?d=%2F".to_owned(), r#"{"n": 1}"#.to_owned())]);
}

#[test]
fn a_cursor_is_encoded_and_a_computed_list_is_kept() {
    let requests = r#"sequence.request = [
        { name = "a", path = "/cursor", next = "'?after=' + encode(body.cursor)", keep.all = "[{'n': [1].map(it, it + 1)}]" },
        { name = "b", path = "/", body = "{{kept.all}}" },
    ]"#;
    let (report, seen) = run("", ONCE, requests);

    assert_eq!(report.outcome, Outcome::Pass, "{:?}", report.findings);
    assert_eq!((seen.len(), &*seen[2].0, &*seen[3].1), (4, "/cursor?after=17", r#"[{"n":[2]}]"#));
}
