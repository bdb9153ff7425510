//! When an entity loses its state on purpose.

use std::time::Duration;

use regatta_entities::store::{SharedStore, Simulated};
use regatta_entities::{Entities, Entity, EntityContext};
use serde::{Deserialize, Serialize};

use super::roster::replica;
use super::world::{LONG, host, identity, run};

#[derive(Default, Serialize, Deserialize)]
struct Note(u32);

#[derive(Serialize, Deserialize)]
enum Act {
    Write(u32),
    SetTimer,
    CancelTimer,
    Delete,
}

impl Entity for Note {
    const KIND: &'static str = "note";
    type Call = Vec<Act>;
    /// The state before, and whether a timer was cancelled.
    type Reply = (u32, bool);

    async fn call(&mut self, acts: Vec<Act>, ctx: &mut EntityContext<'_>) -> (u32, bool) {
        let before = self.0;
        let mut had_timer = false;
        for act in acts {
            match act {
                Act::Write(number) => self.0 = number,
                Act::SetTimer => ctx.set_timer("later", Duration::from_secs(3_600)),
                Act::CancelTimer => had_timer = ctx.cancel_timer("later"),
                Act::Delete => drop(ctx.delete(self)),
            }
        }
        (before, had_timer)
    }
}

#[test]
fn what_a_handler_sets_after_a_deletion_stays_and_what_it_sets_before_is_gone() {
    use Act::{CancelTimer, Delete, SetTimer, Write};

    run(async {
        let store = SharedStore::new(Simulated::default());
        let identity = identity();
        let builder = || Entities::<Note>::builder().shards(1).store(store.clone());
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

#[test]
fn entities_without_a_store_are_refused_unless_they_are_declared_to_be_in_memory() {
    run(async {
        let store = SharedStore::new(Simulated::default());
        let node = replica("n0", &identity(), &store);
        for builder in [Entities::<Note>::builder(), Entities::builder().in_memory().store(store)] {
            let refusal = builder.host(&node).await.expect_err("it would lose data, or says both");
            assert!(
                refusal.to_string().starts_with("`note` needs either a store or `in_memory`"),
                "{refusal}"
            );
        }
    });
}
