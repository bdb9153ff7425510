//! Writes the scenario file of a seed.
//!
//! Each seed first draws which kinds of act and fault its file has at all, and leaves the others out (swarm testing, Groce
//! et al. 2012): a few kinds that meet often find more than all kinds that rarely meet. The steps come in bursts, and a calm
//! phase after each gives every promise the time to come true.

mod acts;
mod cluster;
mod faults;
mod file;
mod floods;
mod inline;
mod sequels;
mod topics;

pub(crate) use file::write;
