//! The prompt of a run that stops at a breakpoint: that of `regatta attach`, with more commands.
//!
//! In the world `sim`, everything stops, time included. In real time only the steps wait: nodes go on, the
//! cluster is observed, and the time that an expectation allows passes.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::attach::Listing;
use regatta_console::{Command, Console, LineReader};
use regatta_node::world::{NodeCommand, Typed};
use regatta_scenario::condition::Condition;
use regatta_scenario::diagnostic::suggestion;
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::draft::Draft;
use regatta_scenario::secrets::Secrets;
use regatta_scenario::{Scenario, World, duration, files, load_fault, load_str, name_text, printable};
use regatta_text::{copied, indented};
use serde_json::json;
use tokio::time::timeout;

use super::attach;
use crate::run::inject::FaultInjector;
use crate::run::observe::Monitor;
use crate::run::session::{
    Breakpoint, FaultOrigin, Moment, RunOptions, Session, StepOutcome, condition_ids, explained,
};
use crate::world::runs_programs;

/// The name of the breakpoint after the last step.
pub(crate) const END: &str = "end";

/// How long a command on a node may take.
const RUN_WITHIN: Duration = Duration::from_secs(30);

/// The commands for runs, with their arguments, and what each does.
const COMMANDS: [(&str, &str, &str); 10] = [
    ("eval", "CEL", "the value of an expression, and of its parts"),
    ("run", "NODE …", "run a command on a node: run db psql -c 'SELECT 1'"),
    ("fault", "{ … }", "start a fault, as a step would: fault { partition = [[\"n1\"], [\"rest\"]] }"),
    ("heal", "", "end all faults and nemeses"),
    ("sleep", "TIME", "let time pass"),
    ("save", "FILE", "write the scenario, with the changes made here as steps"),
    ("pid", "", "the OS process of the nodes, for a debugger"),
    ("step", "", "do this step, and stop before the next one"),
    ("go", "", "do all remaining steps"),
    ("quit", "", "end the run"),
];

/// Finds a step by its id, by its number from 1, or by [`END`]. Returns its index, or the number of steps.
///
/// # Errors
/// If there is no such step, with the nearest id.
fn find_step(scenario: &Scenario, wanted: &str) -> Result<usize, String> {
    let (steps, count) = (&scenario.steps, scenario.steps.len());
    let by_id = steps.iter().position(|step| step.id.as_deref() == Some(wanted));
    let by_number =
        || wanted.parse().ok().filter(|number| (1..=count).contains(number)).map(|number| number - 1);
    let end = || (wanted == END).then_some(count);
    by_id.or_else(by_number).or_else(end).ok_or_else(|| {
        let ids = steps.iter().filter_map(|step| step.id.as_deref()).chain([END]);
        let known = suggestion(wanted, ids, "ids");
        format!("there is no step `{wanted}`; {known}; a number from 1 to {count} is a step too")
    })
}

/// Makes a run stop at the step or the moment that `text` names. A step comes first, whatever its id looks like.
///
/// # Errors
/// If it names neither.
pub(crate) fn break_at(
    options: &mut RunOptions,
    scenario: &Scenario,
    text: &str,
    lists_nodes: bool,
) -> Result<(), String> {
    let before = match find_step(scenario, text) {
        Ok(index) => index,
        Err(no_step) => {
            let others =
                "--break-at also takes a time such as `1.5s`, a strike such as `strike:2`, or a condition";
            options.moment =
                Some(Moment::read(scenario, text)?.ok_or_else(|| format!("{no_step}\n{others}"))?);
            scenario.steps.len()
        }
    };
    options.breakpoint = Some(Breakpoint { before, lists_nodes });
    Ok(())
}

/// The prompt of one run.
pub(super) struct Prompt {
    session: Arc<Session>,
    monitor: Arc<Monitor>,
    injector: Arc<FaultInjector>,
    breakpoint: Breakpoint,
    /// Whether the run stops before the next step too.
    stops_next: bool,
    /// Whether the names of processes are completed. Asking a node for them changes a simulation, so at a moment that waits
    /// until a command has asked a node too.
    completes_names: bool,
    console: Console,
    reader: Arc<Mutex<LineReader>>,
    listings: BTreeMap<SocketAddr, Option<Listing>>,
    /// The index of the next step.
    index: usize,
    /// The changes made here as the texts of steps, each with the index of the step that it preceded.
    changes: Vec<(usize, String)>,
    /// The time of the run up to which steps and `changes` account for it.
    accounted: Duration,
}

