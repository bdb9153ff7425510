//! Readiness, and the orderly ways out of a cluster.

use std::sync::Arc;
use std::time::Duration;

use regatta::attach::{Action, GetHealth, Operate};
use regatta::cluster::{ClusterNodeBuilder, NotReady, Quorum};
use regatta::server::ServerOptions;
use regatta::{
    CallError, ClusterNode, Context, ExitReason, Identity, Limits, Next, ProcessHandle, ReplyTo, Runtime,
    SendError, Server, ServerRef,
};
use tokio::sync::{Semaphore, watch};

use super::world::{anywhere, connect, pair, park, run, shared};

const LONG: Duration = Duration::from_secs(120);

fn builder(name: &str, identity: &Identity) -> ClusterNodeBuilder {
    let limits = Limits { lease: Duration::from_secs(1), ..Limits::default() };
    ClusterNode::builder(name, Runtime::new(), identity).limits(limits)
}

fn one_of_three(name: &str, identity: &Identity) -> ClusterNode {
    builder(name, identity).expect_nodes(3).bind(anywhere()).expect("the node starts")
}

async fn three() -> [ClusterNode; 3] {
    let identity = shared();
    let nodes = ["a", "b", "c"].map(|name| one_of_three(name, &identity));
    connect(&nodes[1], &nodes[0]).await;
    connect(&nodes[2], &nodes[0]).await;
    for node in &nodes {
        assert!(node.ready().await.is_ready());
    }
    nodes
}

/// What the servers have done, and a gate that their slow steps wait at.
#[derive(Clone)]
struct Diary {
    lines: Arc<watch::Sender<Vec<String>>>,
    gate: Arc<Semaphore>,
}

impl Diary {
    fn new() -> Self {
        Self { lines: Arc::default(), gate: Arc::new(Semaphore::new(0)) }
    }

    fn write(&self, line: String) {
        self.lines.send_modify(|lines| lines.push(line));
    }

    async fn has(&self, count: usize) -> Vec<String> {
        let mut lines = self.lines.subscribe();
        lines.wait_for(|lines| lines.len() >= count).await.expect("the diary is there").clone()
    }

    async fn wait(&self) {
        self.gate.acquire().await.expect("the gate stays").forget();
    }
}

/// Does not trap exits. A call with `true` is answered late, by another task.
struct Billing {
    node: String,
    diary: Diary,
}

impl Server for Billing {
    type Args = (String, Diary);
    type Call = bool;
    type Reply = String;
    type Cast = ();

    async fn init((node, diary): Self::Args, _: &mut Context) -> Result<Self, ExitReason> {
        diary.write(format!("init on {node}"));
        Ok(Self { node, diary })
    }

    async fn call(&mut self, is_slow: bool, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        let node = self.node.clone();
        let diary = self.diary.clone();
        tokio::spawn(async move {
            if is_slow {
                diary.write(format!("slow call on {node}"));
                diary.wait().await;
            }
            caller.reply(node);
        });
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, _: &mut Context) {
        self.diary.write(format!("saving on {}", self.node));
        self.diary.wait().await;
        self.diary.write(format!("saved on {}", self.node));
    }
}

fn stand(node: &ClusterNode, diary: &Diary) -> ProcessHandle {
    let args = (node.name().to_owned(), diary.clone());
    node.run_unique_server::<Billing>("billing", Quorum::default(), move |_| args.clone())
        .expect("it is a name")
}

/// The server runs on `a`, and `b` is a candidate. `way_out` makes `a` give it up.
fn is_handed_over(way_out: impl AsyncFnOnce(&ClusterNode, ProcessHandle)) {
    run(async {
        let [a, b, c] = three().await;
        let diary = Diary::new();
        let candidate = stand(&a, &diary);
        diary.has(1).await;
        c.settled(|c| c.whereis_global("billing").is_some()).await;
        stand(&b, &diary);
        let billing = ServerRef::<Billing>::global("billing").expect("it is a name");

        let during_terminate = async {
            diary.has(2).await;
            for caller in [&a, &c] {
                let refused = caller.runtime().call(&billing, false).await;
                assert_eq!(refused, Err(CallError::NotDelivered(SendError::NoProc)), "it is safe to retry");
            }
            diary.gate.add_permits(1);
        };
        tokio::join!(way_out(&a, candidate), during_terminate);

        assert_eq!(diary.has(4).await, ["init on a", "saving on a", "saved on a", "init on b"]);
        c.settled(|c| c.whereis_global("billing").as_deref() == Some("b")).await;
        assert_eq!(c.runtime().call(&billing, false).await.as_deref(), Ok("b"));
        assert_eq!(a.stats().leases_lost, 0);
    });
}

#[test]
fn a_unique_server_finishes_terminate_before_another_starts_when_its_node_leaves() {
    is_handed_over(async |a, _| assert!(a.leave(LONG).await.is_complete()));
}

