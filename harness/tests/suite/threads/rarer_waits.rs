//! The rarer waits, for the same comparison with the kernel as in `conformance`.

use std::ffi::{c_int, c_long, c_void};
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::{UnixDatagram, UnixListener, UnixStream};
use std::os::unix::thread::JoinHandleExt;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::mpsc;
use std::thread::{self, sleep};
use std::time::Duration;

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, clockid_t, pthread_t, timespec, timeval};
use regatta_harness::behaviour::Setup;

use super::conformance::{Calls, Shared, WAIT, kind};

unsafe extern "C" {
    fn pthread_clockjoin_np(
        handle: pthread_t,
        result: *mut *mut c_void,
        clock: clockid_t,
        time: *const timespec,
    ) -> c_int;
    fn epoll_pwait2(
        poller: c_int,
        events: *mut libc::epoll_event,
        count: c_int,
        time: *const timespec,
        mask: *const c_void,
    ) -> c_int;
}

const HOUR: Duration = Duration::from_secs(3_600);

pub(super) fn run(setup: Setup) -> io::Result<()> {
    let calls = Calls(setup);
    calls.joins();
    calls.selects()?;
    calls.locks_of_their_holder();
    calls.futex_operations();
    calls.signals();
    calls.unix_sockets()?;
    calls.full_queues()?;
    calls.whole_transfers()?;
    calls.0.report_state("done", true);
    Ok(())
}

impl Calls {
    fn joins(&self) {
        let (release, released) = mpsc::channel::<()>();
        let held = thread::spawn(move || released.recv()).into_pthread_t();
        let sleeper = || thread::spawn(|| sleep(WAIT)).into_pthread_t();

        // SAFETY: no thread is named after it has been joined.
        unsafe {
            let timed =
                |handle, span| libc::pthread_timedjoin_np(handle, null_mut(), &after(CLOCK_REALTIME, span));
            let clocked = |handle, span| {
                pthread_clockjoin_np(handle, null_mut(), CLOCK_MONOTONIC, &after(CLOCK_MONOTONIC, span))
            };
            self.waits("a join that times out", || timed(held, WAIT));
            self.waits("on the monotonic clock", || clocked(held, WAIT));
            self.waits("a join in time", || timed(sleeper(), HOUR));
            self.waits("on the monotonic clock", || clocked(sleeper(), HOUR));
            self.note(
                "a join of itself",
                thread::spawn(|| libc::pthread_join(libc::pthread_self(), null_mut()) != 0).join().ok(),
            );

            self.note("a try to join", libc::pthread_tryjoin_np(held, null_mut()));
            drop(release);
            while libc::pthread_tryjoin_np(held, null_mut()) == libc::EBUSY {}
        }
    }

    fn selects(&self) -> io::Result<()> {
        let (reader, mut writer) = io::pipe()?;
        let none = null_mut();
        let error = |result| (result, io::Error::last_os_error().raw_os_error());

        // SAFETY: each call gets the room that it is told of.
        unsafe {
            let only = |number| {
                let set = Shared::<libc::fd_set>::zeroed();
                libc::FD_SET(number, set.get());
                set
            };
            let select =
                |number, left: &mut timeval| libc::select(number + 1, only(number).get(), none, none, left);
            let number = reader.as_raw_fd();
            let pselect =
                |time| libc::pselect(number + 1, only(number).get(), none, none, &raw const time, null());

            self.waits("pselect", || pselect(time(WAIT)));
            self.note("an invalid time", error(pselect(timespec { tv_sec: 0, tv_nsec: -1 })));
            let mut left = timeval { tv_sec: 0, tv_usec: WAIT.as_micros() as _ };
            self.waits("no time is left", || (select(number, &mut left), left.tv_sec, left.tv_usec));

            let writing = thread::spawn(move || {
                sleep(WAIT);
                writer.write(&[1]).is_ok()
            });
            left = timeval { tv_sec: 1_000, tv_usec: 0 };
            self.note(
                "time is left",
                (select(number, &mut left), (900..1_000).contains(&left.tv_sec), writing.join().ok()),
            );
            self.note("pselect with an event", pselect(time(HOUR)));

            // Far above the numbers that other threads get meanwhile.
            let closed = libc::fcntl(number, libc::F_DUPFD, 900);
            libc::close(closed);
            self.note("a closed descriptor", error(select(closed, &mut left)));

            let poller = libc::epoll_create1(0);
            let mut event = libc::epoll_event { events: 0, u64: 0 };
            self.waits("epoll_pwait2", || epoll_pwait2(poller, &raw mut event, 1, &time(WAIT), null()));
            libc::close(poller);
        }
        Ok(())
    }

