//! The first message to an id that an entity has just drawn.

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
        calls { Add = "add", DrawChild = "draw-child", Give = "give" }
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

#[derive(Serialize, Deserialize)]
struct Coin;

impl OnMessage<Coin> for Person {
    async fn on_message(&mut self, _: Coin, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.coins += 1;
        Ok(())
    }
}
