//! Captured datagrams as a pcapng file (draft-ietf-opsawg-pcapng), with the secrets that decrypt them.
//!
//! Wireshark opens it and decrypts QUIC. It contains dropped datagrams too, with a comment that names the fault.

use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr};

use regatta_node::fault::capture::Captured;
use regatta_os::sockets::TcpHeader;

const SECTION_HEADER: u32 = 0x0a0d_0d0a;
const INTERFACE: u32 = 1;
const PACKET: u32 = 6;
const SECRETS: u32 = 10;
/// Packets begin with their IP header.
const LINKTYPE_RAW: u16 = 101;
const PROTOCOL_TCP: u8 = 6;
const PROTOCOL_UDP: u8 = 17;
/// `TLSK`.
const TLS_KEY_LOG: u32 = 0x544c_534b;

/// Writes the file. `forgotten` datagrams are missing in it; `keys` is a TLS key log; `fault` describes a fault by its key.
pub(super) fn write(
    out: &mut impl Write,
    captured: &[Captured],
    forgotten: u64,
    keys: &str,
    fault: impl Fn(u32) -> String,
) -> io::Result<()> {
    let (version, length_unknown) = ([1, 0, 0, 0], [0xff; 8]);
    let missing = comment((forgotten > 0).then(|| format!("{forgotten} older datagrams are left out")));
    block(out, SECTION_HEADER, &[&0x1a2b_3c4d_u32.to_le_bytes(), &version, &length_unknown, &missing])?;
    let in_nanoseconds = option(9, &[9]);
    block(out, INTERFACE, &[&LINKTYPE_RAW.to_le_bytes(), &[0; 6], &in_nanoseconds, &option(0, &[])])?;
    if !keys.trim().is_empty() {
        let length = (keys.len() as u32).to_le_bytes();
        block(out, SECRETS, &[&TLS_KEY_LOG.to_le_bytes(), &length, keys.as_bytes()])?;
    }

    for datagram in captured {
        let bytes = packet(datagram);
        let (high, low) = ((datagram.at_ns >> 32) as u32, datagram.at_ns as u32);
        let length = (bytes.len() as u32).to_le_bytes();
        let padding = &[0; 3][..bytes.len().next_multiple_of(4) - bytes.len()];
        let comment = comment(datagram.dropped.map(|key| format!("dropped by {}", fault(key))));
        let interface = [0; 4];
        let (high, low) = (high.to_le_bytes(), low.to_le_bytes());
        block(out, PACKET, &[&interface, &high, &low, &length, &length, &bytes, padding, &comment])?;
    }
    Ok(())
}

fn block(out: &mut impl Write, kind: u32, body: &[&[u8]]) -> io::Result<()> {
    let body = padded(body.concat());
    let length = (body.len() as u32 + 12).to_le_bytes();
    [&kind.to_le_bytes(), &length, &*body, &length].into_iter().try_for_each(|part| out.write_all(part))
}

/// The options of a block that may have a comment.
fn comment(text: Option<String>) -> Vec<u8> {
    text.map_or_else(Vec::new, |text| [option(1, text.as_bytes()), option(0, &[])].concat())
}

fn option(code: u16, value: &[u8]) -> Vec<u8> {
    let value = &value[..value.len().min(usize::from(u16::MAX))];
    padded([&code.to_le_bytes(), &(value.len() as u16).to_le_bytes(), value].concat())
}

