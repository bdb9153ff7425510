//! The speed of the machine at this moment: two threads, each of which encrypts datagrams and sends them to itself.
//!
//! On a shared machine a message takes a fifth longer in one minute than in the next, and a saturation rate varies as much.
//! As a multiple of this reference it varies far less, since every transport over QUIC encrypts and sends in segments.
//! Datagrams that are sent one by one are a worse reference, and so are processor, memory, allocator and plain system calls
//! on their own.

use std::io::{self, IoSliceMut};
use std::net::{Ipv4Addr, UdpSocket};
use std::time::{Duration, Instant};

use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

/// Bytes of a datagram: about those of a full QUIC packet, with its authentication tag.
const DATAGRAM: usize = 1_200;
const TAG: usize = 16;
/// Datagrams in one system call, if the kernel supports segmented sends.
const BATCH: usize = 10;
/// How long one reading takes.
const READING: Duration = Duration::from_millis(30);
/// How long a datagram may take.
const WITHIN: Duration = Duration::from_secs(1);

/// Measures the speed, while no load runs: the datagrams a second of one thread, as the mean of two.
pub(super) async fn read() -> io::Result<f64> {
    let [one, other] = [(); 2].map(|()| tokio::task::spawn_blocking(send_to_itself));
    Ok(f64::midpoint(one.await??, other.await??))
}

fn send_to_itself() -> io::Result<f64> {
    let socket = crate::instrument::for_the_harness(|| UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)))?;
    let destination = socket.local_addr()?;
    let state = UdpSocketState::new((&socket).into())?;
    socket.set_nonblocking(false)?;
    // Loopback loses nothing that has room. If it does, the reading fails instead of waiting forever.
    socket.set_read_timeout(Some(WITHIN))?;
    let key = UnboundKey::new(&AES_128_GCM, &[7; 16]).map_err(|_| io::Error::other("no AES-128-GCM"))?;
    let key = LessSafeKey::new(key);
    let mut sent = vec![7; DATAGRAM * BATCH.min(state.max_gso_segments())];
    let (mut taken, mut meta) = (vec![0; 1 << 16], [RecvMeta::default()]);
    let (begun, mut datagrams) = (Instant::now(), 0);
    loop {
        for datagram in sent.chunks_exact_mut(DATAGRAM) {
            // The content is no secret.
            let nonce = Nonce::assume_unique_for_key([0; 12]);
            let sealed = key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut datagram[..DATAGRAM - TAG]);
            let tag = sealed.map_err(|_| io::Error::other("a datagram cannot be sealed"))?;
            datagram[DATAGRAM - TAG..].copy_from_slice(tag.as_ref());
        }
        let segment_size = (sent.len() > DATAGRAM).then_some(DATAGRAM);
        let transmit = Transmit { destination, ecn: None, contents: &sent, segment_size, src_ip: None };
        state.try_send((&socket).into(), &transmit)?;
        let mut came = 0;
        while came < sent.len() {
            state.recv((&socket).into(), &mut [IoSliceMut::new(&mut taken)], &mut meta)?;
            came += meta[0].len;
        }
        datagrams += sent.len() / DATAGRAM;
        let elapsed = begun.elapsed();
        if elapsed >= READING {
            return Ok(datagrams as f64 / elapsed.as_secs_f64());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_reading_is_a_rate() {
        assert!(read().await.expect("loopback works") > 1_000.0);
    }
}
