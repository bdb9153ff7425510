//! Writes the `volumes`, `mounts` and `files` of a service.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use regatta_scenario::model::is_place;
use regatta_text::{files, name_text};

use super::project::{Granted, Volume};
use super::service::{Table, Translation, list};
use crate::init::package::relative;

/// By the paths in the image.
#[derive(Default)]
struct Storage {
    volumes: Vec<String>,
    mounts: BTreeMap<String, String>,
    files: BTreeMap<String, String>,
}

impl Translation<'_, '_> {
    pub(super) fn add_storage(&mut self, table: &mut Table) {
        let service = self.service;
        let mut storage = Storage::default();
        service.volumes.iter().for_each(|volume| self.add_volume(volume, &mut storage));
        service.secrets.iter().for_each(|secret| self.add_secret(secret, &mut storage));
        service.configs.iter().for_each(|config| self.add_config(config, &mut storage));

        table.add("volumes", (!storage.volumes.is_empty()).then(|| list(&storage.volumes)));
        table.add_texts("mounts", storage.mounts);
        table.add_texts("files", storage.files);
    }

    fn add_volume(&mut self, volume: &Volume, storage: &mut Storage) {
        let Volume { kind, target, .. } = volume;
        self.ignored.extend(volume.read_only.then(|| ":ro".to_owned()));
        let source = volume.source.as_deref().unwrap_or_default();
        let is_special = fs::metadata(source).is_ok_and(|it| !it.is_file() && !it.is_dir());
        match kind.as_str() {
            "bind"
                if is_special
                    || source.ends_with(".sock")
                    || !is_place(target.as_ref())
                    || !is_place(source.as_ref()) =>
            {
                self.refuse(source, "a node cannot use the sockets, the devices or the kernel of the host");
            }
            "bind" if !self.holds_data(source) => {
                let path = in_project(source);
                if Path::new(&path).is_absolute() {
                    let warning =
                        format!("`{}`: other machines may lack {}", name_text(self.name), name_text(&path));
                    self.remarks.warnings.push(warning);
                }
                storage.mounts.insert(target.clone(), path);
            }
            "bind" => {
                let warning = format!(
                    "`{}`: {} becomes a new volume",
                    name_text(self.name),
                    name_text(in_project(source))
                );
                self.remarks.warnings.push(warning);
                storage.volumes.push(self.volume(&in_project(source), volume));
            }
            "volume" => storage.volumes.push(self.volume(source, volume)),
            other => _ = self.ignored.insert(format!("volumes of the type {other}")),
        }
    }

    /// Whether a folder of the host is where services keep data, and not where they find code or settings.
    fn holds_data(&self, source: &str) -> bool {
        let all = self
            .project
            .services
            .iter()
            .flat_map(|(name, it)| it.volumes.iter().map(move |volume| (name, volume)));
        let mut writers =
            all.filter(|(_, it)| it.source.as_deref() == Some(source) && !it.read_only).peekable();
        if writers.peek().is_none() || Path::new(source).is_file() {
            return false;
        }

        // Git keeps no empty folder, so projects put a hidden file there. A database often forbids others to read its folder.
        let entries = fs::read_dir(source).into_iter().flatten().flatten();
        let is_empty =
            entries.map(|entry| entry.file_name()).all(|name| name.as_encoded_bytes().starts_with(b".git"));
        let of_image = || self.image.iter().flat_map(|image| image.settings.volumes());
        is_empty
            || writers.any(|(name, it)| {
                name == self.name && of_image().any(|path| Path::new(path).starts_with(&it.target))
            })
    }

    /// An entry of `volumes`. It has a name only if several nodes use it, because no power cut reaches it then.
    fn volume(&self, name: &str, Volume { source, target, .. }: &Volume) -> String {
        let has_it = |volume: &Volume| source.is_some() && volume.source == *source;
        let users = self.project.services.values().filter(|it| it.volumes.iter().any(has_it));
        if users.map(super::project::Service::replicas).sum::<u64>() < 2 {
            return target.clone();
        }
        let name = name.replace(|it: char| !it.is_ascii_alphanumeric() && it != '_', "-");
        format!("{}:{target}", name.trim_start_matches(['-', '_']))
    }

    fn add_secret(&mut self, Granted { source, target }: &Granted, storage: &mut Storage) {
        let path =
            Path::new("/run/secrets").join(target.as_ref().unwrap_or(source)).to_string_lossy().into_owned();
        let stored = self.project.secrets.get(source);
        // As a mount, its content would be no secret to the reports.
        let text = match stored.map(|it| (&it.file, &it.environment)) {
            Some((Some(file), _)) => self.texts.of_file(source, &in_project(file)),
            Some((_, Some(variable))) => self.texts.of(&format!("${variable}").into()),
            _ => return self.refuse("secrets", "an external secret exists only in the engine"),
        };
        storage.files.insert(path, text);
    }

    fn add_config(&mut self, Granted { source, target }: &Granted, storage: &mut Storage) {
        let path = Path::new("/").join(target.as_ref().unwrap_or(source)).to_string_lossy().into_owned();
        let content = &self.project.written["configs"][source]["content"];
        match self.project.configs.get(source).map(|it| (&it.file, &it.environment)) {
            Some((Some(file), _)) => _ = storage.mounts.insert(path, in_project(file)),
            Some((_, Some(variable))) => {
                _ = storage.files.insert(path, self.texts.of(&format!("${variable}").into()));
            }
            _ if content.is_string() => _ = storage.files.insert(path, self.texts.of(content)),
            _ => self.refuse("configs", "an external config exists only in the engine"),
        }
    }
}

/// The way to a path of the host from the folder of the project, unless the path has nothing to do with the project.
pub(super) fn in_project(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    let project = Path::new(".").join(files::project()).canonicalize().unwrap_or_default();
    let is_near = project.parent().is_some_and(|above| above.parent().is_some() && path.starts_with(above));
    let way = if is_near || path.starts_with(&project) { relative(path, &project) } else { path.to_owned() };
    if way.as_os_str().is_empty() { ".".to_owned() } else { way.to_string_lossy().into_owned() }
}
