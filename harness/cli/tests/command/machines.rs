//! What a program finds on a node of the world `namespace`: its own `/tmp` and `/run`, the machine's files to read,
//! and an interface with multicast.

use std::fs::{self, Permissions};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _, symlink};
use std::os::unix::net::UnixListener;
use std::process::Command;

use tempfile::TempDir;

use crate::folder::Folder;
use crate::namespaces::{fails, once, one_program, passes, run, shell};
use crate::restarts::WORLDS;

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
fn a_path_that_the_file_spells_out_is_a_nodes_own_unless_the_key_shares_it() {
    let (_outside, path) = outside(&["used"]);
    let socket = format!("{path}/used/socket");
    let _server = UnixListener::bind(&socket).expect("it listens");

    // The second `mkdir` would fail in a folder that is shared.
    passes(&(TWO_NODES.to_owned() + &once("n", &format!("mkdir -p {path}/used && mkdir {socket}"))));
    assert!(fs::metadata(&socket).is_ok_and(|it| it.file_type().is_socket()));

    let sees = once("n", &format!("test -S {socket}"));
    fails(
        &format!("{TWO_NODES}{sees}"),
        &[&format!("do not see the machine's `{socket}`"), "`shared_paths`"],
    );
    passes(&format!("shared_paths = ['{socket}']\n{TWO_NODES}{sees}"));
    let (missing, _) = run(&format!("shared_paths = ['{path}/typo']\n{TWO_NODES}{sees}"));
    assert!(missing.code == Some(69) && missing.text.contains("typo` of `shared_paths`"), "{}", missing.text);
}

#[test]
fn no_program_can_change_the_settings_of_the_kernel() {
    // This opens the file, and writes nothing.
    let line = "test -e /proc/sys/vm/swappiness && ! (true >>/proc/sys/vm/swappiness)";
    passes(&(TWO_NODES.to_owned() + &once("n1", line)));
}

#[test]
fn programs_and_the_paths_of_placeholders_can_be_read_and_not_changed() {
    let (outside, path) = outside(&["tool/bin", "tool/lib", "by variable", "temporary", "unnamed"]);
    let at = |name| outside.path().join(name);
    let is_read_only = r#"for it; do ls "$it" && touch "$it/new" 2>&1 | grep Read-only || exit; done"#;
    fs::write(at("tool/bin/tool"), format!("#!/bin/sh\n{is_read_only}")).expect("a file");
    fs::set_permissions(at("tool/bin/tool"), Permissions::from_mode(0o755)).expect("a mode");
    symlink("tool", at("link")).expect("a link");

    let folder = Folder::new();
    let script = format!(
        "tool {path}/link/lib '{{{{env.OUT}}}}' {{{{project}}}} && test ! -e {path}/unnamed && mktemp"
    );
    folder.write("it.toml", TWO_NODES.to_owned() + &once("n1", &script));
    let mut command = folder.command();
    command.env("PATH", format!("{path}/link/bin:{}", std::env::var("PATH").expect("it is set")));
    command.env("OUT", at("by variable")).env("TMPDIR", at("temporary")).env_remove("LANG");
    let ended = command.args(["run", "it.toml", "--time-factor", "3"]).output().expect("it starts");

    assert!(ended.status.success(), "{ended:?}");
}

