//! What a service can use that a simulation does not control.

use std::collections::BTreeSet;
use std::sync::Arc;

use litemap::LiteMap;

/// A way out of a simulation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Escape {
    /// A socket of the kernel.
    Socket,
    /// A thread that does not take turns.
    Thread,
    /// A task of `spawn_blocking` runs beside the simulation.
    BlockingTask,
    /// tokio waits for a pipe, a child process, a Unix socket or a real socket.
    RealDescriptor,
    /// A simulated socket has kept the port that the kernel chose for it.
    RealPort,
    /// A real socket has not got its address, although `bind` has seemed to succeed. With the error.
    RefusedPort(String),
    /// A simulated socket is waited for without tokio.
    BlockingCall,
    /// A thread outside of the simulation has closed a socket of a node.
    ClosedElsewhere,
    /// The kernel has refused a descriptor. With the limit of the program.
    NoDescriptor(u64),
    /// With the name of a call on a simulated socket, or of its flag.
    SocketCall(&'static str),
    /// With the name of the option.
    SocketOption(String),
    /// With the name that the real resolver is asked for.
    Lookup(String),
}

impl Escape {
    /// What a node has done, as the rest of a sentence.
    #[must_use]
    pub fn describe(&self) -> String {
        match self {
            Self::Socket => "has opened a real socket".to_owned(),
            Self::Thread => "has started a thread".to_owned(),
            Self::BlockingTask => {
                "has a blocking task that waited for other code, or took seconds".to_owned()
            }
            Self::RealDescriptor => "has let tokio wait for a real socket, pipe or program".to_owned(),
            Self::RealPort => "has read the port that the kernel chose for a blocking socket".to_owned(),
            Self::RefusedPort(error) => format!("has a real socket that is not bound: {error}"),
            Self::BlockingCall => "has tried to block on a simulated socket, which cannot wait".to_owned(),
            Self::ClosedElsewhere => "has let a thread outside of the simulation close a socket".to_owned(),
            Self::NoDescriptor(limit) => format!("has reached the limit of {limit} open files"),
            Self::SocketCall(name) => format!("has used {name}, which is not simulated"),
            Self::SocketOption(name) => format!("has set the socket option {name}, which is not simulated"),
            Self::Lookup(name) => format!("has asked the real resolver for {name:?}"),
        }
    }

    /// What follows for the run, if that is not plain.
    const fn consequence(&self) -> Option<&'static str> {
        match self {
            Self::Thread => Some(
                "virtual time does not wait for a thread, and simulated sockets do not reach it; \
                 set `threads = true` for such nodes",
            ),
            Self::BlockingTask | Self::ClosedElsewhere => Some("the run may not repeat"),
            Self::NoDescriptor(_) => {
                Some("the sockets of all nodes count towards it, and `ulimit -Hn` sets it")
            }
            _ => None,
        }
    }
}

/// The nodes whose code has taken a way out. `None` stands for a task of no node.
type Nodes = BTreeSet<Option<Arc<str>>>;

/// The ways out that a run has used.
#[derive(Default)]
pub struct Escapes(LiteMap<Escape, Nodes>);

impl Escapes {
    /// Notes that code of this node has left the simulation.
    pub fn add(&mut self, escape: Escape, node: Option<Arc<str>>) {
        if self.0.len() < ESCAPES_MAX || !matches!(escape, Escape::Lookup(_)) {
            self.0.entry(escape).or_default().insert(node);
        }
    }

    /// A sentence for each way out.
    pub fn causes(&self) -> Vec<String> {
        self.0.keys().filter_map(|escape| self.cause(escape)).collect()
    }

    /// The sentence for one way out, if the run has used it.
    pub fn cause(&self, escape: &Escape) -> Option<String> {
        self.0.get(escape).map(|nodes| format!("{} {}", subject(nodes), escape.describe()))
    }

    /// The same sentences, with what follows from each.
    pub fn notes(&self) -> Vec<String> {
        let note = |(cause, escape): (String, &Escape)| match escape.consequence() {
            Some(consequence) => format!("{cause}: {consequence}"),
            None => cause,
        };
        self.causes().into_iter().zip(self.0.keys()).map(note).collect()
    }
}

/// Nodes as the subject of a verb in the singular.
fn subject(nodes: &Nodes) -> String {
    let name = |node: &Option<Arc<str>>| {
        node.as_ref().map_or_else(|| "a task".to_owned(), |node| format!("`{node}`"))
    };
    let mut names: Vec<_> = nodes.iter().take(NAMES_MAX).map(name).collect();
    let last = match nodes.len() - names.len() {
        0 => names.pop().unwrap_or_default(),
        more => format!("{more} more"),
    };
    if names.is_empty() { last } else { format!("each of {} and {last}", names.join(", ")) }
}

/// Beyond so many ways out, no further lookup is kept. A service may look up any number of names; the other kinds are few.
const ESCAPES_MAX: usize = 1_000;
/// So many nodes fit into the line of a note.
const NAMES_MAX: usize = 5;