    fn locks_of_their_holder(&self) {
        let condition = Shared::<libc::pthread_cond_t>::zeroed();
        let lock = Shared::<libc::pthread_rwlock_t>::zeroed();
        let soon = || after(CLOCK_REALTIME, WAIT);

        // SAFETY: each value is initialised, and these kinds of lock detect the mistakes.
        unsafe {
            for mut mutex in
                [libc::PTHREAD_ERRORCHECK_MUTEX_INITIALIZER_NP, libc::PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP]
            {
                let mutex = &raw mut mutex;
                self.note(
                    "a wait without the mutex",
                    libc::pthread_cond_timedwait(condition.get(), mutex, &soon()),
                );
                self.note("locked twice", [(); 2].map(|()| libc::pthread_mutex_lock(mutex)));
                self.note("with a deadline", libc::pthread_mutex_timedlock(mutex, &soon()));
                self.note("unlocked too often", [(); 4].map(|()| libc::pthread_mutex_unlock(mutex)));
            }
            self.note("written twice", [(); 2].map(|()| libc::pthread_rwlock_wrlock(lock.get())));
            self.note("read by its writer", libc::pthread_rwlock_rdlock(lock.get()));
            libc::pthread_rwlock_unlock(lock.get());
        }
    }

    fn futex_operations(&self) {
        let futex =
            |first: &AtomicU32, operation: c_int, counts: [c_long; 2], second: &AtomicU32, value: c_long| {
                // SAFETY: both futexes live, and a wait gets no timeout.
                unsafe {
                    libc::syscall(
                        libc::SYS_futex,
                        first.as_ptr(),
                        c_long::from(operation),
                        counts[0],
                        counts[1],
                        second.as_ptr(),
                        value,
                    )
                }
            };
        for operation in [libc::FUTEX_REQUEUE, libc::FUTEX_CMP_REQUEUE, libc::FUTEX_WAKE_OP] {
            let [word, other] = [0; 2].map(AtomicU32::new);
            let wait = || {
                while word.load(SeqCst) == 0 {
                    futex(&word, libc::FUTEX_WAIT, [0, 0], &other, 0);
                }
            };
            thread::scope(|scope| {
                scope.spawn(wait);
                scope.spawn(wait);
                sleep(WAIT);
                word.store(1, SeqCst);
                self.note("another value", futex(&word, libc::FUTEX_CMP_REQUEUE, [1, 1], &other, 7));
                let woken = if operation == libc::FUTEX_WAKE_OP { 2 } else { 1 };
                self.note("a futex operation", futex(&word, operation, [woken, 1], &other, 1) >= 0);
                futex(&other, libc::FUTEX_WAKE, [1, 0], &other, 0);
            });
        }
    }

    fn signals(&self) {
        let set = Shared::<libc::sigset_t>::zeroed();
        // SAFETY: the set is initialised, and the signal is blocked on the thread that gets it.
        unsafe {
            libc::sigaddset(set.get(), libc::SIGUSR2);
            libc::pthread_sigmask(libc::SIG_BLOCK, set.get(), null_mut());
            self.waits("sigtimedwait", || {
                (libc::sigtimedwait(set.get(), null_mut(), &time(WAIT)), io::Error::last_os_error().kind())
            });

            let waiter = libc::pthread_self();
            self.waits("sigwait", || {
                let sender = thread::spawn(move || {
                    sleep(WAIT);
                    libc::pthread_kill(waiter, libc::SIGUSR2)
                });
                let mut signal = 0;
                (libc::sigwait(set.get(), &raw mut signal), signal, sender.join().ok())
            });
        }
    }

