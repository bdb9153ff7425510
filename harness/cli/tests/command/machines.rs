//! What a program finds on a node of the world `namespace`: its own `/tmp` and `/run`, and an interface with multicast.

use std::fs::{self, Permissions};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _, symlink};
use std::os::unix::net::UnixListener;

use tempfile::TempDir;

use crate::folder::Folder;
use crate::namespaces::{once, passes, run, shell};

const TWO_NODES: &str = "about = 'x'\nworlds = ['namespace']\nnode = [{ name = 'n', count = 2 }]\n";

/// A folder of the machine outside of the project, wherever `TMPDIR` is.
fn outside(folders: &[&str]) -> (TempDir, String) {
    let outside = tempfile::tempdir_in("/tmp").expect("a folder");
    folders.iter().for_each(|name| fs::create_dir_all(outside.path().join(name)).expect("a folder"));
    let path = outside.path().display().to_string();
    (outside, path)
}

#[test]
fn each_node_has_its_own_tmp_and_run_and_a_restart_empties_only_run() {
    let (_outside, path) = outside(&[]);
    let name = path.replace("/tmp/", "own");
    let steps = [
        once("n", &format!("uname -n | tee /tmp/{name} /run/{name}")),
        once("n", &format!("grep $(uname -n) /tmp/{name} && grep $(uname -n) /run/{name}")),
        "[[step]]\nrestart = { node = 'n1' }\n".to_owned(),
        once("n1", &format!("grep n1 /tmp/{name} && test ! -e /run/{name}")),
        // The harness hands a new certificate over in a folder.
        "[[step]]\nrotate = { node = 'n2' }\n".to_owned(),
    ];
    passes(&(TWO_NODES.to_owned() + &steps.concat()));
    assert!(fs::metadata(format!("/tmp/{name}")).is_err());
}

#[test]
fn a_folder_for_sockets_is_a_nodes_own_unless_the_key_shares_it() {
    let (_outside, path) = outside(&["used", "made"]);
    let socket = format!("{path}/used/socket");
    let _server = UnixListener::bind(&socket).expect("it listens");

    let program =
        format!("[[process]]\non = 'n'\nsetup = ['mkdir', '-p', '{path}/made']\ncommand = ['sleep', '99']\n");
    // A second `mkdir` in the same folder would fail.
    let takes = once("n", &format!("cd {path}/used && rm -f socket && mkdir socket {path}/made/socket"));
    passes(&format!("{TWO_NODES}{program}{takes}"));
    assert!(fs::metadata(&socket).is_ok_and(|it| it.file_type().is_socket()));

    let sees = once("n", &format!("test -S {socket}"));
    passes(&format!("shared_paths = ['{socket}']\n{TWO_NODES}{sees}"));
    let (missing, _) = run(&format!("shared_paths = ['{path}/typo']\n{TWO_NODES}{sees}"));
    assert!(missing.code == Some(69) && missing.text.contains("typo` of `shared_paths`"), "{}", missing.text);
}

#[test]
fn leftovers_of_locks_are_not_shared_and_notes_tell_what_became_of_each_named_path() {
    let (_outside, path) = outside(&["made", "pids", "stale", "guessed", "meant"]);
    let lock = tempfile::Builder::new().suffix(".lock").tempfile_in("/tmp").expect("a file");
    let lock = lock.path().display();
    drop(UnixListener::bind(format!("{path}/stale/socket")).expect("it listens"));

    let program =
        format!("[[process]]\non = 'n'\ncommand = ['sh', '-c', 'mkdir -p {path}/made; exec sleep 99']\n");
    // Each of these names would be taken already if it were shared.
    let takes = once("n", &format!("mkdir {lock} {path}/made/x {path}/pids/it.pid {path}/stale/socket"));
    let names = once("n", &format!("ls {path}/stale {path}/guessed {path}/meant"));
    let (ended, _) = run(&format!("shared_paths = ['{path}/meant']\n{TWO_NODES}{program}{takes}{names}"));

    let text = ended.text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(ended.code, Some(0), "{text}");
    for note in [
        format!("all nodes share the machine's `{path}/guessed`, which the file names"),
        format!("`{lock}` (the place of a lock or pid file)"),
        format!("`{path}/made` (a program makes it with `mkdir`)"),
        format!("`{path}/stale` (the place of a Unix socket)"),
    ] {
        assert!(text.contains(&note), "{note}: {text}");
    }
}

#[test]
fn programs_and_the_folders_that_a_file_names_stay_shared() {
    let (outside, path) = outside(&["tool/bin", "tool/lib", "spelt", "by variable", "temporary", "unnamed"]);
    let at = |name| outside.path().join(name);
    fs::write(at("tool/bin/tool"), "#!/bin/sh\ntouch $(dirname $0)/../lib/seen").expect("a file");
    fs::set_permissions(at("tool/bin/tool"), Permissions::from_mode(0o755)).expect("a mode");
    symlink("tool", at("link")).expect("a link");

    let folder = Folder::new();
    let script = format!("tool && cd {path}/spelt && test ! -e ../unnamed && touch seen ")
        + r#""{{env.OUT}}/seen" {{project}}/seen $TMPDIR/seen"#;
    folder.write("it.toml", TWO_NODES.to_owned() + &once("n1", &script));
    let mut command = folder.command();
    command.env("PATH", format!("{path}/link/bin:{}", std::env::var("PATH").expect("it is set")));
    command.env("OUT", at("by variable")).env("TMPDIR", at("temporary"));
    let ended = command.args(["run", "it.toml", "--time-factor", "3"]).output().expect("it starts");

    assert!(ended.status.success(), "{ended:?}");
    for shared in [at("tool/lib"), at("spelt"), at("by variable"), at("temporary"), folder.path().to_owned()]
    {
        assert!(shared.join("seen").exists(), "{shared:?}");
    }
}

#[test]
fn nodes_hear_multicast_and_broadcast_and_have_different_hardware_addresses() {
    let program = r#"
[[process]]
on = "n"
command = ["python3", "-c", '''
from socket import *
import fcntl, time
it = socket(AF_INET, SOCK_DGRAM)
it.bind(("", 5353))
it.setsockopt(SOL_SOCKET, SO_BROADCAST, 1)
it.setsockopt(IPPROTO_IP, IP_ADD_MEMBERSHIP, inet_aton("224.0.0.251") + bytes(4))
SIOCGIFHWADDR = 0x8927
own = fcntl.ioctl(it, SIOCGIFHWADDR, b"eth0".ljust(40, b"\0"))[18:24].hex()
while True:
    for to in "224.0.0.251", "255.255.255.255":
        it.sendto(f"{to}-from-{own}".encode(), (to, 5353))
    time.sleep(0.1)
    try:
        while True: open(it.recv(99, MSG_DONTWAIT), "w").close()
    except BlockingIOError: pass
''']
"#;
    passes(&format!("{TWO_NODES}{program}{}", shell("n", "ls && test $(ls | wc -l) = 4")));
}
