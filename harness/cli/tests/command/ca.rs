//! `regatta ca` beside running nodes. `hosts/<name>` stands for the disk of a node's host.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use regatta::cluster::{ConnectError, IssueOptions, StaticSeeds};
use regatta::server::ServerOptions;
use regatta::{
    CallError, ClusterCa, ClusterNode, Context, ExitReason, Identity, Issuer, Limits, Next, ReplyTo, Runtime,
    Server, ServerRef,
};

use crate::folder::Folder;
use crate::terminal::Terminal;

/// `cp` overwrites in place, one file after another.
const COPY: &str = r#"mkdir -p "hosts/$NODE" && cp "$FILES"/*.pem "hosts/$NODE""#;
/// Only keeps a failed test from hanging.
const LONG: Duration = Duration::from_secs(150);

/// Runs a test in an empty folder. The nodes run on another thread, so the test may block.
fn run(test: impl AsyncFnOnce(&Path)) {
    let folder = tempfile::tempdir().expect("a folder");
    let tokio = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let ended = tokio
        .expect("a tokio runtime")
        .block_on(async { tokio::time::timeout(LONG, test(folder.path())).await });
    ended.expect("the test waits for something that does not happen");
}

fn command(folder: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_regatta"));
    command.arg("ca").args(line.split(' ').map(|word| word.replace("COPY", COPY))).current_dir(folder);
    command
}

/// Runs `regatta ca`, and checks its exit code and that its output has these texts.
#[track_caller]
fn ca(folder: &Path, line: &str, code: i32, texts: &[&str]) {
    let output = command(folder, line).output().expect("the command starts");
    let shown = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    assert_eq!(output.status.code(), Some(code), "{shown}");
    assert!(texts.iter().all(|text| shown.contains(text)), "{texts:?} in:\n{shown}");
}

/// A command that ends with its test.
struct Background(Child);

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn start(identity: &Identity, seed: Option<&ClusterNode>) -> ClusterNode {
    // A busy machine must not look like a failure.
    let limits = Limits {
        suspect_after: LONG,
        down_denied_after: LONG,
        down_unanswered_after: LONG,
        idle_timeout: LONG,
        ..Limits::default()
    };
    let seeds = StaticSeeds(seed.map(addr).into_iter().collect());
    let builder =
        ClusterNode::builder(identity.node_name().expect("a name").as_str(), Runtime::new(), identity);
    builder
        .limits(limits)
        .discovery(seeds)
        .spin(Duration::ZERO)
        .bind(([127, 0, 0, 1], 0).into())
        .expect("the node starts")
}

fn addr(node: &ClusterNode) -> std::net::SocketAddr {
    node.local_addr().expect("the node runs")
}

async fn cluster(folder: &Path, names: &[&str]) -> Vec<ClusterNode> {
    let mut nodes = Vec::new();
    for name in names {
        let identity = Identity::watch(folder.join("hosts").join(name)).expect("the files are there");
        nodes.push(start(&identity, nodes.first()));
    }
    until_each_has(names.len() - 1, &nodes).await;
    nodes
}

async fn until_each_has(peers: usize, nodes: &[ClusterNode]) {
    for node in nodes {
        node.settled(|node| node.peers().len() == peers).await;
    }
}

#[test]
fn five_commands_lead_from_nothing_to_three_nodes_that_renew_their_certificates() {
    run(async |folder| {
        ca(folder, "init london paris tokyo", 0, &["certs/nodes/tokyo", "Next:"]);
        let renew = command(folder, "renew --watch --copy COPY").stdout(Stdio::piped()).spawn();
        let mut renew = Background(renew.expect("the command starts"));
        let mut lines = BufReader::new(renew.0.stdout.take().expect("piped")).lines().map_while(Result::ok);
        assert!(lines.any(|line| line == "Copied the files of london, paris, tokyo."));
        let nodes = cluster(folder, &["london", "paris", "tokyo"]).await;
        ca(folder, &format!("status --connect {}", addr(&nodes[0])), 0, &["up to date"]);
        let first = nodes[1].identity().certificate();
        ca(folder, "show hosts/paris", 0, &["main/node/paris", &first.serial]);

        ca(folder, "issue --operator alice --valid-for 1s", 0, &["certs/operators/alice"]);
        assert!(lines.any(|line| line == "Renewed:"));
        ca(folder, "renew paris", 0, &["Renewed:"]);
        nodes[1].settled(|paris| paris.identity().certificate() != first).await;
    });
}

