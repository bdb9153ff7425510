//! Typed entities: on a host, in a unit test, behind HTTP, beside an earlier build, and before the compiler.

mod bank;
mod builds;
mod context;
mod front;
mod hosted;
mod released;
mod unit;
mod wrong_programs;
