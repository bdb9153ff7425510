//! Everything that one run has on the engines, from the image to the clean-up.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use regatta_node::world::{Boxed, Files, Launched, Launcher, NodeLaunch, StartError, ToContainer};
use regatta_os::NodeIndex;
use regatta_scenario::Scenario;
use regatta_scenario::document::Machine;
use regatta_scenario::model::StartMode;
use regatta_text::shell::quoted;

use super::bundle::{Bundle, DATA};
use super::clock::{HostClock, ROUND_TRIPS};
use super::container::{Blueprint, Container, ContainerHandle, Pipes};
use super::engine::{Engine, each, patiently};
use super::error::DockerError;
use super::hosts;
use super::image::Images;
use super::leftovers::{Kind, Labels, operators_folder, sweep};
use super::network::Network;
use super::options::DockerOptions;
use crate::world::cluster::KeptNode;

/// The containers of one run. [`close`](Self::close) removes them.
pub(crate) struct DockerRun {
    options: DockerOptions,
    scenario: Arc<Scenario>,
    labels: Labels,
    images: Images,
    hosts: Vec<RunHost>,
    /// The engine that has the network.
    manager: Engine,
    network: OnceLock<Arc<Network>>,
    /// For each node. They are chosen together, so that a service knows those of its peers.
    first_ips: OnceLock<Vec<Ipv4Addr>>,
    /// For each program; the first one is that of the suite.
    programs: Vec<(PathBuf, Bundle)>,
    state: Mutex<State>,
}

struct RunHost {
    host: hosts::Host,
    /// The image of each program.
    images: OnceLock<Vec<String>>,
    clock: OnceLock<HostClock>,
}

#[derive(Default)]
struct State {
    /// All that were started, with their nodes.
    containers: Vec<(NodeIndex, Arc<Container>)>,
    /// Containers that are up for the first start of their node.
    waiting: BTreeMap<NodeIndex, (Arc<Container>, Pipes)>,
    is_closed: bool,
}

impl DockerRun {
    /// Finds the engines, and reads the programs with which nodes can start. Creates nothing.
    pub(crate) fn open(
        options: &DockerOptions,
        scenario: Arc<Scenario>,
        programs: &[PathBuf],
    ) -> Result<Arc<Self>, DockerError> {
        let hosts = hosts::find(&options.hosts)?;
        hosts.iter().try_for_each(|host| host.supports(&scenario))?;
        let bundles = programs.iter().map(|program| Ok((program.clone(), Bundle::of(program)?)));
        Ok(Arc::new(Self {
            options: options.clone(),
            scenario,
            labels: Labels::new(),
            programs: bundles.collect::<Result<_, DockerError>>()?,
            images: Images::open(&programs[0])?,
            manager: hosts::manager(&hosts)?.engine.clone(),
            hosts: hosts
                .into_iter()
                .map(|host| RunHost { host, images: OnceLock::new(), clock: OnceLock::new() })
                .collect(),
            network: OnceLock::new(),
            first_ips: OnceLock::new(),
            state: Mutex::default(),
        }))
    }

