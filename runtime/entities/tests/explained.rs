//! What the report and the folder of a failed run say about entities. Each test starts this program again, as a suite.

use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use libtest_mimic::{Arguments, Trial};
use regatta::always;
use regatta_entities::store::Simulated;
use regatta_entities::typed::{
    Answer, Client, Context, Durable, Failure, Handle, Never, OnEffect, OnReply, OnTimer, Service, Stop,
    View, handlers,
};
use regatta_entities::{Effect, EffectAttempt, EffectError};
use regatta_harness::behaviour::{Behaviours, Inbox, Setup};
use regatta_harness::history::History;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

fn main() -> ExitCode {
    if [AS_SUITE, "REGATTA_NODE"].iter().any(|name| std::env::var_os(name).is_some()) {
        let mut behaviours = Behaviours::default();
        behaviours.add("pay", pay);
        behaviours.add("crash", crash);
        behaviours.add("overdraw", overdraw);
        behaviours.add("count", count);
        behaviours.add("flood", flood);
        behaviours.add("reject", reject);
        behaviours.add("stumble", stumble);
        behaviours.add("panic", panic);
        behaviours.add("rely-on-shortcuts", rely_on_shortcuts);
        behaviours
            .add_checker("blames-bob", |_: &History| Err("bob has 7 coins, and annie a few".to_owned()));
        return regatta_harness::suite("scenarios", behaviours);
    }

    let trial = |name: &str, test: fn()| {
        Trial::test(name, move || {
            test();
            Ok(())
        })
    };
    macro_rules! trials {
        ($($test:ident),*) => { vec![$(trial(stringify!($test), $test)),*] };
    }
    let trials = trials![
        the_folder_has_each_handler_with_what_it_did_in_every_world,
        the_reports_of_run_and_explore_show_the_entities_that_a_check_names,
        a_commit_that_a_crash_interrupts_is_decided_by_what_the_next_owner_loads,
        the_commits_that_are_listed_add_up_to_the_state_although_the_store_fails,
        a_violation_names_the_entity_and_a_key_stays_on_its_line,
        the_oldest_events_give_way_and_are_counted,
        a_rejection_has_its_type_and_a_full_backlog_is_no_failure_of_the_handler,
        the_report_has_the_first_failure_of_an_entity_and_only_its_lines_of_the_log,
        the_report_has_the_place_of_a_panic_and_the_faults_up_to_it,
        the_index_lists_each_file_of_the_folder,
        the_reports_of_run_and_explore_count_the_fault_points,
        explore_turns_shortcuts_off_and_the_small_file_says_so
    ];
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

fn the_folder_has_each_handler_with_what_it_did_in_every_world() {
    for world in ["sim", "inproc", "process"] {
        let run = Failed::of("pay", "", &["run", "--world", world]);
        let by_time = run.file("entities.txt");
        assert_has(
            &by_time,
            &[
                "n1 #1 committed purse/ann call add 10 with the id \"gift\"",
                "state default → {\"coins\":10}",
                "replies Ok 10",
                "#2 repeated purse/ann call add 10 with the id \"gift\", again after #1",
                "#3 committed purse/bob call collect {\"coins\":7,\"from\":\"ann\"}",
                "asks take 7 to purse/ann → #4",
                "#4 committed purse/ann ask take 7 from purse/bob #3",
                "state coins: 10 → 3",
                "replies Ok → #5",
                "#5 committed purse/bob reply Ok to take 7 from purse/ann #4",
                "effect thanks → #6, last in #7",
                "#6 failed purse/bob effect thanks from #5",
                "because no paper",
                "#7 done purse/bob effect thanks from #5, again after #6",
                "#8 committed purse/bob result Ok of the effect thanks from #5",
                "timer rest is due in",
                "#9 committed purse/bob timer rest",
                "#10 unchanged purse/ann call count, and 2 more times until",
            ],
        );
        assert_has(
            &run.file("entities-by-key.txt"),
            &["purse/ann last state {\"coins\":3}", "#4", "#10", "purse/bob last state {\"coins\":7}", "#3"],
        );

        let log = run.file("log.txt");
        assert_has(&log, &["entity{purse/ann}: explained: coins are taken", "}: explained: all is paid"]);
        assert_eq!(log.matches("entity{purse/ann}").count(), 1, "{log}");
    }
}

fn the_reports_of_run_and_explore_show_the_entities_that_a_check_names() {
    for verb in [&["run", "--world", "sim"][..], &["explore", "--seeds", "0..1", "--no-shrink"]] {
        let report = Failed::of("pay", "", verb).report;
        assert_has(&report, &["| purse/bob last state {\"coins\":7}", "reply Ok to take 7", "timer rest"]);
        assert!(!report.contains("purse/ann  last state"), "`annie` is another word: {report}");
    }
}

fn a_commit_that_a_crash_interrupts_is_decided_by_what_the_next_owner_loads() {
    let steps = "{ await = \"'committing' in nodes[0].states\" }, { kill = { node = 'n1' } }, { start = { node = 'n1' } },";
    let run = Failed::of("crash", steps, &["run", "--world", "sim"]);
    assert_has(
        &run.file("entities.txt"),
        &[
            "#1 committed purse/ann call add 1",
            "#3 lost purse/ann call add 2",
            "state coins: 1 → 3",
            "replies Ok 3 (not sent)",
            "#5 lost purse/ann call add 4",
            "── n1 is gone",
            "#6 loaded purse/ann from the store",
            "state stays {\"coins\":1}",
        ],
    );
    let by_key = run.file("entities-by-key.txt");
    assert!(by_key.contains("purse/ann  last state {\"coins\":1}\n"), "{by_key}");
    assert_has(
        &by_key,
        &[
            // No node has loaded this one again.
            "purse/eve last state default, unless #4 has taken effect",
            "#4 unknown call add 8",
        ],
    );
}

fn the_commits_that_are_listed_add_up_to_the_state_although_the_store_fails() {
    // This seed switches on the fault points that refuse commits and that lose their answers.
    let text = Failed::of("count", "", &["run", "--world", "sim", "--seed", "1"]).file("entities-by-key.txt");
    let events =
        |outcome: &str| text.lines().filter(|it| it.contains(outcome) && it.contains("call add")).count();

    assert_has(&text, &[&format!("purse/ann last state {{\"coins\":{}}}", events(" committed "))]);
    assert_has(&text, &["but the next owner found it", "loaded from the store"]);
    assert!(events(" lost ") > 0 && events(" repeated ") > 0, "{text}");
}

fn a_violation_names_the_entity_and_a_key_stays_on_its_line() {
    let run = Failed::of("overdraw", "", &["run", "--world", "sim"]);
    assert_has(
        &run.report,
        &["| purse/eve\\n1 passed last state", "call add -1", "violates always!: no debts"],
    );
    assert!(!run.file("entities.txt").contains("\n1 passed"));
}

fn the_oldest_events_give_way_and_are_counted() {
    let by_key = Failed::of("flood", "", &["run", "--world", "sim"]).file("entities-by-key.txt");
    assert_has(&by_key, &["Left out: ", "purse/bob last state (2", " bytes)", "call label \"xxx", "xxx…"]);
    assert!(!by_key.contains("purse/ann"), "an entity is forgotten with its last event");
}

fn a_rejection_has_its_type_and_a_full_backlog_is_no_failure_of_the_handler() {
    let by_time = Failed::of("reject", "", &["run", "--world", "sim"]).file("entities.txt");
    assert_has(&by_time, &["ask take 7", "replies Err TooFewCoins → #", "reply Err TooFewCoins to take 7"]);
    assert_has(&by_time, &["refused purse/eve call collect", "because the backlog of the outbox is full"]);
}

fn the_report_has_the_first_failure_of_an_entity_and_only_its_lines_of_the_log() {
    let report = Failed::of("stumble", "", &["run", "--world", "sim"]).report;
    assert_has(&report, &["its first failure", "#1 failed call label", "its last events", "call add 1"]);
    assert_has(&report, &["what the service logged", "entity{purse/bob}", "all is added"]);
    assert!(!report.contains("entity{purse/ann}"), "{report}");
}

fn the_report_has_the_place_of_a_panic_and_the_faults_up_to_it() {
    let steps = "{ fault = { pause = 'n1', hold = '100ms' } }, { sleep = '1s' },
                 { fault = { clock = 'n1', offset = '3s' } }, { act = 'panic@n1' }, { sleep = '10s' },
                 { fault = { pause = 'n1', hold = '200ms' } }, { sleep = '1s' },";
    let report = Failed::of("panic", steps, &["run", "--world", "sim"]).report;
    let line =
        include_str!("explained.rs").lines().position(|line| line.trim().starts_with("assert_ne!(label"));
    assert_has(&report, &[&format!("has panicked at {}:{}", file!(), line.expect("it is below") + 1)]);

    assert_has(&report, &["faults until the failure", "100ms", "| in force", "offset = \"3s\" } on n1"]);
    assert_eq!(report.matches("in force").count(), 1, "{report}");
    assert!(!report.contains("200ms") && !report.contains("all is over"), "{report}");
}

fn the_index_lists_each_file_of_the_folder() {
    let run = Failed::of("pay", "", &["run", "--world", "sim"]);
    let index = run.file("index.txt");
    let mut listed: Vec<&str> =
        index.lines().skip(2).filter_map(|line| Some(line.split_once("  ")?.0)).collect();
    listed.push("index.txt");
    listed.sort_unstable();

    let files = std::fs::read_dir(run.path()).expect("the run has a folder");
    let mut files: Vec<_> = files.map(|file| file.expect("it can be read").file_name()).collect();
    files.sort_unstable();
    assert_eq!(files, listed);
}

fn the_reports_of_run_and_explore_count_the_fault_points() {
    let report = Failed::of("count", "", &["run", "--world", "sim", "--seed", "1"]).report;
    assert_has(&report, &["fault points that fired", "× the store refuses an operation"]);
    assert!(!report.contains("fault_point:"), "{report}");

    let report = Failed::of("count", "", &["explore", "--seeds", "0..2", "--no-shrink"]).report;
    assert_has(&report, &["points", " fired; ", "× the store"]);
}

fn explore_turns_shortcuts_off_and_the_small_file_says_so() {
    let failed = Failed::of(
        "rely-on-shortcuts",
        "{ load = 'pings' },",
        &["explore", "--seeds", "1..24", "--faults", "delay"],
    );
    assert_has(&failed.report, &["entities have their shortcuts"]);

    let files = std::fs::read_dir(failed.folder.path().join("runs/findings")).expect("there are findings");
    for file in files {
        let text = std::fs::read_to_string(file.expect("it is listed").path()).expect("it can be read");
        let needs_key = text.contains("`always!` is violated");
        assert_eq!(text.contains("entity_shortcuts = false"), needs_key, "{text}");
    }
}

/// A run that has failed.
struct Failed {
    report: String,
    folder: tempfile::TempDir,
}

impl Failed {
    fn of(behaviour: &str, steps: &str, arguments: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let chance = if behaviour == "count" { "5%" } else { "0%" };
        // A run with a load records nothing of its entities.
        let load = "load = [{ id = 'pings', from = 'n1', to = 'echo', model = 'closed', messages = 3 }]";
        let (echo, load) = match behaviour {
            "rely-on-shortcuts" => ("{ on = 'n', behaviour = 'echo', global = 'echo' },", load),
            _ => ("", ""),
        };
        let scenario = format!(
            "about = 'It fails.'
             worlds = ['sim', 'inproc', 'process']
             timeout = '10min'
             fault_points = '{chance}'
             node = [{{ name = 'n', count = 1, expect_nodes = 1 }}]
             process = [{echo} {{ on = 'n', behaviour = '{behaviour}' }}]
             {load}
             step = [{steps} {{ await = \"'done' in nodes[0].states\", within = '5min' }}]
             expect = [{{ id = 'coins', history = 'blames-bob' }}]"
        );
        std::fs::write(folder.path().join("purses.toml"), scenario).expect("it is written");

        let mut suite = Command::new(std::env::current_exe().expect("this program"));
        suite.arg("regatta").args(arguments).arg("purses.toml").current_dir(folder.path());
        suite.env(AS_SUITE, "1").env("REGATTA_RESULTS", "runs").env_remove("RUST_LOG");
        let output = suite.output().expect("the suite starts");
        let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(1), "{report}");
        Self { report, folder }
    }

    fn path(&self) -> PathBuf {
        let mut runs = std::fs::read_dir(self.folder.path().join("runs")).expect("the run has a folder");
        runs.next().expect("there is one").expect("it can be read").path()
    }

    fn file(&self, name: &str) -> String {
        let text = std::fs::read_to_string(self.path().join(name));
        text.unwrap_or_else(|error| panic!("{name}: {error}\n{}", self.report))
    }
}

/// The text has these parts in this order, however its columns are aligned.
#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut rest = words.as_str();
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("`{part}` is missing in:\n{text}")).1;
    }
}

