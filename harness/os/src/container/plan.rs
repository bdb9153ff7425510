//! Lists the mounts of one start of a container.
//!
//! They are data, because each world makes them in its own way: `sim` dictates calls to a process, and `namespace` makes them
//! between `fork` and `exec`.

use std::ffi::CString;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::base::BASE;
use super::{Container, Source, host_path};
use crate::mounts::{DATA, DEVICES, MEMORY_BYTES, PROJECT, SHARED_MEMORY};

/// These two lie in the node's own folder.
const ROOT: &str = "root";
const LAYERS: &str = "layers";

/// The folders of the host that a container uses.
pub struct Site<'a> {
    /// The node's data folder.
    pub data: &'a Path,
    /// The node's own folder, for what only the harness uses.
    pub machine: &'a Path,
    /// The project.
    pub project: &'a Path,
}

/// One call. It has to be made in a new namespace of mounts, and in the folder [`Site::machine`].
#[derive(Debug)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum MountStep {
    /// `mkdir`.
    Folder(CString),
    /// Mounts a new file system.
    New { kind: CString, target: CString, options: CString },
    /// Lets a file or a folder appear at another place, without the mounts below it.
    Bind { source: CString, target: CString },
    /// The same with those mounts, and read-only.
    BindReadOnly { source: CString, target: CString },
}

impl Site<'_> {
    /// Where the mounts put the container's root.
    pub fn root(&self) -> PathBuf {
        self.machine.join(ROOT)
    }
}

impl Container {
    /// All mounts but that of `/proc`, which only a process in the new namespace of processes can make.
    ///
    /// # Errors
    /// The node's own folder cannot be written.
    pub fn mounts(&self, site: &Site<'_>) -> io::Result<Vec<MountStep>> {
        let inside = |place: &Path| text(host_path(ROOT.as_ref(), place));
        for folder in [ROOT, LAYERS] {
            std::fs::create_dir_all(site.machine.join(folder))?;
        }

        let mut steps = vec![in_memory(text(LAYERS)?, "755")?];
        steps.extend(overlay(site, 0, &self.image, "/".as_ref())?);
        for device in DEVICES.into_iter().filter(|device| Path::new(device).exists()) {
            steps.push(MountStep::Bind { source: text(device)?, target: inside(device.as_ref())? });
        }
        steps.push(in_memory(inside(SHARED_MEMORY.as_ref())?, "1777")?);
        steps.push(MountStep::Bind { source: text(site.all_data())?, target: inside(DATA.as_ref())? });
        if self.sees_project {
            steps.push(MountStep::BindReadOnly {
                source: text(site.project)?,
                target: inside(PROJECT.as_ref())?,
            });
        }

        for (number, attached) in (1..).zip(&self.attached) {
            if let Some(volume) = site.volume(attached) {
                steps.push(MountStep::Bind { source: text(volume)?, target: inside(&attached.place)? });
            } else if let Source::Folder(source) = &attached.source {
                steps.extend(overlay(site, number, source, &attached.place)?);
            }
        }
        Ok(steps)
    }
}

/// Shows a folder of the host at a place, below what the base has there.
fn overlay(site: &Site<'_>, number: usize, folder: &Path, place: &Path) -> io::Result<[MountStep; 3]> {
    // The options of an overlay name its layers, and a path of the user may have their separators in it.
    let [base, bottom] = ["base", "bottom"].map(|layer| format!("{layer}-{number}"));
    let in_base = host_path(BASE.as_ref(), place);
    for (link, target) in [(&base, &*in_base), (&bottom, folder)] {
        if !site.machine.join(link).is_symlink() {
            symlink(target, site.machine.join(link))?;
        }
    }
    // A place within a volume has its folder there.
    std::fs::create_dir_all(site.machine.join(in_base))?;

    // With `xino`, all its files have one device, and a listing gives the same inodes as `stat`.
    let [top, work] = ["top", "work"].map(|layer| format!("{LAYERS}/{layer}-{number}"));
    let options = format!("lowerdir={base}:{bottom},upperdir={top},workdir={work},userxattr,xino=on");
    let target = text(host_path(ROOT.as_ref(), place))?;
    let mount = MountStep::New { kind: c"overlay".into(), target, options: text(options)? };
    Ok([MountStep::Folder(text(top)?), MountStep::Folder(text(work)?), mount])
}

/// It may take half of a machine's memory, as on Linux.
fn in_memory(target: CString, mode: &str) -> io::Result<MountStep> {
    let options = text(format!("mode={mode},size={}", MEMORY_BYTES / 2))?;
    Ok(MountStep::New { kind: c"tmpfs".into(), target, options })
}

fn text(path: impl AsRef<Path>) -> io::Result<CString> {
    Ok(CString::new(path.as_ref().as_os_str().as_bytes())?)
}
