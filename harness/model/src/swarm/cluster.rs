//! The nodes, network and roles of a file.

use super::inline::inline;
use super::topics::{Topic, Topics};
use crate::dice::Dice;
use crate::trace::{Mailbox, Overflow, RoleArgs};

pub(super) struct Cluster {
    pub(super) nodes: Vec<String>,
    pub(super) roles: Vec<Role>,
    /// The size above which a message is refused, if it is small enough to be tried.
    pub(super) message_bytes_max: Option<usize>,
    /// Whether the nodes start after the first fault.
    pub(super) starts_late: bool,
    /// Whether only the roles of the first node act. Within a node, the model knows the order of all that happens.
    pub(super) is_local: bool,
    /// Its tables in the file.
    pub(super) text: String,
}

/// How much the paths between the nodes carry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Paths {
    Unlimited,
    Narrow {
        mbit: u64,
    },
    /// One path, with a megabyte in flight.
    Long,
}

pub(super) struct Role {
    pub(super) name: String,
    pub(super) node: usize,
    pub(super) is_server: bool,
}

impl Cluster {
    pub(super) fn draw(seed: u64, dice: &mut Dice, topics: &Topics, paths: Paths) -> Self {
        // Small clusters are faster, and show most bugs. Those of majorities need more nodes.
        let is_local = paths == Paths::Unlimited && !topics.need_agreement() && dice.happens(0.2);
        let count = match (is_local, topics.need_agreement()) {
            _ if paths == Paths::Long => 2,
            (true, _) => 2,
            (_, true) => dice.pick(&[2, 3, 3, 3, 4, 5]),
            (_, false) => dice.pick(&[2, 2, 2, 2, 3, 3, 3, 3, 4, 5]),
        };
        let mut cluster = Self {
            nodes: (1..=count).map(|number| format!("n{number}")).collect(),
            roles: Vec::new(),
            message_bytes_max: dice.happens(0.2).then(|| dice.pick(&[2_000, 70_000])),
            starts_late: !is_local && dice.happens(0.1),
            is_local,
            text: String::new(),
        };

        cluster.add_nodes(dice, paths, &tcp_modes(seed, count));
        cluster.add_network(dice, paths);
        let has_small_mailboxes = topics.has(Topic::Mailboxes) || dice.happens(0.25);
        cluster.add_roles(dice, topics.has(Topic::Calls), has_small_mailboxes);
        cluster
    }

    /// One of the roles that act.
    pub(super) fn any_role(&self, dice: &mut Dice) -> usize {
        let roles = (0..self.roles.len()).filter(|role| !self.is_local || self.roles[*role].node == 0);
        dice.pick(&roles.collect::<Vec<_>>())
    }

    fn add_nodes(&mut self, dice: &mut Dice, paths: Paths, tcp: &[Option<&str>]) {
        let mut limits = Vec::new();
        if paths != Paths::Long && dice.happens(0.6) {
            limits.push(format!("queue_bytes_high = {}", dice.pick(&[2_048, 8_192, 65_536])));
            limits.push(format!("stream_window_bytes = {}", dice.pick(&[4_096, 16_384])));
        }

        // The first node is always a full member.
        let odd_chance = dice.pick(&[0.0, 0.0, 0.0, 0.0, 0.3, 0.8]);
        let oddities: Vec<_> = (0..self.nodes.len())
            .map(|index| {
                (index > 0 && dice.happens(odd_chance))
                    .then(|| dice.pick(&["connect_all = false", "connect_all = false", "hidden = true"]))
            })
            .collect();
        let voters = oddities.iter().filter(|oddity| oddity.is_none()).count();

        // Nodes that dial only the first one have to learn of the others.
        let dials_one = dice.happens(0.5);

        for ((name, oddity), tcp) in self.nodes.iter().zip(oddities).zip(tcp) {
            let mut limits = limits.clone();
            let size = self.message_bytes_max.filter(|_| dice.happens(0.7));
            limits.extend(size.map(|bytes| format!("message_bytes_max = {bytes}")));

            let mut lines = vec![format!("[[node]]\nname = \"{name}\"\nexpect_nodes = {voters}")];
            lines.extend(oddity.map(str::to_owned));
            lines.extend(tcp.map(|mode| format!("tcp = \"{mode}\"")));
            lines.extend(
                (dials_one && *name != self.nodes[0]).then(|| format!("connect = {:?}", &self.nodes[..1])),
            );
            lines.extend(self.starts_late.then(|| "start = \"manual\"".to_owned()));
            lines.extend((!limits.is_empty()).then(|| format!("limits = {{ {} }}", limits.join(", "))));
            self.text += &format!("\n{}\n", lines.join("\n"));
        }
    }

    fn add_network(&mut self, dice: &mut Dice, paths: Paths) {
        let latency_us = dice.pick(&[0, 0, 200, 2_000, 2_000, 10_000, 30_000]);
        let (latency_us, mbit) = match paths {
            Paths::Unlimited => (latency_us, None),
            Paths::Narrow { mbit } => (latency_us, Some(mbit)),
            Paths::Long => (50_000, Some(100)),
        };

        let mut effects = vec![format!("latency = \"{latency_us}us\"")];
        effects.extend(mbit.map(|mbit| format!("bandwidth = \"{mbit}Mbit\"")));
        if dice.happens(0.15) {
            effects.push(format!("jitter = \"{}us\"", latency_us / 2 + 100));
        }
        if dice.happens(0.15) {
            effects.push(format!("loss = {}", dice.pick(&[0.01, 0.05])));
        }
        self.text += &format!("\n[network]\ndefault = {{ {} }}\n", effects.join(", "));
    }

    fn add_roles(&mut self, dice: &mut Dice, has_servers: bool, has_small_mailboxes: bool) {
        let nodes = self.nodes.len();
        let more = dice.within(u64::from(self.is_local)..=3) as usize;
        let servers = if has_servers { dice.within(1..=2) as usize } else { 0 };
        // With `DropOldest`, a full mailbox changes what it already holds, so it is drawn more often.
        let policies = dice.some(&[Overflow::ALL, &[Overflow::DropOldest]].concat(), 0.25);

        for (index, letter) in ('a'..).take(nodes + more + servers).enumerate() {
            let node = if index < nodes {
                index
            } else if self.is_local {
                0
            } else {
                dice.below(nodes)
            };
            let is_server = index >= nodes + more;
            let mailbox = (has_small_mailboxes && dice.happens(0.7))
                .then(|| Mailbox { messages: dice.within(1..=4) as usize, overflow: dice.pick(&policies) });

            self.text += &format!(
                "\n[[process]]\non = \"{}\"\nbehaviour = \"player\"\nlabel = \"{letter}\"\n",
                self.nodes[node]
            );
            if is_server || mailbox.is_some() {
                self.text += &format!("args = {}\n", inline(&RoleArgs { server: is_server, mailbox }));
            }
            self.roles.push(Role { name: letter.to_string(), node, is_server });
        }
    }
}

/// The setting `tcp` of each node. One file in five has any: the same on all nodes, or mixed.
fn tcp_modes(seed: u64, nodes: usize) -> Vec<Option<&'static str>> {
    let mut dice = Dice::apart(seed, "tcp");
    let modes: &[_] = match dice.below(10) {
        0 => &[Some("prefer")],
        1 => &[None, Some("fallback"), Some("prefer"), Some("prefer")],
        _ => &[None],
    };
    (0..nodes).map(|_| dice.pick(modes)).collect()
}
