//! Whole runs.

mod linear;
mod repeat;
mod requests;
mod runs;
mod standstill;
mod upgrade;
