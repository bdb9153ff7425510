//! The commands against hosts that answer from a script.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use regatta::attach::{
    Attach, AttachError, EntityAction, EntityReport, EntityView, Entry, EntryPage, Exchange, InspectEntities,
    ListEntries, OperateEntity, ProjectionReport, Query, QueryAnswer, QueryKind, Request, Transport,
    WaitingWork, WorkState, WorkType,
};
use regatta::{Incarnation, NodeId, NodeName};

use crate::command::{Command, Console};
use crate::response::Response;

type Answer = Result<EntityReport, AttachError>;

/// The nodes `a` and `b` host `cart`, and `c` hosts `wallet`.
#[derive(Debug, Clone, Default)]
struct Cluster {
    /// The answers to the requests about entities, in their order.
    script: Arc<Mutex<VecDeque<Answer>>>,
    /// Those requests, each with its node.
    asked: Arc<Mutex<Vec<(String, Query)>>>,
}

impl Cluster {
    /// Runs a command at `a`, which must use all answers.
    async fn run(&self, line: &str, answers: impl IntoIterator<Item = Answer>) -> Response {
        *self.script.lock() = answers.into_iter().collect();
        self.asked.lock().clear();

        let command = Command::parse(line).expect("a command");
        let response = Console::new(Attach::new(self.clone()), "a").run(&command).await;
        assert!(self.script.lock().is_empty(), "`{line}` has left answers: {response}");
        response
    }

    fn nodes_asked(&self) -> Vec<String> {
        self.asked.lock().iter().map(|(node, _)| node.clone()).collect()
    }

    fn requests<R: Request + Default>(&self) -> Vec<R> {
        let asked = self.asked.lock();
        asked.iter().filter(|(_, query)| query.kind() == R::KIND).map(|(_, query)| decode(query)).collect()
    }
}

impl Transport for Cluster {
    fn nodes(&self) -> Vec<NodeId> {
        let node = |(name, raw): (&str, u64)| NodeId {
            name: NodeName::new(name).expect("a name"),
            incarnation: Incarnation::from_raw(raw),
        };
        [("a", 1), ("b", 2), ("c", 3)].map(node).into()
    }

    fn exchange<'a>(&'a self, node: &'a str, query: Query) -> Exchange<'a> {
        let answer = if query.kind() == QueryKind::Entries {
            let group = |(kind, homes)| Entry {
                name: format!("entities/{kind}/stewards"),
                homes,
                ..Entry::default()
            };
            let mut entries = Vec::from([("cart", vec![1, 2]), ("wallet", vec![3])].map(group));
            entries.retain(|entry| entry.name.starts_with(&decode::<ListEntries>(&query).prefix));
            Ok(encode::<ListEntries>(&EntryPage { entries, more: false }))
        } else {
            self.asked.lock().push((node.to_owned(), query));
            let answer = self.script.lock().pop_front().expect("the script has another answer");
            answer.map(|report| encode::<InspectEntities>(&report))
        };
        Box::pin(async { answer })
    }
}

fn decode<R: Request + Default>(query: &Query) -> R {
    R::decode(&query.body[..]).expect("a request")
}

fn encode<R: Request>(reply: &R::Reply) -> QueryAnswer {
    QueryAnswer { body: prost::Message::encode_to_vec(reply), cost_ns: 0 }
}

fn report(fill: impl FnOnce(&mut EntityReport)) -> Answer {
    let mut report = EntityReport::default();
    fill(&mut report);
    Ok(report)
}

fn empty() -> Answer {
    report(|_| {})
}

fn refused(reason: &str) -> Answer {
    Err(AttachError::Refused(reason.to_owned()))
}

fn changed(count: u64) -> Answer {
    report(|report| report.changed = count)
}

/// The last page if `next` is empty.
fn page(items: impl IntoIterator<Item = WaitingWork>, next: &str) -> Answer {
    report(|report| {
        report.waiting = items.into_iter().collect();
        report.next = next.to_owned();
        report.more = !next.is_empty();
    })
}

fn item(key: &str, work: WorkType, state: WorkState) -> WaitingWork {
    let mut item = WaitingWork::default();
    item.key = key.to_owned();
    item.name = "charge".to_owned();
    item.set_work(work);
    item.set_state(state);
    if state == WorkState::Failed {
        item.attempts = 3;
        item.error = Some("declined".to_owned());
    }
    item
}

