//! Where figures come from: the machine, the compiler and the dependencies.

use std::fmt;
use std::process::Command;

use serde::{Deserialize, Serialize};

use super::platform::Platform;
use crate::fnv;

/// The compiler that built the harness.
pub const RUSTC: &str = env!("REGATTA_RUSTC");

/// What precedes the hosts in [`Machine::virtualisation`].
const ON_HOSTS: &str = "docker on ";

/// The commit of the working tree, or `unknown` outside a repository.
#[must_use]
pub fn revision() -> String {
    let output =
        Command::new("git").args(["describe", "--always", "--dirty", "--abbrev=12", "--match="]).output();
    let text = output.ok().filter(|output| output.status.success());
    text.map_or_else(
        || "unknown".to_owned(),
        |output| String::from_utf8_lossy(&output.stdout).trim().to_owned(),
    )
}

/// Where figures come from. Figures of machines with different ids are not compared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Machine {
    /// A hash of processor, number of processors, architecture and virtualisation. Only figures with equal ids are
    /// compared.
    pub id: String,
    /// The processor's model name.
    pub cpu: String,
    /// Available logical processors.
    pub cpus: usize,
    /// The frequency governor, or `unknown`.
    pub governor: String,
    /// `container`, `virtual` (under a hypervisor) or `bare`; or `docker on` and the hosts on which the nodes ran.
    pub virtualisation: String,
    /// The operating system and its kernel.
    pub kernel: String,
    /// The compiler.
    pub rustc: String,
    /// A hash of the lock file that the harness was built with.
    pub lock: String,
    /// Whether the harness was built with optimisation.
    pub optimised: bool,
}

impl Machine {
    /// This one.
    #[must_use]
    pub fn this() -> Self {
        let Platform { cpu, governor, virtualisation, kernel } = Platform::this();
        let cpu = cpu.unwrap_or_else(|| std::env::consts::ARCH.to_owned());
        let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let id = id(&[&cpu, &cpus.to_string(), std::env::consts::ARCH, &virtualisation]);
        let kernel = kernel.unwrap_or_default();
        Self {
            id,
            cpu,
            cpus,
            governor: governor.unwrap_or_else(|| "unknown".to_owned()),
            virtualisation,
            kernel: format!("{} {kernel}", std::env::consts::OS).trim().to_owned(),
            rustc: RUSTC.to_owned(),
            lock: env!("REGATTA_LOCK").to_owned(),
            optimised: !cfg!(debug_assertions),
        }
    }

    /// This machine when it runs the harness, and its nodes are in containers on these hosts. Figures from other hosts are not
    /// compared with its own.
    #[must_use]
    pub fn with_containers_on(&self, hosts: &[String]) -> Self {
        let virtualisation = format!("{ON_HOSTS}{}", hosts.join(", "));
        Self { id: id(&[&self.id, &virtualisation]), virtualisation, ..self.clone() }
    }

    /// The hosts of its containers, if it has any.
    #[must_use]
    pub fn hosts(&self) -> Option<&str> {
        self.virtualisation.strip_prefix(ON_HOSTS)
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {} cpus, {}", self.cpu, self.cpus, self.kernel)?;
        if let Some(hosts) = self.hosts() {
            write!(f, ", nodes on {hosts}")?;
        }
        if self.optimised {
            Ok(())
        } else {
            f.write_str(", NOT OPTIMISED: build with `--release` for figures")
        }
    }
}

fn id(parts: &[&str]) -> String {
    let bytes = parts.iter().flat_map(|part| part.bytes().chain([0]));
    format!("{:016x}", fnv::add_all(fnv::EMPTY, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_is_the_same_each_time_and_another_for_another_machine() {
        assert_eq!(Machine::this().id, Machine::this().id);
        assert_ne!(id(&["a", "2"]), id(&["a", "4"]));
        assert_ne!(id(&["ab", ""]), id(&["a", "b"]), "parts are kept apart");
    }
}
