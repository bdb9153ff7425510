//! The examples of `docs/PATTERNS.md` under faults.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::always;
use regatta_entities::HostError;
use regatta_entities::store::SharedStore;
use regatta_entities::typed::Client;
use regatta_harness::behaviour::{self, Behaviours, Failure, Inbox, Random, Setup};
use tokio::time::sleep;

use super::rig::pick;
use super::way::Way;
use crate::patterns::email::set_email;
use crate::patterns::ledger::totals;
use crate::patterns::transfer::{Status, Terms, transfer};
use crate::patterns::{ACCOUNTS, OVERDRAFT, audit_addresses, audit_money, ledger, open_accounts, service};

/// The result that a client has got for each transfer.
type Told = Mutex<BTreeMap<String, Status>>;

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("patterns", host);
    behaviours.add_workload("transferrer", make_transfer);
    behaviours.add_workload("mover", change_address);
    behaviours.add_audit("money", async |setup| audit(&setup).await);
    behaviours.add_audit("addresses", async |setup| audit_addresses(&client(&setup)?).await);
}

/// Hosts, and then reads the totals again and again.
async fn host(_: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    let store = SharedStore::new(Way::of(&setup));
    let client =
        match service().settings(|all| all.start_timeout(Duration::MAX)).host(&node, store.clone()).await {
            Ok(client) => client,
            Err(HostError::Leaving) => return,
            Err(error) => panic!("{error}"),
        };
    while open_accounts(&client).await.is_err() {
        sleep(PAUSE).await;
    }
    setup.report_state("ready", true);

    let ledger = ledger(&client, store);
    loop {
        if let Ok(totals) = totals(&ledger).await {
            let sum: i64 = totals.iter().map(|total| total.cents).sum();
            always!(sum == 0, "the totals always balance", "{totals:?}");
            if totals.iter().any(|total| total.account.is_none()) {
                setup.report_state("saw-transit", true);
            }
        }
        sleep(PAUSE).await;
    }
}

async fn make_transfer(process: behaviour::Client, mut random: Random) -> Result<(), Failure> {
    let terms = Terms {
        from: pick(&mut random, &ACCOUNTS).to_owned(),
        to: if random.happens(0.2) { "nobody" } else { pick(&mut random, &ACCOUNTS) }.to_owned(),
        cents: random.below(OVERDRAFT.into()) as u32,
    };

    let id = process.id.to_string();
    let result = transfer(&Client::new(process.context.runtime()), &id, terms).await;
    let status = result.map_err(|problem| Failure::Unknown(format!("{problem:?}")))?;
    process.setup.shared::<Told>().lock().insert(id, status);
    Ok(())
}

/// There are so few addresses that users often want the same.
async fn change_address(process: behaviour::Client, mut random: Random) -> Result<(), Failure> {
    let user = format!("user {}", random.below(5));
    let address = format!("{}@example.com", random.below(6));
    let result = set_email(&Client::new(process.context.runtime()), &user, &address).await;
    result.map(drop).map_err(|problem| Failure::Unknown(format!("{problem:?}")))
}

async fn audit(setup: &Setup) -> Result<(), String> {
    let client = client(setup)?;
    let statuses = audit_money(&client, &ledger(&client, SharedStore::new(Way::of(setup)))).await?;

    let told = setup.shared::<Told>().lock().clone();
    match told.iter().find(|(id, status)| statuses.get(*id) != Some(*status)) {
        Some((id, status)) => Err(format!("the transfer {id} was {status:?}, and is {:?}", statuses.get(id))),
        None if told.values().any(|status| *status == Status::Done) => Ok(()),
        None => Err("no client has made a transfer".to_owned()),
    }
}

fn client(setup: &Setup) -> Result<Client, String> {
    Ok(Client::new(setup.cluster_node().ok_or("the node has ended")?.runtime()))
}

const PAUSE: Duration = Duration::from_millis(100);
