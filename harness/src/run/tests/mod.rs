//! Whole runs.

mod evidence;
mod folders;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod generator;
mod known_services;
mod linear;
mod macros;
mod order;
mod repeat;
mod requests;
mod runs;
mod searches;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod sequences;
mod standstill;
mod upgrade;