fn failed(key: &str) -> WaitingWork {
    item(key, WorkType::Effect, WorkState::Failed)
}

/// Compares without the widths of columns.
#[track_caller]
fn assert_shows(response: &Response, part: &str) {
    let text = response.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains(part), "`{part}` is not in:\n{response}");
}

#[test]
fn a_forgotten_word_cannot_widen_a_change() {
    Command::grammar().debug_assert();
    for line in [
        "entity cancel cart/ann",
        "entity cancel cart/ --all",
        "entity cancel cart --effect ''",
        "entity cancel cart --id ''",
        "entity cancel cart --all --timer soon",
        "entity cancel cart --effect charge --timer soon",
        "entity erase cart",
        "entity erase cart/",
        "entity pause cart/ann charge",
    ] {
        assert!(Command::parse(line).is_err(), "{line}");
    }
}

#[test]
fn each_change_has_a_dry_run() {
    let changes = |line: &str| Command::parse(&format!("entity {line}")).expect(line).changes_nodes();
    for line in [
        "retry cart",
        "retry cart --now",
        "cancel cart --effect charge --id 7",
        "erase cart/ann",
        "pause cart charge",
        "resume cart charge",
        "rebuild cart totals",
    ] {
        assert!(changes(line) && !changes(&format!("{line} --dry-run")), "{line}");
    }
    assert!(!changes("waiting cart") && !changes("projections cart"));
}

#[tokio::test]
async fn waiting_work_is_found_behind_empty_pages() {
    let cluster = Cluster::default();
    let pages = [page([], "x"), page([failed("ann"), failed("bob")], "y")];
    let response = cluster.run("entity waiting cart --effect charge --limit 1", pages).await;
    assert_shows(&response, "NEXT TRY ERROR cart/ann effect charge - failed - 3 - declined … and more");

    let request = &cluster.requests::<InspectEntities>()[1];
    let filter = request.filter.as_ref().expect("a filter");
    assert_eq!((&*request.after, filter.work(), &*filter.name), ("x", WorkType::Effect, "charge"));

    assert_shows(&cluster.run("entity waiting cart", [empty()]).await, "nothing waits");
    assert_shows(&cluster.run("entity waiting cart --to cart/bob", []).await, "write cart/KEY");
}

#[tokio::test]
async fn show_names_the_trouble_and_leaves_scheduled_timers_out() {
    let items = [item("ann", WorkType::Timer, WorkState::Scheduled), failed("ann")];
    let response = Cluster::default().run("entity show cart/ann", [empty(), page(items, "")]).await;

    assert_shows(&response, "trouble the effect `charge` has failed 3 times: declined");
    assert_eq!(response.summary["waiting"].as_array().map(Vec::len), Some(1));
}

#[tokio::test]
async fn show_reads_three_pages_at_most() {
    let answers = [empty(), page([], "x"), page([], "y"), page([], "z")];
    let response = Cluster::default().run("entity show cart/ann", answers).await;
    assert_shows(&response, "… and more; see `entity waiting cart/ann`");
}

#[tokio::test]
async fn show_and_delete_work_for_a_kind_without_an_outbox() {
    let cluster = Cluster::default();
    let no_outbox = || refused("`cart` has no outbox in the store");

    let shown = cluster.run("entity show cart/ann", [empty(), no_outbox()]).await;
    assert!(shown.exit_code() == 0 && shown.summary.is_empty(), "{shown}");
    let deleted = cluster.run("entity delete cart/ann", [empty(), empty(), no_outbox()]).await;
    assert!(deleted.exit_code() == 0 && deleted.lines == ["deleted cart/ann"], "{deleted}");
}

#[tokio::test]
async fn delete_warns_with_a_command_that_can_be_pasted() {
    let items = [failed("a b"), item("a b", WorkType::Timer, WorkState::Scheduled)];
    let response =
        Cluster::default().run("entity delete 'cart/a b'", [empty(), empty(), page(items, "")]).await;

    assert_shows(&response, "1 message or effect still waits; cancel with `entity cancel 'cart/a b' --all`");
    assert_eq!(response.exit_code(), 0);
}

