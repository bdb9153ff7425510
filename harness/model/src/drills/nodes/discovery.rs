//! When a node asks its `Discovery`, and how often it dials a node that it has lost.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use regatta::cluster::{Discovery, Found, StaticSeeds};
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::drills::lab::{Lab, Log, calm};
use crate::drills::support::{Checked, expect, expect_within, ms, panic_as_asked};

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

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let seed = lab.node("seed")?;
    let own = lab.address();
    let asked = Log::default();
    let source = Source {
        outage: dice.pick(&[Outage::Empty, Outage::Error, Outage::Panic]),
        until: Instant::now() + ms(15_000),
        addresses: vec![own, seed.local_addr()?],
        asked: asked.clone(),
    };
    let builder = lab.builder("seeker")?.discovery(Silent).add_discovery(source);
    let seeker = lab.start_at(own, builder)?;

    seeker.settled(|node| !node.peers().is_empty()).await;
    let alone = asked.take();
    expect_pauses(&alone, &[250, 500, 1_000, 2_000, 4_000, 5_000, 5_000])?;
    sleep(ms(31_000)).await;
    expect_pauses(&[&alone[alone.len() - 1..], &asked.take()].concat(), &[30_000])?;
    expect(
        "refused handshakes and connections",
        (seeker.stats().handshakes_refused, seeker.stats().connections_up),
        (0, 1),
    )?;

    let guest = lab.node_with("guest", |it| it.discovery(StaticSeeds(vec![own])))?;
    guest.settled(|node| node.peers().len() == 2).await;
    calm().await;
    drop(guest);
    seeker.settled(|node| node.peers().len() == 1).await;
    asked.push(Instant::now());
    sleep(ms(4_100)).await;
    expect_pauses(&asked.take(), &[1_000, 1_000, 2_000])?;

    lab.network.cut_off(own);
    if dice.happens(0.3) { redials(&seed).await } else { Ok(()) }
}

/// Each dial takes a second, and the pause behind it grows to between a half and a whole one.
async fn redials(seed: &regatta::ClusterNode) -> Checked {
    seed.settled(|node| node.peers().is_empty()).await;
    let dials = || seed.members().iter().map(|member| member.dials).sum::<u64>();
    let before = dials();
    sleep(ms(3_000)).await;
    expect("the dials in 3 s", dials() - before, 3)?;
    sleep(ms(9_000)).await;
    expect_within("the dials in 12 s", dials() - before, 7..=9)
}

/// Jitter makes each up to a quarter shorter.
fn expect_pauses(times: &[Instant], pauses_ms: &[u64]) -> Checked {
    let pauses: Vec<Duration> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    expect_within("the number of searches", pauses.len(), pauses_ms.len()..=pauses_ms.len() + 1)?;
    pauses
        .into_iter()
        .zip(pauses_ms)
        .try_for_each(|(pause, due)| expect_within("a pause", pause, ms(due * 3 / 4)..=ms(due + 30)))
}

impl Discovery for Source {
    fn addresses(&self) -> Found<'_> {
        self.asked.push(Instant::now());
        Box::pin(std::future::ready(match self.outage {
            _ if Instant::now() >= self.until => Ok(self.addresses.clone()),
            Outage::Empty => Ok(Vec::new()),
            Outage::Error => Err(io::Error::other("as asked")),
            Outage::Panic => panic_as_asked(),
        }))
    }
}

impl Discovery for Silent {
    fn addresses(&self) -> Found<'_> {
        Box::pin(std::future::pending())
    }
}
