//! The examples of `docs/PATTERNS.md`, and what must hold of them. `simulated` runs them under faults, and `entities` on PostgreSQL.

pub(crate) mod account;
pub(crate) mod email;
pub(crate) mod ledger;
pub(crate) mod transfer;

use std::collections::BTreeMap;
use std::fmt::Debug;

use regatta_entities::Tables;
use regatta_entities::store::SharedStore;
use regatta_entities::typed::{Client, Durable, Service};

use account::{Account, Balance, Open};
use email::{Email, User};
use ledger::{Ledger, totals};
use transfer::{Status, Transfer};

/// The accounts that are open.
pub(crate) const ACCOUNTS: [&str; 3] = ["ann", "bob", "cat"];
pub(crate) const OVERDRAFT: u32 = 100;

pub(crate) fn service() -> Service {
    Service::new()
        .entity::<Account>()
        .projection::<Ledger>()
        .entity::<User>()
        .entity::<Email>()
        .settings(|all| all.shards(2))
}

pub(crate) fn ledger(client: &Client, store: SharedStore) -> Tables<Ledger> {
    client.kind::<Transfer>().tables(store)
}

pub(crate) async fn open_accounts(client: &Client) -> Result<(), String> {
    for key in ACCOUNTS {
        client.call(Account::at(key), Open { overdraft: OVERDRAFT }).await.map_err(text)?;
    }
    Ok(())
}

/// Once all work is done, each account has what its transfers and the ledger say. Returns the status of each transfer.
pub(crate) async fn audit_money(
    client: &Client,
    ledger: &Tables<Ledger>,
) -> Result<BTreeMap<String, Status>, String> {
    let transfers = states::<Transfer>(client).await?;
    let mut moved = BTreeMap::<&str, i64>::new();
    for (id, Transfer { terms, status }) in &transfers {
        match status {
            Status::Done => {
                *moved.entry(&terms.from).or_default() -= i64::from(terms.cents);
                *moved.entry(&terms.to).or_default() += i64::from(terms.cents);
            }
            Status::Refused(_) => {}
            _ => return Err(format!("the transfer {id} is {status:?}")),
        }
    }

    let totals = totals(ledger).await.map_err(text)?;
    for key in ACCOUNTS {
        let balance = client.call(Account::at(key), Balance).await.map_err(text)?;
        let moved = moved.get(key).copied().unwrap_or_default();
        let listed = totals.iter().find(|total| total.account.as_deref() == Some(key));
        if balance != moved || balance != listed.map_or(0, |total| total.cents) || balance < -i64::from(OVERDRAFT) {
            return Err(format!("{key} has {balance}, its transfers sum to {moved}, and the ledger has {listed:?}"));
        }
    }
    Ok(transfers.into_iter().map(|(id, transfer)| (id, transfer.status)).collect())
}

/// Once all work is done, the users have exactly the addresses that name them as their owners.
pub(crate) async fn audit_addresses(client: &Client) -> Result<(), String> {
    let users = states::<User>(client).await?;
    if users.values().any(|user| user.wanted.is_some()) {
        return Err("a claim has no answer".to_owned());
    }

    let mut used: Vec<_> = users.into_iter().filter_map(|(name, user)| Some((user.email?, name))).collect();
    used.sort();
    let emails = states::<Email>(client).await?.into_iter();
    let owned: Vec<_> = emails.filter_map(|(address, email)| Some((address, email.owner?))).collect();
    if used == owned && !used.is_empty() { Ok(()) } else { Err(format!("{used:?} are used, and {owned:?} owned")) }
}

async fn states<E: Durable>(client: &Client) -> Result<BTreeMap<String, E>, String> {
    let mut states = BTreeMap::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = client.kind::<E>().scan(&after, 1_000).await.map_err(text)?;
        for (key, state) in page.entities {
            states.insert(key, state.map_err(text)?);
        }
        next = page.next;
    }
    Ok(states)
}

fn text(error: impl Debug) -> String {
    format!("{error:?}")
}
