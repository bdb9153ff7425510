//! A PgBouncer of one trial, on loopback. Apart from the transaction mode, it has its default settings.

use std::fs::{self, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};

use anyhow::{Context, Result};
use tempfile::NamedTempFile;

use crate::postgres::{NOBODY, Postgres, free_address};

pub struct Pooler {
    pub address: SocketAddr,
    process: Child,
    _settings: NamedTempFile,
}

impl Pooler {
    /// Returns before it listens, because the template's nodes wait for their database.
    pub fn start(program: &Path, postgres: &Postgres) -> Result<Self> {
        let address = free_address()?;
        let text = format!(
            "[databases]\n* = host=127.0.0.1 port={} user=shop\n\
             [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {}\nunix_socket_dir =\nauth_type = any\npool_mode = transaction\n",
            postgres.address.port(),
            address.port()
        );
        let settings = NamedTempFile::new()?;
        fs::write(&settings, text)?;
        fs::set_permissions(&settings, Permissions::from_mode(0o644))?;

        let mut command = Command::new(program);
        if settings.path().metadata()?.uid() == 0 {
            command.uid(NOBODY).gid(NOBODY);
        }
        let process = command.arg("--quiet").arg(settings.path()).spawn();
        let process =
            process.with_context(|| format!("cannot start {}; install PgBouncer", program.display()))?;
        Ok(Self { address, process, _settings: settings })
    }
}

impl Drop for Pooler {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
