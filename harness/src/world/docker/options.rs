//! The choices of the world `docker`.

use clap::Args;
use regatta_scenario::document::Machine;

use super::hosts;

/// The choices of the world `docker`.
#[derive(Debug, Clone, Default, Args)]
#[command(about = None, long_about = None)]
pub struct DockerOptions {
    /// Place the nodes on these Docker contexts in turn; several must be in one swarm [default: the current context].
    #[arg(long, value_name = "CONTEXT,…", value_delimiter = ',', value_parser = name, help_heading = "Containers")]
    pub hosts: Vec<String>,
    /// Add the suite to this image, which each host must have [default: an empty one].
    #[arg(long, value_name = "IMAGE", value_parser = name, help_heading = "Containers")]
    pub image: Option<String>,
    /// Whether the nodes that run at the end outlive the run.
    #[arg(skip)]
    pub keep: bool,
}

impl DockerOptions {
    /// Whether hosts or an image are named.
    #[must_use]
    pub fn is_given(&self) -> bool {
        !self.hosts.is_empty() || self.image.is_some()
    }

    /// The options of `regatta run` that name these hosts and this image.
    #[must_use]
    pub fn arguments(&self) -> Vec<String> {
        let hosts = (!self.hosts.is_empty()).then(|| format!("--hosts={}", self.hosts.join(",")));
        hosts.into_iter().chain(self.image.iter().map(|image| format!("--image={image}"))).collect()
    }

    /// Where figures come from that `machine` has had measured in containers. It names the hosts, and has an id of its own.
    ///
    /// # Errors
    /// A message for the user, if an engine does not answer or the hosts are not in one swarm.
    pub fn machine(&self, machine: &Machine) -> Result<Machine, String> {
        let hosts = hosts::find(&self.hosts).map_err(|error| error.to_string())?;
        let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        Ok(machine.with_containers_on(&hosts))
    }
}

/// Reads the name of a context or an image. Docker's own refusal would look like a missing engine or image.
fn name(text: &str) -> Result<String, &'static str> {
    let name = text.trim();
    if name.is_empty() || name.contains(|char: char| char.is_whitespace() || char.is_control()) {
        return Err("expected a name without spaces or line breaks");
    }
    Ok(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_hosts_are_one_argument() {
        let options = DockerOptions { hosts: vec!["east".into(), "west".into()], ..DockerOptions::default() };
        assert_eq!(options.arguments(), ["--hosts=east,west"]);
    }
}
