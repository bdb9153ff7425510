//! Makes the calls of threads, locks, timed waits and blocking sockets, and records each result. No result depends on the order of
//! threads, so the kernel and the simulator must give the same.

use std::cell::{RefCell, UnsafeCell};
use std::ffi::c_void;
use std::fmt::Debug;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Barrier, Condvar, Mutex, OnceLock, RwLock, mpsc};
use std::time::{Duration, Instant, SystemTime};
use std::{ptr, thread};

use regatta_harness::behaviour::Setup;

/// Long enough to be told from no wait, and not a whole number of ticks.
pub(super) const WAIT: Duration = Duration::from_micros(20_300);

pub(super) fn run(setup: Setup) -> io::Result<()> {
    let calls = Calls(setup);
    calls.threads();
    calls.locks();
    calls.timed_waits();
    calls.locks_of_c();
    calls.streams()?;
    calls.datagrams_and_polls()?;
    calls.pipes_and_files()?;
    calls.runtimes()?;
    calls.0.report_state("done", true);
    Ok(())
}

pub(super) struct Calls(pub(super) Setup);

/// A value of C that threads share.
pub(super) struct Shared<T>(UnsafeCell<T>);

// SAFETY: only the functions of C that are made for that use it.
unsafe impl<T> Sync for Shared<T> {}

impl<T> Shared<T> {
    pub(super) fn zeroed() -> Self {
        // SAFETY: zeros are glibc's initialiser for each of these types.
        Self(UnsafeCell::new(unsafe { std::mem::zeroed() }))
    }

    pub(super) const fn get(&self) -> *mut T {
        self.0.get()
    }
}

impl Calls {
    pub(super) fn note(&self, what: &str, result: impl Debug) {
        self.0.record("result", &format!("{what}: {result:?}"));
    }

    /// Notes the result of a call that has to take [`WAIT`] at least.
    pub(super) fn waits<T: Debug>(&self, what: &str, call: impl FnOnce() -> T) {
        let begun = Instant::now();
        let result = call();
        // The kernel counts the timeouts of sockets in jiffies, of which the first may be short.
        let least = if what.contains("socket") { WAIT / 2 } else { WAIT };
        assert!(begun.elapsed() >= least, "{what} has taken only {:?}", begun.elapsed());
        self.note(what, result);
    }

