//! Reads and checks the file of a node. [`NodeSettings`] reads all of it but the processes.

use std::collections::BTreeMap;
use std::path::Path;

use regatta::NodeSettings;
use regatta::cluster::Acl;
use regatta_text::diagnostic::{Diagnostic, Diagnostics, Lines, Problem};
use regatta_text::{Source, name_text};
use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, ValueDeserializer};

use super::built_in::ProcessSpec;
use crate::inquiry::word;

#[derive(Debug)]
pub(crate) struct NodeFile {
    pub(crate) settings: NodeSettings,
    pub(super) processes: Vec<ProcessSpec>,
}

impl NodeFile {
    /// Reads the file, if there is one, and the variables. Checks the ACL that they name.
    pub(crate) fn read(path: Option<&Path>) -> Result<Self, Diagnostics> {
        let (settings, file) =
            NodeSettings::of_command(path, PROCESSES).map_err(|error| vec![error.into_diagnostic()])?;
        let processes = match file {
            Some((path, source)) => {
                processes(&source).map_err(|problem| vec![source.diagnostic(path, problem)])?
            }
            None => Vec::new(),
        };

        settings.acl_file().map(load_acl).transpose()?;
        Ok(Self { settings, processes })
    }
}

fn processes(source: &Source) -> Result<Vec<ProcessSpec>, Problem> {
    let mistake = |error: toml::de::Error| Problem::new(error.span().unwrap_or_default(), error.message());
    let table = DeTable::parse(source.text()).map_err(mistake)?;
    let Some(list) = table.get_ref().get(PROCESSES) else { return Ok(Vec::new()) };
    let processes =
        Vec::<ProcessSpec>::deserialize(ValueDeserializer::from(list.clone())).map_err(mistake)?;

    let place = |index: usize, key: &str| {
        let value = list.get_ref().get(index).and_then(|process| process.get_ref().get(key));
        value.map(Spanned::span).unwrap_or_default()
    };
    let mut globals = BTreeMap::new();
    for (index, process) in processes.iter().enumerate() {
        if process.behaviour.needs_target() && process.to.is_none() {
            let message = format!("a {} needs `to`, a global name", word(process.behaviour));
            return Err(Problem::new(place(index, "behaviour"), message));
        }

        let Some(name) = &process.global else { continue };
        if let Some(first) = globals.insert(name.as_str(), index) {
            let line = Lines::new(source.text()).line(place(first, "global").start);
            let message = format!("two processes have the global name `{name}`");
            return Err(Problem::new(place(index, "global"), message)
                .label(format!("already in line {line}"))
                .help("a global name cannot be taken twice; processes can share a `group`"));
        }
    }
    Ok(processes)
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

/// The key of the processes.
const PROCESSES: &str = "process";
