//! Nodes that issue their own certificates from one secret.

use regatta::cluster::{ClusterSecret, IssueOptions, Role, SecretError};
use regatta::{ClusterClient, ClusterNode, NodeSettings, Runtime};

use super::log::logged;
use super::world::run;

const OLD: &str = "8f14e45fceea167a5a36dedd4bea2543c9f0f895fb98ab9159f51fd0297e236d";
const NEW: &str = "45c48cce2e2d7fbdea1afc51c7c6ad26d3d9446802a44259755d38e6d163e820";

async fn start(name: &str, variables: &[(&str, &str)]) -> Result<ClusterNode, String> {
    let variables = variables.iter().copied().chain([("REGATTA_NAME", name)]);
    let settings = NodeSettings::from_sources(None, variables).map_err(|error| error.to_string())?;
    settings.start(Runtime::new()).await.map_err(|error| error.to_string())
}

#[test]
fn each_stage_of_a_rotation_connects_to_the_next_and_the_old_secret_is_then_shut_out() {
    run(async {
        let stages = [OLD.to_owned(), format!("{OLD},{NEW}"), format!("{NEW} {OLD}"), NEW.to_owned()];
        for (first, second, connects) in
            [(0, 0, true), (0, 1, true), (1, 2, true), (2, 3, true), (0, 2, false), (0, 3, false)]
        {
            let london = start("london", &[("REGATTA_SECRET", &stages[first])]).await.expect("it starts");
            let tokyo = start("tokyo", &[("REGATTA_SECRET", &stages[second])]).await.expect("it starts");
            let connected = tokyo.connect(london.local_addr().expect("it runs")).await;
            assert_eq!(connected.is_ok(), connects, "stages {first} and {second}: {connected:?}");
        }
    });
}

#[test]
fn an_operator_attaches_to_a_node_whose_secret_is_in_a_file() {
    run(async {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, format!("\u{feff}{}\r\n", OLD.to_uppercase())).expect("it is written");
        let london = start("london", &[("REGATTA_SECRET_FILE", &file.path().display().to_string())])
            .await
            .expect("it starts");

        let secret: ClusterSecret = OLD.parse().expect("a secret");
        let alice = secret.issue_as(Role::Operator, "alice", &IssueOptions::default()).expect("an identity");
        ClusterClient::connect([london.local_addr().expect("it runs")], &alice)
            .await
            .expect("she is accepted");
    });
}

#[test]
fn a_node_with_a_secret_warns_that_it_ignores_an_issuer() {
    logged(|log| async move {
        let warning = "ignored the setting `issuer`";
        let _london = start("london", &[("REGATTA_SECRET", OLD)]).await.expect("it starts");
        assert!(!log.text().contains(warning), "{}", log.text());

        let both = [("REGATTA_SECRET", OLD), ("REGATTA_ISSUER", "other")];
        let _tokyo = start("tokyo", &both).await.expect("it starts");
        assert!(log.text().contains(warning), "{}", log.text());
    });
}

/// Otherwise nodes of two releases would refuse each other.
#[test]
fn a_secret_always_gives_the_same_ca() {
    let secret: ClusterSecret = OLD.parse().expect("a secret");
    assert_eq!(
        secret.issue("london").expect("an identity").trusted(),
        ["regatta-ca-5c90bac01c03e052f5ba0166726a6cb7"]
    );
}

#[test]
fn a_weak_or_malformed_secret_is_refused_and_never_shown() {
    let parse = |text: &str| text.parse::<ClusterSecret>().expect_err("it is refused");
    assert!(matches!(parse("hunter2"), SecretError::Malformed));
    assert!(matches!(parse(&OLD[1..]), SecretError::Malformed));
    assert!(matches!(parse(&"0123456789abcdef".repeat(4)), SecretError::Weak));
    assert!(matches!(parse(&[OLD; 3].join(",")), SecretError::Count(3)));
    assert!(matches!(parse(" "), SecretError::Count(0)));

    run(async {
        let error = start("london", &[("REGATTA_SECRET", &OLD[1..])]).await.expect_err("it is refused");
        assert!(error.contains("REGATTA_SECRET") && !error.contains(&OLD[1..9]), "{error}");

        let key = "-----BEGIN PRIVATE KEY-----\nMC4CAQAw\n-----END PRIVATE KEY-----";
        for variable in ["REGATTA_SECRET_FILE", "REGATTA_IDENTITY", "REGATTA_ACL", "REGATTA_AUDIT"] {
            let error = start("london", &[(variable, OLD)]).await.expect_err(variable);
            assert!(error.contains("a secret, not a path") && !error.contains(&OLD[1..9]), "{error}");

            let error = start("london", &[(variable, key)]).await.expect_err(variable);
            assert!(error.contains("not the content of a file") && !error.contains("MC4CAQAw"), "{error}");
        }

        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, format!("secrets = '{OLD}'")).expect("it is written");
        let mistake =
            NodeSettings::from_sources(Some(file.path()), [("A", "")]).expect_err("a typo").into_diagnostic();
        assert_eq!(mistake.place.map(|place| place.source), Some(format!("secrets = '{}'", "*".repeat(64))));

        let both = [("REGATTA_SECRET", OLD), ("REGATTA_IDENTITY", "folder")];
        assert!(start("london", &both).await.is_err_and(|error| error.contains("set only one of")));
        let settings = NodeSettings::from_sources(None, both).expect("they are read");
        assert!(!format!("{settings:?}").contains("143, 20"), "its first two bytes");
    });
}
