//! Certificates that expire or are replaced while nodes run.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use regatta::cluster::{ConnectError, IssueOptions, Role};
use regatta::{Clock, ClusterCa, ClusterClient, ClusterNode, Identity, Runtime};

use super::world::{anywhere, bind, concerns, connect, park, run, until_concerns};

/// A wall clock that shows a number of hours after 2030-01-01 00:00 UTC.
#[derive(Default)]
struct Hours(AtomicU64);

impl Clock for Hours {
    fn unix_us(&self) -> u64 {
        1_000_000 * (START_S + 3_600 * self.0.load(Ordering::Relaxed))
    }
}

const START_S: u64 = 1_893_456_000;

fn at(hour: u64) -> IssueOptions {
    let at = SystemTime::UNIX_EPOCH + Duration::from_secs(START_S + 3_600 * hour);
    IssueOptions { at, ..IssueOptions::default() }
}

fn ca() -> ClusterCa {
    let options = IssueOptions { valid_for: regatta::cluster::CA_VALID_FOR, ..at(0) };
    ClusterCa::generate_with("main".parse().expect("a label"), &options).expect("a CA")
}

/// An identity that is valid for 24 hours from `hour`.
fn issue(ca: &ClusterCa, name: &str, hour: u64) -> Identity {
    ca.issue_with(name, &at(hour)).expect("an identity")
}

fn start(name: &str, identity: &Identity, clock: &Arc<Hours>) -> Result<ClusterNode, String> {
    // The clock stands still, so it cannot tell the nodes' incarnations apart.
    let incarnation = regatta::Incarnation::from_raw(name.as_bytes()[0].into());
    let runtime = Runtime::builder().clock(clock.clone()).incarnation(incarnation).build();
    ClusterNode::bind(name, runtime, anywhere(), identity).map_err(|error| error.to_string())
}

#[test]
fn a_peer_is_disconnected_when_its_certificate_expires_unless_it_has_renewed_it() {
    run(async {
        let (ca, clock) = (ca(), Arc::<Hours>::default());
        let [a, b, c] =
            ["a", "b", "c"].map(|name| start(name, &issue(&ca, name, 0), &clock).expect("it starts"));
        connect(&b, &a).await;
        connect(&c, &a).await;
        let to_b = a.connections()[0].id;

        clock.0.store(12, Ordering::Relaxed);
        for node in [&a, &b] {
            node.set_identity(&issue(&ca, node.name(), 12)).expect("it is valid");
            // A name follows the renewal on the control stream.
            assert!(node.register_global(node.name(), node.runtime().spawn(|_| park()).pid()));
        }
        for (node, other) in [(&a, "b"), (&b, "a"), (&c, "a")] {
            node.settled(|node| node.whereis_global(other).is_some()).await;
        }

        clock.0.store(25, Ordering::Relaxed);
        a.settled(|a| a.peers() == ["b"]).await;
        let evidence = a.down_evidence("c").expect("c is lost").to_string();
        assert!(
            evidence.contains("(0x18): the certificate was valid until 2030-01-02 00:00:00"),
            "{evidence}"
        );
        let refused = a.connect(c.local_addr().expect("it runs")).await;
        assert!(matches!(refused, Err(ConnectError::NotTrusted(_))), "{refused:?}");

        c.set_identity(&issue(&ca, "c", 25)).expect("it is valid");
        connect(&c, &a).await;
        assert_eq!(a.remote_identity("b").await, Ok(b.identity().summary()));
        assert_eq!(a.connections()[0].id, to_b, "b has kept its connection");
    });
}

#[test]
fn an_identity_that_peers_would_refuse_is_not_taken() {
    run(async {
        let (ca, other, clock) = (ca(), ca(), Arc::new(Hours(25.into())));
        let expired = "was valid until 2030-01-02 00:00:00 UTC; the clock shows 2030-01-02 01:00:00 UTC";
        let error = start("a", &issue(&ca, "a", 0), &clock).expect_err("it has expired");
        assert!(error.contains(expired), "{error}");

        let own = issue(&ca, "a", 24);
        let a = start("a", &own, &clock).expect("it starts");
        let list = ca.revocation_list(&[(&own.certificate().serial, at(24).at)]).expect("a list");
        let with_roots = |ca: &ClusterCa, list| own.with_roots(ca.certificate_pem(), list).expect("a root");
        for (identity, reason) in [
            (issue(&ca, "a", 0), expired),
            (issue(&ca, "a", 26), "is valid from 2030-01-02 01:55:00 UTC; the clock shows 2030-01-02 01:00"),
            (issue(&ca, "b", 24), "node/b; it cannot replace one for spiffe://regatta.internal/main/node/a"),
            (with_roots(&ca, Some(&list)), "was revoked at 2030-01-02 00:00:00 UTC"),
            (with_roots(&other, None), "; the trusted CAs are regatta-ca-"),
        ] {
            let error = a.set_identity(&identity).expect_err(reason).to_string();
            assert!(error.contains(reason), "{error}");
            assert_eq!(a.identity().summary(), own.summary());
        }
    });
}

