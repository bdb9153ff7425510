//! Programs with threads that use their files as Linux allows, or that fail at a restart.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, symlink};
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use regatta_harness::behaviour::{Behaviours, Setup};

use super::unsynced::write_with_stdio;

pub(super) fn add(behaviours: &mut Behaviours) {
    behaviours.add_program("on-files", |setup| -> io::Result<()> {
        let how = setup.text("how").expect("it has the argument");
        match setup.text("name").expect("it has a name") {
            "ages" => ages(&setup)?,
            "creates" => creates(&setup)?,
            "gives up" => gives_up(&setup, how)?,
            "locks" => locks(&setup, how)?,
            "remembers" => remembers(&setup, how)?,
            "masks" => masks(&setup, how)?,
            other => panic!("there is no program `{other}`"),
        }
        loop {
            std::thread::park();
        }
    });
}

/// Creates files, and changes or moves some of them after 2 s. The next start records the seconds since each birth and modification.
fn ages(setup: &Setup) -> io::Result<()> {
    let path = |name| if name == "shared" { setup.shared_path() } else { setup.data_path() }.join(name);
    if setup.starts_before() == 0 {
        fs::write(path("log"), "x")?;
        fs::write(path("shared"), "x")?;
        fs::copy(path("log"), path("copy"))?;
        fs::create_dir(path("folder"))?;
        symlink("log", path("link"))?;
        write_with_stdio(&path("stdio"))?;
        assert!(fs::metadata(path("stdio"))?.modified()?.elapsed().is_ok());
        File::create(path("aged"))?.set_modified(SystemTime::now() - Duration::from_secs(60))?;
        let touched = File::create(path("touched"))?;
        fs::write(path("by-path"), "x")?;
        let [mut persisted, moved] = [tempfile::NamedTempFile::new()?, tempfile::NamedTempFile::new()?];

        sleep(Duration::from_secs(1));
        persisted.write_all(b"x")?;
        sleep(Duration::from_secs(1));
        persisted.persist(path("persisted"))?;
        fs::rename(&moved, path("moved"))?;
        let name = std::ffi::CString::new(path("by-path").into_os_string().into_encoded_bytes())?;
        // SAFETY: the name ends with a zero, and the times may be null.
        unsafe {
            assert_eq!(libc::futimes(touched.as_raw_fd(), std::ptr::null()), 0);
            assert_eq!(libc::utimensat(libc::AT_FDCWD, name.as_ptr(), std::ptr::null(), 0), 0);
        }
        File::options().append(true).open(path("log"))?.write_all(b"y")?;
        return fs::write(path("folder/inner"), "");
    }

    for name in [
        "log",
        "shared",
        "copy",
        "folder",
        "link",
        "stdio",
        "aged",
        "touched",
        "by-path",
        "persisted",
        "moved",
    ] {
        let metadata = fs::symlink_metadata(path(name))?;
        let age = |time: SystemTime| time.elapsed().expect("it is not in the future").as_secs();
        // Not every file system knows births.
        assert_eq!(metadata.created().map_or(5, age), 5, "{name}");
        age(metadata.accessed()?);
        setup.record("found", &format!("{name} {}", age(metadata.modified()?)));
    }

    let log = File::open(path("log"))?;
    // SAFETY: a status consists of integers, and the call fills it in.
    let status = unsafe {
        let mut status: libc::stat = std::mem::zeroed();
        assert_eq!(libc::fstat(log.as_raw_fd(), &raw mut status), 0);
        status
    };
    assert_eq!([status.st_mtime, status.st_ctime], [log.metadata()?.mtime(); 2]);
    Ok(())
}

/// Cannot recover from a cut while it creates its file. Later it only writes in place.
fn creates(setup: &Setup) -> io::Result<()> {
    const PARTS: u64 = 20;

    let file =
        File::options().write(true).create(true).truncate(false).open(setup.data_path().join("pages"))?;
    if setup.starts_before() == 0 {
        (0..PARTS).try_for_each(|part| file.write_all_at(b"p", part).and_then(|()| file.sync_all()))?;
    }
    while file.metadata()?.len() == PARTS {
        sleep(Duration::from_millis(100));
        file.write_all_at(b"q", 0)?;
        file.sync_all()?;
    }
    Err(io::Error::other("its creation was cut"))
}

/// Writes the number of its start, and fails at the second start.
fn gives_up(setup: &Setup, how: &str) -> io::Result<()> {
    fs::write(setup.data_path().join("start"), setup.starts_before().to_string())?;
    tracing::info!("start {} has written", setup.starts_before());
    match how {
        _ if setup.starts_before() != 1 => Ok(()),
        "exit" => std::process::exit(7),
        "abort" => std::process::abort(),
        // No simulation sees this sleep.
        "standstill" => loop {
            let _interrupted = rustix::thread::nanosleep(&rustix::fs::Timespec { tv_sec: 1, tv_nsec: 0 });
        },
        _ => Err(io::Error::other("it refuses its file")),
    }
}

/// Locks a shared file with `fcntl`, and fails at a restart.
fn locks(setup: &Setup, how: &str) -> io::Result<()> {
    if setup.starts_before() > 0 {
        return Err(io::Error::other("it is locked"));
    }
    let file = File::create(setup.shared_path().join("lease"))?;
    // SAFETY: a lock consists of integers, and lives during the call.
    unsafe {
        let lock = libc::flock { l_type: libc::F_WRLCK as _, ..std::mem::zeroed() };
        assert_eq!(libc::fcntl(file.as_raw_fd(), libc::F_SETLK, &raw const lock), 0);
    }
    if how == "holds" {
        std::mem::forget(file);
    }
    Ok(())
}

/// Stores what identifies a file, and fails at a restart.
fn remembers(setup: &Setup, how: &str) -> io::Result<()> {
    if setup.starts_before() > 0 {
        return Err(io::Error::other(format!(
            "it is not <{}>",
            fs::read_to_string(setup.shared_path().join("inode"))?
        )));
    }
    let inode = File::create(setup.data_path().join("input"))?.metadata()?.ino();
    fs::write(setup.shared_path().join("inode"), inode.to_string())?;
    fs::write(
        setup.data_path().join("position"),
        if how == "inode" { format!("{inode}:0") } else { "input:0".to_owned() },
    )
}

/// Syncs without glibc, after it has blocked all signals or reset the harness's.
fn masks(setup: &Setup, how: &str) -> io::Result<()> {
    // SAFETY: the set consists of integers, and lives during the calls.
    unsafe {
        let mut set = std::mem::zeroed();
        libc::sigfillset(&raw mut set);
        assert_eq!(libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, std::ptr::null_mut()), 0);
        assert_eq!(libc::sigprocmask(libc::SIG_SETMASK, &raw const set, &raw mut set), 0);
        assert_eq!(libc::sigismember(&raw const set, libc::SIGUSR1), 1);
        if how == "resets" {
            libc::signal(libc::SIGSYS, libc::SIG_DFL);
        }
    }
    Ok(rustix::fs::fsync(File::create(setup.data_path().join("log"))?)?)
}
