//! The bytes of a file. Copies share their pages, and holes take no memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// The unit in which the kernel caches a file, and writes it back.
pub(super) const PAGE: u64 = 4096;
/// The unit that a disk writes whole or not at all.
pub(super) const SECTOR: u64 = 512;

/// So many bytes are copied with one system call.
const CHUNK: u64 = 64 * PAGE;

pub(super) type Page = [u8; PAGE as usize];

static ZEROS: Page = [0; PAGE as usize];

#[derive(Debug, Clone, Default)]
pub(super) struct Pages {
    pub(super) len: u64,
    /// By index. A missing page is zeros.
    pub(super) pages: BTreeMap<u64, Arc<Page>>,
}

impl Pages {
    /// Reads a whole file, and moves its position.
    pub(super) fn read(file: &File) -> io::Result<Self> {
        let mut read = Self { len: file.metadata()?.len(), ..Self::default() };
        let mut buffer = Vec::new();
        let mut offset = 0;
        while let Some(start) = next_data(file, offset).filter(|start| *start < read.len) {
            let start = start / PAGE * PAGE;
            offset = (start + CHUNK).min(read.len);
            buffer.resize((offset - start) as usize, 0);
            file.read_exact_at(&mut buffer, start)?;

            for (index, bytes) in (start / PAGE..).zip(buffer.chunks(PAGE as usize)) {
                if *bytes != ZEROS[..bytes.len()] {
                    read.page_mut(index)[..bytes.len()].copy_from_slice(bytes);
                }
            }
        }
        Ok(read)
    }

    /// Writes the bytes into an empty file.
    pub(super) fn write_to(&self, file: &File) -> io::Result<()> {
        let mut buffer = Vec::new();
        let mut start = 0;
        for (index, page) in &self.pages {
            if index * PAGE != start + buffer.len() as u64 || buffer.len() as u64 == CHUNK {
                file.write_all_at(&buffer, start)?;
                buffer.clear();
                start = index * PAGE;
            }
            buffer.extend_from_slice(&**page);
        }
        file.write_all_at(&buffer, start)?;
        file.set_len(self.len)
    }

    pub(super) fn page(&self, index: u64) -> &Page {
        self.pages.get(&index).map_or(&ZEROS, |page| page)
    }

    pub(super) fn page_mut(&mut self, index: u64) -> &mut Page {
        Arc::make_mut(self.pages.entry(index).or_insert_with(|| Arc::new(ZEROS)))
    }

    /// Sets the length, and forgets all bytes behind it.
    pub(super) fn truncate(&mut self, len: u64) {
        self.len = len;
        self.pages.split_off(&len.div_ceil(PAGE));
        if self.pages.contains_key(&(len / PAGE)) {
            self.page_mut(len / PAGE)[(len % PAGE) as usize..].fill(0);
        }
    }

    /// The indices of the pages in which two files differ, in order.
    pub(super) fn differing(&self, other: &Self) -> Vec<u64> {
        let only_other = other.pages.keys().filter(|index| !self.pages.contains_key(index));
        let mut indices: Vec<u64> = self.pages.keys().chain(only_other).copied().collect();
        indices.retain(|index| {
            let (one, other) = (self.page(*index), other.page(*index));
            !std::ptr::eq(one, other) && one != other
        });
        indices.sort_unstable();
        indices
    }
}

/// Each sector of a page, with its offset in the file and its place in the page.
pub(super) fn sectors(page: u64) -> impl Iterator<Item = (u64, Range<usize>)> {
    let starts = (0..PAGE).step_by(SECTOR as usize);
    starts.map(move |start| (page * PAGE + start, start as usize..(start + SECTOR) as usize))
}

/// The first offset from this one on that is not in a hole. Databases reserve gigabytes that they never write.
fn next_data(file: &File, offset: u64) -> Option<u64> {
    // SAFETY: it takes no pointer.
    let found = unsafe { libc::lseek(file.as_raw_fd(), offset as libc::off_t, libc::SEEK_DATA) };
    let is_at_end = || io::Error::last_os_error().raw_os_error() == Some(libc::ENXIO);
    // Any other error comes from a file system that does not know its holes.
    u64::try_from(found).ok().or_else(|| (!is_at_end()).then_some(offset))
}
