//! Decides which shards this node asks for, and which it gives up.
//!
//! It remembers little. After each change it looks at the names and groups as they are, and acts on the [`Plan`] for those.

use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta::actor::SpawnOptions;
use regatta::cluster::NotReady;
use regatta::server::{LocalOnly, ServerOptions};
use regatta::{Context, ExitReason, Pid, Received, ServerRef};
use tokio::sync::mpsc;

use super::leader::Leader;
use super::shedding::Shedding;
use super::start::spawn_helpers;
use crate::host::Host;
use crate::host::alarm;
use crate::host::commits::committer;
use crate::host::handlers::activation::Activate;
use crate::host::health::findings::Concern;
use crate::host::operator::server::OperationServer;
use crate::host::peers::clocks;
use crate::host::peers::peer_server::PeerServer;
use crate::host::peers::reach::{self, BackOff};
use crate::host::queries::query_server::QueryServer;
use crate::host::shards::opener::Opener;
use crate::host::shards::shard::{Notice, Shard};
use crate::host::store_wait::may_take_shards;
use crate::host::terms::term::Channels;
use crate::placement::{Candidate, Plan, mix, shard_name};
use crate::time::sleep;

pub(crate) struct Balancer {
    ctx: Context,
    host: Arc<Host>,
    channels: Channels,
    activate: Activate,
    group: String,
    shards: Vec<Watched>,
    /// Since when the balancer is in the group.
    joined_at: Option<Instant>,
    shedding: Shedding,
    leader: Leader,
    /// It takes no shards before this, because its workers were blocked.
    rests_until: Instant,
    back_off: BackOff,
}

/// One shard, as the balancer knows it.
struct Watched {
    name: String,
    /// The process that holds it here, or asks for it.
    process: Option<Pid>,
    is_closing: bool,
    /// Since when it has no owner that this node reaches.
    free_since: Option<Instant>,
    not_before: Instant,
}

impl Balancer {
    pub(crate) async fn run(ctx: Context, host: Arc<Host>, activate: Activate) -> ExitReason {
        ctx.trap_exit(true);
        host.node.add_entity_desk(&host);
        let mut balancer = Self::new(ctx, host, activate);
        balancer.ctx.monitor_group(&balancer.group);
        // Without it, other nodes send this host no new operations.
        let _refused = balancer.ctx.join_group(balancer.host.layout.all_group(balancer.host.kind));

        let mut changes = balancer.host.node.changes();
        let mut ended = std::pin::pin!(balancer.host.node.ended());
        loop {
            balancer.host.terms.goodbyes.lock().catch_up(&balancer.host.node);
            let is_settled = balancer.look().await;
            let mut received = tokio::select! {
                biased;
                () = &mut ended => return ExitReason::Shutdown,
                received = balancer.ctx.recv_timeout(if is_settled { LOOK_EVERY } else { LOOK_SOON }) => received,
                _ = changes.changed() => None,
            };

            // Changes come in bursts.
            sleep(&balancer.host.runtime, GATHER).await;
            changes.mark_unchanged();
            loop {
                if let Some(Received::Exit { from, reason }) = received
                    && let Err(reason) = balancer.exited(from, reason)
                {
                    return reason;
                }
                received = balancer.ctx.recv_timeout(Duration::ZERO).await;
                if received.is_none() {
                    break;
                }
            }
        }
    }

    fn new(ctx: Context, host: Arc<Host>, activate: Activate) -> Self {
        let committer = committer::join(&ctx, &host);
        let (announcer, events) = mpsc::unbounded_channel();
        let runtime = &host.runtime;
        let helper = |role| SpawnOptions {
            label: Some(format!("{role} of {}", host.kind)),
            link: Some(ctx.pid()),
            ..SpawnOptions::default()
        };
        runtime.spawn_with(helper("announcer"), |ctx| committer::announce(ctx, events));
        runtime.spawn_with(helper("alarm"), |ctx| alarm::ring(ctx, host.clone()));
        runtime.spawn_with(helper("prober"), |_| reach::watch(host.clone()));
        runtime.spawn_with(helper("clock check"), |_| clocks::watch(host.clone()));

        let options =
            ServerOptions { label: Some(format!("steward of {}", host.kind)), ..ServerOptions::default() };
        let peer_server = runtime.spawn_server::<PeerServer>(options, host.clone()).pid();
        ctx.link(peer_server);
        host.servers.peer.get_or_init(|| peer_server);

        if host.store().is_some() {
            ctx.link(QueryServer::spawn(&host));
        }
        ctx.link(OperationServer::spawn(&host));
        spawn_helpers(&ctx, &host);

        let now = runtime.clock().now();
        let watch = |shard| Watched {
            name: shard_name(host.kind, shard),
            process: None,
            is_closing: false,
            free_since: None,
            not_before: now,
        };
        Self {
            shards: (0..host.layout.shards).map(watch).collect(),
            group: host.layout.group(host.kind),
            channels: Channels { committer, announcer },
            joined_at: None,
            shedding: Shedding::new(now),
            leader: Leader::default(),
            ctx,
            back_off: BackOff::default(),
            rests_until: now,
            host,
            activate,
        }
    }

