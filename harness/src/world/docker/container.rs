//! The container of one start of a node.
//!
//! The harness controls the node, and sends it its identity, through standard input and output.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::process::Child;
use std::sync::Arc;

use parking_lot::Mutex;
use regatta_node::world::{
    Boxed, Clocks, ContainerChange, Enclosure, IN_CONTAINER, NODE_VARIABLE, NodeError, TEMPORARY, ToContainer,
};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use tokio::task::spawn_blocking;

use super::bundle::DATA;
use super::clock::RoundTrip;
use super::engine::{ANSWER_WITHIN, Engine, within};
use super::error::DockerError;
use super::leftovers::{KEEP, Labels};
use super::network::Network;

/// The exit code of `docker run` if the engine has failed, and not the program.
const ENGINE_FAILED: i32 = 125;
/// What the `main` of a suite may print before it becomes a node.
const PREAMBLE_BYTES_MAX: u64 = 1 << 20;
/// The time in which a limit of processor time counts.
const CPU_PERIOD_US: f64 = 100_000.0;
/// Docker cannot take a limit of memory away, only raise it.
const UNLIMITED_BYTES: u64 = 1 << 50;

/// What a container is started with.
#[derive(Clone)]
pub(super) struct Blueprint {
    pub(super) engine: Engine,
    pub(super) network: Arc<Network>,
    pub(super) name: String,
    pub(super) image: String,
    /// The command that starts its program.
    pub(super) entry: Vec<String>,
    pub(super) ip: Ipv4Addr,
}

/// A container that was started.
pub(super) struct Container {
    pub(super) blueprint: Blueprint,
    /// Its `docker run`, which leads a process group, and ends when the container is removed.
    client: Pid,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_frozen: bool,
    is_kept: bool,
    /// While it is off the network: the address with which it returns.
    returns_as: Option<Ipv4Addr>,
    /// The first signal that did not arrive.
    failure: Option<DockerError>,
}

/// The pipes to the program in a container, before it is told which node it is. Dropping them ends it.
pub(super) struct Pipes(pub(super) Child);

impl Container {
    /// Has the engine start it, without waiting for that.
    pub(super) fn spawn(
        blueprint: Blueprint,
        labels: &Labels,
        keep: bool,
    ) -> Result<(Arc<Self>, Pipes), DockerError> {
        let Blueprint { engine, network, name, image, entry, ip } = &blueprint;
        let [run, owner] = labels.pairs();
        let volume =
            format!("source={},target={DATA},volume-label={run},volume-label={owner}", labels.name());

        let mut command =
            engine.command(&["run", "--interactive", "--rm", "--pull=never", "--sig-proxy=false"]);
        command.args([
            "--cap-drop=ALL",
            "--security-opt=no-new-privileges",
            "--no-healthcheck",
            "--log-driver=none",
        ]);
        command.args(["--name", name, "--network", &network.name, "--ip", &ip.to_string()]);
        command.args(labels.options()).arg(format!("--label={KEEP}={keep}"));
        command
            .args([format!("--mount=type=volume,{volume}"), format!("--tmpfs={TEMPORARY}:exec,mode=1777")]);
        command.args([
            &format!("--env={NODE_VARIABLE}={IN_CONTAINER}"),
            "--env=RUST_LOG",
            "--env=RUST_BACKTRACE",
        ]);
        command.args(["--entrypoint", &entry[0], image]).args(&entry[1..]);

        let process = command.spawn().map_err(DockerError::io("`docker` cannot be started"))?;
        let container = Self { blueprint, client: Pid::from_child(&process), state: Mutex::default() };
        Ok((Arc::new(container), Pipes(process)))
    }

    /// Asks the program for its clocks, which waits for its start.
    pub(super) fn ask_clocks(&self, pipes: &mut Pipes, times: usize) -> Result<Vec<RoundTrip>, DockerError> {
        let asked = within(ANSWER_WITHIN, self.client, || (0..times).map(|_| pipes.round_trip()).collect());
        match asked {
            Some(Ok(trips)) => return Ok(trips),
            Some(Err::<_, io::Error>(_)) => {}
            None => return Err(DockerError::Silent(format!("within {} s", ANSWER_WITHIN.as_secs()))),
        }

        let (code, log) = within(ANSWER_WITHIN, self.client, || pipes.end()).unwrap_or_default();
        Err(match code {
            Some(ENGINE_FAILED) => {
                DockerError::Command { command: self.blueprint.engine.text(&["run"]), reason: log }
            }
            Some(code) => DockerError::Silent(format!("exit code {code} {log}").trim().to_owned()),
            None => DockerError::Silent(log),
        })
    }

    /// Whether its `docker run` is still there.
    pub(super) fn has_client(&self) -> bool {
        let without_reaping = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        matches!(waitid(WaitId::Pid(self.client), without_reaping), Ok(None))
    }

    pub(super) fn is_kept(&self) -> bool {
        self.state.lock().is_kept
    }

