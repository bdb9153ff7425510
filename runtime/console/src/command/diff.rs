//! `diff`: members, names and groups on which nodes disagree.
//!
//! It lists names only if the nodes disagree about them, and compares at most 500,000 names and 500,000 groups. To show a
//! partition, it has to reach nodes on both sides.

use std::collections::{BTreeMap, BTreeSet};

use regatta::attach::{
    DigestNames, Entry, EntryPage, EntryTable, GetStatus, ListEntries, ListNames, NAME_BUCKETS, Peer, Status,
};
use regatta::cluster::MemberStatus;

use crate::inquiry::{ByNode, Inquiry};
use crate::response::{Response, some_of};
use crate::table::Value::{List, Nanos};
use crate::table::{Table, row};

/// Names or groups that are read from all nodes together.
const ENTRIES_MAX: u32 = 500_000;
/// So many names are no larger than the digests of their buckets.
const NAMES_FEW: u64 = 200;

/// Something on which nodes disagree.
pub(super) struct Difference {
    /// `member`, `name` or `group`.
    pub(super) kind: &'static str,
    pub(super) name: String,
    /// The time since the last known change that has led to it.
    /// If a node has removed a name, this is an upper bound.
    pub(super) since_ns: u64,
    /// By digest and text of an opinion, the nodes that hold it.
    opinions: BTreeMap<(u64, String), Vec<String>>,
}

impl Difference {
    fn new(kind: &'static str, name: &str) -> Self {
        Self { kind, name: name.to_owned(), since_ns: u64::MAX, opinions: BTreeMap::new() }
    }

    fn add(&mut self, node: &str, opinion: (u64, String), since_ns: Option<u64>) {
        self.opinions.entry(opinion).or_default().push(node.to_owned());
        self.since_ns = self.since_ns.min(since_ns.unwrap_or(u64::MAX));
    }

    /// The nodes and their opinions, by the first of the nodes.
    fn sides(&self) -> BTreeMap<&Vec<String>, &str> {
        self.opinions.iter().map(|((_, opinion), nodes)| (nodes, opinion.as_str())).collect()
    }

    /// `up on a, b; down on c`
    pub(super) fn describe(&self) -> String {
        self.sides()
            .iter()
            .map(|(nodes, opinion)| format!("{opinion} on {}", some_of(nodes)))
            .collect::<Vec<_>>()
            .join("; ")
    }
}

pub(super) async fn run(inquiry: &Inquiry, limit: u32) -> Response {
    let (statuses, peers) = (inquiry.ask_all(&GetStatus {}).await, inquiry.all_peers().await);
    let mut differences = of_members(&peers);
    differences.extend(of_names_and_groups(inquiry, &statuses, &peers).await);
    let mut table = Table::default();
    for difference in differences.iter().take(limit as usize) {
        let Difference { kind, name, since_ns, .. } = difference;
        for (nodes, opinion) in difference.sides() {
            row!(
                table,
                kind = *kind,
                name = name.clone(),
                since_ns = Nanos(*since_ns),
                is = opinion,
                on = List(nodes.clone())
            );
        }
    }
    inquiry
        .findings(table, "the nodes that answered agree on members, names and groups")
        .with_more(differences.len() > limit as usize)
}

fn of_members(peers: &ByNode<Vec<Peer>>) -> Vec<Difference> {
    let members: BTreeSet<&str> = peers.values().flatten().map(|peer| peer.name.as_str()).collect();
    let difference = |member| {
        let mut difference = Difference::new("member", member);
        let starts = peers.values().flatten().filter(|peer| peer.name == member).map(|peer| peer.incarnation);
        let latest = starts.max();
        for (node, known) in peers {
            let peer = known.iter().find(|peer| peer.name == member);
            let status = match peer.map(|peer| (peer, peer.member_status())) {
                _ if node == member => MemberStatus::Up.as_str(),
                // The node has only heard of it.
                Some((_, Some(MemberStatus::Discovered))) => continue,
                None | Some((_, Some(MemberStatus::Left))) => "no member",
                Some((peer, Some(MemberStatus::Up))) if Some(peer.incarnation) < latest => {
                    "up (an earlier start)"
                }
                Some((peer, _)) => &peer.status,
            };
            difference.add(node, (0, status.to_owned()), peer.map(|peer| peer.since_ns));
        }
        difference
    };
    members.into_iter().map(difference).filter(|difference| difference.opinions.len() > 1).collect()
}

