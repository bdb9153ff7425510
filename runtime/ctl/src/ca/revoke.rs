//! `regatta ca revoke`.

use std::path::Path;

use clap::Args;
use regatta::NodeName;
use regatta::cluster::CaDirectory;
use regatta_console::output::Output;

use super::copy::Copier;
use super::error::Error;
use super::text;

/// Exclude nodes or operators from the cluster.
#[derive(Debug, Args)]
pub(super) struct Revoke {
    /// Their names.
    #[arg(required = true)]
    names: Vec<NodeName>,
    #[command(flatten)]
    copier: Copier,
}

impl Revoke {
    pub(super) fn run(&self, dir: &Path, out: &mut Output<'_>) -> Result<(), Error> {
        let mut ca = CaDirectory::open(dir)?;
        ca.revoke(&self.names)?;
        writeln!(
            out,
            "Revoked all certificates of {}, and updated crl.pem in the other folders.",
            text::list(&self.names)
        );
        self.copier.finish(ca, out)
    }
}
