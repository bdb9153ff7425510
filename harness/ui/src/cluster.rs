//! The attached cluster. Nodes are asked only while a page shows them, and all pages share the answers.
//!
//! Each part of the page is refreshed once a second, and `check` every 3 s. If a part would take more than 1 % of a
//! core at that rate, it is refreshed less often, down to once a minute.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use parking_lot::Mutex;
use regatta::attach::{Answer, Entry, EntryPage, ListEntries, ListPeers, Pages, Peer};
use regatta::{NodeId, Pid};
use regatta_console::{Command, Console, Response};
use regatta_scenario::Words;
use regatta_scenario::document::live::{
    Belief, ConnectionGauge, FRAME_NAMES_MAX, Frame, Gauges, NodeState, RecentLoss, RunState,
};

/// A node that takes longer is drawn as silent, so that it does not hold up the picture.
const ANSWER_WITHIN: Duration = Duration::from_millis(1_500);
pub(crate) const REFRESH_EVERY: Duration = Duration::from_secs(1);
const CHECK_EVERY: Duration = Duration::from_secs(3);
/// Peers that are read from one node.
const PEERS_MAX: u32 = 10_000;
const CACHED_MAX: usize = 64;

/// The pause after a refresh: long enough to keep refreshes below 1 % of a core.
pub(crate) fn pause(least: Duration, work: Duration) -> Duration {
    work.saturating_mul(100).clamp(least, Duration::from_secs(60))
}

pub(crate) struct Attached {
    pub(crate) console: Console,
    pub(crate) may_operate: bool,
    started: Instant,
    /// The last frame, and when it expires. Locked while the next is made.
    frame: tokio::sync::Mutex<(Frame, Instant)>,
    /// By node.
    losses: Mutex<BTreeMap<String, RecentLoss>>,
    /// Responses by command, and when they expire.
    cache: Mutex<BTreeMap<String, (Response, Instant)>>,
    /// The last `check`, and when the next is due unless it is under way.
    check: Mutex<(Option<Response>, Option<Instant>)>,
    pub(crate) last_action: Mutex<Option<Arc<Action>>>,
}

/// The command of a button.
pub(crate) struct Action {
    pub(crate) verb: String,
    pub(crate) pid: String,
    pub(crate) response: OnceLock<Response>,
}

impl Attached {
    pub(crate) fn new(console: Console, may_operate: bool) -> Self {
        Self {
            console,
            may_operate,
            started: Instant::now(),
            frame: (Frame::default(), Instant::now()).into(),
            losses: Mutex::default(),
            cache: Mutex::default(),
            check: Mutex::new((None, Some(Instant::now()))),
            last_action: Mutex::default(),
        }
    }

    pub(crate) async fn run(&self, words: &[&str]) -> Response {
        match Command::from_words(words) {
            Ok(command) => self.console.clone().run(&command).await,
            Err(mistake) => Response { failures: vec![mistake.into()], ..Response::default() },
        }
    }

    /// Like [`run`](Self::run), but repeats the last response during its [`pause`].
    pub(crate) async fn cached(&self, words: &[&str]) -> Response {
        let command = format!("{words:?}");
        self.cache.lock().retain(|_, (_, expires)| *expires > Instant::now());
        if let Some((response, _)) = self.cache.lock().get(&command) {
            return response.clone();
        }
        let response = self.run(words).await;
        let mut cache = self.cache.lock();
        if cache.len() >= CACHED_MAX {
            cache.pop_first();
        }
        cache.insert(command, (response.clone(), Instant::now() + pause(REFRESH_EVERY, response.cost.work)));
        response
    }

    /// Returns the last `check`, and starts the next one if it is due.
    pub(crate) fn check(self: &Arc<Self>) -> Option<Response> {
        let mut check = self.check.lock();
        if check.1.take_if(|due| *due <= Instant::now()).is_some() {
            let this = self.clone();
            tokio::spawn(async move {
                let response = this.run(&["check"]).await;
                let due = Instant::now() + pause(CHECK_EVERY, response.cost.work);
                *this.check.lock() = (Some(response), Some(due));
            });
        }
        check.0.clone()
    }

