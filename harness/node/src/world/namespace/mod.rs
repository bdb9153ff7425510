//! The world `namespace`: the world `process`, with a machine of its own around each node. It needs no privilege.
//!
//! Each start of a node has new namespaces for its user, network, processes, mounts, host name and IPC. Its only interface leads
//! to the `switch`, a thread of the harness that applies the faults of packets.
//!
//! ```text
//! harness ── waiter ──┬─ init (1) ── node (2) ── programs
//!    └──── socket ────┴───┘
//! ```
//!
//! The *waiter* only gives the harness an exit status, because a process cannot enter a namespace of processes itself. *Init*
//! passes on signals. When its socket closes, as it does however the harness ends, it kills all others and exits. The kernel
//! then removes the namespaces.
//!
//! | File | Job |
//! |---|---|
//! | `folder` | the run's folder, and those that killed runs have left |
//! | `mounts` | what a node sees of the machine's files, and what it may change |
//! | `container` | the same for a node that runs an image |
//! | `enter`, `init` | what runs between `fork` and `exec` |
//! | `interface` | the node's address, and the switch's end of its cable |
//! | `packet`, `switch` | reads packets; passes, delays or drops them |
//! | `machine` | one start of a node |
//! | `launcher` | the machines of a run |
//! | `build` | builds the base of a gate, with the files of a node |

mod build;
mod container;
mod enter;
mod folder;
mod init;
mod interface;
mod launcher;
mod machine;
mod mounts;
mod packet;
mod switch;

pub use build::build_confined;
pub use launcher::NamespaceLauncher;
