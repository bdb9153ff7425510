//! The certificate of a connected node is renewed, expires, is revoked, or moves to another CA.

use std::time::Duration;

use regatta::attach::{GetHealth, GetStatus};
use regatta::cluster::{CertificateError, ConnectError, IssueOptions, Role, SetIdentityError};
use regatta::{ClusterCa, ClusterNode};
use tokio::time::sleep;

use crate::dice::Dice;
use crate::drills::lab::{Lab, calm, connect};
use crate::drills::support::{Checked, expect, expect_error, expect_like, ms};

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let options =
        IssueOptions { valid_for: Duration::from_secs(8), backdate: Duration::ZERO, ..lab.issue_options() };
    let first = lab.ca.issue_with("holder", &options)?;
    let holder = lab.node_as("holder", &first)?;
    let judge = lab.node("judge")?;
    let (from, to) = dice.pick(&[(&holder, &judge), (&judge, &holder)]);
    connect(from, to).await?;

    for left in (2..=8).rev() {
        let status = judge.attach().ask("holder", &GetStatus {}).await?.reply;
        expect(
            "the seconds that are left, and the warning",
            (status.expires_in_s, status.expires_soon),
            (left, left <= 2),
        )?;
        sleep(ms(1_000)).await;
    }
    for (role, name) in [(Role::Node, "other"), (Role::Operator, "holder")] {
        let replaced = holder.set_identity(&lab.identity(role, name)?);
        expect_like!(
            "the identity of another holder",
            replaced,
            Err(SetIdentityError::Certificate(CertificateError::Holder { .. }))
        )?;
    }

    let is_in_time = dice.happens(0.5);
    if is_in_time {
        holder.set_identity(&lab.identity(Role::Node, "holder")?)?;
    }
    sleep(ms(3_000)).await;
    expect("the connection outlives the first certificate", judge.stats().connections_down == 0, is_in_time)?;
    expect_error("an expired identity", holder.set_identity(&first), "was valid until")?;
    if !is_in_time {
        expect("the concerns", concerns(&holder).await?, vec!["identity".to_owned()])?;
        expect_refused(from, to, "expired").await?;
        renew(&mut lab, &holder, &judge).await?;
    }

    let roots = lab.ca.certificate_pem().to_owned();
    let list = lab.ca.revocation_list(&[(&holder.identity().certificate().serial, lab.now())])?;
    let without_list = judge.identity();
    judge.set_identity(&without_list.with_roots(&roots, Some(&list))?)?;
    expect_refused(from, to, "revoked").await?;
    expect_like!(
        "an identity without the list",
        judge.set_identity(&without_list),
        Err(SetIdentityError::RevocationListMissing { .. })
    )?;
    renew(&mut lab, &holder, &judge).await?;
    rotate(&mut dice, &mut lab, [&holder, &judge], &list).await
}

async fn concerns(node: &ClusterNode) -> Checked<Vec<String>> {
    let health = node.attach().ask(node.name(), &GetHealth {}).await?.reply;
    Ok(health.concerns.into_iter().map(|concern| concern.kind).collect())
}

async fn expect_refused(from: &ClusterNode, to: &ClusterNode, cause: &str) -> Checked {
    calm().await;
    expect("the peers", [from.peers(), to.peers()].concat(), vec![])?;
    let dialled = from.connect(to.local_addr()?).await;
    expect_like!(cause, dialled, Err(ConnectError::NotTrusted(text)) if text.to_lowercase().contains(cause))?;

    // By then, their own dials have been refused too.
    sleep(ms(500)).await;
    Ok(())
}

/// A node with a new certificate dials those that it has lost.
async fn renew(lab: &mut Lab, holder: &ClusterNode, judge: &ClusterNode) -> Checked {
    let identity = lab.identity(Role::Node, "holder")?;
    holder.set_identity(&identity)?;
    sleep(ms(1_000)).await;

    expect("the identity that a peer sees", judge.remote_identity("holder").await, Ok(identity.summary()))?;
    expect("the concerns", concerns(holder).await?, vec![])
}

/// Trusts a second CA, moves to it, and retires the first. A node that has not moved is disconnected.
async fn rotate(dice: &mut Dice, lab: &mut Lab, nodes: [&ClusterNode; 2], list: &str) -> Checked {
    let next = ClusterCa::generate_with("main".parse()?, &lab.issue_options())?;
    let both = [lab.ca.certificate_pem(), next.certificate_pem()].concat();
    let moving = &nodes[..dice.pick(&[1, 2, 2])];
    let before = nodes[0].stats().connections_down;

    for node in nodes {
        node.set_identity(&node.identity().with_roots(&both, Some(list))?)?;
    }
    for node in moving {
        node.set_identity(
            &next.issue_with(node.name(), &lab.issue_options())?.with_roots(&both, Some(list))?,
        )?;
    }
    sleep(ms(1_000)).await;
    for node in moving {
        node.set_identity(&node.identity().with_roots(next.certificate_pem(), None)?)?;
    }
    sleep(ms(1_000)).await;
    expect(
        "the connection outlives the first CA",
        nodes[0].stats().connections_down == before,
        moving.len() == 2,
    )
}
