//! The QUIC transport settings of a connection.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn_proto::congestion::CubicConfig;
use quinn_proto::{AckFrequencyConfig, IdleTimeout, MtuDiscoveryConfig, TransportConfig, VarInt};

use super::congestion::{ObservedControllerFactory, PathObserver};
use super::streams::BULK_PREFACE_BYTES;
use crate::limits::{
    ACK_DELAY_MAX, ACK_ELICITING_THRESHOLD, Limits, MTU_MAX, PACKET_THRESHOLD, STREAM_WINDOW_BYTES,
    TCP_DATAGRAM_BYTES_MAX,
};
use crate::route::PathKind;

/// The datagram size that every path must carry, used until a larger one is discovered.
pub(crate) const MTU: u16 = 1_200;
/// Datagrams that a new connection may send before the first acknowledgement.
const INITIAL_WINDOW_DATAGRAMS: u64 = 10;

/// Buffered datagrams in each direction; the oldest are dropped.
const DATAGRAM_BUFFER_BYTES: usize = 64 * 1024;

/// The transport settings, and the observer of the congestion controller. Before the hello is accepted, the
/// peer may open only the control stream.
pub(crate) fn config(limits: &Limits, path: PathKind, now: Instant) -> (TransportConfig, Arc<PathObserver>) {
    let mut config = TransportConfig::default();
    let mut cubic = CubicConfig::default();
    // quinn-proto's default is 12,000 bytes for every datagram size.
    cubic.initial_window(INITIAL_WINDOW_DATAGRAMS * u64::from(MTU));
    let observer = PathObserver::new(now, path);
    observer.set_flight_bytes_max(limits.flight_bytes_max());
    let congestion = ObservedControllerFactory { inner: Arc::new(cubic), observer: observer.clone() };
    let mut discovery = MtuDiscoveryConfig::default();
    discovery.upper_bound(MTU_MAX);
    let mut initial_mtu = MTU;
    if path == PathKind::Tcp {
        // QUIC may take the losses at the end of a stream for a smaller MTU. A larger `min_mtu` would prevent that, but
        // handshakes are padded to it.
        initial_mtu = TCP_DATAGRAM_BYTES_MAX;
        discovery.upper_bound(initial_mtu).black_hole_cooldown(Duration::from_secs(5));
    }
    let mut acks = AckFrequencyConfig::default();
    acks.max_ack_delay(Some(ACK_DELAY_MAX))
        .ack_eliciting_threshold(ACK_ELICITING_THRESHOLD.into())
        .reordering_threshold(PACKET_THRESHOLD.into());
    let stream_window = match limits.stream_window_bytes {
        // Otherwise the last bytes of a body of the default's largest size would wait for a round trip.
        STREAM_WINDOW_BYTES => STREAM_WINDOW_BYTES + BULK_PREFACE_BYTES as u32,
        bytes => bytes,
    };
    let idle = IdleTimeout::try_from(limits.idle_timeout).unwrap_or_else(|_| VarInt::MAX.into());
    config
        .max_concurrent_uni_streams(0u32.into())
        .max_concurrent_bidi_streams(1u32.into())
        .stream_receive_window(stream_window.into())
        .receive_window(limits.connection_window_bytes.into())
        .send_window(limits.send_window_bytes)
        .packet_threshold(PACKET_THRESHOLD)
        // Otherwise quinn-proto finishes a started stream before any other, whatever their priorities.
        .send_fairness(!planted!(UnfairStreams))
        .initial_mtu(initial_mtu)
        .min_mtu(MTU)
        .mtu_discovery_config((path != PathKind::Relay).then_some(discovery))
        .max_idle_timeout(Some(idle))
        .keep_alive_interval((!planted!(NoKeepAlive)).then_some(limits.keep_alive))
        .ack_frequency_config(Some(acks))
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER_BYTES))
        .datagram_send_buffer_size(DATAGRAM_BUFFER_BYTES)
        .congestion_controller_factory(Arc::new(congestion));
    (config, observer)
}
