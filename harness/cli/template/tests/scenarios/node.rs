//! The service as `main` hosts it, with a store and a mail provider that a scenario controls.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use regatta_entities::store::{SharedStore, Simulated, Sqlite};
use regatta_entities::typed::Service;
use regatta_entities::{EffectAttempt, HostError};
use regatta_harness::behaviour::{Inbox, Outside, OutsideError, Random, Setup};
use regatta_harness::http::Request;

use shop::order::Receipt;
use shop::{serve, service};

pub const PORT: u16 = 3000;

/// A provider that can fail and lose answers. It has the order of each idempotency key.
pub type MailProvider = Outside<BTreeMap<String, String>>;

/// The entities alone. Scenarios wait for the state `ready`.
pub async fn host(_: Inbox, setup: Setup) {
    let Some(node) = setup.cluster_node() else {
        return;
    };
    // With a slower database, more requests are under way at once, and more races between them show.
    let delay = Duration::from_millis(setup.number("store_delay_ms", 0));
    setup.shared::<Simulated>().set_delay(delay);

    match tested_service(&setup).host(&node, store(&setup)).await {
        Ok(_) => setup.report_state("ready", true),
        // A scenario may stop a node at any time.
        Err(HostError::Leaving) => {}
        Err(error) => panic!("the node cannot host: {error}"),
    }
}

/// What `main` runs. The node is `ready` once its port answers, as for the probe of Kubernetes.
pub async fn web(setup: Setup) -> anyhow::Result<()> {
    let node = setup.cluster_node().context("the node has ended")?;
    let address = front(&setup);

    let probed = setup.clone();
    tokio::spawn(async move {
        while Request::new("GET", "/").send(address).await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        probed.report_state("ready", true);
    });

    let service = tested_service(&setup);
    let address = address.to_string();
    let served = serve(&node, service, store(&setup), &address, |routes| routes);
    // The steps `stop` and `upgrade` do here what SIGTERM does in `main`.
    let left = async {
        setup.stopping().await;
        Ok(node.leave(Duration::from_secs(25)).await)
    };
    tokio::try_join!(served, left)?;
    Ok(())
}

pub fn front(setup: &Setup) -> SocketAddr {
    setup.host().port(PORT)
}

/// The addresses of all fronts, in an order that `random` chooses.
pub fn fronts(setup: &Setup, random: &mut Random) -> Vec<SocketAddr> {
    let mut hosts = setup.hosts(&setup.host().group);
    random.shuffle(&mut hosts);
    hosts.iter().map(|host| host.port(PORT)).collect()
}

fn tested_service(setup: &Setup) -> Service {
    let provider = setup.shared::<MailProvider>();
    service()
        .effect(move |receipt, attempt| send_receipt(provider.clone(), receipt, attempt))
        // Few shards keep a run short, and entities that stop soon are often loaded from the store.
        .settings(|all| all.shards(3).idle_timeout(Duration::from_millis(500)))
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