    fn threads(&self) {
        struct Farewell(mpsc::Sender<&'static str>);

        impl Drop for Farewell {
            fn drop(&mut self) {
                thread::sleep(Duration::from_millis(1));
                self.0.send("bye").expect("the receiver waits");
            }
        }

        thread_local!(static FAREWELL: RefCell<Option<Farewell>> = const { RefCell::new(None) });

        unsafe extern "C-unwind" {
            fn pthread_exit(result: *mut c_void) -> !;
        }
        extern "C-unwind" fn exits(argument: *mut c_void) -> *mut c_void {
            // SAFETY: no value with a destructor is alive.
            unsafe { pthread_exit(argument) }
        }

        let named = thread::Builder::new().name("one".to_owned());
        let named = named.spawn(|| thread::current().name().map(str::to_owned)).expect("it starts");
        self.note("join", named.join().ok());
        self.note("unwinding", thread::spawn(|| std::panic::resume_unwind(Box::new(()))).join().is_err());

        let (sender, said) = mpsc::channel();
        thread::spawn(move || FAREWELL.set(Some(Farewell(sender)))).join().expect("no panic");
        self.note("a destructor that sleeps", said.try_recv());

        // SAFETY: the types differ only in unwinding, and the thread is joined once.
        let result = unsafe {
            let (mut handle, mut result) = (0, ptr::null_mut());
            let body = std::mem::transmute::<
                extern "C-unwind" fn(*mut c_void) -> *mut c_void,
                extern "C" fn(*mut c_void) -> *mut c_void,
            >(exits);
            libc::pthread_create(&raw mut handle, ptr::null(), body, ptr::without_provenance_mut(7));
            libc::pthread_join(handle, &raw mut result);
            result.addr()
        };
        self.note("pthread_exit", result);

        let flag = AtomicBool::new(false);
        for poll in [thread::yield_now, || _ = Instant::now()] {
            flag.store(false, SeqCst);
            thread::scope(|scope| {
                scope.spawn(|| {
                    thread::sleep(Duration::from_millis(3));
                    flag.store(true, SeqCst);
                });
                while !flag.load(SeqCst) {
                    poll();
                }
            });
            self.note("polling", flag.load(SeqCst));
        }
    }

    fn locks(&self) {
        let (mutex, lock, other) = (Mutex::new(0), RwLock::new(0), parking_lot::Mutex::new(0));
        let (barrier, once) = (Barrier::new(4), OnceLock::new());
        let add = |count: &mut u32| {
            let before = *count;
            thread::yield_now();
            *count = before + 1;
        };
        let leaders = thread::scope(|scope| {
            let all = [(); 4].map(|()| {
                scope.spawn(|| {
                    for _ in 0..20 {
                        add(&mut mutex.lock().expect("no panic"));
                        add(&mut lock.write().expect("no panic"));
                        drop(lock.read());
                        add(&mut other.lock());
                    }
                    once.get_or_init(|| thread::sleep(Duration::from_millis(1)));
                    barrier.wait().is_leader()
                })
            });
            all.into_iter().flat_map(|thread| thread.join()).filter(|is_leader| *is_leader).count()
        });
        self.note("counts", (mutex.into_inner().ok(), lock.into_inner().ok(), other.into_inner(), leaders));

        let (sender, receiver) = mpsc::sync_channel(0);
        thread::spawn(move || (0..100).try_for_each(|number| sender.send(number)));
        self.note("a channel without room", receiver.iter().sum::<u32>());

        // The holder of a spin lock wakes a thread that wants it, as flume does.
        let is_locked = AtomicBool::new(false);
        let (wake, woken) = mpsc::channel();
        let lock = || {
            while is_locked.swap(true, SeqCst) {
                std::hint::spin_loop();
            }
        };
        thread::scope(|scope| {
            scope.spawn(|| {
                for () in woken {
                    lock();
                    is_locked.store(false, SeqCst);
                }
            });
            for _ in 0..20 {
                thread::sleep(Duration::from_millis(1));
                lock();
                wake.send(()).expect("that thread lives");
                is_locked.store(false, SeqCst);
            }
            drop(wake);
        });
        self.note("a spin lock", is_locked.into_inner());

        // The waiter gets the lock although its holder takes it again at once.
        let wants_end = Arc::new(parking_lot::Mutex::new(false));
        let held = wants_end.clone();
        let holder = thread::spawn(move || {
            while let Some(_held) = Some(held.lock()).filter(|wants_end| !**wants_end) {
                thread::sleep(Duration::from_millis(1));
            }
        });
        thread::sleep(Duration::from_millis(3));
        *wants_end.lock() = true;
        self.note("fairness", holder.join().is_ok());
    }

    fn timed_waits(&self) {
        let (mutex, condition) = (Mutex::new(false), Condvar::new());
        let guard = || mutex.lock().expect("no panic");
        self.waits("sleep", || thread::sleep(WAIT));
        self.waits("Condvar", || condition.wait_timeout_while(guard(), WAIT, |_| true).map(|it| it.1).ok());
        let (_sender, receiver) = mpsc::channel::<()>();
        self.waits("recv_timeout", || receiver.recv_timeout(WAIT));
        let held = parking_lot::Mutex::new(());
        let _held = held.lock();
        self.waits("parking_lot", || held.try_lock_for(WAIT).is_some());
        // SAFETY: these take no pointers but null.
        unsafe {
            self.waits("usleep", || libc::usleep(WAIT.as_micros() as u32));
            self.waits("poll", || libc::poll(ptr::null_mut(), 0, 21));
            let mut time = libc::timeval { tv_sec: 0, tv_usec: WAIT.as_micros() as _ };
            let none = ptr::null_mut();
            self.waits("select", || libc::select(0, none, none, none, &raw mut time));
        }

        thread::scope(|scope| {
            self.waits("a wait that is notified", || {
                scope.spawn(|| {
                    thread::sleep(WAIT);
                    *guard() = true;
                    condition.notify_one();
                });
                let for_ever = Duration::from_secs(3_600);
                condition.wait_timeout_while(guard(), for_ever, |is_set| !*is_set).map(|it| it.1).ok()
            });
        });
    }

    fn locks_of_c(&self) {
        let mutex = Shared::<libc::pthread_mutex_t>::zeroed();
        let lock = Shared::<libc::pthread_rwlock_t>::zeroed();
        let [on_wall, on_monotonic] = [(); 2].map(|()| Shared::<libc::pthread_cond_t>::zeroed());
        let semaphore = Shared::<libc::sem_t>::zeroed();
        let is_set = AtomicBool::new(false);
        let soon = |clock| {
            let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
            // SAFETY: it has room for a time.
            unsafe { libc::clock_gettime(clock, &raw mut time) };
            // `Instant` may be a microsecond ahead of the wall clock.
            let then =
                Duration::new(time.tv_sec as u64, time.tv_nsec as u32) + WAIT + Duration::from_micros(2);
            libc::timespec { tv_sec: then.as_secs() as _, tv_nsec: then.subsec_nanos().into() }
        };
        let wall = || soon(libc::CLOCK_REALTIME);

        // SAFETY: each value is initialised, and each lock is released by its holder.
        unsafe {
            let attributes = Shared::<libc::pthread_condattr_t>::zeroed();
            libc::pthread_condattr_setclock(attributes.get(), libc::CLOCK_MONOTONIC);
            libc::pthread_cond_init(on_monotonic.get(), attributes.get());
            libc::sem_init(semaphore.get(), 0, 0);

            libc::pthread_mutex_lock(mutex.get());
            libc::pthread_rwlock_rdlock(lock.get());
            self.waits("pthread_cond_timedwait", || {
                libc::pthread_cond_timedwait(on_wall.get(), mutex.get(), &wall())
            });
            self.waits("the same on another clock", || {
                libc::pthread_cond_timedwait(on_monotonic.get(), mutex.get(), &soon(libc::CLOCK_MONOTONIC))
            });
            self.waits("sem_timedwait", || {
                (libc::sem_timedwait(semaphore.get(), &wall()), io::Error::last_os_error().kind())
            });

            thread::scope(|scope| {
                scope.spawn(|| {
                    self.waits("pthread_mutex_timedlock", || {
                        libc::pthread_mutex_timedlock(mutex.get(), &wall())
                    });
                    self.note("pthread_rwlock_trywrlock", libc::pthread_rwlock_trywrlock(lock.get()));
                    libc::sem_post(semaphore.get());

                    libc::pthread_rwlock_wrlock(lock.get());
                    libc::pthread_rwlock_unlock(lock.get());
                    libc::pthread_mutex_lock(mutex.get());
                    is_set.store(true, SeqCst);
                    libc::pthread_cond_broadcast(on_wall.get());
                    libc::pthread_mutex_unlock(mutex.get());
                });

                self.note("sem_wait", libc::sem_wait(semaphore.get()));
                libc::usleep(1_000);
                libc::pthread_rwlock_unlock(lock.get());
                while !is_set.load(SeqCst) {
                    libc::pthread_cond_wait(on_wall.get(), mutex.get());
                }
                self.note("pthread_mutex_unlock", libc::pthread_mutex_unlock(mutex.get()));
            });
        }
    }

    fn streams(&self) -> io::Result<()> {
        /// More than the buffers of both ends hold.
        const LARGE: usize = 12 << 20;

        let listener = TcpListener::bind(self.0.host().port(0))?;
        let address = listener.local_addr()?;
        let accepting = thread::spawn(move || listener.accept());
        let mut client = TcpStream::connect(address)?;
        let (mut server, _) = accepting.join().expect("no panic")?;
        self.note("a closed port", kind(TcpStream::connect(address).map(drop)));
        self.note(
            "with a timeout",
            kind(TcpStream::connect_timeout(&address, Duration::from_secs(9)).map(drop)),
        );

        server.set_read_timeout(Some(WAIT))?;
        self.waits("a silent socket", || kind(server.read(&mut [0])));
        server.set_read_timeout(None)?;

        thread::scope(|scope| {
            let sent = scope.spawn(|| kind(client.write(&vec![1; LARGE])));
            let mut room = vec![0_u8; LARGE];
            // SAFETY: it has that room.
            let received =
                unsafe { libc::recv(server.as_raw_fd(), room.as_mut_ptr().cast(), LARGE, libc::MSG_WAITALL) };
            self.note("one large write", (sent.join().ok(), received, room.iter().all(|byte| *byte == 1)));
        });

        let mut reader = server.try_clone()?;
        let reading = thread::spawn(move || kind(reader.read(&mut [0])));
        thread::sleep(Duration::from_millis(1));
        server.shutdown(Shutdown::Read)?;
        self.note("a read that a shutdown ends", reading.join().ok());
        drop(server);
        self.note("the end of a stream", kind(client.read(&mut [0])));
        Ok(())
    }

    fn datagrams_and_polls(&self) -> io::Result<()> {
        let socket = UdpSocket::bind(self.0.host().port(0))?;
        let address = socket.local_addr()?;
        socket.set_read_timeout(Some(WAIT))?;
        self.waits("a silent UDP socket", || kind(socket.recv(&mut [0])));

        // SAFETY: each call gets the room that it is told of.
        unsafe {
            let mut polled = libc::pollfd { fd: socket.as_raw_fd(), events: libc::POLLIN, revents: 0 };
            self.waits("poll without an event", || libc::poll(&raw mut polled, 1, 21));
            thread::scope(|scope| {
                scope.spawn(|| {
                    thread::sleep(Duration::from_millis(1));
                    socket.send_to(b"ab", address)
                });
                self.note("poll", (libc::poll(&raw mut polled, 1, -1), polled.revents));
            });

            let set = Shared::<libc::fd_set>::zeroed();
            libc::FD_SET(polled.fd, set.get());
            let ready =
                libc::select(polled.fd + 1, set.get(), ptr::null_mut(), ptr::null_mut(), ptr::null_mut());
            self.note("select", (ready, libc::FD_ISSET(polled.fd, set.get())));

            for mode in [0, libc::EPOLLET, libc::EPOLLONESHOT] {
                let poller = libc::epoll_create1(0);
                let mut event = libc::epoll_event { events: (libc::EPOLLIN | mode) as u32, u64: 0 };
                libc::epoll_ctl(poller, libc::EPOLL_CTL_ADD, polled.fd, &raw mut event);
                self.note("epoll twice", [(); 2].map(|()| libc::epoll_wait(poller, &raw mut event, 1, 1)));
                let operations =
                    [libc::EPOLL_CTL_ADD, libc::EPOLL_CTL_DEL, libc::EPOLL_CTL_DEL, libc::EPOLL_CTL_MOD];
                let results = operations.map(|it| libc::epoll_ctl(poller, it, polled.fd, &raw mut event));
                self.note("epoll_ctl", results);
                libc::close(poller);
            }
        }
        self.one_event_at_a_time(&socket)?;
        self.note("the datagram", kind(socket.recv(&mut [0; 9])));
        Ok(())
    }

    /// A socket that has no event must not hide one that has.
    fn one_event_at_a_time(&self, ready: &UdpSocket) -> io::Result<()> {
        let idle = [(); 8].map(|()| UdpSocket::bind(self.0.host().port(0)).expect("a free port"));
        let late = UdpSocket::bind(self.0.host().port(0))?;
        ready.send_to(b"a", late.local_addr()?)?;
        late.peek(&mut [0])?;

        // SAFETY: each call gets one event.
        unsafe {
            let poller = libc::epoll_create1(0);
            let mut event = libc::epoll_event { events: libc::EPOLLIN as u32, u64: 0 };
            for socket in idle.iter().chain([&late]) {
                libc::epoll_ctl(poller, libc::EPOLL_CTL_ADD, socket.as_raw_fd(), &raw mut event);
            }
            self.note("epoll for one event", libc::epoll_wait(poller, &raw mut event, 1, 1));
            libc::close(poller);
        }
        Ok(())
    }

    fn pipes_and_files(&self) -> io::Result<()> {
        let (reader, writer) = io::pipe()?;
        let (near, far) = UnixStream::pair()?;
        let ends: [(Box<dyn Read>, Box<dyn Write + Send>); 2] =
            [(Box::new(reader), Box::new(writer)), (Box::new(near), Box::new(far))];
        for (mut reader, mut writer) in ends {
            let writing = thread::spawn(move || kind(writer.write(&vec![0; 1 << 20])));
            self.note("a pipe", (kind(reader.read_to_end(&mut Vec::new())), writing.join().ok()));
        }
        self.note("a program", kind(Command::new("echo").arg("hello").output().map(|it| it.stdout.len())));

        let mut forked = Command::new("true");
        let sleeps = || {
            thread::sleep(Duration::from_millis(1));
            Ok(())
        };
        // SAFETY: a sleep neither locks nor allocates.
        self.note("a fork", kind(unsafe { forked.pre_exec(sleeps) }.status().map(|status| status.success())));

        let open = || File::create(self.0.data_path().join("lock"));
        let [first, second] = [open()?, open()?];
        first.lock()?;
        self.note("a locked file", second.try_lock().is_err());
        self.waits("its lock", || {
            thread::spawn(move || {
                thread::sleep(WAIT);
                drop(first);
            });
            kind(second.lock())
        });
        Ok(())
    }

    fn runtimes(&self) -> io::Result<()> {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};

        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(4).enable_all().build()?;
        let wall = SystemTime::now();
        self.waits("tokio's timer", || runtime.block_on(async { tokio::time::sleep(WAIT).await }));
        self.note("the wall clock", wall.elapsed().is_ok_and(|time| time >= WAIT));

        let listener = TcpListener::bind(self.0.host().port(0))?;
        let address = listener.local_addr()?;
        listener.set_nonblocking(true)?;
        runtime.spawn(async move {
            let (mut stream, _) = tokio::net::TcpListener::from_std(listener)?.accept().await?;
            let number = stream.read_u8().await?;
            tokio::task::block_in_place(|| thread::sleep(WAIT));
            stream.write_u8(tokio::task::spawn_blocking(move || number + 1).await?).await
        });
        self.waits("block_in_place", || {
            let mut answer = [0];
            let asked = TcpStream::connect(address)
                .and_then(|mut stream| stream.write_all(&[1]).and_then(|()| stream.read_exact(&mut answer)));
            (kind(asked), answer)
        });
        drop(runtime);
        self.note("the end of a runtime", ());
        Ok(())
    }
}

pub(super) fn kind<T>(result: io::Result<T>) -> Result<T, io::ErrorKind> {
    result.map_err(|error| error.kind())
}
