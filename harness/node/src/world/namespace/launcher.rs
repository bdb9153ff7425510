//! Starts the program of each node on a machine of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use futures_util::future::ready;
use parking_lot::Mutex;
use regatta_os::NodeIndex;
use regatta_os::mounts::real;
use regatta_scenario::Scenario;
use regatta_scenario::document::VIEW_VARIABLE;
use regatta_scenario::model::Action;

use super::container::ContainerMounts;
use super::folder::RunFolder;
use super::interface::address_of;
use super::machine::{Machine, Role};
use super::mounts::Mounts;
use super::switch::Switch;
use crate::fault::emulator::Counts;
use crate::fault::network::{Key, Network};
use crate::image::NodeImages;
use crate::program::SpentTime;
use crate::world::backend::{Boxed, Capture, NodeLaunch, RunUsage};
use crate::world::context::RunContext;
use crate::world::error::StartError;
use crate::world::process::{ASK_VERSION, Enclosure as _, Launched, Launcher, NODE_VARIABLE};
use crate::world::shared_paths::{self, SharedPaths};

/// What to do where a machine cannot be made. Each of these systems fails at another stage.
pub(super) const REMEDY: &str = "it needs Linux 5.12 with the module veth, and user namespaces without privileges\n\
    on Ubuntu 24.04: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0\n\
    in Docker: docker run --privileged\n\
    elsewhere: sudo sysctl user.max_user_namespaces=10000";

/// The launcher of the world `namespace`.
pub struct NamespaceLauncher {
    scenario: Arc<Scenario>,
    switch: Arc<Switch>,
    shared: SharedPaths,
    images: NodeImages,
    /// The data folders, and the entries of `shared_paths`.
    writable: BTreeSet<PathBuf>,
    /// In the base of a gate: the files that the nodes see in the place of the working tree.
    replaced: Vec<(PathBuf, PathBuf)>,
    machines: Mutex<Vec<Arc<Machine>>>,
    /// `None` once the run is over.
    folder: Mutex<Option<RunFolder>>,
}

impl NamespaceLauncher {
    /// Prepares a run. It has to be [closed](Self::close).
    pub fn open(scenario: Arc<Scenario>, images: NodeImages, seed: u64) -> io::Result<Self> {
        let folder = RunFolder::new(&shared_paths::hosts(&scenario, address_of))?;
        let replaced: Vec<(PathBuf, PathBuf)> = match std::env::var_os(VIEW_VARIABLE) {
            Some(file) => serde_json::from_slice(&std::fs::read(file)?)?,
            None => Vec::new(),
        };
        let mut shared = SharedPaths::of(&scenario, &folder.data());
        replaced.first().inspect(|(_, working_tree)| shared.add(working_tree));
        let writable = shared_paths::listed(&scenario).chain([folder.data()]).map(real).collect();
        let folder = Mutex::new(Some(folder));
        Ok(Self {
            scenario,
            switch: Switch::start(seed)?,
            shared,
            images,
            writable,
            replaced,
            machines: Mutex::default(),
            folder,
        })
    }

    /// Tries to make a machine for this program, which is asked only for its version.
    ///
    /// # Errors
    /// Why this system does not allow that, and the remedy.
    pub fn check(&self, program: &Path) -> Result<(), String> {
        if let Some(why) = shared_paths::missing(&self.scenario) {
            return Err(why);
        }

        let mut command = Command::new(program);
        command
            .env(NODE_VARIABLE, ASK_VERSION)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let tried = self.machine(command, 0).and_then(|(machine, mut waiter)| {
            machine.abandon();
            waiter.wait()
        });
        tried
            .map(drop)
            .map_err(|error| format!("the `namespace` world cannot run here, because {error}\n{REMEDY}"))
    }

    /// Takes the time of the run, and gives it its data folders.
    pub fn begin(&self, context: &RunContext) {
        self.switch.begin(context.shared.recorder.started, context.settings.records);
        self.folder.lock().iter().for_each(|folder| context.shared.folders.set_root(folder.data()));
    }

