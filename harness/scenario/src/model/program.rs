//! Programs that nodes run as they are, and the placeholders in their commands.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use regatta_types::words;

use super::{Action, Fault, FaultKind, Image, Load, NodeFault, Rule, Scenario, Target, ValueSource, World};

/// The `behaviour` of a process that is a program.
pub const PROGRAM_BEHAVIOUR: &str = "command";
/// The checker of the histories that programs print, and the name of their format.
pub const JEPSEN: &str = "jepsen";
/// The time that a program has to become ready when its file does not say.
pub const READY_WITHIN_DEFAULT: Duration = Duration::from_secs(30);
/// The time that the fault `stop` gives to a program when its file does not say, as Docker does.
pub const STOP_WITHIN_DEFAULT: Duration = Duration::from_secs(10);

/// A process that is an operating system's program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    /// The command that builds it, in the folder of the project: a program and its arguments. Empty if there is none.
    pub build: Vec<String>,
    /// The image from which it runs; otherwise it has the files of the host.
    pub image: Option<Image>,
    /// What runs at each start of its node. It has no arguments if the image's command runs.
    pub command: CommandLine,
    /// Whether it is a job that has to succeed at its node's first start, such as a migration.
    pub runs_once: bool,
    /// What is written before the node's first start, by its path in the node's data folder, or by an absolute path in its image.
    pub files: Vec<(String, Template)>,
    /// What runs after that, in order, and only then.
    pub setup: Vec<CommandLine>,
    /// What succeeds once it is ready.
    pub ready: Option<Readiness>,
    /// The states that its node reports, each while its probe succeeds.
    pub states: Vec<(String, Probe)>,
    /// What `stop` sends to it; if absent, the signal of its image, or SIGTERM.
    pub stop_signal: Option<StopSignal>,
    /// How long the fault `stop` waits before it kills the program.
    pub stop_within: Duration,
    /// The statuses with which it may end after that signal; empty if the file does not say.
    pub stop_status: Vec<u8>,
    /// Whether it is a client that prints its operations in Jepsen's format.
    pub prints_history: bool,
    /// How it is started again when it ends by itself. If absent, such an end fails the run.
    pub restart: Option<Restart>,
}

/// The key `ready` of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readiness {
    /// What succeeds once the program is ready.
    pub probe: Probe,
    /// How long a start waits for that.
    pub within: Duration,
    /// The pause before each attempt, also before the first; if absent, the harness chooses.
    pub every: Option<Duration>,
}

impl Program {
    /// Whether its command, its set-up or its files name the folder of the project, or its image has a mount.
    #[must_use]
    pub fn uses_project(&self) -> bool {
        let files = self.files.iter().map(|(_, text)| text);
        self.commands().flat_map(CommandLine::templates).chain(files).any(Template::uses_project)
            || self.image.as_ref().is_some_and(|image| !image.mounts.is_empty())
    }

    /// Whether the start of its node waits for it.
    #[must_use]
    pub const fn is_awaited(&self) -> bool {
        self.ready.is_some() || self.runs_once
    }

    /// Whether it has to keep running, as a client and a job do not.
    #[must_use]
    pub const fn is_server(&self) -> bool {
        !self.prints_history && !self.runs_once
    }

    fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        let entrypoint = self.image.iter().flat_map(|image| &image.entrypoint);
        std::iter::once(&self.command).chain(&self.setup).chain(entrypoint)
    }
}

