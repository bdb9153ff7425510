//! Entities on nodes over UDP on loopback, with real stores. Tests that need PostgreSQL are ignored; `.ci/run` runs them.

mod entities {
    mod postgres;
    mod world;

    mod calls;
    mod hosts;
    mod processes;
    mod state;
    mod stores;
}
