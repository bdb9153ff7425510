//! Notices a service that has stored the number of an inode, which the copy after a crash does not keep.
//!
//! The copy needs new inodes, because libraries such as SQLite remember the old ones in a `static`, with their locks.

use std::collections::BTreeSet;

use regatta_text::name_text;

use super::disk::Identity;
use super::pages::PAGE;
use super::tree::{Body, Tree};

/// A smaller number, as tmpfs gives them, is in many files by chance.
const NUMBER_MIN: u64 = 10_000;
/// A checkpoint is small, and each crash searches. So only so many of the smallest files are read, each shorter than a page.
const FILES_MAX: usize = 8;

/// A note, if a file has the number of one of the `old` inodes, in decimal or in eight bytes.
pub(super) fn note(node: &str, tree: &Tree, old: &[Identity]) -> Option<String> {
    let numbers: BTreeSet<u64> =
        old.iter().map(|file| file.inode.number).filter(|number| *number >= NUMBER_MIN).collect();
    numbers.first()?;

    let files = tree.0.iter().filter_map(|(path, item)| match &item.body {
        Body::Regular(pages) if (1..PAGE).contains(&pages.len) => {
            Some((path, &pages.page(0)[..pages.len as usize]))
        }
        _ => None,
    });
    let mut files: Vec<_> = files.collect();
    files.sort_by_key(|(_, bytes)| bytes.len());
    let has_number = |bytes| numbers_in(bytes).any(|number| numbers.contains(&number));
    let (path, _) = files.into_iter().take(FILES_MAX).find(|(_, bytes)| has_number(bytes))?;

    Some(format!(
        "`{node}` seems to have stored the number of an inode in `{}`, but a simulated restart gives each file a new inode; \
         recognise files by their names or contents, or use the world `process`",
        name_text(path)
    ))
}

fn numbers_in(bytes: &[u8]) -> impl Iterator<Item = u64> {
    let decimal = bytes
        .split(|byte| !byte.is_ascii_digit())
        .filter_map(|digits| str::from_utf8(digits).ok()?.parse().ok());
    // At other offsets, small numbers would look like large ones.
    let words =
        bytes.windows(size_of::<u64>()).step_by(size_of::<u32>()).filter_map(|word| word.try_into().ok());
    decimal.chain(words.flat_map(|word| [u64::from_le_bytes(word), u64::from_be_bytes(word)]))
}
