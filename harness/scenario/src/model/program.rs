//! Programs that the nodes of the world `namespace` run as they are, and the placeholders in their commands.

use std::sync::Arc;
use std::time::Duration;

use regatta_types::words;

use super::fault::Target;

/// The `behaviour` of a process that is a program.
pub const PROGRAM_BEHAVIOUR: &str = "command";
/// The checker of the histories that programs print, and the name of their format.
pub const JEPSEN: &str = "jepsen";
/// The time that a program has to become ready when its file does not say.
pub const READY_WITHIN_DEFAULT: Duration = Duration::from_secs(30);

/// A process that is an operating system's program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    /// The command that builds it, in the folder of the project: a program and its arguments. Empty if there is none.
    pub build: Vec<String>,
    /// What runs at each start of its node.
    pub command: CommandLine,
    /// What is written before the node's first start, by its path in the node's data folder.
    pub files: Vec<(String, Template)>,
    /// What runs after that, in order, and only then.
    pub setup: Vec<CommandLine>,
    /// What succeeds once it is ready, and for how long a start waits for that.
    pub ready: Option<(Probe, Duration)>,
    /// The states that its node reports, each while its probe succeeds.
    pub states: Vec<(String, Probe)>,
    /// What the step `stop` sends to it.
    pub stop_signal: StopSignal,
    /// Whether it is a client that prints its operations in Jepsen's format.
    pub prints_history: bool,
}

impl Program {
    /// Whether its command, its set-up or its files name the folder of the project.
    #[must_use]
    pub fn uses_project(&self) -> bool {
        let commands = || std::iter::once(&self.command).chain(&self.setup);
        let named = commands().flat_map(|command| command.env.iter()).chain(&self.files);
        let mut texts = commands().flat_map(|command| &command.arguments).chain(named.map(|(_, text)| text));
        texts.any(Template::uses_project)
    }
}

/// A command. No shell reads it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CommandLine {
    /// The program, and then its arguments. Never empty.
    pub arguments: Vec<Template>,
    /// Its environment variables.
    pub env: Arc<[(String, Template)]>,
}

/// A question to a program, asked from its own node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// How it is asked.
    pub kind: ProbeKind,
    /// A text that the answer must have.
    pub contains: Option<Template>,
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

/// The step `run`.
#[derive(Debug, Clone, PartialEq)]
pub struct RunCommand {
    /// The nodes that run it, one after the other.
    pub on: Target,
    /// The command, and what it must print.
    pub probe: Probe,
    /// Whether it runs again until it succeeds.
    pub retry: bool,
}

/// A text with placeholders.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Template(pub Vec<Piece>);

impl Template {
    fn uses_project(&self) -> bool {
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
    /// A number that follows from the run's seed, and differs for each process and each start.
    Seed,
    /// This environment variable of the harness.
    Variable(String),
    /// A text for each of some nodes.
    List(Arc<NodeList>),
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
    }
}
