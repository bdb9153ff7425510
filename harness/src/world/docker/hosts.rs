//! Whether the engines of a run are there, and can share a network.
//!
//! Results name the hosts in `machine.virtualisation`.

use std::fmt;

use regatta_scenario::Scenario;
use serde::Deserialize;

use super::engine::{Engine, each};
use super::error::DockerError;

/// An engine that has answered.
#[derive(Debug, Clone)]
pub(super) struct Host {
    pub(super) engine: Engine,
    info: Info,
}

/// What is read of `docker info`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Info {
    name: String,
    #[serde(rename = "NCPU")]
    cpus: u32,
    /// Whether its kernel can limit processor time, and memory. An engine discards a limit that it cannot set.
    cpu_cfs_quota: Option<bool>,
    memory_limit: Option<bool>,
    server_errors: Option<Vec<String>>,
    swarm: Swarm,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Swarm {
    #[serde(rename = "NodeID")]
    node_id: String,
    /// Whether the engine is a manager.
    control_available: bool,
    remote_managers: Option<Vec<Manager>>,
}

#[derive(Debug, Clone, Deserialize)]
struct Manager {
    #[serde(rename = "NodeID")]
    node_id: String,
}

/// The engines of these contexts; without any, that of the current one. Several are in one swarm.
pub(super) fn find(contexts: &[String]) -> Result<Vec<Host>, DockerError> {
    if let Some((_, twice)) =
        contexts.iter().enumerate().find(|(at, context)| contexts[..*at].contains(context))
    {
        return Err(DockerError::Unsupported(format!("the host `{twice}` is named twice")));
    }
    let mut engines: Vec<Engine> =
        contexts.iter().map(|context| Engine { context: Some(context.clone()) }).collect();
    if engines.is_empty() {
        engines.push(Engine { context: None });
    }

    let hosts = each(engines, Host::ask).into_iter().collect::<Result<Vec<_>, _>>()?;
    manager(&hosts)?;
    Ok(hosts)
}

/// The host on which the network of a run is created.
pub(super) fn manager(hosts: &[Host]) -> Result<&Host, DockerError> {
    if let [only] = hosts {
        return Ok(only);
    }
    let manager = hosts.iter().find(|host| host.info.swarm.control_available);
    let outside: Vec<&Host> =
        hosts.iter().filter(|host| !manager.is_some_and(|it| host.follows(it))).collect();
    if let Some(manager) = manager.filter(|_| outside.is_empty()) {
        return Ok(manager);
    }

    let needs =
        "several hosts need an overlay network, so they must be in one swarm, with a manager among them";
    if manager.is_none() && hosts.iter().any(|host| !host.info.swarm.node_id.is_empty()) {
        return Err(DockerError::Unsupported(format!("{needs}; add the context of a manager to --hosts")));
    }
    let first = manager.unwrap_or(&hosts[0]);
    let mut commands = Vec::new();
    if manager.is_none() {
        commands.push(first.engine.text(&["swarm", "init"]));
    }
    commands.push(first.engine.text(&["swarm", "join-token", "worker"]) + "    # prints TOKEN and ADDRESS");
    let joining = outside.iter().filter(|host| host.engine.context != first.engine.context);
    commands.extend(joining.map(|host| host.engine.text(&["swarm", "join", "--token", "TOKEN", "ADDRESS"])));
    Err(DockerError::Unsupported(format!("{needs}; run:\n  {}", commands.join("\n  "))))
}

impl Host {
    fn ask(engine: Engine) -> Result<Self, DockerError> {
        let unsupported = |reason: String| {
            let of = engine.context.as_ref().map(|context| format!(" of `{context}`")).unwrap_or_default();
            let advice =
                "the world `docker` needs the command `docker` and a running engine; `process` needs neither";
            DockerError::Unsupported(format!("the Docker engine{of} does not answer: {reason}\n{advice}"))
        };
        let text = engine
            .run(&["info", "--format", "{{json .}}"])
            .map_err(|error| unsupported(error.to_string()))?;
        let info: Info = serde_json::from_str(&text).map_err(|error| unsupported(error.to_string()))?;

        // Some versions of the command succeed without an engine.
        match &info.server_errors {
            Some(errors) if !errors.is_empty() => Err(unsupported(errors.join("; "))),
            _ => Ok(Self { engine, info }),
        }
    }

    /// Refuses a scenario with a fault that this engine would accept and discard.
    pub(super) fn supports(&self, scenario: &Scenario) -> Result<(), DockerError> {
        let is_discarded = |fault: &str| match fault {
            "cpu-limit" => self.info.cpu_cfs_quota == Some(false),
            "memory-limit" | "out-of-memory" => self.info.memory_limit == Some(false),
            _ => false,
        };
        let mut faults = scenario.needs.iter().filter(|need| need.0 == "fault kind").map(|need| need.1);
        let Some(fault) = faults.find(|fault| is_discarded(fault)) else { return Ok(()) };
        Err(DockerError::Unsupported(format!(
            "the Docker engine of `{}` discards the limit of the fault `{fault}`, because its kernel or its cgroups lack \
             the controller; `docker info` has a warning",
            self.name()
        )))
    }

    /// Whether it is in the swarm of this manager.
    fn follows(&self, manager: &Self) -> bool {
        self.info
            .swarm
            .remote_managers
            .iter()
            .flatten()
            .any(|known| known.node_id == manager.info.swarm.node_id)
    }

    /// Its context, or else its host name.
    pub(super) fn name(&self) -> &str {
        self.engine.context.as_deref().unwrap_or(&self.info.name)
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} cpus)", self.name(), self.info.cpus)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(context: &str, swarm: &str) -> Host {
        let info =
            serde_json::from_str(&format!(r#"{{"Swarm":{swarm}}}"#)).expect("the output of `docker info`");
        Host { engine: Engine { context: Some(context.to_owned()) }, info }
    }

    const ALONE: &str = r#"{"NodeID":"","ControlAvailable":false,"RemoteManagers":null}"#;
    const MANAGER: &str = r#"{"NodeID":"m","ControlAvailable":true,"RemoteManagers":[{"NodeID":"m"}]}"#;
    const WORKER: &str = r#"{"NodeID":"w","ControlAvailable":false,"RemoteManagers":[{"NodeID":"m"}]}"#;

    #[test]
    fn one_host_needs_no_swarm_and_several_need_a_manager_in_any_place() {
        assert_eq!(manager(&[host("a", ALONE)]).expect("a bridge will do").name(), "a");
        assert_eq!(manager(&[host("a", WORKER), host("b", MANAGER)]).expect("one swarm").name(), "b");
    }

    #[test]
    fn hosts_without_a_common_swarm_are_told_what_to_run() {
        let advice = |a, b| manager(&[host("a", a), host("b", b)]).expect_err("no swarm").to_string();

        let none = advice(ALONE, ALONE);
        assert!(
            none.contains("docker --context a swarm init") && none.contains("--context b swarm join --token"),
            "{none}"
        );
        let half = advice(ALONE, MANAGER);
        assert!(!half.contains("init") && half.contains("--context a swarm join --token"), "{half}");
        assert!(advice(WORKER, WORKER).contains("add the context of a manager"));
    }
}
