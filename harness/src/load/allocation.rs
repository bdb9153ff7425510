//! The number of allocations, counted by an allocator. Install it in a binary:
//!
//! ```
//! use regatta_harness::load::allocation::{Counting, allocations};
//!
//! #[global_allocator]
//! static ALLOCATOR: Counting = Counting;
//!
//! let before = allocations().expect("it is installed");
//! drop(std::hint::black_box(Box::new(7)));
//! assert!(allocations().expect("still") > before);
//! ```

#[doc(inline)]
pub use regatta_os::allocation::{Counting, allocations};

/// For all unit tests of this crate.
#[cfg(test)]
#[global_allocator]
static ALLOCATOR: Counting = Counting;