    /// Notes the end of a shard. Any other exit signal ends the balancer, and all that is linked to it.
    fn exited(&mut self, from: Pid, reason: ExitReason) -> Result<(), ExitReason> {
        let now = self.host.runtime.clock().now();
        if let Some(shard) = self.shards.iter_mut().find(|shard| shard.process == Some(from)) {
            shard.process = None;
            shard.is_closing = false;
            shard.not_before =
                now + RETRY_PAUSE * (2 + mix(from.incarnation().raw() ^ from.serial()) % 4) as u32 / 4;
            return Ok(());
        }

        match reason {
            ExitReason::Normal => return Ok(()),
            ExitReason::Shutdown => {}
            _ => {
                tracing::error!(kind = self.host.kind, %from, %reason, "the node hosts these entities no more; restart it");
            }
        }
        Err(reason)
    }

    /// Acts on the cluster as it is now. Returns whether there is nothing to wait for.
    async fn look(&mut self) -> bool {
        let readiness = self.host.node.readiness();
        let is_leaving = readiness.reasons().contains(&NotReady::Leaving);
        let disagreement = self.host.layout.disagreement(&self.host.runtime, self.host.kind);
        let now = self.host.now();
        if self.host.health.blockers.take_given_up() {
            self.rests_until = now + self.back_off.next(now);
            self.back_off.ended(self.rests_until);
        }

        // Without a store, its shards have ended with the lease. With one, the prober decides.
        let has_no_lease = self.host.store().is_none() && !self.host.node.has_lease();
        let cannot_serve =
            self.host.health.findings.has(Concern::Cut) || has_no_lease || now < self.rests_until;
        let steps_down = is_leaving || disagreement.is_some() || cannot_serve;
        self.host.health.findings.set(Concern::Disagreement, disagreement);
        self.host
            .health
            .findings
            .set(Concern::Stuck, self.host.health.slow_handlers.stuck(self.host.kind, now));
        let blockers = &self.host.health.blockers;
        self.host
            .health
            .findings
            .set_about(Concern::Refused, blockers.first_refused(now).zip(blockers.concern(now)));
        self.host.health.findings.expire(now);
        let cannot_open = self.host.health.findings.has(Concern::Unopened);
        self.leader.announce(&self.ctx, &self.host);
        self.set_member(may_take_shards(&readiness) && !steps_down && !cannot_open);

        if cannot_serve {
            // Their calls would not be committed anyway.
            self.host.terms.all().iter().for_each(|term| term.end());
        }
        if steps_down {
            self.host.health.findings.set(Concern::NoOwner, None);
            self.shards.iter_mut().for_each(|shard| shard.is_closing = shard.process.is_some());
        }
        if cannot_open {
            for (number, shard) in (0..).zip(&mut self.shards) {
                shard.is_closing |= shard.process.is_some() && self.host.terms.of(number).is_none();
            }
        }
        let is_settled = steps_down || self.follow_plan();

        // Each time, because a full mailbox refuses it.
        for pid in self.shards.iter().filter(|shard| shard.is_closing).filter_map(|shard| shard.process) {
            let _ended = self.ctx.cast(&ServerRef::<Shard>::from_pid(pid), LocalOnly(Notice::Close)).await;
        }
        is_settled
    }

    fn set_member(&mut self, is_member: bool) {
        if !is_member {
            self.ctx.leave_group(&self.group);
            self.joined_at = None;
        } else if self.joined_at.is_none() && self.ctx.join_group(&self.group).is_ok() {
            self.joined_at = Some(self.host.runtime.clock().now());
        }
    }

    /// Asks for the free shards whose turn has come, or gives up some. Returns whether all are where they should be.
    fn follow_plan(&mut self) -> bool {
        let now = self.host.runtime.clock().now();
        let (balancers, candidates) = self.hosts();
        let owners = self.owners(&balancers, now);
        self.report_free(now);

        let own = balancers.iter().position(|balancer| *balancer == self.ctx.pid());
        let Some((own, joined_at)) = own.zip(self.joined_at) else { return true };
        // Nodes that start together first see each other.
        if now < joined_at + LOOK_SOON {
            return false;
        }

        let mut plan = Plan::new(&candidates, &owners);
        let of_leader = self.leader.owners(&balancers);
        let leader = of_leader.as_ref().map(|owners| Plan::new(&candidates, owners));
        if owners.iter().all(Option::is_some) {
            return match leader {
                None => self.shed(plan, balancers, own, now),
                // Otherwise a shard could move twice.
                Some(leader)
                    if of_leader.iter().flatten().any(Option::is_none) || !leader.is_within_bounds() =>
                {
                    false
                }
                Some(leader) => self.shed_for_leader(&plan, &leader, balancers, own, now),
            };
        }

        leader.iter().for_each(|leader| plan.follow(leader));
        for number in 0..self.shards.len() {
            let shard = &self.shards[number];
            let is_turn = |since| now >= since + TURN * plan.rank(number, own) as u32;
            if shard.process.is_none() && now >= shard.not_before && shard.free_since.is_some_and(is_turn) {
                self.shards[number].process = Some(self.ask_for(number as u32));
            }
        }
        false
    }

