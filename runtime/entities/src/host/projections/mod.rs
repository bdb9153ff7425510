//! Keeps the tables of projections up to date.

pub(crate) mod projector;
