//! `forget`: makes the cluster give up nodes that are lost.
//!
//! Nothing is changed until no node sees a sign of life of any of them. Then each node that knows one is asked, so that
//! each checks the right and writes its own audit line. Nodes also tell each other, which reaches those that refuse the
//! request.
//!
//! The result has a row for each lost node, with the keys `node`, `forgotten_on` and `remembered_on`. The exit code is
//! 2 if a node did not answer, or still remembers a lost node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use regatta::attach::{AttachError, Forget, GetStatus, Peer, Request};
use regatta::cluster::{MemberStatus, Right};
use regatta_text::diagnostic::nearest;

use crate::inquiry::{ByNode, Inquiry, Result, failure};
use crate::response::{Failure, Response, some_of};
use crate::table::Value::List;
use crate::table::{Table, row};

/// Make all nodes forget lost ones, so that those no longer count as voters.
///
/// Forget only nodes that have ended. If one is only cut off, both sides may reach a majority and run the same unique
/// process, until they are connected again.
#[derive(Debug, Clone, Args)]
pub struct ForgetNodes {
    /// The lost nodes.
    #[arg(value_name = "NODE", required_unless_present = "lost")]
    nodes: Vec<String>,
    /// Forget every node that is lost to all others.
    #[arg(long, conflicts_with = "nodes")]
    lost: bool,
    /// Check the rights and show the nodes, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

/// What the nodes know of each other before anything is changed.
struct Survey {
    /// The members that each node knows.
    peers: ByNode<Vec<Peer>>,
    /// Why each other node has not told.
    silent: ByNode<Failure>,
}

/// What one node has made of the requests.
struct Outcome<'a> {
    node: &'a str,
    /// The lost nodes that it was to forget.
    asked: Vec<&'a str>,
    /// Those that it has not forgotten, as far as is known.
    remembered: Vec<&'a str>,
    /// Why it has not carried out a request.
    failure: Option<Failure>,
}

impl ForgetNodes {
    pub(super) async fn run(&self, inquiry: &Inquiry) -> Result {
        let mut survey = Survey::of(inquiry).await;
        let chosen = self.choose(inquiry, &survey).await;

        // That a lost node does not answer is no failure.
        survey.silent.retain(|node, _| !chosen.as_ref().is_ok_and(|lost| lost.contains(node)));
        std::mem::take(&mut survey.silent).into_values().for_each(|failure| inquiry.fail(failure));
        let lost = chosen?;

        let requests = survey.peers.iter().map(|(node, peers)| {
            let asked = lost.iter().map(String::as_str).filter(|name| remembers(peers, name));
            self.ask(inquiry, node, asked.collect())
        });
        let mut outcomes = join_all(requests).await;
        if !self.dry_run && outcomes.iter().any(|outcome| outcome.remembered.len() < outcome.asked.len()) {
            join_all(outcomes.iter_mut().map(|outcome| outcome.await_gossip(inquiry))).await;
        }

        for outcome in outcomes.iter().filter(|outcome| !outcome.remembered.is_empty()) {
            outcome.failure.iter().for_each(|failure| inquiry.fail(failure.clone()));
        }
        Ok(self.response(&lost, &outcomes))
    }

    /// The nodes to forget. It is an error if one that was named is unknown, or may be running.
    async fn choose(&self, inquiry: &Inquiry, survey: &Survey) -> Result<BTreeSet<String>> {
        if survey.peers.is_empty() {
            return Err("no node has listed its members, so nothing was forgotten".to_owned().into());
        }

        let known = survey.peers.values().flatten();
        let names: BTreeSet<&str> = if self.lost {
            known.filter(|peer| !has_left(peer)).map(|peer| peer.name.as_str()).collect()
        } else {
            self.nodes.iter().map(String::as_str).collect()
        };
        let objections = join_all(names.iter().map(|name| survey.objection(inquiry, name))).await;

        let mut lost = BTreeSet::new();
        for (name, objection) in names.into_iter().zip(objections) {
            match objection {
                None => drop(lost.insert(name.to_owned())),
                Some(_) if self.lost => {}
                Some(objection) => return Err(format!("nothing was forgotten: {objection}").into()),
            }
        }
        Ok(lost)
    }

    /// Asks one node to forget others, one by one. It stops at a failure, which the next request would only repeat.
    async fn ask<'a>(&self, inquiry: &Inquiry, node: &'a str, asked: Vec<&'a str>) -> Outcome<'a> {
        for (done, name) in asked.iter().enumerate() {
            let mut request = Forget::default();
            request.node = (*name).to_owned();
            request.dry_run = self.dry_run;

            if let Err(error) = inquiry.exchange(node, &request, false).await {
                let remembered = asked[done..].to_vec();
                return Outcome { node, asked, remembered, failure: Some(explain(node, &error)) };
            }
        }
        Outcome { node, asked, remembered: Vec::new(), failure: None }
    }

