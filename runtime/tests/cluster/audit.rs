//! An audit log whose file is rotated, or cannot be written.

use std::fs::{self, File, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;
use std::process::Command;

use regatta::attach::{Action, Attach, AttachError, Operate};
use regatta::cluster::AuditLog;
use regatta::{ClusterClient, ClusterNode, Pid, Runtime};
use tempfile::TempDir;

use super::world::{anywhere, park, run, shared, until_concerns};

/// Node `a` with an audit log, and an operator.
struct World {
    a: ClusterNode,
    attach: Attach,
    path: PathBuf,
    _dir: TempDir,
}

impl World {
    async fn new() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("audit.log");
        let identity = shared();
        let log = AuditLog::open(&path).expect("it is new");
        let a = ClusterNode::builder("a", Runtime::new(), &identity).audit(log).bind(anywhere());
        let a = a.expect("it starts");
        let client = ClusterClient::connect(a.local_addr(), &identity).await.expect("it connects");
        Self { a, attach: client.attach(), path, _dir: dir }
    }

    fn victim(&self) -> Pid {
        self.a.runtime().spawn(|_| park()).pid()
    }

    /// Returns why the process has ended.
    async fn kill(&self, pid: Pid) -> Result<Option<String>, AttachError> {
        let request = Operate {
            action: Action::Kill.into(),
            target: pid.into(),
            timeout_ms: 4_000,
            ..Operate::default()
        };
        self.attach.ask("a", &request).await.map(|answer| answer.reply.down)
    }
}

#[test]
fn the_chain_continues_in_the_new_file_however_the_log_is_rotated() {
    run(async {
        let world = World::new().await;
        let (path, old) = (&world.path, world.path.with_extension("old"));
        world.kill(world.victim()).await.expect("it is allowed");
        fs::set_permissions(path, Permissions::from_mode(0o640)).expect("changed");

        // The modes of logrotate: nocreate, copytruncate and create.
        for (rotation, mode) in [
            (r#"mv "$1" "$2""#, 0o640),
            (r#"cp "$1" "$2" && : >"$1""#, 0o640),
            (r#"mv "$1" "$2" && install -m 660 /dev/null "$1""#, 0o660),
        ] {
            let rotated = Command::new("sh").args(["-c", rotation, "sh"]).args([path, &old]).status();
            assert!(rotated.expect("a shell").success());
            world.kill(world.victim()).await.expect("it is allowed");

            // No flush: the line is written before the operation.
            let [before, after] = [&old, path].map(|file| AuditLog::verify(file).expect("it is intact"));
            assert_eq!((before.lines, after.lines, before.head), (1, 1, after.base), "{rotation}");
            assert_eq!(fs::metadata(path).expect("it exists").mode() & 0o777, mode, "{rotation}");
            AuditLog::open(path).expect_err("the new file is locked");
        }
    });
}

#[test]
fn an_operation_whose_line_cannot_be_written_is_refused_and_the_node_reports_it() {
    run(async {
        let world = World::new().await;
        let victim = world.victim();
        fs::remove_file(&world.path).and_then(|()| fs::create_dir(&world.path)).expect("replaced");

        for _ in 0..3 {
            let refusal = world.kill(victim).await.expect_err("it has no line").to_string();
            assert!(refusal.contains("the audit log cannot be written: Is a directory"), "{refusal}");
        }
        assert_eq!(world.a.runtime().stats().live, 1);
        until_concerns(&world.a, |all| all.contains("cannot write the audit log")).await;

        // The node notices the repair by itself.
        fs::remove_dir(&world.path).expect("removed");
        until_concerns(&world.a, str::is_empty).await;
        assert_eq!(world.kill(victim).await, Ok(Some("killed".to_owned())));

        let log = AuditLog::verify(&world.path).expect("it is intact");
        assert_eq!(log.lines + log.left_out, 4, "each attempt has a line, or is counted");
        let text = fs::read_to_string(&world.path).expect("it exists");
        assert!(text.contains(r#""decision":"denied","reason":"audit","detail":"kill""#), "{text}");
        assert_eq!(text.matches("allowed").count(), 1, "{text}");
    });
}

#[test]
fn an_operation_does_not_wait_for_ever_for_a_disk_that_hangs() {
    run(async {
        let world = World::new().await;
        fs::remove_file(&world.path).expect("removed");
        assert!(Command::new("mkfifo").arg(&world.path).status().expect("it starts").success());

        // Writes block once the pipe is full.
        let refusal = loop {
            if let Err(refusal) = world.kill(world.victim()).await {
                break refusal.to_string();
            }
        };
        let pipe = BufReader::new(File::open(&world.path).expect("it has a writer"));
        until_concerns(&world.a, |all| all.contains("has waited for the disk")).await;

        assert!(pipe.lines().any(|line| line.expect("text").contains(r#""reason":"audit""#)));
        until_concerns(&world.a, str::is_empty).await;
        assert!(refusal.contains("nothing was done"), "{refusal}");
        assert_eq!(world.a.runtime().stats().live, 1);
    });
}
