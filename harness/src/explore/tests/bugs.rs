//! One bug is one finding, `shrink` keeps that bug, and a known bug hides no other.

use std::hint::black_box;

use regatta_node::behaviour::Setup;
use tokio::time::sleep;

use super::*;

/// Meets the bugs that its argument lists, each in a task of its own. Those in `last` are in the entry function.
async fn service(setup: Setup) -> Result<(), String> {
    let seed = setup.number("seed", 0);
    let last = setup.text("last").unwrap_or_default().to_owned();
    for bug in setup.text("tasks").unwrap_or_default().split_whitespace().map(str::to_owned) {
        let _panicked = tokio::spawn(async move { meet(&bug, seed) }).await;
        sleep(Duration::from_millis(10)).await;
    }
    meet(&last, seed)
}

fn meet(bug: &str, seed: u64) -> Result<(), String> {
    let checksum = (seed + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    match bug {
        "" => {}
        "index" => black_box(None::<()>).expect("it is there"),
        "cache" => black_box(None::<()>).expect("it is there"),
        "checksum" => panic!("bad checksum {checksum:x} of {}", ["plum", "pear"][seed as usize % 2]),
        "locked" | "missing" => black_box(Err::<(), _>(bug)).expect("it opens"),
        "echo" => {
            return Err("channel closed".to_owned());
        }
        "assertion" => regatta::always!(black_box(false), "the books balance"),
        error => return Err(format!("{error} in {checksum:x}")),
    }
    Ok(())
}

fn bench() -> Bench {
    let mut behaviours = Behaviours::default();
    behaviours.add_service("service", service);
    Bench::new(behaviours)
}

/// Explores one seed for each table of arguments, with these lines at the top of the file.
fn explore(bench: &Bench, runs: &'static [&str], top: &str, checks: &'static str) -> Exploration {
    let top = top.to_owned();
    let write = move |seed| {
        format!(
            "{top}\nabout = 'x'\nworlds = ['sim']\nnode = [{{ name = 'n', cluster = false }}]
            process = [{{ on = 'n', behaviour = 'service', args = {{ seed = {seed}, {} }} }}]
            step = [{{ sleep = '100ms' }}]
            expect = [{{ id = 'calm', history = 'no-panic' }}, {checks}]",
            runs[seed as usize]
        )
    };
    let mut found = bench.explore(Source::generator("g".to_owned(), Arc::new(write)), 0..runs.len() as u64);
    assert!(found.wrong.is_empty(), "{:?}", found.wrong);
    assert!(found.findings.iter().all(|it| it.note.is_none()), "{:#?}", found.findings);
    found.findings.sort_by_key(|it| it.seeds[0]);
    found
}

fn seeds(exploration: &Exploration) -> Vec<&[u64]> {
    exploration.findings.iter().map(|it| &it.seeds[..]).collect()
}

/// The lines of the printed report that set its findings aside.
fn known_lines(exploration: &Exploration) -> Vec<String> {
    printed(exploration).lines().filter(|line| line.trim().starts_with("known.")).map(str::to_owned).collect()
}

#[test]
fn different_bugs_are_different_findings_and_different_data_are_not() {
    let bench = bench();
    let different: [&[&str]; 4] = [
        &["last = 'no header'", "last = 'torn record'"],
        &["tasks = 'index'", "tasks = 'cache'"],
        &["last = 'index'", "last = 'cache'"],
        &["tasks = 'locked'", "tasks = 'missing'"],
    ];
    for runs in different {
        assert_eq!(seeds(&explore(&bench, runs, "", "")), [[0], [1]], "{runs:?}");
    }
    for runs in [&["last = 'no header'"; 2], &["tasks = 'checksum'", "last = 'checksum'"]] {
        assert_eq!(seeds(&explore(&bench, runs, "", "")), [[0, 1]], "{runs:?}");
    }
}

#[test]
fn three_bugs_are_three_findings_until_their_lines_set_them_aside() {
    let bench = bench();
    let runs = &["tasks = 'index'", "last = 'torn record'", "tasks = 'cache'", "last = ''"];
    let lines = known_lines(&explore(&bench, runs, "", ""));
    assert_eq!(lines.len(), 3);

    let third = explore(&bench, runs, &lines[..2].join("\n"), "");
    assert_eq!((known_lines(&third), third.runs.known), (lines[2..].to_vec(), 2));
    assert_eq!(third.exit_code(), Outcome::Fail.code());
    assert!(!printed(&third).contains("end most runs"));

    let none = explore(&bench, runs, &lines.join("\n"), "");
    assert_eq!(none.exit_code(), exit::PASS);
    assert_prints(
        &none,
        &["4 runs, 3 known", "in 1 of 4 runs of g: TODO", "end most runs", "3 known bugs set aside"],
    );

    let fixed = explore(&bench, &["last = ''"], &lines[1], "");
    assert_prints(&fixed, &["not met  error: torn record in #", "remove its line"]);
}

#[test]
fn a_known_bug_hides_no_other_bug_of_the_same_run() {
    let bench = bench();
    let line = known_lines(&explore(&bench, &["tasks = 'index'"], "", "")).concat();
    let runs = &["tasks = 'index cache'", "tasks = 'index', last = 'no header'", "tasks = 'index assertion'"];
    let exploration = explore(&bench, runs, &line, "");
    assert_eq!((seeds(&exploration).concat(), exploration.sources[0].known[0].runs), (vec![0, 1, 2], 3));
    assert_prints(&exploration, &["3 findings", "note: this run has met a known bug"]);

    let unsafe_state = "{ id = 'safe', never = 'nodes[0].running' }";
    let exploration = explore(&bench, &["tasks = 'index'"], &line, unsafe_state);
    assert_eq!(bench.run_finding(&exploration).findings[0].what, "expectation `safe`");
}

#[test]
fn the_consequences_of_a_known_bug_are_counted_and_are_findings_without_it() {
    let bench = bench();
    let line = known_lines(&explore(&bench, &["tasks = 'index'"], "", "")).concat();

    let stuck = "{ id = 'goes-on', finally = '!nodes[0].running' }";
    let exploration = explore(&bench, &["tasks = 'index'", "last = ''"], &line, stuck);
    assert_eq!(seeds(&exploration), [[1]]);
    assert_prints(&exploration, &["its consequence in 1 run: expectation `goes-on`"]);

    let exploration = explore(&bench, &["tasks = 'index', last = 'echo'", "last = 'echo'"], &line, "");
    assert_eq!(seeds(&exploration), [[1]]);
}

#[test]
fn a_run_fails_with_a_known_error_and_reports_a_new_error_first() {
    let bench = bench();
    let read = |reason: &str, second: &str| {
        let text = format!(
            "{TWO_NODES}known.'error: no header in #' = '{reason}'\nstep = [{{ sleep = '100ms' }}]
            process = [
                {{ on = 'n1', behaviour = 'service', label = 'a', args = {{ last = 'no header' }} }},
                {{ on = 'n2', behaviour = 'service', label = 'b', args = {{ tasks = 'late', last = '{second}' }} }},
            ]"
        );
        source::read(Path::new("f.toml"), &text, 0, &bench.options)
    };
    let run =
        |second| run::run(Arc::new(read("upstream", second).expect("valid")), World::Sim, &bench.options);

    let known = run("no header");
    assert!(known.outcome == Outcome::Fail && known.is_known(), "{:?}", known.findings);
    assert!(known.notes.iter().any(|note| note.text.ends_with("(upstream)")), "{:?}", known.notes);
    let both = run("torn record");
    assert!(format!("{:?}", both.new_findings()).contains("torn record"), "{:?}", both.findings);
    assert!(read(" ", "").is_err_and(|mistake| mistake.contains("needs a reason")));
}

#[test]
fn shrinking_does_not_swap_an_error_for_one_that_needs_less() {
    let mut behaviours = Behaviours::default();
    behaviours.add_service("log", async |setup| {
        let is_written = setup.shared::<AtomicBool>();
        if setup.starts_before() > 0 {
            return Err(if is_written.load(Relaxed) { "torn record" } else { "no header" });
        }
        sleep(Duration::from_millis(300)).await;
        is_written.store(true, Relaxed);
        Ok(())
    });
    let bench = Bench::new(behaviours);
    for (first, error) in [("1s", "torn record"), ("1ms", "no header")] {
        let file = format!(
            "process = [{{ on = 'n1', behaviour = 'log' }}]
            step = [{{ sleep = '{first}' }}, {{ restart = {{ node = 'n1' }} }}, {{ sleep = '10ms' }}]"
        );
        let report = bench.run_finding(&bench.explore(generator(move |_| file.clone()), 0..1));
        assert!(format!("{:?}", report.failure()).contains(error), "{:?}", report.findings);
    }
}

#[test]
fn a_checker_that_panics_is_a_finding_with_a_shrunk_file() {
    let mut behaviours = Behaviours::default();
    behaviours.add_rules("careless", |_| panic!("no value for ${{key}}"));
    let file = "step = [{ sleep = '10ms' }]\nexpect = [{ id = 'it', history = 'careless' }]";
    let exploration = Bench::new(behaviours).explore(generator(|_| file.to_owned()), 0..1);
    assert_ne!(exploration.exit_code(), exit::PASS);
    assert_prints(&exploration, &["no value for ${key}", "shrunk to 0 steps", "again with"]);
}

#[test]
fn a_known_error_hides_no_wrong_answer() {
    let mut bench = bench();
    let model = regatta_linear::from_fn((), |(): &mut (), (): &()| 0);
    bench.options.behaviours.add_client(
        "reader",
        model,
        |_| (),
        async |client, ()| Ok(client.setup.number("reads", 0)),
    );
    let source = generator(|seed| {
        format!(
            "known.'error: no header in #' = 'upstream'\nstep = [{{ sleep = '1s' }}]
            expect = [{{ id = 'right', history = 'reader' }}]
            process = [
                {{ on = 'n1', behaviour = 'service', args = {{ last = 'no header' }} }},
                {{ on = 'n2', behaviour = 'reader', args = {{ reads = {seed} }} }},
            ]"
        )
    });

    let exploration = bench.explore(source, 0..2);
    assert_finds(&exploration, "violates `reader`");
    assert_eq!((exploration.runs.known, exploration.sources[0].checks["right"].total), (1, 2));
}

/// A suite whose `web` answers `/` with `right`, and whose audit `books` fails.
fn web_bench() -> Bench {
    let mut bench = bench();
    bench.options.behaviours.add_service("web", async |setup: Setup| {
        let listener = tokio::net::TcpListener::bind(setup.host().port(80)).await?;
        axum::serve(listener, axum::Router::new().route("/", axum::routing::get(async || "right"))).await
    });
    bench.options.behaviours.add_audit("books", async |_| Err("they do not balance".into()));
    bench
}

/// A load on `web`, whose request `b` expects `text` from `path`.
fn web_file(path: &str, text: &str) -> String {
    format!(
        r#"step = [{{ sleep = '10ms' }}, {{ load = 'it' }}]
        [[process]]
        on = 'n1'
        behaviour = 'web'
        [[load]]
        id = 'it'
        from = 'n2'
        model = 'closed'
        messages = 10
        http = {{ to = 'n1', port = 80, sequence = [
            {{ request = {{ name = 'a', path = '/' }} }},
            {{ request = {{ name = 'b', path = '{path}', check = "text == '{text}'" }} }},
        ] }}
        "#
    )
}

#[test]
fn a_wrong_body_neither_hides_an_audit_nor_hides_behind_a_known_error() {
    let bench = web_bench();
    let explore = |file: String| bench.explore(generator(move |_| file.clone()), 0..1);
    let file = web_file("/", "wrong");

    let error = "[[process]]\non = 'n1'\nbehaviour = 'service'\nargs = { last = 'no header' }";
    let behind = explore(format!("known.'error: no header in #' = 'upstream'\n{file}{error}"));
    assert_finds(&behind, "a body is wrong");

    let known = behind.findings[0].set_aside_with.as_ref().expect("a line");
    let audited = explore(format!("{known}\nexpect = [{{ id = 'sum', history = 'books' }}]\n{file}"));
    assert_finds(&audited, "violates `books`");
}

#[test]
fn a_check_of_a_body_that_never_comes_makes_a_run_and_a_search_invalid() {
    let bench = web_bench();
    for (path, code, invalid_runs) in [("/typo", exit::INVALID, 1), ("/", exit::PASS, 0)] {
        let file = format!("tolerate = ['lost-requests']\n{}", web_file(path, "right"));
        let exploration = bench.explore(bench.file(&file, &[FaultFamily::Clock]), 7..9);
        assert_eq!(
            (exploration.exit_code(), exploration.runs.unjudged),
            (code, invalid_runs),
            "{exploration:#?}"
        );
        assert_prints(&exploration, &["body of `b`"]);
    }
}
