//! Certificates of another issuer: the real `openssl`.

use std::fs;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quinn_proto::Side;
use quinn_proto::crypto::{ClientConfig as _, ServerConfig as _};
use quinn_proto::transport_parameters::TransportParameters;
use regatta::cluster::{CertificateError, ConnectError, IdentityError, SetIdentityError, TlsConfigs};
use regatta::{ClusterCa, ClusterClient, ClusterNode, Identity, Issuer, Runtime};

use super::openssl::{CA, ED25519, P256, P256_SEC1, P384, Pki, RSA, RSA_PKCS1, USAGES, names};
use super::world::{anywhere, bind, concerns, connect, park, run, until_concerns};

const DAY: Duration = Duration::from_secs(86_400);

/// Waits until `to` has handled what `from` has sent so far on their control stream.
async fn catch_up(from: &ClusterNode, to: &ClusterNode) {
    let pid = from.runtime().spawn(|_| park()).pid();
    let name = format!("{}-{}", from.name(), pid.serial());
    assert!(from.register_global(&name, pid));
    to.settled(|to| to.whereis_global(&name).is_some()).await;
}

/// Checks that `node` refuses `peer`, whichever of them dials.
async fn assert_refuses(node: &ClusterNode, peer: &ClusterNode) {
    for (from, to) in [(node, peer), (peer, node)] {
        let refused = from.connect(to.local_addr().expect("it runs")).await;
        assert!(matches!(refused, Err(ConnectError::NotTrusted(_))), "{refused:?}");
    }
}

/// Gives a node other roots and lists: the texts of these CAs' certificates, and `lists`.
fn trust(node: &ClusterNode, pki: &Pki, roots: &[&str], lists: &str) -> Result<(), SetIdentityError> {
    let first = |ca: &&str| pki.sh(&format!("openssl x509 -in {ca}/tls.crt"));
    let roots: String = roots.iter().map(first).collect();
    let lists = Some(lists).filter(|lists| !lists.is_empty());
    node.set_identity(&node.identity().with_roots(&roots, lists).expect("they can be read"))
}

#[test]
fn each_kind_of_key_connects_and_is_renewed_on_a_live_connection() {
    run(async {
        for (key, label) in [
            (P256, "PRIVATE KEY"),
            (P256_SEC1, "EC PRIVATE KEY"),
            (P384, "PRIVATE KEY"),
            (RSA, "PRIVATE KEY"),
            (RSA_PKCS1, "RSA PRIVATE KEY"),
            (ED25519, "PRIVATE KEY"),
        ] {
            let pki = Pki::new(key);
            let a = bind("a", &pki.issue("node/a", "issuing", P256));
            let b = bind("b", &pki.issue("node/b", "issuing", key));
            assert!(pki.read("b/tls.key").contains(&format!("-----BEGIN {label}-----")), "{key}");
            connect(&b, &a).await;
            let connection = a.connections()[0].id;

            // Only the renewal can tell `a` of this CA.
            pki.revoke("b", "issuing");
            pki.certify("next", "root", P256, CA, "");
            b.set_identity(&pki.issue("node/b", "next", key)).expect("it is valid");
            catch_up(&b, &a).await;

            // With the certificate of the handshake, `b` would now be disconnected.
            trust(&a, &pki, &["root"], &pki.list("issuing", "")).expect("it is valid");
            assert_eq!(a.remote_identity("b").await, Ok(b.identity().summary()), "{key}");
            assert_eq!(a.connections()[0].id, connection, "{key}");

            pki.revoke("b", "next");
            let lists = pki.list("issuing", "") + &pki.list("next", "");
            trust(&a, &pki, &["root", "next"], &lists).expect("it is valid");
            a.settled(|a| a.peers().is_empty()).await;
            let evidence = a.down_evidence("b").expect("it is lost").to_string();
            let serial = pki.sh("openssl x509 -in b/tls.crt -noout -serial").to_lowercase();
            assert!(evidence.contains(serial.trim().trim_start_matches("serial=")), "{evidence}");
            assert_refuses(&a, &b).await;
        }
    });
}

