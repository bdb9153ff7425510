//! The names of a kind in the cluster.
//!
//! | Name | Is |
//! |---|---|
//! | `entities/cart` | the local name of a node's balancer |
//! | `entities/cart/17` | the confirmed name of a shard |
//! | `entities/cart/hosts/256/<store id>` | the group of the balancers that are ready, with this number of shards and this store |
//! | `entities/cart/all/256/<store id>` | the same for all balancers, also those that take no shards now |
//! | `entities/cart/stewards` | the group of the peer servers, which answer the questions of other hosts |
//! | `entities/cart/clocks` | the group of those peer servers that tell their time |
//! | `entities/cart/clerks` | the group of the query servers, which take hints and answer queries |
//! | `entities/cart/readers` | the group of those query servers that read the feed |
//! | `entities/cart/projections/orders/1` | the group of the hosts that have this version of a projection |
//! | `entities/cart/projections/orders/1/sets` | the same for a projection whose tables the library names |
//! | `entities/cart/operations` | the group of the operation servers, which retry, cancel and erase |
//! | `entities/cart/receivers` | the group of those operation servers that take pushed messages |
//! | `entities/wallet/follows/cart` | the group of the balancers that put each shard of `wallet` where `cart` has it |
//! | `entities/effect:mail/rate` | the confirmed name of the server that spaces the attempts of an effect type |
//! | `entity-admin/cart` | the local name of a node's operation server |
//! | `entity-store/cart` | the local name of a node's query server |
//!
//! Every node and client sees all groups. So callers learn the layout without asking, and nodes that disagree see that.
//! A host must join `all`, `clerks` and `operations`: release 0.1.6 takes a host that is missing there for an older one.

use std::cmp::Reverse;
use std::fmt;

use regatta::{Incarnation, Runtime};

use crate::store::StoreId;

/// What all hosts of a kind must agree on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) shards: u32,
    pub(crate) store: Option<StoreId>,
}

impl Layout {
    /// The layout that most ready hosts have. Among equals, all nodes choose the same.
    pub(crate) fn prevailing(runtime: &Runtime, kind: &str) -> Option<Self> {
        Self::prevailing_in(runtime, kind, None)
    }

    /// The layout whose hosts a caller may use: that of the store with which its own node hosts the kind, or else of the
    /// store that it has `used` before. Hosts of any other store are another environment, which has met this one by mistake.
    pub(crate) fn for_caller(runtime: &Runtime, kind: &str, used: Option<StoreId>) -> Option<Self> {
        let mut layouts = Self::under(runtime, &all_prefix(kind)).into_iter();
        let own =
            layouts.find(|layout| has_member_on(runtime, layout.all_group(kind), runtime.incarnation()));
        Self::prevailing_in(runtime, kind, own.and_then(|own| own.store).or(used))
    }

    fn prevailing_in(runtime: &Runtime, kind: &str, store: Option<StoreId>) -> Option<Self> {
        let layouts = Self::under(runtime, &hosts_prefix(kind)).into_iter();
        let of_store = layouts.filter(|layout| store.is_none() || layout.store == store);
        of_store.min_by_key(|layout| Reverse(runtime.group_members(layout.group(kind)).len()))
    }

    fn under(runtime: &Runtime, prefix: &str) -> Vec<Self> {
        let groups = runtime.groups_starting_with(prefix);
        groups.iter().filter_map(|group| Self::parse(&group.as_str()[prefix.len()..])).collect()
    }

    /// Whether a node hosts the kind with this layout.
    pub(crate) fn is_that_of(self, runtime: &Runtime, kind: &str, node: Incarnation) -> bool {
        has_member_on(runtime, self.all_group(kind), node)
    }

