//! Correct programs at the edge of what the simulator models.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::os::unix::thread::JoinHandleExt;
use std::time::Duration;
use std::{ptr, thread};

use regatta_harness::behaviour::Setup;

use super::conformance::Shared;
use super::hosted::way;

#[inline(never)]
pub(super) fn make_call(setup: Setup) -> io::Result<()> {
    extern "C" fn ignore(_: libc::c_int) {}

    let sleeper = || thread::spawn(|| thread::sleep(Duration::from_secs(3_600))).into_pthread_t();
    // SAFETY: each value is initialised, and the simulator cancels no thread.
    unsafe {
        match way(&setup) {
            "cancel" => {
                let sleeper = sleeper();
                libc::pthread_cancel(sleeper);
                libc::pthread_join(sleeper, ptr::null_mut());
            }
            "kill" => {
                libc::signal(libc::SIGUSR2, ignore as *const () as usize);
                libc::pthread_kill(sleeper(), libc::SIGUSR2);
            }
            "timer" => {
                let time = Shared::<libc::itimerspec>::zeroed();
                (*time.get()).it_value.tv_sec = 1;
                libc::timerfd_settime(
                    libc::timerfd_create(libc::CLOCK_MONOTONIC, 0),
                    0,
                    time.get(),
                    ptr::null_mut(),
                );
            }
            "barrier" => {
                let barrier = Shared::<libc::pthread_barrier_t>::zeroed();
                libc::pthread_barrier_init(barrier.get(), ptr::null(), 2);
                twice(|| _ = libc::pthread_barrier_wait(barrier.get()));
            }
            way => twice(|| {
                let file = std::fs::File::create(setup.data_path().join("lock")).expect("it is created");
                if way == "flock" {
                    rustix::fs::flock(&file, rustix::fs::FlockOperation::LockExclusive)
                        .expect("it is locked");
                } else {
                    let whole = libc::flock { l_type: libc::F_WRLCK as _, ..std::mem::zeroed() };
                    libc::fcntl(std::os::fd::AsRawFd::as_raw_fd(&file), libc::F_OFD_SETLKW, &raw const whole);
                }
                thread::sleep(Duration::from_millis(10));
            }),
        }
    }
    setup.report_state("done", true);
    Ok(())
}

fn twice(work: impl Fn() + Sync) {
    thread::scope(|scope| {
        scope.spawn(&work);
        work();
    });
}

/// Like many daemons, it refuses to start while another instance answers on its socket.
pub(super) fn only_instance(setup: Setup) -> io::Result<()> {
    let path = setup.shared_path().join("s");
    if UnixStream::connect(&path).is_ok() {
        return Err(io::Error::other("another instance runs"));
    }
    let _is_missing = std::fs::remove_file(&path);
    let listener = UnixListener::bind(path)?;
    let name = SocketAddr::from_abstract_name(format!("regatta-test-{}", std::process::id()))?;
    let _without_path = UnixListener::bind_addr(&name)?;
    setup.record("note", &"listens");
    listener.accept().map(drop)
}
