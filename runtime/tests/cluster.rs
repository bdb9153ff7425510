//! Nodes over UDP on loopback, through the public API.
//!
//! Tests do not sleep: they wait for the state that they expect, and a generous deadline keeps a failed test from hanging.

mod cluster {
    mod openssl;
    pub(crate) mod world;

    mod access;
    mod addresses;
    mod attach;
    mod audit;
    mod busy;
    mod calls;
    mod certificates;
    mod client;
    mod codec;
    mod confirmed;
    mod delivery;
    mod detect;
    mod discovery;
    mod groups;
    #[cfg(feature = "http")]
    mod http;
    mod issuers;
    mod key_exchange;
    mod leave;
    mod life;
    mod log;
    #[cfg(feature = "http")]
    mod manual;
    mod members;
    mod metrics;
    #[cfg(feature = "http")]
    mod monitoring;
    mod names;
    mod network;
    mod patterns;
    mod restart;
    mod roster;
    mod secret;
    mod send;
    mod settings;
    mod spawn;
    mod spin;
    mod starved;
    mod supervise;
    mod tcp;
    mod typed;
    mod unique;
    mod unknown_fields;
    mod versions;
    mod watch;
}