#[test]
fn a_unique_server_finishes_terminate_when_its_node_is_drained() {
    is_handed_over(async |a, _| {
        let drain = Operate { action: Action::Drain.into(), timeout_ms: 120_000, ..Operate::default() };
        a.attach().ask("a", &drain).await.expect("it starts");
        a.ended().await;
    });
}

#[test]
fn a_unique_server_finishes_terminate_when_its_node_shuts_down() {
    is_handed_over(async |a, _| {
        a.shutdown();
        a.ended().await;
    });
}

#[test]
fn a_unique_server_finishes_terminate_before_its_candidate_ends() {
    is_handed_over(async |a, candidate| {
        a.runtime().exit(candidate.pid(), ExitReason::Shutdown);
        assert_eq!(candidate.join().await, ExitReason::Shutdown);
        a.shutdown();
    });
}

#[test]
fn a_unique_process_that_does_not_end_is_killed_at_the_deadline_and_reported() {
    run(async {
        let [a, b, _c] = three().await;
        let diary = Diary::new();
        stand(&a, &diary);
        diary.has(1).await;
        stand(&b, &diary);

        let report = a.leave(Duration::from_secs(1)).await;

        assert_eq!(report.unique_killed, 1);
        assert!(!report.is_complete());
        assert_eq!(diary.has(3).await, ["init on a", "saving on a", "init on b"]);
    });
}

#[test]
fn a_call_in_flight_is_answered_before_the_node_leaves_and_later_ones_are_safe_to_retry() {
    run(async {
        let (a, b) = pair().await;
        let diary = Diary::new();
        a.runtime().spawn_server::<Billing>(ServerOptions::named("billing"), ("a".to_owned(), diary.clone()));
        diary.has(1).await;
        let billing = ServerRef::<Billing>::on("a", "billing").expect("these are names");

        let leave = async {
            diary.has(2).await;
            let left = a.leave(LONG);
            assert_eq!(a.readiness().reasons(), [NotReady::Leaving]);
            let refusal = loop {
                if let Err(error) = b.runtime().call(&billing, false).await {
                    break error;
                }
            };
            assert!(!refusal.may_have_happened(), "{refusal}");
            diary.gate.add_permits(1);
            left.await
        };
        let (reply, report) = tokio::join!(b.runtime().call_timeout(&billing, true, LONG), leave);

        assert_eq!(reply.as_deref(), Ok("a"));
        assert!(report.is_complete(), "{report:?}");
    });
}

#[test]
fn of_two_deadlines_the_earlier_applies_and_what_is_left_is_reported() {
    run(async {
        let (a, b) = pair().await;
        let diary = Diary::new();
        a.runtime().spawn_server::<Billing>(ServerOptions::named("billing"), ("a".to_owned(), diary.clone()));
        diary.has(1).await;
        let billing = ServerRef::<Billing>::on("a", "billing").expect("these are names");

        let leave = async {
            diary.has(2).await;
            tokio::join!(a.leave(Duration::MAX), a.leave(Duration::ZERO)).1
        };
        let (reply, report) = tokio::join!(b.runtime().call_timeout(&billing, true, LONG), leave);

        assert_eq!(reply, Err(CallError::ConnectionLost));
        assert_eq!((report.calls_unanswered, report.was_busy), (1, true));
    });
}

#[test]
fn a_node_is_ready_while_it_reaches_a_majority_of_the_expected_nodes() {
    run(async {
        let identity = shared();
        let a = builder("a", &identity).limits(Limits { lease: LONG, ..Limits::default() }).expect_nodes(3);
        let young = a.bind(anywhere()).expect("the node starts").readiness();
        let too_few = NotReady::TooFewNodes { connected: 1, needed: 2 };
        assert!(
            matches!(young.reasons(), [first, NotReady::NotVoting { .. }] if *first == too_few),
            "{young}"
        );
        assert!(
            young
                .to_string()
                .starts_with("not ready: reaches 1 of the 2 nodes that it needs; has just started")
        );

        let a = one_of_three("a", &identity);
        let b = one_of_three("b", &identity);
        let process = b.runtime().spawn(|_| park());
        b.register_global("known", process.pid());
        let (readiness, ()) = tokio::join!(a.ready(), connect(&b, &a));
        assert_eq!(readiness.to_string(), "ready");
        assert_eq!(a.whereis_global("known").as_deref(), Some("b"));

        b.shutdown();
        a.settled(|a| a.readiness().reasons() == [too_few]).await;
        let health = a.attach().ask("a", &GetHealth {}).await.expect("it answers").reply;
        assert!(
            health.concerns.iter().any(|concern| concern.text.contains("reaches 1 of the 2")),
            "{health:?}"
        );

        let (readiness, _) = tokio::join!(a.ready(), a.leave(LONG));
        assert_eq!(readiness.reasons(), [NotReady::Leaving], "the wait ends");
    });
}
