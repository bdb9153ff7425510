//! Services that each do one thing to their files, and log what they find at their next start.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, mpsc};
use std::time::Duration;

use regatta_harness::behaviour::{Behaviours, Setup};
use rustix::fs::{XattrFlags, getxattr, setxattr};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// The argument with which the suite syncs its standard output without glibc, and ends.
pub(crate) const RAW_SYNC: &str = "--raw-sync";

pub(super) fn add(behaviours: &mut Behaviours) {
    behaviours.add_service("script", async |setup| {
        let is_first = setup.starts_before() == 0;
        match setup.text("name").expect("it has a name") {
            "destructors" => destructors(&setup, is_first).await?,
            "links" => links(&setup, is_first)?,
            "unsynced" => unsynced(&setup, is_first)?,
            "three syncs" => three_syncs(&setup, is_first).await?,
            "grows once" => grows_once(&setup, is_first).await?,
            "fills" => fills(&setup, is_first).await?,
            "retries" => retries(&setup, is_first).await?,
            "aborts" => gives_up(&setup, std::process::abort).await?,
            "exits" => gives_up(&setup, || std::process::exit(1)).await?,
            "returns" => returns_the_error(&setup, is_first).await?,
            "child" => child(&setup, is_first)?,
            "ring" => ring(&setup, is_first)?,
            "outgrows" => outgrows(&setup, is_first)?,
            "aborts late" => aborts_late(&setup, is_first),
            other => panic!("there is no script `{other}`"),
        }
        std::future::pending::<io::Result<()>>().await
    });
    // It always fails, so that the report shows what was found.
    behaviours.add_checker("found", |history| {
        let found = history.recorded::<String>("found")?;
        Err(format!("<{}>", found.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join("|")))
    });
}

fn found(setup: &Setup, text: impl ToString) {
    setup.record("found", &text.to_string());
}

fn text_of(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).map_or_else(|_| "-".to_owned(), |text| text.replace('\0', "0"))
}

/// Wakes the blocking task of the first start.
#[derive(Default)]
struct Late(Mutex<Option<mpsc::Sender<()>>>);

struct WritesAtEnd(Setup, Vec<PathBuf>);

impl Drop for WritesAtEnd {
    fn drop(&mut self) {
        self.1.iter().for_each(|path| fs::write(path, "bye").expect("it is written"));
        found(&self.0, "a real crash would never say this");
    }
}

async fn destructors(setup: &Setup, is_first: bool) -> io::Result<()> {
    let folder = setup.data_path();
    let lock = File::create(folder.join("lock"))?;
    lock.try_lock()?;
    // Only the end of the program would release it.
    std::mem::forget(lock);

    if !is_first {
        setup.shared::<Late>().0.lock().expect("no panic").take();
        sleep(Duration::from_millis(10)).await;
        ["log", "by-path", "worker", "late"]
            .into_iter()
            .for_each(|name| found(setup, text_of(folder.join(name))));
        found(setup, text_of(setup.shared_path().join("by-path")));
        return Ok(());
    }

    let mut log = BufWriter::new(File::create(folder.join("log"))?);
    log.write_all(b"flushed")?;
    log.flush()?;
    log.write_all(b", buffered")?;
    let _by_path =
        WritesAtEnd(setup.clone(), vec![folder.join("by-path"), setup.shared_path().join("by-path")]);

    // One task is woken by a destructor, and the other by the next start.
    let [(_ends_worker, ended), (ends_late, late)] = [(); 2].map(|()| mpsc::channel::<()>());
    *setup.shared::<Late>().0.lock().expect("no panic") = Some(ends_late);
    for (woken, name) in [(ended, "worker"), (late, "late")] {
        let at_end = WritesAtEnd(setup.clone(), vec![folder.join(name)]);
        spawn_blocking(move || {
            let _closed = woken.recv();
            drop(at_end);
        });
    }
    std::future::pending().await
}

fn links(setup: &Setup, is_first: bool) -> io::Result<()> {
    let folder = setup.data_path();
    let outside = Path::new(setup.text("outside").expect("it names a folder"));
    if is_first {
        fs::create_dir_all(folder.join("a/b"))?;
        fs::write(folder.join("a/b/key"), "secret")?;
        // Not every file system has attributes.
        let attribute = setxattr(folder.join("a/b/key"), "user.kind", b"key", XattrFlags::empty());
        fs::write(folder.join("has-attributes"), attribute.is_ok().to_string())?;
        fs::set_permissions(folder.join("a/b/key"), Permissions::from_mode(0o400))?;
        fs::hard_link(folder.join("a/b/key"), folder.join("same"))?;
        File::create(folder.join("sparse"))?.write_all_at(b"end", 1 << 40)?;
        drop(std::os::unix::net::UnixListener::bind(folder.join("socket"))?);
        symlink(outside, folder.join("outside"))?;
        // SAFETY: it has no arguments.
        unsafe { libc::sync() };
        return fs::write(folder.join("outside/unsynced"), "stays");
    }

    let [key, same, sparse] =
        ["a/b/key", "same", "sparse"].map(|name| fs::metadata(folder.join(name)).expect(name));
    found(
        setup,
        format_args!("{} {:o} {}", text_of(folder.join("same")), key.mode(), key.ino() == same.ino()),
    );
    found(setup, format_args!("{} {}", sparse.len() - (1 << 40), folder.join("socket").exists()));
    let has_attribute = getxattr(folder.join("same"), "user.kind", &mut [0; 8]) == Ok(3);
    assert_eq!(has_attribute.to_string(), text_of(folder.join("has-attributes")));
    found(setup, fs::read_link(folder.join("outside"))? == outside);
    Ok(())
}