    /// Starts the command of a button.
    pub(crate) fn act(self: &Arc<Self>, verb: String, pid: Pid) -> Result<(), String> {
        let options: &[&str] = match verb.as_str() {
            "trace" => &["--follow", "--time=5s", "--count=12"],
            "suspend" | "resume" | "kill" if self.may_operate => &[],
            _ => return Err("This page only observes. Start `regatta ui` with --operate.".to_owned()),
        };
        let action = Arc::new(Action { verb, pid: pid.to_string(), response: OnceLock::new() });
        *self.last_action.lock() = Some(action.clone());
        let this = self.clone();
        tokio::spawn(async move {
            let response = this.run(&[&[action.verb.as_str(), &action.pid], options].concat()).await;
            action.response.get_or_init(|| response);
        });
        Ok(())
    }

    /// The cluster, in the form of a run's frame.
    pub(crate) async fn frame(&self) -> Frame {
        let (frame, expires) = &mut *self.frame.lock().await;
        if *expires <= Instant::now() {
            let all = self.console.attach.nodes();
            self.losses.lock().retain(|name, _| all.iter().any(|node| node.name.as_str() == name));
            let asked: Vec<_> = all.iter().map(|node| self.look_at(node, &all)).collect();
            let (nodes, gauges, costs): (_, _, Vec<_>) = join_all(asked).await.into_iter().collect();
            *frame = Frame { state: RunState { nodes, ..RunState::default() }, gauges, ..Frame::default() };
            *expires = Instant::now() + pause(REFRESH_EVERY, costs.into_iter().max().unwrap_or_default());
        }
        frame.clone()
    }

    async fn look_at(&self, node: &NodeId, all: &[NodeId]) -> (NodeState, Gauges, Duration) {
        let name = node.name.to_string();
        let Ok(Some((peers, answer))) = tokio::time::timeout(ANSWER_WITHIN, self.ask(&name)).await else {
            return (
                NodeState { name, trouble: Some("no answer".to_owned()), ..NodeState::default() },
                Gauges::default(),
                Duration::ZERO,
            );
        };
        let belief = |other: &NodeId| {
            let status = peers
                .iter()
                .find(|peer| peer.name == other.name.as_str())
                .and_then(|peer| Belief::from_name(&peer.status));
            if other == node { Belief::Up } else { status.unwrap_or_default() }
        };
        let holder = |entry: Entry| {
            let incarnation = entry.processes.first()?.incarnation;
            let node = all.iter().find(|node| node.incarnation.raw() == incarnation);
            Some((entry.name, node.map_or("an unknown node", |node| node.name.as_str()).to_owned()))
        };
        let (beliefs, names) =
            (all.iter().map(belief).collect(), answer.reply.entries.into_iter().filter_map(holder).collect());
        let connections = peers.into_iter().filter_map(|peer| self.gauge(&name, peer)).collect();
        let gauges = Gauges { connections, load: None };
        (NodeState { name, beliefs, names, ..NodeState::default() }, gauges, answer.cost)
    }

    async fn ask(&self, node: &str) -> Option<(Vec<Peer>, Answer<EntryPage>)> {
        let attach = &self.console.attach;
        let mut pages = Pages::new(ListPeers::default(), PEERS_MAX);
        while let Some(request) = pages.request() {
            pages.add(attach.ask(node, request).await.ok()?.reply);
        }

        let names = ListEntries { max: FRAME_NAMES_MAX as u32, ..ListEntries::default() };
        Some((pages.take().peers, attach.ask(node, &names).await.ok()?))
    }

    fn gauge(&self, node: &str, peer: Peer) -> Option<ConnectionGauge> {
        let (connection, mut losses) = (peer.connection?, self.losses.lock());
        let (sent, lost) = (connection.sent_packets, connection.lost_packets);
        let loss =
            losses.entry(node.to_owned()).or_default().share(self.started.elapsed(), &peer.name, sent, lost);
        Some(ConnectionGauge { peer: peer.name, rtt_ns: connection.rtt_ns, loss })
    }
}
