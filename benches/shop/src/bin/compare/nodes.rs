//! Three OS processes of one shop, and the receipts in their logs.

use std::collections::HashMap;
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tempfile::TempDir;
use tokio::sync::oneshot;

use crate::Shop;
use crate::postgres::free_address;

const NODES: usize = 3;
const START_WITHIN: Duration = Duration::from_secs(60);
/// The template's nodes share out their shards after they have started.
const SETTLE_FOR: Duration = Duration::from_secs(2);

pub struct Nodes {
    pub fronts: Vec<SocketAddr>,
    pub receipts: Arc<Receipts>,
    processes: Vec<Child>,
    /// For the identity that the template's nodes share.
    state: TempDir,
}

/// The receipts that the nodes have sent.
#[derive(Default)]
pub struct Receipts {
    /// By customer.
    awaited: Mutex<HashMap<String, oneshot::Sender<()>>>,
    /// Those that were awaited. A receipt may be sent twice.
    count: AtomicU64,
}

impl Nodes {
    pub fn start(program: &Path, shop: Shop, database: &str) -> anyhow::Result<Self> {
        let state = tempfile::tempdir()?;
        let mut nodes = Self { fronts: Vec::new(), receipts: Arc::default(), processes: Vec::new(), state };
        for number in 1..=NODES {
            let front = free_address()?;
            let mut node = Command::new(program);
            node.env("DATABASE", database).env("LISTEN", front.to_string()).stdout(Stdio::piped());
            node.env("REGATTA_NAME", format!("shop-{number}")).env("XDG_STATE_HOME", nodes.state.path());
            if matches!(shop, Shop::InBatches) {
                node.env("BATCHES", "1");
            }
            let mut process = node.spawn().with_context(|| format!("cannot start {}", program.display()))?;

            let log = BufReader::new(process.stdout.take().expect("it is piped"));
            let receipts = nodes.receipts.clone();
            thread::spawn(move || log.lines().map_while(Result::ok).for_each(|line| receipts.read(&line)));
            nodes.fronts.push(front);
            nodes.processes.push(process);
        }

        let begun = Instant::now();
        while nodes.fronts.iter().any(|front| TcpStream::connect(front).is_err()) {
            ensure!(begun.elapsed() < START_WITHIN, "the nodes of {} have not started", program.display());
            thread::sleep(Duration::from_millis(100));
        }
        thread::sleep(SETTLE_FOR);
        Ok(nodes)
    }

    pub fn pids(&self) -> impl Iterator<Item = u32> {
        self.processes.iter().map(Child::id)
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

impl Receipts {
    /// Completes with the next receipt for this customer.
    pub fn next_for(&self, customer: String) -> oneshot::Receiver<()> {
        let (sent, receipt) = oneshot::channel();
        self.awaited.lock().expect("no holder panics").insert(customer, sent);
        receipt
    }

    pub fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }

    fn read(&self, line: &str) {
        let Some((_, rest)) = line.split_once("would send a receipt customer=\"") else {
            // Nodes on one machine share an identity, as those of `./local` do.
            if (line.contains(" WARN ") || line.contains(" ERROR ")) && !line.contains("shared identity") {
                eprintln!("{line}");
            }
            return;
        };
        let customer = rest.split('"').next().unwrap_or_default();
        if let Some(sent) = self.awaited.lock().expect("no holder panics").remove(customer) {
            self.count.fetch_add(1, Relaxed);
            let _given_up = sent.send(());
        }
    }
}
