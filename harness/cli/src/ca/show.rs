//! `regatta ca show`.

use std::path::PathBuf;
use std::time::SystemTime;

use clap::Args;
use regatta::Identity;
use regatta_harness::cli::Output;

use super::error::Error;
use super::text;

/// Show the identity in a folder, and check it as a peer does.
#[derive(Debug, Args)]
#[command(after_help = "The issuer follows from the file names, unless REGATTA_ISSUER names it.")]
pub(super) struct Show {
    /// The folder with node.pem or tls.crt. The directory of the CA is not needed.
    folder: PathBuf,
}

impl Show {
    pub(super) fn run(&self, out: &mut Output<'_>) -> Result<(), Error> {
        let issuer = regatta_console::issuer_of(&self.folder).map_err(Error::Issuer)?;
        let identity = Identity::load_with(&self.folder, issuer)?;
        let certificate = identity.certificate();
        let mut until = text::when(identity.valid_until());
        if identity.valid_until() < certificate.not_after {
            until.push_str(", when a CA above it expires");
        }
        let lists = identity.revocation_lists_valid_until();
        let lists = lists.map_or_else(|| "none".to_owned(), |end| format!("valid until {}", text::when(end)));

        writeln!(out, "{}", certificate.spiffe_id());
        let rows = [
            ("serial", certificate.serial),
            ("valid from", text::when(certificate.not_before)),
            ("valid until", until),
            ("issued by", certificate.issuer),
            ("trusts", text::list(identity.trusted())),
            ("crl.pem", lists),
        ];
        text::table(&rows.map(|(field, value)| [field.to_owned(), value]), out);
        Ok(identity.verify(SystemTime::now())?)
    }
}
