//! A PostgreSQL of this run, on loopback, with its default settings.

use std::fs;
use std::io::{BufWriter, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tempfile::TempDir;

/// PostgreSQL and PgBouncer refuse to run as root.
pub const NOBODY: u32 = 65_534;
const START_WITHIN: Duration = Duration::from_secs(30);

pub struct Postgres {
    pub address: SocketAddr,
    server: Child,
    _folder: TempDir,
}

impl Postgres {
    pub fn start() -> anyhow::Result<Self> {
        // Not in `/tmp`, which may be in memory, where a commit costs no sync.
        let folder = tempfile::tempdir_in("/var/tmp")?;
        let is_root = folder.path().metadata()?.uid() == 0;
        if is_root {
            chown(folder.path(), Some(NOBODY), Some(NOBODY))?;
        }
        let command = |name: &str| {
            let mut command = Command::new(program(name));
            command
                .current_dir(folder.path())
                .args(["-D", "data"])
                .stdout(Stdio::null())
                .stderr(Stdio::null());
            if is_root {
                command.uid(NOBODY).gid(NOBODY);
            }
            command
        };

        let created = command("initdb").args(["--no-sync", "--username=shop", "--auth=trust"]).status();
        ensure!(
            created.context("cannot start `initdb`; install PostgreSQL")?.success(),
            "`initdb` has failed"
        );
        let address = free_address()?;
        let port = address.port().to_string();
        let server = command("postgres").args(["-h", "127.0.0.1", "-k", "", "-p", &port]).spawn()?;
        let postgres = Self { address, server, _folder: folder };

        let begun = Instant::now();
        while postgres.ask("postgres", "SELECT").is_err() {
            ensure!(begun.elapsed() < START_WITHIN, "PostgreSQL has not started");
            sleep(Duration::from_millis(100));
        }
        Ok(postgres)
    }

    pub fn pid(&self) -> u32 {
        self.server.id()
    }

    /// Runs a statement, and returns the text of its result.
    pub fn ask(&self, database: &str, statement: &str) -> anyhow::Result<String> {
        let mut psql = Command::new(program("psql"));
        let output = psql.args(["-XAt", "-c", statement]).arg(url(self.address, database)).output()?;
        ensure!(output.status.success(), "{statement}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    /// Inserts rows, which are in the text format of `COPY`. `target` is a table with its columns.
    pub fn copy(
        &self,
        database: &str,
        target: &str,
        mut rows: impl Iterator<Item = String>,
    ) -> anyhow::Result<()> {
        let mut psql = Command::new(program("psql"));
        psql.args(["-Xq", "-c", &format!("COPY {target} FROM STDIN")]).arg(url(self.address, database));
        let mut psql = psql.stdin(Stdio::piped()).spawn()?;

        let mut input = BufWriter::new(psql.stdin.take().expect("it is piped"));
        let written = rows.try_for_each(|row| writeln!(input, "{row}")).and_then(|()| input.flush());
        drop(input);
        ensure!(psql.wait()?.success(), "cannot copy rows into {target}");
        Ok(written?)
    }

    /// The name of the table that lists the orders.
    pub fn list_of_orders(&self, database: &str) -> anyhow::Result<String> {
        // The template's projection has a new table each time that it is built.
        let newest = "SELECT relname FROM pg_class WHERE relkind = 'r' AND relname LIKE '%orders%' ORDER BY oid DESC LIMIT 1";
        self.ask(database, newest)
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // With this signal, the server ends its own processes.
        let _ = Command::new("kill").args(["-QUIT", &self.pid().to_string()]).status();
        let _ = self.server.wait();
    }
}

pub fn url(address: SocketAddr, database: &str) -> String {
    format!("postgres://shop@{address}/{database}?sslmode=disable")
}

pub fn free_address() -> std::io::Result<SocketAddr> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()
}

/// Debian keeps the programs out of the PATH.
fn program(name: &str) -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    versions.map(|version| version.path().join("bin").join(name)).max().unwrap_or_else(|| name.into())
}
