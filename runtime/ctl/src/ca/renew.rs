//! `regatta ca renew`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use regatta::cluster::{CaDirectory, IdentitySummary};
use regatta::{Identity, NodeName};
use regatta_console::output::Output;
use regatta_console::program;

use super::copy::{self, Copier};
use super::error::Error;
use super::{issue, status, text};

/// Time between two rounds of `--watch`, and after a round that has failed.
const INTERVAL: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(5);

/// Renew the certificates that are due, each with a new key.
#[derive(Debug, Args)]
#[command(after_help = "A certificate is due after 50 to 63 % of its lifetime, and if it is not valid yet.")]
pub(super) struct Renew {
    /// Renew these even if they are not due.
    names: Vec<NodeName>,
    /// Keep running. With --copy, also copy what other commands change, and repeat failed copies.
    #[arg(long, conflicts_with = "names")]
    watch: bool,
    #[command(flatten)]
    copier: Copier,
}

impl Renew {
    pub(super) fn run(&self, dir: &Path, out: &mut Output<'_>, err: &mut Output<'_>) -> Result<(), Error> {
        let (ca, has_renewed) = self.renew(dir, out)?;
        let active = ca.holders().into_iter().filter(|holder| holder.revoked_at.is_none());
        match active.map(|holder| (holder.renew_at(), holder.name)).min() {
            Some((at, name)) => writeln!(out, "The next renewal, of {name}, is due at {}.", text::when(at)),
            None => writeln!(out, "There are no certificates to renew."),
        }
        if !self.watch {
            return if has_renewed {
                self.copier.finish(ca, out)
            } else {
                self.copier.run(&mut copy::folders(ca), out)
            };
        }
        drop(ca);
        writeln!(out, "Watching {} until this command is stopped.", dir.display());
        let mut copied = BTreeMap::new();
        loop {
            let result = self.round(dir, &mut copied, out);
            if let Err(error) = &result {
                writeln!(err, "error, trying again in {RETRY:?}: {}", program::with_own_name(error));
            }
            std::thread::sleep(if result.is_ok() { INTERVAL } else { RETRY });
        }
    }

    /// Returns the open directory, and whether anything was renewed.
    fn renew(&self, dir: &Path, out: &mut Output<'_>) -> Result<(CaDirectory, bool), Error> {
        let mut ca = CaDirectory::open(dir)?;
        let renewed = ca.renew(&self.names)?;
        if !renewed.is_empty() {
            issue::report("Renewed", &ca, &renewed, out);
            status::warn_of_expiry(&ca, out);
        }
        Ok((ca, !renewed.is_empty()))
    }

    /// Renews what is due, and copies the folders that differ from what was `copied` last.
    fn round(
        &self,
        dir: &Path,
        copied: &mut BTreeMap<NodeName, IdentitySummary>,
        out: &mut Output<'_>,
    ) -> Result<(), Error> {
        let mut folders = copy::folders(self.renew(dir, out)?.0);
        folders.retain(|name, folder| {
            // A folder that another command is writing is left for the next round.
            let summary = Identity::load(folder).map(|identity| identity.summary());
            summary.is_ok_and(|summary| copied.insert(name.clone(), summary.clone()) != Some(summary))
        });
        let result = self.copier.run(&mut folders, out);
        copied.retain(|name, _| !folders.contains_key(name));
        result
    }
}