#[test]
fn a_revocation_outlasts_any_list_that_lacks_it() {
    run(async {
        let (ca, clock) = (ca(), Arc::new(Hours(3.into())));
        let [own, b, c] = ["a", "b", "c"].map(|name| issue(&ca, name, 0));
        let revoking = |revoked: &[(&Identity, u64)]| {
            let serials: Vec<_> =
                revoked.iter().map(|(it, hour)| (it.certificate().serial, at(*hour).at)).collect();
            let entries: Vec<_> = serials.iter().map(|(serial, at)| (serial.as_str(), *at)).collect();
            let list = ca.revocation_list(&entries).expect("a list");
            own.with_roots(ca.certificate_pem(), Some(&list)).expect("the CA has signed it")
        };
        let a = start("a", &revoking(&[(&b, 1)]), &clock).expect("it starts");

        // An older list, and a later one from a CA that was restored from a backup.
        for identity in [revoking(&[]), revoking(&[(&c, 2)])] {
            a.set_identity(&identity).expect("it is valid");
            let b = start("b", &b, &clock).expect("it starts");
            let refusal = a.connect(b.local_addr().expect("it runs")).await.expect_err("b is revoked");
            assert!(refusal.to_string().contains("certificate: Revoked"), "{refusal}");
            assert!(concerns(&a).await.contains("lacks 1 of the revocations"));
        }

        a.set_identity(&revoking(&[(&b, 1), (&c, 2)])).expect("it is valid");
        assert_eq!(concerns(&a).await, "");
    });
}

#[test]
fn an_operator_is_a_client_and_starts_no_node() {
    run(async {
        let ca = ClusterCa::generate().expect("a CA");
        let [alice, renewed] = [(); 2]
            .map(|()| ca.issue_as(Role::Operator, "alice", &IssueOptions::default()).expect("an identity"));
        let error = start("alice", &alice, &Arc::default()).expect_err("it is no node");
        assert!(error.contains("role node; spiffe://regatta.internal/main/operator/alice"), "{error}");

        let a = bind("a", &ca.issue("a").expect("an identity"));
        let client = ClusterClient::connect(a.local_addr(), &alice).await.expect("it connects");
        client.set_identity(&renewed).expect("it is valid");
        client.set_identity(&ca.issue("alice").expect("an identity")).expect_err("another role");
        assert_eq!(client.remote_identity("a").await, Ok(a.identity().summary()));
    });
}

#[test]
fn a_node_reports_for_as_long_as_peers_would_refuse_its_certificate() {
    run(async {
        let (ca, clock) = (ca(), Arc::<Hours>::default());
        let a = start("a", &issue(&ca, "a", 10), &clock).expect("its clock may be behind");
        assert!(concerns(&a).await.contains("the certificate is valid from 2030-01-01 09:55:00 UTC"));

        for (hour, text) in
            [(10, None), (35, Some("was valid until")), (11, None), (2, Some("is valid from"))]
        {
            clock.0.store(hour, Ordering::Relaxed);
            until_concerns(&a, |all| text.map_or(all.is_empty(), |text| all.contains(text))).await;
        }
        a.set_identity(&issue(&ca, "a", 2)).expect("it is valid");
        assert_eq!(concerns(&a).await, "");
    });
}

#[test]
fn a_node_reports_for_as_long_as_it_cannot_use_its_changed_files() {
    run(async {
        let (ca, dir) = (ClusterCa::generate().expect("a CA"), tempfile::tempdir().expect("a folder"));
        ca.issue("a").expect("an identity").save(&dir).expect("saved");
        fs::write(dir.path().join("acl.toml"), "grant = []").expect("written");
        let builder = ClusterNode::builder("a", Runtime::new(), &Identity::watch(&dir).expect("loaded"));
        let a = builder.acl_file(dir.path().join("acl.toml")).bind(anywhere()).expect("it starts");

        for name in ["node-key.pem", "acl.toml"] {
            let path = dir.path().join(name);
            let good = fs::read(&path).expect("a file");
            fs::write(&path, "damaged").expect("written");
            until_concerns(&a, |all| all.contains("not in use") && all.contains(name)).await;

            fs::write(&path, good).expect("written");
            until_concerns(&a, str::is_empty).await;
        }
    });
}
