//! Clusters with rosters keep apart: from those with another database, and from those with another CA.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use regatta::attach::GetHealth;
use regatta::cluster::{
    ConfirmName, ConnectError, NotReady, Role, Roster, RosterFuture, RosterRow, RosterSummary, RosterWrite,
};
use regatta::{ClusterCa, ClusterNode, Identity};
use rustix::time::{ClockId, clock_gettime};
use tokio::time::{Instant, sleep};

use super::world::{World, addr, assert_within, ca, calm, connect, ms, seeded};

type Rows = BTreeMap<u64, RosterRow>;

/// One node's connection to a database. Each operation takes 2 ms.
#[derive(Clone, Default)]
struct Database {
    rows: Arc<Mutex<Rows>>,
    is_cut: Arc<AtomicBool>,
}

impl Database {
    fn rows(&self) -> Rows {
        self.rows.lock().expect("no test panics with it").clone()
    }

    fn another_connection(&self) -> Self {
        Self { rows: self.rows.clone(), ..Self::default() }
    }

    fn restored_from_dump(&self) -> Self {
        Self { rows: Arc::new(Mutex::new(self.rows())), ..Self::default() }
    }

    fn members(&self) -> Vec<String> {
        RosterSummary::of(&Vec::from_iter(self.rows().into_values())).members
    }

    fn exchange<'a, T: Send>(&'a self, act: impl FnOnce(&mut Rows) -> T + Send + 'a) -> RosterFuture<'a, T> {
        Box::pin(async move {
            sleep(ms(1)).await;
            if self.is_cut.load(Relaxed) {
                return Err("it is cut off".into());
            }
            let result = act(&mut self.rows.lock().expect("no test panics with it"));
            sleep(ms(1)).await;
            Ok(result)
        })
    }
}

impl Roster for Database {
    fn read(&self, _: u64) -> RosterFuture<'_, Vec<RosterRow>> {
        self.exchange(|rows| rows.values().cloned().collect())
    }

    fn write(&self, write: RosterWrite) -> RosterFuture<'_, bool> {
        self.exchange(|rows| write.apply(rows))
    }
}

struct Replica {
    node: ClusterNode,
    addr: SocketAddr,
    database: Database,
}

impl Replica {
    fn start(world: &mut World, name: &str, database: &Database) -> Self {
        let addr = world.address();
        Self::start_at(world, addr, name, database)
    }

    fn start_at(world: &mut World, addr: SocketAddr, name: &str, database: &Database) -> Self {
        let identity = world.identity(Role::Node, name);
        Self::start_with(world, addr, &identity, database)
    }

    fn start_from(world: &mut World, ca: &ClusterCa, name: &str, database: &Database) -> Self {
        let identity = ca.issue_with(name, &world.issue_options()).expect("a certificate");
        let addr = world.address();
        Self::start_with(world, addr, &identity, database)
    }

    fn start_with(world: &mut World, addr: SocketAddr, identity: &Identity, database: &Database) -> Self {
        let database = database.another_connection();
        let name = identity.node_name().expect("it was issued to a node").as_str();
        let builder = ClusterNode::builder(name, world.runtime().build(), identity).roster(database.clone());
        Self { node: world.start_at(addr, builder).expect("it starts"), addr, database }
    }

    async fn ready(self) -> Self {
        self.node.ready().await;
        calm().await;
        self
    }

    /// Ends it without a word to its peers or its database. Returns its address, which is free again.
    async fn crash(self, world: &World) -> SocketAddr {
        self.database.is_cut.store(true, Relaxed);
        world.network.cut_off(self.addr);
        self.node.shutdown();
        self.node.ended().await;
        world.network.take(self.addr);
        world.network.heal();
        self.addr
    }

    fn is_ready(&self) -> bool {
        self.node.readiness().is_ready()
    }
}

/// Asserts for some seconds that neither node is connected to any node of the other's cluster.
async fn assert_apart(one: &[&ClusterNode], other: &[&ClusterNode]) {
    for _ in 0..1_000 {
        sleep(ms(10)).await;
        for (nodes, strangers) in [(one, other), (other, one)] {
            let mut peers =
                nodes.iter().flat_map(|node| node.connections()).map(|connection| connection.peer);
            let met = peers.find(|peer| strangers.iter().any(|stranger| stranger.id() == peer));
            assert_eq!(met, None);
        }
    }
}