impl Scenario {
    /// Every command that a node may run: programs, their set-ups and probes, steps, expectations and faults.
    pub fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        let of_programs = self.programs().flat_map(|(_, program)| program.commands());
        let of_faults =
            self.command_faults.iter().flat_map(|it| std::iter::once(&it.command).chain(&it.undo));
        of_programs.chain(self.probes().filter_map(Probe::command)).chain(of_faults)
    }

    /// Those of programs, and the steps and expectations `run`.
    fn probes(&self) -> impl Iterator<Item = &Probe> {
        let of_programs = self.programs().flat_map(|(_, program)| {
            let states = program.states.iter().map(|(_, probe)| probe);
            program.ready.iter().map(|ready| &ready.probe).chain(states)
        });
        let of_steps = self.steps.iter().filter_map(|step| match &step.action {
            Action::Run(run) => Some(&run.probe),
            _ => None,
        });
        let expected = self.expectations.iter().filter_map(|expectation| match &expectation.rule {
            Rule::Command { run, .. } => Some(&run.probe),
            _ => None,
        });
        of_programs.chain(of_steps).chain(expected)
    }

    /// The name in each `{{env.NAME}}`, wherever it stands.
    #[must_use]
    pub fn variables(&self) -> BTreeSet<&str> {
        let wanted = self.probes().filter_map(|probe| probe.contains.as_ref());
        let texts = self.templates().chain(wanted).chain(&self.shared_paths);
        let sent =
            self.loads.iter().filter_map(Load::http).flat_map(|it| it.names_in(ValueSource::Environment));
        texts.flat_map(Template::variables).chain(sent).collect()
    }

    /// Whether a program of it may end by itself, and then be started again.
    #[must_use]
    pub fn may_restart(&self, program: &Program) -> bool {
        let kills = |fault: &Fault| matches!(fault.kind, FaultKind::Nodes(NodeFault::KillProcess, _));
        program.restart.is_some() || self.faults().any(kills)
    }

    /// Whether it has any [command](Self::commands).
    #[must_use]
    pub fn has_commands(&self) -> bool {
        self.commands().next().is_some()
    }

    /// Whether a node may run a process that is linked into the harness, as a program is not.
    #[must_use]
    pub fn has_linked_code(&self, node: &str) -> bool {
        self.processes.iter().any(|process| process.on == node && process.program.is_none())
            || self.steps.iter().any(|step| matches!(&step.action, Action::Spawn(spawn) if spawn.on == node))
    }

    /// Whether it has a command, and no node [has linked code](Self::has_linked_code).
    #[must_use]
    pub fn has_only_commands(&self) -> bool {
        self.has_commands() && !self.nodes.iter().any(|node| self.has_linked_code(&node.name))
    }

    /// Whether this world simulates programs of it. Computing then takes no time, so no figure shows their speed.
    #[must_use]
    pub fn simulates_programs(&self, world: World) -> bool {
        world == World::Sim && self.programs().next().is_some()
    }

    /// The arguments and variables of all [commands](Self::commands), and the files of all programs.
    pub fn templates(&self) -> impl Iterator<Item = &Template> {
        let files = self.programs().flat_map(|(_, program)| &program.files).map(|(_, text)| text);
        self.commands().flat_map(CommandLine::templates).chain(files)
    }
}

/// How a program is started again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restart {
    /// After which ends.
    pub policy: RestartPolicy,
    /// The pause between its end and its next start.
    pub after: Duration,
    /// More short runs in a row than this are a loop of crashes.
    pub limit: u64,
}

/// A command. No shell reads it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CommandLine {
    /// The program, and then its arguments. Only an image lets that be empty.
    pub arguments: Vec<Template>,
    /// Its environment variables.
    pub env: Arc<[(String, Template)]>,
}

impl CommandLine {
    /// Its arguments, and the values of its variables.
    pub fn templates(&self) -> impl Iterator<Item = &Template> {
        self.arguments.iter().chain(self.env.iter().map(|(_, value)| value))
    }
}

/// A question to a program, asked from its own node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// How it is asked.
    pub kind: ProbeKind,
    /// A text that the answer must have.
    pub contains: Option<Template>,
}

impl Probe {
    const fn command(&self) -> Option<&CommandLine> {
        match &self.kind {
            ProbeKind::Command(command) => Some(command),
            _ => None,
        }
    }
}