/// Leaves an `s` that is synced, and a `u` that is not.
fn unsynced(setup: &Setup, is_first: bool) -> io::Result<()> {
    let path = setup.data_path().join("log");
    if !is_first {
        found(setup, text_of(path));
        return Ok(());
    }
    let mut file = File::create(path)?;
    file.write_all(b"s")?;
    file.sync_all()?;
    file.write_all(b"u")
}

/// All three are in one poll, and it says after each that it is alive.
async fn three_syncs(setup: &Setup, is_first: bool) -> io::Result<()> {
    let path = setup.data_path().join("logs/first");
    if !is_first {
        found(setup, format_args!("has {}", text_of(path)));
        return Ok(());
    }
    fs::create_dir(setup.data_path().join("logs"))?;
    let mut file = File::create(path)?;
    sleep(Duration::from_millis(100)).await;
    for digit in ["1", "2", "3"] {
        let _ignored = file.write_all(digit.as_bytes()).and_then(|()| file.sync_data());
        found(setup, digit);
    }
    Ok(())
}

/// Syncs three writes, of which only the second makes the file longer.
async fn grows_once(setup: &Setup, is_first: bool) -> io::Result<()> {
    let path = setup.data_path().join("pages");
    if !is_first {
        found(setup, format_args!("has {}", text_of(path)));
        return Ok(());
    }
    let file = File::create(path)?;
    file.write_all_at(b"x", 0)?;
    file.sync_data()?;
    sleep(Duration::from_millis(100)).await;

    for (digit, offset) in [("1", 0), ("2", 1), ("3", 0)] {
        let _ignored = file.write_all_at(digit.as_bytes(), offset).and_then(|()| file.sync_data());
        found(setup, digit);
    }
    Ok(())
}

async fn fills(setup: &Setup, is_first: bool) -> io::Result<()> {
    let path = setup.data_path().join("log");
    if !is_first {
        found(setup, format_args!("has {}", fs::metadata(path)?.len()));
        return Ok(());
    }
    let mut file = OpenOptions::new().create(true).append(true).open(&path)?;
    file.write_all(b"x")?;
    sleep(Duration::from_millis(500)).await;

    let kind = |result: io::Result<()>| format!("{:?}", result.map_err(|error| error.kind()));
    found(setup, kind(file.write_all(&[1; 5000])));
    found(setup, kind(File::options().write(true).open(&path)?.write_all(b"in place")));
    found(setup, kind(fs::write(setup.data_path().join("new"), "")));
    Ok(())
}

/// Repeats a sync that has failed, and trusts the second answer.
async fn retries(setup: &Setup, is_first: bool) -> io::Result<()> {
    let path = setup.data_path().join("log");
    if !is_first {
        found(setup, format_args!("has {}", text_of(path)));
        return Ok(());
    }
    let file = File::create(&path)?;
    file.write_all_at(b"old", 0)?;
    file.sync_all()?;
    sleep(Duration::from_millis(500)).await;

    file.write_all_at(b"new", 0)?;
    found(setup, format_args!("{} {} {}", file.sync_all().is_ok(), file.sync_all().is_ok(), text_of(path)));
    Ok(())
}

async fn returns_the_error(setup: &Setup, is_first: bool) -> io::Result<()> {
    let path = setup.data_path().join("log");
    sleep(Duration::from_millis(100)).await;
    fs::write(path, "x")?;
    found(setup, format_args!("first start: {is_first}"));
    Ok(())
}

async fn gives_up(setup: &Setup, end_program: fn() -> !) -> io::Result<()> {
    let file = File::create(setup.data_path().join("log"))?;
    sleep(Duration::from_millis(100)).await;
    file.sync_all().map_err(|_| end_program())
}

/// Lets another start of this program sync its file. That has the same code, and makes the call without glibc.
fn child(setup: &Setup, is_first: bool) -> io::Result<()> {
    let path = setup.data_path().join("log");
    if !is_first {
        found(setup, text_of(path));
        return Ok(());
    }
    fs::write(&path, "written")?;
    let status = Command::new(std::env::current_exe()?).arg(RAW_SYNC).stdout(File::open(path)?).status()?;
    found(setup, status);
    Ok(())
}

/// Sets up io_uring. Docker forbids that, and allows the older asynchronous I/O.
fn ring(setup: &Setup, is_first: bool) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if is_first {
        // It has room for `io_uring_params`, and for the id of a context.
        let mut zeros = [0_u64; 16];
        // SAFETY: each call writes only there.
        let is_set_up = |call| unsafe { libc::syscall(call, 1, zeros.as_mut_ptr()) } >= 0;
        assert!([libc::SYS_io_uring_setup, libc::SYS_io_setup].into_iter().any(is_set_up));
    }
    unsynced(setup, is_first)
}

/// Writes more than the model holds.
fn outgrows(setup: &Setup, is_first: bool) -> io::Result<()> {
    if is_first {
        let path = setup.data_path().join("large");
        let mut file = File::create(&path)?;
        let mebibyte = vec![1; 1 << 20];
        (0..530).try_for_each(|_| file.write_all(&mebibyte))?;
        // The crash would copy it.
        fs::remove_file(path)?;
    }
    unsynced(setup, is_first)
}

/// A blocking task of the first start is woken by the second, and aborts when it cannot write.
fn aborts_late(setup: &Setup, is_first: bool) {
    let (wakes, woken) = mpsc::channel::<()>();
    *setup.shared::<Late>().0.lock().expect("no panic") = is_first.then_some(wakes);
    let path = setup.data_path().join("log");
    spawn_blocking(move || {
        let _closed = woken.recv();
        fs::write(path, "x").unwrap_or_else(|_| std::process::abort());
    });
}
