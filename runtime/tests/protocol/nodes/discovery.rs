//! When a node asks its `Discovery`, and how often it dials a node that it has lost.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use regatta::cluster::{Discovery, Found, StaticSeeds};
use tokio::time::{Instant, sleep};

use super::processes::Log;
use super::world::{addr, assert_within, calm, ms, seeded};

#[derive(Clone, Copy)]
enum Outage {
    Empty,
    Error,
    Panic,
}

/// Has its addresses only after an outage.
struct Source {
    outage: Outage,
    until: Instant,
    addresses: Vec<SocketAddr>,
    asked: Log<Instant>,
}

struct Silent;

#[test]
fn a_node_searches_with_growing_pauses_and_again_soon_after_a_member_has_left() {
    for outage in [Outage::Empty, Outage::Error, Outage::Panic] {
        seeded(async |_, world| {
            let seed = world.node("seed");
            let own = world.address();
            let asked = Log::default();
            let source = Source {
                outage,
                until: Instant::now() + ms(15_000),
                addresses: vec![own, addr(&seed)],
                asked: asked.clone(),
            };
            let builder = world.builder("seeker").discovery(Silent).add_discovery(source);
            let seeker = world.start_at(own, builder).expect("it starts");

            seeker.settled(|node| !node.peers().is_empty()).await;
            let alone = asked.take();
            assert_pauses(&alone, &[250, 500, 1_000, 2_000, 4_000, 5_000, 5_000]);
            sleep(ms(31_000)).await;
            assert_pauses(&[&alone[alone.len() - 1..], &asked.take()].concat(), &[30_000]);
            assert_eq!(
                (seeker.stats().handshakes_refused, seeker.stats().connections_up),
                (0, 1),
                "refused handshakes and connections"
            );

            let guest = world.node_with("guest", |it| it.discovery(StaticSeeds(vec![own])));
            guest.settled(|node| node.peers().len() == 2).await;
            calm().await;
            drop(guest);
            seeker.settled(|node| node.peers().len() == 1).await;
            asked.push(Instant::now());
            sleep(ms(4_100)).await;
            assert_pauses(&asked.take(), &[1_000, 1_000, 2_000]);
        });
    }
}

/// Each dial takes a second, and the pause behind it grows to between a half and a whole one.
#[test]
fn a_lost_node_is_dialled_with_growing_pauses() {
    seeded(async |_, world| {
        let (lost, node) = world.pair().await;
        world.network.cut_off(addr(&lost));

        node.settled(|node| node.peers().is_empty()).await;
        let dials = || node.members().iter().map(|member| member.dials).sum::<u64>();
        let before = dials();
        sleep(ms(3_000)).await;
        assert_eq!(dials() - before, 3, "the dials in 3 s");
        sleep(ms(9_000)).await;
        assert_within(dials() - before, 7..=9, "the dials in 12 s");
    });
}

/// Jitter makes each up to a quarter shorter.
fn assert_pauses(times: &[Instant], pauses_ms: &[u64]) {
    let pauses: Vec<Duration> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert_within(pauses.len(), pauses_ms.len()..=pauses_ms.len() + 1, "the number of searches");
    for (pause, due) in pauses.into_iter().zip(pauses_ms) {
        assert_within(pause, ms(due * 3 / 4)..=ms(due + 30), "a pause");
    }
}

impl Discovery for Source {
    fn addresses(&self) -> Found<'_> {
        self.asked.push(Instant::now());
        Box::pin(std::future::ready(match self.outage {
            _ if Instant::now() >= self.until => Ok(self.addresses.clone()),
            Outage::Empty => Ok(Vec::new()),
            Outage::Error => Err(io::Error::other("as asked")),
            Outage::Panic => panic!("as asked"),
        }))
    }
}

impl Discovery for Silent {
    fn addresses(&self) -> Found<'_> {
        Box::pin(std::future::pending())
    }
}