    /// Creates images and network. Then starts the containers of the nodes that start with the run, all at the same time, each
    /// with the program that `program_of` names.
    pub(crate) fn prepare<'a>(
        self: &Arc<Self>,
        program_of: impl Fn(NodeIndex) -> &'a Path + Sync,
        is_stopped: impl Fn() -> bool,
    ) -> Result<Arc<dyn Launcher>, DockerError> {
        let go_on = || if is_stopped() { Err(DockerError::Interrupted) } else { Ok(()) };
        sweep(&self.engines(), &self.labels);
        each(&self.hosts, |host| self.import(host)).into_iter().collect::<Result<(), _>>()?;
        go_on()?;
        let network = Network::create(&self.manager, self.hosts.len(), &self.labels)?;
        let network = self.network.get_or_init(|| Arc::new(network));
        let first_ips =
            self.scenario.nodes.iter().map(|_| network.fresh_address()).collect::<Result<_, _>>()?;
        self.first_ips.get_or_init(|| first_ips);
        go_on()?;

        let nodes = self.scenario.nodes.iter().enumerate().filter(|(_, node)| node.start == StartMode::Auto);
        let booted = each(nodes, |(index, _)| Ok((index, self.boot(index, program_of(index), None)?)));
        let mut waiting = booted.into_iter().collect::<Result<BTreeMap<_, _>, DockerError>>()?;
        // The machines are quiet now.
        for (index, (container, pipes)) in &mut waiting {
            self.clock(*index, container, pipes)?;
        }
        self.state.lock().waiting = waiting;
        Ok(Arc::new(DockerLauncher(self.clone())))
    }

    /// This machine with the hosts.
    pub(crate) fn machine(&self) -> Machine {
        Machine::this()
            .with_containers_on(&self.hosts.iter().map(|it| it.host.to_string()).collect::<Vec<_>>())
    }

    /// The clocks of the hosts, if those were named.
    pub(crate) fn clocks(&self) -> Vec<HostClock> {
        let named = self.hosts.iter().filter(|it| it.host.engine.context.is_some());
        named.filter_map(|host| host.clock.get().cloned()).collect()
    }

    /// Stores the identities that attach to kept nodes. Returns what to type for that and to end them, each with a label.
    pub(crate) fn hand_over(&self, kept: &[KeptNode]) -> Result<Vec<(String, String)>, StartError> {
        let containers = self.kept();
        let mut commands = Vec::new();
        for node in kept {
            let Some((_, container)) = containers.iter().find(|(index, _)| *index == node.index) else {
                continue;
            };
            let Blueprint { engine, name, entry, .. } = &container.blueprint;
            let addr = node.addr.to_string();

            // This machine is on the network only if that is a bridge of its own engine.
            let command = if self.options.hosts.is_empty() {
                let folder = operators_folder(&self.labels.run)?.join(node.index.to_string());
                node.operator.save(&folder)?;
                format!("regatta attach {addr} --identity {}", quoted(folder))
            } else {
                let entry: Vec<&str> = entry.iter().map(String::as_str).collect();
                let attach = ["attach", &addr, "--identity", &node.operator_inside.to_string_lossy()];
                engine.text(&[&["exec", "-i", name], &entry[..], &attach].concat())
            };
            commands.push((format!("kept {}", self.scenario.nodes[node.index].name), command));
        }

        for engine in self.engines() {
            let blueprints = containers.iter().map(|(_, container)| &container.blueprint);
            let names: Vec<&str> =
                blueprints.filter(|it| it.engine.context == engine.context).map(|it| &*it.name).collect();
            if !names.is_empty() {
                commands
                    .push(("end with".to_owned(), engine.text(&[&["rm", "--force"], &names[..]].concat())));
            }
        }
        Ok(commands)
    }

    /// Removes all that is not kept, and the suite's other images. Returns what has gone wrong with the containers.
    pub(crate) fn close(&self) -> Vec<DockerError> {
        let (containers, waiting) = {
            let mut state = self.state.lock();
            state.is_closed = true;
            (state.containers.clone(), std::mem::take(&mut state.waiting))
        };
        let kept: Vec<String> =
            self.kept().iter().map(|(_, container)| container.blueprint.name.clone()).collect();
        let remove = |kind: Kind, engine: &Engine| kind.remove_of(engine, &self.labels, &kept);

        let mut results = each(self.engines(), |engine| {
            // A `docker run` that is still there may have yet to create its container.
            patiently(|| {
                let is_last = !containers
                    .iter()
                    .any(|(_, it)| it.blueprint.engine.context == engine.context && it.has_client());
                remove(Kind::Container, engine)?;
                let reason = "it has not ended".to_owned();
                if is_last {
                    Ok(())
                } else {
                    Err(DockerError::Command { command: engine.text(&["run"]), reason })
                }
            })?;
            if kept.is_empty() { remove(Kind::Volume, engine) } else { Ok(()) }
        });
        if kept.is_empty() {
            results.push(remove(Kind::Network, &self.manager));
        }
        if results.iter().all(Result::is_ok) {
            waiting.into_values().for_each(|(_, mut pipes)| drop(pipes.end()));
        }

        if self.images.release() {
            let imported =
                self.hosts.iter().filter_map(|it| Some((&it.host.engine, it.images.get()?.first()?)));
            each(imported, |(engine, latest)| self.images.retire(engine, latest));
        }
        let failures = containers.iter().filter_map(|(_, container)| container.take_failure());
        failures.chain(results.into_iter().filter_map(Result::err)).collect()
    }

    fn engines(&self) -> Vec<&Engine> {
        self.hosts.iter().map(|it| &it.host.engine).collect()
    }

    fn host_of(&self, index: NodeIndex) -> &RunHost {
        &self.hosts[index % self.hosts.len()]
    }

    fn kept(&self) -> Vec<(NodeIndex, Arc<Container>)> {
        let all = self.state.lock().containers.clone();
        all.into_iter().filter(|(_, container)| container.is_kept()).collect()
    }

    fn import(&self, host: &RunHost) -> Result<(), DockerError> {
        let base = self.options.image.as_deref();
        let images = self
            .programs
            .iter()
            .map(|(_, bundle)| self.images.ensure(&host.host.engine, bundle, base, &self.labels));
        let images = images.collect::<Result<_, _>>()?;
        host.images.get_or_init(|| images);
        Ok(())
    }

    /// The image of a program on the host of a node, and the command that starts it there.
    fn image_of(&self, index: NodeIndex, program: &Path) -> (&String, &Vec<String>) {
        let number =
            self.programs.iter().position(|(path, _)| path == program).expect("`open` gets all programs");
        let images = self.host_of(index).images.get().expect("`prepare` has imported them");
        (&images[number], &self.programs[number].1.entry)
    }

    fn first_ip(&self, index: NodeIndex) -> Ipv4Addr {
        self.first_ips.get().expect("`prepare` has chosen them")[index]
    }

    /// Starts a container, at the node's first address unless `ip` is given, and waits until its program answers.
    fn boot(
        &self,
        index: NodeIndex,
        program: &Path,
        ip: Option<Ipv4Addr>,
    ) -> Result<(Arc<Container>, Pipes), DockerError> {
        let network = self.network.get().expect("`prepare` has created it");
        let (image, entry) = self.image_of(index, program);
        let node =
            self.scenario.nodes[index].name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        let blueprint = Blueprint {
            engine: self.host_of(index).host.engine.clone(),
            network: network.clone(),
            name: format!("{}-{node:.32}", self.labels.name()),
            image: image.clone(),
            entry: entry.clone(),
            ip: ip.unwrap_or_else(|| self.first_ip(index)),
        };

        patiently(|| {
            let (container, mut pipes) = {
                let mut state = self.state.lock();
                if state.is_closed {
                    return Err(DockerError::Interrupted);
                }
                let name = format!("{}-{}", blueprint.name, state.containers.len() + 1);
                let spawned = Container::spawn(
                    Blueprint { name, ..blueprint.clone() },
                    &self.labels,
                    self.options.keep,
                )?;
                state.containers.push((index, spawned.0.clone()));
                spawned
            };
            container.ask_clocks(&mut pipes, 1)?;
            Ok((container, pipes))
        })
    }

    /// The clock of a node's host. The first container there measures it.
    fn clock(
        &self,
        index: NodeIndex,
        container: &Container,
        pipes: &mut Pipes,
    ) -> Result<&HostClock, DockerError> {
        let RunHost { host, clock, .. } = self.host_of(index);
        if let Some(known) = clock.get() {
            return Ok(known);
        }
        let measured = HostClock::estimate(host.name(), &container.ask_clocks(pipes, ROUND_TRIPS)?);
        Ok(clock.get_or_init(|| measured.expect("there were round trips")))
    }

    fn launch(&self, launch: NodeLaunch, program: &Path, identity: Files) -> Result<Launched, StartError> {
        let waiting = self.state.lock().waiting.remove(&launch.index);
        let image = self.image_of(launch.index, program).0;
        let last_ip =
            launch.addr.and_then(|addr| if let IpAddr::V4(ip) = addr.ip() { Some(ip) } else { None });
        let (container, mut pipes) =
            match waiting.filter(|(container, _)| container.blueprint.image == *image) {
                Some(waiting) => waiting,
                None => self.boot(launch.index, program, last_ip)?,
            };
        let clock_ahead_ns = self.clock(launch.index, &container, &mut pipes)?.monotonic_offset_ns;

        let folder = identity.folder.clone();
        pipes.write(&ToContainer::Files(identity))?;
        pipes.write(&ToContainer::Start)?;

        Ok(Launched {
            process: pipes.0,
            identity: folder,
            data: DATA.into(),
            fresh: SocketAddr::from((container.blueprint.ip, 0)),
            clock_ahead_ns,
            enclosure: Arc::new(ContainerHandle(container)),
        })
    }
}

struct DockerLauncher(Arc<DockerRun>);

impl Launcher for DockerLauncher {
    fn first_ip(&self, node: NodeIndex) -> IpAddr {
        self.0.first_ip(node).into()
    }

    fn start(
        &self,
        launch: NodeLaunch,
        program: &Path,
        identity: &Path,
    ) -> Boxed<Result<Launched, StartError>> {
        let run = self.0.clone();
        let program = program.to_owned();
        let identity = Files::read(identity);
        Box::pin(async move {
            tokio::task::spawn_blocking(move || run.launch(launch, &program, identity?)).await?
        })
    }
}
