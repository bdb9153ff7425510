//! What a node says of itself, of its peers and of its traffic.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use regatta::ClusterNode;
use regatta::actor::{MailboxLimits, OverflowPolicy, SpawnOptions};
use regatta::attach::{Dropped, GetHealth, GetStatus, ListPeers};
use regatta::cluster::{Blocked, Feature, MemberStatus, NotReady, Report, Reporter};
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::drills::lab::{Lab, Log, all_pages, calm, connect, idle, query};
use crate::drills::support::{Checked, expect, expect_some, expect_within, ms};

struct Meter {
    value: u64,
    blocked: Log<Duration>,
}

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let version = "v".repeat(dice.pick(&[1, 64, 65]));
    let address = lab.address();
    let expected_nodes = dice.within(2..=5) as usize;
    let builder = lab
        .builder("there")?
        .version(&version)
        .expect_nodes(expected_nodes)
        .advertise(SocketAddr::new(address.ip(), 0));
    let started = Instant::now();
    let there = lab.start_at(address, builder)?;
    let here = lab.node("here")?;
    connect(&here, &there).await?;

    let version = Some(version[..version.len().min(64)].to_owned());
    let health = query(&here.attach(), GetHealth {}).await?;
    expect(
        "the versions",
        [health.version, here.version_of("there"), there.version_of("here")],
        [version.clone(), version, None],
    )?;
    expect("the advertised addresses", health.advertised, vec![address.to_string()])?;
    expect(
        "a concern about a minority",
        health.concerns.iter().any(|it| it.kind == "quorum"),
        expected_nodes > 3,
    )?;
    let features = expect_some("features", here.peer_features("there"))?;
    let others = vec![Feature::Queries, Feature::BoundSpawns, Feature::FirstUpdate, Feature::Encodings];
    expect("the features but one", features.without(Feature::Denials).iter().take(4).collect(), others)?;

    counters(&mut dice, &here, &there, started).await?;
    reporters(&mut dice, &there).await?;
    peers(&lab, &here, &there).await
}

async fn counters(dice: &mut Dice, here: &ClusterNode, there: &ClusterNode, started: Instant) -> Checked {
    let sent = dice.within(4..=9);
    for policy in [OverflowPolicy::Reject, OverflowPolicy::DropNewest] {
        let mailbox = Some(MailboxLimits { messages_max: 1, policy, ..MailboxLimits::default() });
        let pid = there
            .runtime()
            .spawn_with(SpawnOptions { mailbox, held: true, ..Default::default() }, |mut it| async move {
                drop(it.recv().await);
            })
            .pid();
        there.try_register_global(pid.to_string(), pid)?;
        (1..sent).try_for_each(|_| here.runtime().try_send(pid, vec![0; 2_000]))?;
        here.send_datagram("there", &pid.to_string(), &[])?;
    }
    calm().await;

    let status = query(&there.attach(), GetStatus {}).await?;
    let drops: Vec<_> =
        status.drops.iter().filter(|it| it.value > 0).map(|it| (it.dropped(), it.value)).collect();
    expect("the drops", drops, vec![(Some(Dropped::Messages), 2 * sent - 2)])?;
    expect(
        "processes, names and signals",
        (status.processes, status.names, status.signals_received),
        (2, 2, 2 * sent),
    )?;
    expect(
        "address and uptime",
        (status.address, Duration::from_nanos(status.uptime_ns)),
        (there.local_addr()?.to_string(), started.elapsed()),
    )?;
    expect("the digest of names", status.names_digest, here.global_names_digest())
}

