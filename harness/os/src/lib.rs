//! The operating system of a simulation: its clocks, randomness, sockets, threads and files.
//!
//! This crate is internal to `regatta-harness`, and any release may change its API. It knows neither scenarios nor the runtime.
//!
//! | Layer | Modules | Job |
//! |---|---|---|
//! | the front end for linked services | [`linked`] | defines functions of the C library again, and turns their calls into calls of the models |
//! | the front end for programs | [`traced`] | traces unmodified programs, and does the same with their system calls |
//! | the models | [`sockets`], [`threads`], [`files`] | decide what each call does |
//! | the real machine | [`platform`], [`allocation`], [`mounts`], [`container`], `interface` | processes, memory and signals of the program itself, and the folders and networks of nodes |
//!
//! No model uses a front end, so both drive the same models.

pub mod allocation;
pub mod container;
#[cfg_attr(
    not(traces_programs),
    expect(dead_code, unused_imports, reason = "only both front ends together call all of it")
)]
pub mod files;
#[cfg(target_os = "linux")]
pub mod interface;
pub mod linked;
pub mod mounts;
pub mod platform;
#[cfg_attr(not(traces_programs), expect(dead_code, reason = "only both front ends together call all of it"))]
#[cfg_attr(
    not(all(shared_glibc, not(regatta_portable))),
    expect(unused_imports, reason = "only the functions of glibc call all of it")
)]
pub mod sockets;
#[cfg_attr(
    not(all(shared_glibc, not(regatta_portable))),
    expect(dead_code, reason = "only the functions of glibc call all of it")
)]
pub mod threads;
pub mod traced;

/// The place of a node among all nodes of a run.
pub type NodeIndex = usize;
