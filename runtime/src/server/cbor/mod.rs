//! Serde's data model in CBOR (RFC 8949), such that a value is read as it was meant, or refused.
//!
//! `cbor4ii` writes and reads the items. The mapping is ours, because those of the libraries lose information: they read
//! `Some(None)` as `None`, and the value behind a variant as its content. `docs/contributing/WIRE.md` has the
//! mapping as a table.
//!
//! | File | Its job |
//! |---|---|
//! | `encode` | from a value to bytes |
//! | `item` | from bytes to items |
//! | `decode` | from items to a value |
//! | `fields`, `unknown` | the fields in the bytes; which of them a value has lost |
//! | `error` | what is wrong, and in which field |
//!
//! # Invariants
//! - **Fields and variants are matched by name**, never by their index or position.
//! - **Both sides call themselves human-readable.** Serde says so wherever it buffers a value, as for `untagged` and
//!   `flatten`, so a type with two forms would otherwise be written in one and read in the other.
//! - **What can be written can be read**: both sides count the same levels against [`DEPTH_MAX`].

mod decode;
mod encode;
mod error;
mod fields;
mod item;
mod unknown;

pub(super) use decode::{Source, decode, decode_lenient};
pub(super) use encode::{encode, encode_into};
pub(super) use unknown::PROBE;

/// Levels of nesting. Each list, map, struct, `Some` and variant with content is one.
const DEPTH_MAX: usize = 128;

/// The tags that have a meaning in a message.
mod tag {
    /// An integer of more than 64 bits (RFC 8949, section 3.4.3).
    pub(super) const BIG_UNSIGNED: u64 = 2;
    /// The same for a negative one.
    pub(super) const BIG_NEGATIVE: u64 = 3;
    /// A list of `u8` as a byte string (RFC 8746).
    pub(super) const PACKED: u64 = 64;
    /// A `Some` whose content would be taken for `None`.
    pub(super) const SOME: u64 = 0xCB01;
    /// The fields of a tuple variant, as opposed to a list that is the only field of a variant.
    pub(super) const FIELDS: u64 = 0xCB02;
}
