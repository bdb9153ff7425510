//! Nodes that start from a file and from variables.

use std::error::Error;
use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::time::Duration;

use regatta::cluster::{AuditLog, BindError, StartNodeError, read_acl};
use regatta::net::TcpMode;
use regatta::{ClusterCa, ClusterClient, ClusterNode, Identity, Limits, NodeSettings, Runtime};
use tempfile::TempDir;

use super::world::{anywhere, bind, connect, run, shared};

/// A folder with the identities `london` and `tokyo` of one CA.
fn folder() -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let ca = ClusterCa::generate().expect("a CA");
    for name in ["london", "tokyo"] {
        ca.issue(name).and_then(|identity| identity.save(folder.path().join(name))).expect("it is saved");
    }
    folder
}

/// Reads a file with this text, and the variables. A mistake is returned as `main` prints it.
fn read(folder: &Path, text: &str, variables: &[(&str, &str)]) -> Result<NodeSettings, String> {
    let file = folder.join("node.toml");
    fs::write(&file, text).expect("written");
    NodeSettings::from_sources(Some(&file), variables.iter().copied()).map_err(printed)
}

async fn start(folder: &Path, text: &str, variables: &[(&str, &str)]) -> Result<ClusterNode, String> {
    read(folder, text, variables)?.start(Runtime::new()).await.map_err(printed)
}

/// What Rust prints behind `Error: ` when `main` returns this.
fn printed(error: impl Error + 'static) -> String {
    format!("{:?}", Box::<dyn Error>::from(error))
}

fn addr(node: &ClusterNode) -> SocketAddr {
    node.local_addr().expect("it runs")
}

#[test]
fn a_node_from_a_file_and_one_from_variables_form_a_cluster() {
    run(async {
        let folder = folder();
        let path = |name| folder.path().join(name).display().to_string();
        fs::write(path("acl.toml"), "grant = []").expect("written");
        let text = "identity = 'london'\nexpect_nodes = 2\nacl = 'acl.toml'\naudit = 'audit.log'";
        let london = start(folder.path(), text, &[]).await.expect("it starts");
        assert!(!london.readiness().is_ready(), "one of two nodes is no majority");

        let seeds = format!("localhost:{}, {}", addr(&london).port(), addr(&london));
        let variables = [("REGATTA_IDENTITY", path("tokyo")), ("REGATTA_SEEDS", seeds)];
        let settings = NodeSettings::from_sources(None, variables).expect("they are valid");
        let tokyo = settings.start(Runtime::new()).await.expect("it starts");
        london.ready().await;
        assert_eq!((london.name(), tokyo.name()), ("london", "tokyo"), "the certificates name them");

        tokyo.settled(|tokyo| tokyo.peers() == ["london"]).await;
        tokyo.remote_pids("london").await.expect_err("the ACL denies it");
        assert!(Path::new(&path("audit.log")).exists());
    });
}

#[test]
fn a_variable_overrides_the_file_unless_it_is_empty() {
    let folder = folder();
    let within =
        |variables| read(folder.path(), "leave_within = '7s'", variables).map(|read| read.leave_within());
    assert_eq!(within(&[]), Ok(Duration::from_secs(7)));
    assert_eq!(within(&[("REGATTA_LEAVE_WITHIN", "1min")]), Ok(Duration::from_secs(60)));
    assert_eq!(within(&[("REGATTA_LEAVE_WITHIN", "")]), Ok(Duration::from_secs(7)));

    let named = NodeSettings::from_sources(None, [("REGATTA_SETTINGS", folder.path().join("node.toml"))]);
    assert_eq!(named.expect("it is valid").leave_within(), Duration::from_secs(7));
    assert_eq!(read(folder.path(), "", &[]).map(|read| read.leave_within()), Ok(Duration::from_secs(25)));
}

