//! Requests that compare the global names of nodes without reading all of them. They need `attach:observe`.
//!
//! A node sorts its names into [`NAME_BUCKETS`] buckets by a hash of the name. Only buckets whose digests differ between
//! nodes have to be listed.
//!
//! Both requests are a [`ListEntries`](super::ListEntries) with one more field.

use super::node::EntryPage;
use super::request::messages;

/// The number of buckets.
pub const NAME_BUCKETS: u32 = 1_024;

messages! {
    /// Asks for the digests of the buckets.
    DigestNames: Entries -> NameDigests {
        /// Must be `true`.
        6 digests: bool = (bool),
    }

    /// The digests of all buckets.
    NameDigests {
        /// By bucket. Each is equal on nodes that have the same names in it, with the same holders.
        3 digests: Vec<u64> = (fixed64, repeated),
    }

    /// Lists the global names in some buckets, by name.
    ListNames: Entries -> EntryPage {
        /// The last name of the previous page.
        3 after: String = (string),
        /// Entries at most, from 1 to 1,000.
        4 max: u32 = (uint32),
        /// The buckets. Empty for all.
        7 buckets: Vec<u32> = (uint32, repeated),
    }
}
