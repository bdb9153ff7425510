//! The language between the parts: what a file asks of a player, and what the client records.

mod act;
mod record;

pub(crate) use act::{
    Act, Combination, Drill, Ending, FLOOD_SETTLES_MS, Factory, Flood, Group, Handling, How, Mailbox, OpId,
    Overflow, Pattern, Restart, RoleArgs, SLOW_MS, Spawn, Strategy, Supervision, Via,
};
pub(crate) use record::{
    Answer, Cause, Change, ChildEvent, ChildState, Counters, Entry, Evidence, Failure, KIND, Kind, Meter,
    Owner, Record, Sight, Target, View,
};
