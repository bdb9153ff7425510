//! Writes the `[[node]]` and the `[[process]]` of one service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use regatta_harness::internal::{Image, ImageError, Images};
use regatta_scenario::model::Target;
use regatta_text::name_text;
use serde_json::Value;

use super::health::{duration, written};
use super::project::{Project, Service};
use super::texts::Texts;
use super::{Remarks, listed};
use crate::source::toml_string;

/// The keys of a service that the scenario follows. A node has no published ports, so `ports` only tells where the service listens.
const FOLLOWED: [&str; 25] = [
    "build",
    "command",
    "configs",
    "container_name",
    "depends_on",
    "deploy",
    "entrypoint",
    "env_file",
    "environment",
    "expose",
    "healthcheck",
    "image",
    "links",
    "network_mode",
    "networks",
    "ports",
    "profiles",
    "restart",
    "scale",
    "secrets",
    "stop_grace_period",
    "stop_signal",
    "user",
    "volumes",
    "working_dir",
];
/// The keys that cannot work, with the reason.
const REFUSED: [(&str, &str); 5] = [
    ("devices", "a node has no devices of the host"),
    ("gpus", "a node has no devices of the host"),
    ("pid", "a node sees only its own processes"),
    ("provider", "a node needs an image"),
    ("volumes_from", "name a volume in both services instead"),
];

/// One service on its way into the scenario.
pub(super) struct Translation<'a, 'texts> {
    pub(super) project: &'a Project,
    pub(super) name: &'a str,
    pub(super) service: &'a Service,
    /// Its keys without interpolation.
    pub(super) written: &'a Value,
    /// `None` if it is not built or pulled yet.
    pub(super) image: Option<Arc<Image>>,
    pub(super) texts: &'a mut Texts<'texts>,
    pub(super) remarks: &'a mut Remarks,
    /// The keys that the scenario does not follow.
    pub(super) ignored: BTreeSet<String>,
}

/// The lines of a table, each as a key and its value in TOML.
#[derive(Default)]
pub(super) struct Table(Vec<(String, String)>);

impl<'a, 'texts> Translation<'a, 'texts> {
    pub(super) fn new(
        project: &'a Project,
        name: &'a str,
        service: &'a Service,
        images: &Images,
        texts: &'a mut Texts<'texts>,
        remarks: &'a mut Remarks,
    ) -> Self {
        let tag = project.image_of(name);
        let image = images.get(&tag).inspect_err(|error| match error {
            ImageError::Missing(_) => _ = remarks.missing_images.insert(tag.clone()),
            other => remarks.warnings.push(format!("the image `{}` {other}", name_text(&tag))),
        });
        let written = &project.written["services"][name];
        Self { project, name, service, written, image: image.ok(), texts, remarks, ignored: BTreeSet::new() }
    }

    /// Its node, and the port at which requests from outside reach it.
    pub(super) fn entrance(&self) -> Option<(String, u16)> {
        Some((node_name(self.name), self.service.port()?))
    }

    pub(super) fn tables(mut self) -> String {
        self.check_keys();
        let text = format!("\n[[node]]\n{}[[process]]\n{}", self.node().text(), self.process().text());
        if !self.ignored.is_empty() {
            let warning = format!("`{}`: ignored {}", name_text(self.name), listed(&self.ignored));
            self.remarks.warnings.push(warning);
        }
        text
    }

    pub(super) fn refuse(&mut self, key: &str, why: &str) {
        self.remarks.refusals.push(format!("`{}` has `{}`: {why}", name_text(self.name), name_text(key)));
    }

    /// Whether another service waits until it has ended.
    pub(super) fn runs_once(&self) -> bool {
        let mut dependencies =
            self.project.services.values().filter_map(|other| other.depends_on.get(self.name));
        dependencies.any(|it| it.condition == "service_completed_successfully")
    }

    fn check_keys(&mut self) {
        let Service { privileged, network_mode, networks, .. } = self.service;
        if *privileged {
            self.refuse("privileged", "a node has no privileges on the host");
        }
        if let Some(mode) =
            network_mode.as_ref().filter(|mode| !["bridge", "default"].contains(&mode.as_str()))
        {
            self.refuse(
                &format!("network_mode: {mode}"),
                "each node has its own address in the run's network",
            );
        }

        let keys = |value: &'a Value| value.as_object().into_iter().flat_map(|keys| keys.keys());
        for key in
            keys(self.written).filter(|key| !FOLLOWED.contains(&key.as_str()) && !key.starts_with("x-"))
        {
            match REFUSED.iter().find(|(refused, _)| refused == key) {
                Some((_, why)) => self.refuse(key, why),
                None => _ = self.ignored.insert(key.clone()),
            }
        }
        let of_deploy = keys(&self.written["deploy"])
            .filter(|key| !["replicas", "restart_policy"].contains(&key.as_str()));
        self.ignored.extend(of_deploy.map(|key| format!("deploy.{key}")));
        // All nodes reach each other.
        if self
            .project
            .services
            .values()
            .any(|other| !other.networks.keys().any(|it| networks.contains_key(it)))
        {
            self.ignored.insert("networks".to_owned());
        }
    }

