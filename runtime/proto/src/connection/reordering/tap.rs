//! Learns the number of each authentic packet.
//!
//! quinn-proto shows that number only to the keys that protect the packet. So a [`Tap`] wraps the TLS configuration, then its
//! session, and then that session's keys. QUIC accepts the same packets as without it.

use std::any::Any;
use std::sync::Arc;

use bytes::BytesMut;
use quinn_proto::crypto::{
    ClientConfig, CryptoError, ExportKeyingMaterialError, HeaderKey, KeyPair, Keys, PacketKey, ServerConfig,
    Session, UnsupportedVersion,
};
use quinn_proto::transport_parameters::TransportParameters;
use quinn_proto::{ConnectError, ConnectionId, Side, TransportError};

use super::arrivals::Arrivals;
use crate::connection::congestion::PathObserver;

/// A part of the TLS of one connection, which reports to that connection's observer.
pub(crate) struct Tap<T> {
    inner: T,
    observer: Arc<PathObserver>,
}

impl<T> Tap<T> {
    pub(crate) fn new(inner: T, observer: &Arc<PathObserver>) -> Self {
        Self { inner, observer: observer.clone() }
    }

    fn session(&self, inner: Box<dyn Session>) -> Box<dyn Session> {
        Box::new(TappedSession { inner, observer: self.observer.clone(), has_handshake_keys: false })
    }
}

impl Tap<Box<dyn PacketKey>> {
    /// Notes the arrival of a packet that is so late that QUIC misreads its number, and is going to drop it.
    ///
    /// While few packets are in flight, a header has only the last byte of the number (RFC 9000, section 17.1). A packet that
    /// more than 128 have overtaken then seems to be a later one, but is authentic only with its true number.
    #[cold]
    fn find_misread(&self, arrivals: &mut Arrivals, read_as: u64, header: &[u8], payload: &[u8]) {
        if header.first().is_none_or(|flags| flags & NUMBER_LENGTH_BITS != 0) {
            return;
        }

        let number = (1..=MISREAD_WRAPS_MAX)
            .filter_map(|wraps| read_as.checked_sub(wraps << u8::BITS))
            .filter(|number| arrivals.is_missing(*number))
            .find(|number| self.inner.decrypt(*number, header, &mut payload.into()).is_ok());
        if let Some(number) = number {
            arrivals.handle_packet(number, payload.len());
        }
    }
}

impl ClientConfig for Tap<Arc<dyn ClientConfig>> {
    fn start_session(
        self: Arc<Self>,
        version: u32,
        server_name: &str,
        params: &TransportParameters,
    ) -> Result<Box<dyn Session>, ConnectError> {
        Ok(self.session(self.inner.clone().start_session(version, server_name, params)?))
    }
}

impl ServerConfig for Tap<Arc<dyn ServerConfig>> {
    fn start_session(self: Arc<Self>, version: u32, params: &TransportParameters) -> Box<dyn Session> {
        self.session(self.inner.clone().start_session(version, params))
    }

    fn initial_keys(&self, version: u32, dst_cid: &ConnectionId) -> Result<Keys, UnsupportedVersion> {
        self.inner.initial_keys(version, dst_cid)
    }

    fn retry_tag(&self, version: u32, orig_dst_cid: &ConnectionId, packet: &[u8]) -> [u8; 16] {
        self.inner.retry_tag(version, orig_dst_cid, packet)
    }
}

impl PacketKey for Tap<Box<dyn PacketKey>> {
    fn decrypt(&self, packet: u64, header: &[u8], payload: &mut BytesMut) -> Result<(), CryptoError> {
        let mut arrivals = self.observer.arrivals();
        if !arrivals.is_next(packet) {
            self.find_misread(&mut arrivals, packet, header, payload);
        }

        self.inner.decrypt(packet, header, payload)?;
        arrivals.handle_packet(packet, payload.len());
        Ok(())
    }

    fn encrypt(&self, packet: u64, buf: &mut [u8], header_len: usize) {
        self.observer.departures().handle_packet(packet, buf.len());
        self.inner.encrypt(packet, buf, header_len);
    }

    fn tag_len(&self) -> usize {
        self.inner.tag_len()
    }

    fn confidentiality_limit(&self) -> u64 {
        self.inner.confidentiality_limit()
    }

    fn integrity_limit(&self) -> u64 {
        // Each forgery that QUIC counts may have been tried with several numbers.
        self.inner.integrity_limit() / (1 + MISREAD_WRAPS_MAX)
    }
}

struct TappedSession {
    inner: Box<dyn Session>,
    observer: Arc<PathObserver>,
    has_handshake_keys: bool,
}

impl TappedSession {
    fn tap(&self, keys: KeyPair<Box<dyn PacketKey>>) -> KeyPair<Box<dyn PacketKey>> {
        KeyPair {
            local: Box::new(Tap::new(keys.local, &self.observer)),
            remote: Box::new(Tap::new(keys.remote, &self.observer)),
        }
    }
}

impl Session for TappedSession {
    fn write_handshake(&mut self, buf: &mut Vec<u8>) -> Option<Keys> {
        let mut keys = self.inner.write_handshake(buf)?;
        // The first keys are those of the handshake, whose packets are numbered separately.
        if std::mem::replace(&mut self.has_handshake_keys, true) {
            keys.packet = self.tap(keys.packet);
        }
        Some(keys)
    }

    fn next_1rtt_keys(&mut self) -> Option<KeyPair<Box<dyn PacketKey>>> {
        self.inner.next_1rtt_keys().map(|keys| self.tap(keys))
    }

    fn initial_keys(&self, dst_cid: &ConnectionId, side: Side) -> Keys {
        self.inner.initial_keys(dst_cid, side)
    }

    fn handshake_data(&self) -> Option<Box<dyn Any>> {
        self.inner.handshake_data()
    }

    fn peer_identity(&self) -> Option<Box<dyn Any>> {
        self.inner.peer_identity()
    }

    fn early_crypto(&self) -> Option<(Box<dyn HeaderKey>, Box<dyn PacketKey>)> {
        self.inner.early_crypto()
    }

    fn early_data_accepted(&self) -> Option<bool> {
        self.inner.early_data_accepted()
    }

    fn is_handshaking(&self) -> bool {
        self.inner.is_handshaking()
    }

    fn read_handshake(&mut self, buf: &[u8]) -> Result<bool, TransportError> {
        self.inner.read_handshake(buf)
    }

    fn transport_parameters(&self) -> Result<Option<TransportParameters>, TransportError> {
        self.inner.transport_parameters()
    }

    fn is_valid_retry(&self, orig_dst_cid: &ConnectionId, header: &[u8], payload: &[u8]) -> bool {
        self.inner.is_valid_retry(orig_dst_cid, header, payload)
    }

    fn export_keying_material(
        &self,
        output: &mut [u8],
        label: &[u8],
        context: &[u8],
    ) -> Result<(), ExportKeyingMaterialError> {
        self.inner.export_keying_material(output, label, context)
    }
}

/// The bits of a header's first byte that give the length of the packet number, minus 1.
const NUMBER_LENGTH_BITS: u8 = 0b11;
/// The earlier numbers that are tried for one packet. They cover about 10 ms at 1 Gbit/s.
const MISREAD_WRAPS_MAX: u64 = 4;
