//! The instructions of a durable call: to a typed entity, and to the same entity on the level below.
//!
//! The store is simulated and the caller is on the host, so that little else is counted.

use std::process::Command;

use regatta::{ClusterNode, Identity, Runtime};
use regatta_entities::store::Simulated;
use regatta_entities::typed::{self, Context, Handle, Never, Service, Stop, handlers};
use regatta_entities::{Entity, EntityContext};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Add {
    amount: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct Typed(u64);

impl typed::Durable for Typed {
    const KIND: &str = "typed";
    type Event = Never;
}

handlers! { Typed { calls { Add = "add" } } }

impl Handle<Add> for Typed {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, add: Add, _: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        self.0 += add.amount;
        Ok(self.0)
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Plain(u64);

/// An entity with several requests has such an enum.
#[derive(Serialize, Deserialize)]
enum Call {
    Add(Add),
}

impl Entity for Plain {
    const KIND: &str = "plain";
    type Call = Call;
    type Reply = u64;

    async fn call(&mut self, Call::Add(add): Call, _: &mut EntityContext<'_>) -> u64 {
        self.0 += add.amount;
        self.0
    }
}

pub(crate) fn compare() {
    // The difference of two runs leaves the start of the program out.
    let each = |form| (instructions(form, 2 * CALLS) - instructions(form, CALLS)) / f64::from(CALLS);
    let plain = each("plain");
    let typed = each("typed");
    println!(
        "instructions of a call: {plain:.0} on the level below, {typed:.0} typed; ratio {:.3}",
        typed / plain
    );
}

fn instructions(form: &str, calls: u32) -> f64 {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--callgrind-out-file=/dev/null"]);
    valgrind.arg(std::env::current_exe().expect("this is a program")).args([
        "calls",
        form,
        &calls.to_string(),
    ]);

    let report = String::from_utf8(valgrind.output().expect("valgrind is installed").stderr).expect("a text");
    let count = report.split_once("Collected : ").and_then(|(_, rest)| rest.lines().next()?.parse().ok());
    count.unwrap_or_else(|| panic!("{report}"))
}

pub(crate) async fn call(form: &str, calls: u32) {
    // In virtual time, a slow run has no more heartbeats and polls than a fast one.
    tokio::time::pause();
    let builder = ClusterNode::builder("a", Runtime::new(), &Identity::generate().expect("an identity"));
    let node = builder.expect_nodes(1).bind(([127, 0, 0, 1], 0).into()).expect("it starts");
    let service = Service::new().entity::<Typed>().entity::<Plain>().settings(|all| all.shards(1));
    let client = service.host(&node, Simulated::default()).await.expect("the node hosts");

    let plain = client.kind::<Plain>();
    for _ in 0..calls {
        let add = Add { amount: 1 };
        if form == "typed" {
            client.call(<Typed as typed::Durable>::at("k"), add).await.expect("a reply");
        } else {
            plain.call("k", Call::Add(add)).await.expect("a reply");
        }
    }
}

const CALLS: u32 = 2_000;
