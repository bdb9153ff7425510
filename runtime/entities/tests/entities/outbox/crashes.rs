//! Stored work whose handler ends the OS process, on a node with SQLite that is started again after each death.
//!
//! The node is this test program, started again in a folder that has its identity, its store, its address and its log.

#![expect(clippy::print_stdout, reason = "the tests show their figures")]

use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio, abort};
use std::time::Duration;

use regatta::attach::GetHealth;
use regatta::{ClusterClient, ClusterNode, Identity, Limits, Runtime};
use regatta_console::Console;
use regatta_entities::store::Sqlite;
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnEffect, OnTimer, Stop, handlers};
use regatta_entities::{Effect, EffectAttempt, EffectError};
use rustix::process::{Resource, Rlimit, Signal, setrlimit};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use super::wallets::same;
use crate::entities::world::{LONG, host, identity, run, until, until_ok};
use crate::kind::{Hosting, Kind};

/// The key whose work ends the process.
const CULPRIT: &str = "own-parent";
const HEALTHY_KEYS: usize = 8;
/// One death shows that care is needed, and two more show which work it is.
const DEATHS_MAX: u32 = 3;
const IS_NODE: &str = "ENTITIES_TEST_CRASHES";

#[test]
fn a_message_that_ends_its_node_is_parked_and_named() {
    check("a_message_that_ends_its_node_is_parked_and_named", Order::Abort);
}

#[test]
fn a_timer_that_ends_its_node_is_parked_and_named() {
    check("a_timer_that_ends_its_node_is_parked_and_named", Order::SetTimer);
}

#[test]
fn an_effect_that_ends_its_node_is_parked_and_named() {
    check("an_effect_that_ends_its_node_is_parked_and_named", Order::RequestEffect);
}

/// `fatal` is the message that the culprit gets.
fn check(test: &'static str, fatal: Order) {
    if std::env::var_os(IS_NODE).is_some() {
        return run(serve(fatal));
    }

    run(async {
        let identity = identity();
        let mut node = Supervised::start(test, &identity);
        until(async || {
            node.restart_if_dead();
            node.has_logged("parked")
        })
        .await;
        assert!(node.has_logged("a node has ended while it ran"), "{}", node.log());

        // Nothing restarts the node from here on, so it does not die again.
        let client = until_ok(async || node.connect(&identity).await).await;
        let folders = Kind::<Folder>::new(client.runtime()).with_timeout(LONG);
        until_ok(async || same("a finding", has_finding(&client).await, true)).await;
        for key in 0..HEALTHY_KEYS {
            let handled = async || folders.call(&key.to_string(), Order::Read).await;
            until_ok(async || same("messages, timers and effects", handled().await, Ok(4))).await;
        }

        let waiting = ask(&client, "entity waiting folder").await;
        let rows = Vec::from_iter(waiting.lines().filter(|line| line.starts_with("folder/")));
        assert!(matches!(rows[..], [row] if row.contains(CULPRIT) && row.contains("parked")), "{waiting}");

        let cancelled = ask(&client, &format!("entity cancel folder/{CULPRIT} --all")).await;
        assert!(cancelled.contains(CULPRIT), "{cancelled}");
        until_ok(async || {
            let waiting = ask(&client, "entity waiting folder").await;
            if waiting.contains("nothing waits") { Ok(()) } else { Err(waiting) }
        })
        .await;
        until_ok(async || same("a finding", has_finding(&client).await, false)).await;

        folders.call(CULPRIT, Order::Read).await.expect("the key answers");
        println!("{} deaths", node.deaths);
    });
}

async fn has_finding(client: &ClusterClient) -> bool {
    let health = client.attach().ask("n0", &GetHealth {}).await.expect("it answers").reply;
    health.concerns.iter().any(|concern| concern.text.contains(CULPRIT) && concern.text.contains("parked"))
}

async fn ask(client: &ClusterClient, command: &str) -> String {
    let command = regatta_console::Command::parse(command).expect("a command");
    Console::new(client.attach(), "n0").run(&command).await.to_string()
}

/// The node's process. A failed test leaves none behind.
struct Supervised {
    test: &'static str,
    child: Child,
    folder: TempDir,
    deaths: u32,
}

impl Supervised {
    fn start(test: &'static str, identity: &Identity) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        identity.save(folder.path().join("identity")).expect("it is saved");
        Self { test, child: spawn(test, &folder), folder, deaths: 0 }
    }

