//! The service as `main` hosts it, with a store and a mail provider that a scenario controls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use regatta_entities::store::{SharedStore, Simulated, Sqlite};
use regatta_entities::{EffectAttempt, HostError};
use regatta_harness::behaviour::{Inbox, Outside, OutsideError, Setup};

use shop::order::Receipt;
use shop::service;

/// A provider that can fail and lose answers. It has the order of each idempotency key.
pub type MailProvider = Outside<BTreeMap<String, String>>;

/// Hosts, and then takes the name `hosting`, for which scenarios wait.
pub async fn host(mut inbox: Inbox, setup: Setup) {
    let Some(node) = setup.cluster_node() else {
        return;
    };
    let provider = setup.shared::<MailProvider>();

    let service = service()
        .effect(move |receipt, attempt| send_receipt(provider.clone(), receipt, attempt))
        // Few shards keep a run short, and entities that stop soon are often loaded from the store.
        .settings(|all| all.shards(3).idle_timeout(Duration::from_millis(500)));

    match service.host(&node, store(&setup)).await {
        Ok(_) => {}
        // A scenario may stop a node at any time.
        Err(HostError::Leaving) => return,
        Err(error) => panic!("the node cannot host: {error}"),
    }

    let named = node.runtime().register("hosting", inbox.context.pid());
    named.expect("a node has one host");
    // A name lasts only as long as its process.
    while inbox.next().await.is_some() {}
}

/// The simulated store, unless the scenario names a file for its OS processes.
pub fn store(setup: &Setup) -> SharedStore {
    match setup.text("store") {
        Some(file) => {
            let path = setup.shared_path().join(file);
            SharedStore::new(Sqlite::open(path).expect("the file can be opened"))
        }
        None => SharedStore::new(setup.shared::<Simulated>()),
    }
}

async fn send_receipt(
    provider: Arc<MailProvider>,
    _: Receipt,
    attempt: EffectAttempt,
) -> Result<(), OutsideError> {
    let deliver = move |receipts: &mut BTreeMap<String, String>| {
        let key = attempt.idempotency_key().to_owned();
        receipts.insert(key, attempt.key().to_owned());
    };
    provider.call(deliver).await
}