#[test]
fn a_variable_that_resembles_a_setting_stops_the_start() {
    for (variable, meant) in [
        ("REGATTA_ACL_FILE", "REGATTA_ACL"),
        ("REGATTA_ACLFILE", "REGATTA_ACL"),
        ("REGATTA_ADDR", "REGATTA_ADDRESS"),
        ("REGATA_ACL", "REGATTA_ACL"),
        ("REGATTA__ACL", "REGATTA_ACL"),
        ("regatta_audit", "REGATTA_AUDIT"),
        ("REGATTA_EXPECTNODES", "REGATTA_EXPECT_NODES"),
        ("REGATTA_NODE_NAME", "REGATTA_NAME"),
        ("REGATTA_HTTP_PORT", "REGATTA_HTTP"),
        ("REGATTA_USE_TCP", "REGATTA_TCP"),
        ("REGATTA_SETTINGS_FILE", "REGATTA_SETTINGS"),
    ] {
        let mistake = NodeSettings::from_sources(None, [(variable, "9370")]).expect_err(variable).to_string();
        let expected = format!("{variable}: unknown setting; did you mean {meant}?");
        assert!(mistake.starts_with(&expected), "{mistake}");
    }
}

#[test]
fn the_variables_of_kubernetes_docker_and_the_harness_change_no_setting() {
    let of_a_service = [
        ("SERVICE_HOST", "10.0.0.1"),
        ("SERVICE_PORT", "4370"),
        ("SERVICE_PORT_HTTP", "9370"),
        ("PORT", "udp://10.0.0.1:4370"),
        ("PORT_4370_UDP", "udp://10.0.0.1:4370"),
        ("PORT_9370_TCP_PROTO", "tcp"),
        ("PORT_9370_TCP_PORT", "9370"),
        ("PORT_9370_SCTP_ADDR", "10.0.0.1"),
        ("NAME", "/web/regatta"),
        ("ENV_REGATTA_ACL", "acl.toml"),
    ];
    let services = ["REGATTA", "REGATTA_HTTP", "REGATTA_SEEDS", "REGATTA_ACL", "REGATTA_SHOP"];
    let of_platforms = services
        .into_iter()
        .flat_map(|service| of_a_service.map(|(name, value)| (format!("{service}_{name}"), value)));
    let others = "BASE_VIEW COMMAND FILES GIT HISTORIES INNER_WRAPPER LOCK NAMESPACE NODE ONE_PROCESS PERFETTO PROFILE RESULTS REV \
                  RUSTC SEEDS SIMULATION TEST_AS_SUITE TIME_FACTOR TRIAL";
    let others = others.split(' ').map(|name| (format!("REGATTA_{name}"), "200"));

    let read = NodeSettings::from_sources(None, of_platforms.chain(others)).expect("none is a mistake");
    let unset = NodeSettings::from_sources(None, [("HOME", "/")]).expect("nothing is set");
    assert_eq!(format!("{read:?}"), format!("{unset:?}"));
}

#[test]
fn a_copied_character_in_a_setting_or_an_acl_is_named() {
    let folder = folder();
    let mistakes = [
        read(folder.path(), "name =\u{a0}'a'", &[]).expect_err("it is no TOML"),
        read(folder.path(), "", &[("REGATTA_EXPECT_NODES", "1\u{a0}000")]).expect_err("no number"),
        "grant =\u{a0}[]".parse::<regatta::cluster::Acl>().expect_err("it is no TOML").to_string(),
    ];
    for mistake in mistakes {
        assert!(mistake.contains("a no-break space (U+00A0)"), "{mistake}");
    }
}

#[test]
fn variables_are_read_as_they_were_meant() {
    let folder = folder();
    let shown =
        |variable, value| format!("{:?}", read(folder.path(), "", &[(variable, value)]).expect(value));
    for (variable, plain, others) in [
        (
            "REGATTA_AUDIT",
            "a.log",
            &["\"a.log\"", " 'a.log'\r", "\u{feff}a.log\u{200b}", "“a.log”\u{a0}"][..],
        ),
        ("REGATTA_SEEDS", "a:1,b:2", &["a:1;b:2", "\"a:1\", \"b:2\"", "'a:1 b:2',"]),
        ("REGATTA_DEVELOPMENT", "true", &["TRUE", "True "]),
        ("REGATTA_ACL", "", &[" ", "\"\""]),
    ] {
        for other in others {
            assert_eq!(shown(variable, other), shown(variable, plain), "{other:?}");
        }
    }

    let missing =
        NodeSettings::from_sources(None, [("REGATTA_SETTINGS", "none.toml ")]).expect_err("there is none");
    let missing = missing.to_string();
    assert!(
        missing.starts_with("none.toml: ") && missing.ends_with("REGATTA_SETTINGS names it"),
        "{missing}"
    );
}

