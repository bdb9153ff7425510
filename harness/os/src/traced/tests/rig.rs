//! A tiny world that runs any command: machines with disks, on a network that loses nothing.

use std::collections::BTreeMap;
use std::fs;
use std::mem::take;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use regatta_types::FileSystem;
use regatta_types::random::Random;
use tempfile::TempDir;

use crate::files::{Crash, Files, Life, Writes};
use crate::linked::{Escape, Simulated};
use crate::sockets::{Output, Sockets, Subnet};
use crate::threads::{Preemption, Threads};
use crate::traced::{ChildId, Command, Layout, MachineId, MachineSpec, Programs, Settings, Sink};

pub(super) struct Rig {
    pub(super) programs: Arc<Programs>,
    pub(super) files: Arc<Files>,
    pub(super) writes: Arc<Writes>,
    /// The folder that later machines see as the project.
    pub(super) project: PathBuf,
    /// Whether the threads of later machines are also preempted at calls, and starve.
    pub(super) is_seeded: bool,
    /// Of all machines.
    pub(super) wall_offset_ns: Arc<AtomicU64>,
    seed: u64,
    system: Arc<System>,
    threads: Arc<Threads>,
    names: BTreeMap<MachineId, &'static str>,
    outputs: BTreeMap<ChildId, [Arc<Mutex<String>>; 2]>,
    /// The packets and timers of the network, by their time.
    events: BTreeMap<u64, Vec<Output>>,
    folder: TempDir,
}

#[derive(Debug)]
pub(super) struct Ended {
    pub(super) status: ExitStatus,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

#[derive(Default)]
struct System {
    now_ns: AtomicU64,
    sockets: Mutex<Sockets>,
}

impl Rig {
    pub(super) fn new(seed: u64) -> Self {
        Self::with(seed, Settings { keeps_whole_trace: true, ..Settings::default() })
    }

    pub(super) fn with(seed: u64, settings: Settings) -> Self {
        crate::traced::support().unwrap();
        let system = Arc::new(System::default());
        let threads = Arc::new(Threads::new(Random::apart(seed, "threads"), |_| ()));
        system.sockets().threads = Some(threads.clone());
        NODES.iter().for_each(|name| system.sockets().stack.hosts.add(name));

        let folder = tempfile::tempdir().unwrap();
        let writes = Arc::<Writes>::default();
        let files = Files::new(FileSystem::Linux, true, seed, writes.clone());
        files.set_root(folder.path());
        Self {
            programs: Programs::new(system.clone(), threads.clone(), files.clone(), seed, settings).unwrap(),
            files,
            writes,
            project: PathBuf::new(),
            is_seeded: false,
            wall_offset_ns: Arc::new(START_UNIX_NS.into()),
            seed,
            system,
            threads,
            names: BTreeMap::new(),
            outputs: BTreeMap::new(),
            events: BTreeMap::new(),
            folder,
        }
    }

    /// Starts one of the [`NODES`].
    pub(super) fn boot(&mut self, name: &'static str) -> MachineId {
        let host = host_of(name);
        let data = self.folder.path().join(name);
        fs::create_dir_all(&data).unwrap();
        self.files.add(name, &data);
        self.files.keep_inodes(name);
        self.system.sockets().stack.hosts.set_power(host, true);

        let hosts =
            NODES.map(|name| format!("{} {name}\n", Subnet::default().address_of(host_of(name)))).concat()
                + "127.0.0.1 localhost\n";
        let preemption = if self.is_seeded {
            Preemption::seeded(Random::apart(self.seed, name))
        } else {
            Preemption::at_wakes()
        };
        let wall_offset_ns = self.wall_offset_ns.clone();
        let spec = MachineSpec {
            host,
            name: name.into(),
            group: self.threads.add_group(name, preemption),
            layout: Layout { data, project: self.project.clone(), hosts, ..Layout::default() },
            wall_offset_ns: Box::new(move || wall_offset_ns.load(Relaxed)),
            sync_times: Box::new(|| [SYNC_TIME; 2]),
        };
        let machine = self.programs.boot(spec).unwrap();
        self.names.insert(machine, name);
        machine
    }

    /// Returns the next start of that node.
    pub(super) fn power_cut(&mut self, machine: MachineId) -> MachineId {
        let name = self.names[&machine];
        self.system.sockets().stack.crash(host_of(name));
        self.programs.kill(machine);
        self.files.crash(name, Crash::PowerCut, self.now());
        self.files.install(name, &Life::default());
        self.boot(name)
    }

    pub(super) fn spawn(&mut self, machine: MachineId, arguments: &[&str]) -> ChildId {
        self.try_spawn(machine, arguments).unwrap()
    }

    pub(super) fn try_spawn(&mut self, machine: MachineId, arguments: &[&str]) -> std::io::Result<ChildId> {
        let outputs: [Arc<Mutex<String>>; 2] = Default::default();
        let [stdout, stderr] = outputs
            .clone()
            .map(|text| -> Sink { Box::new(move |bytes| *text.lock() += &String::from_utf8_lossy(bytes)) });
        let env = vec![("PATH".into(), "/usr/local/bin:/usr/bin:/bin:/usr/sbin".into())];

        let child = self.programs.spawn(
            machine,
            Command { arguments: arguments.iter().map(Into::into).collect(), env, stdout, stderr },
        )?;
        self.outputs.insert(child, outputs);
        Ok(child)
    }

    pub(super) fn run(&mut self, machine: MachineId, arguments: &[&str]) -> Ended {
        let child = self.spawn(machine, arguments);
        self.finish(child)
    }