#[tokio::test]
async fn retry_for_a_kind_acts_once_on_each_key_with_failed_work() {
    let cluster = Cluster::default();
    let due = item("bob", WorkType::Effect, WorkState::Due);
    let items = [failed("ann"), failed("ann"), due, failed("eve"), failed("zoe")];
    let response =
        cluster.run("entity retry cart --now --limit 2", [page(items, ""), changed(2), changed(1)]).await;

    assert_shows(&response, "retry cart/ann 2 retry cart/eve 1 … and more");
    assert!(
        cluster.requests::<OperateEntity>().iter().all(|request| request.action() == EntityAction::RetryNow)
    );
}

#[tokio::test]
async fn retry_with_only_a_sender_looks_for_parked_messages() {
    let cluster = Cluster::default();
    assert_shows(
        &cluster.run("entity retry cart --from cart/bob", [empty()]).await,
        "no such message is parked",
    );
    assert_eq!(cluster.requests::<InspectEntities>()[0].view(), EntityView::Parked);
}

#[tokio::test]
async fn cancel_tells_whether_anything_matches() {
    let cluster = Cluster::default();
    assert_shows(&cluster.run("entity cancel cart/ann --all", [changed(0)]).await, "nothing matches");

    let dry =
        cluster.run("entity cancel cart/ann --all --dry-run", [page([failed("ann")], ""), changed(0)]).await;
    assert_shows(&dry, "cancel cart/ann - dry run: nothing was changed");
}

#[tokio::test]
async fn a_command_for_a_kind_says_that_sent_messages_need_a_key() {
    let cluster = Cluster::default();
    for (line, skips_sent) in [
        ("entity cancel cart --all", true),
        ("entity cancel cart --all --dry-run", true),
        ("entity cancel cart --id 7", true),
        ("entity retry cart --now", true),
        ("entity waiting cart", true),
        ("entity cancel cart/ann --all", false),
        ("entity cancel cart --effect charge", false),
        ("entity waiting cart --only messages", false),
    ] {
        let response = cluster.run(line, [empty()]).await;
        assert_eq!(response.to_string().contains("write cart/KEY"), skips_sent, "{line}: {response}");
        assert_eq!(response.summary.contains_key("skips_sent"), skips_sent, "{line}");
        assert_eq!(response.exit_code(), 0, "{line}");
    }
}

#[tokio::test]
async fn a_long_erasure_is_awaited_with_the_same_request() {
    let cluster = Cluster::default();
    let mut projection = ProjectionReport::default();
    projection.name = "totals".to_owned();
    projection.trouble = Some("it is rebuilt".to_owned());
    let done = report(|report| {
        report.changed = 4;
        report.projections.push(projection);
    });
    let response = cluster.run("entity erase cart/ann", [report(|report| report.more = true), done]).await;

    assert_shows(&response, "erased cart/ann 4 waiting items went with it");
    assert_shows(&response, "may still have the key: it is rebuilt; see `entity projections cart`");
    let requests = cluster.requests::<OperateEntity>();
    assert!(requests[0].id != 0 && requests[0] == requests[1]);
}

#[tokio::test]
async fn a_rebuild_goes_to_the_next_host_only_after_a_refusal() {
    let cluster = Cluster::default();
    let response = cluster.run("entity rebuild cart totals", [refused("no such projection"), empty()]).await;
    assert_shows(&response, "requested a rebuild");
    assert_eq!(cluster.nodes_asked(), ["a", "b"]);

    let response = cluster.run("entity rebuild cart totals", [Err(AttachError::Timeout)]).await;
    assert_shows(&response, "may have happened");
}

#[tokio::test]
async fn a_kind_without_a_host_is_looked_for_in_each_store() {
    let cluster = Cluster::default();
    let lacks = || refused("`order` has no outbox in the store");

    let response = cluster.run("entity waiting order/7", [lacks(), page([failed("7")], "")]).await;
    assert_shows(&response, "order/7 effect");
    // `b` has the store of `a`.
    assert_eq!(cluster.nodes_asked(), ["a", "c"]);
    assert_eq!(cluster.requests::<InspectEntities>()[1].through, "wallet");

    assert_shows(&cluster.run("entity erase order/7", [lacks(), lacks()]).await, "no store of another kind");
    assert_shows(&cluster.run("entity list order", []).await, "hosts the entities `order`");
}
