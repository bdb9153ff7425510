//! The trials of the runtime's API. Each has two connected nodes, and checks that all of its work has arrived.

use std::time::Duration;

use regatta::server::ServerOptions;
use regatta::topic::Topic;
use regatta::{ClusterNode, Context, ExitReason, Identity, Next, ReplyTo, Runtime, Server};
use regatta_entities::typed::{self, Durable, Handle, Never, Service, Stop, handlers};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::{Outcome, Row, Trial};

pub(crate) const ROWS: &[Row] = &[
    row("API: typed calls, from 64 callers", 32_000, |count| {
        on_two_nodes(async |near, far| calls(near, far, 64, count / 64).await)
    }),
    row("API: callers, with 20 typed calls each", 1_000, |count| {
        on_two_nodes(async |near, far| calls(near, far, count, 20).await)
    }),
    row("API: subscribers to 200 events", 100, |count| {
        on_two_nodes(async |near, far| topics(near, far, 1, count).await)
    }),
    row("API: topics with 200 events", 100, |count| {
        on_two_nodes(async |near, far| topics(near, far, count, 1).await)
    }),
    row("API: members of one group", 5_000, |count| {
        on_two_nodes(async |near, far| groups(near, far, 1, count).await)
    }),
    row("API: groups of two", 5_000, |count| {
        on_two_nodes(async |near, far| groups(near, far, count, 2).await)
    }),
    row("API: global names", 10_000, |count| on_two_nodes(async |near, far| names(near, far, count).await)),
    row("API: timers, of which half are cancelled", 100_000, |count| {
        on_two_nodes(async |near, _| timers(near, count).await)
    }),
    row("API: entities, with two calls each", 5_000, |count| {
        on_two_nodes(async |near, far| entities(near, far, count).await)
    }),
];

const EVENTS: u64 = 200;
/// Only keeps a trial that has lost something from hanging.
const DEADLINE: Duration = Duration::from_secs(300);

const fn row(name: &'static str, usual: u64, run: fn(u64) -> Outcome<()>) -> Row {
    Row { name, usual, trial: Trial::Api(run), mib_max: None }
}

fn on_two_nodes(trial: impl AsyncFnOnce(&ClusterNode, &ClusterNode) -> Outcome<()>) -> Outcome<()> {
    let tokio = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    tokio.block_on(async {
        let identity = Identity::generate()?;
        let bind = |name| {
            let node = ClusterNode::builder(name, Runtime::new(), &identity).expect_nodes(2);
            node.bind(([127, 0, 0, 1], 0).into())
        };
        let (near, far) = (bind("near")?, bind("far")?);
        near.connect(far.local_addr()?).await?;
        timeout(DEADLINE, trial(&near, &far)).await?
    })
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(Duration::from_millis(20)).await;
    }
}

struct Echo;

impl Server for Echo {
    type Args = ();
    type Call = u64;
    type Reply = u64;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, number: u64, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(number);
        Next::Continue
    }
}

async fn calls(near: &ClusterNode, far: &ClusterNode, callers: u64, each: u64) -> Outcome<()> {
    let echo = far.runtime().start_with::<Echo>(ServerOptions::default(), ()).await?;
    let callers = (0..callers).map(|_| {
        let echo = echo.clone();
        near.runtime().spawn(move |ctx| async move {
            for number in 0..each {
                assert_eq!(ctx.call(&echo, number).await.expect("a reply"), number);
            }
        })
    });
    all_end_normally(callers.collect()).await
}

async fn all_end_normally(processes: Vec<regatta::ProcessHandle>) -> Outcome<()> {
    for process in processes {
        let reason = process.join().await;
        if reason != ExitReason::Normal {
            return Err(format!("a process has ended with {reason}").into());
        }
    }
    Ok(())
}