/// What a command leads to.
enum Next {
    /// A text, and the next command.
    Say(String),
    /// The run goes on.
    Go,
    /// The run is given up.
    Quit,
}

impl Prompt {
    /// The prompt, if the run has a breakpoint.
    pub(super) fn new(monitor: &Arc<Monitor>, injector: &Arc<FaultInjector>) -> Option<Self> {
        let session = injector.session.clone();
        let breakpoint = session.options.breakpoint?;
        Some(Self {
            monitor: monitor.clone(),
            injector: injector.clone(),
            breakpoint,
            stops_next: false,
            completes_names: session.options.moment.is_none(),
            console: attach::console(&session, &session.scenario.nodes[0].name),
            reader: Arc::new(Mutex::new(LineReader::new(&COMMANDS.map(|(name, ..)| name)))),
            listings: BTreeMap::new(),
            index: 0,
            changes: Vec::new(),
            accounted: Duration::ZERO,
            session,
        })
    }

    /// Lets `regatta attach` find the nodes that run now.
    fn list_nodes(&mut self) {
        let nodes = self.session.cluster.nodes();
        self.listings.retain(|addr, _| nodes.iter().any(|node| node.addr == *addr));
        for node in nodes {
            self.listings.entry(node.addr).or_insert_with(|| {
                let listing = self.session.cluster.list_locally(&node);
                match &listing {
                    Ok(_) => say(&format!("{}: regatta attach {}", node.name, node.addr)),
                    Err(error) => say(&format!("error: `{}` cannot be listed: {error}", node.name)),
                }
                listing.ok()
            });
        }
    }

    /// Stops before the step with this index if the breakpoint is there. Returns whether the run goes on.
    pub(super) async fn stop_before(&mut self, index: usize) -> bool {
        if self.breakpoint.lists_nodes {
            self.list_nodes();
        }
        let asked = std::mem::take(&mut self.stops_next);
        let is_here = self.breakpoint.before == index && self.session.options.moment.is_none();
        if !is_here && !asked {
            return true;
        }
        let session = self.session.clone();
        let Session { scenario, points, .. } = &*session;
        let step = scenario.steps.get(index);
        let place = step.map_or_else(
            || "after the last step".to_owned(),
            |step| {
                let id = step.id.as_ref().map_or_else(String::new, |id| format!(" (`{}`)", name_text(id)));
                let (number, count) = (index + 1, scenario.steps.len());
                format!("before step {number} of {count}, `{}`{id}", step.verb)
            },
        );
        let at_s = points.now().saturating_sub(points.first_step().unwrap_or_default()).as_secs_f64();
        (self.index, self.accounted) = (index, points.now());
        say(&format!("held {place}, {at_s:.3} s after the first; `help` lists the commands"));
        self.converse(&place, step.map(|step| step.line)).await
    }

    /// Stops at a moment, which `what` describes ahead of its time. Returns whether the run goes on.
    pub(super) async fn stop_now(&mut self, what: &str) -> bool {
        if self.breakpoint.lists_nodes {
            self.list_nodes();
        }
        let session = self.session.clone();
        let steps = &session.scenario.steps;
        let running =
            session.results.lock().steps.iter().position(|step| step.outcome == StepOutcome::Running);
        let within = running.map_or_else(String::new, |at| {
            format!(", in step {} of {}, `{}`", at + 1, steps.len(), steps[at].verb)
        });
        // Rounded down, so that it is the millisecond that was asked for.
        let at_s = session.points.now().as_millis() as f64 / 1e3;
        let place = format!("{what}{at_s:.3} s into the run{within}");

        say(&format!("held {place}; `help` lists the commands"));
        self.converse(&place, running.map(|at| steps[at].line)).await
    }

