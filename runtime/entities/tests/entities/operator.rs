//! An operator works by key, at the prompt.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::termion::event::Key;
use regatta::cluster::{AuditLog, IssueOptions, Role};
use regatta::{ClusterCa, ClusterClient, ClusterNode, Runtime};
use regatta_console::top::Screen;
use regatta_console::{Command, Console};

use super::world::{
    Do, SHORT, Tally, Then, alone, ask, builder, cluster, host, identity, run, until, until_spread,
};
use crate::kind::Hosting;

async fn shows(node: &ClusterNode, command: &str, parts: &[&str]) {
    let shown = ask(node, command).await.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(parts.iter().all(|part| shown.contains(part)), "{command}: {shown}");
}

#[test]
fn an_entity_is_shown_called_stopped_and_deleted_from_a_node_that_hosts_none() {
    run(async {
        let nodes = cluster(3, &identity()).await;
        let store = Arc::default();
        let tallies = join_all(nodes[1..].iter().map(|node| host(builder(&store), node))).await.remove(0);
        until_spread(&nodes[1..]).await;
        let prompt = &nodes[0];

        for key in ["ann", "bo b", "c/d", "eve"] {
            let entity = format!("'tally/{key}'");
            shows(prompt, &format!("info {entity}"), &["owner n", "status no record"]).await;
            shows(prompt, &format!(r#"entity call {entity} '{{"do": "Add"}}' --dry-run"#), &["would call"])
                .await;
            shows(
                prompt,
                &format!(r#"entity call {entity} '{{"do": {{"AddAndGrow": 40000}}}}'"#),
                &[r#"replied {"do":{"Ok":1}}"#],
            )
            .await;
            tallies.call(key, Do::AddIn(Then::Publish, Duration::from_secs(7_230))).await.expect("a reply");
            tallies.with_timeout(SHORT / 4).call(key, Do::Hang(String::new())).await.expect_err("it hangs");

            let state = format!(r#"state {{"count":1,"ballast":"{}"}}"#, "x".repeat(40_000));
            let parts = ["status in memory", "queue 1", "in handler ", "timers soon (in 2.0h)", &state];
            shows(prompt, &format!("entity show {entity} --state"), &parts).await;

            shows(prompt, &format!("entity stop {entity}"), &["stopped"]).await;
            assert_eq!(tallies.call(key, Do::Add).await, Ok(2));
        }

        shows(prompt, "entity list tally --limit 2", &["KEY ann bo b … and more"]).await;
        shows(prompt, "entity list tally --after 'bo b'", &["KEY c/d eve (cost"]).await;
        shows(prompt, "entity delete tally/c/d", &["deleted tally/c/d"]).await;
        shows(prompt, "entity list tally/c", &["no keys"]).await;
        assert_eq!(tallies.call("c/d", Do::Read).await, Ok(0));

        shows(
            prompt,
            "entity call tally/ann Subtract",
            &["no request for a tally: unknown variant `Subtract`"],
        )
        .await;
        shows(prompt, "entity show tally/", &["the key has 0 bytes"]).await;
        shows(prompt, "entity list cart", &["hosts the entities `cart`"]).await;
        shows(prompt, "info cart/ann", &["no such process"]).await;
    });
}

#[test]
fn hot_and_slow_keys_are_listed_and_an_entity_without_a_store_shows_its_state() {
    run(async {
        let node = alone();
        let tallies = host(Hosting::<Tally>::in_memory().shards(1), &node).await;
        for key in (0..500).map(|key| key.to_string()) {
            tallies.call(&key, Do::Add).await.expect("a reply");
        }
        tallies.with_timeout(SHORT).call("slow", Do::Hang(String::new())).await.expect_err("it hangs");

        until(async || {
            join_all((0..100).map(|_| tallies.call("hot", Do::Read))).await;
            ask(&node, "entity top").await.contains("tally/hot")
        })
        .await;
        let listed = ask(&node, "entity top").await;
        assert!(listed.contains("tally/slow") && listed.lines().count() <= 52, "{listed}");

        let mut screen = Screen::new("n0");
        let mut terminal = Terminal::new(TestBackend::new(80, 40)).expect("it cannot fail");
        for _ in 0..2 {
            screen.refresh(&Console::new(node.attach(), "n0")).await;
            screen.press(Key::Char('\t'));
        }
        screen.refresh(&Console::new(node.attach(), "n0")).await;
        terminal.draw(|frame| screen.draw(frame)).expect("it cannot fail");
        let picture = terminal.backend().to_string();
        assert!(picture.contains("Hot and slow keys of n0") && picture.contains("tally/slow"), "{picture}");

        shows(&node, "entity show tally/7 --state", &[r#"{"count":1,"ballast":""}"#]).await;
    });
}

#[test]
fn state_needs_the_right_to_payloads_and_changes_are_audited() {
    run(async {
        let ca = ClusterCa::generate().expect("a CA");
        let folder = tempfile::tempdir().expect("a folder");
        let acl = r#"grant = [
            { peer = "operator/*", verb = "attach:observe", target = "*" },
            { peer = "operator/admin", verb = ["attach:payload", "attach:operate"], target = "*" },
        ]"#;
        let log = folder.path().join("audit.log");
        let node = ClusterNode::builder("n0", Runtime::new(), &ca.issue("n0").expect("a certificate"))
            .expect_nodes(1);
        let node = node.acl(acl.parse().expect("an ACL")).audit(AuditLog::open(&log).expect("it opens"));
        let node = node.bind(([127, 0, 0, 1], 0).into()).expect("it starts");
        host(builder(&Arc::default()), &node).await.call("ann", Do::Add).await.expect("a reply");

        let ask = async |operator, command| {
            let identity =
                ca.issue_as(Role::Operator, operator, &IssueOptions::default()).expect("a certificate");
            let client = ClusterClient::connect(node.local_addr(), &identity).await.expect("it connects");
            Console::new(client.attach(), "n0")
                .run(&Command::parse(command).expect("a command"))
                .await
                .to_string()
        };
        for (operator, command, expected) in [
            ("viewer", "entity show tally/ann", "in memory"),
            ("viewer", "entity show tally/ann --state", "`attach:payload`"),
            ("viewer", "entity delete tally/ann", "`attach:operate`"),
            ("admin", "entity show tally/ann --state", r#""count":1"#),
            ("admin", "entity delete tally/ann", "deleted"),
        ] {
            let shown = ask(operator, command).await;
            assert!(shown.contains(expected), "{operator}, {command}: {shown}");
        }

        let log = std::fs::read_to_string(log).expect("it is there");
        for act in ["state of an entity", "delete an entity"] {
            assert!(
                log.lines()
                    .any(|line| ["operator/admin", "tally/ann", act].iter().all(|part| line.contains(part))),
                "{log}"
            );
        }
    });
}
