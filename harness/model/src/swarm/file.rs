//! Puts a file together: a cluster, and bursts of acts and faults with calm phases between them.
//!
//! The steps come in one to three bursts of up to about 90 acts. After each burst, the file waits until its faults have
//! ended, and rests for up to 6 s. The file ends with a calm phase of at least 5 s, so that promises have time to come
//! true.
//!
//! Some bursts consist of one long fault instead, a *siege*. Files about global names and groups have more sieges and
//! more nodes. A file with patterns begins some with each burst, and ends with a separate part for them.

use std::ops::RangeInclusive;

use super::acts::{Acts, Next};
use super::cluster::{Cluster, Paths};
use super::faults::{self, Faults};
use super::floods::{self, Floods};
use super::inline::inline;
use super::patterns::Patterns;
use super::topics::Topic;
use crate::dice::Dice;
use crate::trace::{Act, FLOOD_SETTLES_MS};

/// After the last fault, QUIC has recovered and the nodes have met again within this time.
const CALM_MS: u64 = 10_000;
/// The same on a path that has lost packets.
const CALM_AFTER_LOSS_MS: u64 = 31_000;
/// When the nodes of a file have begun to vote.
const ALL_VOTE_MS: u64 = 3_500;
/// After so much silence, a node is down or unreachable.
const NOTICED_MS: u64 = 4_200;

pub(crate) fn write(seed: u64) -> String {
    let mut dice = Dice::new(seed);
    let acts = Acts::draw(&mut dice);
    let floods = Floods::draw(seed);
    let paths = floods.as_ref().map_or(Paths::Unlimited, |floods| floods.paths);
    let cluster = Cluster::draw(seed, &mut dice, &acts.topics, paths);
    let faults = Faults::draw(&mut dice, &cluster, acts.topics.has(Topic::Nodes));

    // A seeded order could put flooding processes before a witness for longer than the moment that it has to record a change.
    let order = if dice.happens(0.6) && floods.is_none() { "seeded" } else { "fifo" };
    let constants = if seed.is_multiple_of(2) { "seeded" } else { "usual" };
    // An act may be for a process that an earlier act has ended, which is why missing evidence is tolerated.
    let text = format!(
        "about = \"Random acts and faults, judged by the model of the runtime's semantics.\"\n\
         worlds = [\"sim\"]\nseed = {seed}\ntimeout = \"10min\"\nprocess_order = \"{order}\"\n\
         constants = \"{constants}\"\ntolerate = [\"missing-evidence\"]\n{}\n\
         [[expect]]\nid = \"semantics\"\nhistory = \"semantics\"\n\n\
         [[expect]]\nid = \"no-other-panic\"\nhistory = \"no-panic\"\nexcept = [\"panic 1\", \"as asked\"]\n",
        cluster.text
    );

    let mut file = File { dice, cluster: &cluster, acts, faults, text, now_ms: 0 };
    // Beside floods, the model checks delays closely, and so must know of all traffic.
    let mut patterns = Patterns::draw(seed).filter(|_| floods.is_none());
    file.start();
    if let Some(floods) = floods {
        file.rush(floods);
    }
    let fault_chance =
        if cluster.is_local { 0.0 } else { file.dice.pick(&[0.0, 0.01, 0.02, 0.03, 0.05, 0.08]) };
    let siege_chance = if file.acts.topics.need_agreement() { 0.4 } else { 0.1 };
    for _ in 0..file.dice.pick(&[1, 1, 2, 3]) {
        if let Some(patterns) = &mut patterns {
            file.combine(patterns);
        }
        if !cluster.is_local && file.dice.happens(siege_chance) {
            file.siege();
        } else {
            file.burst(fault_chance);
        }
    }
    if file.acts.topics.has(Topic::GlobalNames) {
        (1..=3).for_each(|number| file.contest(&format!("prize-{number}")));
    }
    file.finish();
    if let Some(patterns) = &mut patterns {
        file.combine_across_a_restart(patterns);
    }
    file.text
}

