//! The errors of starting a node, and of dialling one.

use std::net::SocketAddr;
use std::time::Duration;

use regatta::cluster::{BindError, ClusterNodeBuilder, ConnectError, IssueOptions, Role};
use regatta::{ClusterCa, ClusterNode, Identity, Limits};
use tokio::time::Instant;

use crate::dice::Dice;
use crate::drills::lab::{Lab, calm, connect};
use crate::drills::support::{Checked, expect, expect_like, expect_some, expect_within, ms};

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let timeout = ms(dice.within(100..=1_000));
    let node =
        lab.node_with("here", |it| it.limits(Limits { handshake_timeout: timeout, ..Limits::default() }))?;
    let address = node.local_addr()?;
    starts(&mut lab, &node)?;

    let nowhere = lab.address();
    let began = Instant::now();
    expect(
        "a dial without an answer",
        (node.connect(nowhere).await.err(), began.elapsed()),
        (Some(ConnectError::Timeout(nowhere)), timeout),
    )?;
    expect("a dial to itself", node.connect(address).await.err(), Some(ConnectError::SelfDial(address)))?;
    for unreachable in [if address.is_ipv4() { "[::1]:1" } else { "127.0.0.1:1" }, "[fe80::1]:1"] {
        expect_like!(
            "an address that cannot be dialled",
            node.connect(unreachable.parse()?).await,
            Err(ConnectError::Address { .. })
        )?;
    }

    let namesake = lab.node("here")?;
    expect_like!("a namesake", either_dials(&mut dice, &node, &namesake).await?, ConnectError::Identity(_))?;
    let misnamed = lab.node_with("there", |it| it.announce("elsewhere"))?;
    expect_like!(
        "a name that is not certified",
        either_dials(&mut dice, &node, &misnamed).await?,
        ConnectError::Identity(_)
    )?;
    strangers(&mut dice, &mut lab, &node).await?;

    node.shutdown();
    node.ended().await;
    expect(
        "a dial after the shutdown",
        (node.connect(nowhere).await.err(), node.local_addr().ok()),
        (Some(ConnectError::Shutdown), None),
    )?;
    shared(&mut dice, &mut lab).await
}

fn starts(lab: &mut Lab, running: &ClusterNode) -> Checked {
    let identity = running.identity();
    let operator = lab.identity(Role::Operator, "ann")?;
    let options = IssueOptions { at: lab.now() - Duration::from_secs(86_401), ..lab.issue_options() };
    let expired = lab.ca.issue_with("here", &options)?;

    expect_like!("a bad name", lab.node_as("Here", &identity), Err(BindError::Name(_)))?;
    expect_like!(
        "the identity of another node",
        lab.node_as("there", &identity),
        Err(BindError::Identity { .. })
    )?;
    expect_like!("that of an operator", lab.node_as("ann", &operator), Err(BindError::Role { .. }))?;
    expect_like!("one that has expired", lab.node_as("here", &expired), Err(BindError::Certificate(_)))?;
    let second = lab.start(ClusterNode::builder("here", running.runtime().clone(), &identity));
    expect_like!("a second node of a runtime", second, Err(BindError::RuntimeInUse))?;

    let mut start = |address, configure: &dyn Fn(ClusterNodeBuilder) -> ClusterNodeBuilder| {
        let builder = ClusterNode::builder("here", lab.runtime().build(), &identity);
        lab.start_at(address, configure(builder))
    };
    let wildcard = SocketAddr::from(([0; 4], 1));
    let loopback = SocketAddr::from(([127, 0, 0, 1], 1));
    let bodies = |message_bytes_max| Limits { message_bytes_max, ..Limits::default() };
    expect_like!("a wildcard address", start(wildcard, &|it| it), Err(BindError::Advertised { .. }))?;
    expect_like!(
        "an advertised one",
        start(loopback, &|it| it.advertise(wildcard)),
        Err(BindError::Advertised { .. })
    )?;
    expect_like!(
        "bodies above 16 MiB",
        start(loopback, &|it| it.limits(bodies((16 << 20) + 1))),
        Err(BindError::MessageBytes { .. })
    )?;
    start(wildcard, &|it| it.hidden(true).limits(bodies(16 << 20)))?;
    start(wildcard, &|it| it.connect_all(false))?;
    Ok(())
}

async fn strangers(dice: &mut Dice, lab: &mut Lab, node: &ClusterNode) -> Checked {
    let cluster = dice.pick(&["main", "other"]);
    let foreign = ClusterCa::generate_with(cluster.parse()?, &lab.issue_options())?;
    let roots = [foreign.certificate_pem(), lab.ca.certificate_pem()].concat();
    if cluster == "other" {
        node.set_identity(&node.identity().with_roots(&roots, None)?)?;
    }

    // The stranger trusts this node's CA, so the refusal does not come from its own side.
    let identity = foreign.issue_with("stranger", &lab.issue_options())?.with_roots(&roots, None)?;
    let stranger = lab.node_as("stranger", &identity)?;
    expect_like!(
        "another CA or cluster",
        either_dials(dice, node, &stranger).await?,
        ConnectError::NotTrusted(_)
    )
}

/// With a shared identity, the first live node keeps its name.
async fn shared(dice: &mut Dice, lab: &mut Lab) -> Checked {
    let identity = Identity::generate_with("main".parse()?, &lab.issue_options())?;
    let hub = lab.node_as("hub", &identity)?;
    let first = lab.node_as("twin", &identity)?;
    let second = lab.node_as("twin", &identity)?;
    let other = Identity::generate_with("main".parse()?, &lab.issue_options())?;
    let stranger = lab.node_as("stranger", &other)?;
    expect_like!(
        "another shared identity",
        either_dials(dice, &hub, &stranger).await?,
        ConnectError::NotTrusted(_)
    )?;

    connect(&first, &hub).await?;
    expect_like!("a second node with the name", second.connect(hub.local_addr()?).await, Err(_))?;
    expect("the peers", hub.connections().iter().map(|it| &it.peer).collect(), vec![first.id()])
}

async fn either_dials(dice: &mut Dice, one: &ClusterNode, other: &ClusterNode) -> Checked<ConnectError> {
    let (from, to) = dice.pick(&[(one, other), (other, one)]);
    let before = to.stats().handshakes_refused;
    let error = expect_some("an error", from.connect(to.local_addr()?).await.err())?;
    calm().await;

    expect("the peers after it", [from.peers(), to.peers()].concat(), vec![])?;
    expect_within("the refused handshakes", to.stats().handshakes_refused - before, 1..=2)?;
    expect_like!("its remedy", error.remedy(), Some(text) if text.contains(' '))?;
    Ok(error)
}