#[test]
fn a_kubernetes_volume_is_loaded_and_followed() {
    run(async {
        let pki = Pki::new(P256);
        // As the kubelet does it, with its default mode.
        let publish = |version: u32| {
            let identity = pki.issue("node/a", "issuing", P256_SEC1);
            pki.sh(&format!(
                "mkdir -p volume/..{version}; cd volume; install -m 644 ../a/tls.* ../a/ca.crt ..{version}
                 ln -s ..{version} ..data_tmp; mv -T ..data_tmp ..data; rm -rf ..{}
                 for file in tls.crt tls.key ca.crt; do [ -L $file ] || ln -s ..data/$file $file; done",
                version - 1
            ));
            identity.summary()
        };
        publish(1);
        let a = bind("a", &Identity::watch_with(pki.path("volume"), Issuer::Other).expect("it is loaded"));

        let renewed = publish(2);
        a.settled(|a| a.identity().summary() == renewed).await;

        pki.sh("chmod 644 a/tls.key; chmod 646 volume/tls.key");
        for folder in ["a", "volume"] {
            assert!(matches!(pki.load(folder), Err(IdentityError::KeyExposed { .. })), "{folder}");
        }
    });
}

#[test]
fn another_issuer_needs_the_setting_and_a_running_cluster_can_change_to_it() {
    run(async {
        let (pki, ca) = (Pki::new(P256), ClusterCa::generate().expect("a CA"));
        let foreign = ["a", "b"].map(|name| pki.issue(&format!("node/{name}"), "issuing", P256));
        let error = Identity::load(pki.path("a")).expect_err("it needs the setting").to_string();
        assert!(error.contains("set `issuer = \"other\"`"), "{error}");

        let both = pki.read("root/ca.crt") + ca.certificate_pem();
        let [a, b] = ["a", "b"].map(|name| {
            let folder = format!("own-{name}");
            ca.issue(name).expect("an identity").save(pki.path(&folder)).expect("saved");
            fs::write(pki.path(&folder).join("roots.pem"), &both).expect("written");
            bind(name, &pki.load(&folder).expect("it is loaded"))
        });
        connect(&a, &b).await;
        let connection = a.connections()[0].id;

        for (node, identity) in [&a, &b].into_iter().zip(&foreign) {
            node.set_identity(&identity.with_roots(&both, None).expect("two roots")).expect("it is valid");
        }
        catch_up(&a, &b).await;
        catch_up(&b, &a).await;
        let without = ca.issue("c").and_then(|c| c.with_roots(&both, None)).expect("an identity");
        assert_refuses(&bind("c", &without), &a).await;

        for node in [&a, &b] {
            trust(node, &pki, &["root"], "").expect("it is valid");
        }
        catch_up(&a, &b).await;
        assert_eq!(a.connections()[0].id, connection);
    });
}

#[test]
fn names_and_roles_hold_with_another_issuer() {
    run(async {
        let pki = Pki::new(P256);
        let a = bind("a", &pki.issue("node/a", "issuing", P256));
        let addr = a.local_addr().expect("it runs");

        let b = pki.issue("node/b", "issuing", P256);
        let as_c = ClusterNode::builder("b", Runtime::new(), &b).announce("c").bind(anywhere());
        let refused = as_c.expect("it starts").connect(addr).await;
        assert!(matches!(refused, Err(ConnectError::Identity { .. })), "{refused:?}");
        a.set_identity(&b).expect_err("it is for another name");

        let alice = pki.issue("operator/alice", "issuing", P256);
        ClusterNode::bind("alice", Runtime::new(), anywhere(), &alice).expect_err("it is no node");
        let client = ClusterClient::connect([addr], &alice).await.expect("it connects");
        assert_eq!(client.remote_identity("a").await, Ok(a.identity().summary()));
        let acl = "grant = [{ peer = 'operator/bob', verb = 'attach:observe', target = '*' }]";
        a.set_acl(acl.parse().expect("an ACL"));
        client.remote_identity("a").await.expect_err("it is not bob");

        let uri = "subjectAltName = URI:spiffe://regatta.internal/blue/node/d";
        pki.certify("d", "issuing", P256, &format!("{USAGES}\n{uri}"), "");
        assert_refuses(&a, &bind("d", &pki.load("d").expect("it is loaded"))).await;
    });
}

