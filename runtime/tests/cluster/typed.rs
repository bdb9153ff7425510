//! Topics, delayed casts and forwarded calls between nodes; what operators see of reporters and unique processes.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use regatta::attach::ListTree;
use regatta::cluster::{Report, Reporter};
use regatta::prelude::*;
use regatta::server::CALL_TIMEOUT;

use super::world::{concerns, pair, park, run};

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[test]
fn a_subscription_is_a_stream_of_the_events_of_all_nodes_and_skips_those_of_another_type() {
    run(async {
        let (a, b) = pair().await;
        let numbers = Topic::<u32>::new("numbers").expect("a name");
        let mut feed = numbers.subscribe(b.runtime());
        until(|| !a.runtime().group_members("numbers").is_empty()).await;
        let subscriber = a.runtime().group_members("numbers")[0];
        assert_eq!(a.runtime().node_of(subscriber), Some(b.id().name.clone()));
        assert_eq!(Runtime::new().node_of(subscriber), None);

        numbers.publish(a.runtime(), &1).await.expect("it is encoded");
        let texts = Topic::<String>::new("numbers").expect("a name");
        texts.publish(a.runtime(), &"two".to_owned()).await.expect("it is encoded");
        numbers.publish(a.runtime(), &3).await.expect("it is encoded");
        assert_eq!(feed.by_ref().take(2).collect::<Vec<_>>().await, [1, 3]);
        assert_eq!(b.runtime().stats().refused_typed, 1);

        assert_eq!(a.runtime().groups_starting_with("num"), [numbers.name().clone()]);
        assert_eq!(a.runtime().groups_starting_with("m"), []);
        drop(feed);
        until(|| a.runtime().which_groups().is_empty()).await;
    });
}

#[test]
fn a_slow_subscriber_loses_the_oldest_events_and_its_stream_ends_with_the_runtime() {
    run(async {
        let rt = Runtime::new();
        let numbers = Topic::<u64>::new("numbers").expect("a name");
        let mut feed = numbers.subscribe(&rt);
        for number in 1..=5_000 {
            numbers.publish(&rt, &number).await.expect("it is encoded");
        }

        let mut received = 1;
        while feed.recv().await != Some(5_000) {
            received += 1;
        }
        assert!(received < 1_100, "{received}");
        assert_eq!(received + rt.stats().dropped_overflow, 5_000);

        rt.shutdown().await;
        assert_eq!(feed.recv().await, None);
    });
}

/// Replies with the last cast, or passes the call on.
struct Desk(Option<ServerRef<Self>>, u32);

impl Server for Desk {
    type Args = Option<ServerRef<Self>>;
    type Call = ();
    type Reply = u32;
    type Cast = u32;

    async fn init(next: Self::Args, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(next, 0))
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        match &self.0 {
            Some(next) => caller.forward(ctx.runtime(), next, (), CALL_TIMEOUT),
            None => caller.reply(self.1),
        }
        Next::Continue
    }

    async fn cast(&mut self, number: u32, _: &mut Context) -> Next {
        self.1 = number;
        Next::Continue
    }
}

#[test]
fn a_delayed_cast_and_a_forwarded_call_reach_another_node() {
    run(async {
        let (a, b) = pair().await;
        let back = a.runtime().start::<Desk>(None).await.expect("it starts");
        let front = b.runtime().start::<Desk>(Some(back.clone())).await.expect("it starts");

        b.runtime().cast_after(&back, 7, Duration::from_millis(5));
        while a.runtime().call(&front, ()).await.expect("a reply") != 7 {}
    });
}

struct Worried;

impl Reporter for Worried {
    fn report(&self, report: &mut Report) {
        report.concern("shop", "the till is open".to_owned());
    }
}

#[test]
fn a_reporter_is_asked_until_it_is_dropped() {
    run(async {
        let (a, _b) = pair().await;
        let reporter = Arc::new(Worried);
        a.add_reporter(&reporter);
        assert!(concerns(&a).await.contains("the till is open"));
        drop(reporter);
        assert!(!concerns(&a).await.contains("the till is open"));
    });
}

#[test]
fn the_tree_of_a_node_lists_its_unique_processes_while_they_run() {
    run(async {
        let (a, _b) = pair().await;
        let plain = a.run_unique("svc/plain", Quorum::Of(2), |_, _| park()).expect("a name");
        let spec = SupervisorSpec::new(Strategy::OneForOne);
        a.run_unique_server::<Supervisor>("svc/tree", Quorum::Of(2), move |_| spec.clone()).expect("a name");

        let until_listed = async |ids: &[&str]| loop {
            let page = a
                .attach()
                .ask("a", &ListTree { max: 10, ..ListTree::default() })
                .await
                .expect("it answers")
                .reply;
            if page.rows.iter().map(|row| row.id.as_str()).eq(ids.iter().copied()) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        until_listed(&["unique svc/tree", "unique svc/plain"]).await;
        a.runtime().exit(plain.pid(), ExitReason::Shutdown);
        until_listed(&["unique svc/tree"]).await;
    });
}