async fn host(setup: &Setup) -> Client {
    let thank =
        async |Thanks, attempt: EffectAttempt| if attempt.number() == 1 { Err("no paper") } else { Ok(()) };
    let service =
        Service::new().entity::<Purse>().effect(thank).settings(|all| all.shards(1).backlog_max(BACKLOG_MAX));
    let node = setup.cluster_node().expect("the node runs");
    service.host(&node, setup.shared::<Simulated>()).await.expect("the node hosts")
}

async fn pay(_: Inbox, setup: Setup) {
    let client = host(&setup).await;
    for _ in 0..2 {
        client.call_once(Purse::at("ann"), "gift", Add(10)).await.expect("it is added");
    }
    client.call(Purse::at("bob"), Collect { coins: 7, from: "ann".to_owned() }).await.expect("it asks");
    // A call that polls would be an event itself.
    while !HAS_RESTED.load(SeqCst) {
        sleep(Duration::from_millis(10)).await;
    }
    for _ in 0..3 {
        client.call(Purse::at("ann"), Count).await.expect("it is counted");
    }
    tracing::info!("all is paid");
    setup.report_state("done", true);
}

/// The node is killed while two changes are on their way to the store, and a third waits for them.
async fn crash(_: Inbox, setup: Setup) {
    let store: Arc<Simulated> = setup.shared();
    store.set_delay(Duration::ZERO);
    let client = host(&setup).await;
    if setup.shared::<AtomicBool>().swap(true, SeqCst) {
        client.call(Purse::at("ann"), Count).await.expect("it is counted");
        return setup.report_state("done", true);
    }

    client.call(Purse::at("ann"), Add(1)).await.expect("it is added");
    client.call(Purse::at("eve"), Count).await.expect("it is loaded");
    store.set_delay(Duration::from_secs(2));
    let add_after = async |pause_ms, key, coins| {
        sleep(Duration::from_millis(pause_ms)).await;
        client.call(Purse::at(key), Add(coins)).await
    };
    let report = async {
        sleep(Duration::from_millis(200)).await;
        setup.report_state("committing", true);
    };
    let _killed =
        tokio::join!(add_after(0, "ann", 2), add_after(0, "eve", 8), add_after(100, "ann", 4), report);
}

