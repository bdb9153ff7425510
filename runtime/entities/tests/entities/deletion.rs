//! When an entity loses its state on purpose.

use std::time::Duration;

use regatta_entities::store::{SharedStore, Simulated};
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnTimer, Stop, handlers};
use serde::{Deserialize, Serialize};

use super::roster::replica;
use super::world::{LONG, host, identity, run};
use crate::kind::Hosting;

#[derive(Default, Serialize, Deserialize)]
struct Note(u32);

#[derive(Serialize, Deserialize)]
enum Act {
    Write(u32),
    SetTimer,
    CancelTimer,
    Delete,
}

/// The reply is the state before, and whether a timer was cancelled.
type Acts = Vec<Act>;

#[derive(Serialize, Deserialize)]
struct Later;

impl Durable for Note {
    const KIND: &str = "note";
    type Event = Never;
}

handlers! {
    Note {
        calls { Acts = "acts" }
        timers { Later = "later" }
    }
}

impl Handle<Acts> for Note {
    type Reply = (u32, bool);
    type Error = Never;

    async fn handle(&mut self, acts: Acts, ctx: &mut Context<'_, Self>) -> Result<(u32, bool), Stop<Never>> {
        let before = self.0;
        let mut had_timer = false;
        for act in acts {
            match act {
                Act::Write(number) => self.0 = number,
                Act::SetTimer => ctx.set_timer(Duration::from_secs(3_600), Later),
                Act::CancelTimer => had_timer = ctx.cancel_timer::<Later>(),
                Act::Delete => drop(ctx.delete(self)),
            }
        }
        Ok((before, had_timer))
    }
}

impl OnTimer<Later> for Note {
    async fn on_timer(&mut self, _: Later, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        Ok(())
    }
}

#[test]
fn what_a_handler_sets_after_a_deletion_stays_and_what_it_sets_before_is_gone() {
    use Act::{CancelTimer, Delete, SetTimer, Write};

    run(async {
        let store = SharedStore::new(Simulated::default());
        let identity = identity();
        let builder = || Hosting::<Note>::on(store.clone()).shards(1);
        let first = replica("n0", &identity, &store);
        let notes = host(builder(), &first).await;

        let mut expected = Vec::new();
        for (key, acts, left) in [
            ("plain", vec![Delete], (0, false)),
            ("before", vec![Write(2), SetTimer, Delete], (0, false)),
            ("state", vec![Delete, Write(2)], (2, false)),
            ("same state", vec![Delete, Write(1)], (1, false)),
            ("timer", vec![Delete, SetTimer], (0, true)),
        ] {
            notes.call(key, vec![Write(1), SetTimer]).await.expect("a reply");
            notes.call(key, acts).await.expect("a reply");
            expected.push((key, left));
        }
        first.leave(LONG).await;

        // Another node knows only what the store has.
        let second = replica("n1", &identity, &store);
        let notes = host(builder(), &second).await;
        for (key, left) in expected {
            assert_eq!(notes.call(key, vec![CancelTimer]).await, Ok(left), "{key}");
        }
    });
}
