//! Cluster singletons.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use regatta::cluster::Quorum;
use regatta::supervisor::{ChildSpec, Restart, Strategy, Supervisor, SupervisorSpec};
use regatta::{
    ClusterNode, Context, ExitReason, Identity, Limits, Next, ProcessHandle, ReplyTo, Runtime, Server,
    ServerRef,
};
use tokio::sync::watch;

use super::world::{anywhere, connect, run, shared};

/// On which nodes the body was started, with which tokens, and how many ran at the same time.
#[derive(Clone)]
struct Board {
    starts: Arc<watch::Sender<Vec<(String, u64)>>>,
    running: Arc<AtomicUsize>,
    most: Arc<AtomicUsize>,
}

/// A running body.
struct Running(Board);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Board {
    fn new() -> Self {
        Self {
            starts: Arc::new(watch::Sender::new(Vec::new())),
            running: Arc::default(),
            most: Arc::default(),
        }
    }

    fn candidate(&self, node: &ClusterNode) -> ProcessHandle {
        let (board, name) = (self.clone(), node.name().to_owned());
        let candidate = node.run_unique("svc/one", Quorum::default(), move |mut ctx, token| {
            let (board, name) = (board.clone(), name.clone());
            async move {
                let now = board.running.fetch_add(1, Ordering::SeqCst) + 1;
                board.most.fetch_max(now, Ordering::SeqCst);
                let running = Running(board);
                running.0.starts.send_modify(|starts| starts.push((name, token.raw())));
                ctx.recv().await;
            }
        });
        candidate.expect("it is a name")
    }

    /// Waits until the body was started this often. Returns where.
    async fn starts(&self, count: usize) -> Vec<(String, u64)> {
        let mut starts = self.starts.subscribe();
        starts.wait_for(|starts| starts.len() >= count).await.expect("the board is there").clone()
    }
}

fn bind(name: &str, identity: &Identity) -> ClusterNode {
    let limits = Limits { lease: Duration::from_millis(400), ..Limits::default() };
    let builder = ClusterNode::builder(name, Runtime::new(), identity).limits(limits).expect_nodes(1);
    builder.bind(anywhere()).expect("the node starts")
}

#[test]
fn one_candidate_runs_the_body_and_another_takes_over_when_it_is_lost() {
    run(async {
        let identity = shared();
        let nodes = ["a", "b", "c"].map(|name| bind(name, &identity));
        for (from, to) in [(1, 0), (2, 0), (2, 1)] {
            connect(&nodes[from], &nodes[to]).await;
        }
        let board = Board::new();
        let candidates = [0, 1, 2].map(|node| board.candidate(&nodes[node]));
        let at = |name: &str| nodes.iter().position(|node| node.name() == name).expect("one of them");

        // The body ends: it runs again on any node.
        let first = board.starts(1).await[0].clone();
        let pid = nodes[at(&first.0)].whereis_global_pid("svc/one").expect("it holds the name");
        nodes[at(&first.0)].runtime().try_send(pid, "be done").expect("it lives");
        let second = board.starts(2).await[1].clone();
        assert!(second.1 > first.1, "a later holder has a higher token");

        // Its candidate ends: the body runs on another node.
        let holder = at(&second.0);
        candidates[holder].kill();
        let third = board.starts(3).await[2].clone();
        assert!(third.0 != second.0 && third.1 > second.1);
        assert_eq!(candidates[holder].join().await, ExitReason::Killed);
        assert_eq!(board.most.load(Ordering::SeqCst), 1, "never two at once");

        // Its node shuts down: the last candidate takes over.
        nodes[at(&third.0)].shutdown();
        let fourth = board.starts(4).await[3].clone();
        assert!(![&second.0, &third.0].contains(&&fourth.0), "{fourth:?} after {third:?}");
        assert_eq!(candidates[at(&third.0)].join().await, ExitReason::Normal, "with its node");
    });
}

