//! A node gets random ACLs, and a member and an operator try each verb.

use fastrand::Rng;
use regatta::attach::{Action, Attach, AttachError, GetStatus, Inspect, Operate, ReadTrace};
use regatta::cluster::{Acl, Principal, SpawnRefusal, Verb};
use regatta::{ClusterNode, ExitReason, SendError, ServerRef, SpawnRemote};
use tokio::time::sleep;

use super::processes::{Ask, Clerk, Recorder, idle};
use super::world::{calm, connect, ms, pick, seeded};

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

#[test]
fn a_peer_may_do_exactly_what_the_acl_grants() {
    seeded(async |rng, world| {
        let here = world.node("here");
        let there = world.node_with("there", |it| it.acl(Acl::default()));
        let operator = world.operator(&there).await;
        connect(&here, &there).await;
        assert_eq!(here.remote_pids("there").await, Err(AttachError::Denied), "a request without any grant");
        assert_eq!(there.stats().requests_denied, 1, "the count of denials");

        let owner = idle(here.runtime());
        for name in NAMES {
            there.register_spawnable(name, |runtime, _| Recorder::start(runtime).pid);
            here.try_register_global(name, owner).expect("the name is free");
            here.runtime().join_group(name, owner).expect("it joins");
        }

        for _ in 0..2 {
            let grants = Grants::draw(rng);
            there.set_acl(grants.parse());
            sleep(ms(3_000)).await;

            for name in NAMES {
                let known = (there.whereis_global_pid(name), there.runtime().group_members(name).pop());
                let expected = grants.allow(MEMBER, Verb::Register, name).then_some(owner);
                assert_eq!(known, (expected, expected), "a name and a membership");
                if rng.f64() < 0.6 {
                    grants.try_signals(&here, &there, name).await;
                    grants.try_spawns(&here, &there, name).await;
                }
            }
            grants.try_attach(MEMBER, &here.attach()).await;
            grants.try_attach(OPERATOR, &operator).await;
        }
    });
}

#[test]
fn the_right_to_send_to_a_process_ends_with_its_name_and_does_not_return() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        there.set_acl("grant = { peer = '*', verb = 'send', target = 'cart/*' }".parse().expect("an ACL"));
        let [first, second] = ["cart/1", "cart/2"].map(|name| {
            let cart = Recorder::start(there.runtime());
            there.runtime().register(name, cart.pid).expect("the name is free");
            cart
        });
        let reaches = async |cart: &Recorder| {
            here.runtime().send(cart.pid, vec![]).await.expect("it is sent");
            calm().await;
            !cart.take().is_empty()
        };

        assert!(reaches(&first).await, "a process with a granted name");
        there.runtime().unregister("cart/1", first.pid);
        assert!(!reaches(&first).await, "a process that has lost its name");
        assert!(reaches(&second).await, "a process that has kept its name");
        assert!(!reaches(&first).await, "the one without a name, after a message to the other");
    });
}

