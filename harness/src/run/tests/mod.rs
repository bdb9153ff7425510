//! Whole runs.

mod linear;
mod repeat;
mod runs;
mod standstill;
mod upgrade;
