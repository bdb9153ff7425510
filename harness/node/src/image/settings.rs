//! What the configuration of an image says about its program, by `config.md` of the OCI's image specification.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

/// The defaults of an image's program. Docker writes `null` for what is absent.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Settings {
    #[serde(deserialize_with = "or_default")]
    pub(super) user: String,
    /// Each as `NAME=value`.
    #[serde(deserialize_with = "or_default")]
    pub(super) env: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) entrypoint: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) cmd: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) working_dir: String,
    #[serde(deserialize_with = "or_default")]
    pub(super) stop_signal: String,
    #[serde(deserialize_with = "or_default")]
    volumes: BTreeMap<String, Empty>,
    #[serde(deserialize_with = "or_default")]
    exposed_ports: BTreeMap<String, Empty>,
    /// The instruction `HEALTHCHECK`.
    pub healthcheck: Option<HealthCheck>,
}

/// How Docker asks whether a container is healthy.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HealthCheck {
    /// `NONE`, or `CMD` and a command, or `CMD-SHELL` and a line of the shell.
    pub test: Vec<String>,
    /// The pause between two checks, in nanoseconds; zero for the default.
    pub interval: u64,
}

/// The format writes a set as an object with empty values.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Empty {}

impl Settings {
    /// The paths of its volumes.
    pub fn volumes(&self) -> impl Iterator<Item = &str> {
        self.volumes.keys().map(String::as_str)
    }

    /// The TCP ports that it exposes.
    pub fn ports(&self) -> impl Iterator<Item = u16> {
        self.exposed_ports.keys().filter_map(|port| port.trim_end_matches("/tcp").parse().ok())
    }
}

pub(super) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}
