//! The acts that send something: each way to send with each way to address, timers and aliases.

use std::time::Duration;

use regatta::{ClusterNode, ServerRef};

use super::payload;
use super::player::Player;
use super::server::{Desk, Request};
use crate::trace::{Act, Answer, Handling, How, OpId, Target, Via};

impl Player {
    pub(super) async fn send(&mut self, act: &Act) {
        let Some(node) = self.stage.node() else { return };
        let me = self.context.pid();
        let timeout = Duration::from_millis(act.timeout_ms().unwrap_or_default());

        match act {
            Act::Send { to, via, how, bytes, more, .. } => {
                // Not every way to send takes every kind of address.
                let by_pid =
                    matches!((via, how), (Via::Name, How::Try)) || *via == Via::Global && *how != How::Plain;
                for _ in 0..=*more {
                    let target = if by_pid {
                        self.stage.resolve_pid(to, *via).map(Target::Pid)
                    } else {
                        self.stage.resolve(to, *via)
                    };
                    let Some(target) = target.filter(|_| !self.stage.is_leaving()) else { return };

                    let op = self.stage.begin(me, act, Some(target.clone()));
                    let answer =
                        self.send_one(&node, &target, *how, payload::write(op, *bytes), timeout).await;
                    self.stage.finish(op, answer);
                }
            }
            Act::Broadcast { group, bytes } => {
                let op = self.stage.begin(me, act, None);
                let report = self.context.send_group(group.name(), payload::write(op, *bytes)).await;
                self.stage.finish(op, Answer::Flag(report.failed == 0));
            }
            Act::Call { to, via, .. } | Act::Cast { to, via, .. } => {
                // An alias takes only messages.
                let via = if *via == Via::Alias { Via::Pid } else { *via };
                let Some(target) = self.stage.resolve(to, via) else { return };
                let Some(server) = server_at(&target) else { return };

                let op = self.stage.begin(me, act, Some(target));
                let answer = self.request(op, act, &server, timeout).await;
                self.stage.finish(op, answer);
            }
            _ => {}
        }
    }

    async fn send_one(
        &mut self,
        node: &ClusterNode,
        target: &Target,
        how: How,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Answer {
        let context = &mut self.context;
        match target {
            Target::Pid(to) | Target::Alias { alias: to, .. } => match how {
                How::Plain => Answer::of(context.send(*to, body).await),
                How::Try => Answer::of(context.try_send(*to, body)),
                How::Unordered => Answer::of(context.send_unordered(*to, body).await),
                How::Datagram => Answer::of(context.send_datagram(*to, body)),
                How::Acked => Answer::of(context.send_acked(*to, body, timeout).await),
            },
            Target::Name { node: on, name } => match how {
                How::Plain | How::Try => Answer::of(node.send(on, name, &body).await),
                How::Unordered => Answer::of(node.send_unordered(on, name, &body).await),
                How::Datagram => Answer::of(node.send_datagram(on, name, &body)),
                How::Acked => Answer::of(node.send_acked(on, name, &body, timeout).await),
            },
            Target::Global { name, .. } => Answer::of(node.send_global(name, &body).await),
            Target::Node(_) | Target::Monitor(_) | Target::Timer(_) => unreachable!("these are no addresses"),
        }
    }

    async fn request(&mut self, op: OpId, act: &Act, server: &ServerRef<Desk>, timeout: Duration) -> Answer {
        let text = payload::text(op, act.bytes());
        let request = |then| Request { op, bytes: text.len(), text: text.clone(), then };
        let Act::Call { then, .. } = act else {
            return Answer::of(self.context.cast(server, request(Handling::Reply)).await);
        };

        match self.context.call_timeout(server, request(*then), timeout).await {
            Ok(reply) if reply == request(*then) => Answer::Done,
            Ok(reply) => {
                let details =
                    format!("the call {op} got a reply of {} bytes for {}", reply.text.len(), reply.op);
                self.stage.wrong("a call gets its own reply, whole", details);
                Answer::Done
            }
            Err(error) => error.into(),
        }
    }

    pub(super) fn timer_or_alias(&mut self, act: &Act) {
        let Self { stage, context, role, aliases, timers, .. } = self;
        let me = context.pid();
        let runtime = context.runtime();

        match act {
            Act::Timer { to, ms, repeats } => {
                let Some(to) = stage.resolve_pid(to, Via::Pid) else { return };
                let delay = Duration::from_millis((*ms).max(1));
                stage.at_once(me, act, Some(Target::Pid(to)), |op| {
                    let body = payload::write(op, 0);
                    let timer = if *repeats {
                        runtime.send_interval(to, body, delay)
                    } else {
                        runtime.send_after(to, body, delay)
                    };
                    timers.push((op, timer));
                    Answer::Done
                });
            }
            Act::Cancel => {
                let Some((op, timer)) = timers.pop() else { return };
                stage.at_once(me, act, Some(Target::Timer(op)), |_| {
                    Answer::Flag(runtime.cancel_timer(timer).is_some())
                });
            }
            Act::Alias { once } => stage.at_once(me, act, None, |_| {
                let alias = if *once { context.alias_once() } else { context.alias() };
                aliases.push(alias);
                stage.publish_alias(role, alias, me);
                Answer::Alias(alias)
            }),
            Act::Unalias => {
                let Some(alias) = aliases.pop() else { return };
                stage.at_once(me, act, Some(Target::Alias { alias, owner: me }), |_| {
                    Answer::Flag(context.unalias(alias))
                });
            }
            _ => {}
        }
    }
}

fn server_at(target: &Target) -> Option<ServerRef<Desk>> {
    match target {
        Target::Pid(pid) => Some(ServerRef::from_pid(*pid)),
        Target::Name { node, name } => ServerRef::on(node, name).ok(),
        Target::Global { name, .. } => ServerRef::global(name).ok(),
        _ => None,
    }
}