    fn response(&self, lost: &BTreeSet<String>, outcomes: &[Outcome<'_>]) -> Response {
        let mut table = Table::default();
        let mut lines = Vec::new();
        let mut has_effect = false;
        for name in lost {
            let asked = outcomes.iter().filter(|outcome| outcome.asked.contains(&name.as_str()));
            let (kept, forgot): (Vec<_>, Vec<_>) =
                asked.partition(|outcome| outcome.remembered.contains(&name.as_str()));
            let [kept, forgot] = [kept, forgot]
                .map(|outcomes| outcomes.iter().map(|outcome| outcome.node.to_owned()).collect::<Vec<_>>());

            lines.push(self.line(name, &forgot, &kept));
            has_effect |= !forgot.is_empty();
            row!(table, node = name.as_str(), forgotten_on = List(forgot), remembered_on = List(kept));
        }

        let told =
            outcomes.iter().filter(|outcome| outcome.failure.is_some() && outcome.remembered.is_empty());
        let told: Vec<&str> = told.map(|outcome| outcome.node).collect();
        if !told.is_empty() {
            lines.push(format!(
                "{} did not take the request, but heard of it from other nodes",
                some_of(&told)
            ));
        }
        if lost.is_empty() {
            lines.push("no node is lost".to_owned());
        }
        if has_effect {
            lines.extend(CONSEQUENCES.map(str::to_owned));
        }

        let summary = BTreeMap::from([("dry_run", self.dry_run.into())]);
        Response { table, lines, summary, ..Response::default() }
    }

    /// On which nodes `name` is forgotten, and on which it is not.
    fn line(&self, name: &str, forgot: &[String], kept: &[String]) -> String {
        let (did, did_not) = if self.dry_run {
            ("dry run: would forget", "dry run: could not forget")
        } else {
            ("forgot", "could not forget")
        };
        match (forgot, kept) {
            ([], []) => format!("{name} has left, or was forgotten before"),
            (_, []) => format!("{did} {name} on {}", some_of(forgot)),
            ([], _) => format!("{did_not} {name} on {}", some_of(kept)),
            _ => format!("{did} {name} on {}, but not on {}", some_of(forgot), some_of(kept)),
        }
    }
}

impl Survey {
    async fn of(inquiry: &Inquiry) -> Self {
        let nodes = inquiry.answering();
        let answers = join_all(nodes.iter().map(|node| inquiry.peers(node))).await;

        let mut survey = Self { peers: ByNode::new(), silent: ByNode::new() };
        for (node, answer) in nodes.into_iter().zip(answers) {
            match answer {
                Ok(peers) => drop(survey.peers.insert(node.to_owned(), peers)),
                Err(failure) => drop(survey.silent.insert(node.to_owned(), failure)),
            }
        }
        survey
    }

    /// Why a node must not be forgotten.
    async fn objection(&self, inquiry: &Inquiry, name: &str) -> Option<String> {
        // The operator may reach a node that is cut off from the others.
        if self.peers.contains_key(name) || self.silent.contains_key(name) && is_running(inquiry, name).await
        {
            return Some(format!("{name} is running; `drain {name}` makes it leave"));
        }

        let mut is_known = false;
        for (node, peers) in &self.peers {
            let Some(peer) = peers.iter().find(|peer| peer.name == name) else { continue };
            is_known = true;
            if !matches!(
                peer.member_status(),
                Some(MemberStatus::Down | MemberStatus::Discovered | MemberStatus::Left)
            ) {
                return Some(format!(
                    "{name} may be running, because it is {} for {node}; see `why-down {name}`",
                    peer.status
                ));
            }
        }
        if is_known {
            return None;
        }

        let known = self.peers.values().flatten().map(|peer| peer.name.as_str());
        let help = nearest(name, known).map_or_else(
            || "`check` lists the lost nodes".to_owned(),
            |near| format!("did you mean `{near}`?"),
        );
        Some(format!("no node knows `{name}`; {help}"))
    }
}

impl Outcome<'_> {
    /// Gives a node that has not taken a request a moment to hear of it from the others.
    async fn await_gossip(&mut self, inquiry: &Inquiry) {
        for _ in 0..GOSSIP_LOOKS {
            if self.remembered.is_empty() || !inquiry.wait(GOSSIP_PAUSE).await {
                return;
            }
            let Ok(peers) = inquiry.peers(self.node).await else { return };
            self.remembered.retain(|name| remembers(&peers, name));
        }
    }
}

/// Whether a node answers the operator, if only with a denial.
async fn is_running(inquiry: &Inquiry, node: &str) -> bool {
    let answer = inquiry.exchange(node, &GetStatus {}, false).await;
    matches!(answer, Ok(_) | Err(AttachError::Denied | AttachError::Limited))
}

fn remembers(peers: &[Peer], name: &str) -> bool {
    peers.iter().any(|peer| peer.name == name && !has_left(peer))
}

fn has_left(peer: &Peer) -> bool {
    peer.member_status() == Some(MemberStatus::Left)
}

/// Why a node has not carried out a request, with the remedy.
fn explain(node: &str, error: &AttachError) -> Failure {
    let mut failure = failure(node, error, Forget::KIND, false);
    if matches!(error, AttachError::Denied) {
        failure.error = format!(
            "{error}; this needs the rights `attach:operate` and `{}`, which a grant must name in full",
            Right::Forget
        );
    }
    failure
}

/// Gossip takes one trip between two nodes. A second of looks covers a long path and a lost packet.
const GOSSIP_LOOKS: u32 = 10;
const GOSSIP_PAUSE: Duration = Duration::from_millis(100);
const CONSEQUENCES: [&str; 2] = [
    "a forgotten node counts as a voter for two more leases, about 6s by default",
    "make sure that it has ended: if it is only cut off, both sides may run the same unique process",
];