#[test]
fn files_outside_the_profile_are_refused_with_what_is_missing() {
    let pki = Pki::new(P256);
    let node = names("node/a");
    let fitting = format!("{USAGES}\n{node}");
    for (key, extensions, reason) in [
        (P256, format!("{USAGES}\nsubjectAltName = DNS:a"), "has 0 URI names"),
        (P256, format!("{USAGES}\n{}", names("shared")), "names no node"),
        (P256, node.clone(), "lacks the usage clientAuth"),
        (P256, format!("{node}\nextendedKeyUsage = clientAuth"), "lacks the usage serverAuth"),
        (P256, format!("{node}\nkeyUsage = keyEncipherment"), "lacks the usage digitalSignature"),
        (P256, format!("{node}\n{CA}"), "is a CA's"),
        ("ecparam -genkey -name secp521r1", fitting.clone(), "key must be an Ed25519, ECDSA P-256"),
        ("genrsa 1024", fitting.clone(), "RSA with 2,048 to 4,096 bits"),
    ] {
        pki.certify("a", "issuing", key, &extensions, "");
        let error = pki.load("a").expect_err(reason).to_string();
        assert!(error.contains(reason), "{error}");
    }

    pki.certify("a", "issuing", P256, &fitting, "");
    pki.sh("openssl pkey -in a/tls.key -aes128 -passout pass:secret >key; cat key >a/tls.key");
    let error = pki.load("a").expect_err("it is encrypted").to_string();
    assert!(error.contains("tls.key contains no unencrypted PRIVATE KEY"), "{error}");
}

#[test]
fn verify_finds_what_a_peer_finds() {
    let pki = Pki::new(P256);
    let a = pki.issue("node/a", "issuing", P256);
    let leaf = format!("{USAGES}\n{}", names("node/b"));
    let future = "-startdate 20900101000000Z -enddate 20910101000000Z";
    let past = "-startdate 20200101000000Z -enddate 20210101000000Z";
    let with = |extension: &str| format!("{CA}\n{extension}");

    // The extensions and options of the CA above the issuing one, and the options of the certificate.
    for (upper, upper_options, options, reason) in [
        (with(""), "", "", None),
        (with("nameConstraints = critical, permitted;DNS:example"), "", "", None),
        (with(""), "", future, Some("2090-01-01")),
        (with(""), "", past, Some("was valid until 2021-01-01")),
        (with(""), past, "", Some("was valid until 2021-01-01")),
        (with(""), "", "-md sha1", Some("SHA-1")),
        (with("nameConstraints = critical, permitted;DNS:test"), "", "", Some("name constraints")),
        (with("extendedKeyUsage = clientAuth"), "", "", Some("lacks serverAuth")),
        (with("1.2.3.4 = critical, ASN1:NULL"), "", "", Some("unknown critical extension")),
        ("basicConstraints = CA:true, pathlen:0".to_owned(), "", "", Some("path length")),
        ("basicConstraints = CA:true\nkeyUsage = cRLSign".to_owned(), "", "", Some("lacks keyCertSign")),
        (format!("{USAGES}\n{}", names("node/c")), "", "", Some("is not a CA")),
    ] {
        pki.certify("upper", "root", P256, &upper, upper_options);
        pki.certify("lower", "upper", P256, CA, "");
        pki.certify("b", "lower", P256, &leaf, options);
        let b = pki.load("b").expect("it is loaded");

        let verdict = b.verify(SystemTime::now()).map_err(|error| error.to_string());
        assert_eq!(verdict.is_ok(), reason.is_none(), "{upper}: {verdict:?}");
        assert!(
            verdict.as_ref().err().zip(reason).is_none_or(|(found, it)| found.contains(it)),
            "{verdict:?}"
        );
        assert_eq!(handshake(&b, &a), reason.is_none(), "{upper} {options}");
        assert_eq!(handshake(&a, &b), reason.is_none(), "{upper} {options}");
    }

    pki.issue("node/b", "issuing", P256);
    pki.sh("openssl x509 -in b/chain >b/tls.crt");
    let alone = pki.load("b").expect("it is loaded");
    assert!(matches!(alone.verify(SystemTime::now()), Err(CertificateError::NoPath { .. })));
    assert!(!handshake(&alone, &a));
}

