//! What a handler sets although it deletes its entity.

use std::time::Duration;

use regatta_entities::store::{SharedStore, Simulated};
use regatta_entities::{Entities, Entity, EntityContext};
use serde::{Deserialize, Serialize};

use super::roster::replica;
use super::world::{host, identity};

#[derive(Default, Serialize, Deserialize)]
struct Note(u32);

#[derive(Serialize, Deserialize)]
enum Act {
    Write(u32),
    SetTimer,
    Delete,
}

impl Entity for Note {
    const KIND: &'static str = "note";
    type Call = Vec<Act>;
    /// The state before.
    type Reply = u32;

    async fn call(&mut self, acts: Vec<Act>, ctx: &mut EntityContext<'_>) -> u32 {
        let before = self.0;
        for act in acts {
            match act {
                Act::Write(number) => self.0 = number,
                Act::SetTimer => ctx.set_timer("later", Duration::from_secs(3_600)),
                Act::Delete => ctx.delete(),
            }
        }
        before
    }
}

/// On one thread, whose log the test has.
#[tokio::test]
async fn a_state_or_a_timer_that_is_set_after_a_deletion_is_logged() {
    let log = tempfile::NamedTempFile::new().expect("a file");
    let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().expect("it opens")).finish();
    let _logs = tracing::subscriber::set_default(subscriber);

    let store = SharedStore::new(Simulated::default());
    let node = replica("n0", &identity(), &store);
    let notes = host(Entities::<Note>::builder().shards(1).store(store), &node).await;
    for (key, acts, warning) in [
        ("plain", vec![Act::Delete], None),
        ("cleared", vec![Act::Write(0), Act::SetTimer, Act::Delete], None),
        ("state", vec![Act::Delete, Act::Write(2)], Some("has changed its state and called `ctx.delete()`")),
        ("timer", vec![Act::Delete, Act::SetTimer], Some("has set a timer after `ctx.delete()`")),
    ] {
        assert_eq!(notes.call(key, vec![Act::Write(1)]).await, Ok(0));
        assert_eq!(notes.call(key, acts).await, Ok(1));
        assert_eq!(notes.call(key, Vec::new()).await, Ok(0), "the deletion has the last word");

        let lines = std::fs::read_to_string(log.path()).expect("text");
        let about = format!("the note `{key}` {}", warning.unwrap_or_default());
        assert_eq!(lines.matches(&about).count(), usize::from(warning.is_some()), "{lines}");
    }
}
