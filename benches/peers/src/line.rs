//! A long line between two namespaces, which delays IP packets and loses some. It treats TCP and UDP alike, and needs no `netem`.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use crate::far_process::{FarProcess, Response};
use crate::workload::Failure;

/// In each direction.
const DELAY: Duration = Duration::from_millis(5);
/// Packets on their way in each direction; ten times what the bottleneck passes within the delay.
const PACKETS_MAX: usize = 8_192;
/// The first packets are not lost, so that no handshake is.
const SPARED_PACKETS: usize = 20;

/// Makes an end of a line: an interface in the namespace of this thread.
pub(crate) fn end(interface: &str) -> io::Result<File> {
    let device = File::options().read(true).write(true).open("/dev/net/tun")?;
    // SAFETY: the request is plain data, for which zeros are valid.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
    for (place, byte) in request.ifr_name.iter_mut().zip(interface.bytes()) {
        *place = byte as libc::c_char;
    }

    // SAFETY: the descriptor is open, and the request outlives the call.
    match unsafe { libc::ioctl(device.as_raw_fd(), libc::TUNSETIFF, &raw mut request) } {
        0 => Ok(device),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Carries packets between two ends, in another process: this one has yet to fork, and so must keep a single thread.
pub(crate) fn join(one: File, other: File, loss: f64) -> Result<FarProcess, Failure> {
    FarProcess::fork(|| {
        carry(one.try_clone()?, other.try_clone()?, loss);
        carry(other, one, loss);
        Ok(|_| Response::Done)
    })
}

fn carry(mut from: File, mut to: File, loss: f64) {
    let (sent, arriving) = mpsc::sync_channel::<(Instant, Vec<u8>)>(PACKETS_MAX);
    thread::spawn(move || {
        let mut packet = [0; 1_500];
        for number in 0.. {
            let Ok(bytes) = from.read(&mut packet) else { return };
            if number < SPARED_PACKETS || fastrand::f64() >= loss {
                sent.send((Instant::now() + DELAY, packet[..bytes].to_vec())).expect("the other thread runs");
            }
        }
    });

    thread::spawn(move || {
        for (due, packet) in arriving {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            // Fails while the interface is still down.
            let _ = to.write_all(&packet);
        }
    });
}