async fn topics(near: &ClusterNode, far: &ClusterNode, count: u64, subscribers: u64) -> Outcome<()> {
    let topics = (0..count)
        .map(|number| Topic::<u64>::new(format!("room/{number}")))
        .collect::<Result<Vec<_>, _>>()?;
    let mut readers = JoinSet::new();
    for topic in &topics {
        for mut events in (0..subscribers).map(|_| topic.subscribe(far.runtime())) {
            readers.spawn(async move {
                for number in 0..EVENTS {
                    assert_eq!(events.recv().await, Some(number));
                }
            });
        }
    }
    until(|| topics.iter().all(|it| near.runtime().group_members(it.name()).len() as u64 == subscribers))
        .await;

    for number in 0..EVENTS {
        for topic in &topics {
            topic.publish(near.runtime(), &number).await?;
        }
    }
    readers.join_all().await;
    Ok(())
}

/// The members join, get one message, and end.
async fn groups(near: &ClusterNode, far: &ClusterNode, count: u64, members: u64) -> Outcome<()> {
    let groups = Vec::from_iter((0..count).map(|number| format!("team/{number}")));
    let have = |members| {
        groups.iter().rev().all(|group| near.runtime().group_members(group).len() as u64 == members)
    };
    for group in &groups {
        for _ in 0..members {
            let member = far.runtime().spawn(|mut ctx| async move { drop(ctx.recv().await) });
            far.runtime().join_group(group, member.pid())?;
        }
    }
    until(|| have(members)).await;

    for group in &groups {
        near.runtime().send_group(group, "bye").await;
    }
    until(|| have(0)).await;
    Ok(())
}

/// Each process gets a name, is found by it from the other node, and ends.
async fn names(near: &ClusterNode, far: &ClusterNode, count: u64) -> Outcome<()> {
    let names = Vec::from_iter((0..count).map(|number| format!("user/{number}")));
    for name in &names {
        let owner = far.runtime().spawn(|mut ctx| async move { drop(ctx.recv().await) });
        far.try_register_global(name, owner.pid())?;
    }
    until(|| near.global_names_count() == names.len()).await;

    for name in &names {
        near.runtime().send(near.whereis_global_pid(name).ok_or("a name is missing")?, "bye").await?;
    }
    until(|| near.global_names_count() == 0).await;
    Ok(())
}

async fn timers(node: &ClusterNode, count: u64) -> Outcome<()> {
    let processes = (0..100).map(|_| {
        node.runtime().spawn(move |mut ctx| async move {
            let (runtime, own) = (ctx.runtime().clone(), ctx.pid());
            for number in 0..count / 200 {
                runtime.send_after(own, "due", Duration::from_millis(number * 7_919 % 1_000));
                let spare = runtime.send_after(own, "spare", DEADLINE);
                assert!(runtime.cancel_timer(spare).is_some());
            }
            for _ in 0..count / 200 {
                ctx.recv().await;
            }
        })
    });
    all_end_normally(processes.collect()).await
}

#[derive(Default, Serialize, Deserialize)]
struct Counter(u64);

impl Durable for Counter {
    const KIND: &str = "counter";
    type Event = Never;
}

handlers! {
    Counter {
        calls { Count = "count" }
    }
}

#[derive(Serialize, Deserialize)]
struct Count;

impl Handle<Count> for Counter {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, _: Count, _: &mut typed::Context<'_, Self>) -> Result<u64, Stop<Never>> {
        self.0 += 1;
        Ok(self.0)
    }
}

/// Without a store, whose speed has benchmarks of its own.
async fn entities(near: &ClusterNode, far: &ClusterNode, count: u64) -> Outcome<()> {
    let host = |node| Service::new().entity::<Counter>().host_in_memory(node);
    let (client, _other) = tokio::try_join!(host(near), host(far))?;

    let callers = (0..50).map(|caller| {
        let client = client.clone();
        async move {
            for expected in [1, 2] {
                for key in (caller..count).step_by(50) {
                    assert_eq!(
                        client.call(Counter::at(&key.to_string()), Count).await.expect("a reply"),
                        expected
                    );
                }
            }
        }
    });
    JoinSet::from_iter(callers).join_all().await;
    Ok(())
}
