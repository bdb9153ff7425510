//! Who is a member: not a client, not a hidden node, and not one that was forgotten.

use regatta::cluster::{DisconnectReason, DownCause, ForgetError, MemberStatus, NodeChange};
use regatta::{ClusterNode, Limits};
use tokio::time::{sleep, timeout};

use crate::dice::Dice;
use crate::drills::lab::{Lab, calm, connect, idle};
use crate::drills::support::{Checked, expect, expect_like, expect_some, expect_within, ms};

const FORGET_AFTER_MS: u64 = 6_000;

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        let node = lab.node_with(name, |it| {
            it.limits(Limits { forget_after: ms(FORGET_AFTER_MS), ..Limits::default() })
        })?;
        node.try_register_global(name, idle(node.runtime()))?;
        nodes.push(node);
    }
    dice.shuffle(&mut nodes);
    let [first, second, third] = [&nodes[0], &nodes[1], &nodes[2]];

    connect(first, second).await?;
    third.connect(first.local_addr()?).await?;
    expect(
        "the names when `connect` returns",
        third.global_names(),
        ["a", "b", "c"].map(|it| (it.to_owned(), it.to_owned())).into(),
    )?;
    calm().await;
    expect(
        "a connected node",
        first.forget(third.name()),
        Err(ForgetError::Connected { node: third.name().to_owned() }),
    )?;
    expect("an unknown node", first.forget("d"), Err(ForgetError::Unknown { node: "d".to_owned() }))?;

    if dice.happens(0.5) {
        client(&mut lab, first, second).await?;
        return hidden(&mut dice, &mut lab, first, second).await;
    }

    lab.network.cut_off(third.local_addr()?);
    sleep(ms(4_500)).await;
    evidence(first, second, third.name())?;
    forgetting(&mut dice, [first, second], third).await
}

fn status(node: &ClusterNode, of: &str) -> Option<MemberStatus> {
    node.members().into_iter().find(|member| member.id.name.as_str() == of).map(|member| member.status)
}

async fn client(lab: &mut Lab, seed: &ClusterNode, other: &ClusterNode) -> Checked {
    let mut events = seed.node_events();
    let client = lab.client(&seed.identity())?;
    client.connect(seed.local_addr()?).await?;
    expect(
        "what a client sees",
        (client.members().len(), client.attach().nodes().len(), client.global_names_digest()),
        (3, 3, seed.global_names_digest()),
    )?;
    client.send_acked(other.name(), other.name(), &[], ms(100)).await?;

    for node in [seed, other] {
        let counts =
            (node.connections().len(), node.peers().len(), node.members().len(), node.view().members.len());
        expect("connections, peers, members and view", counts, (3, 2, 2, 3))?;
    }
    drop(client);
    expect("an event about a client", timeout(ms(200), events.next()).await.ok(), None)?;
    expect("the connections after it", seed.connections().len(), 2)
}

async fn hidden(dice: &mut Dice, lab: &mut Lab, first: &ClusterNode, second: &ClusterNode) -> Checked {
    let hidden = lab.node_with("hidden", |it| it.hidden(true))?;
    let (from, to) = dice.pick(&[(&hidden, first), (first, &hidden)]);
    connect(from, to).await?;
    sleep(ms(1_500)).await;
    expect(
        "who knows a hidden node",
        [first, second].map(|it| status(it, "hidden")),
        [Some(MemberStatus::Up), None],
    )?;
    expect("its peers, and the members in a view", (hidden.peers().len(), first.view().members.len()), (1, 3))
}

fn evidence(node: &ClusterNode, witness: &ClusterNode, lost: &str) -> Checked {
    let evidence = expect_some("evidence", node.down_evidence(lost))?;
    expect(
        "the cause",
        (&evidence.cause, evidence.timeout_multiplier),
        (&DownCause::Disconnected(DisconnectReason::Silence), 1),
    )?;
    expect_within("the silence", evidence.silent_for, ms(3_000)..=ms(4_100))?;
    expect_like!("the evidence", evidence.to_string(), text if text.contains(&format!("; {} ", witness.name())) && !text.contains("stalled"))?;

    let stats = node.stats();
    expect(
        "suspicions, false ones, and nodes that are down",
        (stats.suspicions, stats.false_suspicions, stats.nodes_down),
        (1, 0, 1),
    )
}

async fn forgetting(dice: &mut Dice, majority: [&ClusterNode; 2], lost: &ClusterNode) -> Checked {
    let statuses = || majority.map(|node| status(node, lost.name()));
    sleep(ms(2_000)).await;
    expect("a silent node", statuses(), [Some(MemberStatus::Down); 2])?;

    if dice.happens(0.5) {
        let mut events = majority[1].node_events();
        majority[0].forget(lost.name())?;
        majority[0].forget(lost.name())?;
        let event = timeout(ms(500), events.next()).await.ok().transpose()?;
        expect("an event about a node that was down", event.map(|it| it.change), None::<NodeChange>)?;
        expect("a forgotten node", statuses(), [Some(MemberStatus::Left); 2])?;
        expect("the nodes of attach", majority[1].attach().nodes().len(), 2)?;
    }

    sleep(ms(FORGET_AFTER_MS + 1_000)).await;
    expect("a node that has been away for long", statuses(), [None; 2])?;
    expect("the voters that a minority remembers", lost.members().len(), 2)
}
