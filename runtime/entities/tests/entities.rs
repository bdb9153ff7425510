//! Entities on nodes over UDP on loopback, with real stores. Tests that need PostgreSQL are ignored; `.ci/run` runs them.

mod bank;
mod kind;
mod patterns;

mod entities {
    mod cluster;
    mod postgres;
    mod relay;
    mod world;

    mod blocked;
    mod calls;
    mod cycles;
    mod databases;
    mod deletion;
    mod dials;
    mod failover;
    mod hosts;
    mod libpq;
    #[cfg(target_os = "linux")]
    mod lost_paths;
    mod operator;
    mod outbox;
    mod patterns;
    mod processes;
    mod released;
    mod replaced;
    mod roster;
    mod state;
    mod stores;
    mod tls;
    mod transfer;
    mod troubles;
    mod typed;
    mod versions;
}
