//! What is stored: versions, exports, and records that expire.

use std::io::Cursor;

use futures_util::future::join_all;
use regatta::always;
use regatta::server::CodecError;
use regatta_entities::store::{Simulated, Store};
use regatta_entities::transfer::{export, import, kind_of};
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use regatta_entities::{Cause, StoredState};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::simulated::rig::purse::{Do, Event, KIND, Purse, Timer, events};
use crate::simulated::rig::{Rig, fails_with, failure, ms};

/// A later or an earlier build takes over.
pub(super) async fn versions(mut rig: Rig) {
    let purses = rig.caller::<Purse>();
    rig.host_on(1, rig.hosting::<Purse>(1)).await;
    same!(purses.call("k", Do::Add).await, Ok(1), "a call takes effect once");
    rig.nodes[1].leave(ms(5_000)).await;

    if rig.random.happens(0.5) {
        rig.host_on(0, rig.hosting::<Earlier>(0)).await;
        return fails_with(&purses.call("k", Do::Add).await, "version 2, and this build reads up to 1");
    }

    rig.host_on(0, rig.hosting::<Later>(0).set(|it| it.idle_timeout(ms(4)))).await;
    for (call, version) in [(Do::Read, 2), (Do::Tell, 3), (Do::Read, 3)] {
        same!(purses.call("k", call).await, Ok(201), "state is migrated once");
        same!(rig.show("k").await.version, Some(version), "a call that is no read stores the new version");
        sleep(ms(20)).await;
    }
}

/// The purse of an earlier build.
#[derive(Default, Serialize, Deserialize)]
struct Earlier(Purse);

impl Durable for Earlier {
    const KIND: &str = KIND;
    type Event = Never;
}

handlers! { Earlier { calls { Do = "do" } } }

impl Handle<Do> for Earlier {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, _: Do, _: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        Ok(self.0.count)
    }
}

/// The purse of a later build, which only reads and tells.
#[derive(Default, Serialize, Deserialize)]
struct Later(Purse);

impl Durable for Later {
    const KIND: &str = KIND;
    const VERSION: u32 = 3;
    type Event = Never;

    /// Adds a hundred times the stored version.
    fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
        let old: Purse = stored.decode()?;
        Ok(Self(Purse { count: old.count + 100 * u64::from(stored.version()), ..old }))
    }
}

handlers! { Later { calls { Do = "do" } } }

impl Handle<Do> for Later {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, request: Do, ctx: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        if matches!(request, Do::Tell) {
            ctx.publish(&events(), &Event { key: ctx.key().to_owned(), count: self.0.count, timer: None });
        }
        Ok(self.0.count)
    }
}

pub(super) async fn exports(mut rig: Rig) {
    let purses = rig.host::<Purse>(|it| it).await;
    let count = rig.pick(&[2, 2, 9, 9, 40, 300]);
    let keys: Vec<_> = (0..count).map(|key| format!("\"{key}\n")).collect();
    let calls = [Do::Add, Do::Tell, Do::Keep("é".repeat(50)), Do::Set(Timer::Plain, ms(60_000))];
    join_all(keys.iter().map(|key| purses.call(key, rig.pick(&calls)))).await;
    same!(purses.call("edited", Do::Keep("before".to_owned())).await, Ok(1), "a call takes effect once");

    let lines = exported(&rig.store, count + 1).await;
    same!(kind_of(lines.as_bytes()).ok(), Some(KIND.to_owned()), "an export names its kind");
    let other = Simulated::default();
    let mut shorter: Vec<_> = lines.split_inclusive('\n').collect();
    shorter.remove(rig.random.below(shorter.len() as u64) as usize);
    for damaged in
        [shorter.concat(), lines.replace("before", "after"), lines.repeat(2), lines.replace(KIND, "x")]
    {
        same!(imported(&other, None, &damaged).await, None, "an import refuses a damaged file");
    }
    same!(
        imported(&other, Some(rig.pick(&[0, 4_097])), &lines).await,
        None,
        "an import refuses wrong shards"
    );
    same!(other.kinds().await, Ok(Vec::new()), "an import first checks the whole file");

    let shards = rig.pick(&[None, Some(1), Some(7)]);
    for _ in 0..2 {
        same!(imported(&other, shards, &lines).await, Some(count + 1), "an import can be repeated");
    }
    same!(imported(&other, Some(8), &lines).await, None, "an import refuses wrong shards");
    let back = Simulated::default();
    imported(&back, Some(rig.shards), &exported(&other, count + 1).await).await;
    always!(
        content(&back, rig.shards).await == content(&rig.store, rig.shards).await,
        "an export loses nothing"
    );

    same!(purses.call("later", Do::Add).await, Ok(1), "a call takes effect once");
    same!(imported(&rig.store, None, &lines).await, None, "an import refuses a store with other entities");
}

