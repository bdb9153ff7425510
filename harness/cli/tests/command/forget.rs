//! `forget` at the prompt: its rights, its audit lines, and nodes that do not take the request.

use std::fs;
use std::time::Duration;

use regatta::attach::{Attach, AttachError, Exchange, Query, QueryKind, Transport};
use regatta::cluster::{AuditLog, IssueOptions, MemberStatus, Role};
use regatta::{ClusterCa, ClusterClient, ClusterNode, NodeId, Runtime};
use regatta_console::{Command, Console, Response};
use serde_json::{Value, json};
use tempfile::TempDir;

/// Nodes `a` and `b` with one audit log, which have lost `c`, and an operator.
struct World {
    nodes: [ClusterNode; 2],
    client: ClusterClient,
    folder: TempDir,
}

impl World {
    async fn new() -> Self {
        let ca = ClusterCa::generate().expect("a CA");
        let folder = tempfile::tempdir().expect("a folder");
        let log = AuditLog::open(folder.path().join("audit.log")).expect("it is new");
        let start = |name: &str| {
            let builder = ClusterNode::builder(name, Runtime::new(), &ca.issue(name).expect("an identity"));
            builder.audit(log.clone()).goodbye(false).bind(([127, 0, 0, 1], 0).into()).expect("it starts")
        };

        let nodes = ["a", "b"].map(start);
        let apart = tokio::runtime::Runtime::new().expect("a tokio runtime");
        let c = (apart.enter(), start("c")).1;
        let seed = nodes[0].local_addr().expect("it runs");
        for node in [&nodes[1], &c] {
            node.connect(seed).await.expect("it connects");
        }
        for node in [&nodes[0], &nodes[1], &c] {
            node.settled(|node| node.view().members.len() == 3 && node.peers().len() == 2).await;
        }

        // Without its tokio runtime, `c` ends without a goodbye.
        apart.shutdown_background();
        c.ended().await;
        for node in &nodes {
            node.settled(|node| status_of_c(node) == Some(MemberStatus::Down)).await;
        }

        let operator = ca.issue_as(Role::Operator, "alice", &IssueOptions::default()).expect("an identity");
        let client = ClusterClient::connect([seed], &operator).await.expect("it connects");
        client.settled(|client| client.path_to("b").is_some()).await;
        Self { nodes, client, folder }
    }

    fn grant(&self, verbs: &str) {
        let acl = format!("grant = [{{ peer = '*', verb = {verbs}, target = '*' }}]");
        self.nodes.iter().for_each(|node| node.set_acl(acl.parse().expect("an ACL")));
    }

    fn statuses(&self) -> [Option<MemberStatus>; 2] {
        self.nodes.each_ref().map(status_of_c)
    }

    /// The lines of node `a` about `attach:forget`.
    fn audited(&self) -> Vec<String> {
        let text = fs::read_to_string(self.folder.path().join("audit.log")).expect("it exists");
        let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
        let lines = lines.filter(|line| line["node"] == "a" && line["verb"] == "attach:forget");
        let fields = ["peer", "decision", "reason", "detail"];
        lines.map(|line| fields.map(|field| line[field].as_str().expect("a text")).join(" ")).collect()
    }
}

fn status_of_c(node: &ClusterNode) -> Option<MemberStatus> {
    node.members().iter().find(|member| member.id.name.as_str() == "c").map(|member| member.status)
}

async fn run(attach: Attach, line: &str) -> Response {
    let command = Command::parse(line).expect("a command");
    let mut console = Console::new(attach, "a");
    tokio::time::timeout(Duration::from_secs(120), console.run(&command)).await.expect("it ends")
}

#[tokio::test]
async fn forget_needs_its_own_right_and_is_audited() {
    let world = World::new().await;
    let run = |line| run(world.client.attach(), line);

    world.grant("'*'");
    let denied = run("forget c").await;
    assert_eq!((denied.exit_code(), &denied.lines[..]), (2, &["could not forget c on a, b".to_owned()][..]));
    assert!(denied.errors()[0].contains("`attach:forget`, which a grant must name in full"), "{denied}");
    assert_eq!(world.nodes[0].stats().requests_denied, 1);

    world.grant("['*', 'attach:forget']");
    let tried = run("forget c --dry-run").await;
    assert_eq!((tried.exit_code(), tried.lines[0].as_str()), (0, "dry run: would forget c on a, b"));
    assert_eq!(world.statuses(), [Some(MemberStatus::Down); 2]);

    let done = run("forget --lost").await;
    assert_eq!(
        done.json()["rows"],
        json!([{ "node": "c", "forgotten_on": ["a", "b"], "remembered_on": [] }])
    );
    assert_eq!((done.exit_code(), world.statuses()), (0, [Some(MemberStatus::Left); 2]));
    assert_eq!(
        world.audited(),
        [
            "operator/alice denied no_grant forget c",
            "operator/alice allowed granted dry run: forget c",
            "operator/alice allowed granted forget c",
        ]
    );
}

/// The way to a cluster in which some nodes refuse every operation.
#[derive(Debug)]
struct Mixed {
    attach: Attach,
    nodes: [ClusterNode; 2],
    refusing: &'static [&'static str],
}

impl Transport for Mixed {
    fn nodes(&self) -> Vec<NodeId> {
        self.attach.nodes()
    }

    fn exchange<'a>(&'a self, node: &'a str, query: Query) -> Exchange<'a> {
        if self.refusing.contains(&node) && query.kind() == QueryKind::Operate {
            return Box::pin(async { Err(AttachError::Refused("its audit log is full".to_owned())) });
        }
        match self.nodes.iter().find(|it| it.name() == node) {
            Some(it) => it.exchange(node, query),
            None => Box::pin(async { Err(AttachError::NoConnection) }),
        }
    }
}

#[tokio::test]
async fn a_node_that_refuses_hears_of_it_from_the_others() {
    let world = World::new().await;
    let mixed = |refusing| {
        Attach::new(Mixed { attach: world.nodes[0].attach(), nodes: world.nodes.clone(), refusing })
    };

    let refused = run(mixed(&["a", "b"]), "forget c").await;
    assert_eq!((refused.exit_code(), world.statuses()), (2, [Some(MemberStatus::Down); 2]));
    let error = &refused.errors()[0];
    assert!(error.starts_with("error: a, b: ") && error.contains("its audit log is full"), "{refused}");

    let done = run(mixed(&["b"]), "forget c").await;
    assert_eq!((done.exit_code(), world.statuses()), (0, [Some(MemberStatus::Left); 2]), "{done}");
    assert_eq!(
        done.lines[..2],
        ["forgot c on a, b", "b did not take the request, but heard of it from other nodes"]
    );
}
