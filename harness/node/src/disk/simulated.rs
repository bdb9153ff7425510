//! The disk of a simulated node.
//!
//! Reads, appends and truncations take no time. Whatever makes something durable takes virtual time, so that a crash can
//! fall into it. Folders and files that were opened before a crash fail after it: the destructors of the node run then,
//! and must not write.

use std::collections::BTreeMap;
use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use regatta::disk::DataFolder;
use regatta::disk::device::{File, Folder, Operation};
use regatta_os::files::{Write, Writes};
use regatta_scenario::model::{DISK_LATENCY_DEFAULT, DiskFault, WriteMoment};
use regatta_scenario::random::Random;
use tokio::time::sleep;

use super::content::Content;

/// The disk of one node, over all its starts.
#[derive(Debug)]
pub(super) struct SimDisk(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    /// A file that was replaced or removed lives on while it is open.
    files: BTreeMap<String, Arc<Mutex<Content>>>,
    /// The bytes written, less those that were truncated, replaced or removed.
    used_bytes: usize,
    crashes: u64,
    random: Random,
    /// The longest time of most syncs.
    latency: Duration,
    /// The name of its node, and who is told of its writes.
    watcher: Option<(String, Arc<Writes>)>,
}

impl SimDisk {
    pub(super) fn new(random: Random) -> Self {
        Self(Arc::new(Mutex::new(State {
            files: BTreeMap::new(),
            used_bytes: 0,
            crashes: 0,
            random,
            latency: DISK_LATENCY_DEFAULT,
            watcher: None,
        })))
    }

    pub(super) fn with_latency(self, latency: Duration) -> Self {
        self.0.lock().latency = latency;
        self
    }

    pub(super) fn watched(self, node: &str, writes: &Arc<Writes>) -> Self {
        self.0.lock().watcher = Some((node.to_owned(), writes.clone()));
        self
    }

    /// The disk as a folder, until the next crash.
    pub(super) fn mount(&self) -> DataFolder {
        DataFolder::on(Mount { state: self.0.clone(), crashes: self.0.lock().crashes })
    }

    /// Cuts the power. Returns the names of the files that have lost something.
    pub(super) fn crash(&self) -> Vec<String> {
        let State { files, used_bytes, crashes, random, .. } = &mut *self.0.lock();
        *crashes += 1;

        let damaged = files.iter().filter(|(_, file)| file.lock().crash(random));
        let damaged = damaged.map(|(name, _)| name.clone()).collect();
        *used_bytes = files.values().map(|file| file.lock().bytes().len()).sum();
        damaged
    }
}

impl State {
    /// Fails if this fault is in force.
    fn check(&self, fault: DiskFault) -> io::Result<()> {
        match &self.watcher {
            Some((node, writes)) if writes.has(node, fault) => Err(writes.refuse(node, fault).into()),
            _ => Ok(()),
        }
    }

    fn reserve(&mut self, bytes: usize) -> io::Result<()> {
        if bytes > 0 {
            self.check(DiskFault::DiskFull)?;
        }
        if self.used_bytes + bytes > CAPACITY_BYTES {
            let message = format!("the simulated disk is full: it holds {} MiB", CAPACITY_BYTES >> 20);
            return Err(io::Error::new(io::ErrorKind::StorageFull, message));
        }
        self.used_bytes += bytes;
        Ok(())
    }

    fn release(&mut self, bytes: usize) {
        self.used_bytes = self.used_bytes.saturating_sub(bytes);
    }

    fn remove(&mut self, name: &str) {
        let removed = self.files.remove(name);
        self.release(removed.map_or(0, |file| file.lock().bytes().len()));
    }
}

/// The disk between two crashes.
#[derive(Debug, Clone)]
struct Mount {
    state: Arc<Mutex<State>>,
    /// The crashes before it.
    crashes: u64,
}

impl Mount {
    /// Does something without delay.
    fn now<T>(&self, work: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.state.lock();
        if state.crashes != self.crashes {
            return Err(io::Error::other("the node has crashed since this folder or file was opened"));
        }
        work(&mut state)
    }

    /// Does something that becomes durable at some moment within the time of a sync.
    async fn durably<T>(&self, work: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let [before, after] = self.now(|state| Ok(sync_times(state.latency, &mut state.random)))?;
        sleep(before).await;
        let done = self.now(work)?;
        sleep(after).await;
        self.now(|_| Ok(done))
    }

