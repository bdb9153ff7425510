//! The children of a supervisor are changed from two nodes, and each list of them is compared.

use fastrand::Rng;
use regatta::attach::{Attach, ListTree, TreeState};
use regatta::supervisor::{
    ChildCounts, ChildError, ChildSpec, Restart, Strategy, Supervisor, SupervisorError, SupervisorSpec,
};
use regatta::{CallError, Pid, Runtime, ServerRef};
use tokio::time::sleep;

use super::attach::all_pages;
use super::processes::{Clerk, Log};
use super::world::{ms, pick, seeded, settle};

struct Child {
    id: String,
    is_temporary: bool,
    pid: Option<Pid>,
    restarts: u64,
}

struct Family {
    home: Runtime,
    supervisor: ServerRef<Supervisor>,
    children: Vec<Child>,
}

#[test]
fn a_supervisor_lists_and_changes_its_children_for_any_node() {
    seeded(async |rng, world| {
        let (here, there) = world.pair().await;
        let home = there.runtime();
        let inner = SupervisorSpec::new(Strategy::OneForOne).intensity(100, ms(1_000));
        let top = home
            .start::<Supervisor>(SupervisorSpec::default().child(ChildSpec::supervisor("inner", inner)))
            .await
            .expect("it starts");
        assert_eq!(
            top.count_children(here.runtime()).await.expect("it replies"),
            ChildCounts { specs: 1, active: 1, supervisors: 1, workers: 0 }
        );
        let inner = top
            .which_children(home)
            .await
            .expect("it replies")
            .pop()
            .and_then(|it| it.pid())
            .expect("the inner supervisor");
        let found = top.start_child(here.runtime(), spec("a")).await;
        assert!(
            matches!(found, Err(SupervisorError::Call(CallError::Encode(_)))),
            "a spec from another node: {found:?}"
        );

        let mut family =
            Family { home: home.clone(), supervisor: ServerRef::from_pid(inner), children: Vec::new() };
        for _ in 0..25 {
            let asker = pick(rng, &[here.runtime(), home]);
            family.change(rng, asker).await;
            family.compare(rng, asker, &here.attach()).await;
        }

        home.suspend(inner);
        let rows = here
            .attach()
            .ask("there", &ListTree { restarts_min: 1, skip: 0, max: 9 })
            .await
            .expect("it answers")
            .reply
            .rows;
        let found = rows.as_slice();
        assert!(
            matches!(&found, [row] if row.id == "inner" && row.tree_state() == Some(TreeState::Busy)),
            "a supervisor that does not reply: {found:?}"
        );
    });
}

#[test]
fn a_dynamic_supervisor_ends_children_by_pid_and_allows_one_restart_in_five_seconds() {
    for pause_ms in [4_999, 5_001] {
        seeded(async |rng, world| {
            let runtime = &world.runtime().build();
            let supervisor =
                runtime.start::<Supervisor>(SupervisorSpec::new(Strategy::Dynamic)).await.expect("it starts");
            let mut pids = Vec::new();
            for _ in 0..3 {
                pids.push(
                    supervisor
                        .start_child(
                            runtime,
                            ChildSpec::server::<Clerk>("same", Default::default(), Log::default),
                        )
                        .await
                        .expect("it starts"),
                );
            }
            rng.shuffle(&mut pids);
            supervisor.terminate_child_pid(runtime, pids[0]).await.expect("it ends");
            assert_eq!(
                supervisor.terminate_child_pid(runtime, pids[0]).await,
                Err(ChildError::NotFound.into()),
                "a child that has ended"
            );

            runtime.kill(pids[1]);
            sleep(ms(pause_ms)).await;
            let children = supervisor.which_children(runtime).await.expect("it replies");
            assert_eq!(
                children.iter().filter_map(|it| it.since_restart).collect::<Vec<_>>(),
                [ms(pause_ms)],
                "the time since a restart"
            );
            runtime.kill(pids[2]);
            settle().await;
            assert_eq!(
                supervisor.count_children(runtime).await.ok().map(|it| it.specs),
                (pause_ms > 5_000).then_some(2),
                "the children after a second restart"
            );
        });
    }
}

fn spec(id: &str) -> ChildSpec {
    ChildSpec::server::<Clerk>(id, regatta::server::ServerOptions::named(id), Log::default)
}

