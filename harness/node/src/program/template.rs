//! Fills in the placeholders of a text.

use std::ffi::OsString;

use regatta_scenario::model::{CommandLine, NodeFact, PROGRAM_SEEDS, Piece, Template};
use regatta_scenario::random::Random;

use super::files::CommandFiles;
use crate::behaviour::Setup;

/// The text for the process of this setup.
///
/// # Errors
/// A variable is not set, or a folder cannot be found.
pub(super) fn fill(template: &Template, setup: &Setup) -> Result<OsString, String> {
    fill_for(&setup.node, template, setup)
}

/// The same for the arguments of a command.
pub(super) fn fill_arguments(line: &CommandLine, setup: &Setup) -> Result<Vec<OsString>, String> {
    line.arguments.iter().map(|it| fill(it, setup)).collect()
}

/// The same for its variables, which follow those of the node's image.
pub(super) fn fill_variables(line: &CommandLine, setup: &Setup) -> Result<Vec<(OsString, OsString)>, String> {
    let of_image = setup.machine().image().into_iter().flat_map(|image| &image.env);
    let of_image = of_image.map(|(name, value)| Ok((name.into(), value.into())));
    let of_file = setup.image_env.iter().chain(line.env.iter());
    of_image.chain(of_file.map(|(name, value)| Ok((name.into(), fill(value, setup)?)))).collect()
}

fn fill_for(node: &str, template: &Template, setup: &Setup) -> Result<OsString, String> {
    let mut text = OsString::new();
    for piece in &template.0 {
        match piece {
            Piece::Text(plain) => text.push(plain),
            Piece::Node(other, fact) => text.push(about(other.as_deref().unwrap_or(node), *fact, setup)?),
            Piece::Project => {
                text.push(
                    setup
                        .machine()
                        .project()
                        .map_err(|error| format!("the current folder is gone: {error}"))?,
                );
            }
            Piece::History => {
                let files = CommandFiles::open(&setup.shared);
                let path = files.map_err(|error| format!("the history has no folder: {error}"))?.history();
                text.push(setup.machine().seen(path));
            }
            Piece::Requests { load, name, count } => {
                let total = CommandFiles::open(&setup.shared).and_then(|files| files.total(load, name));
                let total =
                    total.map_err(|error| format!("the counts of requests cannot be read: {error}"))?;
                text.push(total.count(*count).to_string());
            }
            Piece::Seed => {
                let purpose = format!("program {} {}", setup.label, setup.starts_before);
                text.push(Random::apart(setup.seed, &purpose).below(PROGRAM_SEEDS).to_string());
            }
            Piece::Variable(name) => {
                let missing = || format!("the file needs the environment variable `{name}`; set it");
                text.push(setup.shared.environment().get(name).ok_or_else(missing)?);
            }
            Piece::List(list) => {
                for (index, node) in list.of.iter().enumerate() {
                    text.push(if index == 0 { "" } else { &list.join });
                    text.push(fill_for(node, &list.each, setup)?);
                }
            }
        }
    }
    Ok(text)
}

fn about(node: &str, fact: NodeFact, setup: &Setup) -> Result<OsString, String> {
    let host = setup.shared.hosts().iter().find(|host| host.name == node);
    let host = host.ok_or_else(|| format!("the run has no node `{node}`"))?;
    Ok(match fact {
        NodeFact::Name => node.into(),
        NodeFact::Number => host.number.to_string().into(),
        NodeFact::Ip => host.ip.to_string().into(),
        NodeFact::Data => {
            let path = setup.shared.folders.path(node);
            let path = path.map_err(|error| format!("`{node}` gets no data folder: {error}"))?;
            setup.machine().seen(path).into()
        }
    })
}
