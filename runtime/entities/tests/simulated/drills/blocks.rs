//! A handler that blocks its host.

use regatta::always;
use tokio::time::sleep;

use crate::simulated::rig::purse::{Do, Purse};
use crate::simulated::rig::{Rig, fails_with, ms};

/// One key blocks a host twice. The drill's own node hosts nothing, so that it goes on.
pub(super) async fn twice(mut rig: Rig) {
    rig.shards = 2;
    let key = rig.pick(&["k".to_owned(), "é".repeat(200)]);
    for node in [1, 2] {
        rig.host_on(node, rig.hosting::<Purse>(node).set(|it| it.blocked_timeout(ms(1_000)))).await;
    }
    let purses = rig.caller::<Purse>().with_timeout(ms(500));

    for (count, reason) in [(1, "is refused while it does"), (2, "again and again")] {
        rig.spread(&[1, 2], ms(10_000)).await;
        same!(purses.call(&key, Do::Block(ms(8_000))).await.ok(), None, "a blocked node does not reply");
        sleep(ms(6_000)).await;
        fails_with(&purses.call(&key, Do::Read).await, reason);
        for other in ["a", "b", "c", "d"] {
            same!(purses.call(other, Do::Add).await, Ok(count), "a key in trouble holds up no other");
        }

        sleep(ms(8_000)).await;
        let later = purses.call(&key, Do::Read).await;
        always!(later.is_ok() == (count == 1), "only a key that blocks again stays refused", "{later:?}");
    }
    rig.reports("again and again").await;
}