    /// Ends all that is left, and removes the run's folder. Returns the notes for the report.
    pub fn close(&self) -> Vec<String> {
        let folder = self.folder.lock().take();
        for machine in &*self.machines.lock() {
            machine.abandon();
        }
        self.switch.close();
        drop(folder);

        let lost = self.switch.usage().overflowed;
        let slow = (lost > 0).then(|| {
            format!("the switch between the nodes was too slow for {lost} frames, and dropped them")
        });
        slow.into_iter().chain(shared_paths::note()).collect()
    }

    fn machine(&self, command: Command, index: NodeIndex) -> io::Result<(Machine, std::process::Child)> {
        let name = &self.scenario.nodes[index].name;
        let processes = || self.scenario.processes.iter().filter(|process| process.on == *name);
        let has_own_work =
            processes().all(|it| it.program.is_none()) || processes().any(|it| it.program.is_none());
        let is_program = |label: &String| processes().any(|it| it.label == *label && it.program.is_some());
        let mut actions = self.scenario.steps.iter().map(|step| &step.action);
        let pauses_programs =
            actions.any(|it| matches!(it, Action::Suspend { process, .. } if is_program(process)));

        let mut shared = self.shared.clone();
        shared.add(Path::new(command.get_program()));
        let (mounts, spent) = {
            let folder = self.folder.lock();
            let folder = folder.as_ref().ok_or_else(is_over)?;
            let mounts = Mounts::prepare(folder, name, &shared.visible, &self.writable, &self.replaced)
                .and_then(|mounts| mounts.with_network(folder, name, address_of(index)))
                .map_err(|error| io::Error::other(format!("making a /tmp and a /run fails: {error}")))?;
            let container = self.images.get(name).map(|image| {
                let hosts = shared_paths::hosts(&self.scenario, address_of);
                ContainerMounts::prepare(image, &folder.data(), name, address_of(index), &hosts).map_err(
                    |error| io::Error::other(format!("preparing the image of `{name}` fails: {error}")),
                )
            });
            (Mounts { container: container.transpose()?, ..mounts }, SpentTime::of(&folder.data(), name))
        };
        Machine::start(
            command,
            Role { index, name, has_own_work, pauses_programs },
            mounts,
            spent,
            &self.switch,
        )
    }

    fn launch(&self, launch: NodeLaunch, program: &Path, identity: &Path) -> Result<Launched, StartError> {
        let data = self.folder.lock().as_ref().map(RunFolder::data).ok_or_else(is_over)?;
        let mut command = Command::new(program);
        // The node's parent is init.
        command.env(NODE_VARIABLE, "1").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // The machine's folder is read-only, and the node has its own `/tmp`.
        command.env_remove("TMPDIR");
        let (machine, process) = self.machine(command, launch.index)?;

        let machine = Arc::new(machine);
        self.machines.lock().push(machine.clone());
        let fresh = (address_of(launch.index), 0).into();
        Ok(Launched {
            process,
            enclosure: machine,
            identity: identity.to_owned(),
            data,
            fresh,
            clock_ahead_ns: 0,
        })
    }
}

impl Launcher for NamespaceLauncher {
    fn first_ip(&self, node: NodeIndex) -> IpAddr {
        address_of(node).into()
    }

    fn start(
        &self,
        launch: NodeLaunch,
        program: &Path,
        identity: &Path,
    ) -> Boxed<Result<Launched, StartError>> {
        Box::pin(ready(self.launch(launch, program, identity)))
    }

    fn set_network(&self, network: &Network) -> bool {
        self.switch.set_network(network.clone());
        true
    }

    fn counts(&self) -> BTreeMap<Key, Counts> {
        self.switch.counts()
    }

    fn captured(&self) -> Capture {
        self.switch.captured()
    }

    fn usage(&self) -> Option<RunUsage> {
        let mut usage = RunUsage { nodes: BTreeMap::new(), switch: Some(self.switch.usage()) };
        for machine in &*self.machines.lock() {
            let (all, more) = (usage.nodes.entry(machine.index).or_default(), machine.usage());
            all.time += more.time;
            all.memory_kib += more.memory_kib;
        }
        Some(usage)
    }
}

fn is_over() -> io::Error {
    io::Error::other("the run is over")
}
