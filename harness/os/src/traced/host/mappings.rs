//! What a program has mapped: see proc_pid_maps(5) and proc_pid_pagemap(5).

use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use super::{PAGE_BYTES, Tracee};

pub(super) struct Mapping {
    pub(super) addresses: Range<u64>,
    pub(super) is_writable: bool,
    /// Within its file.
    pub(super) offset: u64,
    /// As the program sees it. It is empty for plain memory.
    pub(super) path: String,
}

/// In the order of their addresses. A thread that is gone has none.
pub(super) fn mappings(tracee: Tracee) -> Vec<Mapping> {
    let text = fs::read(format!("/proc/{}/maps", tracee.0)).unwrap_or_default();
    let parse = |line: &str| {
        let [addresses, access, offset, _device, _inode, path] = *Vec::from_iter(line.splitn(6, ' ')) else {
            return None;
        };
        let number = |text| u64::from_str_radix(text, 16).ok();
        let (start, end) = addresses.split_once('-')?;
        Some(Mapping {
            addresses: number(start)?..number(end)?,
            is_writable: access.starts_with("rw"),
            offset: number(offset)?,
            path: path.trim_start().to_owned(),
        })
    };
    String::from_utf8_lossy(&text).lines().filter_map(parse).collect()
}

/// The address of each writable page that has been used. `None` if there are too many to copy.
pub(crate) fn written_pages(tracee: Tracee) -> Option<Vec<u64>> {
    const IS_PRESENT_OR_SWAPPED: u64 = 0b11 << 62;
    const ENTRY_BYTES: usize = size_of::<u64>();

    let table = File::open(format!("/proc/{}/pagemap", tracee.0)).ok()?;
    let writable =
        Vec::from_iter(mappings(tracee).into_iter().filter(|it| it.is_writable).map(|it| it.addresses));
    if writable.iter().map(|addresses| addresses.end - addresses.start).sum::<u64>() > MAPPED_BYTES_MAX {
        return None;
    }

    let mut pages = Vec::new();
    for addresses in writable {
        let mut entries = vec![0; (addresses.end - addresses.start) as usize / PAGE_BYTES * ENTRY_BYTES];
        table.read_exact_at(&mut entries, addresses.start / PAGE_BYTES as u64 * ENTRY_BYTES as u64).ok()?;
        let all = addresses.step_by(PAGE_BYTES).zip(entries.as_chunks().0);
        pages.extend(
            all.filter(|(_, it)| u64::from_ne_bytes(**it) & IS_PRESENT_OR_SWAPPED != 0).map(|(page, _)| page),
        );
    }
    (pages.len() * PAGE_BYTES <= WRITTEN_BYTES_MAX).then_some(pages)
}

/// Runtimes reserve far more than they use. The table for so much has 128 MiB.
const MAPPED_BYTES_MAX: u64 = 64 << 30;
const WRITTEN_BYTES_MAX: usize = 1 << 30;