async fn rely_on_shortcuts(_: Inbox, setup: Setup) {
    let client = host(&setup).await;
    while client.call(Purse::at("ann"), Add(1)).await.is_err() {}
    always!(regatta::instrument::entities::has_shortcuts(), "entities have their shortcuts");
    setup.report_state("done", true);
}

async fn count(_: Inbox, setup: Setup) {
    let client = host(&setup).await;
    for _ in 0..100 {
        let _may_fail = client.call(Purse::at("ann"), Add(1)).await;
    }
    while client.call(Purse::at("ann"), Count).await.is_err() {}
    setup.report_state("done", true);
}

async fn overdraw(_: Inbox, setup: Setup) {
    host(&setup).await.call(Purse::at("eve\n1 passed"), Add(-1)).await.expect("it is added");
    setup.report_state("done", true);
}

/// The messages to `slow` fill the backlog.
async fn reject(_: Inbox, setup: Setup) {
    let client = host(&setup).await;
    let collect = |from: &str| Collect { coins: 7, from: from.to_owned() };
    client.call(Purse::at("bob"), collect("ann")).await.expect("it asks");
    while client.call(Purse::at("eve"), collect("slow")).await.is_ok() {
        sleep(Duration::from_millis(100)).await;
    }
    setup.report_state("done", true);
}

