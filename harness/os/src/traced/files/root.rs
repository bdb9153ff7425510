//! Mounts the files of a machine.
//!
//! Its root is a new tmpfs, so the data folders and the project have the same paths in each run. The host's folders appear in it
//! read-only, because a run must not change what the next run sees. A node that runs an image gets a
//! [container](crate::container) instead.

use std::cell::OnceCell;
use std::ffi::{CString, OsStr, c_long};
use std::fs::{self, File};
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use regatta_text::name_text;

use super::paths::below_root;
use super::system_files;
use crate::container::{Container, MountStep, Site};
use crate::files::Files;
use crate::interface::write_descriptions;
use crate::mounts::{DEVICE_LINKS, DEVICES, RUN, SHARED_MEMORY, TMP, own_run, own_tmp, real, remove_tree};
use crate::traced::{Argument, DATA, Layout, MACHINES, MEMORY_BYTES, MachineSpec, PROJECT, Puppet, bytes_of};

/// The folders at the top that do not come from the host.
const OWN: [&str; 6] = ["/dev", "/proc", "/regatta", "/sys", RUN, TMP];
/// Holds the files that are mounted over those of `/etc`.
const SETTINGS: &str = "/regatta/etc";

/// The root folder of a machine that runs.
pub(super) struct Root {
    /// Through it, the tracer sees the machine's mounts.
    pub(super) folder: File,
    /// The node's data folder, as the machine sees it.
    pub(super) data: PathBuf,
    pub(super) devices: Devices,
    /// Drawn when a program first asks.
    pub(super) boot_id: OnceCell<String>,
    /// Whether a program has mapped a file of a model without the right to write, which it may add later.
    pub(super) has_protected_mapping: bool,
}

/// The host's numbers for the file systems of a machine.
pub(super) struct Devices {
    pub(super) root: u64,
    pub(super) proc: u64,
    pub(super) shared_memory: u64,
    pub(super) data: u64,
}

/// Fills a new root. Its methods take paths as the machine will see them.
struct Builder<'a> {
    init: &'a mut Puppet,
    /// Where the first process has the new root until it enters it.
    stage: PathBuf,
}

impl Root {
    /// `init` has all capabilities in its new namespaces.
    pub(super) fn mount(
        spec: &MachineSpec,
        address: Ipv4Addr,
        files: &Files,
        init: &mut Puppet,
    ) -> io::Result<Self> {
        let MachineSpec { layout, name: host_name, .. } = spec;
        let own_data = fs::canonicalize(&layout.data)?;
        let (all_data, node) =
            own_data.parent().zip(own_data.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
        let machine = all_data.join(MACHINES).join(node);
        let data = Path::new(DATA).join(node);
        files.show(|shown| shown.forget_tree(own_run(&machine)));
        if files.take_power_cut(host_name) {
            files.show(|shown| shown.forget_tree(own_tmp(&machine)));
            remove_tree(&own_tmp(&machine))?;
        }

        let site = Site { data: &own_data, machine: &machine, project: &layout.project };
        let mut builder = Builder::new(init, site.root())?;
        if let Some(container) = &layout.container {
            prepare_container(container, &site, spec, address, files)?;
            builder.add_container(container, &site)?;
            builder.enter(&container.workdir)?;
        } else {
            builder.add_host(&layout.project)?;
            builder.add_system_files(host_name, &layout.hosts)?;
            write_sys(&builder.for_tracer("/sys"), address)?;
            builder.protect("/")?;
            builder.add_own_folders(layout, all_data, &machine)?;
            builder.add_writable(layout)?;
            builder.replace_settings()?;
            builder.enter(&data)?;
        }

        let root = PathBuf::from(format!("/proc/{}/root", init.host_pid()));
        let device = |path: &str| fs::metadata(root.join(below_root(path.as_ref()))).map(|it| it.dev());
        let devices = Devices {
            root: device("/")?,
            proc: device("/proc")?,
            shared_memory: device(SHARED_MEMORY)?,
            data: device(DATA)?,
        };
        let places = layout.container.iter().flat_map(|it| it.folders()).map(|(_, place)| below_root(place));
        let overlays = places.map(|place| fs::metadata(root.join(place))).collect::<io::Result<Vec<_>>>()?;
        // An earlier machine may have had the numbers of the new file systems.
        files.show(|shown| {
            overlays.iter().for_each(|overlay| shown.forget_device(overlay.dev()));
            shown.forget_device(devices.root);
            shown.add_device(devices.proc);
            shown.add_device(devices.shared_memory);
        });

        Ok(Self {
            folder: File::open(root)?,
            data,
            devices,
            boot_id: OnceCell::new(),
            has_protected_mapping: false,
        })
    }
}

impl<'a> Builder<'a> {
    fn new(init: &'a mut Puppet, stage: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&stage)?;
        let mut builder = Self { init, stage };
        let private = [0.into(), "/".into(), 0.into(), (libc::MS_REC | libc::MS_PRIVATE).into(), 0.into()];
        builder.call("/", libc::SYS_mount, &private)?;
        Ok(builder)
    }

