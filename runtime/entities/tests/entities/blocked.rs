//! A node whose workers are all blocked.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::RwLock;
use regatta::Runtime;
use regatta::cluster::NotReady;
use regatta_entities::store::Simulated;
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use serde::{Deserialize, Serialize};

use super::world::{SHARDS, bind, gauge, host, identity, run, until, until_concern, until_spread};
use crate::kind::Hosting;

#[derive(Default, Serialize, Deserialize)]
struct Job(u64);

/// While the test holds it, a call that blocks does not return.
static GATE: RwLock<()> = RwLock::new(());

/// Whether to block the thread. The reply is the count, and the node.
type Blocks = bool;

impl Durable for Job {
    const KIND: &str = "job";
    type Event = Never;
}

handlers! { Job { calls { Blocks = "run" } } }

impl Handle<Blocks> for Job {
    type Reply = (u64, String);
    type Error = Never;

    async fn handle(
        &mut self,
        blocks: Blocks,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(u64, String), Stop<Never>> {
        if blocks {
            drop(GATE.read());
        }
        self.0 += 1;
        Ok((self.0, ctx.runtime().node_of(ctx.runtime().node_pid()).expect("a node").to_string()))
    }
}

#[test]
#[expect(clippy::await_holding_lock, reason = "it blocks a node on purpose")]
fn a_blocked_node_gives_up_its_shards_and_the_key_that_blocks_it_is_refused_and_named() {
    let single = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .expect("a runtime");
    run(async {
        let identity = identity();
        let store = Arc::<Simulated>::default();
        let builder = || {
            Hosting::<Job>::on(store.clone())
                .shards(SHARDS)
                .set(|it| it.blocked_timeout(Duration::from_secs(3)))
        };
        let [a, b] = ["a", "b"].map(|name| bind(name, Runtime::new(), &identity, 3));
        let c =
            single.spawn(async move { bind("c", Runtime::new(), &identity, 3) }).await.expect("it starts");
        for node in [&b, &c] {
            node.connect(a.local_addr().expect("it runs")).await.expect("they connect");
        }
        let nodes = [a, b, c];
        let jobs = join_all(nodes.iter().map(|node| host(builder(), node))).await.remove(0);
        until_spread(&nodes).await;

        let mut keys = Vec::new();
        for key in (0..64).map(|key| key.to_string()) {
            if jobs.call(&key, false).await.expect("a reply").1 == "c" {
                keys.push(key);
            }
        }
        let (culprit, others) = keys.split_first().expect("c has keys");

        let gate = GATE.write();
        jobs.with_timeout(Duration::from_secs(1)).call(culprit, true).await.expect_err("it blocks");
        until_spread(&nodes[..2]).await;
        for key in others {
            assert_eq!(jobs.call(key, false).await.map(|(count, _)| count), Ok(2));
        }

        let refusal = jobs.call(culprit, true).await.expect_err("it is refused").to_string();
        assert!(
            refusal.starts_with(&format!("the job `{culprit}` blocks a worker of another node")),
            "{refusal}"
        );
        until_concern(&nodes[0], &format!("`job/{culprit}` blocks")).await;
        until_concern(&nodes[2], &format!("(job/{culprit}); use `spawn_blocking`")).await;
        until(async || nodes[2].readiness().reasons() == [NotReady::Blocked]).await;

        // What the blocked handler has done is never committed.
        drop(gate);
        until(async || gauge(&nodes[2], "shards").await > 0).await;
        until(async || jobs.call(culprit, false).await.inspect(|(count, _)| assert_eq!(*count, 2)).is_ok())
            .await;
    });
}

/// Blocks its thread for so many seconds.
#[derive(Default, Serialize, Deserialize)]
struct Nap;

type Seconds = u64;

impl Durable for Nap {
    const KIND: &str = "nap";
    type Event = Never;
}

handlers! { Nap { calls { Seconds = "sleep" } } }

impl Handle<Seconds> for Nap {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, seconds: Seconds, _: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        std::thread::sleep(Duration::from_secs(seconds));
        Ok(())
    }
}

#[tokio::test]
async fn the_only_host_refuses_no_key_that_has_blocked_it() {
    let node = bind("a", Runtime::new(), &identity(), 1);
    let naps =
        host(Hosting::<Nap>::in_memory().shards(1).set(|it| it.blocked_timeout(Duration::ZERO)), &node).await;
    assert_eq!(naps.call("k", 3).await, Ok(()));
    assert_eq!(naps.call("k", 0).await, Ok(()));
}