    /// Runs until a command has ended.
    pub(super) fn finish(&mut self, child: ChildId) -> Ended {
        self.run_until(FINISH_WITHIN, Some(child));
        let Some(status) = self.status(child) else {
            let trace = self.programs.trace();
            let lines: Vec<&str> = trace.lines().collect();
            let last = lines[lines.len().saturating_sub(30)..].join("\n");
            panic!(
                "no end\n{}\n{last}\n{}{:?}",
                self.output(child),
                self.threads.list(crate::threads::Listing::All, &crate::threads::Awaited::default(), 0),
                self.programs.limit()
            );
        };
        let [stdout, stderr] = self.outputs[&child].each_ref().map(|text| text.lock().clone());
        Ended { status, stdout, stderr }
    }

    /// It ends early at a limit.
    pub(super) fn run_for(&mut self, time: Duration) {
        self.run_until(time, None);
    }

    pub(super) fn run_until(&mut self, time: Duration, end_of: Option<ChildId>) {
        let until_ns = (self.now() + time).as_nanos() as u64;
        loop {
            let now_ns = self.system.now_ns();
            self.carry(now_ns);
            let deadline_ns = self.threads.run(now_ns);
            self.carry(now_ns);
            if now_ns == until_ns
                || self.programs.has_limit()
                || end_of.is_some_and(|it| self.status(it).is_some())
            {
                return;
            }
            if !self.threads.needs_run() {
                let next_ns = self.events.keys().copied().take(1).chain(deadline_ns).fold(until_ns, u64::min);
                self.system.now_ns.fetch_max(next_ns, Relaxed);
            }
        }
    }

    pub(super) fn status(&self, child: ChildId) -> Option<ExitStatus> {
        match self.programs.poll_exit(child, &mut Context::from_waker(Waker::noop())) {
            Poll::Ready(status) => Some(status),
            Poll::Pending => None,
        }
    }

    /// What a command has written so far, first to its standard output.
    pub(super) fn output(&self, child: ChildId) -> String {
        self.outputs[&child].iter().map(|text| text.lock().clone()).collect()
    }

    pub(super) fn now(&self) -> Duration {
        Duration::from_nanos(self.system.now_ns())
    }

    /// Hands over the packets and timers that are due, and takes the new ones.
    fn carry(&mut self, now_ns: u64) {
        let mut sockets = self.system.sockets();
        for event in self.events.remove(&now_ns).unwrap_or_default() {
            match event {
                Output::Send(packet) => sockets.stack.handle_packet(&packet),
                Output::Timer(_, socket) => sockets.stack.handle_timeout(socket),
                Output::Wake(socket) => sockets.wake(socket),
                Output::Arrived(_) | Output::Overflow(_) => {}
            }
        }
        sockets.notify();
        for event in take(&mut sockets.stack.output) {
            let at_ns =
                if let Output::Timer(at_ns, _) = event { at_ns.max(now_ns) } else { now_ns + LATENCY_NS };
            self.events.entry(at_ns).or_default().push(event);
        }
    }
}

impl Simulated for System {
    fn now_ns(&self) -> u64 {
        self.now_ns.load(Relaxed)
    }

    fn sockets(&self) -> MutexGuard<'_, Sockets> {
        let mut sockets = self.sockets.lock();
        sockets.stack.now_ns = self.now_ns();
        sockets
    }

    fn monotonic(&self) -> Duration {
        unreachable!("only linked code asks");
    }

    fn wall(&self) -> Duration {
        unreachable!("only linked code asks");
    }

    fn random(&self) -> MutexGuard<'_, Random> {
        unreachable!("only linked code asks");
    }

    fn node(&self) -> Option<Arc<str>> {
        unreachable!("only linked code asks");
    }

    fn waits(&self) {
        unreachable!("only linked code asks");
    }

    fn waits_on(&self, _: usize, _: &mut dyn FnMut()) {
        unreachable!("only linked code asks");
    }

    fn wakes(&self, _: usize) -> bool {
        unreachable!("only linked code asks");
    }

    fn has_slept(&self, _: Duration) {
        unreachable!("only linked code asks");
    }

    fn may_spawn(&self) {
        unreachable!("only linked code asks");
    }

    fn escapes(&self, _: Escape) {
        unreachable!("only linked code asks");
    }

    fn starts_thread(&self) -> bool {
        unreachable!("only linked code asks");
    }

    fn has_real_threads(&self) -> bool {
        unreachable!("only linked code asks");
    }
}

/// Builds the C files with these names in `tests/FOLDER`. The result holds the program, under the name of that folder.
pub(super) fn compile(folder: &str, names: &[&str]) -> TempDir {
    let built = tempfile::tempdir().unwrap();
    let status = std::process::Command::new("cc")
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(folder))
        // The programs pass bad pointers on purpose, so warnings are off.
        .args(["-w", "-D_GNU_SOURCE", "-pthread", "-o"])
        .arg(built.path().join(folder))
        .args(names.iter().map(|name| format!("{name}.c")))
        .arg("-lrt")
        .status();
    assert!(status.unwrap().success());
    built
}

/// Names the first line that differs.
#[track_caller]
pub(super) fn assert_same_lines(left: &str, right: &str) {
    for (index, (left, right)) in left.lines().zip(right.lines()).enumerate() {
        assert_eq!(left, right, "line {}", index + 1);
    }
    assert_eq!(left.lines().count(), right.lines().count());
}

fn host_of(name: &str) -> usize {
    NODES.iter().position(|it| *it == name).expect("the rig has only the nodes `a` to `e`")
}

const NODES: [&str; 5] = ["a", "b", "c", "d", "e"];
const START_UNIX_NS: u64 = 1_800_000_000 * 1_000_000_000;
const LATENCY_NS: u64 = 50_000;
const SYNC_TIME: Duration = Duration::from_micros(100);
const FINISH_WITHIN: Duration = Duration::from_secs(120);