    /// The ready hosts that this node reaches, in the same order on all nodes.
    fn hosts(&self) -> (Vec<Pid>, Vec<Candidate>) {
        let runtime = &self.host.runtime;
        let mut balancers = runtime.group_members(&self.group);
        balancers.sort_unstable();

        let candidate = |balancer| {
            let name = runtime.node_of(balancer)?;
            let version = self.host.node.version_of(name.as_str()).unwrap_or_default();
            Some((balancer, Candidate::new(name.as_str(), &version)))
        };
        balancers.into_iter().filter_map(candidate).unzip()
    }

    /// For each shard, the index of the host that owns it. Notes since when it is free.
    fn owners(&mut self, balancers: &[Pid], now: Instant) -> Vec<Option<usize>> {
        let owner = |shard: &mut Watched| {
            // Whether a node that this one does not reach still has its lease, only the voters know.
            let holder = self
                .host
                .node
                .whereis_global_pid(&shard.name)
                .filter(|pid| self.host.runtime.node_of(*pid).is_some());
            shard.free_since = holder.is_none().then(|| shard.free_since.unwrap_or(now));
            let holder = holder.filter(|_| !shard.is_closing)?;
            balancers.iter().position(|balancer| balancer.incarnation() == holder.incarnation())
        };
        self.shards.iter_mut().map(owner).collect()
    }

    fn report_free(&self, now: Instant) {
        let mut free =
            self.shards.iter().filter(|shard| shard.free_since.is_some_and(|since| now >= since + FREE_LONG));
        let text = free.next().map(|first| match free.count() {
            0 => format!("the shard {} has no owner that this node reaches", first.name),
            more => format!("the shard {} and {more} more have no owner that this node reaches", first.name),
        });
        self.host.health.findings.set(Concern::NoOwner, text);
    }

    fn ask_for(&self, shard: u32) -> Pid {
        let opener = Opener { host: self.host.clone(), channels: self.channels.clone(), shard };
        let label = Some(format!("shard {shard} of {}", self.host.kind));
        let options = ServerOptions { label, ..ServerOptions::default() };
        let pid = self.host.runtime.spawn_server::<Shard>(options, (opener, self.activate)).pid();
        self.ctx.link(pid);
        pid
    }

    /// Returns whether there was nothing to give up.
    fn shed(&mut self, plan: Plan<'_>, balancers: Vec<Pid>, own: usize, now: Instant) -> bool {
        if plan.is_within_bounds() {
            self.shedding.settled();
        }

        let unevenness = plan.unevenness();
        self.give_up(&plan.surplus(own, SHED_MAX), balancers, unevenness, now)
    }

    /// The same for the shards that the leader has on another node.
    fn shed_for_leader(
        &mut self,
        plan: &Plan<'_>,
        leader: &Plan<'_>,
        balancers: Vec<Pid>,
        own: usize,
        now: Instant,
    ) -> bool {
        let misplaced: Vec<_> =
            (0..self.shards.len()).filter(|shard| plan.homes()[*shard] != leader.homes()[*shard]).collect();
        if misplaced.is_empty() {
            self.shedding.settled();
        }

        let surplus: Vec<_> =
            misplaced.iter().copied().filter(|shard| plan.homes()[*shard] == own).take(SHED_MAX).collect();
        self.give_up(&surplus, balancers, misplaced.len(), now)
    }

    /// `unevenness` must fall with each useful move. Returns whether there was nothing to give up.
    fn give_up(&mut self, surplus: &[usize], balancers: Vec<Pid>, unevenness: usize, now: Instant) -> bool {
        if !surplus.is_empty() && self.shedding.allows(balancers, unevenness, now) {
            for number in surplus {
                let shard = &mut self.shards[*number];
                shard.is_closing = shard.process.is_some();
            }
        }
        surplus.is_empty()
    }
}

/// The longest time between two looks, and that while shards are on their way.
const LOOK_EVERY: Duration = Duration::from_secs(1);
const LOOK_SOON: Duration = Duration::from_millis(100);
/// Names change in bursts.
const GATHER: Duration = Duration::from_millis(10);
/// How long each host has to get a free shard before the next one asks too.
const TURN: Duration = Duration::from_secs(1);
/// About how long a node waits before it asks for a shard that it has lost, or did not get.
const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// A node gives up so many shards at a time.
const SHED_MAX: usize = 4;
/// When a shard without an owner is reported.
const FREE_LONG: Duration = Duration::from_secs(3);
