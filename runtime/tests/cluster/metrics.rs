//! Exported counters and gauges.

use metrics_exporter_prometheus::PrometheusBuilder;

use super::world::{Probe, pair, run};

#[test]
fn counters_and_gauges_are_exported_with_the_name_of_their_node() {
    run(async {
        let (a, b) = pair().await;
        let probe = Probe::start(&a);
        assert!(a.register_global("svc", probe.pid()));
        a.runtime().join_group("g", probe.pid()).expect("it is alive");
        b.settled(|b| b.whereis_global("svc").is_some() && b.runtime().group_members("g").len() == 1).await;
        let recorder = PrometheusBuilder::new().build_recorder();
        let record = || {
            metrics::with_local_recorder(&recorder, || {
                [&a, &b].iter().for_each(|node| node.record_metrics());
            });
            recorder.handle().render()
        };
        let shown = record();
        let expiry = a.identity().certificate().not_after.duration_since(std::time::UNIX_EPOCH);
        let expiry = expiry.expect("after 1970").as_secs();
        for line in [
            &format!("regatta_certificate_expiry_timestamp_seconds{{node=\"a\"}} {expiry}"),
            "# TYPE regatta_connections_up_total counter",
            "# HELP regatta_nodes_down_total Nodes that were found to be down",
            "regatta_connections_up_total{node=\"a\"} 1",
            "regatta_connections{node=\"b\"} 1",
            "regatta_members{node=\"a\"} 1",
            "regatta_global_names{node=\"b\"} 1",
            "regatta_groups{node=\"b\"} 1",
            "regatta_processes{node=\"a\"} 1",
            "regatta_processes{node=\"b\"} 0",
            "regatta_local_names{node=\"a\"} 1",
            "regatta_messages_dropped_full_total{node=\"a\"} 0",
            "regatta_connection_queued_bytes{node=\"a\",peer=\"b\"} 0",
        ] {
            assert!(shown.lines().any(|shown| shown == line), "{line:?} in:\n{shown}");
        }
        // Recording again does not add to the counters.
        assert!(record().contains("regatta_connections_up_total{node=\"a\"} 1\n"));
    });
}