    fn add_container(&mut self, container: &Container, site: &Site<'_>) -> io::Result<()> {
        fn path(text: &CString) -> &Path {
            Path::new(OsStr::from_bytes(text.as_bytes()))
        }

        self.call(site.machine, libc::SYS_chdir, &[site.machine.into()])?;
        for step in &container.mounts(site)? {
            let (source, target, flags, options) = match step {
                MountStep::Folder(folder) => {
                    self.call(path(folder), libc::SYS_mkdir, &[path(folder).into(), 0o755.into()])?;
                    continue;
                }
                MountStep::New { kind, target, options } => (kind, target, 0, path(options)),
                MountStep::Bind { source, target } => (source, target, libc::MS_BIND, Path::new("")),
                MountStep::BindReadOnly { source, target } => {
                    (source, target, libc::MS_BIND | libc::MS_REC, Path::new(""))
                }
            };
            // A new file system has its kind as its source, and a bind ignores the kind.
            let [source, target] = [source, target].map(path);
            let arguments = [source.into(), target.into(), source.into(), flags.into(), options.into()];
            self.call(target, libc::SYS_mount, &arguments)?;
            if matches!(step, MountStep::BindReadOnly { .. }) {
                self.protect_for_init(target)?;
            }
        }
        self.mount_new("proc", "/proc", "")
    }

    fn add_host(&mut self, project: &Path) -> io::Result<()> {
        self.mount_new("tmpfs", "/", "mode=755")?;
        // It lies within folders that are about to be mounted into it, and must not be copied with those.
        self.mount("", "/", libc::MS_UNBINDABLE)?;
        for folder in OWN.into_iter().chain([DATA, PROJECT, SETTINGS, SHARED_MEMORY]) {
            fs::create_dir(self.for_tracer(folder))?;
        }

        for entry in fs::read_dir("/")? {
            let path = entry?.path();
            if OWN.iter().any(|own| path == Path::new(own)) {
                continue;
            }
            if let Ok(target) = fs::read_link(&path) {
                symlink(target, self.for_tracer(&path))?;
            } else if path.is_dir() {
                fs::create_dir(self.for_tracer(&path))?;
                self.bind(&path, &path)?;
            }
        }
        if project.as_os_str().is_empty() { Ok(()) } else { self.bind(real(project), PROJECT) }
    }

    fn add_system_files(&mut self, host_name: &str, hosts: &str) -> io::Result<()> {
        for device in DEVICES.into_iter().filter(|device| Path::new(device).exists()) {
            File::create_new(self.for_tracer(device))?;
            self.bind(device, device)?;
        }
        DEVICE_LINKS.into_iter().try_for_each(|(link, target)| symlink(target, self.for_tracer(link)))?;

        for (name, text) in system_files::in_etc(host_name, hosts) {
            fs::write(self.for_tracer(SETTINGS).join(name), text)?;
        }
        Ok(())
    }

    fn add_own_folders(&mut self, layout: &Layout, all_data: &Path, machine: &Path) -> io::Result<()> {
        self.bind(all_data, DATA)?;
        self.mount_new("proc", "/proc", "")?;
        // Half of the memory, as Linux has it.
        self.mount_new("tmpfs", SHARED_MEMORY, &format!("mode=1777,size={}", MEMORY_BYTES / 2))?;

        // The name of the run's folder differs between runs. And a machine needs both folders, even if one is the project.
        let mut visible = layout.visible.clone();
        visible.shared.extend(layout.writable.iter().map(real));
        visible.shared.retain(|path| !path.starts_with(all_data) && ![TMP, RUN].map(real).contains(path));
        for own in visible.prepare(machine)? {
            self.bind(&own.path, &own.place)?;
            // On some hosts, the usual path is a link to that place.
            for usual in
                [TMP, RUN].map(Path::new).into_iter().filter(|it| *it != own.place && real(it) == own.place)
            {
                self.bind(&own.path, usual)?;
            }
            for path in &own.shared {
                self.bind(path, path)?;
                self.protect(path)?;
            }
        }
        Ok(())
    }