#[test]
fn each_mode_of_tcp_can_be_set() {
    let folder = folder();
    for (word, mode) in [("off", "Off"), ("fallback", "Fallback"), ("prefer", "Prefer")] {
        let from_file = read(folder.path(), &format!("tcp = '{word}'"), &[]);
        let from_variable = read(folder.path(), "", &[("REGATTA_TCP", word)]);
        for settings in [from_file, from_variable] {
            let shown = format!("{:?}", settings.expect(word));
            assert!(shown.contains(&format!("tcp: {mode},")), "{shown}");
        }
    }
}

#[test]
fn a_path_that_has_swallowed_the_next_line_of_an_env_file_is_refused() {
    for variable in ["REGATTA_AUDIT", "REGATTA_ACL", "REGATTA_IDENTITY"] {
        let refused = NodeSettings::from_sources(None, [(variable, "a\nREGATTA_NAME=b")]);
        let message = refused.expect_err(variable).to_string();
        assert!(message.contains(variable) && message.contains("has a line break"), "{message}");
    }
}

#[test]
fn the_builder_can_be_reached() {
    run(async {
        let folder = folder();
        let settings = read(folder.path(), "identity = 'london'", &[]).expect("they are valid");
        let limits = Limits { message_bytes_max: usize::MAX, ..Limits::default() };
        let started = settings.start_with(Runtime::new(), |builder| builder.limits(limits)).await;
        assert!(matches!(started, Err(StartNodeError::Bind(_))), "{started:?}");
    });
}

#[tokio::test]
async fn forget_after_holds_although_the_program_sets_its_own_limits() {
    let folder = folder();
    for (text, variables, members) in
        [("forget_after = '1min'", &[][..], 0), ("", &[("REGATTA_FORGET_AFTER", "1min")], 0), ("", &[], 1)]
    {
        let settings = read(folder.path(), &format!("identity = 'london'\n{text}"), variables).expect(text);
        let london = settings.start_with(Runtime::new(), |builder| builder.limits(Limits::default())).await;
        let london = london.expect("it starts");
        let tokyo = start(folder.path(), "identity = 'tokyo'", &[]).await.expect("it starts");
        connect(&tokyo, &london).await;
        tokyo.shutdown();
        london.settled(|london| london.peers().is_empty()).await;

        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(61)).await;
        assert_eq!(london.members().len(), members, "{text} {variables:?}");
        tokio::time::resume();
    }
}

#[test]
fn an_advertised_host_gets_the_port_of_the_node() {
    run(async {
        let folder = folder();
        let london = start(folder.path(), "identity = 'london'", &[]).await.expect("it starts");
        let text = "identity = 'tokyo'\nadvertise = ['localhost', '127.0.0.2', '127.0.0.3:9']";
        let tokyo = start(folder.path(), text, &[]).await.expect("it starts");
        tokyo.connect(addr(&london)).await.expect("they connect");

        london.settled(|london| london.members().iter().any(|member| member.addrs.len() >= 3)).await;
        let port = addr(&tokyo).port();
        let expected = [([127, 0, 0, 1], port), ([127, 0, 0, 2], port), ([127, 0, 0, 3], 9)];
        assert_eq!(london.members()[0].addrs, expected.map(SocketAddr::from));
    });
}

