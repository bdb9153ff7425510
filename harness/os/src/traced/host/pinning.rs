//! Keeps a run on one core. Only one of its threads runs at a time, and a stop costs more than twice as much across cores.

use std::os::fd::OwnedFd;

use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, bind, socket_with};
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};

/// Dropping it gives the thread its cores back.
pub(crate) struct Pinned {
    allowed: CpuSet,
    /// Its name tells other runs that the core is taken. Linux frees an abstract name however its owner ends.
    _claim: OwnedFd,
}

impl Pinned {
    /// Pins the calling thread and its later children to a core with the fewest runs. A failure only makes the run slower.
    pub(crate) fn on_free_core() -> Option<Self> {
        let allowed = sched_getaffinity(None).ok()?;
        let mut cores: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).collect();
        // Linux has chosen the present core, and knows the other work of the computer too.
        let present = sched_getcpu();
        cores.sort_by_key(|core| *core != present);

        let claim = socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None).ok()?;
        let take = |core: usize, place: u32| {
            let name = format!("regatta/core/{core}/{place}");
            SocketAddrUnix::new_abstract_name(name.as_bytes()).and_then(|name| bind(&claim, &name)).is_ok()
        };
        let core = (0..RUNS_PER_CORE_MAX).find_map(|place| cores.iter().find(|core| take(**core, place)))?;

        let mut only = CpuSet::new();
        only.set(*core);
        sched_setaffinity(None, &only).ok()?;
        Some(Self { allowed, _claim: claim })
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        let _cores_are_gone = sched_setaffinity(None, &self.allowed);
    }
}

/// Further runs are not pinned.
const RUNS_PER_CORE_MAX: u32 = 64;
