//! Scans, and the migration of all entities.

use std::collections::BTreeMap;

use regatta::always;
use regatta_entities::typed::{Durable, Never, handlers};
use serde::{Deserialize, Serialize};

use crate::simulated::rig::Rig;
use crate::simulated::rig::pad::{Do, Pad, has_text, note, tell};

pub(super) async fn pages(mut rig: Rig) {
    let pads = rig.host::<Pad>(|it| it).await;
    let mut expected: BTreeMap<_, _> = (0..rig.pick(&[0, 7, 40])).map(|key| (key.to_string(), key)).collect();
    expected.extend(["\0", "a", "a\0", "ü"].map(|key| (key.to_owned(), 150_000)));
    for (key, bytes) in &expected {
        tell(&pads, key, note("x".repeat(*bytes))).await;
    }
    tell(&pads, "gone", note(1)).await;
    tell(&pads, "gone", Do::Delete).await;

    let max = rig.pick(&[0, 1, 7, u32::MAX]);
    let mut found = Vec::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = pads.scan(&after, max).await.expect("a page");
        let sizes = Vec::from_iter(
            page.entities.into_iter().map(|(key, pad)| (key, pad.expect("a pad").notes[0].len())),
        );
        let bytes: usize = sizes.iter().map(|(_, bytes)| bytes).sum();
        always!(sizes.len() <= max.max(1) as usize && bytes <= 256 << 10, "a page keeps its bounds");
        found.extend(sizes);
        next = page.next;
    }
    found.sort();
    same!(found, Vec::from_iter(expected), "a scan has each entity once");

    has_text(
        &rig.caller::<Earlier>().scan("", 9).await,
        "has state of version 1, and this build reads up to 0",
    );
    has_text(&rig.caller::<Later>().migrate_all().await, "upgrade all hosts first");
    same!(pads.migrate_all().await, Ok(0), "state of the current version is not migrated");
}

/// The pad of an earlier build.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Earlier(Pad);

impl Durable for Earlier {
    const KIND: &str = Pad::KIND;
    const VERSION: u32 = 0;
    type Event = Never;
}

handlers! { Earlier {} }

/// The pad of a later build.
#[derive(Default, Serialize, Deserialize)]
struct Later(Pad);

impl Durable for Later {
    const KIND: &str = Pad::KIND;
    const VERSION: u32 = 2;
    type Event = Never;
}

handlers! { Later {} }
