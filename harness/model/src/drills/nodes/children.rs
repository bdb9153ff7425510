//! The children of a nested supervisor are changed from two nodes, and each list of them is compared.

use regatta::attach::{Attach, ListTree, TreeState};
use regatta::supervisor::{
    ChildCounts, ChildError, ChildSpec, Restart, Strategy, Supervisor, SupervisorError, SupervisorSpec,
};
use regatta::{CallError, Pid, Runtime, ServerRef};
use tokio::time::sleep;

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Lab, Log, all_pages};
use crate::drills::support::{Checked, expect, expect_like, expect_some, ms, settle};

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

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let (here, there) = lab.pair().await?;
    let home = there.runtime();
    let inner = SupervisorSpec::new(Strategy::OneForOne).intensity(100, ms(1_000));
    let top = home
        .start::<Supervisor>(SupervisorSpec::default().child(ChildSpec::supervisor("inner", inner)))
        .await?;
    expect(
        "the counts",
        top.count_children(here.runtime()).await?,
        ChildCounts { specs: 1, active: 1, supervisors: 1, workers: 0 },
    )?;
    let inner =
        expect_some("the inner supervisor", top.which_children(home).await?.pop().and_then(|it| it.pid()))?;
    expect_like!(
        "a spec from another node",
        top.start_child(here.runtime(), spec("a")).await,
        Err(SupervisorError::Call(CallError::Encode(_)))
    )?;

    let mut family =
        Family { home: home.clone(), supervisor: ServerRef::from_pid(inner), children: Vec::new() };
    for _ in 0..15 {
        let asker = dice.pick(&[here.runtime(), home]);
        family.change(&mut dice, asker).await?;
        family.compare(&mut dice, asker, &here.attach()).await?;
    }

    home.suspend(inner);
    let rows = here.attach().ask("there", &ListTree { restarts_min: 1, skip: 0, max: 9 }).await?.reply.rows;
    expect_like!("a supervisor that does not reply", rows.as_slice(), [row] if row.id == "inner" && row.tree_state() == Some(TreeState::Busy))?;
    dynamic(&mut dice, here.runtime()).await
}

/// Its children have no ids, and by default it allows one restart in 5 s.
async fn dynamic(dice: &mut Dice, runtime: &Runtime) -> Checked {
    let supervisor = runtime.start::<Supervisor>(SupervisorSpec::new(Strategy::Dynamic)).await?;
    let mut pids = Vec::new();
    for _ in 0..3 {
        pids.push(
            supervisor
                .start_child(runtime, ChildSpec::server::<Clerk>("same", Default::default(), Log::default))
                .await?,
        );
    }
    dice.shuffle(&mut pids);
    supervisor.terminate_child_pid(runtime, pids[0]).await?;
    expect(
        "a child that has ended",
        supervisor.terminate_child_pid(runtime, pids[0]).await,
        Err(ChildError::NotFound.into()),
    )?;

    let pause_ms = dice.pick(&[4_999, 5_001]);
    runtime.kill(pids[1]);
    sleep(ms(pause_ms)).await;
    let children = supervisor.which_children(runtime).await?;
    expect(
        "the time since a restart",
        children.iter().filter_map(|it| it.since_restart).collect(),
        vec![ms(pause_ms)],
    )?;
    runtime.kill(pids[2]);
    settle().await;
    expect(
        "the children after a second restart",
        supervisor.count_children(runtime).await.ok().map(|it| it.specs),
        (pause_ms > 5_000).then_some(2),
    )
}

fn spec(id: &str) -> ChildSpec {
    ChildSpec::server::<Clerk>(id, regatta::server::ServerOptions::named(id), Log::default)
}