pub(super) async fn of_names_and_groups(
    inquiry: &Inquiry,
    statuses: &ByNode<Status>,
    peers: &ByNode<Vec<Peer>>,
) -> Vec<Difference> {
    let max = ENTRIES_MAX / inquiry.nodes.len().max(1) as u32;
    let mut differences = Vec::new();
    if let Some(buckets) = buckets_that_differ(inquiry, statuses).await {
        let first = ListNames { max, buckets, ..ListNames::default() };
        let names = inquiry.each(|node| inquiry.list(node, first.clone(), max)).await;
        differences = of_table(inquiry, "name", &names, peers);
    }

    let first = ListEntries { table: EntryTable::Groups.into(), max, ..ListEntries::default() };
    let groups = inquiry.each(|node| inquiry.list(node, first.clone(), max)).await;
    differences.extend(of_table(inquiry, "group", &groups, peers));
    differences
}

/// The value for [`ListNames::buckets`]. `None` if the nodes agree on all names.
async fn buckets_that_differ(inquiry: &Inquiry, statuses: &ByNode<Status>) -> Option<Vec<u32>> {
    let digests: BTreeSet<u64> = statuses.values().map(|status| status.names_digest).collect();
    if digests.len() <= 1 {
        return None;
    }
    if statuses.values().all(|status| status.names <= NAMES_FEW) {
        return Some(Vec::new());
    }

    let replies = inquiry.ask_all(&DigestNames { digests: true }).await;
    // The replies come from other nodes, and are indexed below.
    if replies.values().any(|reply| reply.digests.len() != NAME_BUCKETS as usize) {
        return Some(Vec::new());
    }
    let first = replies.values().next()?;
    let differs =
        |bucket: usize| replies.values().any(|reply| reply.digests[bucket] != first.digests[bucket]);
    let buckets: Vec<u32> = (0..NAME_BUCKETS).filter(|bucket| differs(*bucket as usize)).collect();
    (!buckets.is_empty()).then_some(buckets)
}

fn of_table(
    inquiry: &Inquiry,
    kind: &'static str,
    tables: &ByNode<EntryPage>,
    peers: &ByNode<Vec<Peer>>,
) -> Vec<Difference> {
    let last = tables
        .values()
        .filter(|table| table.more)
        .filter_map(|table| Some(&table.entries.last()?.name))
        .min();
    if let Some(last) = last {
        inquiry.fail(format!("only the {kind}s up to `{last}` were compared").into());
    }
    let mut by_name: BTreeMap<&str, BTreeMap<&str, &Entry>> = BTreeMap::new();
    for (node, table) in tables {
        for entry in table.entries.iter().filter(|entry| last.is_none_or(|last| entry.name <= *last)) {
            by_name.entry(&entry.name).or_default().insert(node, entry);
        }
    }
    let difference = |(name, entries): (&str, BTreeMap<&str, &Entry>)| {
        let mut difference = Difference::new(kind, name);
        let homes: BTreeSet<u64> = entries.values().flat_map(|entry| &entry.homes).copied().collect();
        for node in tables.keys() {
            let homes =
                || peers.get(node).into_iter().flatten().filter(|peer| homes.contains(&peer.incarnation));
            match entries.get(node.as_str()) {
                // Without a full mesh, entries reach only the nodes that are connected to their home.
                _ if homes().any(|peer| peer.member_status() == Some(MemberStatus::Discovered)) => {}
                Some(entry) => {
                    difference.add(node, (entry.digest, holders(inquiry, entry)), Some(entry.since_ns));
                }
                // A node drops an entry when it loses the node of its processes.
                None => {
                    difference.add(node, (0, "unknown".to_owned()), homes().map(|peer| peer.since_ns).min());
                }
            }
        }
        difference
    };
    by_name.into_iter().map(difference).filter(|difference| difference.opinions.len() > 1).collect()
}

fn holders(inquiry: &Inquiry, entry: &Entry) -> String {
    if entry.count > 3 {
        return format!("{} members", entry.count);
    }
    entry.processes.iter().map(|pid| inquiry.pid(*pid)).collect::<Vec<_>>().join(" ")
}
