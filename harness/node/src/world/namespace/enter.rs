//! Takes a new process into namespaces of its own, between `fork` and `exec`.
//!
//! Another thread may have held any lock at the `fork`. So this code neither allocates nor locks, and makes its system calls
//! through rustix, past the functions that the simulator redefines.

use std::ffi::CStr;
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use rustix::fs::{Mode, OFlags};
use rustix::mount::{MountFlags, mount, mount_bind_recursive};
use rustix::net::{
    AddressFamily, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketFlags, SocketType, send,
    sendmsg, socket_with,
};
use rustix::process::{getegid, geteuid};
use rustix::thread::{UnshareFlags, unshare_unsafe};

use super::init;
use super::mounts::{Bind, Mounts};

/// The id of the user and the group `nobody`. A node sees it in place of root's, which PostgreSQL and others refuse.
/// For the machine's files, the node is still root.
const NOBODY: u32 = 65_534;
const SHARED_MEMORY: &str = "/dev/shm";

/// All that the new process needs, prepared.
pub(super) struct Entrance {
    host_name: String,
    binds: Vec<Bind>,
    /// The files of the kernel that are written, in order, with their texts.
    settings: [(&'static CStr, String); 5],
    has_own_shared_memory: bool,
    /// Leads to the harness, and later belongs to init.
    control: OwnedFd,
}

impl Entrance {
    pub(super) fn new(host_name: &str, mounts: Mounts, control: OwnedFd) -> io::Result<Self> {
        // Without privileges, a namespace can have only the caller's own ids.
        let inside = |id| if id == 0 { NOBODY } else { id };
        let (user, group) = (geteuid().as_raw(), getegid().as_raw());
        let settings = [
            (c"/proc/self/setgroups", "deny".to_owned()),
            (c"/proc/self/uid_map", format!("{} {user} 1", inside(user))),
            (c"/proc/self/gid_map", format!("{} {group} 1", inside(group))),
            (c"/proc/sys/net/ipv4/ip_unprivileged_port_start", "0".to_owned()),
            (c"/proc/sys/net/ipv4/ping_group_range", format!("{0} {0}", inside(group))),
        ];

        // What a killed program leaves there would outlive the run. But a new mount must not hide the run's own files.
        let own = [mounts.run_folder, std::env::current_dir()?];
        let has_own_shared_memory =
            Path::new(SHARED_MEMORY).is_dir() && !own.iter().any(|path| path.starts_with(SHARED_MEMORY));
        Ok(Self {
            host_name: host_name.to_owned(),
            binds: mounts.binds,
            settings,
            has_own_shared_memory,
            control,
        })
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
        for (file, text) in &self.settings {
            self.did(file.to_str().unwrap_or_default(), write(file, text))?;
        }
        self.did("setting the host name", rustix::system::sethostname(self.host_name.as_bytes()))?;
        for Bind { source, target, stage } in &self.binds {
            // Without privileges, a folder can be mounted only together with the mounts below it (mount_namespaces(7)).
            self.did(stage, mount_bind_recursive(&**source, &**target))?;
        }
        // Where `/run` is shared, this daemon would look names up in the machine's own list of hosts.
        let _not_installed = empty_folder(c"/run/nscd");
        if self.has_own_shared_memory {
            self.did("mounting /dev/shm", empty_folder(c"/dev/shm"))?;
        }

        // SAFETY: as for this function.
        self.did("starting a first process", unsafe { init::leave_waiter() })?;
        let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
        self.did("mounting /proc", mount(c"proc", c"/proc", c"proc", flags, None::<&CStr>))?;
        self.did("opening a packet socket", self.send_sockets())?;
        // SAFETY: as for this function.
        self.did("starting the node", unsafe { init::leave_init(self.control.as_fd()) })
    }

    /// A socket stays in the network in which it was made, so the harness can use these from outside.
    fn send_sockets(&self) -> rustix::io::Result<()> {
        let open = |family| socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, None);
        let (netlink, packets) = (open(AddressFamily::NETLINK)?, open(AddressFamily::PACKET)?);

        let sockets = [netlink.as_fd(), packets.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
        let mut attached = SendAncillaryBuffer::new(&mut space);
        attached.push(SendAncillaryMessage::ScmRights(&sockets));
        sendmsg(&self.control, &[IoSlice::new(b"running the node")], &mut attached, SendFlags::NOSIGNAL)
            .map(drop)
    }

    fn did(&self, what: &str, result: rustix::io::Result<()>) -> io::Result<()> {
        if result.is_err() {
            let _harness_is_gone = send(&self.control, what.as_bytes(), SendFlags::NOSIGNAL);
        }
        Ok(result?)
    }
}

fn write(file: &CStr, text: &str) -> rustix::io::Result<()> {
    let file = rustix::fs::open(file, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    rustix::io::write(file, text.as_bytes()).map(drop)
}

fn empty_folder(path: &CStr) -> rustix::io::Result<()> {
    mount(c"tmpfs", path, c"tmpfs", MountFlags::NOSUID | MountFlags::NODEV, None::<&CStr>)
}
