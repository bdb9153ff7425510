//! What becomes of each datagram. It reads no clock and no socket: time and random numbers are passed in.
//!
//! The rules are applied in order, until one drops the datagram; delays add up. What each fault has done is counted.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use litemap::LiteMap;
use regatta::net::{PathKind, Route};
use regatta_os::NodeIndex;
use regatta_scenario::model::{Effect, PacketKind};
use regatta_scenario::random::Random;
use serde::{Deserialize, Serialize};

use super::network::{Key, Network, OWN, Rule};

/// What a fault has done so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Datagrams that it affected.
    pub hits: u64,
    /// Datagrams that it dropped.
    pub dropped: u64,
    /// Datagrams that it delayed.
    pub(crate) delayed: u64,
    /// Datagrams that it sent twice.
    pub(crate) duplicated: u64,
    /// Datagrams that it changed.
    pub(crate) corrupted: u64,
}

impl Counts {
    /// Adds the counts of another place.
    pub fn add(&mut self, other: &Self) {
        self.hits += other.hits;
        self.dropped += other.dropped;
        self.delayed += other.delayed;
        self.duplicated += other.duplicated;
        self.corrupted += other.corrupted;
    }

    /// Adds the counts of another place, for each fault.
    pub fn add_all(all: &mut BTreeMap<Key, Self>, other: BTreeMap<Key, Self>) {
        for (key, counts) in other {
            all.entry(key).or_default().add(&counts);
        }
    }
}

/// A packet that the file's `[network]` has dropped or damaged. One that met a full queue is not among these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LostPacket {
    /// When it was sent, since the run's start.
    pub at: Duration,
    /// The sender, as an index of the scenario's nodes.
    pub from: usize,
    /// The receiver, likewise.
    pub to: usize,
}

/// What becomes of one datagram.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PacketFate {
    /// It goes on as if there were no rules.
    Pass,
    /// It is dropped by a rule of this fault.
    Dropped(Key),
    /// It arrives in these copies, at least one.
    Copies(Vec<PacketCopy>),
}

/// One copy of a datagram.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PacketCopy {
    /// How much later it leaves.
    pub(crate) late: Duration,
    /// The bit that is flipped.
    pub(crate) flipped: Option<usize>,
}

impl PacketFate {
    /// The fault that dropped the datagram.
    pub(crate) const fn dropped_by(&self) -> Option<Key> {
        if let Self::Dropped(key) = self { Some(*key) } else { None }
    }

    /// The copies that arrive.
    pub(crate) fn copies(self) -> impl Iterator<Item = PacketCopy> {
        let (unchanged, changed) = match self {
            Self::Pass => (Some(PacketCopy::default()), Vec::new()),
            Self::Dropped(_) => (None, Vec::new()),
            Self::Copies(copies) => (None, copies),
        };
        unchanged.into_iter().chain(changed)
    }
}

impl PacketCopy {
    /// The bytes of this copy of a datagram.
    pub(crate) fn data(self, datagram: &[u8]) -> BytesMut {
        let mut data = BytesMut::from(datagram);
        if let Some(bit) = self.flipped {
            data[bit / 8] ^= 1 << (bit % 8);
        }
        data
    }
}

/// The state of one rule for one direction between two nodes.
#[derive(Debug, Default)]
struct Memory {
    /// Whether a burst of losses is going on.
    bursting: bool,
    /// When the line is free again.
    free_at: Duration,
    /// Datagrams of the kind so far, by the sender's connection id.
    seen: BTreeMap<Vec<u8>, u64>,
}

/// The state of one rule, by sender and receiver.
type Memories = BTreeMap<(NodeIndex, NodeIndex), Memory>;

/// Applies the rules in force.
#[derive(Debug)]
pub(crate) struct NetworkEmulator {
    rules: Vec<(Rule, Memories)>,
    /// The nodes at the network's addresses.
    nodes: LiteMap<SocketAddr, NodeIndex>,
    counts: BTreeMap<Key, Counts>,
    lost: Vec<LostPacket>,
    random: Random,
}

impl NetworkEmulator {
    pub(crate) const fn new(random: Random) -> Self {
        Self { rules: Vec::new(), nodes: LiteMap::new(), counts: BTreeMap::new(), lost: Vec::new(), random }
    }

