//! The values of a program's statements, and how they become the same Rust values in every store.
//!
//! SQLite has no type for a UUID, a time or JSON. So each of them has one text, which every store takes and returns.
//!
//! | File | Its one job |
//! |---|---|
//! | `value` | a parameter or a column, and its text |
//! | `calendar` | times and dates as text |
//! | `decode` | makes the program's type of a row |
//! | `json` | JSON from and to `serde_json` (feature `json`) |

pub(super) mod calendar;
pub(super) mod decode;
#[cfg(feature = "json")]
pub(super) mod json;
pub(super) mod value;
