//! Calls and retries, compared with a sequential reference while entities stop and commits fail.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::FutureExt;
use futures_util::future::join_all;
use regatta::server::Codec;
use regatta_entities::Cause;
use regatta_entities::store::Store;
use tokio::time::{sleep, timeout};

use crate::kind::{Kind, Request};
use crate::simulated::rig::purse::{Do, KIND, Purse, events};
use crate::simulated::rig::{Rig, fails_with, failure, ms};

/// One key, and what it must hold.
struct Reference {
    purses: Kind<Purse>,
    key: String,
    count: u64,
    /// The requests that were no reads, each with its reply.
    written: Vec<(Request<Purse, Do>, u64)>,
    /// The counts that it has published.
    told: Vec<u64>,
}

pub(super) async fn sequence(mut rig: Rig) {
    let bytes_max = rig.pick(&[100, 5_000, 70_000]);
    let idle = ms(rig.pick(&[4, 100, 60_000]));
    let entities_max = rig.pick(&[1, 100]);
    let has_faults = rig.random.happens(0.3);
    let mut feed = events().subscribe(rig.nodes[0].runtime());
    let purses = rig
        .host(move |it| {
            it.state_bytes_max(bytes_max)
                .idle_timeout(idle)
                .entities_max(entities_max)
                .handler_timeout(ms(50))
        })
        .await;

    let mut keys = ["a".to_owned(), "\0/🛒".to_owned(), "k".repeat(512)].map(|key| Reference {
        purses: purses.clone(),
        key,
        count: 0,
        written: Vec::new(),
        told: Vec::new(),
    });
    for _ in 0..40 {
        let key = &mut keys[rig.pick(&[0, 0, 0, 1, 2])];
        match rig.random.below(10) {
            0 => same!(purses.call(&key.key, Do::Read).await, Ok(key.count), "a read sees the last write"),
            1 => key.write(rig.pick(&[Do::Add, Do::Tell, Do::Linger(ms(45))])).await,
            2 => key.fill(bytes_max).await,
            3 => fails_with(&purses.call(&key.key, Do::Linger(ms(55))).await, "`handler_timeout` of 50ms"),
            4 => key.burst(1 + rig.random.below(20)).await,
            5 | 6 if !has_faults => key.resend(rig.pick(&[1, 2, REMEMBERED, REMEMBERED + 1])).await,
            5 => {
                rig.faults.loses_reply.store(true, Relaxed);
                key.write(Do::Add).await;
            }
            6 => drop(rig.store.claim(KIND, rig.random.below(rig.shards.into()) as u32).await),
            7 => key.drop_and_resend().await,
            8 => sleep(rig.random.up_to(ms(200))).await,
            _ => {
                let bytes = rig.pick(&[0, 513]);
                let result = purses.call(&"k".repeat(bytes), Do::Add).await;
                same!(failure(result), Some((Cause::BadKey(bytes), false)), "a key has 1 to 512 bytes");
            }
        }
    }

    let mut published = Vec::new();
    while let Ok(Some(event)) = timeout(ms(100), feed.recv()).await {
        published.push(event);
    }
    for Reference { key, told, .. } in keys {
        let counts: Vec<_> =
            published.iter().filter(|event| event.key == key).map(|event| event.count).collect();
        let mut rest = told.iter();
        let is_in_order = counts.iter().all(|count| rest.any(|told| told == count));
        // A commit with an unknown outcome loses its events.
        let is_whole = has_faults || counts == told;
        regatta::always!(is_in_order && is_whole, "events follow their commits", "{counts:?} of {told:?}");
    }
    same!(rig.gauge("queued_bytes").await, 0, "calls that have ended hold no bytes");
}

impl Reference {
    async fn write(&mut self, call: Do) {
        let mut request = self.request(call.clone());
        if !matches!(call, Do::Tell) {
            self.count += 1;
        }
        same!(request.send().await, Ok(self.count), "a call takes effect once");
        self.note(request);
    }

    async fn drop_and_resend(&mut self) {
        let mut request = self.request(Do::Add);
        same!(request.send().now_or_never(), None, "a reply waits for its commit");
        self.count += 1;
        same!(request.send().await, Ok(self.count), "a call takes effect once");
        self.note(request);
    }

    /// Tries a state of one byte above the limit, and one at it.
    async fn fill(&mut self, bytes_max: usize) {
        let full = Purse { count: self.count + 1, ballast: "x".repeat(bytes_max) };
        let excess = Codec::Cbor.encode(&full).expect("it has an encoding").len() - bytes_max;

        let above = Do::Keep(full.ballast[excess - 1..].to_owned());
        fails_with(&self.purses.call(&self.key, above).await, "`state_bytes_max`");
        self.write(Do::Keep(full.ballast[excess..].to_owned())).await;
        self.write(Do::Keep(String::new())).await;
    }

    async fn burst(&mut self, calls: u64) {
        let mut requests: Vec<_> = (0..calls).map(|_| self.request(Do::Add)).collect();
        let replies = join_all(requests.iter_mut().map(Request::send)).await;
        let mut handled: Vec<_> = replies.into_iter().zip(requests).collect();
        handled.sort_by_key(|(reply, _)| reply.clone().ok());

        for (reply, request) in handled {
            self.count += 1;
            same!(reply, Ok(self.count), "concurrent calls take effect one after another");
            self.note(request);
        }
    }

    /// Sends an earlier request again. The last one has the age 1.
    async fn resend(&mut self, age: usize) {
        let Some((request, reply)) = self.written.iter_mut().nth_back(age - 1) else { return };
        let result = request.send().await;
        if age <= REMEMBERED {
            same!(result, Ok(*reply), "a retry gets the first reply");
        } else {
            same!(failure(result), Some((Cause::Forgotten, true)), "an old retry is refused");
        }
    }

    fn request(&self, call: Do) -> Request<Purse, Do> {
        self.purses.request(&self.key, call)
    }

    fn note(&mut self, request: Request<Purse, Do>) {
        self.written.push((request, self.count));
        self.told.push(self.count);
    }
}

const REMEMBERED: usize = 32;
