//! What a process has mapped into its memory.

use std::ops::Range;
use std::{fmt, fs, io};

/// A line of `/proc/self/maps`.
pub(crate) struct Mapping {
    pub(crate) addresses: Range<u64>,
    is_shared: bool,
    offset: u64,
    /// Its number. The line's path is that of the call of `open`, and the file may have another by now.
    pub(super) inode: u64,
}

impl Mapping {
    pub(crate) fn all() -> io::Result<Vec<Self>> {
        Self::of("self")
    }

    pub(super) fn of(process: impl fmt::Display) -> io::Result<Vec<Self>> {
        let folder = format!("/proc/{process}");
        let lines = fs::read(format!("{folder}/maps"))?;
        Ok(String::from_utf8_lossy(&lines).lines().filter_map(|line| Self::parse(line, &folder)).collect())
    }

    /// The bytes of its file that it shares at these addresses, if any.
    pub(super) fn shared_bytes(&self, addresses: &Range<u64>) -> Option<Range<u64>> {
        let start = addresses.start.max(self.addresses.start);
        let end = addresses.end.min(self.addresses.end);
        let offset = |address| self.offset + (address - self.addresses.start);
        (self.is_shared && start < end).then(|| offset(start)..offset(end))
    }

    fn parse(line: &str, folder: &str) -> Option<Self> {
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let addresses = hex(start)?..hex(end)?;
        let rights = fields.next()?;
        // The mode of that link is that of the descriptor. Linux syncs nothing through a descriptor that cannot write.
        let is_of_reader = || {
            let link =
                fs::symlink_metadata(format!("{folder}/map_files/{:x}-{:x}", addresses.start, addresses.end));
            !rights.contains('w') && link.is_ok_and(|it| it.permissions().readonly())
        };
        Some(Self {
            is_shared: rights.ends_with('s') && !is_of_reader(),
            addresses,
            offset: hex(fields.next()?)?,
            inode: fields.nth(1)?.parse().ok()?,
        })
    }
}
