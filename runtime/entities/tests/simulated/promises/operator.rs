//! What an operator sees of entities, and does to them.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use regatta::always;
use regatta::attach::{EntityAction, EntityView, OperateEntity};
use regatta::server::Codec;
use serde_json::json;
use tokio::time::sleep;

use crate::simulated::rig::purse::{Do, KIND, Purse};
use crate::simulated::rig::{Rig, inspect, ms};

pub(super) async fn inspection(mut rig: Rig) {
    rig.has_store = rig.random.happens(0.6);
    let purses = rig.host::<Purse>(|it| it).await;
    let mut purse = Purse::default();
    let mut digest = None;

    for round in 0..6 {
        purse.count += 1;
        purse.ballast = "x".repeat(round + rig.pick(&[0, 40_000]));
        same!(
            purses.call("k", Do::Keep(purse.ballast.clone())).await,
            Ok(purse.count),
            "an action has only its effect"
        );
        let next = Some(compare_state(&rig, &purse).await);
        always!(next != digest, "another state has another digest");
        digest = next;

        let mut request = OperateEntity::default();
        request.kind = KIND.to_owned();
        request.key = "k".to_owned();
        request.cbor = Codec::Cbor.encode(&json!({ "do": "Add" })).expect("it has an encoding");
        request.dry_run = rig.random.happens(0.3);
        request.set_action(rig.pick(&[EntityAction::Call, EntityAction::Stop, EntityAction::Delete]));
        let report = rig.ask(0, &request).await;
        sleep(ms(10)).await;

        match request.action() {
            _ if request.dry_run => {}
            EntityAction::Call => {
                purse.count += 1;
                let reply = json!({ "do": { "Ok": purse.count } });
                same!(Codec::Cbor.decode(&report.reply), Ok(reply), "an operator gets the reply");
            }
            EntityAction::Stop if rig.has_store => {
                same!(rig.show("k").await.process, None, "`stop` ends the process");
            }
            _ => purse = Purse::default(),
        }
    }
}

/// Reads the state in parts, and returns its digest.
async fn compare_state(rig: &Rig, purse: &Purse) -> u64 {
    // A call leaves the queue only after its reply.
    sleep(ms(1)).await;
    let plain = rig.show("k").await;
    let is_plain =
        plain.state.is_empty() && plain.process.is_some() && plain.trouble.is_none() && plain.queue == 0;
    always!(is_plain, "an observer sees the process, and no state", "{plain:?}");

    let encoded = Codec::Cbor.encode(purse).expect("it has an encoding");
    let attach = rig.nodes[0].attach().with_payloads();
    let mut request = inspect(EntityView::Entity, "k");
    let mut digest = None;
    for part in encoded.chunks(16 << 10) {
        let report = attach.ask(rig.nodes[0].name(), &request).await.expect("it answers").reply;
        always!(report.state == part, "an operator sees the state");
        same!(
            (report.version, report.state_bytes),
            (Some(2), encoded.len() as u64),
            "an operator sees the record"
        );
        same!(report.state_digest, *digest.get_or_insert(report.state_digest), "parts have one digest");
        request.offset += part.len() as u64;
    }
    digest.expect("there is a part")
}

pub(super) async fn lists(mut rig: Rig) {
    let purses = rig.host::<Purse>(|it| it).await;
    let padding = "k".repeat(rig.pick(&[0, 500]));
    let keys: BTreeSet<_> = (0..60).map(|_| format!("{}{padding}", rig.random.below(300))).collect();
    join_all(keys.iter().map(|key| purses.call(key, Do::Add))).await;
    same!(purses.call("1 is only read", Do::Read).await, Ok(0), "an entity starts as the default");

    for prefix in ["", "1", "29", "x"] {
        let mut request = inspect(EntityView::Keys, prefix);
        request.max = rig.pick(&[2, 7, 1_000]);
        let mut listed = Vec::new();
        while listed.len() <= keys.len() {
            let page = rig.ask(0, &request).await;
            let bytes = page.keys.concat().len();
            let is_full = page.keys.len() == request.max as usize || bytes >= 16 << 10;
            let fits = page.keys.len() <= request.max as usize && bytes < 17 << 10;
            always!(fits && (is_full || !page.more), "only the last page is not full", "{page:?}");

            listed.extend(page.keys.iter().cloned());
            let Some(last) = page.keys.last().filter(|_| page.more) else { break };
            request.after.clone_from(last);
        }
        let stored: Vec<_> = keys.iter().filter(|key| key.starts_with(prefix)).cloned().collect();
        same!(listed, stored, "pages list the stored keys with a prefix");
    }
}

/// In each window, a higher key has more calls and a lower one has the slower handler.
pub(super) async fn usage(mut rig: Rig) {
    let purses = &rig.host::<Purse>(|it| it).await;
    let count = rig.pick(&[3, 11, 23]);
    let longest_ms = |key: u64| 10 * (count - key);
    let mut was_busy = false;

    for window in 0..4 {
        let next_window = sleep(ms(5_000));
        let is_busy = rig.random.happens(0.6);
        if is_busy {
            join_all((0..count).map(|key| async move {
                let name = key.to_string();
                same!(
                    purses.call(&name, Do::Linger(ms(longest_ms(key)))).await.err(),
                    None,
                    "a call succeeds"
                );
                join_all((0..key).map(|_| purses.call(&name, Do::Read))).await;
            }))
            .await;
        }

        let windows = [was_busy, is_busy].into_iter().filter(|is_busy| *is_busy).count() as u64;
        let listed = (0..count).filter(|key| windows > 0 && (*key < 10 || key + 10 >= count));
        let rows = rig.ask(0, &inspect(EntityView::Busiest, "")).await.busiest;
        let keys: BTreeSet<_> = rows.iter().map(|row| row.key.clone()).collect();
        same!(
            keys,
            listed.map(|key| key.to_string()).collect::<BTreeSet<_>>(),
            "the hot and the slow keys are listed"
        );

        for row in rows {
            let key: u64 = row.key.parse().expect("keys are numbers");
            let is_exact = row.calls == windows * (key + 1)
                && row.longest_ns / 10_000_000 == longest_ms(key) / 10
                && row.window_ns / 5_000_000_000 == window.min(1);
            always!(
                is_exact,
                "a listed key has its calls and its longest handler",
                "{row:?} of {count} keys"
            );
        }
        was_busy = is_busy;
        next_window.await;
    }
}
