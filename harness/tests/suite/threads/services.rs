//! Small services with threads, each of which shows one thing.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Condvar, LazyLock, Mutex, mpsc};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use regatta_harness::behaviour::{Behaviours, Client, Failure, Setup};
use rusqlite::Connection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;

const PORT: u16 = 7000;
const MS: Duration = Duration::from_millis(1);

pub(super) fn add(behaviours: &mut Behaviours) {
    behaviours.add_program("threaded", |setup| match setup.text("name").expect("it has a name") {
        "ticks" => ticks(&setup),
        "deadlock" => deadlock(),
        "lost wake-up" => lost_wake_up(),
        "lost update" => lost_update(),
        "early reply" => early_reply(&setup, true),
        "late reply" => early_reply(&setup, false),
        "shares locks" => shares_locks(&setup),
        "keeps a transaction" => keeps_a_transaction(&setup).map_err(io::Error::other),
        "floods" => floods(&setup),
        "asks outside" => asks_outside(&setup),
        "static lock" => static_lock(),
        "static pool" => static_pool(),
        "spins" => stands_still(std::hint::spin_loop),
        // SAFETY: it has no arguments.
        "blocks" => stands_still(|| _ = unsafe { libc::pause() }),
        "panics" => thread::spawn(|| panic!("a worker gives up")).join().or(Ok(())),
        "fails" => Err(io::Error::other("it has no settings")),
        other => panic!("there is no service `{other}`"),
    });
    behaviours.add_service("on workers", on_workers);
    behaviours.add("joiner", joiner);
    behaviours.add_workload("pinger", async |client: Client, _| {
        let mut stream = tokio::net::TcpStream::connect(client.setup.hosts("n")[0].port(PORT)).await?;
        stream.write_u8(1).await?;
        stream.read_u8().await?;
        Ok::<(), Failure>(())
    });
}

fn note(setup: &Setup, text: impl ToString) {
    setup.record("note", &text.to_string());
}

/// Answers each connection from a thread of its own.
fn serve(handle: impl Fn() + Send + Sync + 'static) -> io::Result<()> {
    let handle = Arc::new(handle);
    TcpListener::bind(("0.0.0.0", PORT))?.incoming().try_for_each(|stream| {
        let (mut stream, handle): (TcpStream, _) = (stream?, handle.clone());
        thread::spawn(move || {
            stream.read_exact(&mut [0])?;
            handle();
            stream.write_all(&[1])
        });
        Ok(())
    })
}

/// Counts the ticks of each start where no crash reaches them.
#[derive(Default)]
struct Ticks([AtomicU64; 2]);

fn ticks(setup: &Setup) -> io::Result<()> {
    struct Farewell(Arc<Ticks>);

    impl Drop for Farewell {
        fn drop(&mut self) {
            self.0.0[0].store(u64::MAX, SeqCst);
        }
    }

    // The next start needs the port and the lock.
    let _listener = TcpListener::bind(("0.0.0.0", PORT))?;
    let lock = File::create(setup.shared_path().join("lock"))?;
    lock.try_lock()?;

    let start = setup.starts_before() as usize;
    let ticks = Farewell(setup.shared());
    let mut last = Instant::now();
    loop {
        sleep(10 * MS);
        if last.elapsed() > 20 * MS {
            note(setup, format_args!("stood still for {} ms", last.elapsed().as_millis() / 100 * 100));
        }
        last = Instant::now();
        if ticks.0.0[start].fetch_add(1, SeqCst) == 20 && start == 1 {
            note(setup, format_args!("the first start has ticked {} times", ticks.0.0[0].load(SeqCst)));
        }
    }
}

/// A mistake that needs the right order of threads, but no instrumented code: a report locks the two in the other order.
fn deadlock() -> io::Result<()> {
    let accounts = Arc::new([Mutex::new(()), Mutex::new(())]);
    let (audit, audits) = mpsc::channel();
    let audited = accounts.clone();
    thread::Builder::new().name("auditor".to_owned()).spawn(move || {
        let (report, reports) = mpsc::channel();
        thread::spawn(move || reports.iter().count());
        audits.iter().for_each(|()| lock_both(&audited[1], &audited[0], &report));
    })?;

    let (log, lines) = mpsc::channel();
    thread::spawn(move || lines.iter().count());
    serve(move || {
        audit.send(()).expect("the auditor lives");
        lock_both(&accounts[0], &accounts[1], &log);
    })
}