impl Family {
    async fn change(&mut self, rng: &mut Rng, asker: &Runtime) {
        let Self { home, supervisor, children } = self;
        let id = pick(rng, &["a", "b", "c"]);
        let Some(place) = children.iter().position(|child| child.id == id) else {
            assert_eq!(
                supervisor.delete_child(asker, id).await,
                Err(ChildError::NotFound.into()),
                "an unknown child"
            );
            let restart = pick(rng, &[Restart::Permanent, Restart::Transient, Restart::Temporary]);
            let pid = supervisor.start_child(home, spec(id).restart(restart)).await.expect("it starts");
            children.push(Child {
                id: id.to_owned(),
                is_temporary: restart == Restart::Temporary,
                pid: Some(pid),
                restarts: 0,
            });
            return;
        };

        let child = &mut children[place];
        let running = child.pid.map(|pid| SupervisorError::from(ChildError::Running(pid)));
        match (rng.usize(..6), child.pid) {
            (0, _) => assert_eq!(
                supervisor.start_child(home, spec(id)).await.err(),
                running.or(Some(ChildError::AlreadyPresent.into())),
                "a second child"
            ),
            (1, Some(_)) => {
                assert_eq!(supervisor.restart_child(asker, id).await.err(), running);
                assert_eq!(supervisor.delete_child(asker, id).await.err(), running);
            }
            (2, _) => {
                supervisor.terminate_child(asker, id).await.expect("it ends");
                child.pid = None;
            }
            (3, Some(pid)) => {
                supervisor.terminate_child_pid(asker, pid).await.expect("it ends");
                child.pid = None;
            }
            (_, Some(pid)) => {
                home.kill(pid);
                settle().await;
                child.pid = home.whereis(id);
                child.restarts += 1;
                assert_eq!(child.pid.is_none(), child.is_temporary, "a killed child stays away");
            }
            (1 | 3, None) => child.pid = Some(supervisor.restart_child(asker, id).await.expect("it starts")),
            (_, None) => {
                supervisor.delete_child(asker, id).await.expect("it is deleted");
                children.remove(place);
            }
        }
        children.retain(|child| child.pid.is_some() || !child.is_temporary);
    }

    async fn compare(&self, rng: &mut Rng, asker: &Runtime, attach: &Attach) {
        let expected: Vec<_> = self.children.iter().map(|it| (it.id.clone(), it.pid, it.restarts)).collect();
        let listed = self.supervisor.which_children(asker).await.expect("it replies");
        assert_eq!(
            listed.iter().map(|it| (it.id.clone(), it.pid(), it.restarts)).collect::<Vec<_>>(),
            expected
        );

        let specs = expected.len() as u64;
        let active = self.home.process_count() as u64 - 2;
        assert_eq!(
            self.supervisor.count_children(asker).await.expect("it replies"),
            ChildCounts { specs, active, supervisors: 0, workers: specs }
        );
        let trees = self.home.supervision_tree(ms(100)).await;
        assert_eq!(
            trees.iter().map(|it| it.child_count()).collect::<Vec<_>>(),
            [1 + expected.len()],
            "the sizes of the trees"
        );

        let restarts_min = rng.u64(0..=1);
        let first = ListTree { restarts_min, skip: 0, max: rng.u32(1..=3) };
        let mut rows = all_pages(attach, first).await.rows;
        if restarts_min == 0 {
            let above: Vec<_> = rows
                .drain(..rows.len().min(2))
                .map(|it| (it.depth, it.pid.is_some(), it.tree_state(), it.id))
                .collect();
            let row = |depth, id: &str| (depth, true, Some(TreeState::Running), id.to_owned());
            assert_eq!(
                above,
                [row(0, std::any::type_name::<Supervisor>()), row(1, "inner")],
                "the rows of supervisors"
            );
        }
        for row in &rows {
            assert_eq!(
                (row.depth, row.tree_state()),
                (2, Some(row.pid.map_or(TreeState::Stopped, |_| TreeState::Running))),
                "the row of a child"
            );
        }
        let rows: Vec<_> = rows.into_iter().map(|it| (it.id, it.pid.map(Pid::from), it.restarts)).collect();
        assert_eq!(
            rows,
            expected.into_iter().filter(|(.., restarts)| *restarts >= restarts_min).collect::<Vec<_>>(),
            "the rows of children"
        );
    }
}
