//! The server that answers other hosts.

use std::sync::Arc;
use std::time::Duration;

use regatta::{Context, ExitReason, Next, Pid, ReplyTo, Server, ServerRef};
use serde::{Deserialize, Serialize};

use super::reach;
use crate::host::Host;
use crate::host::terms::waiters::{self, Waiter};
use crate::placement::{clocks_group, peer_servers_group};
use crate::protocol::{Place, RequestId};

pub(crate) struct PeerServer {
    host: Arc<Host>,
    /// The probe of the store that is under way. There is at most one.
    probe: Option<Pid>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Question {
    /// Which handlers wait for this entity, for the search of the call `id` to the entity `to`.
    Waiters { key: String, to: Place, id: RequestId },
    /// Fail this nested call if it is still in its queue.
    Withdraw { key: String, id: RequestId, path: String },
    /// Whether the node reaches the store now.
    Probe,
    /// These entities, each with its label and its process, block every worker of a node.
    Blocked(Vec<(String, Pid)>),
    /// Whether the node reaches the store now, and opens and commits without trouble.
    Opens,
    /// The wall clock of the node. Only the servers in the group of clocks know this question.
    Time,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Reply {
    Done,
    Waiters(Vec<Waiter>),
    Reaches(bool),
    Time { unix_us: u64 },
}

/// `None` if the peer server does not answer.
pub(crate) async fn ask(host: &Host, peer_server: Pid, question: Question) -> Option<Reply> {
    host.runtime
        .call_timeout(&ServerRef::<PeerServer>::from_pid(peer_server), question, ANSWER_WITHIN)
        .await
        .ok()
}

/// The peer servers of the other nodes that take shards.
pub(crate) fn of_other_hosts(host: &Host) -> Vec<Pid> {
    let balancers = host.runtime.group_members(host.layout.group(host.kind));
    let mut peer_servers = host.runtime.group_members(peer_servers_group(host.kind));
    peer_servers.retain(|peer_server| {
        let node = peer_server.incarnation();
        node != host.runtime.incarnation() && balancers.iter().any(|balancer| balancer.incarnation() == node)
    });
    peer_servers
}

impl Server for PeerServer {
    type Args = Arc<Host>;
    type Call = Question;
    type Reply = Reply;
    type Cast = Question;

    const DROPS_ABANDONED_CALLS: bool = true;
    const HAS_SPANS: bool = false;

    async fn init(host: Arc<Host>, ctx: &mut Context) -> Result<Self, ExitReason> {
        // The name is for access control lists, which grant by name.
        let _taken = ctx.register(format!("entities/{}/steward", host.kind));
        for group in [peer_servers_group(host.kind), clocks_group(host.kind)] {
            if let Err(error) = ctx.join_group(group) {
                tracing::warn!(kind = host.kind, %error, "other hosts and operators cannot ask this one");
            }
        }
        Ok(Self { host, probe: None })
    }

    async fn call(&mut self, question: Question, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        match question {
            Question::Probe | Question::Opens
                if self.probe.is_none_or(|probe| !ctx.runtime().is_alive(probe)) =>
            {
                let host = self.host.clone();
                let probe = |_| async move {
                    caller.reply(Reply::Reaches(match question {
                        Question::Opens => reach::opens(&host).await,
                        _ => reach::probe(&host).await.is_ok(),
                    }));
                };
                self.probe = Some(ctx.spawn(probe).pid());
            }
            question => caller.reply(self.answer(question)),
        }
        Next::Continue
    }

    async fn cast(&mut self, question: Question, _: &mut Context) -> Next {
        self.answer(question);
        Next::Continue
    }
}

impl PeerServer {
    fn answer(&self, question: Question) -> Reply {
        let host = &self.host;
        match question {
            Question::Waiters { key, to, id } => return Reply::Waiters(host.terms.waiters.of(&key, &to, id)),
            Question::Probe | Question::Opens => return Reply::Reaches(false),
            Question::Time => return Reply::Time { unix_us: host.now_us() },
            Question::Withdraw { key, id, path } => waiters::withdraw(host, &key, id, &path),
            Question::Blocked(culprits) => host.health.blockers.note(culprits, host.now()),
        }
        Reply::Done
    }
}

/// A host answers from memory, so one that takes longer is lost or blocked.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