fn padded(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// The data with headers of IPv4, and of UDP or TCP. Unless they are real, their checksums are zero, which Wireshark does not mind.
fn packet(Captured { from, to, data, service, headers, .. }: &Captured) -> Vec<u8> {
    if let Some(headers) = headers {
        return [&**headers, data].concat();
    }

    let mut inner = [from.port(), to.port()].map(u16::to_be_bytes).concat();
    let protocol = match service.and_then(|service| service.tcp) {
        Some(header) => {
            inner.extend(tcp_header(header));
            PROTOCOL_TCP
        }
        None => {
            inner.extend([data.len() as u16 + 8, 0].map(u16::to_be_bytes).concat());
            PROTOCOL_UDP
        }
    };

    let address = |addr: &SocketAddr| match addr.ip() {
        IpAddr::V4(ip) => ip.octets(),
        IpAddr::V6(_) => [0; 4],
    };
    let mut ip = vec![0x45, 0];
    ip.extend(((20 + inner.len() + data.len()) as u16).to_be_bytes());
    ip.extend([0, 0, 0x40, 0, 64, protocol, 0, 0]);
    ip.extend(address(from));
    ip.extend(address(to));
    let mut sum: u32 = ip.chunks(2).map(|pair| u32::from(pair[0]) << 8 | u32::from(pair[1])).sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    ip[10..12].copy_from_slice(&(!(sum as u16)).to_be_bytes());
    [&ip[..], &inner, data].concat()
}

/// What follows the ports (RFC 9293, section 3.1).
fn tcp_header(header: TcpHeader) -> Vec<u8> {
    let flags = [
        (header.is_fin, 0x01),
        (header.is_syn, 0x02),
        (header.is_reset, 0x04),
        (header.acknowledged.is_some(), 0x10),
    ];
    let flags = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, bit)| bit).sum();

    let mut bytes =
        [header.sequence, header.acknowledged.unwrap_or(0)].map(|it| (it as u32).to_be_bytes()).concat();
    // The header has five words.
    bytes.extend([5 << 4, flags]);
    bytes.extend(u16::try_from(header.window).unwrap_or(u16::MAX).to_be_bytes());
    bytes.extend([0; 4]);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn captured(dropped: Option<u32>) -> Captured {
        let addr = |port| SocketAddr::from(([10, 0, 0, 1], port));
        Captured {
            at_ns: 5_000_000_123,
            from: addr(1),
            to: addr(2),
            data: Box::new([1, 2, 3]),
            dropped,
            service: None,
            headers: None,
        }
    }

    /// The blocks of a file: kind and body.
    fn blocks(mut file: &[u8]) -> Vec<(u32, Vec<u8>)> {
        let number = |bytes: &[u8]| u32::from_le_bytes(bytes[..4].try_into().unwrap());
        let mut all = Vec::new();
        while !file.is_empty() {
            let length = number(&file[4..]) as usize;
            assert_eq!(length % 4, 0);
            assert_eq!(number(&file[length - 4..]) as usize, length, "the length stands at both ends");
            all.push((number(file), file[8..length - 4].to_vec()));
            file = &file[length..];
        }
        all
    }

    #[test]
    fn a_file_has_its_secrets_before_its_packets_and_says_what_was_dropped() {
        let keys = "CLIENT_RANDOM aa bb\n";
        let mut file = Vec::new();
        write(&mut file, &[captured(None), captured(Some(7))], 5, keys, |key| format!("`f{key}`")).unwrap();
        let blocks = blocks(&file);
        let kinds: Vec<u32> = blocks.iter().map(|(kind, _)| *kind).collect();
        assert_eq!(kinds, [SECTION_HEADER, INTERFACE, SECRETS, PACKET, PACKET]);
        let has = |body: &[u8], text: &str| body.windows(text.len()).any(|part| part == text.as_bytes());
        assert!(has(&blocks[0].1, "5 older datagrams are left out"));
        assert!(has(&blocks[2].1, "CLIENT_RANDOM aa bb\n"));
        assert!(!has(&blocks[3].1, "dropped") && has(&blocks[4].1, "dropped by `f7`"));
    }

    #[test]
    fn an_ip_header_sums_up() {
        let bytes = packet(&captured(None));
        let mut sum: u32 =
            bytes[..20].chunks(2).map(|pair| u32::from(pair[0]) << 8 | u32::from(pair[1])).sum();
        while sum > 0xffff {
            sum = (sum & 0xffff) + (sum >> 16);
        }
        assert_eq!((sum, bytes.len()), (0xffff, 31));
    }
}
