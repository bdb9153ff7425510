//! What users see of runs: the report on a terminal, the JSON document, and a folder for each run that did not pass.

mod arrows;
pub(crate) mod commands;
pub(crate) mod entities;
mod events;
mod evidence;
pub(crate) mod explored;
mod exports;
mod faults;
pub(crate) mod folder;
mod index;
pub(crate) mod json;
pub(crate) mod junit;
pub(crate) mod kept;
mod log;
mod losses;
pub(crate) mod manifest;
mod moment;
mod notes;
mod packets;
mod pcap;
mod perfetto;
mod processes;
mod scale;
mod sequence;
mod tables;
pub(crate) mod terminal;

pub(crate) use regatta_console::output;
