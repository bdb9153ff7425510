//! Follows the bytes of a node's files, and syncs files and folders.
//!
//! After each write that it has seen, the harness sets the file's time of modification to the node's virtual time. Any other
//! write sets the real time. So a different time shows a write by stdio, `copy_file_range` or the like, even on a kernel with a
//! coarse clock. Such a file is *compared*: its next sync reads all of it. A mapped file is compared at each sync.

use std::fs::{self, Metadata};
use std::io;
use std::ops::Range;
use std::time::SystemTime;

use regatta_types::FileSystem;

use super::{Disk, File, Origin, Regular, WHOLE};
use crate::files::content::Content;
use crate::files::names::FileId;
use crate::files::pages::{PAGE, Pages};

impl Disk {
    /// Notices a write that was not seen. This must come before each change that is seen.
    pub(in crate::files) fn check(&mut self, id: FileId, metadata: &Metadata) {
        let has_other_time = metadata.modified().ok() != Some(self.file(id).modified);
        if let Some(regular) = self.regular(id) {
            regular.is_compared |= has_other_time || metadata.len() != regular.content.visible().len;
        }
    }

    pub(super) fn compare(&mut self, id: FileId) -> io::Result<()> {
        if self.regular(id).is_none_or(|regular| !regular.is_compared) {
            return Ok(());
        }
        let path = self.path.join(self.name_of(id));
        let Some(regular) = self.regular(id) else { return Ok(()) };
        let pages = match &regular.mapped {
            Some(file) => Pages::read(file)?,
            None => Pages::read(&fs::File::open(path)?)?,
        };
        regular.content.change_to(&pages);
        if regular.is_synchronous && regular.mapped.is_none() {
            regular.content.sync(&WHOLE);
        }
        self.read_bytes += pages.pages.len() as u64 * PAGE;
        Ok(())
    }

    /// Notes a change that was seen, but whose effect only the kernel knows.
    pub(in crate::files) fn has_changed(&mut self, id: FileId) -> io::Result<()> {
        self.regular(id).into_iter().for_each(|regular| regular.is_compared = true);
        Ok(())
    }

    /// The model is right, and each further write and mapping will be seen. So no sync has to read a file that is not mapped.
    pub(in crate::files) fn trust_model(&mut self) {
        for regular in self.files.values_mut().filter_map(File::regular_mut) {
            regular.may_be_mapped = regular.mapped.is_some();
            regular.is_compared = regular.may_be_mapped;
            // A database fills its log with zeros to have room on a full disk, and the model has read those as a hole.
            regular.reserved = regular.reserved.max(regular.content.visible().len);
        }
    }

    /// Notes a change that was seen, at this time of the node.
    pub(in crate::files) fn change(
        &mut self,
        id: FileId,
        real: &fs::File,
        now: SystemTime,
        change: impl FnOnce(&mut Content),
    ) {
        let Some(regular) = self.regular(id).filter(|regular| !regular.is_compared) else { return };
        change(&mut regular.content);
        // If this fails, the next check finds another time, and the file is compared.
        let _failed = real.set_modified(now);
        self.has_dated(id, now);
    }

    /// Notes a new length that was seen.
    pub(in crate::files) fn resize(&mut self, id: FileId, real: &fs::File, now: SystemTime, len: u64) {
        // No comparison would find a truncation after which the file was filled again.
        if let Some(regular) = self.regular(id).filter(|regular| regular.is_compared) {
            regular.content.resize(len.min(regular.content.visible().len));
        }
        self.change(id, real, now, |content| content.resize(len));
    }

    /// The harness has set the time of a file, after a [`check`](Self::check).
    pub(in crate::files) fn has_dated(&mut self, id: FileId, time: SystemTime) {
        self.file(id).modified = time;
        self.regular(id).into_iter().for_each(|regular| regular.dated = Some(time));
    }

    pub(in crate::files) fn reserve(&mut self, id: FileId, end: u64) {
        self.regular(id).into_iter().for_each(|regular| regular.reserved = regular.reserved.max(end));
    }

    /// How many of these bytes can be written without a new block.
    pub(in crate::files) fn room(&mut self, id: FileId, bytes: Range<u64>) -> io::Result<u64> {
        self.compare(id)?;
        let Some(Regular { content, reserved, .. }) = self.regular(id) else { return Ok(0) };
        let mut pages = bytes.start / PAGE..bytes.end.div_ceil(PAGE);
        let new =
            pages.find(|index| index * PAGE >= *reserved && !content.visible().pages.contains_key(index));
        Ok(new.map_or(bytes.end, |index| (index * PAGE).max(bytes.start)) - bytes.start)
    }

    pub(in crate::files) fn has_opened_synchronously(&mut self, id: FileId) {
        self.regular(id).into_iter().for_each(|regular| regular.is_synchronous = true);
    }

    pub(in crate::files) fn has_mapped_for_reading(&mut self, id: FileId) {
        self.regular(id).into_iter().for_each(|regular| regular.is_mapped_for_reading = true);
    }

    pub(in crate::files) fn has_mapped(&mut self, id: FileId) -> io::Result<()> {
        let path = self.path.join(self.name_of(id));
        if let Some(regular) = self.regular(id).filter(|regular| regular.mapped.is_none()) {
            regular.is_compared = true;
            regular.may_be_mapped = true;
            regular.mapped = Some(fs::File::open(path)?);
        }
        Ok(())
    }

    /// Whether a file is longer than at its last sync.
    pub(in crate::files) fn has_grown(&self, id: FileId) -> bool {
        let Some(regular) = self.files[&id].regular() else { return false };
        let len = if regular.is_compared {
            // The model may be behind, and a comparison would read the whole file.
            fs::metadata(self.path.join(self.name_of(id))).map_or(0, |metadata| metadata.len())
        } else {
            regular.content.visible().len
        };
        len > regular.content.durable_pages().len
    }

    /// Syncs some bytes of a file, or the entries of a folder.
    pub(in crate::files) fn sync(
        &mut self,
        id: FileId,
        bytes: &Range<u64>,
        file_system: FileSystem,
    ) -> io::Result<()> {
        self.compare(id)?;
        let modified = self.file(id).modified;
        if let Some(regular) = self.regular(id) {
            regular.content.sync(bytes);
            // The model is right again, and the next unseen write will change the file's time.
            regular.is_compared &= regular.may_be_mapped || regular.dated != Some(modified);
        } else {
            self.observe_folder(id, Origin::Created)?;
            self.names.sync_folder(id);
            self.forget_removed();
        }
        if file_system == FileSystem::Linux {
            self.names.sync_names_of(id);
        }
        Ok(())
    }

    /// See [`Content::fail_sync`]. The sync of a folder never fails.
    pub(in crate::files) fn fail_sync(&mut self, id: FileId, bytes: &Range<u64>) -> io::Result<bool> {
        self.compare(id)?;
        Ok(self.regular(id).is_some_and(|regular| regular.content.fail_sync(bytes)))
    }

    pub(in crate::files) fn sync_all(&mut self) -> io::Result<()> {
        self.refresh()?;
        self.contents().for_each(|content| content.sync(&WHOLE));
        self.names.sync_all();
        self.forget_removed();
        Ok(())
    }
}