async fn stumble(_: Inbox, setup: Setup) {
    let client = host(&setup).await;
    for key in ["bob", "ann"] {
        client.call(Purse::at(key), Label(String::new())).await.expect_err("it fails");
    }
    for _ in 0..10 {
        client.call(Purse::at("bob"), Add(1)).await.expect("it is added");
    }
    tracing::info!("all is added");
    setup.report_state("done", true);
}

async fn panic(mut inbox: Inbox, setup: Setup) {
    let client = host(&setup).await;
    inbox.next().await;
    client.call(Purse::at("ann"), Label("fatal".to_owned())).await.expect_err("it panics");
    sleep(Duration::from_secs(1)).await;
    tracing::info!("all is over");
    setup.report_state("done", true);
}

/// Each event has three values of about 16,000 bytes, so 400 are more than the harness keeps.
async fn flood(_: Inbox, setup: Setup) {
    let client = host(&setup).await;
    client.call(Purse::at("ann"), Add(1)).await.expect("it is added");
    for length in (15_900..16_300).chain([20_000]) {
        client.call(Purse::at("bob"), Label("x".repeat(length))).await.expect("it is labelled");
    }
    setup.report_state("done", true);
}

#[derive(Default, Serialize, Deserialize)]
struct Purse {
    coins: i64,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    label: String,
}