/// Whether a TLS handshake succeeds. Nodes would not start with some of the identities.
fn handshake(dialler: &Identity, dialled: &Identity) -> bool {
    let [dialler, dialled] = [dialler, dialled].map(|identity| {
        TlsConfigs::new(identity, Arc::new(rustls::time_provider::DefaultTimeProvider)).expect("TLS takes it")
    });
    let parameters = TransportParameters::read(Side::Client, &mut &[][..]).expect("all may be left out");
    let mut from = dialler.client.start_session(1, &dialler.server_name, &parameters).expect("a name");
    let mut to = dialled.server.start_session(1, &parameters);
    while from.is_handshaking() || to.is_handshaking() {
        loop {
            let mut said = Vec::new();
            let keys = from.write_handshake(&mut said);
            if said.is_empty() && keys.is_none() {
                break;
            }
            if !said.is_empty() && to.read_handshake(&said).is_err() {
                return false;
            }
        }
        std::mem::swap(&mut from, &mut to);
    }
    true
}

#[test]
fn an_operator_with_the_usages_of_a_server_cannot_be_dialled() {
    let pki = Pki::new(P256);
    let node = pki.issue("node/a", "issuing", P256);
    let operator = pki.issue("operator/alice", "issuing", P256);
    assert!(handshake(&operator, &node));
    assert!(!handshake(&node, &operator));
}

#[test]
fn only_the_cas_below_a_trusted_one_count_and_within_its_path_length() {
    let pki = Pki::new(P256);
    pki.certify("sibling", "root", P256, CA, "");
    pki.certify("last", "last", P256, "basicConstraints = CA:true, pathlen:0", "");
    pki.certify("beyond", "last", P256, CA, "");
    let roots = pki.read("issuing/tls.crt") + &pki.read("last/tls.crt");
    let a = pki.issue("node/a", "issuing", P256).with_roots(&roots, None).expect("two roots");

    for (issuer, is_accepted) in [("issuing", true), ("last", true), ("sibling", false), ("beyond", false)] {
        let b = pki.issue("node/b", issuer, P256).with_roots(&roots, None).expect("two roots");
        assert_eq!(handshake(&b, &a), is_accepted, "{issuer}");
    }
}

#[test]
fn a_revoked_intermediate_takes_its_certificates_with_it_even_if_it_is_trusted_itself() {
    run(async {
        let pki = Pki::new(P256);
        pki.certify("stolen", "root", P256, CA, "");
        pki.revoke("stolen", "root");
        let [a, b] = [("a", "issuing"), ("b", "stolen")]
            .map(|(name, ca)| pki.issue(&format!("node/{name}"), ca, P256));

        for roots in [&["root"][..], &["stolen", "root"]] {
            let (a, b) = (bind("a", &a), bind("b", &b));
            connect(&a, &b).await;
            trust(&a, &pki, roots, &pki.list("root", "")).expect("it is valid");
            a.settled(|a| a.peers().is_empty()).await;
            let evidence = a.down_evidence("b").expect("it is lost").to_string();
            assert!(evidence.contains("CA stolen was revoked"), "{evidence}");
            assert_refuses(&a, &b).await;
        }
    });
}

#[test]
fn the_list_of_an_intermediate_must_stay_until_that_is_revoked() {
    run(async {
        let pki = Pki::new(P256);
        let a = bind("a", &pki.issue("node/a", "issuing", P256));
        trust(&a, &pki, &["root"], &pki.list("issuing", "")).expect("it is valid");

        pki.certify("next", "root", P256, CA, "");
        let renewed = pki.issue("node/a", "next", P256);
        let missing = SetIdentityError::RevocationListMissing { issuer: "issuing".to_owned() };
        assert_eq!(a.set_identity(&renewed), Err(missing));

        pki.revoke("issuing", "root");
        let renewed = renewed.with_roots(&pki.read("root/ca.crt"), Some(&pki.list("root", "")));
        a.set_identity(&renewed.expect("a list")).expect("the CA is no longer trusted");
    });
}

#[test]
fn only_a_later_list_of_another_issuer_lifts_a_revocation() {
    run(async {
        let pki = Pki::new(P256);
        let [a, b] = ["a", "b"].map(|name| bind(name, &pki.issue(&format!("node/{name}"), "issuing", P256)));
        let list_of = |year: u32| {
            let list = format!("openssl ca -config issuing/config -gencrl -crl_lastupdate {year}0101000000Z");
            pki.sh(&format!("{list} >list.pem"));
            pki.read("list.pem")
        };
        let [older, later] = [2020, 2022].map(list_of);
        pki.revoke("b", "issuing");

        for list in [list_of(2021), older] {
            trust(&a, &pki, &["root"], &list).expect("it is valid");
            let refusal = a.connect(b.local_addr().expect("it runs")).await.expect_err("b is revoked");
            assert!(refusal.to_string().contains("certificate: Revoked"), "{refusal}");
        }
        trust(&a, &pki, &["root"], &later).expect("it is valid");
        connect(&a, &b).await;
    });
}