    /// The same for a change of a file, at which a fault may be aimed.
    async fn write(&self, file: &str, work: impl FnOnce(&mut State) -> io::Result<()>) -> io::Result<()> {
        let tell = |moment| {
            self.now(|state| {
                if let Some((node, writes)) = &state.watcher {
                    writes.note(&Write { node, file, moment, is_within_call: false, has_grown: false });
                }
                Ok(())
            })
        };
        tell(WriteMoment::During)?;
        self.durably(work).await?;
        tell(WriteMoment::After)
    }
}

impl Folder for Mount {
    fn file<'a>(&'a self, name: &'a str) -> Operation<'a, Box<dyn File>> {
        Box::pin(self.durably(|state| {
            let content = state.files.entry(name.to_owned()).or_default().clone();
            Ok(Box::new(SimFile { mount: self.clone(), name: name.to_owned(), content }) as Box<dyn File>)
        }))
    }

    fn read<'a>(&'a self, name: &'a str) -> Operation<'a, Option<Vec<u8>>> {
        at_once(self.now(|state| Ok(state.files.get(name).map(|file| file.lock().bytes().to_vec()))))
    }

    fn replace<'a>(&'a self, name: &'a str, content: Bytes) -> Operation<'a, ()> {
        Box::pin(self.write(name, move |state| {
            state.check(DiskFault::SyncError)?;
            state.reserve(content.len())?;
            state.remove(name);
            state.files.insert(name.to_owned(), Arc::new(Mutex::new(Content::durable(&content))));
            Ok(())
        }))
    }

    fn remove<'a>(&'a self, name: &'a str) -> Operation<'a, ()> {
        Box::pin(self.write(name, |state| {
            state.remove(name);
            Ok(())
        }))
    }

    fn names(&self) -> Operation<'_, Vec<String>> {
        at_once(self.now(|state| Ok(state.files.keys().cloned().collect())))
    }
}

#[derive(Debug)]
struct SimFile {
    mount: Mount,
    name: String,
    content: Arc<Mutex<Content>>,
}

impl File for SimFile {
    fn size(&self) -> Operation<'_, u64> {
        at_once(self.mount.now(|_| Ok(self.content.lock().bytes().len() as u64)))
    }

    fn read_at(&self, offset: u64, bytes_max: usize) -> Operation<'_, Vec<u8>> {
        at_once(self.mount.now(|_| {
            let content = self.content.lock();
            let rest = content.bytes().get(index(offset)..).unwrap_or_default();
            Ok(rest[..bytes_max.min(rest.len())].to_vec())
        }))
    }

    fn append(&self, bytes: Bytes) -> Operation<'_, ()> {
        at_once(self.mount.now(|state| {
            state.reserve(bytes.len())?;
            self.content.lock().append(bytes);
            Ok(())
        }))
    }

    fn truncate(&self, size: u64) -> Operation<'_, ()> {
        at_once(self.mount.now(|state| {
            let mut content = self.content.lock();
            state.release(content.bytes().len().saturating_sub(index(size)));
            content.truncate(index(size));
            Ok(())
        }))
    }

    fn sync(&self) -> Operation<'_, ()> {
        // What is appended while the sync runs is not covered by it.
        let changes = self.content.lock().changes();
        Box::pin(self.mount.write(&self.name, move |state| {
            state.check(DiskFault::SyncError)?;
            self.content.lock().sync_first(changes);
            Ok(())
        }))
    }
}

fn at_once<'a, T: Send + 'a>(result: io::Result<T>) -> Operation<'a, T> {
    Box::pin(ready(result))
}

/// Draws how long a sync takes before and after the moment at which its data is durable. Most take up to `latency`.
pub(crate) fn sync_times(latency: Duration, random: &mut Random) -> [Duration; 2] {
    // At least 1, because tokio's timers count whole milliseconds.
    let usual_ms_max = u64::from(u32::try_from(latency.as_millis()).unwrap_or(u32::MAX).max(1));
    let max_ms = if random.happens(SLOW_SYNCS) { usual_ms_max * SLOW_SYNC_FACTOR } else { usual_ms_max };
    let takes_ms = 1 + random.below(max_ms);
    let after_ms = random.below(takes_ms);
    [takes_ms - after_ms, after_ms].map(Duration::from_millis)
}

fn index(offset: u64) -> usize {
    usize::try_from(offset).unwrap_or(usize::MAX)
}

/// What the files of one node may hold.
const CAPACITY_BYTES: usize = 256 << 20;
/// The share of syncs that may take longer, and how many times as long.
const SLOW_SYNCS: f64 = 0.02;
const SLOW_SYNC_FACTOR: u64 = 20;
