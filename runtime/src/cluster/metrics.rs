//! A node's counters and gauges, for the recorder of the `metrics` crate that the program has installed.
//!
//! The node always counts by itself, and no recorder is on the path of a message. Recording sets counters to
//! absolute values, so it can be done at any interval, and by several nodes of a program.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use metrics::{Label, Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge};

use super::node::{ClusterNode, MemberStatus};
use super::state::reporters::{Figure, Reporter};
use super::state::standing::Standing;
use crate::actor::RuntimeStats;
use crate::net::PathKind;

impl ClusterNode {
    /// Adds the figures of a part of the program to the node's metrics, and its problems to those that `check` finds. This
    /// lasts until the reporter is dropped.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use regatta::cluster::{Report, Reporter};
    /// # use regatta::prelude::*;
    ///
    /// struct Backlog(u64);
    ///
    /// impl Reporter for Backlog {
    ///     fn report(&self, report: &mut Report) {
    ///         report.gauge("shop_orders_waiting", "Orders that wait to be packed", &[], self.0);
    ///     }
    /// }
    ///
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let node = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &Identity::generate()?)?;
    /// let backlog = Arc::new(Backlog(3));
    /// node.add_reporter(&backlog);
    ///
    /// let health = node.attach().ask("london", &regatta::attach::GetHealth {}).await?.reply;
    /// assert_eq!(health.gauges["shop_orders_waiting"], 3);
    /// # Ok(()) }
    /// ```
    pub fn add_reporter(&self, reporter: &Arc<impl Reporter>) {
        self.core().reporters.add(Arc::downgrade(reporter) as _);
    }

    /// Passes all counters and gauges of the node and its runtime to the recorder of the [`metrics`] crate.
    /// Does nothing if there is no recorder. Call it before each export, or regularly: the example
    /// `prometheus` does so every second. It reads the depth of every mailbox. `docs/reference/METRICS.md` lists
    /// the metrics. The histogram arrives as separate `_bucket`, `_sum` and `_count` series, and
    /// `regatta_http_refused_total` is left out.
    ///
    /// Each has the label `node`, and those of single connections also have the label `peer`. Gauges of a
    /// connection keep their last value when the connection ends; configure the exporter to drop idle ones.
    pub fn record_metrics(&self) {
        let node = self.stats();
        // Without `..`, so that a new field is not forgotten here.
        let RuntimeStats {
            spawned,
            finished,
            dropped_unread,
            refused_full,
            dropped_overflow,
            refused_no_proc,
            refused_typed,
            postcard_fallbacks,
            dropped_abandoned,
            polls,
            blocked_workers,
            live,
            names,
            groups,
            aliases,
            timers,
            remote_calls,
            blocking_tasks,
        } = self.runtime().stats();
        let label = || Label::new("node", self.name().to_owned());
        let of_roster = |count: fn(&Standing) -> &AtomicU64| {
            self.core().standing.get().map_or(0, |standing| count(standing).load(Ordering::Relaxed))
        };

        for (name, value, about) in [
            (
                "regatta_handshakes_refused_total",
                node.handshakes_refused,
                "Peers refused during the handshake",
            ),
            (
                "regatta_requests_denied_total",
                node.requests_denied,
                "Requests of peers that were denied or limited",
            ),
            (
                "regatta_messages_refused_typed_total",
                refused_typed,
                "Requests and replies of servers that were refused",
            ),
            (
                "regatta_postcard_fallbacks_total",
                postcard_fallbacks,
                "Requests that were postcard instead of CBOR",
            ),
            (
                "regatta_calls_abandoned_total",
                dropped_abandoned,
                "Calls that servers dropped because their callers had given up",
            ),
            ("regatta_connections_up_total", node.connections_up, "Connections that were established"),
            ("regatta_connections_down_total", node.connections_down, "Connections that ended"),
            (
                "regatta_connections_cut_total",
                node.connections_cut,
                "Connections given up although a third node heard the peer",
            ),
            (
                "regatta_suspicions_total",
                node.suspicions,
                "Times that a silent peer was suspected to be down",
            ),
            ("regatta_false_suspicions_total", node.false_suspicions, "Suspicions that proved wrong"),
            ("regatta_nodes_down_total", node.nodes_down, "Nodes that were found to be down"),
            (
                "regatta_leases_lost_total",
                node.leases_lost,
                "Confirmed names lost because no majority or roster renewed them",
            ),
            (
                "regatta_votes_refused_total",
                node.votes_refused,
                "Votes refused because of a longer lease, a clock far ahead or too many names",
            ),
            (
                "regatta_roster_failures_total",
                of_roster(|it| &it.failures),
                "Operations on the roster that failed",
            ),
            (
                "regatta_roster_removals_total",
                of_roster(|it| &it.removals),
                "Silent members that this node removed from the roster",
            ),
            ("regatta_signals_received_total", node.signals_received, "Signals received from peers"),
            (
                "regatta_forgeries_total",
                node.forgeries,
                "Replies and withdrawals sent in another node's place",
            ),
            (
                "regatta_unknown_received_total",
                node.unknown_received,
                "Frames, control messages, datagrams and queries of an unknown kind or form",
            ),
            (
                "regatta_streams_reset_total",
                node.streams_reset,
                "Large bodies that were not finished in time",
            ),
            (
                "regatta_signals_dropped_total",
                node.signals_dropped,
                "Signals queued for a connection when it was lost",
            ),
            (
                "regatta_datagrams_dropped_total",
                node.datagrams_dropped,
                "Messages in datagrams dropped for lack of room",
            ),
            (
                "regatta_memberships_unannounced_total",
                node.memberships_unannounced,
                "Group memberships that other nodes do not accept",
            ),
            ("regatta_datagrams_sent_total", node.datagrams_sent, "Datagrams sent, on any path"),
            ("regatta_datagrams_received_total", node.datagrams_received, "Datagrams received, on any path"),
            (
                "regatta_socket_drops_total",
                node.socket_drops,
                "UDP datagrams dropped at the full receive buffer",
            ),
            (
                "regatta_paths_changed_total",
                node.paths_changed,
                "Times that a connection followed its peer to another address",
            ),
            (
                "regatta_tcp_refused_total",
                node.tcp_refused,
                "TCP streams closed for a limit or a wrong format",
            ),
            (
                "regatta_tcp_reopened_total",
                node.tcp_reopened,
                "Times that a connection went on over a new TCP stream",
            ),
            (
                "regatta_datagrams_relayed_total",
                node.datagrams_relayed,
                "Datagrams passed between clients and other nodes",
            ),
            (
                "regatta_relayed_dropped_total",
                node.relayed_dropped,
                "Relayed datagrams that were dropped or refused",
            ),
            ("regatta_takeovers_total", node.takeovers, "Times that a fallback thread took over the network"),
            ("regatta_spins_total", node.spins, "Times that a separate thread started to spin"),
            ("regatta_processes_spawned_total", spawned, "Processes spawned"),
            ("regatta_processes_finished_total", finished, "Processes that ended"),
            (
                "regatta_messages_unread_total",
                dropped_unread,
                "Mailbox entries dropped because their process ended",
            ),
            ("regatta_messages_refused_full_total", refused_full, "Messages refused by full mailboxes"),
            (
                "regatta_messages_dropped_full_total",
                dropped_overflow,
                "Messages dropped by full mailboxes, and events dropped for slow nodes",
            ),
            (
                "regatta_messages_refused_no_proc_total",
                refused_no_proc,
                "Messages to processes or names that did not exist",
            ),
            ("regatta_polls_total", polls, "Polls of process bodies"),
            (
                "regatta_workers_blocked_total",
                blocked_workers,
                "Times that a process blocked its worker for more than 500 ms",
            ),
        ] {
            describe_counter!(name, Unit::Count, about);
            counter!(name, vec![label()]).absolute(value);
        }

        let is_member =
            |status| matches!(status, MemberStatus::Up | MemberStatus::Suspect | MemberStatus::Unreachable);
        let members = self.members().into_iter().filter(|member| is_member(member.status)).count();
        let connections = self.connections();
        let mailboxes = self.runtime().mailbox_depths();
        let reported = self.core().reporters.ask();
        for (name, value, about) in [
            ("regatta_ready", self.readiness().is_ready().into(), "1 if the node is ready, otherwise 0"),
            (
                "regatta_application_failed",
                self.core().life.failure.get().is_some().into(),
                "1 if a top-level supervisor has given up, otherwise 0",
            ),
            (
                "regatta_concerns",
                (self.core().concerns.all().len() + reported.concerns.len()) as u64,
                "Things that are wrong with the node, which `regatta attach NODE check` lists",
            ),
            ("regatta_mailbox_messages", mailboxes.total, "Entries in all mailboxes"),
            ("regatta_mailbox_messages_max", mailboxes.longest, "Entries in the longest mailbox"),
            ("regatta_connections", connections.len() as u64, "Connections to peers"),
            (
                "regatta_members",
                members as u64,
                "Other nodes that are up, suspected or unreachable, but not lost",
            ),
            (
                "regatta_cut_pairs",
                self.view().cuts.len() as u64,
                "Pairs of members that are cut off from each other",
            ),
            ("regatta_global_names", self.global_names_count() as u64, "Global names that the node knows"),
            ("regatta_groups", groups, "Process groups with members"),
            ("regatta_processes", live, "Live processes"),
            ("regatta_local_names", names, "Registered local names"),
            ("regatta_aliases", aliases, "Aliases of processes"),
            ("regatta_timers", timers, "Pending timers: delayed messages, intervals and deadlines"),
            ("regatta_remote_calls", remote_calls, "Calls to other nodes that wait for a reply"),
            ("regatta_blocking_tasks", blocking_tasks, "Blocking closures that run or wait for a thread"),
        ] {
            describe_gauge!(name, Unit::Count, about);
            gauge!(name, vec![label()]).set(value as f64);
        }

        let name = "regatta_network_busy_ratio";
        describe_gauge!(name, "Share of the last 10 s in which the one network loop worked, from 0 to 1");
        gauge!(name, vec![label()]).set(self.core().loop_time.share());

        let name = "regatta_path_connections";
        describe_gauge!(name, Unit::Count, "Connections to peers, by what carries them");
        let paths: Vec<_> = connections.iter().filter_map(|it| self.path_to(it.peer.name.as_str())).collect();
        for path in [PathKind::Udp, PathKind::Tcp, PathKind::Relay] {
            let count = paths.iter().filter(|other| **other == path).count();
            gauge!(name, vec![label(), Label::new("path", path.as_str())]).set(count as f64);
        }

        let identity = self.identity();
        for (name, value, about) in [
            (
                "regatta_certificate_expiry_timestamp_seconds",
                identity.validity().1,
                "When the node's certificate expires, since 1970",
            ),
            (
                "regatta_ca_expiry_timestamp_seconds",
                identity.issuer_expiry(),
                "When the CA of the node's certificate expires, since 1970",
            ),
        ] {
            describe_gauge!(name, Unit::Seconds, about);
            gauge!(name, vec![label()]).set(value as f64);
        }

        let name = "regatta_crl_expiry_timestamp_seconds";
        describe_gauge!(
            name,
            Unit::Seconds,
            "When the first revocation list expires, since 1970; infinite without one"
        );
        gauge!(name, vec![label()])
            .set(identity.list_validity().map_or(f64::INFINITY, |(_, until)| until as f64));

        describe_gauge!(
            "regatta_connection_rtt_seconds",
            Unit::Seconds,
            "Smoothed round-trip time of a connection"
        );
        describe_gauge!(
            "regatta_connection_queued_bytes",
            Unit::Bytes,
            "Bytes waiting to be sent over a connection"
        );
        describe_gauge!("regatta_connection_lost_packets", Unit::Count, "Lost packets of a live connection");
        for connection in connections {
            let labels = vec![label(), Label::new("peer", connection.peer.name.to_string())];
            gauge!("regatta_connection_rtt_seconds", labels.clone()).set(connection.rtt.as_secs_f64());
            gauge!("regatta_connection_queued_bytes", labels.clone()).set(connection.queued_bytes as f64);
            gauge!("regatta_connection_lost_packets", labels).set(connection.lost_packets as f64);
        }

        self.record_calls(&label());
        record_reported(&reported.figures, &label());
    }

    fn record_calls(&self, node: &Label) {
        let calls = self.runtime().call_stats();

        describe_counter!(
            "regatta_call_errors_total",
            Unit::Count,
            "Calls and casts that failed, local or not"
        );
        for (kind, count) in calls.errors() {
            counter!("regatta_call_errors_total", vec![node.clone(), Label::new("kind", kind)])
                .absolute(count);
        }

        // A recorder's histogram takes single observations, so the series of this one are set directly.
        describe_histogram!(
            "regatta_call_duration_seconds",
            Unit::Seconds,
            "Time from the start of a call to another node to its reply, error or timeout"
        );
        let bounded = calls.latency_buckets().map(|(bound, count)| (bound.as_secs_f64().to_string(), count));
        for (bound, count) in bounded.chain([("+Inf".to_owned(), calls.latency_count())]) {
            let labels = vec![node.clone(), Label::new("le", bound)];
            counter!("regatta_call_duration_seconds_bucket", labels).absolute(count);
        }
        gauge!("regatta_call_duration_seconds_sum", vec![node.clone()])
            .set(calls.latency_sum().as_secs_f64());
        counter!("regatta_call_duration_seconds_count", vec![node.clone()]).absolute(calls.latency_count());
    }
}

fn record_reported(figures: &[Figure], node: &Label) {
    for family in figures.chunk_by(|one, next| one.name == next.name) {
        let Figure { name, about, is_counter, .. } = family[0];
        if is_counter {
            describe_counter!(name, Unit::Count, about);
        } else {
            describe_gauge!(name, Unit::Count, about);
        }

        for figure in family {
            let own = figure.labels.iter().map(|(name, value)| Label::new(*name, value.clone()));
            let labels: Vec<Label> = [node.clone()].into_iter().chain(own).collect();
            if is_counter {
                counter!(name, labels).absolute(figure.value);
            } else {
                gauge!(name, labels).set(figure.value as f64);
            }
        }
    }
}