    /// Why a node with this layout must not host, if it must not.
    pub(crate) fn disagreement(self, runtime: &Runtime, kind: &str) -> Option<String> {
        let other = Self::prevailing(runtime, kind).filter(|other| *other != self)?;
        let host = runtime.group_members(other.group(kind)).into_iter().find_map(|pid| runtime.node_of(pid));
        let host = host.map_or_else(|| "another node".to_owned(), |name| format!("node `{name}`"));

        let remedy = if self.store.is_some() && other.store.is_some() {
            "if they are two environments, give each its own secret or CA, and restart them; otherwise correct the address \
             of the wrong database"
        } else {
            "give all nodes the same"
        };
        Some(format!("{host} hosts `{kind}` with {other}, and this node with {self}; {remedy}"))
    }

    pub(crate) fn group(self, kind: &str) -> String {
        self.after(&hosts_prefix(kind))
    }

    pub(crate) fn all_group(self, kind: &str) -> String {
        self.after(&all_prefix(kind))
    }

    fn after(self, prefix: &str) -> String {
        let store = self.store.map_or_else(|| NO_STORE.to_owned(), |id| id.to_string());
        format!("{prefix}{}/{store}", self.shards)
    }

    fn parse(text: &str) -> Option<Self> {
        let (shards, store) = text.split_once('/')?;
        let shards = shards.parse().ok().filter(|shards| (1..=SHARDS_MAX).contains(shards))?;
        let store =
            if store == NO_STORE { None } else { Some(StoreId(u64::from_str_radix(store, 16).ok()?)) };
        Some(Self { shards, store })
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.store {
            Some(id) => write!(f, "{} shards in the store {id}", self.shards),
            None => write!(f, "{} shards and no store", self.shards),
        }
    }
}

pub(crate) fn balancer_name(kind: &str) -> String {
    format!("entities/{kind}")
}

pub(crate) fn shard_name(kind: &str, shard: u32) -> String {
    format!("entities/{kind}/{shard}")
}

pub(crate) fn peer_servers_group(kind: &str) -> String {
    format!("entities/{kind}/stewards")
}

pub(crate) fn clocks_group(kind: &str) -> String {
    format!("entities/{kind}/clocks")
}

pub(crate) fn query_servers_group(kind: &str) -> String {
    format!("entities/{kind}/clerks")
}

pub(crate) fn readers_group(kind: &str) -> String {
    format!("entities/{kind}/readers")
}

pub(crate) fn operation_servers_group(kind: &str) -> String {
    format!("entities/{kind}/operations")
}

pub(crate) fn receivers_group(kind: &str) -> String {
    format!("entities/{kind}/receivers")
}

pub(crate) fn followers_group(kind: &str, leader: &str) -> String {
    format!("entities/{kind}/follows/{leader}")
}

pub(crate) fn rate_name(effect: &str) -> String {
    format!("entities/effect:{effect}/rate")
}

pub(crate) fn projection_group(kind: &str, name: &str, version: u32, has_sets: bool) -> String {
    format!("{}{version}{}", projection_prefix(kind, name), if has_sets { "/sets" } else { "" })
}

/// The version follows it in the name of a group.
pub(crate) fn projection_prefix(kind: &str, name: &str) -> String {
    format!("entities/{kind}/projections/{name}/")
}

fn hosts_prefix(kind: &str) -> String {
    format!("entities/{kind}/hosts/")
}

fn all_prefix(kind: &str) -> String {
    format!("entities/{kind}/all/")
}

fn has_member_on(runtime: &Runtime, group: String, node: Incarnation) -> bool {
    runtime.group_members(group).iter().any(|member| member.incarnation() == node)
}

/// Whether a text may be an [`Durable::KIND`](crate::typed::Durable::KIND).
pub(crate) const fn is_kind(kind: &str) -> bool {
    let mut left = kind.as_bytes();
    while let [b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_', rest @ ..] = left {
        left = rest;
    }
    left.is_empty() && !kind.is_empty() && kind.len() <= 64
}

pub(crate) const SHARDS_MAX: u32 = 4_096;
const NO_STORE: &str = "no-store";
