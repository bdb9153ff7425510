//! A node as in production. Its settings come from the file in `REGATTA_SETTINGS` and from `REGATTA_*` variables:
//!
//! ```console
//! $ REGATTA_NAME=shop REGATTA_HTTP=127.0.0.1:9370 cargo run -p regatta --features http --example service
//! ```

use regatta::{NodeSettings, Runtime};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().init();
    let settings = NodeSettings::load()?;
    let node = settings.start(Runtime::new()).await?;
    let left = node.leave_on_signal(settings.leave_within());

    // Start your servers here.

    tracing::info!("{}", node.ready().await);
    left.await?;
    Ok(())
}
