//! Small services that run threads of their own. Each has a blocking function `run`, which could be the body of `main`.
//!
//! Most are key-value services: `PUT /keys/KEY` stores the body of the request, and `GET /keys/KEY` returns it.
//! [`counter`] and [`pool`] instead have a race between threads for the simulator to find.

pub mod actix;
pub mod blocking;
pub mod counter;
pub mod fjall;
pub mod pool;
pub mod rayon;
pub mod sqlx;
pub mod workers;

mod files;
mod routes;
