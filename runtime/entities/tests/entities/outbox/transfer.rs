//! What an export keeps of an operator's decisions.

use std::io::Cursor;
use std::sync::Arc;

use regatta_entities::store::Simulated;
use regatta_entities::transfer::{export, import};

use super::wallets::{Order, wallets_on};
use crate::entities::world::{LONG, alone, ask, host, run, until_concern};

#[test]
fn an_effect_type_stays_paused_after_an_import() {
    let builder = |store: &Arc<Simulated>| wallets_on(store.clone()).shards(2);

    run(async {
        let (old, new) = (Arc::<Simulated>::default(), Arc::<Simulated>::default());
        let node = alone();
        host(builder(&old), &node).await.call("ann", Order::Credit(1)).await.expect("a reply");
        assert!(ask(&node, "entity pause wallet mail").await.contains("paused the effect"));
        node.leave(LONG).await;

        let mut lines = Vec::new();
        export(&old, "wallet", &mut lines).await.expect("it is exported");
        import(&new, "wallet", None, Cursor::new(lines)).await.expect("it is imported");

        let node = alone();
        let _wallets = host(builder(&new), &node).await;
        until_concern(&node, "the effect `mail` of `wallet` is paused").await;
    });
}