fn other_ca(world: &mut World) -> ClusterCa {
    ca("main", &world.issue_options())
}

#[test]
fn a_node_of_another_roster_on_a_lost_address_is_refused_by_the_members_and_by_their_clients() {
    // Two StatefulSets have the same names.
    for name in ["test-2", "live-2"] {
        seeded(async |_, world| {
            let [live, test] = [(); 2].map(|()| Database::default());
            let stays = Replica::start(world, "live-1", &live).ready().await;
            let lost = Replica::start(world, "live-2", &live).ready().await;
            let first = Replica::start(world, "test-1", &test).ready().await;
            let identity = world.identity(Role::Operator, "ann");
            let client = world.client(&identity);
            connect(&client, &stays.node).await;

            let address = lost.crash(world).await;
            let second = Replica::start_at(world, address, name, &test);
            assert_apart(&[&stays.node, &client], &[&first.node, &second.node]).await;
            assert!(stays.is_ready() && first.is_ready() && second.is_ready());

            for from in [&stays.node, &client] {
                let error = from.connect(address).await.expect_err("it is of another cluster");
                assert!(
                    matches!(&error, ConnectError::Refused(why) if why.starts_with("another cluster")),
                    "{error}"
                );
                assert_eq!(error.remedy(), None, "no remedy advises to merge them");
            }
        });
    }
}

#[test]
fn a_copy_of_the_database_is_another_cluster_although_it_lists_the_members() {
    seeded(async |_, world| {
        let live = Database::default();
        let one = Replica::start(world, "live-1", &live).ready().await;
        let two = Replica::start(world, "live-2", &live).ready().await;

        let copy = live.restored_from_dump();
        let staging = Replica::start(world, "staging", &copy);
        assert_apart(&[&one.node, &two.node], &[&staging.node]).await;
        assert!(one.is_ready() && two.is_ready() && staging.is_ready());
        assert_eq!(copy.members(), ["staging"]);
        assert_eq!(live.members(), ["live-1", "live-2"]);
    });
}

#[test]
fn a_member_without_the_database_meets_a_newcomer_through_the_others() {
    seeded(async |_, world| {
        let database = Database::default();
        let _witness = Replica::start(world, "witness", &database).ready().await;
        let blind = Replica::start(world, "blind", &database).ready().await;
        blind.database.is_cut.store(true, Relaxed);
        sleep(ms(11_000)).await;
        assert_eq!(database.members(), ["witness"]);

        let began = Instant::now();
        let newcomer = Replica::start(world, "newcomer", &database);
        newcomer.node.settled(|node| node.peers() == ["blind", "witness"]).await;
        assert_within(began.elapsed(), ms(0)..=ms(500), "the time until both have admitted the other");
    });
}

#[test]
fn a_client_follows_its_only_node_through_a_crash() {
    seeded(async |_, world| {
        let database = Database::default();
        let first = Replica::start(world, "first", &database).ready().await;
        let identity = world.identity(Role::Operator, "ann");
        let client = world.client(&identity);
        connect(&client, &first.node).await;

        let address = first.crash(world).await;
        let second = Replica::start_at(world, address, "second", &database);
        client.settled(|client| client.peers() == ["second"]).await;
        assert_eq!(addr(&second.node), address);
    });
}

#[test]
fn a_client_that_has_lost_its_cluster_and_met_another_is_never_in_both() {
    seeded(async |_, world| {
        let [live, test] = [(); 2].map(|()| Database::default());
        let stays = Replica::start(world, "live-1", &live).ready().await;
        let identity = world.identity(Role::Operator, "ann");
        let client = world.client(&identity);
        connect(&client, &stays.node).await;

        world.network.cut_off(stays.addr);
        client.settled(|client| client.peers().is_empty()).await;
        let other = Replica::start(world, "test-1", &test).ready().await;
        connect(&client, &other.node).await;

        world.network.heal();
        assert_apart(&[&client], &[&stays.node]).await;
    });
}

