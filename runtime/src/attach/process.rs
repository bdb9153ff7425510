//! Requests about processes. They need `attach:observe`.

use super::request::{ProcessId, Target, messages};
use crate::actor::inspect::{MessageKind, ProcessOrder};

messages! {
    /// Lists processes. Each page reads all processes once, without stopping any.
    ListProcesses: List -> ProcessPage {
        /// What comes first.
        1 order: i32 = (enumeration = "ProcessOrder"),
        /// Only processes whose label, initial call or one of whose names contains this text.
        2 filter: String = (string),
        /// Only processes with this [status](Process::status), unless it is empty.
        3 status: String = (string),
        /// [`ProcessPage::next`] of the previous page.
        4 after: Option<Rank> = (message, optional),
        /// Processes at most, from 1 to 1,000.
        5 max: u32 = (uint32),
        /// Counts messages since this connection's last request with `window`, and starts the next window. A node keeps
        /// the four latest windows, with up to 40 bytes for each process that has ever received a message.
        6 window: bool = (bool),
    }

    /// A place in a list of processes.
    #[derive(Copy)]
    Rank {
        /// What the list is sorted by.
        1 key: u64 = (uint64),
        /// Orders processes with the same key.
        2 serial: u64 = (uint64),
    }

    /// Some of a node's processes.
    ProcessPage {
        /// The processes.
        1 processes: Vec<Process> = (message, repeated),
        /// Where the next page starts, if there is one.
        2 next: Option<Rank> = (message, optional),
        /// All live processes of the node.
        3 total: u64 = (uint64),
        /// The length of the window. Without one, messages count from the start of each process.
        4 window_ns: Option<u64> = (uint64, optional),
    }

    /// A process in a list.
    Process {
        /// Its pid.
        1 pid: ProcessId = (message, required),
        /// Its label. Empty if it has none.
        2 label: String = (string),
        /// Its first 16 names.
        3 names: Vec<String> = (string, repeated),
        /// `waiting`, `running`, `calling` or `suspended`: an [`Activity`](super::Activity).
        4 status: String = (string),
        /// Entries in its mailbox.
        5 mailbox: u64 = (uint64),
        /// The oldest of them has waited at least this long.
        6 oldest_ns: u64 = (uint64),
        /// Entries that it has received.
        7 messages: u64 = (uint64),
        /// See [`ProcessInfo::memory_bytes`](crate::actor::ProcessInfo::memory_bytes).
        8 memory_bytes: u64 = (uint64),
        /// The time since it was spawned.
        9 age_ns: u64 = (uint64),
        /// The call in which it waits.
        10 call: Option<PendingCall> = (message, optional),
        /// The name of its body's or server's type, cut to 255 bytes.
        11 initial_call: String = (string),
    }

    /// A call that has no reply yet.
    PendingCall {
        /// The server. Its serial is 0 if the call went to a local name of another node.
        1 to: ProcessId = (message, required),
        /// That name.
        2 name: String = (string),
        /// How long the caller has waited.
        3 waited_ns: u64 = (uint64),
        /// How long it waits at most.
        4 timeout_ns: u64 = (uint64),
    }

    /// Asks about one process.
    Inspect: Inspect -> Inspection {
        /// The process.
        1 target: Target = (message, required),
        /// Entries of its mailbox to list, at most 200.
        2 mailbox_max: u32 = (uint32),
    }

    /// A process, with the first 16 of each kind of relation.
    Inspection {
        /// The process.
        1 process: Process = (message, required),
        /// The process that spawned it.
        2 parent: Option<ProcessId> = (message, optional),
        /// Whether it traps exits.
        3 trap_exit: bool = (bool),
        /// The processes that it is linked to.
        4 links: Vec<ProcessId> = (message, repeated),
        /// The processes that it monitors.
        5 monitors: Vec<ProcessId> = (message, repeated),
        /// The processes that monitor it.
        6 monitored_by: Vec<ProcessId> = (message, repeated),
        /// Its groups.
        7 groups: Vec<String> = (string, repeated),
        /// The oldest entries of its mailbox. Most of those that the process has fetched as a batch cannot be seen.
        8 mailbox: Vec<MailboxEntry> = (message, repeated),
        /// Whether it has more names, links, monitors or groups than the 16 of each that are listed.
        9 more: bool = (bool),
    }

    /// A message that waits.
    MailboxEntry {
        /// Its place in the mailbox, from 1.
        1 position: u64 = (uint64),
        /// Its kind.
        2 kind: i32 = (enumeration = "MessageKind"),
        /// Its sender, if that is known.
        3 from: Option<ProcessId> = (message, optional),
        /// The size of its payload.
        4 bytes: u64 = (uint64),
        /// It has waited at least this long.
        5 waited_ns: u64 = (uint64),
        /// The first 64 bytes of its payload, [on request](super::Attach::with_payloads).
        6 payload: Vec<u8> = (bytes = "vec"),
    }

    /// Lists the supervision trees, depth first. Each page asks all supervisors.
    ListTree: Tree -> TreePage {
        /// Only children with at least this many restarts, and supervisors that do not reply.
        1 restarts_min: u64 = (uint64),
        /// The number of rows on earlier pages.
        2 skip: u32 = (uint32),
        /// Rows at most, from 1 to 1,000.
        3 max: u32 = (uint32),
    }

    /// A part of the supervision trees.
    TreePage {
        /// The rows.
        1 rows: Vec<TreeRow> = (message, repeated),
        /// Whether more follow.
        2 more: bool = (bool),
    }

    /// A top-level supervisor, a child, or a unique process.
    TreeRow {
        /// The number of supervisors above it.
        1 depth: u32 = (uint32),
        /// The id of a child, the label of a top-level supervisor, or `unique` and a name, cut to 255 bytes.
        2 id: String = (string),
        /// Its pid, if it runs.
        3 pid: Option<ProcessId> = (message, optional),
        /// `running`, `restarting` or `stopped`; `busy` for a supervisor that did not reply within a second.
        4 state: String = (string),
        /// How often it was restarted.
        5 restarts: u64 = (uint64),
        /// The time since the last restart.
        6 since_restart_ns: Option<u64> = (uint64, optional),
    }
}
