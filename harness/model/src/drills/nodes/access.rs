//! A node gets random ACLs, and a member and an operator try each verb.

use regatta::attach::{Action, Attach, AttachError, GetStatus, Inspect, Operate, ReadTrace};
use regatta::cluster::{Acl, Principal, SpawnRefusal, Verb};
use regatta::{ClusterNode, ExitReason, SendError, ServerRef, SpawnRemote};
use tokio::time::sleep;

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Errand, Lab, Recorder, calm, connect, idle};
use crate::drills::support::{Checked, expect, expect_error, ms};

const NAMES: [&str; 4] = ["cart", "cart/1", "cart/21", "till"];
const TARGETS: [&str; 9] = ["*", "cart", "cart*", "cart/*", "*1", "c*/*2*", "t*", "t*l*ll", "there"];
const MEMBER: &str = "node/here";
const OPERATOR: &str = "operator/ann";

struct Grant {
    peer: &'static str,
    verb: Verb,
    targets: [&'static str; 2],
}

struct Grants(Vec<Grant>);

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let here = lab.node("here")?;
    let there = lab.node_with("there", |it| it.acl(Acl::default()))?;
    let operator = lab.operator(&there).await?;
    connect(&here, &there).await?;
    expect("a request without any grant", here.remote_pids("there").await, Err(AttachError::Denied))?;
    expect("the count of denials", there.stats().requests_denied, 1)?;

    let owner = idle(here.runtime());
    for name in NAMES {
        there.register_spawnable(name, |runtime, _| Recorder::start(runtime).pid);
        here.try_register_global(name, owner)?;
        here.runtime().join_group(name, owner)?;
    }

    for _ in 0..2 {
        let grants = Grants::draw(&mut dice);
        there.set_acl(grants.parse()?);
        sleep(ms(3_000)).await;

        for name in NAMES {
            let known = (there.whereis_global_pid(name), there.runtime().group_members(name).pop());
            let expected = grants.allow(MEMBER, Verb::Register, name).then_some(owner);
            expect("a name and a membership", known, (expected, expected))?;
            if dice.happens(0.6) {
                grants.try_signals(&here, &there, name).await?;
                grants.try_spawns(&here, &there, name).await?;
            }
        }
        grants.try_attach(MEMBER, &here.attach()).await?;
        grants.try_attach(OPERATOR, &operator).await?;
    }
    mistakes()
}

impl Grants {
    fn draw(dice: &mut Dice) -> Self {
        let mut grants = Vec::new();
        for verb in [Verb::ALL; 2].concat() {
            let peers = if fits(OPERATOR, verb) {
                ["*", "operator/a*", "operator/bob", "shared"]
            } else {
                ["*", "node/*re", "node/there", "shared"]
            };
            grants.push(Grant {
                peer: dice.pick(&peers),
                verb,
                targets: [dice.pick(&TARGETS), dice.pick(&TARGETS)],
            });
        }
        Self(grants)
    }

    fn find(&self, peer: &str, verb: Verb, target: &str) -> Option<usize> {
        let covers = |it: &Grant| {
            it.verb == verb && matches(it.peer, peer) && it.targets.iter().any(|it| matches(it, target))
        };
        self.0.iter().position(covers).filter(|_| fits(peer, verb))
    }

    fn allow(&self, peer: &str, verb: Verb, target: &str) -> bool {
        self.find(peer, verb, target).is_some()
    }

    fn parse(&self) -> Checked<Acl> {
        let table = |Grant { peer, verb, targets }: &Grant| {
            format!("[[grant]]\npeer = {peer:?}\nverb = \"{verb}\"\ntarget = {targets:?}\n")
        };
        let acl: Acl = self.0.iter().map(table).collect::<String>().parse()?;

        for peer in [Principal::Node("here".parse()?), Principal::Operator("ann".parse()?), Principal::Shared]
        {
            for (verb, name) in Verb::ALL.into_iter().zip(NAMES.into_iter().cycle()) {
                let line = self.find(&peer.to_string(), verb, name).map(|place| 1 + 4 * place);
                expect("the line of a grant", acl.check(&peer, verb.name().parse()?, name).ok(), line)?;
            }
        }
        Ok(acl)
    }

