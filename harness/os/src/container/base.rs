//! Makes the base of a container, and fills its volumes. That happens once, before the node's first start.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use super::{Attached, Container, Site, Source, host_path, resolve};
use crate::mounts::{DATA, DEVICE_LINKS, DEVICES, PROJECT, SHARED_MEMORY};

/// The name of the base in the node's own folder.
pub(super) const BASE: &str = "base";
/// Holds the shared volumes, beside the data folders. No node can have this name.
const SHARED_VOLUMES: &str = "_volumes";
/// The mask of the user who runs the harness must not show.
const FOLDER_MODE: u32 = 0o755;
const FILE_MODE: u32 = 0o644;

impl Site<'_> {
    /// Whether [`Container::prepare`] has run for its node.
    pub fn is_prepared(&self) -> bool {
        self.machine.join(BASE).exists()
    }

    /// Where the files of the container's `/sys` have to be written.
    pub fn sys(&self) -> PathBuf {
        self.machine.join(BASE).join("sys")
    }

    pub(super) fn all_data(&self) -> &Path {
        self.data.parent().expect("a data folder lies beside the others")
    }

    /// The folder of the host that holds a volume.
    pub(super) fn volume(&self, attached: &Attached) -> Option<PathBuf> {
        match &attached.source {
            Source::Volume => Some(host_path(self.data, &attached.place)),
            Source::SharedVolume(name) => Some(self.all_data().join(SHARED_VOLUMES).join(name)),
            Source::Folder(_) | Source::File(_) | Source::DataFile(_) => None,
        }
    }
}

impl Container {
    /// Makes all that the [mounts](Self::mounts) need. `hosts` is the text of `/etc/hosts`.
    ///
    /// # Errors
    /// A file cannot be copied or written.
    pub fn prepare(&self, site: &Site<'_>, host_name: &str, hosts: &str) -> io::Result<()> {
        fs::create_dir_all(site.machine.join(BASE))?;
        for folder in
            ["/proc", "/sys", SHARED_MEMORY, DATA].into_iter().chain(self.sees_project.then_some(PROJECT))
        {
            self.make_folder(site, folder.as_ref())?;
        }
        for device in DEVICES {
            File::create_new(self.make_room(site, device.as_ref())?)?;
        }
        for (link, target) in DEVICE_LINKS {
            symlink(target, self.make_room(site, link.as_ref())?)?;
        }

        let etc = resolve(&self.image, "/etc".as_ref())?;
        for (name, text) in [("hostname", &*format!("{host_name}\n")), ("hosts", hosts), ("resolv.conf", "")]
        {
            let file = self.make_room(site, &etc.join(name))?;
            fs::write(&file, text)?;
            fs::set_permissions(file, Permissions::from_mode(FILE_MODE))?;
        }

        self.attached.iter().try_for_each(|attached| self.attach(site, attached))?;
        self.make_folder(site, &self.workdir)
    }

    fn attach(&self, site: &Site<'_>, attached: &Attached) -> io::Result<()> {
        let place = &attached.place;
        if let Some(volume) = site.volume(attached).filter(|it| !it.exists()) {
            fs::create_dir_all(&volume)?;
            copy_folder(&host_path(&self.image, place), &volume)?;
        }

        match &attached.source {
            Source::Volume | Source::SharedVolume(_) | Source::Folder(_) => self.make_folder(site, place),
            Source::File(source) => fs::copy(source, self.make_room(site, place)?).map(drop),
            Source::DataFile(name) => {
                let link = self.make_room(site, place)?;
                // Within a volume, the file itself is written there.
                if link == host_path(site.data, name) {
                    return Ok(());
                }
                let node = site.data.file_name().unwrap_or_default();
                symlink(host_path(&Path::new(DATA).join(node), name), link)
            }
        }
    }

    /// The path of the host at which a file has to be made, so that it appears at a place: in the base, or in a volume.
    fn home_of(&self, site: &Site<'_>, place: &Path) -> PathBuf {
        let in_volume = place.parent().and_then(|folder| self.innermost(folder)).and_then(|(attached, _)| {
            Some(site.volume(attached)?.join(place.strip_prefix(&attached.place).ok()?))
        });
        in_volume.unwrap_or_else(|| host_path(&site.machine.join(BASE), place))
    }

    /// Makes the folders above a place, and returns its [home](Self::home_of), which is then free.
    fn make_room(&self, site: &Site<'_>, place: &Path) -> io::Result<PathBuf> {
        place.parent().map_or(Ok(()), |folder| self.make_folder(site, folder))?;
        let home = self.home_of(site, place);
        if home.symlink_metadata().is_ok() {
            fs::remove_file(&home)?;
        }
        Ok(home)
    }

    fn make_folder(&self, site: &Site<'_>, place: &Path) -> io::Result<()> {
        place.parent().map_or(Ok(()), |folder| self.make_folder(site, folder))?;
        let home = self.home_of(site, place);
        if home.symlink_metadata().is_ok_and(|it| it.is_dir()) {
            return Ok(());
        }

        // A folder of the base hides the mode of the image's folder.
        fs::create_dir(&home)?;
        fs::set_permissions(home, mode_of_folder(&host_path(&self.image, place)))
    }
}

/// Fills a folder with the entries of another, if that exists.
fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from).into_iter().flatten() {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        let kind = entry.file_type()?;
        if kind.is_dir() {
            fs::create_dir(&copy)?;
            copy_folder(&entry.path(), &copy)?;
        } else if kind.is_symlink() {
            symlink(fs::read_link(entry.path())?, copy)?;
        } else {
            fs::copy(entry.path(), copy)?;
        }
    }
    fs::set_permissions(to, mode_of_folder(from))
}

fn mode_of_folder(path: &Path) -> Permissions {
    let folder = path.symlink_metadata().ok().filter(fs::Metadata::is_dir);
    folder.map_or_else(|| Permissions::from_mode(FOLDER_MODE), |it| it.permissions())
}