    /// Replaces the rules. A rule that was in force before keeps its state.
    pub(crate) fn set(&mut self, network: Network) {
        let mut before = std::mem::take(&mut self.rules);
        let keep = |rule| {
            let known = before.iter().position(|(old, _)| *old == rule);
            let memory = known.map(|at| before.swap_remove(at).1).unwrap_or_default();
            (rule, memory)
        };
        self.rules = network.rules.into_iter().map(keep).collect();
        // The last entry counts: an address may have had another node before.
        self.nodes.clear();
        for (address, node) in network.addresses {
            self.nodes.insert(address, node);
        }
    }

    /// Whether there is any rule.
    pub(crate) fn has_rules(&self) -> bool {
        !self.rules.is_empty()
    }

    /// The node at an address, if one is or was there.
    pub(crate) fn node_at(&self, addr: SocketAddr) -> Option<NodeIndex> {
        self.nodes.get(&addr).copied()
    }

    /// The node at the end of a route. A TCP stream leaves from any port of a node's address.
    pub(crate) fn node_by(&self, route: Route) -> Option<NodeIndex> {
        let peer = route.peer();
        let at_host = || self.nodes.iter().find(|(addr, _)| addr.ip() == peer.ip()).map(|(_, node)| *node);
        self.node_at(peer).or_else(|| if route.kind() == PathKind::Tcp { at_host() } else { None })
    }

    /// The fault that damages packets from one node to another.
    pub(crate) fn damaging_rule(&self, from: NodeIndex, to: NodeIndex) -> Option<Key> {
        let mut rules = self.rules.iter().map(|(rule, _)| rule);
        rules
            .find(|rule| matches!(rule.effect, Effect::Corrupt(_)) && rule.pairs.hold(from, to))
            .map(|it| it.key)
    }

    /// Whether a fault `mtu` drops a packet of this size from one node to another.
    pub(crate) fn exceeds_mtu(&self, from: NodeIndex, to: NodeIndex, bytes: usize) -> bool {
        let mut rules = self.rules.iter().map(|(rule, _)| rule);
        rules.any(|rule| {
            matches!(rule.effect, Effect::Mtu(mtu) if bytes as u64 > mtu) && rule.pairs.hold(from, to)
        })
    }

    /// What the faults have done.
    pub(crate) const fn counts(&self) -> &BTreeMap<Key, Counts> {
        &self.counts
    }

    /// What the file's network has lost, in order; `None` if that is more than is kept.
    pub(crate) fn lost(&self) -> Option<&[LostPacket]> {
        (self.lost.len() < LOST_MAX).then_some(&self.lost)
    }

    /// What becomes of a datagram that one node sends to another. `now` counts from any fixed moment.
    pub(crate) fn judge(
        &mut self,
        now: Duration,
        from: NodeIndex,
        to: NodeIndex,
        datagram: &[u8],
    ) -> PacketFate {
        let (mut copy, mut is_twice) = (PacketCopy::default(), false);
        // Lines with a bandwidth follow each other. If all got the datagram at once, it would wait for the same queue in each.
        let mut leaves_line = now;
        for (rule, memory) in &mut self.rules {
            if !rule.pairs.hold(from, to) {
                continue;
            }
            let memory = memory.entry((from, to)).or_default();
            let action = act(&rule.effect, leaves_line, datagram, memory, &mut self.random);
            let is_line = matches!(rule.effect, Effect::Bandwidth(_));
            let is_lost = matches!(action, Action::Drop | Action::Flip(_)) && !is_line;
            if is_lost && rule.key == OWN && self.lost.len() < LOST_MAX {
                self.lost.push(LostPacket { at: now, from, to });
            }

            let counts = self.counts.entry(rule.key).or_default();
            counts.hits += u64::from(action != Action::Pass);
            match action {
                Action::Pass => {}
                Action::Drop => {
                    counts.dropped += 1;
                    return PacketFate::Dropped(rule.key);
                }
                Action::Delay(by) => {
                    counts.delayed += 1;
                    copy.late += by;
                    if is_line {
                        leaves_line += by;
                    }
                }
                Action::Duplicate => {
                    counts.duplicated += 1;
                    is_twice = true;
                }
                Action::Flip(bit) => {
                    counts.corrupted += 1;
                    copy.flipped = Some(bit);
                }
            }
        }
        if is_twice {
            let late = copy.late + self.random.up_to(SECOND_COPY_LATE);
            PacketFate::Copies(vec![copy, PacketCopy { late, ..copy }])
        } else if copy == PacketCopy::default() {
            PacketFate::Pass
        } else {
            PacketFate::Copies(vec![copy])
        }
    }
}