struct File<'c> {
    dice: Dice,
    cluster: &'c Cluster,
    acts: Acts,
    faults: Faults,
    text: String,
    /// The sum of the sleeps so far. Other steps take nearly no time, and only make faults end sooner in comparison.
    now_ms: u64,
}

impl File<'_> {
    fn start(&mut self) {
        let cluster = self.cluster;
        if cluster.starts_late {
            self.faults.before_start(&mut self.dice, cluster).iter().for_each(|fault| self.fault(fault));
            self.step(&format!("start = {{ node = {:?} }}\nwithin = \"1min\"", cluster.nodes));
        }

        if self.dice.happens(0.3) {
            for node in &cluster.nodes {
                let fault = faults::clock(&mut self.dice, node);
                self.fault(&fault);
            }
        }
        if self.acts.topics.has(Topic::Unique) {
            for role in &cluster.roles[..cluster.nodes.len()] {
                if self.dice.happens(0.8) {
                    self.act(&role.name, &Act::Stand { name: "unique".to_owned() });
                }
            }
        }
        // Without a pause, the acts meet nodes that are still connecting, and do not vote yet.
        let pause_ms = self.dice.pick(&[0, 300, 300, 3_500]);
        self.sleep(pause_ms);
    }

    /// Acts with faults among them, and a rest.
    fn burst(&mut self, fault_chance: f64) {
        self.play(15..=90, fault_chance);
        self.rest();
    }

    /// One lasting fault, and a few acts before it, after the nodes have noticed it, and as it ends.
    fn siege(&mut self) {
        self.play(2..=12, 0.0);
        self.sleep(self.faults.until_ms.max(ALL_VOTE_MS).saturating_sub(self.now_ms) + 200);

        let busy = self.acts.busy_nodes(self.cluster);
        let faults = self.faults.lasting(&mut self.dice, self.cluster, busy, self.now_ms);
        faults.iter().for_each(|fault| self.fault(fault));
        self.sleep(NOTICED_MS);
        self.play(2..=12, 0.0);

        self.sleep(self.faults.until_ms.saturating_sub(self.now_ms));
        self.play(0..=12, 0.0);
        self.rest();
    }

    /// Two or three nodes register a new name behind a short cut, so the model knows the rivals and their order.
    fn contest(&mut self, name: &str) {
        let cluster = self.cluster;
        let mut rivals: Vec<_> = cluster.roles[..cluster.nodes.len()].iter().collect();
        self.dice.shuffle(&mut rivals);
        rivals.truncate(self.dice.pick(&[2, 2, 2, 3]));

        let sides: Vec<_> = rivals.iter().map(|role| [&cluster.nodes[role.node]]).collect();
        self.fault(&format!("partition = {sides:?}, hold = \"20ms\""));
        self.faults.until_ms = self.faults.until_ms.max(self.now_ms + 20);

        for role in rivals {
            self.act(&role.name, &Act::Claim { name: name.to_owned() });
            self.sleep(5);
        }
    }

    fn combine(&mut self, patterns: &mut Patterns) {
        patterns.next(self.cluster).iter().for_each(|(role, act)| self.act(&role.name, act));
    }

    /// Patterns that begin in calm. The longer ones then meet a node that ends and starts again.
    fn combine_across_a_restart(&mut self, patterns: &mut Patterns) {
        self.combine(patterns);
        self.sleep(1_500);

        let (role, leave) = patterns.restart(self.cluster);
        if let Some(leave) = leave {
            self.act(&role.name, &leave);
            self.sleep(1_500);
        }
        self.fault(&format!("crash = {:?}, hold = \"100ms\"", self.cluster.nodes[role.node]));
        self.sleep(CALM_MS);
    }

    /// Floods, with small messages and a few other acts beside them. What is left of the backlogs meets the next burst.
    fn rush(&mut self, mut floods: Floods) {
        let cluster = self.cluster;
        self.sleep(self.faults.until_ms.max(ALL_VOTE_MS).saturating_sub(self.now_ms));
        floods.begin(cluster).iter().for_each(|(role, act)| self.act(&role.name, act));
        self.sleep(FLOOD_SETTLES_MS);

        if floods.paths == Paths::Long {
            self.sleep(floods::MEASURED_MS / 2);
            let fault = self.faults.narrowing(&mut self.dice, self.now_ms);
            self.fault(&fault);
            return self.rest();
        }

        let until_ms = self.now_ms + floods::MEASURED_MS;
        while self.now_ms < until_ms {
            let (role, act) = floods.beside(cluster);
            self.act(&role.name, &act);
            if self.dice.happens(0.3) {
                self.play(1..=1, 0.0);
            }
            self.sleep_up_to(floods::MEASURED_MS / 3);
        }
    }

    fn play(&mut self, moves: RangeInclusive<u64>, fault_chance: f64) {
        let cluster = self.cluster;
        let sleep_chance = self.dice.pick(&[0.05, 0.2, 0.5]);
        let sleep_ms_max = self.dice.pick(&[20, 500, 3_000]);

        for _ in 0..self.dice.within(moves) {
            if self.dice.happens(fault_chance) {
                self.strike();
            }

            match self.acts.next(&mut self.dice, cluster) {
                Next::Act(role, act) => self.act(&role.name, &act),
                Next::Fault if self.dice.happens(4.0 * fault_chance) => self.strike(),
                Next::Fault => {}
                Next::Gap => self.sleep_up_to(200),
            }
            if self.acts.is_between_sequels() && self.dice.happens(sleep_chance) {
                self.sleep_up_to(sleep_ms_max);
            }
        }
    }

    fn rest(&mut self) {
        let rest_ms = self.dice.pick(&[300, 1_500, 6_000]);
        self.sleep(self.faults.until_ms.saturating_sub(self.now_ms) + rest_ms);
    }

    /// A fault, and often more: one rarely comes alone.
    fn strike(&mut self) {
        let busy = self.acts.busy_nodes(self.cluster);
        loop {
            self.faults
                .next(&mut self.dice, self.cluster, busy, self.now_ms)
                .iter()
                .for_each(|fault| self.fault(fault));
            // What follows meets the fault unnoticed, or after the nodes have noticed it.
            let is_long = self.faults.until_ms >= self.now_ms + 4_000;
            let pause_ms = self.dice.pick(if is_long {
                &[0, 0, 1_500, 2_800, 4_200, 4_200]
            } else {
                &[0, 0, 0, 0, 100, 1_500]
            });
            self.sleep(pause_ms);
            if !self.dice.happens(0.25) {
                return;
            }
        }
    }

    fn finish(&mut self) {
        let cluster = self.cluster;
        // Nodes that started behind a cut have no seeds to try again.
        if cluster.starts_late {
            for role in &cluster.roles[1..cluster.nodes.len()] {
                self.act(&role.name, &Act::Connect { to: cluster.roles[0].name.clone() });
            }
        }

        let calm_ms =
            if self.faults.were_lossy && self.dice.happens(0.3) { CALM_AFTER_LOSS_MS } else { CALM_MS };
        self.sleep(if self.faults.until_ms == 0 { CALM_MS / 2 } else { calm_ms });
    }

    fn act(&mut self, role: &str, act: &Act) {
        self.step(&format!("act = \"{role}\"\nwith = {}", inline(act)));
    }

    fn fault(&mut self, fault: &str) {
        // A fault of a node waits while that node starts and dials.
        let waits = ["crash", "pause", "clock", "rebind"].iter().any(|kind| fault.starts_with(kind));
        self.step(&format!("fault = {{ {fault} }}{}", if waits { "\nwithin = \"1min\"" } else { "" }));
    }

    fn sleep_up_to(&mut self, ms_max: u64) {
        let ms = self.dice.spread(1..=ms_max);
        self.sleep(ms);
    }

    fn sleep(&mut self, ms: u64) {
        if ms > 0 {
            self.now_ms += ms;
            self.step(&format!("sleep = \"{ms}ms\""));
        }
    }

    fn step(&mut self, step: &str) {
        self.text += &format!("\n[[step]]\n{step}\n");
    }
}