struct Echo;

impl Server for Echo {
    type Args = ();
    type Call = u64;
    type Reply = u64;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, number: u64, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(number);
        Next::Continue
    }
}

/// Calls the nodes `n1` to `n4` in turn, 100 times a second, until `stop` is set or a call fails.
async fn load(from: ClusterNode, stop: Arc<AtomicBool>) -> Result<u64, CallError> {
    let (mut calls, mut pace) = (0, tokio::time::interval(Duration::from_millis(10)));
    while !stop.load(Ordering::Relaxed) {
        pace.tick().await;
        let echo = ServerRef::<Echo>::on(format!("n{}", 1 + calls % 4), "echo").expect("names");
        assert_eq!(from.runtime().call(&echo, calls).await?, calls);
        calls += 1;
    }
    Ok(calls)
}

#[test]
fn five_nodes_under_load_lose_nothing_when_one_is_revoked_and_a_stolen_ca_is_replaced() {
    run(async |folder| {
        ca(folder, "init n1 n2 n3 n4 n5", 0, &[]);
        ca(folder, "renew --copy COPY", 0, &[]);
        let nodes = cluster(folder, &["n1", "n2", "n3", "n4", "n5"]).await;
        let (honest, revoked, seed) = (&nodes[..4], &nodes[4], addr(&nodes[0]));
        for node in honest {
            node.runtime().start_with::<Echo>(ServerOptions::named("echo"), ()).await.expect("it starts");
        }
        // Monitors and links fire only when their connection ends.
        let connections = || -> Vec<_> {
            let all = honest.iter().flat_map(ClusterNode::connections);
            all.filter(|to| honest.iter().any(|node| *node.id() == to.peer)).map(|to| to.id).collect()
        };
        let assert_excluded = async |outsider: &ClusterNode| {
            until_each_has(3, honest).await;
            for node in honest {
                let refused = outsider.connect(addr(node)).await;
                assert!(matches!(refused, Err(ConnectError::NotTrusted(_))), "{refused:?}");
            }
        };
        let (before, stop) = (connections(), Arc::<AtomicBool>::default());
        let mut loads: Vec<_> =
            nodes.iter().map(|node| tokio::spawn(load(node.clone(), stop.clone()))).collect();

        ca(folder, "revoke n5 --copy COPY", 0, &["Copied the files of n1, n2, n3, n4."]);
        assert_excluded(revoked).await;
        loads.remove(4).await.expect("no panic").expect_err("n5 is cut off");

        let stolen = ClusterCa::load(folder.join("certs/ca")).expect("the key is there");
        revoked.shutdown();
        let thief = start(&stolen.issue("thief").expect("an identity"), nodes.first());
        until_each_has(4, honest).await;
        ca(folder, &format!("status --connect {seed}"), 1, &["thief", "was not issued here"]);
        ca(folder, &format!("rotate --connect {seed} --copy COPY"), 0, &["The CA is replaced."]);
        // The new root is public, so the thief can trust it.
        let root = fs::read_to_string(folder.join("hosts/n1/roots.pem")).expect("a file");
        let identity = thief.identity().with_roots(&(root + stolen.certificate_pem()), None);
        thief.set_identity(&identity.expect("two roots")).expect("it is valid");
        assert_excluded(&thief).await;

        stop.store(true, Ordering::Relaxed);
        for load in loads {
            assert!(load.await.expect("no panic").expect("no call is lost") >= 4);
        }
        assert_eq!(connections(), before);
    });
}

#[test]
fn a_rotation_does_not_go_on_while_a_node_is_behind() {
    run(async |folder| {
        ca(folder, "init a b", 0, &[]);
        ca(folder, "renew --copy COPY", 0, &[]);
        let nodes = cluster(folder, &["a"]).await;
        let rotate = format!("rotate --connect {} --timeout 1s", addr(&nodes[0]));
        ca(folder, &rotate, 1, &["Step 1", "a has not loaded the latest roots.pem", "b does not answer"]);
        ca(folder, &rotate, 1, &["the rotation stops here"]);
        ca(folder, "rotate --copy false", 1, &["the copy failed for a (exit status: 1), b"]);
        ca(folder, "status", 0, &["Step 1 of 3"]);
    });
}

