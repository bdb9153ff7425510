//! What stores the files of a [`DataFolder`](super::DataFolder): the file system, or the harness's simulation of it.
//!
//! Each method does what the public method of the same name promises. Names are checked before they get here.

use std::fmt::Debug;
use std::io;
use std::pin::Pin;

use bytes::Bytes;

/// An operation of a device.
pub type Operation<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// Stores files by name.
pub trait Folder: Debug + Send + Sync {
    /// Opens a file, which is created if it does not exist.
    fn file<'a>(&'a self, name: &'a str) -> Operation<'a, Box<dyn File>>;

    /// The content of a file, if it exists.
    fn read<'a>(&'a self, name: &'a str) -> Operation<'a, Option<Vec<u8>>>;

    /// Makes the name stand for a new file with this content.
    fn replace<'a>(&'a self, name: &'a str, content: Bytes) -> Operation<'a, ()>;

    /// Removes a file, if it exists.
    fn remove<'a>(&'a self, name: &'a str) -> Operation<'a, ()>;

    /// The names of the files, in any order.
    fn names(&self) -> Operation<'_, Vec<String>>;

    /// Opens the place for the mark of a journal. A device needs none if no other program can use it, it damages no durable
    /// byte, and it tears only the end of an append.
    fn mark_store<'a>(&'a self, _journal: &'a str) -> Operation<'a, Option<Box<dyn MarkStore>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
}

/// Holds a few bytes beside a journal. While it is open, no other program can open it.
pub trait MarkStore: Debug + Send + Sync {
    /// Whether this program has opened it again since.
    fn is_superseded(&self) -> bool;

    /// The bytes, which are none at first.
    fn read(&self) -> Operation<'_, Vec<u8>>;

    /// Overwrites the bytes. A crash leaves these, or any that were written since the last sync or made durable by it.
    fn write(&self, bytes: Vec<u8>) -> Operation<'_, ()>;

    /// Makes the bytes durable.
    fn sync(&self) -> Operation<'_, ()>;
}

/// An open file.
pub trait File: Debug + Send + Sync {
    /// Its size in bytes.
    fn size(&self) -> Operation<'_, u64>;

    /// Up to `bytes_max` bytes from `offset` on.
    fn read_at(&self, offset: u64, bytes_max: usize) -> Operation<'_, Vec<u8>>;

    /// Adds bytes at the end.
    fn append(&self, bytes: Bytes) -> Operation<'_, ()>;

    /// Drops what lies beyond `size`.
    fn truncate(&self, size: u64) -> Operation<'_, ()>;

    /// Makes the changes so far durable.
    fn sync(&self) -> Operation<'_, ()>;
}