#[test]
fn a_candidate_can_be_a_supervisors_child_and_the_body_ends_with_it() {
    run(async {
        let identity = shared();
        let nodes = ["a", "b", "c"].map(|name| bind(name, &identity));
        for (from, to) in [(1, 0), (2, 0), (2, 1)] {
            connect(&nodes[from], &nodes[to]).await;
        }
        let board = Board::new();
        let mut supervisors = Vec::new();
        for node in &nodes {
            let (board, of) = (board.clone(), node.clone());
            let child = ChildSpec::from_fn("one", move |supervisor| {
                let candidate = board.candidate(&of);
                supervisor.link(candidate.pid());
                Box::pin(async move { Ok(candidate.pid()) })
            });
            let spec = SupervisorSpec::new(Strategy::OneForOne).child(child.restart(Restart::Transient));
            supervisors.push(node.runtime().start::<Supervisor>(spec).await.expect("it starts"));
        }
        let at = |name: &str| nodes.iter().position(|node| node.name() == name).expect("one of them");

        // A killed candidate is restarted and competes again.
        let first = at(&board.starts(1).await[0].0);
        let children = supervisors[first].which_children(nodes[first].runtime()).await.expect("it lives");
        let candidate = children[0].pid().and_then(|pid| nodes[first].runtime().process_handle(pid));
        let candidate = candidate.expect("it runs");
        candidate.kill();
        // The body may run elsewhere before the supervisor is notified. Only `join` waits for that.
        assert_eq!(candidate.join().await, ExitReason::Killed);
        let second = at(&board.starts(2).await[1].0);
        let children = supervisors[first].which_children(nodes[first].runtime()).await.expect("it lives");
        assert!(children[0].pid().is_some_and(|pid| pid != candidate.pid()), "{children:?}");

        // The candidate ends with its supervisor, and the body runs on another node.
        let rt = nodes[second].runtime();
        assert_eq!(rt.stop(&supervisors[second], ExitReason::Shutdown).await, Ok(ExitReason::Shutdown));
        let third = at(&board.starts(3).await[2].0);
        assert_ne!(third, second);
        assert_eq!(board.most.load(Ordering::SeqCst), 1, "never two at once");
    });
}

/// A server that counts its calls from its fencing token on.
struct Room {
    token: u64,
    calls: u64,
}

impl Server for Room {
    type Args = u64;
    type Call = ();
    type Reply = (u64, u64);
    type Cast = ();

    async fn init(token: u64, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self { token, calls: 0 })
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        self.calls += 1;
        caller.reply((self.token, self.calls));
        Next::Continue
    }
}

#[test]
fn a_unique_server_is_called_by_its_name_and_started_again_when_it_ends() {
    run(async {
        let identity = shared();
        let nodes = ["a", "b", "c"].map(|name| bind(name, &identity));
        for (from, to) in [(1, 0), (2, 0), (2, 1)] {
            connect(&nodes[from], &nodes[to]).await;
        }
        for node in &nodes {
            let started = node.run_unique_server::<Room>("room/42", Quorum::default(), |token| token.raw());
            started.expect("it is a name");
        }
        let room = ServerRef::<Room>::global("room/42").expect("a name");
        let mut first = 0;
        for (node, calls) in nodes.iter().zip(1..) {
            node.settled(|node| node.whereis_global("room/42").is_some()).await;
            let (token, count) = node.runtime().call(&room, ()).await.expect("it answers");
            assert_eq!(count, calls, "all nodes call the same server");
            first = token;
        }

        let pid = nodes[0].whereis_global_pid("room/42").expect("it runs");
        nodes[0].runtime().kill(pid);
        let is_next = |node: &ClusterNode| node.whereis_global_pid("room/42").is_some_and(|next| next != pid);
        nodes[0].settled(is_next).await;
        let (token, count) = nodes[0].runtime().call(&room, ()).await.expect("it answers");
        assert!(token > first && count == 1, "another start: {token}, {count}");
    });
}

#[test]
fn a_unique_process_runs_only_once_it_holds_its_name() {
    run(async {
        let node = bind("a", &shared());
        let (tokens, mut started) = tokio::sync::mpsc::unbounded_channel();
        let own = node.clone();
        let worker = move |_, _| {
            let _ended = tokens.send(own.fencing_token("worker"));
            async {}
        };
        node.run_unique("worker", Quorum::default(), worker).expect("it is accepted");
        let (first, second) = (started.recv().await.flatten(), started.recv().await.flatten());
        assert!(first.is_some() && second > first, "{first:?}, then {second:?}");
    });
}

#[test]
fn an_invalid_name_is_refused() {
    run(async {
        let node = bind("a", &shared());
        let refused = node.run_unique("", Quorum::default(), |_, _| async {});
        assert!(refused.is_err());
    });
}