    /// Reads and does commands. Returns whether the run goes on.
    async fn converse(&mut self, place: &str, line: Option<usize>) -> bool {
        let session = self.session.clone();
        let give_up = || {
            let found = Finding::new(Outcome::Interrupted, Subject::Prompt, format!("given up {place}"));
            session.find(Finding { line, ..found });
            false
        };
        let secrets = Secrets::of(&session.scenario);
        let say = |text: &str| say(&secrets.hidden(text));
        while let Some(line) = self.ask().await {
            match self.command(&line).await {
                Ok(Next::Say(text)) => say(&text),
                Ok(Next::Go) => break,
                Ok(Next::Quit) => return give_up(),
                Err(error) => say(&indented(&format!("error: {error}"))),
            }
        }
        if session.options.is_stopped() {
            return give_up();
        }
        self.account(session.points.now());
        true
    }

    /// The next command. In virtual time it blocks the thread, and with it the simulation.
    async fn ask(&self) -> Option<String> {
        let (reader, node) = (self.reader.clone(), self.console.node.clone());
        let is_by_hand = reader.lock().is_by_hand();
        let names =
            if is_by_hand && self.completes_names { self.console.names("").await } else { Vec::new() };
        let session = self.session.clone();
        let is_stopped = move || session.options.is_stopped();
        let read = move || reader.lock().read_unless(&node, Box::new(move |_| names.clone()), is_stopped);
        if self.session.world == World::Sim {
            return regatta_os::linked::real(read);
        }
        tokio::task::spawn_blocking(read).await.ok().flatten()
    }

