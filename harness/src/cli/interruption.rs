//! Interruptions of a verb.

use std::io::{self, Read as _};
use std::os::unix::net::UnixStream;
use std::sync::{LazyLock, mpsc};
use std::thread;
use std::time::Duration;

use regatta_os::allocation::uncounted;
use regatta_os::platform::signals;
use regatta_scenario::exit;
use tokio::sync::watch;

/// Signals that follow the first one this closely belong to it: `timeout` signals the process, and then its group.
const SAME_INTERRUPTION: Duration = Duration::from_millis(500);

/// Becomes true at the first SIGINT, SIGTERM or SIGHUP. The next one ends the process at once.
pub(super) fn interruption() -> watch::Receiver<bool> {
    static STOPPED: LazyLock<watch::Receiver<bool>> = LazyLock::new(listen);
    STOPPED.clone()
}

fn listen() -> watch::Receiver<bool> {
    let (stop, stopped) = watch::channel(false);
    let mut kinds = vec![libc::SIGINT, libc::SIGTERM];
    // `nohup` lets a command ignore the end of its terminal.
    kinds.extend((!signals::is_ignored(libc::SIGHUP)).then_some(libc::SIGHUP));

    // The thread lives as long as the process. On a busy machine it may start during a load.
    let (send, caught) = mpsc::channel();
    let wait = move || uncounted(|| wait(caught.recv().map_err(io::Error::other)??, &stop));
    // Without a listener the signals end the process, as they do by default.
    if thread::Builder::new().name("interruption".to_owned()).spawn(wait).is_ok() {
        // This cannot wait for that thread: a signal before its start would leave the caller's programs behind.
        let _ = send.send(signals::catch(&kinds));
    }
    stopped
}

fn wait(mut caught: UnixStream, stop: &watch::Sender<bool>) -> io::Result<()> {
    caught.read_exact(&mut [0])?;
    stop.send_replace(true);

    // On a busy machine this thread may read a signal long after it came, so the time of a read says nothing.
    thread::sleep(SAME_INTERRUPTION);
    caught.set_nonblocking(true)?;
    while caught.read_exact(&mut [0]).is_ok() {}

    caught.set_nonblocking(false)?;
    caught.read_exact(&mut [0])?;
    std::process::exit(exit::INTERRUPTED.into());
}