    async fn try_signals(&self, here: &ClusterNode, there: &ClusterNode, name: &str) -> Checked {
        let may = |verb| self.allow(MEMBER, verb, name);
        let runtime = here.runtime();
        let target = Recorder::start(there.runtime());
        there.runtime().register(name, target.pid)?;
        there.runtime().join_group(name, target.pid)?;

        let acked = here.send_acked("there", name, &[], ms(500)).await;
        expect("`send_acked`", acked.err(), (!may(Verb::Send)).then_some(SendError::Denied.into()))?;
        let called = runtime.call(&ServerRef::<Clerk>::from_pid(target.pid), Errand::Forget).await;
        expect("a call is denied", called == Err(SendError::Denied.into()), !may(Verb::Send))?;
        here.send_datagram("there", name, &[])?;
        here.send_unordered("there", name, &[]).await?;
        runtime.send(target.pid, vec![]).await?;
        runtime.send_group(name, vec![]).await;
        calm().await;
        expect("the messages that pass", target.take().len(), if may(Verb::Send) { 5 } else { 0 })?;

        let [linked, watcher] = [(); 2].map(|()| Recorder::start(runtime));
        runtime.link(linked.pid, target.pid);
        runtime.monitor(watcher.pid, target.pid);
        runtime.exit(target.pid, ExitReason::Shutdown);
        calm().await;
        expect("an exit signal passes", !target.take().is_empty(), may(Verb::Exit))?;

        there.runtime().unregister(name, target.pid);
        runtime.send(target.pid, vec![]).await?;
        calm().await;
        expect(
            "a message to a process without a name passes",
            !target.take().is_empty(),
            self.allow(MEMBER, Verb::Send, ""),
        )?;

        there.runtime().kill(target.pid);
        calm().await;
        let reasons = [Verb::Link, Verb::Monitor]
            .map(|verb| vec![if may(verb) { ExitReason::Killed } else { ExitReason::Denied }]);
        expect("a link and a monitor", [linked.take_reasons(), watcher.take_reasons()], reasons)
    }

    async fn try_spawns(&self, here: &ClusterNode, there: &ClusterNode, factory: &str) -> Checked {
        let spawned = here.spawn_remote("there", factory, vec![]).await;
        if !self.allow(MEMBER, Verb::Spawn, factory) {
            return expect("a spawn", spawned, Err(SpawnRefusal::Denied.into()));
        }
        let child = spawned?;
        here.runtime().kill(child);
        calm().await;
        expect("a child outlives a kill by its spawner", there.runtime().is_alive(child), false)?;

        let existing = idle(there.runtime());
        there.register_spawnable(factory, move |_, _| existing);
        let options = SpawnRemote { register: Some("cart/1/1".to_owned()), ..SpawnRemote::default() };
        let named = here.spawn_remote_with("there", factory, vec![], options).await;
        there.runtime().kill(existing);
        there.register_spawnable(factory, |runtime, _| idle(runtime));

        let may_name = self.allow(MEMBER, Verb::Register, "cart/1/1") && self.allow(MEMBER, Verb::Exit, "");
        expect(
            "a name for a process that is no child",
            named.err(),
            (!may_name).then_some(SpawnRefusal::Denied.into()),
        )
    }

    async fn try_attach(&self, peer: &str, attach: &Attach) -> Checked {
        let may = |verb| self.allow(peer, verb, "there");
        let errors = [
            attach.ask("there", &GetStatus {}).await.err(),
            attach.ask("there", &ReadTrace::default()).await.err(),
            attach.with_payloads().ask("there", &Inspect::default()).await.err(),
            attach
                .ask("there", &Operate { action: Action::Drain.into(), dry_run: true, ..Operate::default() })
                .await
                .err(),
        ];
        let rights = [
            may(Verb::Observe),
            may(Verb::Trace),
            may(Verb::Observe) && may(Verb::Payload),
            may(Verb::Operate),
        ];
        expect(
            "the requests of attach that pass",
            errors.map(|error| error != Some(AttachError::Denied)),
            rights,
        )
    }
}

fn fits(peer: &str, verb: Verb) -> bool {
    peer == "shared" || verb == Verb::Observe || verb.name().starts_with("attach:") == (peer == OPERATOR)
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    text.strip_prefix(start)
        .is_some_and(|text| (0..=text.len()).any(|skipped| matches(rest, &text[skipped..])))
}

fn mistakes() -> Checked {
    let cases = [
        ("\ngrants = []", "line 2: unknown key"),
        ("grant = [1]", "expected a table"),
        ("grant = { peer = 'here' }", "unknown peer"),
        ("grant = { peer = 'node/A' }", "no certificate"),
        ("grant = { peer = '*', verb = [] }", "`verb` is missing"),
        ("grant = { peer = '*', verb = 'fly' }", "unknown verb"),
        ("grant = { peer = 'operator/*', verb = 'send' }", "cannot have"),
        ("limit = { peer = '*', processes = -1 }", "expected 0 to"),
    ];
    cases.into_iter().try_for_each(|(text, cause)| expect_error(text, text.parse::<Acl>(), cause))
}
