//! Who may see the payloads of waiting work, cancel it, and erase a key.

use regatta::cluster::{AuditLog, IssueOptions, Role};
use regatta::{ClusterCa, ClusterClient, ClusterNode, Runtime};
use regatta_console::{Command, Console};
use regatta_entities::store::Sqlite;
use tempfile::TempDir;

use super::wallets::{Order, Wallet, wallets_on};
use crate::entities::world::{LONG, SHORT, host, run, until_ok};
use crate::kind::Kind;

#[test]
fn payloads_cancellations_and_erasures_need_their_rights_and_are_audited() {
    run(async {
        let shop = Shop::start(
            r#"grant = [
                { peer = "operator/*", verb = "attach:observe", target = "*" },
                { peer = "operator/auditor", verb = "attach:payload", target = "*" },
                { peer = "operator/admin", verb = "attach:operate", target = "*" },
            ]"#,
        )
        .await;
        shop.wallets.call("ann", Order::Remind(SECRET.to_owned())).await.expect("a reply");

        for (operator, command, expected) in [
            ("viewer", "entity waiting wallet --payloads", "`attach:payload`"),
            ("admin", "entity waiting wallet/ann --payloads", "`attach:payload`"),
            ("viewer", "entity cancel wallet/ann --all", "`attach:operate`"),
            ("auditor", "entity cancel wallet --timer remind", "`attach:operate`"),
            ("viewer", "entity erase wallet/ann", "`attach:operate`"),
            ("auditor", "entity erase wallet/ann", "`attach:operate`"),
            // The timer is still there.
            ("viewer", "entity waiting wallet/ann", "remind"),
            ("viewer", "entity show wallet/ann", "remind"),
        ] {
            let shown = shop.ask(operator, command).await;
            assert!(shown.contains(expected) && !shown.contains(SECRET), "{operator}, {command}: {shown}");
        }
        assert_eq!(shop.wallets.call("ann", Order::Read).await, Ok(CENTS));

        for (operator, command, expected) in [
            ("auditor", "entity waiting wallet/ann --payloads", SECRET),
            ("admin", "entity cancel wallet/ann --timer remind", "wallet/ann"),
            ("viewer", "entity waiting wallet", "nothing waits"),
            ("admin", "entity erase wallet/ann", "erased wallet/ann"),
        ] {
            let shown = shop.ask(operator, command).await;
            assert!(shown.contains(expected), "{operator}, {command}: {shown}");
        }
        assert_eq!(shop.wallets.call("ann", Order::Read).await, Ok(0));

        let log = std::fs::read_to_string(shop.folder.path().join("audit.log")).expect("it is there");
        for parts in [
            ["operator/auditor", "wallet/ann", "waiting work of an entity"],
            ["operator/admin", "wallet/ann", "cancel "],
            ["operator/admin", "wallet/ann", "erase an entity"],
        ] {
            assert!(log.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{parts:?}: {log}");
        }
        assert!(!log.contains(SECRET), "{log}");
    });
}

#[test]
fn a_program_that_may_call_and_scan_entities_needs_another_right_to_erase_them() {
    run(async {
        let shop = Shop::start(
            r#"grant = [
                { peer = "node/web", verb = "send", target = ["entities/*", "entity-store/*"] },
                { peer = "node/privacy", verb = "send", target = "entity-admin/*" },
            ]"#,
        )
        .await;

        let web = shop.connect(Role::Node, "web").await;
        let wallets = Kind::<Wallet>::new(web.runtime()).with_timeout(LONG);
        wallets.scan("", 1).await.expect("it may scan");
        until_ok(async || {
            let error =
                wallets.with_timeout(SHORT / 4).erase("ann").await.expect_err("it may not").to_string();
            if error.contains("`send` on `entity-admin/*`") { Ok(()) } else { Err(error) }
        })
        .await;
        assert_eq!(wallets.call("ann", Order::Read).await, Ok(CENTS));

        let privacy = shop.connect(Role::Node, "privacy").await;
        Kind::<Wallet>::new(privacy.runtime()).with_timeout(LONG).erase("ann").await.expect("it may");
        assert_eq!(wallets.call("ann", Order::Read).await, Ok(0));
    });
}

/// A node with an ACL and an audit log, on which `ann` has a wallet.
struct Shop {
    node: ClusterNode,
    wallets: Kind<Wallet>,
    ca: ClusterCa,
    folder: TempDir,
}

impl Shop {
    async fn start(acl: &str) -> Self {
        let ca = ClusterCa::generate().expect("a CA");
        let folder = tempfile::tempdir().expect("a folder");
        let node = ClusterNode::builder("n0", Runtime::new(), &ca.issue("n0").expect("a certificate"))
            .expect_nodes(1)
            .acl(acl.parse().expect("an ACL"))
            .audit(AuditLog::open(folder.path().join("audit.log")).expect("it opens"))
            .bind(([127, 0, 0, 1], 0).into())
            .expect("it starts");

        let store = Sqlite::open(folder.path().join("wallets.db")).expect("it opens");
        let wallets = host(wallets_on(store).shards(1), &node).await;
        wallets.call("ann", Order::Credit(CENTS)).await.expect("a reply");
        Self { node, wallets, ca, folder }
    }

    async fn connect(&self, role: Role, name: &str) -> ClusterClient {
        let identity = self.ca.issue_as(role, name, &IssueOptions::default()).expect("a certificate");
        ClusterClient::connect(self.node.local_addr(), &identity).await.expect("it connects")
    }

    async fn ask(&self, operator: &str, command: &str) -> String {
        let client = self.connect(Role::Operator, operator).await;
        Console::new(client.attach(), "n0")
            .run(&Command::parse(command).expect("a command"))
            .await
            .to_string()
    }
}

const CENTS: i64 = 42;
/// The data of a timer.
const SECRET: &str = "the code is 4711";
