//! Processes on other nodes: the factories of a node, and the acts that use them.

use std::time::Duration;

use regatta::supervisor::{Strategy, Supervisor, SupervisorSpec};
use regatta::{ClusterNode, Pid, Reference, Runtime, SpawnRemote};
use serde::{Deserialize, Serialize};

use super::player::Player;
use super::stage::Stage;
use crate::trace::{Act, Answer, Factory, How, Kind, Spawn, Target, Via};

/// What a factory is told.
#[derive(Serialize, Deserialize)]
struct Order {
    parent: String,
    kind: Kind,
    /// The name that the child must have at its first poll.
    name: Option<String>,
}

impl Order {
    fn bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("an order is plain data")
    }
}

pub(super) fn register_factories(stage: &Stage, node: &ClusterNode) {
    let working = stage.clone();
    node.register_spawnable(factory_name(Factory::Player), move |runtime, order| {
        start_child(&working, runtime, &order)
    });

    let failing = stage.clone();
    node.register_spawnable(factory_name(Factory::Panics), move |runtime, order| {
        start_child(&failing, runtime, &order);
        std::panic::resume_unwind(Box::new("the factory fails"))
    });
}

fn start_child(stage: &Stage, runtime: &Runtime, order: &[u8]) -> Pid {
    let Order { parent, kind, name } = serde_json::from_slice(order).expect("only players use this factory");
    let is_placed = matches!(kind, Kind::Placed(_));
    let role = format!("{parent}/{}", if is_placed { "placed" } else { "child" });

    let process = runtime.spawn(|context| {
        let mut player = Player::new(stage.clone(), context, &role);
        async move {
            let me = player.context.pid();
            let holder = name.as_ref().and_then(|name| player.context.runtime().whereis(name));
            if name.is_some() && holder != Some(me) {
                player.stage.wrong(
                    "a remote child is named before its first poll",
                    format!("{me} runs without {name:?}"),
                );
            }

            let greeting =
                Act::Send { to: parent, via: Via::Pid, how: How::Plain, bytes: 0, more: 0, timeout_ms: None };
            player.perform(&greeting).await;
            player.listen().await
        }
    });
    stage.adopt(process.clone(), &role, kind, None);
    process.pid()
}

const fn factory_name(factory: Factory) -> &'static str {
    match factory {
        Factory::Player => "model/player",
        Factory::Missing => "model/missing",
        Factory::Panics => "model/panics",
    }
}

impl Player {
    pub(super) async fn spawn(&mut self, act: &Act, spawn: &Spawn) {
        let (Some(node), Some(on)) = (self.stage.node(), self.stage.node_of(&spawn.on)) else { return };
        let options = SpawnRemote {
            link: spawn.link,
            monitor: spawn.monitor,
            bound: spawn.bound,
            register: spawn.name.clone(),
            deadline: act.timeout_ms().map(Duration::from_millis),
        };

        let op = self.stage.begin(self.context.pid(), act, Some(Target::Node(on.clone())));
        let order = Order { parent: self.role.clone(), kind: Kind::Spawned(op), name: spawn.name.clone() };
        let answer =
            match node.spawn_remote_with(&on, factory_name(spawn.factory), order.bytes(), options).await {
                Ok(child) => {
                    self.monitors.extend(child.monitor);
                    Answer::Child { pid: child.pid, monitor: child.monitor.map(Reference::raw) }
                }
                Err(error) => error.into(),
            };
        self.stage.finish(op, answer);
    }

    pub(super) async fn place(&mut self, act: &Act, roles: &[String]) {
        let Some(node) = self.stage.node() else { return };
        let places: Vec<String> = roles.iter().filter_map(|role| self.stage.node_of(role)).collect();
        let Some(first) = places.first() else { return };

        let op = self.stage.begin(self.context.pid(), act, Some(Target::Node(first.clone())));
        let order = Order { parent: self.role.clone(), kind: Kind::Placed(op), name: None };
        let child = node.remote_child("placed", places, factory_name(Factory::Player), order.bytes());
        // No act ends this child, so its supervisor needs no restart.
        let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(0, Duration::from_secs(5)).child(child);
        let started = self.context.runtime().start::<Supervisor>(spec).await;
        self.stage.finish(op, Answer::Flag(started.is_ok()));

        let stage = self.stage.clone();
        let supervisor = started.ok().and_then(|server| node.runtime().process(server.pid()?));
        node.runtime().spawn(move |_| async move {
            if let Some(supervisor) = supervisor {
                supervisor.join().await;
            }
            if stage.is_running() {
                stage.wrong(
                    "a supervisor outlives the nodes of its child",
                    format!("that of operation {op} ended"),
                );
            }
        });
    }
}
