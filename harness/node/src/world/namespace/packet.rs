//! What the switch reads of a frame: an IPv4 packet (RFC 791) with TCP, UDP or anything else in it.

use std::net::{Ipv4Addr, SocketAddr};

use regatta_os::sockets::TcpHeader;

pub(super) const ETHERNET_HEADER_BYTES: usize = 14;
const TCP: u8 = 6;
const UDP: u8 = 17;
const UDP_HEADER_BYTES: usize = 8;

/// The headers of a frame. Places count from its first byte.
#[derive(Debug)]
pub(super) struct Headers {
    /// With the port 0 if the protocol has none.
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
    pub(super) to_ip: Ipv4Addr,
    pub(super) protocol: Protocol,
    /// Where they end.
    pub(super) end: usize,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Protocol {
    Tcp(TcpHeader),
    Udp,
    /// That includes the later fragments of a datagram.
    Other,
}

impl Headers {
    /// `None` if the frame is too short for what it claims to be.
    pub(super) fn of(frame: &[u8]) -> Option<Self> {
        let ip: &[u8; 20] = frame.get(ETHERNET_HEADER_BYTES..)?.first_chunk()?;
        let from_ip = Ipv4Addr::new(ip[12], ip[13], ip[14], ip[15]);
        let to_ip = Ipv4Addr::new(ip[16], ip[17], ip[18], ip[19]);
        let ip_end = ETHERNET_HEADER_BYTES + usize::from(ip[0] & 0x0f) * 4;
        let inner = frame.get(ip_end..)?;

        let short = |at: usize| Some(u16::from_be_bytes(*inner.get(at..)?.first_chunk()?));
        let long = |at: usize| Some(u64::from(u32::from_be_bytes(*inner.get(at..)?.first_chunk()?)));
        let is_first_fragment = u16::from_be_bytes([ip[6], ip[7]]).trailing_zeros() >= 13;
        let (protocol, length) = match ip[9] {
            UDP if is_first_fragment => (Protocol::Udp, UDP_HEADER_BYTES),
            // RFC 9293, section 3.1.
            TCP if is_first_fragment => {
                let length_and_flags = short(12)?;
                let has = |flag: u16| length_and_flags & flag != 0;
                let header = TcpHeader {
                    sequence: long(4)?,
                    acknowledged: long(8).filter(|_| has(0x10)),
                    window: short(14)?.into(),
                    is_fin: has(0x01),
                    is_syn: has(0x02),
                    is_reset: has(0x04),
                };
                (Protocol::Tcp(header), usize::from(length_and_flags >> 12) * 4)
            }
            _ => (Protocol::Other, 0),
        };

        let (from_port, to_port) = if length == 0 { (0, 0) } else { (short(0)?, short(2)?) };
        let (from, to) = ((from_ip, from_port).into(), (to_ip, to_port).into());
        (length <= inner.len()).then_some(Self { from, to, to_ip, protocol, end: ip_end + length })
    }

    /// Where the bytes begin that faults see. For UDP, those are the same as in the other worlds.
    pub(super) const fn judged_from(&self) -> usize {
        if matches!(self.protocol, Protocol::Udp) { self.end } else { ETHERNET_HEADER_BYTES }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A SYN from 10.77.0.1:1000 to 10.77.0.2:80, with four bytes of options and two of data.
    fn frame(protocol: u8, fragment: u8) -> Vec<u8> {
        let ip = [0x45, 0, 0, 46, 0, 0, 0x40, fragment, 64, protocol, 0, 0, 10, 77, 0, 1, 10, 77, 0, 2];
        let tcp = [3, 232, 0, 80, 0, 0, 0, 7, 0, 0, 0, 0, 0x60, 0x02, 1, 0, 0, 0, 0, 0, 1, 1, 1, 1];
        [&[0; ETHERNET_HEADER_BYTES][..], &ip, &tcp, b"hi"].concat()
    }

    #[test]
    fn the_headers_end_where_the_data_begins() {
        let read = |protocol, fragment| {
            let headers = Headers::of(&frame(protocol, fragment)).expect("it is whole");
            (headers.to.to_string(), headers.end, headers.judged_from())
        };
        assert_eq!(read(TCP, 0), ("10.77.0.2:80".to_owned(), 58, 14));
        assert_eq!(read(UDP, 0), ("10.77.0.2:80".to_owned(), 42, 42));
        assert_eq!(read(UDP, 9), ("10.77.0.2:0".to_owned(), 34, 14));
    }

    #[test]
    fn a_frame_that_ends_within_its_headers_is_refused() {
        let frame = frame(TCP, 0);
        assert!((0..58).all(|length| Headers::of(&frame[..length]).is_none()));
    }
}