#[test]
fn a_damaged_folder_does_not_keep_a_revocation_from_the_others() {
    let folder = tempfile::tempdir().expect("a folder");
    ca(folder.path(), "init a b c", 0, &[]);
    let list = |node: &str| folder.path().join(format!("certs/nodes/{node}/crl.pem"));
    let before = fs::read(list("b")).expect("a list");
    fs::remove_file(list("a")).and_then(|()| fs::create_dir(list("a"))).expect("replaced");
    assert!(!command(folder.path(), "revoke c").output().expect("it starts").status.success());
    assert_ne!(fs::read(list("b")).expect("a list"), before);
}

/// A CA with the node `a` and the operator `alice`, and copies of their folders in `backup`.
fn with_backup() -> Folder {
    let folder = Folder::new();
    ca(folder.path(), "init a", 0, &[]);
    ca(folder.path(), "issue --operator alice", 0, &[]);
    shell(
        &folder,
        "mkdir backup && cp -rp certs/nodes/a certs/operators/alice backup && cp -rp backup/a host",
    );
    folder.write("a.toml", "identity = 'host'");
    folder
}

fn shell(folder: &Folder, script: &str) {
    let status = Command::new("sh").args(["-c", script]).current_dir(folder.path()).status();
    assert!(status.expect("a shell").success(), "{script}");
}

#[track_caller]
fn assert_alice_is_revoked(folder: &Folder) {
    let (code, text) = Terminal::start(folder.path(), "attach a --identity backup/alice nodes").finish("");
    assert!(code != 0 && text.contains("invalid peer certificate: Revoked"), "{text}");
}

#[test]
fn a_revoked_operator_stays_out_when_older_files_come_back_also_after_a_restart() {
    let folder = with_backup();
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("ready;");
    ca(folder.path(), "revoke alice", 0, &[]);
    shell(&folder, "cp certs/nodes/a/*.pem host");
    node.wait_for("identity replaced");

    shell(&folder, "cp backup/a/crl.pem host");
    node.wait_for("crl.pem is out of date");
    assert_alice_is_revoked(&folder);

    shell(&folder, "cp backup/a/*.pem host");
    node.wait_for("lacks 1 of the revocations");
    assert_alice_is_revoked(&folder);

    drop(node);
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("lacks 1 of the revocations");
    node.wait_for("ready;");
    assert_alice_is_revoked(&folder);

    drop(node);
    shell(&folder, "rm host/crl.pem");
    Terminal::start(folder.path(), "node a.toml")
        .wait_for("crl.pem: a revocation list cannot be used: it is missing");
}

#[test]
fn a_revocation_takes_effect_although_the_other_files_cannot_be_used() {
    let folder = with_backup();
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("ready;");
    shell(&folder, "rm host/node-key.pem");
    node.wait_for("the identity was not reloaded");

    ca(folder.path(), "revoke alice", 0, &[]);
    shell(&folder, "cp certs/nodes/a/crl.pem host");
    node.wait_for("identity replaced");
    assert_alice_is_revoked(&folder);
}

#[test]
fn status_and_show_report_what_peers_refuse_and_renew_repairs_it() {
    let folder = tempfile::tempdir().expect("a folder");
    let (folder, a) = (folder.path(), folder.path().join("certs/nodes/a"));
    ca(folder, "init a b", 0, &[]);
    let authority = ClusterCa::load(folder.join("certs/ca")).expect("the key is there");
    let assert_repaired = |state: &str| {
        ca(folder, "status", 1, &[state, "not in order: a\n"]);
        ca(folder, "renew", 0, &["Renewed:"]);
        ca(folder, "status", 0, &[]);
        ca(folder, "show certs/nodes/a", 0, &[]);
    };

    let at = SystemTime::now() + Duration::from_secs(30 * 86_400);
    let early = authority.issue_with("a", &IssueOptions { at, ..IssueOptions::default() });
    fs::remove_dir_all(&a).expect("removed");
    early.expect("an identity").save(&a).expect("saved");
    ca(folder, "show certs/nodes/a", 1, &["the certificate is valid from", "peers refuse it"]);
    assert_repaired("not valid yet");

    let mut certificate = fs::read_to_string(a.join("node.pem")).expect("a file");
    // This character belongs to the signature.
    let at = certificate.find("\n-----END").expect("an end") - 20;
    let at = at - usize::from(&certificate[at..=at] == "\n");
    certificate.replace_range(at..=at, if &certificate[at..=at] == "A" { "B" } else { "A" });
    fs::write(a.join("node.pem"), certificate).expect("written");
    ca(folder, "show certs/nodes/a", 1, &["cannot be verified"]);
    assert_repaired("peers refuse it");

    let list = fs::read(a.join("crl.pem")).expect("a list");
    ca(folder, "revoke b", 0, &[]);
    fs::write(a.join("crl.pem"), list).expect("written");
    assert_repaired("its folder is out of date");
}