#[test]
fn a_program_changes_a_file_of_the_user_only_if_the_key_shares_it_and_the_report_says_so() {
    let worlds = WORLDS.iter().flat_map(|world| ["/tmp", "/var/tmp", "/dev/shm"].map(|place| (world, place)));
    // A simulated machine shows nothing of the host's `/dev/shm`.
    for (world, place) in worlds.filter(|it| *it != (&"sim", "/dev/shm")) {
        let home = tempfile::tempdir_in(place).expect("a folder");
        let values = home.path().join("values");
        fs::write(&values, "mine\n").expect("a file");

        let folder = Folder::new();
        let program = one_program(
            "command = ['sh', '-c', 'touch /dev/shm/own && echo test >>$HOME/values && touch up && sleep 99']
            ready = { command = ['test', '-e', 'up'] }\n[[step]]\nsleep = '10ms'",
        );
        let run = |keys: String| {
            folder.write("it.toml", keys + &program);
            let mut command = folder.command();
            command.args(["run", "it.toml", "--time-factor=3", "--world", world]);
            let output = command.env("HOME", home.path()).env_remove("LANG").output().expect("it starts");
            let text = String::from_utf8_lossy(&output.stdout).into_owned();
            (output.status.code(), text, fs::read_to_string(&values).expect("it is there"))
        };

        let (code, text, content) = run(String::new());
        let names_both =
            |line: &str| line.contains(&*values.to_string_lossy()) && line.contains("`shared_paths`");
        assert!(code == Some(1) && text.lines().any(names_both), "{text}");
        assert_eq!(content, "mine\n");

        let (code, text, content) = run(format!("shared_paths = [{values:?}]\n"));
        assert_eq!((code, &*content), (Some(0), "mine\ntest\n"), "{text}");
    }
}

#[test]
fn a_mount_below_a_folder_is_as_writable_as_that_folder_also_for_a_user_who_is_not_root() {
    let folder = Folder::new();
    let outside = tempfile::tempdir_in("/var/tmp").expect("a folder");
    let outside = outside.path().display();
    let script = format!(
        "touch {{{{project}}}}/out/disk/new && ! touch {{{{project}}}}/disk/new && ls {outside}/mark && ! rm {outside}/mark"
    );
    folder.write(
        "it.toml",
        format!("shared_paths = ['{{{{project}}}}/out']\n{TWO_NODES}{}", once("n", &script)),
    );

    // These mounts exist only in a namespace of this test.
    let prelude = format!(
        "mkdir -p disk out/disk && for it in disk out/disk {outside}; do mount -t tmpfs none $it; done && touch {outside}/mark &&
        unshare --map-user=7 --map-group=7 \"$0\" run it.toml --time-factor=3 && ls out/disk/new"
    );
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", &prelude, env!("CARGO_BIN_EXE_regatta")]);
    let ended = command.current_dir(folder.path()).env("HOME", folder.path()).output().expect("it starts");
    assert!(ended.status.success(), "{ended:?}");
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

#[test]
fn a_program_finds_only_the_name_and_the_interfaces_of_its_node() {
    let scenario = r#"
node = [{ name = "n" }]
[[step]]
run = { on = "n", contains = "named n here", command = ["python3", "-c", """
import os, socket
assert [name for _, name in socket.if_nameindex()] == ["lo", "eth0"], socket.if_nameindex()
assert sorted(os.listdir("/sys/class/net")) == ["eth0", "lo"], os.listdir("/sys/class/net")
print("named", open("/etc/hostname").read().strip(), "here")
"""] }
"#;
    passes_in_both_worlds(scenario);
}

#[test]
fn a_program_reaches_a_name_server_on_another_node() {
    let scenario = r#"
node = [{ name = "dns" }, { name = "n" }]
[[process]]
on = "dns"
command = ["python3", "-c", """
from socket import *
it = socket(AF_INET, SOCK_DGRAM)
it.bind(("", 53))
while True: it.sendto(b"the answer", it.recvfrom(99)[1])
"""]
[[step]]
run = { on = "n", retry = true, contains = "the answer", command = ["python3", "-c", """
from socket import *
it = socket(AF_INET, SOCK_DGRAM)
it.settimeout(1)
it.sendto(b"a question", ("dns", 53))
print(it.recv(99))
"""] }
"#;
    passes_in_both_worlds(scenario);
}

#[track_caller]
fn passes_in_both_worlds(scenario: &str) {
    let folder = Folder::new();
    folder.write("it.toml", format!("about = 'x'\nworlds = ['sim', 'namespace']\n{scenario}"));
    for world in ["sim", "namespace"] {
        let ended = folder.regatta(["run", "it.toml", "--world", world]);
        assert!(ended.code == Some(0) && ended.text.contains("1 passed"), "{world}: {}", ended.text);
    }
}