impl Grants {
    fn draw(rng: &mut Rng) -> Self {
        let mut grants = Vec::new();
        for verb in [Verb::ALL; 2].concat() {
            let peers = if fits(OPERATOR, verb) {
                ["*", "operator/a*", "operator/bob", "shared"]
            } else {
                ["*", "node/*re", "node/there", "shared"]
            };
            grants.push(Grant {
                peer: pick(rng, &peers),
                verb,
                targets: [pick(rng, &TARGETS), pick(rng, &TARGETS)],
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

    fn parse(&self) -> Acl {
        let table = |Grant { peer, verb, targets }: &Grant| {
            format!("[[grant]]\npeer = {peer:?}\nverb = \"{verb}\"\ntarget = {targets:?}\n")
        };
        let acl: Acl = self.0.iter().map(table).collect::<String>().parse().expect("it is valid");

        for peer in [
            Principal::Node("here".parse().expect("it is valid")),
            Principal::Operator("ann".parse().expect("it is valid")),
            Principal::Shared,
        ] {
            for (verb, name) in Verb::ALL.into_iter().zip(NAMES.into_iter().cycle()) {
                let line = self.find(&peer.to_string(), verb, name).map(|place| 1 + 4 * place);
                assert_eq!(
                    acl.check(&peer, verb.name().parse().expect("it is valid"), name).ok(),
                    line,
                    "the line of a grant"
                );
            }
        }
        acl
    }

    async fn try_signals(&self, here: &ClusterNode, there: &ClusterNode, name: &str) {
        let may = |verb| self.allow(MEMBER, verb, name);
        let runtime = here.runtime();
        let target = Recorder::start(there.runtime());
        there.runtime().register(name, target.pid).expect("the name is free");
        there.runtime().join_group(name, target.pid).expect("it joins");

        let acked = here.send_acked("there", name, &[], ms(500)).await;
        assert_eq!(acked.err(), (!may(Verb::Send)).then_some(SendError::Denied.into()));
        let called = runtime.call(&ServerRef::<Clerk>::from_pid(target.pid), Ask::Forget).await;
        assert_eq!(called == Err(SendError::Denied.into()), !may(Verb::Send), "a call is denied");
        here.send_datagram("there", name, &[]).expect("it is sent");
        here.send_unordered("there", name, &[]).await.expect("it is sent");
        runtime.send(target.pid, vec![]).await.expect("it is sent");
        runtime.send_group(name, vec![]).await;
        calm().await;
        assert_eq!(target.take().len(), if may(Verb::Send) { 5 } else { 0 }, "the messages that pass");

        let [linked, watcher] = [(); 2].map(|()| Recorder::start(runtime));
        runtime.link(linked.pid, target.pid);
        runtime.monitor(watcher.pid, target.pid);
        runtime.exit(target.pid, ExitReason::Shutdown);
        calm().await;
        assert_eq!(!target.take().is_empty(), may(Verb::Exit), "an exit signal passes");

        there.runtime().unregister(name, target.pid);
        runtime.send(target.pid, vec![]).await.expect("it is sent");
        calm().await;
        assert_eq!(
            !target.take().is_empty(),
            self.allow(MEMBER, Verb::Send, ""),
            "a message to a process without a name passes"
        );

        there.runtime().kill(target.pid);
        calm().await;
        let reasons = [Verb::Link, Verb::Monitor]
            .map(|verb| vec![if may(verb) { ExitReason::Killed } else { ExitReason::Denied }]);
        assert_eq!([linked.take_reasons(), watcher.take_reasons()], reasons, "a link and a monitor");
    }

    async fn try_spawns(&self, here: &ClusterNode, there: &ClusterNode, factory: &str) {
        let spawned = here.spawn_remote("there", factory, vec![]).await;
        if !self.allow(MEMBER, Verb::Spawn, factory) {
            assert_eq!(spawned, Err(SpawnRefusal::Denied.into()), "a spawn");
            return;
        }
        let child = spawned.expect("it starts");
        here.runtime().kill(child);
        calm().await;
        assert!(!there.runtime().is_alive(child), "a child outlives a kill by its spawner");

        let existing = idle(there.runtime());
        there.register_spawnable(factory, move |_, _| existing);
        let options = SpawnRemote { register: Some("cart/1/1".to_owned()), ..SpawnRemote::default() };
        let named = here.spawn_remote_with("there", factory, vec![], options).await;
        there.runtime().kill(existing);
        there.register_spawnable(factory, |runtime, _| idle(runtime));

        let may_name = self.allow(MEMBER, Verb::Register, "cart/1/1") && self.allow(MEMBER, Verb::Exit, "");
        assert_eq!(
            named.err(),
            (!may_name).then_some(SpawnRefusal::Denied.into()),
            "a name for a process that is no child"
        );
    }

    async fn try_attach(&self, peer: &str, attach: &Attach) {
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
        assert_eq!(
            errors.map(|error| error != Some(AttachError::Denied)),
            rights,
            "the requests of attach that pass"
        );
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
