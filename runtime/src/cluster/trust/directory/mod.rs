//! The directory of a CA, as `regatta ca` manages it.
//!
//! | File | Its one job |
//! |---|---|
//! | `store` | [`CaDirectory`]: changes the records, then brings the folder of each holder in line with them |
//! | `authorities` | the current CA, and the second one during a rotation |
//! | `ledger` | the record of issued and revoked certificates |
//! | `atomic` | changes to files that a crash cannot leave half done |
//! | `error` | why these operations fail |

mod atomic;
mod authorities;
mod error;
mod ledger;
#[cfg(test)]
mod released_tests;
mod store;
#[cfg(test)]
mod tests;

pub use authorities::RotationStep;
pub use error::CaDirectoryError;
pub use ledger::IssuedCertificate;
pub use store::CaDirectory;