async fn exported(store: &impl Store, count: u64) -> String {
    let mut lines = Vec::new();
    same!(export(store, KIND, &mut lines).await.ok(), Some(count), "an export counts its entities");
    String::from_utf8(lines).expect("JSON is text")
}

async fn imported(store: &impl Store, shards: Option<u32>, lines: &str) -> Option<u64> {
    import(store, KIND, shards, Cursor::new(lines)).await.ok()
}

/// For each shard: its keys, their records, and the keys in the order in which they are due. An import also
/// writes the empty key of each shard, so that is left out.
async fn content(store: &Simulated, shards: u32) -> impl PartialEq {
    let mut content = Vec::new();
    for shard in 0..shards {
        let keys = store.keys(KIND, shard..shard + 1, "\0", u32::MAX).await.expect("the store works");
        let records = join_all(keys.iter().map(|key| store.load(KIND, shard, key))).await;
        content.push((keys, records, store.due(KIND, vec![shard], u64::MAX, u32::MAX).await));
    }
    content
}

/// The tag of a part in the record of a shard.
const SUCCESSION: u8 = 4;
/// In the notes of that record, four empty lists follow the flag `has_outbox`.
const AFTER_HAS_OUTBOX: usize = 4;

pub(super) async fn expiry(mut rig: Rig) {
    rig.shards = 1;
    let purses = rig.host::<Purse>(|it| it).await;
    let mut early = purses.request("cleared", Do::Add);
    same!(early.send().await, Ok(1), "a call takes effect once");
    for (key, call) in
        [("cleared", Do::Clear), ("kept", Do::Add), ("timed", Do::Set(Timer::Plain, ms(900_000)))]
    {
        same!(purses.call(key, call).await.err(), None, "a call succeeds");
    }

    for (pause, stored) in [(599_000, "cleared kept timed"), (2_000, "kept timed")] {
        sleep(ms(pause)).await;
        let keys = rig.store.keys(KIND, 0..1, "a", 9).await.expect("the store works");
        same!(keys.join(" "), stored, "a default without timers is deleted after ten minutes");
    }
    let other = Simulated::default();
    imported(&other, None, &exported(&rig.store, 2).await).await;
    let record_in = async |store: &Simulated| {
        store.load(KIND, 0, "").await.ok().flatten().expect("the shard has a record")
    };
    let (mut copy, original) = (record_in(&other).await, record_in(&rig.store).await);
    // An import notes itself as the last owner, and unlike a host it runs no outbox.
    *copy.iter_mut().nth_back(AFTER_HAS_OUTBOX).expect("it has notes") = 1;
    // The last part of the record names the nodes that have owned the shard, and an import has had none.
    let before_owners =
        original.split_at_checked(copy.len()).filter(|(_, rest)| rest.first() == Some(&SUCCESSION));
    same!(before_owners.map(|(first, _)| first), Some(&copy[..]), "an export loses nothing");

    // After another claim, only the store can know of the request.
    if rig.random.happens(0.5) {
        rig.store.claim(KIND, 0).await.expect("the store works");
    }
    same!(purses.call("kept", Do::Add).await, Ok(2), "a call takes effect once");
    same!(failure(early.send().await), Some((Cause::Forgotten, true)), "an old retry is refused");
    same!(purses.call("cleared", Do::Add).await, Ok(1), "an entity starts as the default");
}
