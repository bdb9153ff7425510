//! Takes a new process into namespaces of its own, between `fork` and `exec`.
//!
//! Another thread may have held any lock at the `fork`. So this code neither allocates nor locks, and makes its system calls
//! through rustix, past the functions that the simulator redefines.

use std::ffi::CStr;
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use regatta_os::container::{MountStep, Owner};
use rustix::fs::{CWD, Mode, OFlags, mkdir};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MoveMountFlags, OpenTreeFlags, mount, mount_bind, mount_bind_recursive, move_mount, open_tree,
};
use rustix::net::{
    AddressFamily, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketFlags, SocketType, send,
    sendmsg, socket_with,
};
use rustix::process::{chdir, getegid, geteuid};
use rustix::thread::{
    CapabilitySet, UnshareFlags, capabilities, configure_capability_in_ambient_set, set_capabilities,
    unshare_unsafe,
};

use super::container::ContainerMounts;
use super::init;
use super::mounts::{Access, Bind, Mounts};

/// The id of the user and the group `nobody`. A node sees it in place of root's, which PostgreSQL and others refuse.
/// For the machine's files, the node is still root.
const NOBODY: u32 = 65_534;
/// So many of the settings, at their start, map the user.
const OF_THE_USER: usize = 3;
/// Through these parts of `/proc`, root changes the whole machine, even from a user namespace. Some entry points try that.
const KERNEL_SETTINGS: [&CStr; 7] = [c"acpi", c"bus", c"fs", c"irq", c"scsi", c"sys", c"sysrq-trigger"];

