//! `regatta attach`

use std::io::{self, Write};
use std::time::Duration;

use clap::Args;
use regatta::attach::LocalNode;
use regatta_text::{exit, plural, printable};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::signals::StopSignals;
use super::support::{UNAVAILABLE, bad_line, fail, with_tokio, without_suite_options};
use crate::command::{Command, Console};
use crate::connect::{Destination, no_nodes};
use crate::line_reader::LineReader;
use crate::own_cluster::OwnCluster;
use crate::program;
use crate::response::Response;
use crate::table::{Table, row};

/// How long the program may take to end after a signal.
const ENDS_WITHIN: Duration = Duration::from_secs(3);

/// Inspect, trace and operate a running cluster.
#[derive(Debug, Args)]
#[command(args = without_suite_options(), after_help = "\
Without arguments, lists your nodes on this machine. With a node, opens a prompt. With a command, runs only that.
In the container of a node, which has REGATTA_SECRET and REGATTA_ADDRESS, that node is the default.
Exit codes: 0 no findings, 1 findings, 2 partial or no answer, 64 wrong command line, 69 no connection,
130 ended by a signal.")]
pub struct AttachArgs {
    #[command(flatten)]
    destination: Destination,
    /// Write each result as one line of JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

impl AttachArgs {
    /// Lists the local nodes, runs one command, or opens the prompt.
    #[must_use]
    pub fn run(&self) -> u8 {
        match (&self.destination.address, &self.command) {
            (None, None) if !is_beside_a_node() => {
                return local_nodes()
                    .map_or_else(|error| self.unavailable(error.to_string()), |nodes| self.show(&nodes));
            }
            (None, Some(command)) if command.changes_nodes() => {
                let remedy = format!("{} attach ADDR|NAME COMMAND", program::name());
                return fail(
                    exit::USAGE,
                    format!("this command changes something, so name a node: {remedy}"),
                );
            }
            _ => {}
        }
        with_tokio(|tokio| {
            let (client, mut console) = match tokio.block_on(self.destination.connect()) {
                Ok(connected) => connected,
                Err(error) => return self.unavailable(error),
            };
            let code = match &self.command {
                Some(command) => self.once(tokio, &mut console, command),
                None => self.prompt(tokio, console),
            };
            tokio.block_on(client.close());
            code
        })
    }

    fn once(&self, tokio: &Runtime, console: &mut Console, command: &Command) -> u8 {
        let ending = Ending::listen(tokio, CtrlC::EndsWait);
        self.execute(tokio, console, command, &ending)
    }

    /// Runs a command and shows its result, unless a signal ends the program first.
    fn execute(&self, tokio: &Runtime, console: &mut Console, command: &Command, ending: &Ending) -> u8 {
        let running = async {
            match ending.ctrl_c {
                CtrlC::EndsWait => run_interruptibly(console, command).await,
                CtrlC::EndsProgram => console.run(command).await,
            }
        };
        tokio.block_on(ending.or(running)).map_or(exit::INTERRUPTED, |response| self.show(&response))
    }

    /// For commands from a pipe, returns the highest of their exit codes.
    fn prompt(&self, tokio: &Runtime, mut console: Console) -> u8 {
        let (mut reader, mut code) = (LineReader::new(&["quit"]), exit::PASS);
        reader.echoes = !self.json;
        let ending =
            Ending::listen(tokio, if reader.is_by_hand() { CtrlC::EndsWait } else { CtrlC::EndsProgram });
        if reader.is_by_hand() {
            let nodes = plural(console.attach.nodes().len(), "node");
            write(&format!("Attached to {nodes}. Try `check` or `help`; `quit` or Ctrl-D ends.\n"));
        }
        loop {
            let (handle, other) = (tokio.handle().clone(), console.clone());
            let names = Box::new(move |prefix: &str| handle.block_on(other.names(prefix)));
            let line = reader.read_unless(&console.node, names, || ending.has_come());
            if ending.has_come() {
                return exit::INTERRUPTED;
            }
            let Some(line) = line.filter(|line| line != "quit") else {
                return if reader.is_by_hand() { exit::PASS } else { code };
            };
            let result = match Command::parse(&line) {
                _ if line.is_empty() || line.starts_with('#') => exit::PASS,
                Ok(command) => self.execute(tokio, &mut console, &command, &ending),
                Err(text) if text.starts_with("error: ") => bad_line(&text),
                Err(help) => write(&printable(&help)),
            };
            code = code.max(result);
            if result != exit::PASS && line.split_whitespace().next() == Some("use") {
                // The commands that follow were meant for another node.
                reader.pasted.clear();
                if !reader.is_by_hand() {
                    return fail(code, "`use` has failed, so no further command was run");
                }
            }
        }
    }

    fn show(&self, response: &Response) -> u8 {
        write(&if self.json { format!("{}\n", response.json()) } else { response.to_string() })
            .max(response.exit_code())
    }

    fn unavailable(&self, error: String) -> u8 {
        if self.json {
            self.show(&Response { failures: vec![error.clone().into()], ..Response::default() });
        }
        fail(UNAVAILABLE, error)
    }
}

/// What SIGINT does.
#[derive(Clone, Copy)]
enum CtrlC {
    EndsWait,
    EndsProgram,
}

/// The signal that ends the program. It then restores the terminal and closes its connections, which ends its traces.
struct Ending {
    has_come: watch::Receiver<bool>,
    ctrl_c: CtrlC,
}

impl Ending {
    fn listen(tokio: &Runtime, ctrl_c: CtrlC) -> Self {
        let (come, has_come) = watch::channel(false);
        let _inside = tokio.enter();
        // Without handlers, the signals end the program as they do by default.
        if let Ok(mut signals) = StopSignals::listen() {
            tokio.spawn(async move {
                match ctrl_c {
                    CtrlC::EndsWait => signals.terminated().await,
                    CtrlC::EndsProgram => signals.received().await,
                }
                come.send_replace(true);
                // The program may be writing to a reader that stalls.
                tokio::time::sleep(ENDS_WITHIN).await;
                std::process::exit(exit::INTERRUPTED.into());
            });
        }
        Self { has_come, ctrl_c }
    }

    fn has_come(&self) -> bool {
        *self.has_come.borrow()
    }

    /// The result of `work`, or `None` if the signal comes first.
    async fn or<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut has_come = self.has_come.clone();
        tokio::select! {
            biased;
            Ok(_) = has_come.wait_for(|has_come| *has_come) => None,
            result = work => Some(result),
        }
    }
}

/// Runs a command whose waits Ctrl-C ends.
async fn run_interruptibly(console: &mut Console, command: &Command) -> Response {
    let other = console.clone();
    let mut running = console.run(command);
    tokio::select! {
        response = &mut running => return response,
        Ok(()) = tokio::signal::ctrl_c() => other.interrupt(),
    }
    running.await
}

/// A mistake in the variables counts too, so that connecting reports it.
fn is_beside_a_node() -> bool {
    OwnCluster::of_variables().is_some_and(|own| own.map_or(true, |own| own.node.is_some()))
}

fn local_nodes() -> io::Result<Response> {
    let mut table = Table::default();
    for node in LocalNode::all()? {
        row!(table, node = node.name.as_str(), address = node.addr.to_string());
    }
    Ok(Response::of(table, no_nodes()))
}

/// Returns an exit code. A reader that has gone is no error.
fn write(text: &str) -> u8 {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            fail(exit::INTERNAL, format!("the output cannot be written: {error}"))
        }
        _ => exit::PASS,
    }
}
