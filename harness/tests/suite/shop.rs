//! A shop that charges through a service outside, and the checks across its orders.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use regatta_harness::behaviour::{Behaviours, Client, Failure, Outside, OutsideError};
use regatta_harness::linear;

use crate::Project;

/// How often each order was charged.
#[derive(Default)]
struct Bank(BTreeMap<u64, u64>);

/// The orders that the shop regards as paid.
#[derive(Default)]
struct Paid(Mutex<BTreeSet<u64>>);

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add_client("buyer", linear::from_fn((), |(), (): &()| ()), |_| (), buy);
    behaviours.add_audit("books-agree", async |setup| {
        let paid = setup.shared::<Paid>().0.lock().iter().map(|order| (*order, 1)).collect();
        let bank = setup.shared::<Outside<Bank>>();
        let charged = bank.state().0.clone();
        if charged == paid {
            Ok(())
        } else {
            Err(format!("{} charges for {} orders", charged.values().sum::<u64>(), paid.len()))
        }
    });
    behaviours.add_audit("passes-once", async |setup| {
        if setup.shared::<AtomicBool>().swap(true, Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        Ok(())
    });
    behaviours.add_audit("calls-often", async |setup| {
        for _ in 0..50 {
            setup.shared::<Outside<Bank>>().call(|_| ()).await.map_err(|error| error.to_string())?;
        }
        Ok(())
    });
    behaviours.add_audit("broken", async |_| panic!("the books are lost"));
}

/// Answers at once, and charges afterwards. The argument `mistake` takes a precaution out.
async fn buy(client: Client, (): ()) -> Result<(), Failure> {
    let Client { context, setup, id, .. } = client;
    setup.begun(format!("order {id}"));
    context.runtime().spawn(move |_| async move {
        let is_keyed = setup.text("mistake") != Some("no-key");
        let charge = move |bank: &mut Bank| {
            let charges = bank.0.entry(id).or_default();
            *charges = if is_keyed { 1 } else { *charges + 1 };
        };

        while let Err(error) = setup.shared::<Outside<Bank>>().call(charge).await {
            if error == OutsideError::Refused && setup.text("mistake") == Some("gives-up") {
                return;
            }
        }
        setup.shared::<Paid>().0.lock().insert(id);
        setup.finished(format!("order {id}"));
    });
    Ok(())
}

fn shop(mistake: &str, audit: &str) -> Project {
    let project = Project::with(&[("a/shop", "")]);
    let text = format!(
        "about = 'x'\nworlds = ['sim', 'process']\nfault_points = 0.2\nnode = [{{ name = 'n' }}]\n\
         process = [{{ on = 'n', behaviour = 'buyer', args = {{ mistake = '{mistake}' }} }}]\nstep = [{{ sleep = '1s' }}]\n\
         expect = [{{ id = 'books', history = '{audit}' }}, {{ id = 'done', history = 'finished' }}]"
    );
    fs::write(project.0.path().join("scenarios/a/shop.toml"), text).expect("the file is written");
    project
}

pub(crate) fn audits_wait_for_rest_and_find_what_the_faults_of_an_outside_service_do() {
    let careful = shop("none", "books-agree");
    careful.suite("regatta run --world sim --seeds 0..20 --twice", 0);
    careful.suite("regatta run --world process --time-factor 4", 0);
    shop("none", "calls-often").suite("regatta run --world sim --seeds 0..6", 0);

    for (mistake, audit, wanted) in [
        ("no-key", "books-agree", "the history violates `books-agree`"),
        ("gives-up", "books-agree", "and was never finished"),
        ("none", "passes-once", "the audit has not returned in time"),
        ("none", "broken", "the audit has ended without a result: panic: the books are lost"),
    ] {
        let text = shop(mistake, audit).suite("regatta run --world sim --seeds 0..6", 1);
        assert!(text.contains(wanted), "{text}");
    }
}