#[inline(never)]
fn lock_both(first: &Mutex<()>, second: &Mutex<()>, log: &mpsc::Sender<()>) {
    let _first = first.lock();
    log.send(()).expect("its thread lives");
    let _second = second.lock();
}

/// The handler looks at the flag without the lock, so the notification can come before its wait.
fn lost_wake_up() -> io::Result<()> {
    let shared = Arc::new((AtomicBool::new(false), Mutex::new(()), Condvar::new()));
    let (work, jobs) = mpsc::channel();
    let worker = shared.clone();
    thread::spawn(move || {
        for () in jobs {
            worker.0.store(true, SeqCst);
            worker.2.notify_one();
        }
    });

    let work = Mutex::new(work);
    serve(move || {
        let (is_done, lock, changed) = &*shared;
        let work = work.lock().expect("no panic");
        work.send(()).expect("the worker lives");
        if !is_done.swap(false, SeqCst) {
            pass_places();
            drop(changed.wait(lock.lock().expect("no panic")));
            is_done.store(false, SeqCst);
        }
    })
}

/// Two threads add to a number without a lock.
fn lost_update() -> io::Result<()> {
    serve(|| {
        let count = AtomicU64::new(0);
        let add = || {
            let before = count.load(SeqCst);
            pass_places();
            count.store(before + 1, SeqCst);
        };
        thread::scope(|scope| [(); 2].map(|()| scope.spawn(add)).len());
        assert_eq!(count.into_inner(), 2, "an update is lost");
    })
}

/// Makes the call that the compiler puts into instrumented code. The command's own tests build such code.
#[inline(never)]
fn pass_places() {
    #[cfg(all(target_os = "linux", target_env = "gnu", not(regatta_portable)))]
    {
        unsafe extern "C" {
            safe fn __sanitizer_cov_trace_pc();
        }
        __sanitizer_cov_trace_pc();
    }
}

#[derive(Default)]
struct Confirmed(AtomicU64);

/// A writer hands its confirmation to another thread, either before its sync or after it.
fn early_reply(setup: &Setup, is_early: bool) -> io::Result<()> {
    let mut log = File::options().create(true).append(true).open(setup.data_path().join("log"))?;
    log.sync_all()?;
    let confirmed = setup.shared::<Confirmed>();
    assert!(log.metadata()?.len() >= confirmed.0.load(SeqCst), "a confirmed write is lost");

    let (confirm, lengths) = mpsc::channel();
    thread::spawn(move || lengths.iter().for_each(|length| confirmed.0.store(length, SeqCst)));
    loop {
        log.write_all(b"x")?;
        let length = log.metadata()?.len();
        let confirm = || confirm.send(length).expect("its thread lives");
        if is_early {
            confirm();
        }
        log.sync_data()?;
        confirm();
    }
}

/// Its threads keep using the locks that all starts share: those of the harness, the allocator, the output and SQLite.
fn shares_locks(setup: &Setup) -> io::Result<()> {
    /// Can be preempted while the caller holds its lock.
    struct Slowly;

    impl std::fmt::Display for Slowly {
        fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            pass_places();
            thread::yield_now();
            Ok(())
        }
    }

    let work = |name: &str| -> rusqlite::Result<()> {
        loop {
            let database = Connection::open(setup.data_path().join(name))?;
            database.execute_batch(
                "PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS t (n); INSERT INTO t VALUES (1)",
            )?;
            let _unseen = write!(io::stdout(), "{Slowly}");
            tracing::info!("{Slowly}");
            setup.report_state(name, true);
        }
    };
    if setup.starts_before() == 300 {
        let status = fs::read_to_string("/proc/self/status")?;
        let peak_kib = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok());
        assert!(peak_kib.is_some_and(|kib: u64| kib < 2 << 20), "{status}");
        setup.report_state("measured", true);
    }
    thread::scope(|scope| {
        let all = ["a", "b"].map(|name| scope.spawn(move || work(name)));
        all.into_iter().try_for_each(|thread| thread.join().expect("no panic").map_err(io::Error::other))
    })
}

