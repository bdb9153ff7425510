//! Three OS processes of one shop, and the receipts in their logs.

use std::collections::{HashMap, HashSet};
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use tempfile::TempDir;
use tokio::sync::oneshot;

use crate::Shop;
use crate::postgres::free_address;

pub const NODES: usize = 3;
const START_WITHIN: Duration = Duration::from_secs(60);
/// The template's nodes share out their shards after they have started.
const SETTLE_FOR: Duration = Duration::from_secs(2);
/// Longer than the time that the template gives itself to leave.
const END_WITHIN: Duration = Duration::from_secs(60);
/// Short against the start or the end of a node.
const LOOK_EVERY: Duration = Duration::from_millis(100);

pub struct Nodes {
    pub fronts: Vec<SocketAddr>,
    pub receipts: Arc<Receipts>,
    processes: Mutex<Vec<Process>>,
    shop: Shop,
    database: String,
    /// For the identity that the template's nodes share.
    state: TempDir,
}

struct Process {
    program: PathBuf,
    child: Child,
}

/// The receipts that the nodes have sent.
#[derive(Default)]
pub struct Receipts {
    /// By customer.
    awaited: Mutex<HashMap<String, oneshot::Sender<()>>>,
    /// Their idempotency keys. A receipt may be sent twice, and then counts once.
    keys: Mutex<HashSet<String>>,
}

impl Nodes {
    pub fn start(program: &Path, shop: Shop, database: &str) -> Result<Self> {
        let mut nodes = Self {
            fronts: Vec::new(),
            receipts: Arc::default(),
            processes: Mutex::default(),
            shop,
            database: database.to_owned(),
            state: tempfile::tempdir()?,
        };
        for index in 0..NODES {
            nodes.fronts.push(free_address()?);
            let process = nodes.spawn(index, program)?;
            nodes.processes().push(process);
        }

        (0..NODES).try_for_each(|index| nodes.wait_for_front(index))?;
        thread::sleep(SETTLE_FOR);
        Ok(nodes)
    }

    pub fn pids(&self) -> Vec<u32> {
        self.processes().iter().map(|process| process.child.id()).collect()
    }

    /// Ends a node with SIGKILL, starts it again, and waits until it serves.
    pub fn kill_and_restart(&self, index: usize) -> Result<()> {
        self.ensure_running()?;
        self.end(index, "-KILL")?;
        let program = self.processes()[index].program.clone();
        self.restart(index, &program)
    }

    /// Ends a node with SIGTERM, starts this program in its place, and waits until it serves.
    pub fn replace(&self, index: usize, program: &Path) -> Result<()> {
        self.ensure_running()?;
        let status = self.end(index, "-TERM")?;
        ensure!(status.success(), "{} has not left in order: {status}", name(index));
        self.restart(index, program)
    }

    pub fn ensure_running(&self) -> Result<()> {
        for (index, process) in self.processes().iter_mut().enumerate() {
            if let Some(status) = process.child.try_wait()? {
                bail!("{} has ended by itself: {status}", name(index));
            }
        }
        Ok(())
    }

    fn spawn(&self, index: usize, program: &Path) -> Result<Process> {
        let mut node = Command::new(program);
        node.env("DATABASE", &self.database).env("LISTEN", self.fronts[index].to_string());
        node.env("REGATTA_NAME", name(index)).env("XDG_STATE_HOME", self.state.path());
        if matches!(self.shop, Shop::InBatches) {
            node.env("BATCHES", "1");
        }
        node.stdout(Stdio::piped());
        let mut child = node.spawn().with_context(|| format!("cannot start {}", program.display()))?;

        let log = BufReader::new(child.stdout.take().expect("it is piped"));
        let receipts = self.receipts.clone();
        thread::spawn(move || log.lines().map_while(Result::ok).for_each(|line| receipts.read(&line)));
        Ok(Process { program: program.to_owned(), child })
    }

    fn restart(&self, index: usize, program: &Path) -> Result<()> {
        let process = self.spawn(index, program)?;
        self.processes()[index] = process;
        self.wait_for_front(index)
    }

    fn wait_for_front(&self, index: usize) -> Result<()> {
        let begun = Instant::now();
        while TcpStream::connect(self.fronts[index]).is_err() {
            self.ensure_running()?;
            ensure!(begun.elapsed() < START_WITHIN, "{} has not started", name(index));
            thread::sleep(LOOK_EVERY);
        }
        Ok(())
    }

    fn end(&self, index: usize, signal: &str) -> Result<ExitStatus> {
        let pid = self.pids()[index].to_string();
        ensure!(Command::new("kill").args([signal, &pid]).status()?.success(), "`kill` has failed");

        // It polls, so that the lock is free while the node leaves.
        let begun = Instant::now();
        loop {
            if let Some(status) = self.processes()[index].child.try_wait()? {
                return Ok(status);
            }
            ensure!(begun.elapsed() < END_WITHIN, "{} has not ended", name(index));
            thread::sleep(LOOK_EVERY);
        }
    }

    fn processes(&self) -> MutexGuard<'_, Vec<Process>> {
        self.processes.lock().expect("no holder panics")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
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
        self.keys.lock().expect("no holder panics").len() as u64
    }

    fn read(&self, line: &str) {
        let Some((_, rest)) = line.split_once("would send a receipt customer=\"") else {
            // Nodes on one machine share an identity, as those of `./local` do.
            if (line.contains(" WARN ") || line.contains(" ERROR ")) && !line.contains("shared identity") {
                eprintln!("{line}");
            }
            return;
        };
        let key = rest.split_once(" key=").map_or(rest, |(_, key)| key);
        if !self.keys.lock().expect("no holder panics").insert(key.to_owned()) {
            return;
        }

        let customer = rest.split('"').next().unwrap_or_default();
        if let Some(sent) = self.awaited.lock().expect("no holder panics").remove(customer) {
            let _given_up = sent.send(());
        }
    }
}

pub fn name(index: usize) -> String {
    format!("shop-{}", index + 1)
}
