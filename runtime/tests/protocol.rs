//! The protocol between nodes, with real certificates, in virtual time and without sockets.
//!
//! Each test builds a small mesh of engines, acts, lets virtual time pass, and checks the result. Loss and
//! jitter come from a seed, which every failure message names.

mod protocol {
    mod flood;
    mod socket;
    pub(crate) mod world;

    mod access;
    mod acked;
    mod busy;
    mod calls;
    mod chaos;
    mod confirmed;
    mod connections;
    mod delivery;
    mod detection;
    mod formation;
    mod groups;
    mod healing;
    mod hostile;
    mod lanes;
    mod leaving;
    mod long_paths;
    mod longer_path;
    mod loss;
    mod names;
    mod nodes;
    mod paths;
    mod relay;
    mod releases;
    mod reordering;
    mod restart;
    mod scale;
    mod tail;
    mod tcp;
    mod trust;
    mod unordered;
}
