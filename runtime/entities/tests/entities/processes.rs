//! Nodes in OS processes on PostgreSQL, under load, while they and the database are killed, suspended and restarted.

#![expect(clippy::print_stdout, reason = "the test shows its figures")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use regatta::Runtime;
use rustix::process::Signal;

use super::cluster::{Cluster, Program, serve};
use super::world::{Do, LONG, Tally, run_within};
use crate::kind::{Hosting, Kind};

const TEST: &str = "entities::processes::twenty_restarts_and_faults_lose_and_repeat_no_write";
const SHARDS: usize = 256;
const WRITERS: usize = 16;

#[test]
#[ignore = "needs PostgreSQL, and takes three minutes"]
fn twenty_restarts_and_faults_lose_and_repeat_no_write() {
    if serve(async |node, store| Hosting::<Tally>::on(store).host(node).await.map(drop)) {
        return;
    }

    run_within(Duration::from_secs(560), async {
        let mut cluster = Cluster::start(Program { test: TEST, kind: "tally", shards: SHARDS }).await;
        let load = Load::start(cluster.client.runtime());

        for turn in 0..20 {
            cluster.end(turn % 3, Signal::TERM).await;
            cluster.join(turn % 3).await;
        }
        assert_eq!(load.failures.load(Ordering::SeqCst), 0, "rolling restarts fail no call");

        let killed = Instant::now();
        cluster.end(0, Signal::KILL).await;
        until_all_keys_answer(&cluster).await;
        println!("all keys answer {:.1?} after kill -9", killed.elapsed());
        cluster.join(0).await;

        cluster.signal(1, Signal::STOP);
        tokio::time::sleep(Duration::from_secs(10)).await;
        cluster.signal(1, Signal::CONT);
        cluster.until_even(3).await;

        cluster.database.crash();
        cluster.database.resume();
        until_all_keys_answer(&cluster).await;

        let before = cluster.until_even(3).await;
        cluster.spawn(3);
        let after = cluster.until_even(4).await;
        let moved = before.iter().zip(&after).filter(|(before, after)| before != after).count();
        println!("{moved} shards moved for a fourth node, whose share is {}", SHARDS / 4);
        assert!(2 * moved <= 3 * SHARDS / 4);

        load.finish().await;
    });
}

/// Each writer adds to keys of its own in turn, so it knows the one right reply to each call.
pub(crate) struct Load {
    writers: Vec<tokio::task::JoinHandle<u64>>,
    is_over: Arc<AtomicBool>,
    failures: Arc<AtomicU64>,
}

impl Load {
    pub(crate) fn start(runtime: &Runtime) -> Self {
        let mut load = Self { writers: Vec::new(), is_over: Arc::default(), failures: Arc::default() };
        for writer in 0..WRITERS {
            let tallies = Kind::new(runtime);
            load.writers.push(tokio::spawn(write(
                writer,
                tallies,
                load.is_over.clone(),
                load.failures.clone(),
            )));
        }
        load
    }

    pub(crate) async fn finish(self) {
        self.is_over.store(true, Ordering::SeqCst);
        let writes: u64 =
            join_all(self.writers).await.into_iter().map(|writes| writes.expect("each reply is right")).sum();
        println!(
            "{writes} writes; {} calls failed and were sent again",
            self.failures.load(Ordering::SeqCst)
        );
    }
}

async fn write(
    writer: usize,
    tallies: Kind<Tally>,
    is_over: Arc<AtomicBool>,
    failures: Arc<AtomicU64>,
) -> u64 {
    let keys: Vec<String> = (0..64).map(|key| format!("{writer}/{key}")).collect();
    let mut count = 0;
    let mut is_last_round = false;
    while !is_last_round {
        is_last_round = is_over.load(Ordering::SeqCst);
        count += 1;
        for key in &keys {
            let mut request = tallies.request(key, Do::Add);
            let reply = loop {
                match request.send().await {
                    Ok(reply) => break reply,
                    Err(error) => println!("{key}: {error}"),
                }
                failures.fetch_add(1, Ordering::SeqCst);
            };
            assert_eq!(reply, count, "{key}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    count * keys.len() as u64
}

async fn until_all_keys_answer(cluster: &Cluster) {
    let tallies = Kind::<Tally>::new(cluster.client.runtime()).with_timeout(LONG);
    let keys: Vec<String> =
        (0..WRITERS).flat_map(|writer| (0..64).map(move |key| format!("{writer}/{key}"))).collect();
    for reply in join_all(keys.iter().map(|key| tallies.call(key, Do::Read))).await {
        reply.expect("the key answers");
    }
}