    /// The error of a signal that did not arrive, although the container ran.
    pub(super) fn take_failure(&self) -> Option<DockerError> {
        self.state.lock().failure.take()
    }

    /// Runs a command whose last argument is the container.
    fn docker(&self, arguments: &[&str]) -> Result<(), DockerError> {
        self.blueprint.engine.run(&[arguments, &[&self.blueprint.name]].concat()).map(drop)
    }

    fn signal(&self, signal: Signal) {
        let mut state = self.state.lock();
        let freezes = signal == Signal::STOP;
        let sent = match signal {
            _ if !self.has_client() => return,
            // The freezer stops all processes of the container, as the signal stops a process group.
            Signal::STOP | Signal::CONT if state.is_frozen == freezes => return,
            Signal::STOP | Signal::CONT => {
                state.is_frozen = freezes;
                self.docker(&[if freezes { "pause" } else { "unpause" }])
            }
            _ => self.docker(&["kill"]),
        };

        let runs =
            || self.blueprint.engine.run(&["inspect", "--format={{.State.Running}}", &self.blueprint.name]);
        if let Err(error) = sent
            && runs().is_ok_and(|runs| runs == "true")
        {
            state.failure.get_or_insert(error);
        }
    }

    fn change(&self, change: ContainerChange) -> Result<Option<IpAddr>, DockerError> {
        let mut state = self.state.lock();
        let network = &self.blueprint.network;
        match (change, state.returns_as) {
            (ContainerChange::Disconnect, None) => {
                let next = network.fresh_address()?;
                self.docker(&["network", "disconnect", &network.name])?;
                state.returns_as = Some(next);
                return Ok(Some(next.into()));
            }
            (ContainerChange::Reconnect, Some(ip)) => {
                self.docker(&["network", "connect", "--ip", &ip.to_string(), &network.name])?;
                state.returns_as = None;
            }
            (ContainerChange::Disconnect | ContainerChange::Reconnect, _) => {}
            (ContainerChange::Cpus(cpus), _) => {
                let quota_us = cpus.map_or(-1.0, |cpus| (cpus * CPU_PERIOD_US).round());
                self.docker(&[
                    "update",
                    &format!("--cpu-period={CPU_PERIOD_US}"),
                    &format!("--cpu-quota={quota_us}"),
                ])?;
            }
            (ContainerChange::Memory(bytes), _) => {
                let bytes = bytes.unwrap_or(UNLIMITED_BYTES);
                // The second limit is that of memory and swap together.
                self.docker(&["update", &format!("--memory={bytes}"), &format!("--memory-swap={bytes}")])?;
            }
            (ContainerChange::Keep, _) => {
                state.is_kept = true;
                let _ended = kill_process_group(self.client, Signal::KILL);
            }
        }
        Ok(None)
    }
}

/// A container for the backend, which must not block.
pub(super) struct ContainerHandle(pub(super) Arc<Container>);

impl Enclosure for ContainerHandle {
    fn signal(&self, signal: Signal) -> Boxed<()> {
        let container = self.0.clone();
        let sent = spawn_blocking(move || container.signal(signal));
        Box::pin(async move { drop(sent.await) })
    }

    /// All of its processes end with its program, which ends with its stdin. The end of the run removes a frozen one.
    fn abandon(&self) -> bool {
        false
    }

    fn is_container(&self) -> bool {
        true
    }

    fn change(&self, change: ContainerChange) -> Boxed<Result<Option<IpAddr>, NodeError>> {
        let container = self.0.clone();
        let changed = spawn_blocking(move || container.change(change));
        Box::pin(async move { changed.await.map_err(NodeError::new)?.map_err(NodeError::new) })
    }
}

impl Pipes {
    pub(super) fn write(&mut self, line: &ToContainer) -> io::Result<()> {
        let stdin = self.0.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        stdin.write_all((serde_json::to_string(line)? + "\n").as_bytes())
    }

    fn round_trip(&mut self) -> io::Result<RoundTrip> {
        let sent = Clocks::now();
        self.write(&ToContainer::Clocks)?;
        // After its answer the program writes nothing until it is asked, so this buffer takes nothing away.
        let stdout = self.0.stdout.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        for line in BufReader::new(stdout.take(PREAMBLE_BYTES_MAX)).split(b'\n') {
            if let Ok(answer) = serde_json::from_slice(&line?) {
                return Ok(RoundTrip { sent, answer, received: Clocks::now() });
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }

    /// Ends the program, and waits until its container is removed. Returns the exit code, and what was written to the stderr.
    pub(super) fn end(&mut self) -> (Option<i32>, String) {
        self.0.stdin.take();
        let mut log = String::new();
        if let Some(mut stderr) = self.0.stderr.take() {
            let _partial = stderr.read_to_string(&mut log);
        }
        (self.0.wait().ok().and_then(|status| status.code()), log.trim().to_owned())
    }
}