    fn add_writable(&mut self, layout: &Layout) -> io::Result<()> {
        let project = fs::canonicalize(&layout.project).ok();
        for path in layout.writable.iter().map(real) {
            // The machine's own `/dev/shm` is empty.
            if path.starts_with(SHARED_MEMORY) && path.is_dir() {
                fs::create_dir_all(self.for_tracer(&path))?;
            }
            self.bind(&path, &path)?;
            if let Some(within) = project.as_ref().and_then(|project| path.strip_prefix(project).ok()) {
                self.bind(&path, Path::new(PROJECT).join(within))?;
            }
        }
        Ok(())
    }

    /// This comes last, because a file of `/etc` can be a link into `/run`.
    fn replace_settings(&mut self) -> io::Result<()> {
        self.mount("", "/", libc::MS_PRIVATE)?;
        for entry in fs::read_dir(self.for_tracer(SETTINGS))? {
            let name = entry?.file_name();
            if let Ok(target) = fs::canonicalize(Path::new("/etc").join(&name))
                && self.for_tracer(&target).is_file()
            {
                self.bind(self.for_init(SETTINGS).join(name), target)?;
            }
        }
        Ok(())
    }

    /// The way without a folder for the old root, from the notes of pivot_root(2).
    fn enter(mut self, folder: &Path) -> io::Result<()> {
        self.call("/", libc::SYS_chdir, &[self.for_init("/").as_path().into()])?;
        self.call("/", libc::SYS_pivot_root, &[".".into(), ".".into()])?;
        self.call("/", libc::SYS_umount2, &[".".into(), libc::MNT_DETACH.into()])?;
        self.call(folder, libc::SYS_chdir, &[folder.into()])
    }

    /// Without privileges, a folder can be mounted only together with the mounts below it (mount_namespaces(7)).
    fn bind(&mut self, source: impl AsRef<Path>, target: impl AsRef<Path>) -> io::Result<()> {
        self.mount(source, target, libc::MS_BIND | libc::MS_REC)
    }

    fn mount(&mut self, source: impl AsRef<Path>, target: impl AsRef<Path>, flags: u64) -> io::Result<()> {
        let place = self.for_init(&target);
        self.call(
            target,
            libc::SYS_mount,
            &[source.as_ref().into(), place.as_path().into(), 0.into(), flags.into(), 0.into()],
        )
    }

    fn mount_new(&mut self, kind: &str, target: &str, options: &str) -> io::Result<()> {
        let place = self.for_init(target);
        let flags = libc::MS_NOSUID | libc::MS_NODEV;
        self.call(
            target,
            libc::SYS_mount,
            &[kind.into(), place.as_path().into(), kind.into(), flags.into(), options.into()],
        )
    }

    /// Makes a mount read-only, with all that is mounted below it so far.
    fn protect(&mut self, target: impl AsRef<Path>) -> io::Result<()> {
        self.protect_for_init(&self.for_init(target))
    }

    fn protect_for_init(&mut self, target: &Path) -> io::Result<()> {
        // A `struct mount_attr` begins with the attributes to set.
        let attributes = [libc::MOUNT_ATTR_RDONLY, 0, 0, 0];
        let arguments = [
            libc::AT_FDCWD.into(),
            target.into(),
            libc::AT_RECURSIVE.into(),
            Argument::Text(bytes_of(&attributes)),
            (size_of_val(&attributes) as u64).into(),
        ];
        self.call(target, libc::SYS_mount_setattr, &arguments)
    }

    fn call(
        &mut self,
        about: impl AsRef<Path>,
        number: c_long,
        arguments: &[Argument<'_>],
    ) -> io::Result<()> {
        self.init.call(number, arguments).map(drop).map_err(|error| {
            io::Error::new(error.kind(), format!("mounting `{}` fails: {error}", name_text(about.as_ref())))
        })
    }

    fn for_init(&self, path: impl AsRef<Path>) -> PathBuf {
        self.stage.join(below_root(path.as_ref()))
    }

    fn for_tracer(&self, path: impl AsRef<Path>) -> PathBuf {
        Path::new(&format!("/proc/{}/root", self.init.host_pid())).join(below_root(&self.for_init(path)))
    }
}

/// No power cut undoes what a volume has at the node's first start.
fn prepare_container(
    container: &Container,
    site: &Site<'_>,
    MachineSpec { layout, name, .. }: &MachineSpec,
    address: Ipv4Addr,
    files: &Files,
) -> io::Result<()> {
    if site.is_prepared() {
        files.note_new_container(name);
        return Ok(());
    }
    files.change_durably(name, || container.prepare(site, name, &layout.hosts))?;
    write_sys(&site.sys(), address)
}

fn write_sys(folder: &Path, address: Ipv4Addr) -> io::Result<()> {
    for (name, text) in system_files::in_sys() {
        let path = folder.join(name);
        fs::create_dir_all(path.with_file_name(""))?;
        fs::write(path, text)?;
    }
    write_descriptions(&folder.join("class/net"), address)
}