#[test]
fn a_list_that_may_be_incomplete_is_not_loaded() {
    let pki = Pki::new(ED25519);
    let a = pki.issue("node/a", "issuing", P256);
    // The same reader serves the lists of `regatta ca`.
    ClusterCa::generate()
        .and_then(|ca| ca.issue("a"))
        .expect("an identity")
        .save(pki.path("own"))
        .expect("saved");
    let own = Identity::load(pki.path("own")).expect("it is loaded");

    for (extensions, reason) in [
        ("authorityKeyIdentifier = keyid\n1.2.3.4 = ASN1:NULL", None),
        ("1.2.3.4 = critical, ASN1:NULL", Some("unknown critical extension")),
        ("2.5.29.27 = critical, ASN1:INTEGER:1", Some("delta list")),
        ("issuingDistributionPoint = critical, @part\n[part]\nonlyCA = TRUE", Some("only some certificates")),
    ] {
        for identity in [&a, &own] {
            let loaded = identity.with_roots(&pki.read("root/ca.crt"), Some(&pki.list("root", extensions)));
            let error = loaded.err().map(|error| error.to_string());
            assert_eq!(error.is_some(), reason.is_some(), "{error:?}");
            assert!(error.as_ref().zip(reason).is_none_or(|(error, it)| error.contains(it)), "{error:?}");
        }
    }

    pki.certify("mute", "root", P256, "basicConstraints = CA:true\nkeyUsage = keyCertSign", "");
    let error = a.with_roots(&pki.read("mute/tls.crt"), Some(&pki.list("mute", ""))).expect_err("it may not");
    assert!(error.to_string().contains("lacks cRLSign"), "{error}");
}

#[test]
fn a_certificate_ends_with_the_first_of_its_cas() {
    let pki = Pki::new(P256);
    pki.certify("short", "root", P256, CA, "-days 2");
    let a = pki.issue("node/a", "short", P256);

    let end = a.valid_until();
    assert!(end + 27 * DAY < a.certificate().not_after);
    assert_eq!(a.verify(end), Ok(()));
    assert!(matches!(a.verify(end + Duration::from_secs(1)), Err(CertificateError::Expired { .. })));
}

#[test]
fn a_node_reports_a_revocation_list_that_expires_soon_or_has_expired() {
    run(async {
        let pki = Pki::new(P256);
        pki.issue("node/a", "issuing", P256);
        let write_list = |options: &str| {
            pki.sh(&format!("openssl ca -config issuing/config -gencrl {options} >a/crl.pem"))
        };
        let since_2020 = "-crl_lastupdate 20200101000000Z";

        write_list(&format!("{since_2020} -crl_nextupdate 20210101000000Z"));
        let a = bind("a", &Identity::watch_with(pki.path("a"), Issuer::Other).expect("it is loaded"));
        assert!(concerns(&a).await.contains("revocation list was valid until 2021-01-01"));

        write_list(&format!("{since_2020} -crlhours 1"));
        until_concerns(&a, |all| all.contains("a revocation list expires at")).await;

        write_list("");
        until_concerns(&a, str::is_empty).await;
    });
}

#[test]
fn openssl_reads_the_keys_that_a_cluster_ca_writes() {
    let (pki, ca) = (Pki::new(P256), ClusterCa::generate().expect("a CA"));
    ca.save(pki.path("own")).expect("saved");
    ca.issue("a").expect("an identity").save(pki.path("own")).expect("saved");
    Identity::generate().expect("an identity").save(pki.path("shared")).expect("saved");

    for name in ["own/ca", "own/node", "shared/node"] {
        let of_key = pki.sh(&format!("openssl pkey -in {name}-key.pem -pubout"));
        assert_eq!(of_key, pki.sh(&format!("openssl x509 -in {name}.pem -noout -pubkey")));
    }
}