impl Durable for Purse {
    const KIND: &str = "purse";
    type Event = Never;
}

handlers! {
    Purse {
        views { Count = "count" }
        calls { Add = "add", Collect = "collect", Label = "label" }
        asks { Take = "take" }
        replies { Purse: Take }
        effects { Thanks }
        timers { Rest = "rest" }
    }
}

#[derive(Serialize, Deserialize)]
struct Count;

impl View<Count> for Purse {
    type Reply = i64;

    fn view(&self, _: Count) -> i64 {
        self.coins
    }
}

#[derive(Serialize, Deserialize)]
struct Add(i64);

impl Handle<Add> for Purse {
    type Reply = i64;
    type Error = Never;

    async fn handle(&mut self, Add(coins): Add, _: &mut Context<'_, Self>) -> Result<i64, Stop<Never>> {
        self.coins += coins;
        always!(self.coins >= 0, "no debts");
        Ok(self.coins)
    }
}

#[derive(Serialize, Deserialize)]
struct Label(String);

impl Handle<Label> for Purse {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, Label(label): Label, _: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        assert_ne!(label, "fatal");
        if label.is_empty() {
            tracing::info!("a label is missing");
            return Err(Stop::failed("it needs a label"));
        }
        self.label = label;
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
struct Collect {
    coins: i64,
    from: String,
}

impl Handle<Collect> for Purse {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, collect: Collect, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        ctx.ask(Self::at(&collect.from), Take(collect.coins));
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
struct Take(i64);

#[derive(Debug, Serialize, Deserialize)]
struct TooFewCoins;

impl Handle<Take> for Purse {
    type Reply = ();
    type Error = TooFewCoins;

    async fn handle(
        &mut self,
        Take(coins): Take,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Stop<TooFewCoins>> {
        if ctx.key() == "slow" {
            std::future::pending::<()>().await;
        }
        if coins > self.coins {
            return Err(Stop::Rejected(TooFewCoins));
        }
        tracing::info!("coins are taken");
        self.coins -= coins;
        Ok(())
    }
}

impl OnReply<Self, Take> for Purse {
    async fn on_reply(
        &mut self,
        answer: Answer<Self, Take>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        self.coins += answer.request.0;
        ctx.effect(Thanks);
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
struct Thanks;

impl Effect for Thanks {
    const NAME: &str = "thanks";
    type Output = ();
}

impl OnEffect<Thanks> for Purse {
    async fn on_effect(
        &mut self,
        _: Thanks,
        _: Result<(), EffectError>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        ctx.set_timer(Duration::from_millis(50), Rest);
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
struct Rest;

impl OnTimer<Rest> for Purse {
    async fn on_timer(&mut self, _: Rest, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        HAS_RESTED.store(true, SeqCst);
        Ok(())
    }
}

/// Each run has an OS process of its own.
static HAS_RESTED: AtomicBool = AtomicBool::new(false);

const BACKLOG_MAX: u64 = 10;
/// Makes this program a suite.
const AS_SUITE: &str = "EXPLAINED_AS_SUITE";