/// What one rule does to one datagram.
#[derive(Debug, PartialEq, Eq)]
enum Action {
    Pass,
    Drop,
    Delay(Duration),
    Duplicate,
    Flip(usize),
}

/// What an effect does to a datagram.
fn act(effect: &Effect, now: Duration, datagram: &[u8], memory: &mut Memory, random: &mut Random) -> Action {
    match effect {
        Effect::Cut => Action::Drop,
        Effect::Loss(share) if random.happens(*share) => Action::Drop,
        Effect::Burst { share, mean } => {
            // Two states (Gilbert, 1960): bursts of the mean length, as often as makes up the share.
            let stops = 1.0 / mean.max(1.0);
            let starts = if *share >= 1.0 { 1.0 } else { (share * stops / (1.0 - share)).min(1.0) };
            memory.bursting = if memory.bursting {
                *share >= 1.0 || !random.happens(stops)
            } else {
                random.happens(starts)
            };
            if memory.bursting { Action::Drop } else { Action::Pass }
        }
        Effect::Latency(by) => Action::Delay(*by),
        Effect::Jitter(max) => Action::Delay(random.up_to(*max)),
        Effect::Reorder(share) if random.happens(*share) => {
            Action::Delay(OVERTAKEN_LATE_MIN + random.up_to(OVERTAKEN_LATE_MORE))
        }
        Effect::Duplicate(share) if random.happens(*share) => Action::Duplicate,
        Effect::Corrupt(share) if random.happens(*share) && !datagram.is_empty() => {
            Action::Flip(random.below(datagram.len() as u64 * 8) as usize)
        }
        Effect::Bandwidth(bits) => {
            let nanos = (datagram.len() as u128 * 8 * 1_000_000_000 / u128::from((*bits).max(1))) as u64;
            let begins = memory.free_at.max(now);
            if begins - now > QUEUE_TIME_MAX {
                return Action::Drop;
            }
            memory.free_at = begins + Duration::from_nanos(nanos);
            Action::Delay(memory.free_at - now)
        }
        Effect::Mtu(bytes) if datagram.len() as u64 > *bytes => Action::Drop,
        Effect::Nth { nth, kind } => {
            let Some(sender) = sender(*kind, datagram) else { return Action::Pass };
            if memory.seen.len() >= SEEN_MAX {
                memory.seen.pop_first();
            }
            let seen = memory.seen.entry(sender.to_vec()).or_default();
            *seen += 1;
            if *seen == *nth { Action::Drop } else { Action::Pass }
        }
        Effect::Loss(_) | Effect::Reorder(_) | Effect::Duplicate(_) | Effect::Corrupt(_) | Effect::Mtu(_) => {
            Action::Pass
        }
    }
}

/// The sender's connection id in a datagram whose first packet is of this kind: it tells handshakes apart (RFC 9000, section
/// 17.2). A short header carries none, so all of those count together.
fn sender(kind: PacketKind, datagram: &[u8]) -> Option<&[u8]> {
    let first = *datagram.first()?;
    if first & 0x80 == 0 {
        return (kind == PacketKind::Data).then_some(&[]);
    }
    let matches = match kind {
        PacketKind::Opening => true,
        PacketKind::Initial => first & 0x30 == 0x00,
        PacketKind::Handshake => first & 0x30 == 0x20,
        PacketKind::Retry => first & 0x30 == 0x30,
        PacketKind::Data => false,
    };
    let receiver_len = usize::from(*datagram.get(5)?);
    let sender_len = usize::from(*datagram.get(6 + receiver_len)?);
    let at = 7 + receiver_len;
    datagram.get(at..at + sender_len).filter(|_| matches)
}

