//! A PostgreSQL server for one test, with its files and its socket in a temporary folder.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

/// The server refuses to run as root.
const NOBODY: u32 = 65_534;

pub(crate) struct Server {
    folder: TempDir,
}

impl Server {
    pub(crate) fn start() -> Self {
        let server = Self::without_data();
        server.run("initdb", ["--pgdata=data", "--username=test", "--auth=trust", "--no-sync"]);
        server.resume();
        server
    }

    /// A standby of this server.
    pub(crate) fn replicate(&self) -> Self {
        let standby = Self::without_data();
        standby.run(
            "pg_basebackup",
            [
                "--pgdata=data",
                "--write-recovery-conf",
                "--no-sync",
                "--checkpoint=fast",
                "--dbname",
                &self.url(),
            ],
        );
        standby.resume();
        standby
    }

    pub(crate) fn sql(&self, sql: &str) -> String {
        self.run("psql", ["--no-psqlrc", "--no-align", "--tuples-only", "--command", sql, &self.url()])
            .trim()
            .to_owned()
    }

    fn without_data() -> Self {
        let server = Self { folder: tempfile::tempdir_in("/tmp").expect("a folder") };
        if rustix::process::geteuid().is_root() {
            std::os::unix::fs::chown(&server.folder, Some(NOBODY), Some(NOBODY)).expect("root may");
        }
        server
    }

    /// What a client connects with.
    pub(crate) fn url(&self) -> String {
        format!("host={} user=test dbname=postgres", self.folder.path().display())
    }

    /// The folder of its socket.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Ends the server without a checkpoint.
    pub(crate) fn crash(&self) {
        self.run("pg_ctl", ["stop", "--pgdata=data", "--mode=immediate"]);
    }

    pub(crate) fn resume(&self) {
        self.resume_with("");
    }

    pub(crate) fn resume_with(&self, options: &str) {
        let options = format!("--options=-c listen_addresses= -k {} {options}", self.folder.path().display());
        self.run("pg_ctl", ["start", "--pgdata=data", "--log=log", "--wait", &options]);
    }

    /// Loads what `pg_dump` has written.
    pub(crate) fn restore(&self, dump: &Path) {
        // The server's user may not be able to read the original.
        std::fs::copy(dump, self.folder.path().join("dump.sql")).expect("it is copied");
        self.run("psql", ["--no-psqlrc", "--set=ON_ERROR_STOP=1", "--file=dump.sql", &self.url()]);
    }

    /// Runs a program of PostgreSQL, and returns its output.
    pub(crate) fn run(&self, program: &str, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> String {
        let output = self.command(program).args(arguments).output().expect("PostgreSQL is installed");
        assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(find(program));
        command.current_dir(&self.folder).env("LC_ALL", "C");
        if rustix::process::geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _may_be_down =
            self.command("pg_ctl").args(["stop", "--pgdata=data", "--mode=immediate"]).output();
    }
}

/// Debian keeps these programs out of the `PATH`. Those in the folder `$PG_BIN` come first.
pub(crate) fn find(program: &str) -> PathBuf {
    let preferred = std::env::var_os("PG_BIN").into_iter().chain(["/usr/sbin".into()]);
    if let Some(path) = preferred.map(|folder| Path::new(&folder).join(program)).find(|path| path.exists()) {
        return path;
    }

    let versions = Path::new("/usr/lib/postgresql").read_dir().into_iter().flatten().flatten();
    let installed =
        versions.map(|version| version.path().join("bin").join(program)).filter(|path| path.exists());
    installed.max().unwrap_or_else(|| program.into())
}