#[test]
fn a_development_identity_that_is_not_valid_yet_is_replaced() {
    let folder = Folder::new();
    let state = folder.path().join("regatta/identity");
    let at = SystemTime::now() + Duration::from_secs(30 * 86_400);
    let options = IssueOptions { at, ..IssueOptions::default() };
    let early = Identity::generate_with("main".parse().expect("a label"), &options);
    early.expect("an identity").save(&state).expect("saved");

    folder.write("a.toml", "name = 'a'");
    Terminal::start(folder.path(), "node a.toml").wait_for("ready");
    assert_eq!(Identity::load(state).expect("it is loaded").verify(SystemTime::now()), Ok(()));
}

#[test]
fn replaced_files_keep_their_mode_owner_and_group_and_the_links_to_them() {
    let folder = tempfile::tempdir().expect("a folder");
    let (folder, certs) = (folder.path(), folder.path().join("certs"));
    ca(folder, "init a", 0, &[]);
    let (link, linked) = (certs.join("nodes/a/node.pem"), folder.join("linked.pem"));
    fs::rename(&link, &linked).and_then(|()| unix::fs::symlink(&linked, &link)).expect("linked");

    let files = [
        "issued.txt",
        "ca/ca.pem",
        "ca/ca-key.pem",
        "nodes/a/node.pem",
        "nodes/a/node-key.pem",
        "nodes/a/crl.pem",
    ];
    let modes = files.map(|file| (file, 0o640)).into_iter().chain([("ca", 0o750)]);
    let paths: Vec<_> = modes.map(|(file, mode)| (certs.join(file), mode)).collect();
    for (path, mode) in &paths {
        fs::set_permissions(path, Permissions::from_mode(*mode)).expect("changed");
        // Only root may; other users check the modes.
        let _ = unix::fs::chown(path, Some(4_321), Some(8_765));
    }
    let access = || -> Vec<_> {
        let all = paths.iter().map(|(path, _)| fs::metadata(path).expect("it exists"));
        all.map(|found| (found.mode(), found.uid(), found.gid())).collect()
    };
    let (before, certificate) = (access(), fs::read(&linked).expect("a file"));

    for line in ["renew a", "rotate", "rotate", "rotate"] {
        ca(folder, line, 0, &[]);
        assert_eq!(access(), before, "after {line}");
    }
    assert_ne!(fs::read(&linked).expect("a file"), certificate);

    // The mode of a key that all users could read is not worth keeping.
    let key = certs.join("nodes/a/node-key.pem");
    fs::set_permissions(&key, Permissions::from_mode(0o644)).expect("changed");
    ca(folder, "renew", 0, &["Renewed:"]);
    assert_eq!(fs::metadata(key).expect("it exists").mode() & 0o777, 0o600);
}

