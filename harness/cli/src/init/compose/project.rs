//! Asks Compose about the project in the current folder.
//!
//! It asks twice. Only the interpolated answer has the canonical form, and the values that decide the structure, such as the tag of
//! an image. Only the other one shows which texts come from variables.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use regatta_text::indented;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The plugin of Docker, and the same program by itself.
const COMMANDS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];

#[derive(Deserialize)]
pub(super) struct Project {
    pub(super) name: String,
    #[serde(default)]
    pub(super) services: BTreeMap<String, Service>,
    #[serde(default)]
    pub(super) secrets: BTreeMap<String, Stored>,
    #[serde(default)]
    pub(super) configs: BTreeMap<String, Stored>,
    /// The answer without interpolation.
    #[serde(skip)]
    pub(super) written: Value,
    /// The variables of the shell and of `.env`.
    #[serde(skip)]
    pub(super) environment: BTreeMap<String, String>,
}

/// The keys that are read from the interpolated answer.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Service {
    pub(super) image: Option<String>,
    pub(super) build: Option<Value>,
    pub(super) environment: BTreeMap<String, Option<String>>,
    pub(super) user: Option<String>,
    pub(super) working_dir: Option<String>,
    pub(super) container_name: Option<String>,
    pub(super) hostname: Option<String>,
    pub(super) networks: BTreeMap<String, Option<Network>>,
    pub(super) links: Vec<String>,
    pub(super) depends_on: BTreeMap<String, Dependency>,
    pub(super) ports: Vec<Port>,
    /// Ports for other services, as in `9000`, `53/udp` or `8000-8010`.
    expose: Vec<String>,
    pub(super) healthcheck: Option<HealthCheck>,
    pub(super) volumes: Vec<Volume>,
    pub(super) secrets: Vec<Granted>,
    pub(super) configs: Vec<Granted>,
    pub(super) restart: Option<String>,
    pub(super) scale: Option<u64>,
    pub(super) deploy: Value,
    pub(super) stop_signal: Option<String>,
    pub(super) stop_grace_period: Option<String>,
    pub(super) privileged: bool,
    pub(super) network_mode: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Network {
    #[serde(default)]
    pub(super) aliases: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Dependency {
    pub(super) condition: String,
}

#[derive(Deserialize)]
pub(super) struct Port {
    pub(super) target: u16,
    pub(super) protocol: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct HealthCheck {
    pub(super) disable: bool,
    pub(super) interval: Option<String>,
    pub(super) retries: Option<u32>,
    pub(super) start_period: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Volume {
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) source: Option<String>,
    pub(super) target: String,
    #[serde(default)]
    pub(super) read_only: bool,
}

/// A secret or a config, as a service names it.
#[derive(Deserialize)]
pub(super) struct Granted {
    pub(super) source: String,
    pub(super) target: Option<String>,
}

/// A secret or a config, as the project defines it.
#[derive(Deserialize)]
pub(super) struct Stored {
    pub(super) file: Option<PathBuf>,
    pub(super) environment: Option<String>,
}

impl Project {
    pub(super) fn ask() -> Result<Self, String> {
        let is_current =
            |words: &&[&str]| config(words, &["--help"]).is_ok_and(|help| help.contains("--environment"));
        let compose = COMMANDS.into_iter().find(is_current).ok_or(
            "reading a Compose file needs `docker compose` or `docker-compose` with the option `config --environment`; \
             install a current Compose, as with `micromamba install -c conda-forge docker-compose`",
        )?;

        let mut project: Self = parse(&config(compose, &["--format=json"])?)?;
        project.written = parse(&config(compose, &["--format=json", "--no-interpolate"])?)?;
        let environment = config(compose, &["--environment"])?;
        let pairs = environment.lines().filter_map(|line| line.split_once('='));
        project.environment = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();

        project.services.retain(|_, service| service.replicas() > 0);
        if project.services.is_empty() {
            return Err("the Compose project starts no service; COMPOSE_PROFILES chooses profiles".to_owned());
        }
        Ok(project)
    }

    /// Each `env_file`, and then `.env`. A variable that has two values keeps its name for that of `.env`.
    pub(super) fn variable_files(&self) -> Vec<PathBuf> {
        let lists =
            self.services.keys().filter_map(|name| self.written["services"][name]["env_file"].as_array());
        let named = lists.flatten().filter_map(|it| it["path"].as_str().or(it.as_str()));
        let mut files = Vec::from_iter(BTreeSet::from_iter(named.map(PathBuf::from)));
        if let Ok(own) = Path::new(".env").canonicalize() {
            files.retain(|file| *file != own);
            files.push(own);
        }
        files
    }

    /// Each service after those that it depends on. Otherwise the project's own code comes last, because it may need the others.
    pub(super) fn in_order(&self) -> Vec<(&str, &Service)> {
        let mut left = Vec::from_iter(self.services.iter().map(|(name, service)| (name.as_str(), service)));
        left.sort_by_key(|(_, service)| service.build.is_some());

        let mut ordered = Vec::new();
        while !left.is_empty() {
            let waits =
                |service: &Service| left.iter().any(|(name, _)| service.depends_on.contains_key(*name));
            // Compose has refused any cycle.
            let next = left.iter().position(|(_, service)| !waits(service)).unwrap_or(0);
            ordered.push(left.remove(next));
        }
        ordered
    }

    /// The name that Compose gives to the image of a service.
    pub(super) fn image_of(&self, name: &str) -> String {
        self.services[name].image.clone().unwrap_or_else(|| format!("{}-{name}", self.name))
    }
}

impl Service {
    pub(super) fn replicas(&self) -> u64 {
        self.scale.or_else(|| self.deploy["replicas"].as_u64()).unwrap_or(1)
    }

    /// The first TCP port that it publishes.
    pub(super) fn port(&self) -> Option<u16> {
        self.ports
            .iter()
            .find(|port| port.protocol.as_deref().is_none_or(|it| it == "tcp"))
            .map(|port| port.target)
    }

    /// The first single TCP port that it exposes to other services.
    pub(super) fn exposed_port(&self) -> Option<u16> {
        self.expose.iter().find_map(|port| port.trim_end_matches("/tcp").parse().ok())
    }
}

/// Returns the output of `config` with these options.
fn config(compose: &[&str], options: &[&str]) -> Result<String, String> {
    let mut command = Command::new(compose[0]);
    command.args(&compose[1..]).arg("config").args(options).stdin(Stdio::null());
    let output = command.output().map_err(|error| format!("Compose cannot be started: {error}"))?;
    if !output.status.success() {
        let why = String::from_utf8_lossy(&output.stderr);
        return Err(format!("Compose cannot read the project: {}", indented(why.trim())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn parse<T: DeserializeOwned>(answer: &str) -> Result<T, String> {
    serde_json::from_str(answer).map_err(|error| format!("the answer of Compose is not understood: {error}"))
}
