//! `regatta ca show`.

use std::io;
use std::path::PathBuf;
use std::sync::mpsc;
use std::time::SystemTime;

use clap::Args;
use regatta::Identity;
use regatta_console::output::Output;
use tracing::Level;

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
        let identity = with_warnings(|| Identity::load_with(&self.folder, issuer), out)?;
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

/// Loads files, and shows the warnings that a node would log about the parts that it skips.
fn with_warnings<T>(load: impl FnOnce() -> T, out: &mut Output<'_>) -> T {
    let (sender, entries) = mpsc::channel();
    let log = tracing_subscriber::fmt().with_max_level(Level::WARN).with_ansi(false);
    let log = log.without_time().with_level(false).with_target(false);
    let log = log.with_writer(move || LogWriter(sender.clone()));
    let loaded = tracing::subscriber::with_default(log.finish(), load);

    let bytes: Vec<u8> = entries.try_iter().flatten().collect();
    for line in String::from_utf8_lossy(&bytes).lines() {
        writeln!(out, "warning: {}; replace the file with an intact copy", line.trim());
    }
    loaded
}

struct LogWriter(mpsc::Sender<Vec<u8>>);

impl io::Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(bytes.to_vec()).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