    fn restart_if_dead(&mut self) {
        let Some(status) = self.child.try_wait().expect("it is a child") else { return };
        self.deaths += 1;
        assert_eq!(status.signal(), Some(Signal::ABORT.as_raw()), "{}", self.log());
        assert!(self.deaths <= DEATHS_MAX, "{} deaths:\n{}", self.deaths, self.log());

        fs::remove_file(self.folder.path().join("address")).expect("it has listened");
        self.child = spawn(self.test, &self.folder);
    }

    async fn connect(&self, identity: &Identity) -> Result<ClusterClient, String> {
        let address = fs::read_to_string(self.folder.path().join("address")).expect("it listens");
        let address: SocketAddr = address.parse().expect("an address");
        ClusterClient::connect([address], identity).await.map_err(|error| format!("{error}\n{}", self.log()))
    }

    /// Whether a line has this text, and names the culprit.
    fn has_logged(&self, text: &str) -> bool {
        self.log().lines().any(|line| line.contains(text) && line.contains(CULPRIT))
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).expect("it is readable")
    }
}

impl Drop for Supervised {
    fn drop(&mut self) {
        let _ended = self.child.kill().and_then(|()| self.child.wait());
        if std::thread::panicking() {
            println!("the log of the node:\n{}", self.log());
        }
    }
}

fn spawn(test: &str, folder: &TempDir) -> Child {
    let log = File::options().create(true).append(true).open(folder.path().join("log")).expect("it opens");
    let child = Command::new(std::env::current_exe().expect("this program"))
        .args(["--exact", &format!("entities::outbox::crashes::{test}"), "--nocapture"])
        .env(IS_NODE, "1")
        .current_dir(folder)
        .stdout(Stdio::null())
        .stderr(log)
        .spawn();
    child.expect("it starts")
}

async fn serve(fatal: Order) {
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }).expect("a limit can be lowered");
    let log = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_ansi(false);
    log.with_writer(std::io::stderr).init();

    // Each start waits for one lease.
    let limits = Limits { lease: Duration::from_secs(1), ..Limits::default() };
    let builder =
        ClusterNode::builder("n0", Runtime::new(), &Identity::load("identity").expect("it is there"));
    let node = builder.limits(limits).expect_nodes(1).bind(([127, 0, 0, 1], 0).into()).expect("it starts");
    fs::write("address", node.local_addr().expect("it runs").to_string()).expect("it is written");

    let store = Sqlite::open("folders.db").expect("it opens");
    let folders = host(Hosting::<Folder>::on(store).shards(4).effect(scan), &node).await;
    folders.call_once("admin", "only once", Order::Begin(fatal.into())).await.expect("a reply");
    std::future::pending::<()>().await;
}

/// The messages, timers and results that it has handled.
#[derive(Default, Serialize, Deserialize)]
struct Folder(u64);

#[derive(Serialize, Deserialize)]
enum Order {
    Read,
    /// Sends this to the culprit, in one commit with work for the healthy keys.
    Begin(Box<Order>),
    Abort,
    SetTimer,
    RequestEffect,
}

impl Durable for Folder {
    const KIND: &str = "folder";
    type Event = Never;
}

handlers! {
    Folder {
        calls { Order = "order" }
        effects { Scan }
        timers { Scan = "scan" }
    }
}

impl Handle<Order> for Folder {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, order: Order, ctx: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        match order {
            Order::Read => return Ok(self.0),
            Order::Begin(fatal) => {
                ctx.send(Self::at(CULPRIT), *fatal);
                for key in 0..HEALTHY_KEYS {
                    ctx.send(Self::at(&key.to_string()), Order::SetTimer);
                    ctx.send(Self::at(&key.to_string()), Order::RequestEffect);
                }
            }
            Order::Abort => abort(),
            Order::SetTimer => ctx.set_timer(Duration::ZERO, Scan),
            Order::RequestEffect => ctx.effect(Scan),
        }
        self.0 += 1;
        Ok(self.0)
    }
}

impl OnTimer<Scan> for Folder {
    async fn on_timer(&mut self, _: Scan, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
        if ctx.key() == CULPRIT {
            abort();
        }
        self.0 += 1;
        Ok(())
    }
}

impl OnEffect<Scan> for Folder {
    async fn on_effect(
        &mut self,
        _: Scan,
        result: Result<(), EffectError>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        self.0 += u64::from(result.is_ok());
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
struct Scan;

impl Effect for Scan {
    const NAME: &'static str = "scan";
    type Output = ();
}

async fn scan(_: Scan, attempt: EffectAttempt) -> Result<(), String> {
    if attempt.key() == CULPRIT {
        abort();
    }
    Ok(())
}