fn keeps_a_transaction(setup: &Setup) -> rusqlite::Result<()> {
    let database = Connection::open(setup.data_path().join("db"))?;
    database.execute_batch("BEGIN EXCLUSIVE")?;
    note(setup, "has the lock");
    loop {
        thread::park();
    }
}

/// Prints without ever waiting.
fn floods(setup: &Setup) -> io::Result<()> {
    loop {
        let mut output = io::stdout().lock();
        for _ in 0..1_100 {
            output.write_all(b"\0")?;
            output.flush()?;
        }
        drop(output);
        setup.report_state("prints", true);
        (0..200).for_each(|_| thread::yield_now());
    }
}

/// A thread that is older than the run, and answers each question a little later.
pub(super) static OUTSIDE: LazyLock<mpsc::Sender<oneshot::Sender<()>>> = LazyLock::new(|| {
    let (ask, questions) = mpsc::channel::<oneshot::Sender<()>>();
    thread::spawn(move || {
        for answer in questions {
            sleep(5 * MS);
            answer.send(()).expect("the service waits");
        }
    });
    ask
});

#[tokio::main(flavor = "current_thread")]
async fn asks_outside(setup: &Setup) -> io::Result<()> {
    let [(for_task, task), (for_thread, thread)] = [(); 2].map(|()| oneshot::channel());
    OUTSIDE.send(for_task).and(OUTSIDE.send(for_thread)).expect("that thread lives");
    task.await.map_err(io::Error::other)?;
    thread::spawn(|| thread.blocking_recv()).join().expect("no panic").map_err(io::Error::other)?;
    setup.report_state("answered", true);
    Ok(())
}

fn static_lock() -> io::Result<()> {
    static ONLY_ONE: Mutex<()> = Mutex::new(());
    let _held = ONLY_ONE.lock();
    serve(|| ())
}

fn static_pool() -> io::Result<()> {
    static POOL: LazyLock<mpsc::Sender<mpsc::Sender<()>>> = LazyLock::new(|| {
        let (pool, jobs) = mpsc::channel::<mpsc::Sender<()>>();
        thread::spawn(move || jobs.iter().for_each(|done| _ = done.send(())));
        pool
    });
    serve(|| {
        let (done, result) = mpsc::channel();
        POOL.send(done).expect("the pool lives");
        result.recv().expect("the pool answers");
    })
}

fn stands_still(step: fn()) -> io::Result<()> {
    let body = move || {
        sleep(10 * MS);
        loop {
            step();
        }
    };
    thread::Builder::new().name("stubborn".to_owned()).spawn(body).map(drop)
}

async fn on_workers(setup: Setup) -> io::Result<()> {
    let listener = tokio::net::TcpListener::bind(("0.0.0.0", PORT)).await?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let byte = stream.read_u8().await?;
                tokio::task::block_in_place(|| sleep(5 * MS));
                tracing::info!("answered");
                stream.write_u8(byte).await
            });
        }
    });
    setup.stopping().await;
    sleep(10 * MS);
    note(&setup, "has stopped");
    Ok(())
}

/// A process, which runs on the simulation's thread, and waits for its threads there. Its destructor does so too.
async fn joiner(_: regatta_harness::behaviour::Inbox, setup: Setup) {
    struct JoinsAtEnd(Option<thread::JoinHandle<()>>, Arc<AtomicBool>);

    impl Drop for JoinsAtEnd {
        fn drop(&mut self) {
            self.1.store(true, SeqCst);
            self.0.take().map(thread::JoinHandle::join);
        }
    }

    let begun = Instant::now();
    thread::spawn(|| sleep(5 * MS)).join().expect("no panic");
    note(&setup, format_args!("joined after {} ms", begun.elapsed().as_millis()));
    note(&setup, tokio::task::spawn_blocking(|| sleep(5 * MS)).await.is_ok());

    let ends = Arc::new(AtomicBool::new(false));
    let has_to_end = ends.clone();
    let worker = thread::spawn(move || {
        while !has_to_end.load(SeqCst) {
            sleep(10 * MS);
        }
    });
    let _worker = JoinsAtEnd(Some(worker), ends);
    std::future::pending::<()>().await;
}