#[test]
fn the_openssl_commands_of_the_guide_make_a_cluster_that_renews_and_revokes() {
    let blocks = include_str!("../../../../docs/CERTIFICATES.md").split("```");
    let scripts: Vec<_> = blocks.filter_map(|block| block.strip_prefix("sh\n")).collect();
    let [create, revoke] = scripts[..] else { panic!("the guide has two scripts") };
    let definitions = create.lines().skip_while(|line| !line.starts_with("key="));
    let definitions = definitions.filter(|line| !line.starts_with("issue ") && !line.contains("-x509"));
    let renew = definitions.chain(["issue node london"]).collect::<Vec<_>>().join("\n");

    run(async |_| {
        let folder = Folder::new();
        let sh = |script: &str| {
            let output = Command::new("sh").args(["-ec", script]).current_dir(folder.path()).output();
            let output = output.expect("a shell");
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        };
        let watch =
            |name| Identity::watch_with(folder.path().join(name), Issuer::Other).expect("it is loaded");
        sh(create);
        let london = start(&watch("london"), None);
        let paris = start(&watch("paris"), Some(&london));
        london.settled(|london| london.peers() == ["paris"]).await;

        let attach =
            ["attach", &addr(&london).to_string(), "--identity", "alice", "nodes"].map(str::to_owned);
        let nodes = folder.regatta(&attach);
        assert!(nodes.code == Some(0) && nodes.text.contains("paris"), "{nodes:?}");
        for (issuer, text) in [("regatta", "has tls.crt instead of node.pem"), ("vault", "unknown issuer")] {
            let output = folder.command().args(&attach).env("REGATTA_ISSUER", issuer).output();
            assert!(String::from_utf8_lossy(&output.expect("it starts").stderr).contains(text), "{issuer}");
        }
        ca(folder.path(), "show paris", 0, &["main/node/paris", "shop-ca", "none"]);
        folder.write(
            "acl.toml",
            "grant = [{ peer = 'operator/alice', verb = 'attach:observe', target = '*' }]",
        );
        assert_eq!(folder.regatta(["acl", "check", "alice", "attach:observe", "paris"]).code, Some(0));

        let first = london.identity().certificate();
        sh(&renew);
        london.settled(|london| london.identity().certificate() != first).await;
        assert_eq!(paris.remote_identity("london").await, Ok(london.identity().summary()));

        sh(revoke);
        london.settled(|london| london.peers().is_empty()).await;
        sh("cp crl.pem paris");
        ca(folder.path(), "show paris", 1, &["was revoked"]);
    });
}

#[test]
fn a_mistyped_option_is_named_and_changes_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    ca(folder, "init n1 --cluster=a\nb", 64, &["--cluster", "a cluster is named like a node"]);
    ca(folder, "init n1", 0, &[]);

    ca(folder, "rotate --copy=", 64, &["the command is empty"]);
    ca(folder, "rotate --connect 127.0.0.1:99999", 1, &["cannot look up"]);
    ca(folder, "rotate", 0, &["Step 1 of 3"]);
}

#[test]
fn status_notices_holders_that_the_record_has_lost() {
    let folder = Folder::new();
    ca(folder.path(), "init a", 0, &[]);
    folder.write("certs/issued.txt", "");
    ca(folder.path(), "status", 1, &["is missing from issued.txt"]);

    ca(folder.path(), "issue a", 0, &[]);
    ca(folder.path(), "status", 0, &["valid"]);
}

#[test]
fn show_warns_of_each_root_that_a_node_would_skip() {
    let folder = Folder::new();
    let [own, other] = [(); 2].map(|()| ClusterCa::generate().expect("a CA"));
    own.issue("a").and_then(|identity| identity.save(folder.path().join("a"))).expect("saved");
    assert!(!folder.regatta(["ca", "show", "a"]).text.contains("warning"));

    let root = other.certificate_pem();
    let second_line = root.lines().nth(2).expect("several lines");
    for damaged in [
        root.replacen(second_line, "", 1),
        root.replacen("-----END", "END", 1),
        root.replacen("-----BEGIN", "BEGIN", 1),
    ] {
        folder.write("a/roots.pem", [own.certificate_pem(), &damaged].concat());
        ca(folder.path(), "show a", 0, &["warning: skipped", "a/roots.pem", "replace"]);
    }
}

#[test]
fn status_does_not_advise_a_renewal_while_the_record_lacks_a_revocation() {
    let folder = Folder::new();
    ca(folder.path(), "init a b", 0, &[]);
    let backup = fs::read(folder.path().join("certs/issued.txt")).expect("a file");
    ca(folder.path(), "revoke b", 0, &[]);
    folder.write("certs/issued.txt", backup);

    assert!(!folder.regatta(["ca", "status"]).text.contains("ca renew"));
    ca(folder.path(), "status", 1, &["restore the latest issued.txt", "probably revoked: b\n"]);

    ca(folder.path(), "revoke b", 0, &[]);
    ca(folder.path(), "status", 0, &["revoked"]);
}

#[test]
fn status_does_not_call_a_node_outdated_that_is_ahead_of_a_restored_directory() {
    run(async |folder| {
        ca(folder, "init a", 0, &[]);
        let authority = ClusterCa::load(folder.join("certs/ca")).expect("the key is there");
        let at = SystemTime::now() + Duration::from_secs(60);
        let renewed = authority.issue_with("a", &IssueOptions { at, ..IssueOptions::default() });
        let node = start(&renewed.expect("an identity"), None);

        let texts = ["has a newer certificate than its folder", "restored from a backup"];
        ca(folder, &format!("status --connect {}", addr(&node)), 1, &texts);
    });
}