    async fn command(&mut self, line: &str) -> Result<Next, String> {
        let (command, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let (rest, begun) = (rest.trim(), self.session.points.now());
        Ok(Next::Say(match command {
            "" => String::new(),
            "go" => return Ok(Next::Go),
            "quit" => return Ok(Next::Quit),
            "step" => {
                self.stops_next = true;
                return Ok(Next::Go);
            }
            "help" if rest.is_empty() => help(),
            "eval" => self.evaluate(rest)?,
            "run" => self.run_on_node(rest, begun).await?,
            "fault" => {
                let fault = match load_fault(rest, &self.session.scenario) {
                    Ok(fault) => fault,
                    Err(mistakes) => return Ok(Next::Say(mistakes.render(false))),
                };
                self.injector.start(&fault, FaultOrigin::Manual).await.map_err(|error| error.message)?;
                self.note_change(begun, format!("fault = {rest}"));
                format!("the fault `{}` is in force", name_text(fault.id.as_deref().unwrap_or(fault.name)))
            }
            "heal" if rest.is_empty() => {
                self.injector.heal_all().await.map_err(|error| error.message)?;
                self.note_change(begun, "heal = \"all\"".to_owned());
                "healed: no fault is left".to_owned()
            }
            "heal" => return Err("`heal` takes no id: it ends all faults".to_owned()),
            "sleep" => {
                tokio::time::sleep(duration(rest).map_err(|error| copied::with_hint(error, rest))?).await;
                // As it was typed: timers count whole milliseconds, so the time that has passed differs.
                self.note_step(begun, format!("sleep = {}", json!(rest)));
                String::new()
            }
            "pid" => self.pid()?,
            "save" => self.save(rest)?,
            _ => self.attach_command(line, begun).await,
        }))
    }

    /// In `sim`, time passes only while the command waits, as for a disk or for another node.
    async fn run_on_node(&mut self, line: &str, begun: Duration) -> Result<String, String> {
        let session = self.session.clone();
        let words = shlex::split(line).ok_or("a quote is not closed")?;
        let Some((node, arguments @ [_, ..])) = words.split_first() else {
            return Err("`run` needs a node and a command, as in `run db cat /etc/hosts`".to_owned());
        };
        if !session.scenario.has_commands() {
            return Err("the nodes of this file have no machines, because it runs no program".to_owned());
        }
        if session.scenario.node(node).is_none() {
            let known = suggestion(node, session.scenario.nodes.iter().map(|it| it.name.as_str()), "nodes");
            return Err(format!("there is no node `{}`; {known}", name_text(node)));
        }

        let cluster = &session.cluster;
        let command = NodeCommand::RunTyped { arguments: arguments.to_vec(), within: RUN_WITHIN };
        let is_running = cluster.is_running(node);
        let asked = async {
            if is_running {
                cluster.unpaused(node)?.ask(command).await
            } else {
                cluster.ask_while_down(node, command).await
            }
        };
        // A fault may pause the node in between.
        let answer =
            timeout(RUN_WITHIN * 2, asked).await.map_err(|_| format!("`{node}` has not answered"))?;
        let Typed { output, failure } = answer.map_err(|error| error.message)?;
        if failure.is_none() && is_running {
            self.note_step(
                begun,
                format!("run = {{ on = {}, command = {} }}", json!(node), json!(arguments)),
            );
        }

        let passed_ms = session.points.now().saturating_sub(begun).as_millis();
        let time =
            (session.world == World::Sim && passed_ms > 0).then(|| format!("({passed_ms} ms have passed)"));
        let lines =
            output.lines().map(str::to_owned).chain(failure.map(|why| format!("error: {why}"))).chain(time);
        Ok(Vec::from_iter(lines).join("\n"))
    }

    async fn attach_command(&mut self, line: &str, begun: Duration) -> String {
        let command = match Command::parse(line) {
            Ok(command) => command,
            Err(text) => return text,
        };
        self.completes_names = true;
        let response = self.console.run(&command).await;
        if command.changes_nodes() {
            // A call that has timed out has still happened.
            let expect = if response.failures.is_empty() { "" } else { ", expect = \"error:\"" };
            // A string in JSON is one in TOML too.
            self.note_change(
                begun,
                format!("attach = {{ to = {}, run = {}{expect} }}", json!(self.console.node), json!(line)),
            );
        }
        response.to_string()
    }

    fn note_change(&mut self, begun: Duration, step: String) {
        self.note_step(begun, step);
        self.session.faults.by_hand.store(true, Relaxed);
    }

    /// Notes a step that accounts for the time since `begun`.
    fn note_step(&mut self, begun: Duration, step: String) {
        self.account(begun);
        self.changes.push((self.index, step));
        self.accounted = self.session.points.now();
    }

    /// Notes the time that has passed at the prompt as a step.
    fn account(&mut self, until: Duration) {
        let passed_ms = until
            .saturating_sub(std::mem::replace(&mut self.accounted, until))
            .as_micros()
            .saturating_add(500)
            / 1_000;
        if passed_ms > 0 {
            self.changes.push((self.index, format!("sleep = \"{passed_ms}ms\"")));
        }
    }

    fn pid(&self) -> Result<String, String> {
        if runs_programs(self.session.world) {
            return Err("each node has an OS process of its own here; debug in `sim` or `inproc`".to_owned());
        }
        let pid = std::process::id();
        Ok(format!("the nodes run in OS process {pid}; in another terminal: rust-gdb -p {pid}"))
    }

    fn save(&mut self, file: &str) -> Result<String, String> {
        if self.session.options.moment.is_some() {
            return Err("`save` writes what you did as steps, so it needs --break-at with a step".to_owned());
        }
        if file.is_empty() || Path::new(file).exists() {
            return Err("`save` needs the name of a file that does not exist yet".to_owned());
        }
        self.account(self.session.points.now());
        let Session { scenario, options, world, .. } = &*self.session;
        let text = Draft::with_steps(scenario, options.seed, *world, &self.changes).text();
        files::write(Path::new(file), &text).map_err(|error| format!("cannot write `{file}`: {error}"))?;
        let mistakes = load_str(Path::new(file), &text, &options.behaviours.vocabulary()).err();
        let mistakes = mistakes.map(|wrong| format!(", which needs editing:\n{}", wrong.render(false)));
        Ok(format!("saved {file}{}", mistakes.unwrap_or_default()))
    }

    fn evaluate(&self, source: &str) -> Result<String, String> {
        let expression = Condition::compile_value(source, &condition_ids(&self.session.scenario))
            .map_err(|problems| explained(source, &problems))?;
        Ok(expression.explain(&self.monitor.observe()).to_string())
    }
}

impl Drop for Prompt {
    /// After an interruption, waits until the reader has restored the terminal.
    fn drop(&mut self) {
        if self.session.options.is_stopped() {
            drop(self.reader.lock());
        }
    }
}

fn help() -> String {
    let line = |(command, arguments, what)| format!("  {:<12} {what}", format!("{command} {arguments}"));
    format!(
        "{}\nFor this run:\n{}",
        Command::parse("help").err().unwrap_or_default(),
        COMMANDS.map(line).join("\n")
    )
}

pub(super) fn say(text: &str) {
    // The run goes on if nothing can be written.
    let _ = printable(text).lines().try_for_each(|line| writeln!(io::stdout(), "{line}"));
}