/// How a program is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeKind {
    /// A TCP port at the node's address accepts a connection. The answer is empty.
    Port(u16),
    /// A `GET` at the node's address has a status from 200 to 299. The answer is the body.
    Http {
        /// The port.
        port: u16,
        /// The path, from its first `/`.
        path: String,
    },
    /// A command exits with 0. The answer is its standard output.
    Command(CommandLine),
}

/// The step or the expectation `run`.
#[derive(Debug, Clone, PartialEq)]
pub struct RunCommand {
    /// The nodes that run it, one after the other.
    pub on: Target,
    /// The command, and what it must print.
    pub probe: Probe,
    /// Whether it runs again until it succeeds.
    pub retry: bool,
}

impl RunCommand {
    /// Whether it is given the file with the history.
    #[must_use]
    pub fn reads_history(&self) -> bool {
        self.probe
            .command()
            .into_iter()
            .flat_map(CommandLine::templates)
            .any(|text| text.0.contains(&Piece::History))
    }

    /// The load and the name of each request whose count it reads.
    pub fn counted_requests(&self) -> impl Iterator<Item = (&str, &str)> {
        let texts = self.probe.command().into_iter().flat_map(CommandLine::templates);
        texts.flat_map(|text| &text.0).filter_map(|piece| match piece {
            Piece::Requests { load, name, .. } => Some((&**load, &**name)),
            _ => None,
        })
    }
}

/// A text with placeholders.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Template(pub Vec<Piece>);

impl Template {
    /// The name in each of its `{{env.NAME}}`.
    #[must_use]
    pub fn variables(&self) -> Vec<&str> {
        let names = self.0.iter().flat_map(|piece| match piece {
            Piece::Variable(name) => vec![name.as_str()],
            Piece::List(list) => list.each.variables(),
            _ => Vec::new(),
        });
        names.collect()
    }

    /// Whether it names the folder of the project.
    #[must_use]
    pub fn uses_project(&self) -> bool {
        self.0.iter().any(|piece| match piece {
            Piece::List(list) => list.each.uses_project(),
            piece => *piece == Piece::Project,
        })
    }
}

/// A part of a [`Template`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// This text.
    Text(String),
    /// Something about the node with this name, or else about the node that the text is for.
    Node(Option<String>, NodeFact),
    /// The folder of the project.
    Project,
    /// The file with the operations that all programs have printed. Only an expectation has it.
    History,
    /// A number that follows from the run's seed, and differs for each process and each start.
    Seed,
    /// This environment variable of the harness.
    Variable(String),
    /// A text for each of some nodes.
    List(Arc<NodeList>),
    /// A number of HTTP requests. Only an expectation has it.
    Requests {
        /// The id of their load.
        load: String,
        /// Their name.
        name: String,
        /// Which of them count.
        count: super::RequestCount,
    },
}

/// An entry of `lists`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeList {
    /// The nodes.
    pub of: Vec<String>,
    /// The text for one of them. It has no list.
    pub each: Template,
    /// What stands between two texts.
    pub join: String,
}

words! {
    /// What a placeholder tells about a node.
    pub enum NodeFact {
        /// Its name, which is also its host name.
        Name = "name",
        /// Its place in its group, from 1.
        Number = "number",
        /// Its address.
        Ip = "ip",
        /// Its data folder.
        Data = "data",
    }
}

words! {
    /// The signal that asks a program to shut down.
    pub enum StopSignal {
        /// SIGTERM.
        Terminate = "TERM",
        /// SIGINT.
        Interrupt = "INT",
        /// SIGQUIT.
        Quit = "QUIT",
        /// SIGHUP.
        HangUp = "HUP",
        /// SIGUSR1.
        User1 = "USR1",
        /// SIGUSR2.
        User2 = "USR2",
        /// SIGWINCH, with which Apache's server shuts down gracefully.
        Window = "WINCH",
    }
}

words! {
    /// The ends after which a program is started again.
    pub enum RestartPolicy {
        /// An exit with a status other than 0, or an end by a signal.
        OnFailure = "on-failure",
        /// Every end.
        Always = "always",
    }
}