async fn reporters(dice: &mut Dice, node: &ClusterNode) -> Checked {
    let blocked = Log::default();
    let value = dice.within(1..=100);
    let mut meters: Vec<_> = (0..3).map(|_| Arc::new(Meter { value, blocked: blocked.clone() })).collect();
    meters.iter().for_each(|meter| node.add_reporter(meter));
    meters.pop();
    let culprit = idle(node.runtime());
    node.runtime().set_label(culprit, "culprit");

    for seconds in [Some(1), Some(2), Some(9), Some(10), None] {
        let time = seconds.map(Duration::from_secs);
        node.simulate_blocked(time, Some(culprit));
        let health = query(&node.attach(), GetHealth {}).await?;
        let concerns = |text| health.concerns.iter().filter(|it| it.text.contains(text)).count();

        expect(
            "the concerns",
            (concerns("too high"), concerns("culprit")),
            (16, usize::from(seconds >= Some(2))),
        )?;
        expect("the gauges", health.gauges, [("level".to_owned(), 2 * value)].into())?;
        expect("what reporters are told", blocked.take(), [time, time].into_iter().flatten().collect())?;
        expect(
            "it is blocked for too long",
            node.readiness().reasons().contains(&NotReady::Blocked),
            seconds >= Some(10),
        )?;
    }
    Ok(())
}

async fn peers(lab: &Lab, here: &ClusterNode, there: &ClusterNode) -> Checked {
    let attach = there.attach();
    let round_trip = 2 * lab.network.latency;
    sleep(ms(1_100)).await;
    expect(
        "the nodes",
        [here, there].map(|it| it.attach().nodes()).to_vec(),
        vec![vec![here.id().clone(), there.id().clone()]; 2],
    )?;
    expect(
        "the peers after the last one",
        query(&attach, ListPeers { after: "here".into() }).await?.peers,
        vec![],
    )?;

    let peer = expect_some("a peer", all_pages(&attach, ListPeers::default()).await?.peers.pop())?;
    expect(
        "the peer",
        (peer.member_status(), peer.incarnation, peer.since_ns / 1_000_000_000),
        (Some(MemberStatus::Up), here.id().incarnation.raw(), 1),
    )?;
    let sent_bytes = lab.network.traffic(here.local_addr()?).sent_bytes;
    let connection = expect_some("its connection", peer.connection)?;
    expect_within(
        "the round trip",
        Duration::from_nanos(connection.rtt_ns),
        round_trip / 2..=round_trip + ms(25),
    )?;
    expect_within("the received bytes", connection.received_bytes, sent_bytes - 2_000..=sent_bytes)?;
    expect("lost packets and queued bytes", (connection.lost_packets, connection.queued_bytes), (0, 0))?;

    for (node, other) in [(here, there), (there, here)] {
        let traffic = lab.network.traffic(node.local_addr()?);
        let stats = node.stats();
        expect(
            "the datagrams",
            (stats.datagrams_sent, stats.datagrams_received),
            (traffic.sent, traffic.received),
        )?;
        expect(
            "what a calm node does not count",
            [
                stats.forgeries,
                stats.unknown_received,
                stats.paths_changed,
                stats.suspicions,
                stats.takeovers,
                stats.spins,
            ],
            [0; 6],
        )?;
        expect(
            "the connections",
            node.connections().iter().map(|it| (it.addr, it.dialed)).collect(),
            vec![(other.local_addr()?, node.name() == "here")],
        )?;
    }

    lab.network.cut_off(here.local_addr()?);
    there.settled(|node| node.stats().suspicions == 1).await;
    lab.network.heal();
    sleep(ms(2_000)).await;
    expect("false suspicions", there.stats().false_suspicions, 1)?;

    lab.network.cut_off(here.local_addr()?);

    sleep(ms(6_000)).await;

    let peer = expect_some("a peer", query(&attach, ListPeers::default()).await?.peers.pop())?;
    expect(
        "a lost peer",
        (peer.member_status(), peer.connection, peer.evidence.contains("silent for")),
        (Some(MemberStatus::Down), None, true),
    )
}

impl Reporter for Meter {
    fn report(&self, report: &mut Report) {
        report.gauge("level", "A gauge", &[], self.value);
        report.counter("total", "A counter", &[], self.value);
        (0..9).for_each(|_| report.concern("level", "too high".to_owned()));
    }

    fn on_blocked(&self, blocked: &Blocked) {
        self.blocked.push(blocked.time);
    }
}
