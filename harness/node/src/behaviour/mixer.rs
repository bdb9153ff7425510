//! A sender that mixes sizes, receivers and every way to send.

use std::time::Duration;

use regatta::actor::AckError;
use regatta::{ClusterNode, Pid};
use regatta_scenario::model::SendWay::{self, Acked, Global, Group, Plain, Unordered};
use regatta_scenario::random::Random;
use tokio::time::Instant;

use super::inbox::Inbox;
use super::message::{self, HEADER_BYTES, Kind};
use super::setup::Setup;
use super::waiting_sends::Receiver;

/// Sizes of messages: within a datagram, of several, and on both sides of the size that gets a separate stream.
const SIZES: [usize; 8] = [HEADER_BYTES, 40, 100, 1_100, 20_000, 65_536, 65_537, 150_000];
/// The ways to send, each as often as it is chosen.
const WAYS: [SendWay; 8] = [Plain, Plain, Plain, Global, Global, Acked, Group, Unordered];
/// The body of a message that is sent as a datagram.
const DATAGRAM_BODY_BYTES: usize = 1_000;

/// Sends `args.count` (10) messages of random sizes to random members of the group `args.to`, every
/// `args.every_ms` (100), and then `args.datagrams` (0) datagrams. Those with an acknowledgement count as calls,
/// with a deadline of `args.deadline_ms` (10000). With `args.way`, all are sent in that way.
pub(super) async fn mixer(inbox: Inbox, setup: Setup) {
    let Some(node) = setup.cluster_node() else { return };
    let random = Random::apart(setup.seed, &format!("mixer {}", setup.label));
    let deadline = Duration::from_millis(setup.number("deadline_ms", 10_000));
    let mut mixer = Mixer { inbox, node, random, deadline };
    let only = WAYS.into_iter().find(|way| setup.text("way") == Some(way.name()));
    let filler = vec![b'x'; SIZES[SIZES.len() - 1]];
    while mixer.inbox.ignore_until(Instant::now() + setup.every(100)).await {
        let members = mixer.node.runtime().group_members(setup.to());
        let Some(first) = members.first().copied() else { continue };
        for _ in 0..setup.number("count", 10) {
            let (member, size) = (mixer.pick(&members), mixer.pick(&SIZES));
            let way = only.unwrap_or_else(|| mixer.pick(&WAYS));
            mixer.send(way, setup.to(), member, &filler[..size - HEADER_BYTES]).await;
        }
        for _ in 0..setup.number("datagrams", 0) {
            let bytes = mixer.unordered(&filler[..DATAGRAM_BODY_BYTES]);
            mixer.inbox.shared.record_sent(&bytes, first);
            let _lost = mixer.inbox.context.send_datagram(first, bytes);
        }
    }
}

struct Mixer {
    inbox: Inbox,
    node: ClusterNode,
    random: Random,
    deadline: Duration,
}

impl Mixer {
    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.below(all.len() as u64) as usize]
    }

    /// A message outside every order. It is a request, whose number is not checked.
    fn unordered(&self, body: &[u8]) -> Vec<u8> {
        message::write(Kind::Request, self.inbox.context.pid(), self.inbox.shared.next_number(), body)
    }

    /// Sends a message in this way. If the receiver has a global name, half of them go by name.
    async fn send(&mut self, way: SendWay, group: &str, to: Pid, body: &[u8]) {
        let names = if self.random.happens(0.5) { self.node.global_names() } else { Vec::new() };
        let named = names.iter().find(|(name, _)| self.node.whereis_global_pid(name) == Some(to));
        let bytes = match way {
            Plain | Global => self.inbox.next_data(to, body),
            // One that is refused at its deadline must leave no gap.
            Acked | Group => self.inbox.stamped(Kind::Request, self.inbox.shared.next_number(), body),
            Unordered => self.unordered(body),
        };
        self.inbox.shared.record_sent(&bytes, to);
        let Self { inbox: Inbox { context, shared, tally, .. }, node, deadline, .. } = &*self;
        let send = async {
            match (way, named) {
                (Plain, Some((name, there))) => drop(node.send(there, name, &bytes).await),
                (Global, Some((name, _))) => drop(node.send_global(name, &bytes).await),
                (Plain | Global, None) => drop(context.send(to, bytes).await),
                (Unordered, Some((name, there))) => drop(node.send_unordered(there, name, &bytes).await),
                (Unordered, None) => drop(context.send_unordered(to, bytes).await),
                (Group, _) => drop(context.send_group(group, bytes).await),
                (Acked, Some((name, there))) => return node.send_acked(there, name, &bytes, *deadline).await,
                (Acked, None) => return context.send_acked(to, bytes, *deadline).await,
            }
            // These are refused only without a connection, which explains a gap at the receiver.
            Ok(())
        };
        let _counted = match way {
            Acked => tally.call(*deadline, &AckError::Timeout, send).await,
            Group => shared.sends.track(context.pid(), Receiver::Group, send).await,
            _ => shared.sends.track(context.pid(), Receiver::Process(to), send).await,
        };
    }
}
