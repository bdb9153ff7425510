//! The bytes and bits in which Linux takes and gives the values of the model. Both front ends decode with these.
//!
//! | File | Its one job |
//! |---|---|
//! | `addresses` | `sockaddr_in` and `sockaddr_in6` |
//! | `options` | the values of `setsockopt` and `getsockopt` |
//! | `events` | the bits of `epoll`, `poll` and `select` |

pub(crate) mod addresses;
pub(crate) mod connections;
pub(crate) mod events;
pub(crate) mod options;