/// All that the new process needs, prepared.
pub(super) struct Entrance {
    host_name: String,
    is_root: bool,
    mounts: Mounts,
    /// The files of the kernel that are written, in order, with their texts.
    settings: [(&'static CStr, String); 5],
    /// Leads to the harness, and later belongs to init.
    control: OwnedFd,
}

impl Entrance {
    pub(super) fn new(host_name: &str, mounts: Mounts, control: OwnedFd) -> Self {
        // Without privileges, a namespace can have only the caller's own ids.
        let user = geteuid().as_raw();
        let group = getegid().as_raw();
        let without_root = |id| if id == 0 { NOBODY } else { id };
        let own = Owner { user: without_root(user), group: without_root(group) };
        let inside = mounts.container.as_ref().map_or(own, |container| container.user);
        let settings = [
            (c"/proc/self/setgroups", "deny".to_owned()),
            (c"/proc/self/uid_map", format!("{} {user} 1", inside.user)),
            (c"/proc/self/gid_map", format!("{} {group} 1", inside.group)),
            (c"/proc/sys/net/ipv4/ip_unprivileged_port_start", "0".to_owned()),
            (c"/proc/sys/net/ipv4/ping_group_range", format!("{0} {0}", inside.group)),
        ];
        Self { host_name: host_name.to_owned(), is_root: user == 0, mounts, settings, control }
    }

    /// Returns in the second process of the new namespaces. Before an error, it tells the harness what has failed.
    ///
    /// # Safety
    /// The caller is the only thread of a process that `fork` has just made.
    pub(super) unsafe fn enter(&self) -> io::Result<()> {
        let namespaces = UnshareFlags::NEWUSER
            | UnshareFlags::NEWNET
            | UnshareFlags::NEWPID
            | UnshareFlags::NEWNS
            | UnshareFlags::NEWUTS
            | UnshareFlags::NEWIPC;
        // SAFETY: the table of descriptors stays shared, and there is no other thread.
        self.did("creating namespaces", unsafe { unshare_unsafe(namespaces) })?;
        // These sockets keep the first network, which is for the hidden end of `eth0`.
        let hidden = self.did("opening a netlink socket", open(AddressFamily::NETLINK))?;
        let packets = self.did("opening a packet socket", open(AddressFamily::PACKET))?;
        // SAFETY: as above.
        self.did("creating namespaces", unsafe { unshare_unsafe(UnshareFlags::NEWNET) })?;
        for (file, text) in &self.settings {
            self.did(file.to_str().unwrap_or_default(), write(file, text))?;
        }
        self.did("setting the host name", rustix::system::sethostname(self.host_name.as_bytes()))?;
        if let Some(container) = &self.mounts.container {
            self.did("mounting the image", mount_container(container))?;
        }
        self.mount_files()?;

        // SAFETY: as for this function.
        self.did("starting a first process", unsafe { init::leave_waiter() })?;
        self.did("mounting /proc", self.mount_proc(c"/proc"))?;
        if let Some(container) = &self.mounts.container {
            self.did("mounting /proc", self.mount_proc(&container.proc))?;
            self.did("keeping a capability", keep_chroot())?;
        }
        self.did("handing over its sockets", self.send_sockets(hidden, packets))?;
        // SAFETY: as for this function.
        self.did("starting the node", unsafe { init::leave_init(self.control.as_fd()) })
    }

    /// Gives the process only the files of a node. It keeps the machine's network and processes.
    ///
    /// # Safety
    /// As for [`enter`](Self::enter).
    pub(super) unsafe fn enter_files(&self) -> io::Result<()> {
        // SAFETY: the table of descriptors stays shared, and there is no other thread.
        unsafe { unshare_unsafe(UnshareFlags::NEWUSER | UnshareFlags::NEWNS) }?;
        self.settings[..OF_THE_USER].iter().try_for_each(|(file, text)| write(file, text))?;
        self.mount_files()
    }

    fn mount_files(&self) -> io::Result<()> {
        let Mounts { protects_machine, empties_shared_memory, binds, current_folder, .. } = &self.mounts;
        for bind in binds {
            self.did(&bind.stage, copy_source(bind))?;
        }
        if *protects_machine {
            self.did("making the machine's files read-only", protect(CWD, c"/"))?;
        }

        // What a killed program leaves there would outlive the run.
        if *empties_shared_memory {
            self.did("mounting /dev/shm", empty_folder(c"/dev/shm"))?;
        }
        let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_SYMLINKS;
        for Bind { target, stage, copy, .. } in binds {
            self.did(stage, copy.get().map_or(Ok(()), |copy| move_mount(copy, c"", CWD, &**target, flags)))?;
        }
        // Where `/run` is shared, this daemon would look names up in the machine's own list of hosts.
        let _not_installed = empty_folder(c"/run/nscd");

        // Until now, relative paths lead past the new mounts.
        let _stays_read_only = chdir(&**current_folder);
        Ok(())
    }

    fn mount_proc(&self, place: &CStr) -> rustix::io::Result<()> {
        let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
        mount(c"proc", place, c"proc", flags, None::<&CStr>)?;
        if !self.is_root {
            return Ok(());
        }

        let proc = rustix::fs::open(place, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
        let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
        for name in KERNEL_SETTINGS {
            let copy = match open_tree(&proc, name, flags) {
                Err(Errno::NOENT) => continue,
                copy => copy?,
            };
            protect(copy.as_fd(), c"")?;
            move_mount(&copy, c"", &proc, name, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?;
        }
        Ok(())
    }

    /// A socket stays in the network in which it was made, so the harness can use these from outside.
    fn send_sockets(&self, hidden: OwnedFd, packets: OwnedFd) -> rustix::io::Result<()> {
        let own = open(AddressFamily::NETLINK)?;
        let sockets = [own.as_fd(), hidden.as_fd(), packets.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
        let mut attached = SendAncillaryBuffer::new(&mut space);
        attached.push(SendAncillaryMessage::ScmRights(&sockets));
        sendmsg(&self.control, &[IoSlice::new(b"running the node")], &mut attached, SendFlags::NOSIGNAL)
            .map(drop)
    }

    fn did<T>(&self, what: &str, result: rustix::io::Result<T>) -> io::Result<T> {
        if result.is_err() {
            let _harness_is_gone = send(&self.control, what.as_bytes(), SendFlags::NOSIGNAL);
        }
        Ok(result?)
    }
}

/// This comes before the other mounts, which hide the run's folder and may hide the cache of images.
fn mount_container(container: &ContainerMounts) -> rustix::io::Result<()> {
    chdir(&*container.folder)?;
    container.steps.iter().try_for_each(|step| match step {
        MountStep::Folder(path) => mkdir(&**path, Mode::from_raw_mode(0o755)),
        MountStep::New { kind, target, options } => {
            mount(&**kind, &**target, &**kind, MountFlags::empty(), &**options)
        }
        MountStep::Bind { source, target } => mount_bind(&**source, &**target),
        MountStep::BindReadOnly { source, target } => {
            mount_bind_recursive(&**source, &**target).and_then(|()| protect(CWD, target))
        }
    })
}

/// Lets the node's own process take its commands into the container.
fn keep_chroot() -> rustix::io::Result<()> {
    let mut sets = capabilities(None)?;
    sets.inheritable = CapabilitySet::SYS_CHROOT;
    set_capabilities(None, sets)?;
    configure_capability_in_ambient_set(CapabilitySet::SYS_CHROOT, true)
}

fn open(family: AddressFamily) -> rustix::io::Result<OwnedFd> {
    socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, None)
}

fn write(file: &CStr, text: &str) -> rustix::io::Result<()> {
    let file = rustix::fs::open(file, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    rustix::io::write(file, text.as_bytes()).map(drop)
}

fn copy_source(bind: &Bind) -> rustix::io::Result<()> {
    // Without privileges, a folder can be mounted only together with the mounts below it (mount_namespaces(7)).
    let flags =
        OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::AT_RECURSIVE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
    let copy = open_tree(CWD, &*bind.source, flags)?;
    if bind.access == Access::ReadOnly {
        protect(copy.as_fd(), c"")?;
    }
    bind.copy.get_or_init(|| copy);
    Ok(())
}

/// Makes a mount read-only, with all that is mounted below it. What the machine mounts later would be writable, so it stays out.
fn protect(folder: BorrowedFd<'_>, path: &CStr) -> rustix::io::Result<()> {
    // A `struct mount_attr`: what to set, what to clear, the propagation, and a user namespace.
    let attributes: [u64; 4] = [libc::MOUNT_ATTR_RDONLY, 0, libc::MS_PRIVATE as _, 0];
    let folder = libc::c_long::from(folder.as_raw_fd());
    let flags = libc::c_long::from(libc::AT_RECURSIVE | libc::AT_EMPTY_PATH);
    let bytes = size_of_val(&attributes);
    // SAFETY: the kernel only reads the path and the attributes, which outlive the call.
    init::checked(unsafe {
        libc::syscall(libc::SYS_mount_setattr, folder, path.as_ptr(), flags, attributes.as_ptr(), bytes)
    })
    .map(drop)
}

fn empty_folder(path: &CStr) -> rustix::io::Result<()> {
    mount(c"tmpfs", path, c"tmpfs", MountFlags::NOSUID | MountFlags::NODEV, None::<&CStr>)
}
