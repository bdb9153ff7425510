//! Turns what a UDP socket sends into packets.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use rustix::io::Errno;

use super::{Role, SocketId, Stack};
use crate::sockets::packet::{Body, Marks};
use crate::sockets::udp::datagram_bytes_max;

/// What a call can choose for a datagram.
#[derive(Default, Clone, Copy)]
pub(crate) struct Sending {
    /// Without it, the socket's peer gets the datagram.
    pub(crate) to: Option<SocketAddr>,
    pub(crate) source: Option<IpAddr>,
    pub(crate) marks: Marks,
    /// The data is cut into datagrams of this length.
    pub(crate) segment_bytes: Option<usize>,
    /// `MSG_MORE`: the next call continues the datagram.
    pub(crate) has_more: bool,
}

impl Stack {
    pub(super) fn send_datagram(
        &mut self,
        id: SocketId,
        parts: &[&[u8]],
        how: Sending,
    ) -> Result<usize, Errno> {
        let Role::Datagrams { datagrams, error } = &mut self.socket(id)?.role else {
            unreachable!("only a UDP socket sends datagrams")
        };
        // The call that has begun a datagram decides all but its length.
        let has_more = how.has_more;
        let (mut data, how) = datagrams.begun.take().unwrap_or((Vec::new(), how));
        let begun_bytes = data.len();
        parts.iter().for_each(|part| data.extend_from_slice(part));
        let bytes = data.len() - begun_bytes;

        if how.to.is_some_and(|to| to.port() == 0) {
            return Err(Errno::INVAL);
        }
        let to = how.to.or(datagrams.peer).ok_or(Errno::DESTADDRREQ)?;
        // Linux builds one large datagram, and cuts that.
        if data.len() > datagram_bytes_max(to.ip()) {
            return Err(Errno::MSGSIZE);
        }
        if let Some(error) = error.take().or_else(|| datagrams.is_write_shut.then_some(Errno::PIPE)) {
            return Err(error);
        }
        if has_more {
            datagrams.begun = Some((data, how));
            return Ok(bytes);
        }
        if how.segment_bytes.is_some_and(|segment_bytes| data.len() > segment_bytes * SEGMENTS_MAX) {
            return Err(Errno::INVAL);
        }

        let mut rest = Bytes::from(data);
        loop {
            let segment = rest.split_to(how.segment_bytes.unwrap_or(usize::MAX).min(rest.len()));
            self.send_packet(id, to, how.source, Body::Udp(segment, how.marks))?;
            if rest.is_empty() {
                return Ok(bytes);
            }
        }
    }

    fn send_packet(
        &mut self,
        id: SocketId,
        to: SocketAddr,
        source: Option<IpAddr>,
        body: Body,
    ) -> Result<(), Errno> {
        let mut packet = self.address(id, to, body)?;
        if let Some(source) = source.filter(|it| !it.is_unspecified() && it.is_ipv4() == to.is_ipv4()) {
            if !self.hosts.can_bind(packet.from_host, source) {
                return Err(if source.is_ipv4() { Errno::NETUNREACH } else { Errno::INVAL });
            }
            if self.hosts.is_local(source) && packet.to_host != packet.from_host {
                return Err(Errno::INVAL);
            }
            packet.from.set_ip(source);
        }
        self.emit(packet);
        Ok(())
    }
}

/// `UDP_MAX_SEGMENTS` of Linux.
const SEGMENTS_MAX: usize = 128;
