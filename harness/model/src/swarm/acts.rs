//! The acts of a file.

use std::collections::VecDeque;

use super::cluster::{Cluster, Role};
use super::sequels::{self, Move};
use super::topics::{Topic, Topics};
use crate::dice::Dice;
use crate::trace::{
    Act, Drill, Ending, Factory, Group, Handling, How, Restart, Spawn, Strategy, Supervision, Via,
};

/// The bytes of all messages of a file. Large ones cost time, and delay what the model may expect.
const BYTES_MAX: usize = 1_500_000;
/// Datagrams at once. Nothing slows their sender down, so this many can be more than a connection takes.
const FLOOD: u8 = 100;

pub(super) enum Next<'c> {
    Act(&'c Role, Act),
    Fault,
    Gap,
}

/// What the acts of one file are made of.
pub(super) struct Acts {
    pub(super) topics: Topics,
    hows: Vec<How>,
    vias: Vec<Via>,
    sizes: Vec<(u64, u64)>,
    endings: Vec<Ending>,
    handlings: Vec<Handling>,
    names: Vec<&'static str>,
    /// The chance that an act is between the same two roles as the one before it.
    loyalty: f64,
    /// Who acts, and with whom.
    pair: (usize, usize),
    sequel_chance: f64,
    /// What is left of the latest sequel.
    sequel: VecDeque<Move>,
    bytes: usize,
}

impl Acts {
    pub(super) fn draw(dice: &mut Dice) -> Self {
        Self {
            topics: Topics::draw(dice),
            hows: dice.some(&[How::ALL, &[How::Plain]].concat(), 0.4),
            vias: dice.some(&[Via::ALL, &[Via::Pid, Via::Pid]].concat(), 0.5),
            sizes: dice.some(&[(16, 100), (16, 100), (300, 1_200), (2_000, 30_000), (66_000, 140_000)], 0.45),
            endings: dice.some(Ending::ALL, 0.5),
            handlings: dice.some(&[Handling::ALL, &[Handling::Reply]].concat(), 0.5),
            names: dice.some(&["x", "y", "z"], 0.6),
            loyalty: dice.pick(&[0.3, 0.6, 0.85]),
            pair: (0, 0),
            sequel_chance: dice.pick(&[0.0, 0.3, 0.8, 0.8]),
            sequel: VecDeque::new(),
            bytes: 0,
        }
    }

    pub(super) fn is_between_sequels(&self) -> bool {
        self.sequel.is_empty()
    }

    /// The nodes of the two roles that the latest act was between.
    pub(super) fn busy_nodes(&self, cluster: &Cluster) -> (usize, usize) {
        (cluster.roles[self.pair.0].node, cluster.roles[self.pair.1].node)
    }