#[test]
fn a_mistake_is_printed_with_its_place() {
    let folder = folder();
    for (text, expected) in [
        ("adress = 'x'", "node.toml:1:1: unknown field `adress`; did you mean `address`?"),
        ("\naddress = '4370'", "node.toml:2:11: invalid socket address \"4370\": write IP:PORT"),
        ("seeds = ['a', '10.0.0.1']", "node.toml:1:15: \"10.0.0.1\" is neither HOST:PORT nor"),
        ("expect_nodes = '3'", "node.toml:1:16: `expect_nodes` takes a whole number, not this string"),
        ("expect_nodes = 0", "node.toml:1:16: \"0\" is no number of nodes"),
        ("name = ['a']", "node.toml:1:8: `name` takes a string, not this array"),
        ("advertise = 'a:b'", "node.toml:1:13: \"a:b\" is neither HOST nor HOST:PORT"),
        ("[[process]]", "node.toml:1:3: unknown field `process`"),
    ] {
        let mistake = read(folder.path(), text, &[]).expect_err(text);
        assert!(mistake.contains(expected), "{mistake}");
    }

    for (variable, value, expected) in [
        ("REGATTA_NAME", "Web", "REGATTA_NAME: \"Web\" is not a node name"),
        ("REGATTA_DEVELOPMENT", "yes", "REGATTA_DEVELOPMENT: \"yes\" is neither true nor false"),
        ("REGATTA_ISSUER", "vault", "REGATTA_ISSUER: "),
        ("REGATTA_FORGET_AFTER", "5s", "REGATTA_FORGET_AFTER: \"5s\" is too short"),
        ("REGATTA_LEAVE_WITHIN", "30", "REGATTA_LEAVE_WITHIN: "),
    ] {
        let mistake = read(folder.path(), "", &[(variable, value)]).expect_err(value);
        assert!(mistake.starts_with(expected), "{mistake}");
    }
}

#[test]
fn a_node_that_cannot_start_says_what_to_set() {
    run(async {
        let folder = folder();
        let taken = UdpSocket::bind(anywhere()).expect("a socket");
        let taken = format!("identity = 'london'\naddress = '{}'", taken.local_addr().expect("bound"));
        for (text, expected) in [
            ("address = '0.0.0.0:0'", "other hosts can reach 0.0.0.0:0; set `identity` or REGATTA_IDENTITY"),
            ("development = false", "no identity is set, and `development` is false"),
            ("issuer = 'other'", "no identity is set, and `issuer` is"),
            ("identity = 'paris'", "cannot load the node's identity: "),
            (
                "identity = 'london'\nname = 'paris'",
                "was issued to \"london\" and cannot be used by \"paris\"",
            ),
            ("identity = 'london'\nacl = 'missing'", "cannot read the ACL "),
            ("identity = 'london'\naudit = 'london'", "cannot use the audit log "),
            (&taken, "cannot bind 127.0.0.1:"),
        ] {
            let error = start(folder.path(), text, &[]).await.expect_err(text);
            assert!(error.contains(expected), "{error}");
        }
    });
}

#[test]
fn a_builder_takes_the_development_identity_beyond_loopback_only_when_told_to() {
    run(async {
        let identity = Identity::development().expect("the state folder can be written");
        let everywhere = SocketAddr::from(([0, 0, 0, 0], 0));
        for tcp in [TcpMode::Off, TcpMode::Fallback] {
            let builder =
                || ClusterNode::builder("a", Runtime::new(), &identity).tcp(tcp).advertise(anywhere());
            let refused = builder().bind(everywhere);
            assert!(matches!(refused, Err(BindError::DevelopmentIdentity { .. })), "{refused:?}");

            builder().development(true).bind(everywhere).expect("it is allowed").shutdown();
            let local = builder().bind(anywhere()).expect("no other host can reach it");
            ClusterClient::connect([addr(&local)], &identity).await.expect("a client needs no permission");
        }
    });
}

#[test]
fn the_errors_of_a_start_without_settings_are_printed_as_their_messages() {
    fn check<T>(result: Result<T, impl Error + 'static>) {
        let error = result.err().expect("it fails");
        assert_eq!(error.to_string(), printed(error));
    }

    run(async {
        let identity = shared();
        let node = bind("a", &identity);
        check(Identity::load("missing"));
        check(read_acl("missing"));
        check(AuditLog::open("missing/audit.log"));
        check(ClusterNode::bind("b", Runtime::new(), addr(&node), &identity));
        check(ClusterClient::connect([], &identity).await);
    });
}