    fn node(&self) -> Table {
        let Service { container_name, hostname, networks, .. } = self.service;
        let node = node_name(self.name);
        let count = self.service.replicas();

        let links = self.project.services.values().flat_map(|other| &other.links);
        let linked = links.filter_map(|link| link.strip_prefix(self.name)?.strip_prefix(':'));
        let own =
            networks.values().flatten().flat_map(|it| &it.aliases).chain(container_name).chain(hostname);
        let mut aliases = BTreeSet::from_iter(own.map(String::as_str).chain(linked).chain([self.name]));
        // The members of a group are numbered, so the name of the group is no host name.
        aliases.retain(|alias| *alias != node || count > 1);

        let mut table = Table::default();
        table.add("name", Some(toml_string(&node)));
        table.add("count", (count > 1).then(|| count.to_string()));
        table.add("aliases", (!aliases.is_empty()).then(|| list(aliases)));
        table
    }

    fn process(&mut self) -> Table {
        let Service { user, working_dir, stop_signal, stop_grace_period, .. } = self.service;
        let mut table = Table::default();
        table.add("on", Some(toml_string(&node_name(self.name))));
        table.add("image", Some(toml_string(&self.project.image_of(self.name))));
        table.add("entrypoint", self.command("entrypoint").map(list));
        table.add("command", self.command("command").filter(|words| !words.is_empty()).map(list));
        table.add("user", user.as_deref().map(toml_string));
        table.add("workdir", working_dir.as_deref().map(toml_string));
        table.add_texts("env", self.variables());
        self.add_storage(&mut table);

        table.add("once", self.runs_once().then(|| "true".to_owned()));
        table.add("ready", self.ready());
        table.add("restart", self.restart().map(toml_string));
        table.add("stop_signal", stop_signal.as_ref().map(|it| toml_string(it.trim_start_matches("SIG"))));
        table.add(
            "stop_within",
            stop_grace_period.as_deref().and_then(duration).filter(|it| !it.is_zero()).map(written),
        );
        table
    }

    fn command(&mut self, key: &str) -> Option<Vec<String>> {
        let words = self.texts.words(Some(&self.written[key]).filter(|it| !it.is_null())?);
        if words.is_none() {
            self.refuse(key, "a quote is not closed");
        }
        words
    }

    fn variables(&mut self) -> BTreeMap<String, String> {
        let written: BTreeMap<&str, Value> = match &self.written["environment"] {
            Value::Object(all) => all.iter().map(|(name, value)| (name.as_str(), value.clone())).collect(),
            list => {
                let lines = list.as_array().into_iter().flatten().filter_map(Value::as_str);
                lines
                    .filter_map(|line| line.split_once('='))
                    .map(|(name, value)| (name, value.into()))
                    .collect()
            }
        };

        // Only the interpolated answer also has those of an `env_file`, and those that are passed on from the shell.
        let set = self.service.environment.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let texts = set.map(|(name, value)| match written.get(name.as_str()).filter(|it| !it.is_null()) {
            Some(written) => (name.clone(), self.texts.of(written)),
            None => (name.clone(), self.texts.of_service(self.name, name, &value.replace("$$", "$"))),
        });
        texts.collect()
    }

    fn restart(&self) -> Option<&'static str> {
        let policy = &self.service.deploy["restart_policy"];
        let of_deploy = policy.is_object().then(|| policy["condition"].as_str().unwrap_or("any"));
        match of_deploy.or(self.service.restart.as_deref())?.split(':').next()? {
            "always" | "unless-stopped" | "any" => Some("always"),
            "on-failure" => Some("on-failure"),
            _ => None,
        }
    }
}

impl Table {
    pub(super) fn add(&mut self, key: &str, value: Option<String>) {
        self.0.extend(value.map(|value| (key.to_owned(), value)));
    }

    /// A line for each entry of an inner table.
    pub(super) fn add_texts(&mut self, key: &str, texts: BTreeMap<String, String>) {
        for (name, text) in texts {
            self.0.push((format!("{key}.{}", toml_edit::Key::new(name)), toml_string(&text)));
        }
    }

    fn text(&self) -> String {
        // The keys of an inner table would push all values far to the right.
        let width =
            self.0.iter().filter(|(key, _)| !key.contains('.')).map(|(key, _)| key.len()).max().unwrap_or(0);
        self.0.iter().map(|(key, value)| format!("{key:width$} = {value}\n")).collect::<Vec<_>>().concat()
    }
}

pub(super) fn list(words: impl IntoIterator<Item: AsRef<str>>) -> String {
    format!("[{}]", Vec::from_iter(words.into_iter().map(|word| toml_string(word.as_ref()))).join(", "))
}

/// A node's name is one label of DNS, and no word that chooses nodes. The service's own name becomes an alias.
fn node_name(service: &str) -> String {
    let name = service.to_ascii_lowercase().replace(['_', '.'], "-");
    let name = name.trim_matches('-');
    if Target::is_word(name) || regatta::NodeName::check(name).is_err() {
        format!("{name}-node")
    } else {
        name.to_owned()
    }
}
