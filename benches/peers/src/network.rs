//! The network of a trial: the machine's loopback, or namespaces of the trial's own, which end with it.
//!
//! The shaped path is `near — router — far`. Its bottleneck is in the router, because a queue on a sender's own interface
//! would hold back that sender's socket, as no queue in a network does. No namespace has a route to anything else.

use std::fs::{self, File};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::process::Command;

use crate::far_process::FarProcess;
use crate::layout::Layout;
use crate::line;
use crate::workload::Failure;

/// The far end of the shaped path. Its addresses are reserved for documentation (RFC 5737).
pub(crate) const SHAPED_FAR: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 2);
const SHAPED_NEAR: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);
/// The bottleneck in each direction. It passes ten frames at once, and drops what would wait longer than its `latency`.
const BOTTLENECK: &str = "tbf rate 100mbit burst 15140 latency 50ms";

/// Where the nodes of a trial are.
#[derive(Debug)]
pub(crate) struct Network {
    /// The address of the near node.
    pub(crate) near: Ipv4Addr,
    /// The address of the far nodes.
    pub(crate) far: Ipv4Addr,
    /// The namespace of the far nodes, if they have their own.
    far_namespace: Option<Namespace>,
    _router: Option<Namespace>,
    _line: Option<FarProcess>,
}

impl Network {
    /// Makes the network of `layout`, and moves this process to its near end. The process must have one thread.
    pub(crate) fn enter(layout: Layout) -> Result<Self, Failure> {
        match layout {
            Layout::TwoProcessesShaped => return Self::shaped(None),
            Layout::TwoProcessesDistant => return Self::shaped(Some(0.0)),
            Layout::TwoProcessesLossy => return Self::shaped(Some(0.01)),
            Layout::TwoProcessesMtu1500 => {
                Namespace::enter_new()?;
                run("ip link set lo mtu 1500")?;
            }
            _ => {}
        }
        Ok(Self {
            near: Ipv4Addr::LOCALHOST,
            far: Ipv4Addr::LOCALHOST,
            far_namespace: None,
            _router: None,
            _line: None,
        })
    }

    /// Moves this thread to the far end. Makes at most one system call.
    pub(crate) fn move_to_far_end(&self) -> io::Result<()> {
        self.far_namespace.as_ref().map_or(Ok(()), Namespace::enter)
    }

    /// With `line_loss`, the far end is behind a long line that loses this share of the packets.
    fn shaped(line_loss: Option<f64>) -> Result<Self, Failure> {
        let near = Namespace::enter_new()?;
        let far = Namespace::enter_new()?;
        let router = Namespace::enter_new()?;
        fs::write("/proc/sys/net/ipv4/ip_forward", "1")?;

        let mut line = None;
        // The near end is last, so that the process stays there.
        for (port, namespace, address) in [("far", &far, SHAPED_FAR), ("near", &near, SHAPED_NEAR)] {
            let gateway = Ipv4Addr::from_bits(address.to_bits() - 1);

            if let Some(loss) = line_loss.filter(|_| address == SHAPED_FAR) {
                namespace.enter()?;
                let uplink = line::end("uplink")?;
                router.enter()?;
                line = Some(line::join(line::end(port)?, uplink, loss)?);
            } else {
                router.enter()?;
                run(&format!(
                    "ip link add name {port} type veth peer name uplink netns {}",
                    namespace.path()
                ))?;
            }
            run(&format!("ip address add {gateway}/24 dev {port}"))?;
            run(&format!("tc qdisc add dev {port} root {BOTTLENECK}"))?;
            run(&format!("ip link set dev {port} up"))?;

            namespace.enter()?;
            run(&format!("ip address add {address}/24 dev uplink"))?;
            run("ip link set dev uplink up")?;
            run(&format!("ip route add default via {gateway}"))?;
        }
        Ok(Self {
            near: SHAPED_NEAR,
            far: SHAPED_FAR,
            far_namespace: Some(far),
            _router: Some(router),
            _line: line,
        })
    }
}

/// A network namespace. It exists while this value does, or while a process is in it.
#[derive(Debug)]
struct Namespace(File);

impl Namespace {
    /// Moves this thread into a new namespace, which has only its loopback.
    fn enter_new() -> Result<Self, Failure> {
        let remedy = "make a network namespace (allow user namespaces, or run as root)";
        unshare(libc::CLONE_NEWNET)
            .or_else(|_| unshare_as_user())
            .map_err(|error| Failure::system(remedy, error))?;

        run("ip link set lo up")?;
        Ok(Self(File::open("/proc/thread-self/ns/net")?))
    }

    fn enter(&self) -> io::Result<()> {
        // SAFETY: a plain system call with an open descriptor.
        match unsafe { libc::setns(self.0.as_raw_fd(), libc::CLONE_NEWNET) } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }

    /// A path by which another process can name the namespace.
    fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }
}

/// Runs a command of iproute2 in the namespace of this thread.
fn run(command: &str) -> Result<(), Failure> {
    let mut words = command.split(' ');
    let program = words.next().expect("a split has a first part");
    let output = Command::new(program).args(words).output().map_err(|error| {
        Failure::system("set up the network (is iproute2 installed?)", format!("{program}: {error}"))
    })?;

    if output.status.success() {
        return Ok(());
    }
    let reason = String::from_utf8_lossy(&output.stderr);
    Err(Failure::system("set up the network", format!("{command}: {}", reason.trim())))
}

/// Becomes the root of a new user namespace, who may make a network namespace.
fn unshare_as_user() -> io::Result<()> {
    // SAFETY: both are plain system calls without pointers.
    let (user, group) = unsafe { (libc::getuid(), libc::getgid()) };
    unshare(libc::CLONE_NEWUSER | libc::CLONE_NEWNET)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("0 {group} 1"))
}

fn unshare(flags: libc::c_int) -> io::Result<()> {
    // SAFETY: a plain system call without pointers.
    match unsafe { libc::unshare(flags) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
