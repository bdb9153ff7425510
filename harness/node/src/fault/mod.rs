//! Faults below QUIC: rules that drop, delay, duplicate or change datagrams.
//!
//! The rules in force are data ([`network`]). Every place that carries datagrams gets them and asks its [`emulator`] what
//! becomes of each datagram: the virtual network, and the `socket` of a real node. A scenario without faults uses none
//! of this.

pub mod capture;
pub mod emulator;
pub mod network;
pub(crate) mod socket;
