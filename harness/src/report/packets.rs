//! The packets of a service's own sockets that a diagram shows.

use regatta_node::fault::capture::{Captured, ServicePacket};

/// A packet from one node to another that carries something.
pub(super) struct PacketArrow<'a> {
    pub(super) packet: &'a Captured,
    pub(super) service: ServicePacket,
}

/// Those that were sent within this time. Bare acknowledgements are left out.
pub(super) fn arrows(
    captured: &[Captured],
    from_ns: u64,
    to_ns: u64,
) -> impl Iterator<Item = PacketArrow<'_>> {
    let within = captured.iter().filter(move |packet| (from_ns..=to_ns).contains(&packet.at_ns));
    let arrows = within.filter_map(|packet| Some(PacketArrow { packet, service: packet.service? }));
    arrows.filter(|arrow| arrow.service.from_host != arrow.service.to_host && arrow.what().is_some())
}

impl PacketArrow<'_> {
    fn what(&self) -> Option<&'static str> {
        match self.service.tcp {
            None => Some("UDP"),
            Some(header) if header.is_reset => Some("TCP reset"),
            Some(header) if header.is_syn => Some("TCP SYN"),
            Some(header) if header.is_fin => Some("TCP FIN"),
            Some(_) => (!self.packet.data.is_empty()).then_some("TCP"),
        }
    }

    /// Its kind, ports and size, and its first line if that is text, as in HTTP.
    pub(super) fn title(&self) -> String {
        let Captured { from, to, data, .. } = self.packet;
        let what = self.what().unwrap_or_default();
        let title = format!("{what} {} → {}, {} bytes", from.port(), to.port(), data.len());

        let text = data.iter().take(TEXT_BYTES_MAX).take_while(|byte| (b' '..=b'~').contains(*byte));
        let text: String = text.copied().map(char::from).collect();
        if text.len() < TEXT_BYTES_MIN { title } else { format!("{title}: {text}") }
    }
}

/// Fewer printable bytes may be chance.
const TEXT_BYTES_MIN: usize = 4;
/// About a line of a tooltip.
const TEXT_BYTES_MAX: usize = 80;
