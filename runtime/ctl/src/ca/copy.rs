//! Runs the user's command that takes files to the nodes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use clap::Args;
use regatta::NodeName;
use regatta::cluster::{CaDirectory, IssuedCertificate, Role};
use regatta_console::output::Output;
use regatta_console::program;

use super::error::Error;
use super::text;

/// How many copies run at the same time, so that a host that is down does not delay the others.
const PARALLEL: usize = 32;

/// The folders of nodes.
pub(super) type Folders = BTreeMap<NodeName, PathBuf>;

/// The folders of all nodes that are not revoked. Closes the directory, which must not stay locked for a copy.
pub(super) fn folders(ca: CaDirectory) -> Folders {
    let is_node = |holder: &IssuedCertificate| holder.role == Role::Node && holder.revoked_at.is_none();
    ca.holders().into_iter().filter(is_node).map(|node| (node.name.clone(), ca.folder(&node))).collect()
}

#[derive(Debug, Args)]
pub(super) struct Copier {
    /// Run this shell command for each node, with its name in $NODE and its folder in $FILES.
    #[arg(long = "copy", value_name = "COMMAND", value_parser = text::command)]
    pub(super) command: Option<String>,
}

impl Copier {
    /// Copies the folders if there is a command. Those that were not copied remain in `folders`.
    pub(super) fn run(&self, folders: &mut Folders, out: &mut Output<'_>) -> Result<(), Error> {
        let Some(command) = &self.command else { return Ok(()) };
        let (mut copied, mut failed) = (Vec::new(), Vec::new());
        for batch in folders.iter().collect::<Vec<_>>().chunks(PARALLEL) {
            let children = batch.iter().map(|(name, folder)| {
                let mut shell = Command::new("sh");
                shell.args(["-c", command]).env("NODE", name.as_str()).env("FILES", folder);
                (*name, shell.stdin(Stdio::null()).spawn())
            });
            for (name, child) in children.collect::<Vec<_>>() {
                match child.and_then(|mut child| child.wait()) {
                    Ok(status) if status.success() => copied.push(name.clone()),
                    Ok(status) => failed.push(format!("{name} ({status})")),
                    Err(error) => failed.push(format!("{name} ({error})")),
                }
            }
        }
        folders.retain(|name, _| !copied.contains(name));
        if !copied.is_empty() {
            writeln!(out, "Copied the files of {}.", text::list(copied));
        }
        if failed.is_empty() { Ok(()) } else { Err(Error::Copy(failed)) }
    }

    /// Copies the folders of all nodes, or asks the user to.
    pub(super) fn finish(&self, ca: CaDirectory, out: &mut Output<'_>) -> Result<(), Error> {
        self.run(&mut folders(ca), out)?;
        writeln!(out, "\nNext:");
        if self.command.is_none() {
            writeln!(
                out,
                "  Copy each node's folder to its host. The change takes effect when the node has its files."
            );
        }
        writeln!(
            out,
            "  `{} ca status --connect HOST:PORT` shows whether all nodes are up to date.",
            program::name()
        );
        Ok(())
    }
}
