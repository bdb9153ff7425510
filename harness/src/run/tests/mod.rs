//! Whole runs.

#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod generator;
mod linear;
mod repeat;
mod requests;
mod runs;
mod searches;
mod standstill;
mod upgrade;