    /// What comes next: a part of the latest sequel, or else a new act, which may get a sequel.
    pub(super) fn next<'c>(&mut self, dice: &mut Dice, cluster: &'c Cluster) -> Next<'c> {
        let roles = &cluster.roles;
        let act = match self.sequel.pop_front() {
            Some(Move::Fault) => return Next::Fault,
            Some(Move::Gap) => return Next::Gap,
            Some(Move::Act(actor, act)) => return Next::Act(&roles[actor], act),
            Some(Move::Between(actor, other)) => {
                self.pair = (actor, other);
                self.act(dice, cluster)
            }
            None => {
                self.pair = self.next_pair(dice, cluster);
                let act = self.act(dice, cluster);
                if dice.happens(self.sequel_chance) {
                    let reason = dice.pick(&self.endings);
                    self.sequel =
                        sequels::draw(dice, &act, &roles[self.pair.0].name, self.pair, reason).into();
                    if self.topics.has(Topic::Nodes) && dice.happens(0.04) {
                        self.sequel.push_front(sequels::departure(dice, self.pair));
                    }
                }
                act
            }
        };
        Next::Act(&roles[self.pair.0], act)
    }

    fn next_pair(&self, dice: &mut Dice, cluster: &Cluster) -> (usize, usize) {
        let (one, other) = self.pair;
        match dice.below(8) {
            _ if !dice.happens(self.loyalty) => (cluster.any_role(dice), cluster.any_role(dice)),
            0..=1 => (other, one),
            2 => (one, cluster.any_role(dice)),
            3 => (cluster.any_role(dice), other),
            _ => (one, other),
        }
    }

    /// An act of the current pair. Only some topics suit a server, so this may change the pair.
    fn act(&mut self, dice: &mut Dice, cluster: &Cluster) -> Act {
        let roles = &cluster.roles;
        let topic = self.topics.pick(dice);
        let servers: Vec<usize> = (0..roles.len()).filter(|role| roles[*role].is_server).collect();
        let suits_a_server = matches!(topic, Topic::GlobalNames | Topic::Groups | Topic::LocalNames);
        if roles[self.pair.0].is_server && !suits_a_server {
            self.pair.0 = dice.below(roles.len() - servers.len());
        }
        if topic == Topic::Calls && dice.happens(0.9) {
            self.pair.1 = dice.pick(&servers);
        }

        let to = roles[self.pair.1].name.clone();
        self.about(topic, to, dice, cluster)
    }

    fn about(&mut self, topic: Topic, to: String, dice: &mut Dice, cluster: &Cluster) -> Act {
        let name = dice.pick(&self.names).to_owned();
        let group = dice.pick(&[Group::Red, Group::Red, Group::Red, Group::Blue]);
        let reason = dice.pick(&self.endings);
        let timeout_ms = dice.happens(0.6).then(|| dice.spread(1..=3_000));

        match (topic, dice.below(10)) {
            (Topic::Messages, _) | (Topic::Mailboxes, 0..=5) => self.send(to, timeout_ms, dice, cluster),
            (Topic::Calls, roll) => {
                let (to, via) = self.address(to, dice);
                let bytes = self.bytes(1, dice, cluster);
                let then = dice.pick(&self.handlings);
                if roll < 7 {
                    Act::Call { to, via, bytes, then, timeout_ms }
                } else {
                    Act::Cast { to, via, bytes }
                }
            }
            (Topic::Timers, 0..=5) => Act::Timer { to, ms: dice.spread(1..=3_000), repeats: false },
            (Topic::Timers, 6) => Act::Timer { to, ms: dice.within(700..=3_000), repeats: true },
            (Topic::Timers, _) => Act::Cancel,
            (Topic::Aliases, 0..=2) => Act::Alias { once: dice.happens(0.5) },
            (Topic::Aliases, 3) => Act::Unalias,
            (Topic::Aliases, _) => {
                Act::Send { to, via: Via::Alias, how: dice.pick(&self.hows), bytes: 0, more: 0, timeout_ms }
            }

            (Topic::Links, roll) => {
                let (to, via) = self.address(to, dice);
                match roll {
                    0..=4 => Act::Link { to, via },
                    5..=7 => Act::Unlink { to, via },
                    8 => Act::Trap { on: dice.happens(0.7) },
                    _ => Act::End { reason },
                }
            }
            (Topic::Monitors, 0..=5) => {
                let (to, via) = self.address(to, dice);
                Act::Monitor { to, via }
            }
            (Topic::Monitors, 6..=8) => Act::Demonitor { oldest: dice.happens(0.3) },
            (Topic::Monitors, _) | (Topic::Ends, 0..=3) => Act::End { reason },
            (Topic::Ends, 4..=7) => {
                let (to, via) = self.address(to, dice);
                Act::Exit { to, via, reason }
            }
            (Topic::Ends, _) => Act::Trap { on: dice.happens(0.7) },

            (Topic::Backlogs, 0..=3) => Act::Wait { ms: dice.spread(1..=500) },
            (Topic::Backlogs, 4..=7) | (Topic::Mailboxes, 6..=7) => {
                Act::Ignore { ms: dice.spread(20..=3_000) }
            }
            (Topic::Backlogs | Topic::Mailboxes, _) => Act::Receive { selective: dice.happens(0.3) },

            (Topic::LocalNames, 0..=5) => Act::Register { name: format!("local-{name}") },
            (Topic::LocalNames, _) => Act::Unregister { name: format!("local-{name}") },
            (Topic::GlobalNames, 0..=6) => Act::Claim { name },
            (Topic::GlobalNames, _) => Act::Release { name },
            (Topic::ConfirmedNames, 0..=6) => Act::Confirm { name: format!("confirmed-{name}"), timeout_ms },
            (Topic::ConfirmedNames, _) => Act::Release { name: format!("confirmed-{name}") },
            (Topic::Unique, 0..=1) => Act::Stand { name: "unique".to_owned() },
            (Topic::Unique, 2) if dice.happens(0.3) => {
                Act::Exit { to: "unique".to_owned(), via: Via::Global, reason }
            }
            (Topic::Unique, _) => Act::Send {
                to: "unique".to_owned(),
                via: Via::Global,
                how: How::Plain,
                bytes: 0,
                more: 0,
                timeout_ms: None,
            },
            (Topic::Groups, 0..=3) => Act::Join { group },
            (Topic::Groups, 4..=5) => Act::Part { group },
            (Topic::Groups, _) => Act::Broadcast { group, bytes: self.bytes(2, dice, cluster) },

            (Topic::Spawns, _) => Act::Spawn(Spawn {
                on: to,
                factory: if dice.happens(0.85) { Factory::Player } else { dice.pick(Factory::ALL) },
                link: dice.happens(0.5),
                monitor: dice.happens(0.4),
                bound: dice.happens(0.2),
                name: dice.happens(0.2).then_some(name),
                timeout_ms,
            }),
            (Topic::Supervisors, _) => supervise(to, reason, dice, cluster),
            (Topic::Drills, _) => Act::Drill { of: dice.pick(Drill::ALL), seed: dice.within(0..=999_999) },

            (Topic::Nodes, 0) if dice.happens(0.5) => Act::Leave { timeout_ms, runtime_first: false },
            (Topic::Nodes, 0..=6) => Act::Connect { to },
            (Topic::Nodes, _) => Act::List { to },
        }
    }

    fn send(&mut self, to: String, timeout_ms: Option<u64>, dice: &mut Dice, cluster: &Cluster) -> Act {
        let (to, via) = self.address(to, dice);
        let how = dice.pick(&self.hows);
        let more = dice.pick(&[0, 0, 0, 1, 2, 7]);
        let (more, bytes) = match how {
            How::Datagram if dice.happens(0.1) => (FLOOD, 1_000),
            How::Datagram if dice.happens(0.9) => (more, self.bytes(1, dice, cluster).min(1_000)),
            _ => match self.bytes(usize::from(more.min(2)) + 1, dice, cluster) {
                bytes @ 10_000.. => (more.min(2), bytes),
                bytes => (more, bytes),
            },
        };
        Act::Send { to, via, how, bytes, more, timeout_ms: timeout_ms.filter(|_| how == How::Acked) }
    }

    fn address(&self, role: String, dice: &mut Dice) -> (String, Via) {
        match dice.pick(&self.vias) {
            Via::Global if self.topics.has(Topic::GlobalNames) => {
                (dice.pick(&self.names).to_owned(), Via::Global)
            }
            Via::Pid if self.topics.has(Topic::Spawns) && dice.happens(0.3) => {
                (format!("{role}/child"), Via::Pid)
            }
            Via::Alias if self.topics.has(Topic::Aliases) => (role, Via::Alias),
            Via::Global | Via::Alias => (role, Via::Pid),
            via => (role, via),
        }
    }

    /// The size of a message that is sent so many times.
    fn bytes(&mut self, times: usize, dice: &mut Dice, cluster: &Cluster) -> usize {
        let (least, most) = dice.pick(&self.sizes);
        let bytes = match cluster.message_bytes_max {
            Some(max) if dice.happens(0.1) => max + dice.below(2),
            _ => dice.within(least..=most) as usize,
        };
        if bytes <= 100 || self.bytes + bytes * times > BYTES_MAX {
            return 0;
        }
        self.bytes += bytes * times;
        bytes
    }
}

fn supervise(to: String, reason: Ending, dice: &mut Dice, cluster: &Cluster) -> Act {
    let child = dice.below(3);
    match dice.below(20) {
        0..=3 => Act::Supervise(Supervision {
            strategy: dice.pick(Strategy::ALL),
            children: (0..dice.within(2..=4))
                .map(|_| dice.pick(&[Restart::ALL, &[Restart::Permanent]].concat()))
                .collect(),
            restarts: dice.within(1..=4) as u32,
            within_ms: dice.pick(&[50, 1_000, 5_000]),
            lingers: dice.happens(0.4),
        }),
        4..=12 => Act::FailChildren { children: vec![child], reason },
        13 => Act::FailChildren { children: vec![child, child + 1], reason },
        14..=15 => Act::TerminateChild { child },
        16..=17 => Act::RestartChild { child },
        18 => Act::DeleteChild { child },
        _ => Act::Place { on: vec![to, cluster.roles[dice.below(cluster.roles.len())].name.clone()] },
    }
}
