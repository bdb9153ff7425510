//! `regatta ca show`.

use std::path::PathBuf;
use std::time::SystemTime;

use clap::Args;
use regatta::Identity;
use regatta_harness::cli::Output;

use super::error::Error;
use super::text;

/// Show the identity in a folder, and check it as a starting node does.
#[derive(Debug, Args)]
pub(super) struct Show {
    /// The folder with node.pem. The directory of the CA is not needed.
    folder: PathBuf,
}

impl Show {
    pub(super) fn run(&self, out: &mut Output<'_>) -> Result<(), Error> {
        let identity = Identity::load(&self.folder)?;
        let certificate = identity.certificate();
        writeln!(out, "{}", certificate.spiffe_id());
        let rows = [
            ("serial", certificate.serial),
            ("valid from", text::when(certificate.not_before)),
            ("valid until", text::when(certificate.not_after)),
            ("issued by", certificate.issuer),
            ("trusts", text::list(identity.trusted())),
        ];
        text::table(&rows.map(|(field, value)| [field.to_owned(), value]), out);
        Ok(identity.check(SystemTime::now())?)
    }
}
