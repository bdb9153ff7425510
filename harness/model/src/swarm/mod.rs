//! Writes the scenario file of a seed.
//!
//! Each seed first draws which kinds of act and fault its file has at all, and leaves the others out (swarm testing, Groce
//! et al. 2012): a few kinds that meet often find more than all kinds that rarely meet. The steps come in bursts, and a calm
//! phase after each gives every promise the time to come true.
//!
//! The seed also chooses:
//!
//! - The cluster. It has two to five nodes. Some may be hidden or connect only on demand, and queues, windows and
//!   mailboxes may be very small.
//! - Internal constants. In every second file, a random subset of the runtime's logs, pages and batches is tiny
//!   (`constants = "seeded"`), so that rare paths, such as a transfer of names in several pages, become common.
//! - The order in which processes run, except in files with floods.
//! - The network, with its latency, jitter and loss. About one file in five uses TCP.
//! - Floods. About one file in twelve limits the bandwidth, and has processes that send as fast as they can.
//! - Faults. These include partitions of many shapes, crashes, pauses, wrong clocks and changed addresses, and packets
//!   that are lost, delayed, reordered, damaged or duplicated.

mod acts;
mod cluster;
mod faults;
mod file;
mod floods;
mod inline;
mod patterns;
mod sequels;
mod topics;

pub(crate) use file::write;
