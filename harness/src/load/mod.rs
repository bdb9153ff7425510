//! Loads: measured traffic between nodes.
//!
//! After a warm-up, an open load measures the requests that are due, and a closed load those that are sent, or with a
//! client those that end. A flood measures the messages that arrive after it, or all messages if it sets `messages`.
//!
//! A load that gets no reply, or a flood of which no message arrives, makes the run invalid. A scenario that tolerates
//! failed steps gets only a note instead.

pub mod allocation;
