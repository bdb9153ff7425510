//! Two nodes that print their metrics every second, in the text format of Prometheus:
//!
//! ```console
//! $ cargo run -p regatta --example prometheus
//! ```
//!
//! To serve them over HTTP, enable the exporter's feature `http-listener`, and call `install` in place of
//! `install_recorder`.

use std::io::Write;
use std::time::Duration;

use metrics_exporter_prometheus::PrometheusBuilder;
use regatta::{ClusterNode, Identity, Runtime};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let metrics = PrometheusBuilder::new().install_recorder()?;

    let (identity, anywhere) = (Identity::generate()?, "127.0.0.1:0".parse()?);
    let london = ClusterNode::bind("london", Runtime::new(), anywhere, &identity)?;
    let tokyo = ClusterNode::bind("tokyo", Runtime::new(), anywhere, &identity)?;
    tokyo.connect(london.local_addr()?).await?;
    let clock = london.runtime().spawn(|mut ctx| async move {
        loop {
            ctx.recv().await;
        }
    });
    london.register_global("clock", clock.pid());

    let mut seconds = tokio::time::interval(Duration::from_secs(1));
    loop {
        tokio::select! {
            _ = seconds.tick() => {
                // The name may not have arrived yet.
                let _ = tokyo.send_global("clock", b"tick").await;
                for node in [&london, &tokyo] {
                    node.record_metrics();
                }
                std::io::stdout().write_all(metrics.render().as_bytes())?;
            }
            end = tokio::signal::ctrl_c() => return Ok(end?),
        }
    }
}
