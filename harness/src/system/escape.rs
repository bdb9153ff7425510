//! What a service can use that a simulation does not control.

/// A way out of a simulation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Escape {
    Socket,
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
    /// With the name of the option.
    SocketOption(String),
    /// With the name that the real resolver is asked for.
    Lookup(String),
}

impl Escape {
    /// What a node has done, as the rest of a sentence.
    pub(crate) fn describe(&self) -> String {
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
            Self::SocketOption(name) => format!("has set the socket option {name}, which is not simulated"),
            Self::Lookup(name) => format!("has asked the real resolver for {name:?}"),
        }
    }

    /// Whether a run that passes mentions it: the faults of the network may have missed the service.
    pub(crate) const fn is_of_network(&self) -> bool {
        !matches!(self, Self::Thread | Self::BlockingTask)
    }
}