impl Family {
    async fn change(&mut self, dice: &mut Dice, asker: &Runtime) -> Checked {
        let Self { home, supervisor, children } = self;
        let id = dice.pick(&["a", "b", "c"]);
        let Some(place) = children.iter().position(|child| child.id == id) else {
            expect(
                "an unknown child",
                supervisor.delete_child(asker, id).await,
                Err(ChildError::NotFound.into()),
            )?;
            let restart = dice.pick(&[Restart::Permanent, Restart::Transient, Restart::Temporary]);
            let pid = supervisor.start_child(home, spec(id).restart(restart)).await?;
            children.push(Child {
                id: id.to_owned(),
                is_temporary: restart == Restart::Temporary,
                pid: Some(pid),
                restarts: 0,
            });
            return Ok(());
        };

        let child = &mut children[place];
        let running = child.pid.map(|pid| SupervisorError::from(ChildError::Running(pid)));
        match (dice.below(6), child.pid) {
            (0, _) => expect(
                "a second child",
                supervisor.start_child(home, spec(id)).await.err(),
                running.or(Some(ChildError::AlreadyPresent.into())),
            )?,
            (1, Some(_)) => {
                expect("`restart_child`", &supervisor.restart_child(asker, id).await.err(), &running)?;
                expect("`delete_child`", supervisor.delete_child(asker, id).await.err(), running)?;
            }
            (2, _) => {
                supervisor.terminate_child(asker, id).await?;
                child.pid = None;
            }
            (3, Some(pid)) => {
                supervisor.terminate_child_pid(asker, pid).await?;
                child.pid = None;
            }
            (_, Some(pid)) => {
                home.kill(pid);
                settle().await;
                child.pid = home.whereis(id);
                child.restarts += 1;
                expect("a killed child stays away", child.pid.is_none(), child.is_temporary)?;
            }
            (1 | 3, None) => child.pid = Some(supervisor.restart_child(asker, id).await?),
            (_, None) => {
                supervisor.delete_child(asker, id).await?;
                children.remove(place);
            }
        }
        children.retain(|child| child.pid.is_some() || !child.is_temporary);
        Ok(())
    }

    async fn compare(&self, dice: &mut Dice, asker: &Runtime, attach: &Attach) -> Checked {
        let expected: Vec<_> = self.children.iter().map(|it| (it.id.clone(), it.pid, it.restarts)).collect();
        let listed = self.supervisor.which_children(asker).await?;
        expect(
            "`which_children`",
            &listed.iter().map(|it| (it.id.clone(), it.pid(), it.restarts)).collect(),
            &expected,
        )?;

        let specs = expected.len() as u64;
        let active = self.home.process_count() as u64 - 2;
        expect(
            "`count_children`",
            self.supervisor.count_children(asker).await?,
            ChildCounts { specs, active, supervisors: 0, workers: specs },
        )?;
        let trees = self.home.supervision_tree(ms(100)).await;
        expect(
            "the sizes of the trees",
            trees.iter().map(|it| it.child_count()).collect(),
            vec![1 + expected.len()],
        )?;

        let restarts_min = dice.within(0..=1);
        let first = ListTree { restarts_min, skip: 0, max: dice.within(1..=3) as u32 };
        let mut rows = all_pages(attach, first).await?.rows;
        if restarts_min == 0 {
            let above: Vec<_> = rows
                .drain(..rows.len().min(2))
                .map(|it| (it.depth, it.pid.is_some(), it.tree_state(), it.id))
                .collect();
            let row = |depth, id: &str| (depth, true, Some(TreeState::Running), id.to_owned());
            expect(
                "the rows of supervisors",
                above,
                vec![row(0, std::any::type_name::<Supervisor>()), row(1, "inner")],
            )?;
        }
        for row in &rows {
            expect(
                "the row of a child",
                (row.depth, row.tree_state()),
                (2, Some(row.pid.map_or(TreeState::Stopped, |_| TreeState::Running))),
            )?;
        }
        let rows: Vec<_> = rows.into_iter().map(|it| (it.id, it.pid.map(Pid::from), it.restarts)).collect();
        expect(
            "the rows of children",
            rows,
            expected.into_iter().filter(|(.., restarts)| *restarts >= restarts_min).collect(),
        )
    }
}
