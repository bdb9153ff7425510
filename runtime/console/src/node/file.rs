//! Reads and checks the file of a node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};

use regatta::NodeName;
use regatta::cluster::Acl;
use regatta_text::diagnostic::{Diagnostic, Diagnostics, Lines, Problem};
use regatta_text::paths::expand_home;
use regatta_text::{Source, TomlFormat, name_text};
use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, Deserializer};

use super::built_in::ProcessSpec;
use super::seeds::Seeds;
use crate::inquiry::word;

/// `docs/ATTACH.md` describes the keys.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeFile {
    pub(super) name: NodeName,
    pub(super) address: Option<SocketAddr>,
    pub(super) advertise: Option<SocketAddr>,
    pub(super) seeds: Option<Seeds>,
    pub(super) identity: Option<PathBuf>,
    pub(super) acl: Option<PathBuf>,
    pub(super) audit: Option<PathBuf>,
    #[serde(default)]
    pub(super) process: Vec<ProcessSpec>,
}

impl NodeFile {
    /// Reads the file, and checks the ACL that it names. Paths are relative to the file.
    pub(crate) fn read(path: &Path) -> Result<Self, Diagnostics> {
        let file = load(path, |source| Self::parse(source, path.parent().unwrap_or(path)))?;
        file.acl.as_deref().map(load_acl).transpose()?;
        Ok(file)
    }

    fn parse(source: &Source, folder: &Path) -> Result<Self, Problem> {
        let table = FORMAT.parse(source)?;
        let mut file = Self::deserialize(Deserializer::from(table.clone()))
            .map_err(|error| Problem::new(error.span().unwrap_or_default(), error.message()))?;
        let places = Places(table.get_ref());

        file.check_processes(places, &Lines::new(source.text()))?;

        for (key, path) in
            [("identity", &mut file.identity), ("acl", &mut file.acl), ("audit", &mut file.audit)]
        {
            if let Some(path) = path {
                *path = folder.join(expand_home(&path).map_err(|why| Problem::new(places.of(key), why))?);
            }
        }
        Ok(file)
    }

    fn check_processes(&self, places: Places<'_>, lines: &Lines<'_>) -> Result<(), Problem> {
        let mut globals = BTreeMap::new();
        for (index, process) in self.process.iter().enumerate() {
            if process.behaviour.needs_target() && process.to.is_none() {
                let message = format!("a {} needs `to`, a global name", word(process.behaviour));
                return Err(Problem::new(places.of_process(index, "behaviour"), message));
            }

            let Some(name) = &process.global else { continue };
            if let Some(first) = globals.insert(name.as_str(), index) {
                let line = lines.line(places.of_process(first, "global").start);
                let message = format!("two processes have the global name `{name}`");
                return Err(Problem::new(places.of_process(index, "global"), message)
                    .label(format!("already in line {line}"))
                    .help("a global name cannot be taken twice; processes can share a `group`"));
            }
        }
        Ok(())
    }
}

/// Reads the file of an ACL, as [`regatta::cluster::read_acl`] does, and points at a mistake.
///
/// # Errors
/// The first mistake, or why the file cannot be read.
pub fn load_acl(path: &Path) -> Result<Acl, Diagnostics> {
    load(path, |source| {
        if source.text().trim().is_empty() {
            return Err(Problem::new(0..0, "the ACL is empty").help("to deny everything, write `grant = []`"));
        }
        Acl::from_source(source)
    })
}

fn load<T>(path: &Path, parse: impl FnOnce(&Source) -> Result<T, Problem>) -> Result<T, Diagnostics> {
    let source = Source::read(path, Source::BYTES_MAX)
        .map_err(|error| vec![Diagnostic::whole_file(name_text(path), format!("cannot be read: {error}"))])?;
    parse(&source).map_err(|problem| vec![source.diagnostic(path, problem)].into())
}

/// Where the values of a file stand.
#[derive(Clone, Copy)]
struct Places<'a>(&'a DeTable<'a>);

impl Places<'_> {
    fn of(self, key: &str) -> Range<usize> {
        self.0.get(key).map(Spanned::span).unwrap_or_default()
    }

    fn of_process(self, index: usize, key: &str) -> Range<usize> {
        let value = || self.0.get("process")?.get_ref().get(index)?.get_ref().get(key);
        value().map(Spanned::span).unwrap_or_default()
    }
}

const FORMAT: TomlFormat = TomlFormat::new("node file", 1);
