//! A service without entities: a global store and a global leader in one tree, and rooms that start on demand.
//!
//! Its scenarios are in this suite because it has a roster.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::join_all;
use regatta::always;
use regatta::cluster::SpawnError;
use regatta::prelude::*;
use regatta_harness::behaviour::{Behaviours, Inbox, Setup};
use tokio::time::sleep;

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("application", application);
    behaviours.add("adders", |_, setup| adders(setup));
    behaviours.add("visitors", |_, setup| visitors(setup));
}

const ROOM: Factory<Part, ()> = Factory::new("room");

/// What outlives the nodes.
#[derive(Default)]
struct Books {
    added: AtomicU64,
    saved: AtomicU64,
    rooms: AtomicU64,
}

/// Runs the tree, and stops it when it is told to. Its node has the state `leader` while that server runs there, and
/// `leader-finished` once that has finished `terminate`. With `saves = 1`, each hand-over must save all additions.
async fn application(mut inbox: Inbox, setup: Setup) {
    let child = |role: Role| {
        let setup = setup.clone();
        ChildSpec::global_server::<Part>(role.name(), ServerOptions::default(), move || (role, setup.clone()))
    };
    let spec = SupervisorSpec::new(Strategy::RestForOne).child(child(Role::Store)).child(child(Role::Leader));
    let runtime = inbox.context.runtime().clone();
    let tree = runtime.start::<Supervisor>(spec).await.expect("it starts");

    if inbox.next().await.is_some() {
        runtime.stop(&tree, ExitReason::Shutdown).await.expect("it runs");
    }
}

/// So many `callers` of the leader. Their node has the state `served` while their calls succeed.
async fn adders(setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    let add = async || {
        while node.time_to_leave().is_none() {
            let result = node.runtime().call(&Role::Leader.server(), 1).await;
            setup.report_state("served", result.is_ok());
            if setup.number("saves", 0) == 1 {
                always!(
                    !result.is_err_and(|error| error.may_have_happened()),
                    "a call in a hand-over is safe to retry"
                );
            }
            sleep(Duration::from_millis(200)).await;
        }
    };
    join_all((0..setup.number("callers", 1)).map(|_| add())).await;
}

/// So many `callers` enter each of ten rooms at once, which they start on any node if they find none. Then their node has the
/// state `visited`.
async fn visitors(setup: Setup) {
    const ROOMS: u64 = 10;

    let node = setup.cluster_node().expect("the node runs");
    let own = setup.clone();
    node.offer_server(ROOM, ServerOptions::default(), move |()| (Role::Room, own.clone()));
    node.settled(|node| node.peers().len() == 2).await;
    node.ready().await;

    let enter = async |name: &str, place: String| {
        if node.whereis_global(name).is_none() {
            let started = node.start_on(&place, ROOM, Some(name), &()).await;
            always!(
                matches!(started, Ok(_) | Err(SpawnError::Taken { .. })),
                "a start wins or names the winner"
            );
        }
        let room = ServerRef::<Part>::global(name).expect("a name");
        always!(node.runtime().call(&room, 1).await.is_ok(), "a room answers at once");
    };
    for room in 0..ROOMS {
        let name = format!("room/{room}");
        join_all(
            (0..setup.number("callers", 1))
                .map(|caller| enter(&name, format!("n{}", 1 + (room + caller) % 3))),
        )
        .await;
    }
    always!(setup.shared::<Books>().rooms.load(Relaxed) == ROOMS, "each room runs `init` once");
    setup.report_state("visited", true);
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Store,
    Leader,
    Room,
}

impl Role {
    const fn name(self) -> &'static str {
        match self {
            Self::Store => "store",
            Self::Leader => "leader",
            Self::Room => "room",
        }
    }

    fn server(self) -> ServerRef<Part> {
        ServerRef::global(self.name()).expect("a name")
    }
}

/// Counts in memory, and passes its count on only in `terminate`.
struct Part {
    role: Role,
    setup: Setup,
    count: u64,
}

impl Server for Part {
    type Args = (Role, Setup);
    type Call = u64;
    type Reply = ();
    type Cast = ();

    async fn init((role, setup): Self::Args, _: &mut Context) -> Result<Self, ExitReason> {
        let books = setup.shared::<Books>();
        match role {
            Role::Store if setup.number("saves", 0) == 1 => always!(
                books.saved.load(Relaxed) == books.added.load(Relaxed),
                "a store starts after its predecessor has saved every addition"
            ),
            Role::Room => drop(books.rooms.fetch_add(1, Relaxed)),
            Role::Store | Role::Leader => {}
        }
        setup.report_state(role.name(), true);
        Ok(Self { role, setup, count: 0 })
    }

    async fn call(&mut self, more: u64, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        self.count += more;
        if self.role == Role::Leader {
            self.setup.shared::<Books>().added.fetch_add(more, Relaxed);
        }
        caller.reply(());
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, ctx: &mut Context) {
        sleep(Duration::from_millis(100)).await;
        match self.role {
            // The books show a failure.
            Role::Leader => drop(ctx.call(&Role::Store.server(), self.count).await),
            Role::Store => drop(self.setup.shared::<Books>().saved.fetch_add(self.count, Relaxed)),
            Role::Room => {}
        }
        self.setup.report_state(self.role.name(), false);
        self.setup.report_state(&format!("{}-finished", self.role.name()), true);
    }
}
