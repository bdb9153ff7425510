//! A node whose workers are all blocked gives up its shards, and the other hosts refuse the keys that block it.

use std::sync::atomic::Ordering;

use futures_util::FutureExt;
use regatta::cluster::Blocked;
use regatta::{Pid, ServerRef};

use super::peer_server::{self, PeerServer, Question};
use crate::host::Host;
use crate::placement::{balancer_name, shard_name};

/// Runs on the node's fallback thread, each second. No process runs, so this does their part.
pub(crate) fn give_up(host: &Host, blocked: &Blocked) {
    // The only host keeps its shards, and refuses no key.
    let runtime = &host.runtime;
    let peer_servers = peer_server::of_other_hosts(host);
    if blocked.time < host.settings.blocked_timeout || peer_servers.is_empty() {
        return;
    }

    // First, so that the others know the keys before they have their shards.
    let prefix = format!("{}/", host.kind);
    let labelled =
        blocked.processes.iter().filter_map(|process| Some((process.label.as_deref()?, process.pid)));
    let culprits: Vec<(String, Pid)> = labelled
        .filter(|(label, _)| label.starts_with(&prefix))
        .map(|(label, pid)| (label.to_owned(), pid))
        .collect();
    host.health.blockers.note(culprits.clone(), host.now());
    for peer_server in peer_servers.iter().filter(|_| !culprits.is_empty()) {
        let told = Question::Blocked(culprits.clone());
        let _again_in_a_second =
            runtime.cast(&ServerRef::<PeerServer>::from_pid(*peer_server), told).now_or_never();
    }

    if host.health.blockers.has_given_up.swap(true, Ordering::SeqCst) {
        return;
    }
    tracing::warn!(kind = host.kind, "every worker is blocked, so the node gives its shards to other hosts");
    if let Some(balancer) = runtime.whereis(balancer_name(host.kind)) {
        runtime.leave_group(host.layout.group(host.kind), balancer);
    }
    host.terms.end_all();

    for name in (0..host.layout.shards).map(|shard| shard_name(host.kind, shard)) {
        // Killed, so that it claims nothing when a worker is free again.
        if let Some(shard) = runtime.whereis(&name) {
            runtime.kill(shard);
            host.node.unregister_global(&name);
        }
    }
}