/// How late a second copy may be.
const SECOND_COPY_LATE: Duration = Duration::from_millis(2);
/// How late a datagram is that others overtake: at least this, and up to the next more.
const OVERTAKEN_LATE_MIN: Duration = Duration::from_millis(2);
const OVERTAKEN_LATE_MORE: Duration = Duration::from_millis(8);
/// How long a datagram may wait for a slow line. The queue is full then, and drops the next one.
const QUEUE_TIME_MAX: Duration = Duration::from_millis(200);
/// Handshakes in one direction whose packets are told apart.
const SEEN_MAX: usize = 1_024;
/// Lost packets that are kept for checkers.
const LOST_MAX: usize = 65_536;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::network::Pairs;

    const ALL: Pairs = Pairs::Path { from: None, to: None };

    fn emulator(effects: &[Effect]) -> NetworkEmulator {
        let mut emulator = NetworkEmulator::new(Random::new(7));
        let rule = |(index, effect): (usize, &Effect)| Rule {
            key: index as Key + 1,
            pairs: ALL,
            effect: effect.clone(),
        };
        emulator.set(Network { addresses: vec![], rules: effects.iter().enumerate().map(rule).collect() });
        emulator
    }

    fn fates(emulator: &mut NetworkEmulator, count: usize, size: usize) -> Vec<PacketFate> {
        (0..count).map(|at| emulator.judge(Duration::from_millis(at as u64), 0, 1, &vec![0; size])).collect()
    }

    fn dropped(fates: &[PacketFate]) -> usize {
        fates.iter().filter(|fate| matches!(fate, PacketFate::Dropped(_))).count()
    }

    #[test]
    fn without_rules_a_datagram_passes_untouched() {
        assert_eq!(emulator(&[]).judge(Duration::ZERO, 0, 1, b"x"), PacketFate::Pass);
        assert!(
            fates(&mut emulator(&[Effect::Loss(0.0), Effect::Mtu(100)]), 100, 100)
                .iter()
                .all(|it| *it == PacketFate::Pass)
        );
    }

    #[test]
    fn a_loss_takes_its_share_and_a_burst_the_same_share_in_a_row() {
        let mut single = emulator(&[Effect::Loss(0.1)]);
        let mut burst = emulator(&[Effect::Burst { share: 0.1, mean: 8.0 }]);
        let (single, burst) = (fates(&mut single, 50_000, 100), fates(&mut burst, 50_000, 100));
        for fates in [&single, &burst] {
            assert!((4_000..6_000).contains(&dropped(fates)), "{}", dropped(fates));
        }
        let runs = |fates: &[PacketFate]| {
            let is = |fate: &PacketFate| matches!(fate, PacketFate::Dropped(_));
            fates.windows(2).filter(|pair| !is(&pair[0]) && is(&pair[1])).count()
        };
        let mean = dropped(&burst) as f64 / runs(&burst) as f64;
        assert!((6.0..10.0).contains(&mean), "bursts of {mean} on average");
        assert!(runs(&single) > 3 * runs(&burst));
    }

    #[test]
    fn delays_of_several_rules_add_up_and_are_counted_apart() {
        let ms = Duration::from_millis;
        let mut emulator = emulator(&[Effect::Latency(ms(5)), Effect::Latency(ms(3))]);
        let copy = PacketCopy { late: ms(8), flipped: None };
        assert_eq!(emulator.judge(ms(0), 0, 1, b"x"), PacketFate::Copies(vec![copy]));
        let counts = Counts { hits: 1, delayed: 1, ..Counts::default() };
        assert_eq!(emulator.counts().values().copied().collect::<Vec<_>>(), [counts, counts]);
    }

    #[test]
    fn a_slow_line_spaces_datagrams_out_and_then_its_queue_is_full() {
        // 1,000 bytes take 8 ms; 100 of them at once fill 200 ms of queue.
        let mut emulator = emulator(&[Effect::Bandwidth(1_000_000)]);
        let fates: Vec<_> = (0..100).map(|_| emulator.judge(Duration::ZERO, 0, 1, &[0; 1_000])).collect();
        let late = |fate: &PacketFate| match fate {
            PacketFate::Copies(copies) => Some(copies[0].late),
            _ => None,
        };
        assert_eq!(late(&fates[0]), Some(Duration::from_millis(8)));
        assert_eq!(late(&fates[9]), Some(Duration::from_millis(80)));
        assert!((70..80).contains(&dropped(&fates)), "{}", dropped(&fates));
        assert_eq!(
            late(&emulator.judge(Duration::from_secs(1), 0, 1, &[0; 1_000])),
            Some(Duration::from_millis(8))
        );
    }

    #[test]
    fn two_slow_lines_carry_what_the_slower_one_does() {
        for bits in [[1_000_000, 2_000_000], [2_000_000, 1_000_000]] {
            let mut emulator = emulator(&bits.map(Effect::Bandwidth));
            for number in 1..=10 {
                // 1,000 bytes take 8 ms on one line, and 4 ms on the other.
                let copy = PacketCopy { late: Duration::from_millis(8 * number + 4), flipped: None };
                assert_eq!(emulator.judge(Duration::ZERO, 0, 1, &[0; 1_000]), PacketFate::Copies(vec![copy]));
            }
        }
    }

    #[test]
    fn a_share_is_doubled_changed_or_overtaken() {
        let mut doubled = emulator(&[Effect::Duplicate(0.5)]);
        fates(&mut doubled, 1_000, 10);
        assert!((400..600).contains(&doubled.counts()[&1].duplicated));
        let mut changed = emulator(&[Effect::Corrupt(1.0)]);
        let bits = fates(&mut changed, 100, 10).into_iter().filter_map(|fate| match fate {
            PacketFate::Copies(copies) => copies[0].flipped,
            _ => None,
        });
        assert!(bits.clone().all(|bit| bit < 80) && bits.count() == 100);
        let mut overtaken = emulator(&[Effect::Reorder(1.0)]);
        assert!(
            matches!(&fates(&mut overtaken, 1, 10)[0], PacketFate::Copies(copies) if copies[0].late >= OVERTAKEN_LATE_MIN)
        );
    }

    #[test]
    fn the_nth_packet_of_each_handshake_is_dropped() {
        let initial = |sender: u8| [0xc0, 0, 0, 0, 1, 1, 9, 1, sender, 0, 0];
        let mut emulator = emulator(&[Effect::Nth { nth: 2, kind: PacketKind::Initial }]);
        let mut look = |bytes: &[u8]| emulator.judge(Duration::ZERO, 0, 1, bytes);
        assert_eq!(look(&initial(1)), PacketFate::Pass);
        assert_eq!(look(&initial(2)), PacketFate::Pass, "another handshake");
        assert_eq!(look(&[0xe0, 0, 0, 0, 1, 1, 9, 1, 1, 0, 0]), PacketFate::Pass, "another kind");
        assert_eq!(look(&initial(1)), PacketFate::Dropped(1));
        assert_eq!(look(&initial(1)), PacketFate::Pass, "the third");
        assert_eq!(look(&[0x40, 1, 2]), PacketFate::Pass, "no handshake at all");
        assert_eq!(look(&[0xc0, 0]), PacketFate::Pass, "too short to tell");
    }

    #[test]
    fn a_rule_that_stays_keeps_what_it_remembers_when_others_come_and_go() {
        let nth = Rule { key: 1, pairs: ALL, effect: Effect::Nth { nth: 2, kind: PacketKind::Data } };
        let cut = Rule { key: 2, pairs: Pairs::Touching([5].into()), effect: Effect::Cut };
        let network = |rules: &[&Rule]| Network {
            addresses: vec![],
            rules: rules.iter().map(|rule| (*rule).clone()).collect(),
        };
        let mut emulator = NetworkEmulator::new(Random::new(1));
        emulator.set(network(&[&nth]));
        assert_eq!(emulator.judge(Duration::ZERO, 0, 1, &[0x40]), PacketFate::Pass);
        emulator.set(network(&[&cut, &nth]));
        assert_eq!(emulator.judge(Duration::ZERO, 5, 1, &[0x40]), PacketFate::Dropped(2));
        assert_eq!(emulator.judge(Duration::ZERO, 0, 1, &[0x40]), PacketFate::Dropped(1), "the second");
    }
}