#[test]
fn a_new_host_serves_although_it_is_cut_off_from_a_member_that_hosts_nothing() {
    seeded(async |_, world| {
        let database = Database::default();
        let caller = Replica::start(world, "caller", &database).ready().await;
        world.network.cut_off(caller.addr);

        let host = Replica::start(world, "host", &database);
        host.node.mark_hosting();
        host.node.ready().await;
        caller.node.settled(|node| node.readiness().reasons() == [NotReady::CutOff { nodes: 1 }]).await;
    });
}

#[test]
fn nodes_of_another_ca_keep_out_through_a_crash_and_an_outage_and_say_why() {
    seeded(async |_, world| {
        let database = Database::default();
        let lost = Replica::start(world, "live-1", &database).ready().await;
        let stays = Replica::start(world, "live-2", &database).ready().await;
        let other = other_ca(world);
        let strays =
            ["stray-1", "stray-2", "stray-3"].map(|name| Replica::start_from(world, &other, name, &database));
        sleep(ms(5_000)).await;

        lost.crash(world).await;
        let new = Replica::start(world, "live-3", &database).ready().await;
        for is_cut in [true, false] {
            [&stays, &new].iter().for_each(|replica| replica.database.is_cut.store(is_cut, Relaxed));
            sleep(ms(20_000)).await;
            assert_eq!(database.members(), ["live-2", "live-3"]);
            assert!(stays.is_ready() && new.is_ready());
        }

        let stray = &strays[0].node;
        assert_eq!(stray.readiness().reasons(), [NotReady::Untrusted { nodes: 2 }]);
        let health =
            stray.attach().ask(stray.name(), &GetHealth::default()).await.expect("it answers itself").reply;
        let [concern] = &health.concerns[..] else { panic!("{health:?}") };
        assert!(concern.text.contains("give this node its own database"), "{}", concern.text);
    });
}

#[test]
fn a_new_ca_takes_over_soon_after_all_nodes_have_crashed() {
    seeded(async |_, world| {
        let database = Database::default();
        Replica::start(world, "old", &database).ready().await.crash(world).await;

        let other = other_ca(world);
        let began = Instant::now();
        let new = ["new-1", "new-2"].map(|name| Replica::start_from(world, &other, name, &database));
        join_all(new.iter().map(|replica| replica.node.ready())).await;
        assert_within(began.elapsed(), ms(9_000)..=ms(11_000), "the time until both are ready");
        assert_eq!(database.members(), ["new-1", "new-2"]);
    });
}

#[test]
fn of_two_strangers_that_start_at_once_exactly_one_ever_serves() {
    seeded(async |_, world| {
        let database = Database::default();
        let other = other_ca(world);
        let both =
            [Replica::start(world, "one", &database), Replica::start_from(world, &other, "other", &database)];

        let mut have_served = [false; 2];
        for _ in 0..5_000 {
            sleep(ms(1)).await;
            have_served
                .iter_mut()
                .zip(&both)
                .for_each(|(has_served, replica)| *has_served |= replica.is_ready());
        }
        assert!(have_served[0] != have_served[1], "{have_served:?}");
        assert_eq!(database.members().len(), 1);
    });
}

#[test]
fn taking_and_releasing_names_costs_processor_time_in_proportion() {
    seeded(async |_, world| {
        let mut cost_of = async |count: usize| {
            let replica = Replica::start(world, "london", &Database::default()).ready().await;
            let node = &replica.node;
            let began = thread_time();

            let take = |number| {
                let node = node.clone();
                tokio::spawn(async move {
                    let holder = node.runtime().spawn(|_| std::future::pending::<()>()).pid();
                    let taken = node.register_global_confirmed(
                        format!("room/{number}"),
                        holder,
                        ConfirmName::default(),
                    );
                    taken.await.map(|_| holder).expect("the name is free")
                })
            };
            for holder in join_all((0..count).map(take)).await {
                node.runtime().kill(holder.expect("no request panics"));
            }
            calm().await;
            assert_eq!(node.whereis_global("room/0"), None);
            thread_time() - began
        };

        let few = cost_of(250).await;
        let many = cost_of(4_000).await;
        // Sixteen times the names would cost up to 256 times as much if each walked all others.
        assert!(many < 48 * few, "{few:?} and {many:?}");
    });
}

/// Unlike the wall clock, this does not depend on what else the machine does.
fn thread_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("it is not negative")
}