    fn unix_sockets(&self) -> io::Result<()> {
        let path = self.0.data_path().join("s");
        self.note("no listener", kind(UnixStream::connect(&path).map(drop)));
        let listener = UnixListener::bind(&path)?;
        let counting = thread::spawn(move || {
            let (mut stream, _) = listener.accept()?;
            let count = stream.read_to_end(&mut Vec::new())?;
            sleep(WAIT);
            write!(stream, "{count}")
        });
        self.waits("time beside an idle listener", || sleep(WAIT));

        let mut stream = UnixStream::connect(&path)?;
        stream.set_read_timeout(Some(WAIT))?;
        self.waits("a silent socket", || kind(stream.read(&mut [0])));
        stream.set_read_timeout(None)?;
        self.note("more than fits", kind(stream.write(&vec![0; 1 << 20])));
        stream.shutdown(std::net::Shutdown::Write)?;
        self.note("the answer", (kind(io::read_to_string(stream)), counting.join().ok().map(kind)));

        let path = self.0.data_path().join("d");
        let receiver = UnixDatagram::bind(&path)?;
        for sender in [UnixDatagram::unbound()?, UnixDatagram::bind(self.0.data_path().join("e"))?] {
            thread::scope(|scope| {
                scope.spawn(|| {
                    sleep(WAIT);
                    sender.send_to(b"ab", &path)
                });
                self.note("a datagram", kind(receiver.recv(&mut [0; 9])));
            });
        }

        let path = self.0.data_path().join("t");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let asking = runtime.block_on(async {
            let listener = tokio::net::UnixListener::bind(&path)?;
            let asking = thread::spawn(|| io::read_to_string(UnixStream::connect(path)?));
            tokio::io::AsyncWriteExt::write_all(&mut listener.accept().await?.0, b"hello")
                .await
                .map(|()| asking)
        })?;
        self.note("a listener of tokio", asking.join().ok().map(kind));
        Ok(())
    }

    fn full_queues(&self) -> io::Result<()> {
        let path = self.0.data_path().join("q");
        let receiver = UnixDatagram::bind(&path)?;
        let sender = UnixDatagram::unbound()?;
        sender.set_nonblocking(true)?;
        let queued = std::iter::from_fn(|| sender.send_to(b"x", &path).ok()).count();
        sender.set_nonblocking(false)?;
        sender.set_write_timeout(Some(WAIT))?;
        self.waits("a queue that stays full", || kind(sender.send_to(b"x", &path)));
        sender.set_write_timeout(None)?;
        let drain = || (0..queued).try_for_each(|_| receiver.recv(&mut [0]).map(drop));
        self.waits("a full queue", || before(drain, || kind(sender.send_to(b"x", &path))));

        let path = self.0.data_path().join("b");
        let listener = UnixListener::bind(&path)?;
        // SAFETY: it takes no pointer.
        unsafe { libc::listen(listener.as_raw_fd(), 0) };
        let _first = UnixStream::connect(&path)?;
        self.waits("a full backlog", || {
            before(|| listener.accept().map(drop), || kind(UnixStream::connect(&path).map(drop)))
        });
        Ok(())
    }

    fn whole_transfers(&self) -> io::Result<()> {
        let (near, far) = UnixStream::pair()?;
        let number = near.as_raw_fd();
        let write = || (&far).write_all(b"ab");
        let mut bytes = vec![0_u8; 1 << 20];
        let [mut short, mut long] =
            [4, bytes.len()].map(|iov_len| libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len });

        // SAFETY: a message consists of integers and pointers, and each call gets the room that it is told of.
        unsafe {
            write()?;
            self.waits("MSG_WAITALL", || {
                before(write, || libc::recv(number, short.iov_base, short.iov_len, libc::MSG_WAITALL))
            });

            let mut message = libc::msghdr { msg_iov: &raw mut short, msg_iovlen: 1, ..std::mem::zeroed() };
            write()?;
            self.waits("for a message", || {
                before(write, || libc::recvmsg(number, &raw mut message, libc::MSG_WAITALL))
            });
            self.note("its bytes", &bytes[..5]);

            message.msg_iov = &raw mut long;
            let read = || (&far).read_exact(&mut bytes.clone());
            self.note("a long message", before(read, || libc::sendmsg(number, &raw const message, 0)));
        }
        Ok(())
    }
}

/// Makes a call, for which another thread makes way after a while.
fn before<T>(make_way: impl FnOnce() -> io::Result<()> + Send, call: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        scope.spawn(|| {
            sleep(WAIT);
            make_way().expect("it makes way");
        });
        call()
    })
}

fn time(span: Duration) -> timespec {
    timespec { tv_sec: span.as_secs() as _, tv_nsec: span.subsec_nanos().into() }
}

fn after(clock: clockid_t, span: Duration) -> timespec {
    let mut now = time(Duration::ZERO);
    // SAFETY: it has room for a time.
    unsafe { libc::clock_gettime(clock, &raw mut now) };
    // `Instant` may be a microsecond ahead of the wall clock.
    time(Duration::new(now.tv_sec as u64, now.tv_nsec as u32) + span + Duration::from_micros(2))
}
