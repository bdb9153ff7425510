//! The command line of `regatta ui`.
//!
//! If port 7342 is taken, the command chooses another port. It serves the page until Ctrl-C, and the page loads nothing
//! from other hosts.

use std::error::Error;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use axum::serve::ListenerExt;
use clap::Args;
use regatta_console::Destination;
use regatta_console::verb::StopSignals;
use regatta_scenario::exit;
use regatta_suite::Choice;
use tokio::net::TcpListener;

use super::app::App;
use super::catalog::Catalog;
use super::cluster::Attached;
use super::guard::{Guard, Origin};
use super::routes::router;
use super::suite::Launcher;

const PORT: u16 = 7342;

/// Show runs, a live cluster and results in a browser.
#[derive(Debug, Args)]
pub struct UiArgs {
    /// Scenario files, and folders to search for *.toml.
    #[arg(value_name = "PATH", default_value = "scenarios")]
    paths: Vec<PathBuf>,
    /// Serve here [default: 127.0.0.1:7342, or a free port].
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
    /// The address at which browsers reach the page through a proxy, such as `https://dash.example.org`.
    #[arg(long, value_name = "URL")]
    origin: Option<Origin>,
    /// Watch the cluster of this node.
    #[arg(long, value_name = "ADDR|NAME")]
    attach: Option<String>,
    /// The folder of an operator's identity [default: the development identity].
    #[arg(long, value_name = "FOLDER", requires = "attach", value_parser = regatta_console::arguments::path())]
    identity: Option<PathBuf>,
    /// Let the page suspend, resume and kill processes.
    #[arg(long, requires = "attach")]
    operate: bool,
}

impl UiArgs {
    /// Serves the page until the command is interrupted. Returns the exit code.
    ///
    /// # Errors
    /// A message for the user.
    pub fn run(&self, choice: &Choice) -> Result<u8, String> {
        let tokio = tokio::runtime::Runtime::new().map_err(|error| error.to_string())?;
        tokio.block_on(self.serve(choice)).map(|()| exit::PASS).map_err(|error| error.to_string())
    }

    async fn serve(&self, choice: &Choice) -> Result<(), Box<dyn Error>> {
        let listener = match self.listen {
            Some(addr) => {
                TcpListener::bind(addr).await.map_err(|error| format!("cannot listen on {addr}: {error}"))?
            }
            None => {
                TcpListener::bind(&[PORT, 0].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)))[..])
                    .await?
            }
        };
        let launcher = Launcher::new(choice)?;
        let mut app = App::new(Catalog::new(self.paths.clone(), launcher.vocabulary()?), launcher);
        if self.attach.is_some() {
            let (_, console) = Destination { address: self.attach.clone(), identity: self.identity.clone() }
                .connect()
                .await?;
            app.cluster = Some(Arc::new(Attached::new(console, self.operate)));
        }
        let (app, addr) = (Arc::new(app), listener.local_addr()?);
        let guard = Guard::new(self.origin.clone())?;
        let mut signals = StopSignals::listen()?;
        let page = if self.attach.is_some() { "watch" } else { "" };
        let origin = self.origin.as_ref().map_or_else(|| format!("http://{addr}"), Origin::to_string);
        writeln!(io::stdout(), "Open {origin}{}{page}", guard.root())?;
        if self.origin.is_some() {
            writeln!(io::stdout(), "The proxy must forward to http://{addr}")?;
        }
        let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
        tokio::select! {
            served = axum::serve(listener, router(app.clone(), guard)).into_future() => served?,
            () = signals.received() => {}
        }
        app.runs().iter().for_each(|run| run.stop());
        app.explorer.stop();
        Ok(())
    }
}
