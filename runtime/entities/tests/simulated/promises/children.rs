//! The ids that an entity draws, and the first message to such an id.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnMessage, Service, Stop, handlers};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::simulated::rig::{Rig, ms};
use crate::simulated::way::Way;

pub(super) async fn new_child(rig: Rig) {
    let service = Service::new().entity::<Person>().settings(|all| all.shards(2).idle_timeout(ms(100)));
    let people = service.host(&rig.nodes[0], Way::of(rig.setup())).await.expect("the node hosts");
    let add = async |key: &str, coins| people.call(Person::at(key), Add(coins)).await.ok();
    let child = people.call(Person::at("parent"), DrawChild).await.expect("an id");

    // The child then has a record, although its parent takes it for new.
    let is_stored = rig.setup().seed.is_multiple_of(2);
    let before = if is_stored { 10 } else { 0 };
    if is_stored {
        add(&child, before).await;
        // The child stops, and the parent stays in memory.
        for _ in 0..10 {
            sleep(ms(50)).await;
            add("parent", 0).await;
        }
    }

    let loads = rig.faults.loads.load(Relaxed);
    people.call(Person::at("parent"), Give(child.clone())).await.expect("a reply");
    sleep(ms(50)).await;
    same!(add(&child, 0).await, Some(before + 1), "the first message to an id loses no record");
    same!(
        rig.faults.loads.load(Relaxed) > loads,
        is_stored,
        "an id that was just drawn is loaded only if it has a record"
    );
}

pub(super) async fn shortcuts(rig: Rig) {
    let has_shortcuts = rig.setup().args["shortcuts"] == true;
    let host = async |node| {
        let service = Service::new().entity::<Person>().settings(|all| all.shards(16));
        service.host(node, Way::of(rig.setup())).await.expect("the node hosts")
    };
    let people = host(&rig.nodes[0]).await;
    let _second = host(&rig.nodes[1]).await;
    sleep(ms(5_000)).await;

    let mut nodes = BTreeSet::new();
    for _ in 0..CHILDREN {
        let child = people.call(Person::at("parent"), DrawChild).await.expect("an id");
        people.call(Person::at("parent"), Give(child.clone())).await.expect("a reply");
        nodes.insert(people.call(Person::at(&child), Locate).await.expect("a reply"));
    }

    let seen = (nodes.len(), rig.faults.stored_messages.load(Relaxed));
    same!(
        seen,
        if has_shortcuts { (1, 0) } else { (2, CHILDREN) },
        "only without shortcuts, children are on all nodes and their messages are stored"
    );
}

#[derive(Default, Serialize, Deserialize)]
struct Person {
    coins: u32,
}

impl Durable for Person {
    const KIND: &str = "person";
    type Event = Never;
}

handlers! {
    Person {
        calls { Add = "add", DrawChild = "draw-child", Give = "give", Locate = "locate" }
        messages { Coin = "coin" }
    }
}

#[derive(Serialize, Deserialize)]
struct Add(u32);

impl Handle<Add> for Person {
    type Reply = u32;
    type Error = Never;

    async fn handle(&mut self, Add(coins): Add, _: &mut Context<'_, Self>) -> Result<u32, Stop<Never>> {
        self.coins += coins;
        Ok(self.coins)
    }
}

#[derive(Serialize, Deserialize)]
struct DrawChild;

impl Handle<DrawChild> for Person {
    type Reply = String;
    type Error = Never;

    async fn handle(&mut self, _: DrawChild, ctx: &mut Context<'_, Self>) -> Result<String, Stop<Never>> {
        Ok(ctx.new_id())
    }
}

/// Sends a coin to this key.
#[derive(Serialize, Deserialize)]
struct Give(String);

impl Handle<Give> for Person {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, Give(key): Give, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        ctx.send(Self::at(&key), Coin);
        Ok(())
    }
}

/// Asks for the incarnation of the entity's node.
#[derive(Serialize, Deserialize)]
struct Locate;

impl Handle<Locate> for Person {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, _: Locate, _: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        Ok(regatta::actor::current().expect("a handler runs in a process").incarnation().raw())
    }
}

#[derive(Serialize, Deserialize)]
struct Coin;

impl OnMessage<Coin> for Person {
    async fn on_message(&mut self, _: Coin, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.coins += 1;
        Ok(())
    }
}

/// As many as an entity keeps on its node in a minute.
const CHILDREN: u64 = 16;
