//! Keeps what is durable of a file while it moves into or out of a node's folder.

use std::os::unix::fs::MetadataExt;
use std::{fs, io};

use super::{Disk, Identity, Origin};
use crate::files::content::Content;
use crate::files::names::{Entry, FileId};
use crate::files::outside::{Durable, Outside};

impl Disk {
    /// Looks at the entries of a rename or a link. What a new file has not synced outside is at risk from now on.
    pub(in crate::files) fn observe_move(
        &mut self,
        entries: &[Entry],
        outside: &mut Outside,
    ) -> io::Result<()> {
        let first_new = FileId(self.last_id.0 + 1);
        self.observe(entries, Origin::Outside)?;

        let arrived: Vec<FileId> = self.files.range(first_new..).map(|(id, _)| *id).collect();
        for id in arrived {
            let metadata = fs::symlink_metadata(self.path.join(self.name_of(id)))?;
            let Some(regular) = self.regular(id) else { continue };
            let file = Identity::of(&metadata);
            let visible = regular.content.visible().clone();
            regular.content = Content::durable(outside.take(file, &visible));
            regular.content.change_to(&visible);

            // It may arrive again by its other name, after syncs that only this disk has seen.
            if metadata.nlink() > 1 {
                outside.set(file, Durable::Always);
            }
        }
        Ok(())
    }

    /// What is durable of a file, or of each file below a folder.
    pub(in crate::files) fn durable_below(&self, id: FileId) -> Vec<(Identity, Durable)> {
        let mut all = Vec::new();
        let mut left = vec![id];
        while let Some(id) = left.pop() {
            left.extend(self.names.of_folder(id).map(|(_, file)| file));
            let file = &self.files[&id];
            let Some(regular) = file.regular() else { continue };
            let durable = if regular.is_synchronous || file.links > 1 {
                Durable::Always
            } else {
                Durable::Copy(regular.content.durable_pages().clone())
            };
            all.push((file.identity(), durable));
        }
        all
    }
}
