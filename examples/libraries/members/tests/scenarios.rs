//! Each node runs foca, which does no I/O itself, on a UDP socket. In the end, each node knows all others as members.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use foca::{AccumulatingRuntime, Config, Foca, Identity, PostcardCodec};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use regatta_harness::behaviour::{Behaviours, Setup};
use serde::{Deserialize, Serialize};
use tokio::net::UdpSocket;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

const PORT: u16 = 7946;
/// How often a node that lacks members asks the other nodes to let it join.
const JOIN_EVERY: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add_service("member", member);

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}

/// A node gets a new identity with each start, and whenever the others have declared it down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Id {
    address: SocketAddr,
    start: u64,
    renewal: u64,
}

impl Identity for Id {
    type Addr = SocketAddr;

    fn renew(&self) -> Option<Self> {
        Some(Self { renewal: self.renewal + 1, ..*self })
    }

    fn addr(&self) -> SocketAddr {
        self.address
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        (self.start, self.renewal) > (other.start, other.renewal)
    }
}

/// Any error of foca fails the run, because all packets come from correct members.
async fn member(setup: Setup) -> Result<()> {
    let address = setup.host().port(PORT);
    let socket = UdpSocket::bind(address).await?;
    let all = setup.hosts("n").into_iter().map(|host| host.port(PORT));
    let others: Vec<_> = all.filter(|other| *other != address).collect();

    let id = Id { address, start: setup.starts_before(), renewal: 0 };
    let mut foca = Foca::new(id, config(&setup)?, SmallRng::from_entropy(), PostcardCodec);
    let mut actions = AccumulatingRuntime::new();
    // Timers that are due at the same instant fire in the order in which they were set.
    let mut timers = BTreeMap::new();
    let mut timers_set = 0_u64;
    let mut joins = interval(JOIN_EVERY);
    joins.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut packet = [0; 2048];

    loop {
        let due = timers.first_key_value().map(|((due, _), _)| *due);
        let handled = tokio::select! {
            received = socket.recv(&mut packet) => foca.handle_data(&packet[..received?], &mut actions),
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                let (_, timer) = timers.pop_first().context("a timer is due")?;
                foca.handle_timer(timer, &mut actions)
            }
            _ = joins.tick(), if foca.num_members() < others.len() => others.iter().try_for_each(|&address| {
                foca.announce(Id { address, start: 0, renewal: 0 }, &mut actions)
            }),
        };
        handled.map_err(|error| anyhow!("foca reports {error:?}"))?;

        while let Some((to, data)) = actions.to_send() {
            let _may_be_lost = socket.send_to(&data, to.address).await;
        }
        while let Some((delay, timer)) = actions.to_schedule() {
            timers.insert((Instant::now() + delay, timers_set), timer);
            timers_set += 1;
        }
        while actions.to_notify().is_some() {
            setup.report_state("complete", foca.num_members() == others.len());
        }
    }
}

fn config(setup: &Setup) -> Result<Config> {
    let size = NonZeroU32::new(setup.hosts("n").len().try_into()?).context("there is no node")?;
    let probe_period = Duration::from_millis(setup.number("probe_ms", 1_000));
    Ok(Config {
        probe_period,
        probe_rtt: probe_period / 2,
        // The nodes know each other's addresses, and join again by themselves.
        periodic_announce_to_down_members: None,
        ..Config::new_lan(size)
    })
}
