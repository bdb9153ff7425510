//! What this program has mapped into its memory.

use std::ops::Range;
use std::{fs, io};

/// A line of `/proc/self/maps`.
pub(crate) struct Mapping {
    pub(crate) addresses: Range<u64>,
    pub(super) is_shared: bool,
    pub(super) offset: u64,
    /// Its number. The line's path is that of the call of `open`, and the file may have another by now.
    pub(super) inode: u64,
}

impl Mapping {
    pub(crate) fn all() -> io::Result<Vec<Self>> {
        let lines = fs::read("/proc/self/maps")?;
        Ok(String::from_utf8_lossy(&lines).lines().filter_map(Self::parse).collect())
    }

    fn parse(line: &str) -> Option<Self> {
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        Some(Self {
            addresses: hex(start)?..hex(end)?,
            is_shared: fields.next()?.ends_with('s'),
            offset: hex(fields.next()?)?,
            inode: fields.nth(1)?.parse().ok()?,
        })
    }
}
