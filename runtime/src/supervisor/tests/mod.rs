//! Tests of supervisors, in paused time. The restart cases follow OTP's `supervisor_SUITE`.

mod control;
mod order;
mod restarts;
mod shutdown;
mod tree;
mod world;
