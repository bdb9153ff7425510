//! `regatta node` in a network of its own, as in a container. Its interfaces lead nowhere.
//!
//! These tests need `ip` and user namespaces, and are ignored unless asked for. `.ci/run` runs them.

use std::process::Command;

use crate::folder::Folder;

/// Runs a script on the host `Shop-0.example` with the address 10.9.0.2, and returns its output. In the script,
/// `node UNTIL [FILE]` runs a node and shows its log, until a line contains `UNTIL` or the node ends.
fn in_container(folder: &Folder, script: &str) -> String {
    let prelude = r#"
        set -e
        hostname Shop-0.example
        ip link set lo up
        ip link add eth0 type veth peer name peer0
        ip address add 10.9.0.2/24 dev eth0
        ip link set peer0 up
        ip link set eth0 up
        until ip link show eth0 | grep -q 'state UP'; do sleep 0.05; done
        node() { wanted=$1; shift; rm -f log; mkfifo log; "$PROGRAM" node "$@" 2>log & sed "/$wanted/q" log; }
    "#;
    // All its processes end with the first one.
    let mut command = Command::new("unshare");
    command.args(["-rnmupf", "sh", "-c", &format!("{prelude}{script}")]).current_dir(folder.path());
    command.env("PROGRAM", env!("CARGO_BIN_EXE_regatta")).env("XDG_STATE_HOME", folder.path());

    let output = command.output().expect("`unshare` starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    text
}

#[test]
#[ignore = "needs ip and user namespaces"]
fn a_node_finds_its_name_and_its_only_address() {
    let script = r#"
        export REGATTA_ADDRESS=0.0.0.0:4370 REGATTA_DEVELOPMENT=true
        node 'ready;'
        REGATTA_NAME=b REGATTA_ADDRESS='[::]:4371' REGATTA_SEEDS=127.0.0.1:4370 node 'change=up' >/dev/null
        "$PROGRAM" attach b nodes
        ip address add 10.8.0.2/24 dev eth0
        node 'ready;'
    "#;
    let text = in_container(&Folder::new(), script);
    assert!(text.contains("regatta attach shop-0") && text.contains("ip=10.9.0.2"), "{text}");
    assert!(text.contains("10.9.0.2:4371"), "`nodes` shows what is advertised: {text}");
    assert!(text.contains("several addresses: 10.8.0.2, 10.9.0.2; set `advertise`"), "{text}");
}

#[test]
#[ignore = "needs ip and user namespaces"]
fn with_a_secret_attach_needs_no_option_and_an_operator_only_a_certificate() {
    // As in a container with a read-only file system, there is no list of nodes.
    let script = r#"
        export XDG_STATE_HOME=/proc/none REGATTA_ADDRESS=0.0.0.0:4370 REGATTA_SECRET=$("$PROGRAM" secret new)
        node 'ready;'
        echo inside: $(echo nodes | "$PROGRAM" attach)
        "$PROGRAM" secret issue alice certs/alice
        unset REGATTA_SECRET
        echo outside: $("$PROGRAM" attach 10.9.0.2:4370 --identity certs/alice nodes)
        REGATTA_SECRET=$("$PROGRAM" secret new) "$PROGRAM" attach nodes || echo "another secret: $?"
        REGATTA_SECRET=hunter2 "$PROGRAM" secret issue bob certs/bob || echo "a weak one: $?"
    "#;
    let text = in_container(&Folder::new(), script);
    for place in ["inside:", "outside:"] {
        assert!(text.lines().any(|line| line.starts_with(place) && line.contains("shop-0 up")), "{text}");
    }
    assert!(text.contains("another secret: 69") && text.contains("a weak one: 65"), "{text}");
    assert!(text.contains("make one with `regatta secret new`") && !text.contains("hunter2"), "{text}");
}

#[test]
#[ignore = "needs ip and user namespaces"]
fn the_development_identity_is_refused_on_a_public_address_unless_it_is_allowed() {
    let folder = Folder::new();
    folder.write("a.toml", "name = 'a'\naddress = '10.9.0.2:4370'");
    let script = "
        node 'ready;' a.toml
        REGATTA_ADDRESS=10.9.0.2:4371 node 'ready;' a.toml
        REGATTA_DEVELOPMENT=true node 'ready;' a.toml
    ";
    let text = in_container(&folder, script);
    for port in [4370, 4371] {
        let refusal = format!("error: no identity is set, and other hosts can reach 10.9.0.2:{port}");
        assert!(text.contains(&refusal), "{text}");
    }
    assert_eq!(text.matches("ready;").count(), 1, "{text}");
}

#[test]
#[ignore = "needs ip and user namespaces"]
fn a_host_name_that_leads_only_to_loopback_is_not_advertised() {
    let folder = Folder::new();
    folder.write("hosts", "127.0.1.1 shop");
    folder.write("a.toml", "address = '0.0.0.0:4370'\nadvertise = 'shop'\ndevelopment = true");
    let text = in_container(&folder, "mount --bind hosts /etc/hosts; node 'ready;' a.toml");
    assert!(text.contains("error: the host name \"shop\" has only 127.0.1.1"), "{text}");
}

#[test]
#[ignore = "needs ip and user namespaces"]
fn a_node_waits_for_the_name_that_it_advertises() {
    let folder = Folder::new();
    folder.write("hosts", "");
    folder.write("nsswitch.conf", "hosts: files");
    folder.write("a.toml", "name = 'a'\naddress = '0.0.0.0:4370'\nadvertise = 'shop'\ndevelopment = true");
    let script = r#"
        mount --bind hosts /etc/hosts
        mount --bind nsswitch.conf /etc/nsswitch.conf
        "$PROGRAM" node a.toml 2>log &
        until grep -q 'waits for the name that the node advertises' log; do sleep 0.1; done
        echo '10.9.0.2 shop' >>hosts
        until grep -e 'ready;' -e error: log; do sleep 0.1; done
    "#;
    let text = in_container(&folder, script);
    assert!(text.contains("ready;"), "{text}");
}

#[test]
#[ignore = "needs ip and user namespaces"]
fn a_silent_name_server_is_logged_and_holds_up_no_address() {
    let folder = Folder::new();
    folder.write("resolv.conf", "nameserver 10.9.0.53\noptions timeout:30 attempts:5");
    folder.write("a.toml", "name = 'a'\naddress = '127.0.0.1:4370'");
    folder.write("b.toml", "name = 'b'\nseeds = ['n1.shop.test.:4370', '127.0.0.1:4370']");
    let script = "
        ip neighbour add 10.9.0.53 lladdr 02:00:00:00:00:53 dev eth0
        mount --bind resolv.conf /etc/resolv.conf
        node 'ready;' a.toml >/dev/null
        node 'is slow' b.toml
        until \"$PROGRAM\" attach b connections --window 10ms | grep '^a  *up'; do sleep 0.1; done
    ";
    let text = in_container(&folder, script);
    assert!(text.contains("n1.shop.test.:4370") && !text.contains("has failed"), "{text}");
}
