//! The programs of one simulation: their tracer, what their machines share, and what the report says about them.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use regatta_os::files::{Files, Remover};
use regatta_os::traced::{self, Layout, Programs, Settings};
use regatta_scenario::Scenario;

use super::inputs::{self, Inputs};
use super::set_ups::SetUps;
use crate::behaviour::SharedState;
use crate::cache::ONLY_THE_OWNER;
use crate::history::Logs;
use crate::image::NodeImages;
use crate::world::pulse::Pulse;
use crate::world::shared_paths::{self, SharedPaths};
use crate::world::sim::Sim;
use crate::world::sim::addresses::subnet_of;

/// What the nodes of a simulation take from the caches.
#[derive(Default)]
pub struct Prepared {
    /// The results of `setup`.
    pub set_ups: SetUps,
    /// The images.
    pub images: NodeImages,
}

/// The programs of one simulation.
pub struct SimPrograms {
    pub(super) tracer: Arc<Programs>,
    pub(super) files: Arc<Files>,
    pub(super) logs: Option<Logs>,
    /// The folder that holds the data folders.
    pub(super) root: PathBuf,
    /// That of each machine, but for its data folder.
    pub(super) layout: Layout,
    pub(super) set_ups: SetUps,
    pub(super) images: NodeImages,
    /// Whether no command sees the files or the variables of the host.
    has_only_images: bool,
    /// The first thing that the host has refused to the harness. It is no fault of a program.
    refusal: OnceLock<String>,
    remover: Mutex<Option<Remover>>,
}

impl SimPrograms {
    /// Why the commands of a scenario cannot be simulated on this host, with the remedy.
    pub fn unsupported(scenario: &Scenario) -> Option<String> {
        let of_host = traced::support().err().map(|why| why.to_string());
        of_host.or_else(|| shared_paths::missing(scenario))
    }

    /// Makes the calling thread the tracer. That thread then has to run `sim`.
    ///
    /// # Errors
    /// The operating system provides no folder or process.
    pub fn start(
        sim: &Sim,
        scenario: &Scenario,
        shared: &SharedState,
        logs: Option<Logs>,
        pulse: Arc<Pulse>,
        Prepared { set_ups, images }: Prepared,
        settings: Settings,
    ) -> io::Result<Arc<Self>> {
        let root = shared.folders.root()?;
        let remover = Remover::start(&root)?;
        fs::set_permissions(&root, Permissions::from_mode(ONLY_THE_OWNER))?;

        let project = shared_paths::project();
        let paths = SharedPaths::of(scenario, &project);
        let layout = Layout {
            data: PathBuf::new(),
            project,
            hosts: shared_paths::hosts(scenario, |node| subnet_of(scenario).address_of(node)),
            visible: paths.visible,
            writable: shared_paths::listed(scenario).collect(),
            container: None,
        };

        let files = shared.folders.shared_files().expect("a host that traces programs also simulates files");
        let settings = Settings {
            may_handle_faults: scenario.has_only_commands(),
            // A program may work for many seconds within one moment of virtual time.
            on_progress: Some(Box::new(move || pulse.beat())),
            ..settings
        };
        let threads = sim.allow_threads(sim.seed);
        let tracer = Programs::new(sim.system.clone(), threads, files.clone(), sim.seed, settings)?;

        let remover = Mutex::new(Some(remover));
        let programs = Self {
            tracer,
            files,
            logs,
            root,
            layout,
            set_ups,
            images,
            has_only_images: scenario.has_only_images(),
            refusal: OnceLock::new(),
            remover,
        };
        Ok(sim.programs.get_or_init(|| Arc::new(programs)).clone())
    }

    /// What runs them.
    pub fn tracer(&self) -> &Programs {
        &self.tracer
    }

    /// What the host has refused to the harness during the run, such as one more namespace.
    pub fn refusal(&self) -> Option<&str> {
        self.refusal.get().map(String::as_str)
    }

    /// Why a fault of the disk has missed its files, and the remedy.
    pub fn missed_fault(&self) -> Option<String> {
        self.files.missed_fault()
    }

    pub(super) fn note_refusal(&self, what: &str, error: &io::Error) {
        self.refusal.get_or_init(|| format!("the harness cannot {what}: {error}"));
    }

    /// What limits the worth of the run, each as a sentence.
    pub fn notes(&self) -> Vec<String> {
        self.tracer.notes()
    }

    /// What a replay needs to find unchanged, by its name in a message: programs, other files, variables and the host.
    pub fn dependencies(&self) -> BTreeMap<String, String> {
        let of_user = inputs::of_user().filter(|_| !self.has_only_images);
        Inputs::of(self)
            .checksums()
            .chain(self.set_ups.checksums())
            .chain(inputs::of_computer())
            .chain(of_user)
            .collect()
    }

    /// Removes all that is left of the run's folder.
    pub fn clean_up(&self) {
        self.remover.lock().take();
    }
}
