//! What a peer understands beyond the core of the protocol. Each node announces its features in its hello.
//!
//! An addition to the protocol gets a feature if a peer without it would close the connection, or would ignore something
//! that the sender relies on. The sender then checks the feature first.

use std::fmt;

/// A part of the protocol that a peer may lack. Its number is its bit in the hello, and is never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Feature {
    /// The peer reads a [`Query`](super::query::Query). Without it, queries are refused and not sent.
    Queries = 0,
    /// The peer reads the statuses and the exit reason that say "denied" or "limited". Without it, the peer gets the
    /// closest one that it knows.
    Denials = 1,
    /// The peer kills a [bound](crate::spawn::SpawnRequest::bound) child when the connection ends. Without it, such a
    /// spawn must not be sent.
    BoundSpawns = 2,
    /// The peer starts each connection with an update of its names, even an empty one. Without it, a dial does not wait
    /// for that update.
    FirstUpdate = 3,
    /// The peer reads [marks](super::mark) on requests and replies, and bodies in CBOR. Without it, the peer is sent
    /// postcard, and no cause of a refusal.
    Encodings = 4,
    /// The peer reads [relayed datagrams](super::relay). Without it, clients cannot reach the peer through a relay.
    Relay = 5,
    /// The peer reads a [trace context](super::trace_context) behind a request. Without it, the request is sent alone.
    TraceContexts = 6,
    /// The peer answers a [`NamesExchange`](super::control::NamesExchange). Without it, nothing waits until the peer knows a name.
    NamesExchanges = 7,
    /// The peer reads a [`ChildStart`](crate::spawn::ChildStart), and the notice that a node is leaving. Without it, a supervised
    /// child counts as started once it is spawned.
    ChildStarts = 8,
    /// The peer reads [`Widened`](super::control::Widened). Without it, a connection keeps its first windows.
    WideWindows = 9,
}

impl Feature {
    const ALL: [Self; 10] = [
        Self::Queries,
        Self::Denials,
        Self::BoundSpawns,
        Self::FirstUpdate,
        Self::Encodings,
        Self::Relay,
        Self::TraceContexts,
        Self::NamesExchanges,
        Self::ChildStarts,
        Self::WideWindows,
    ];

    const fn bit(self) -> u64 {
        1 << self as u32
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Queries => "queries",
            Self::Denials => "denials",
            Self::BoundSpawns => "bound spawns",
            Self::FirstUpdate => "the first update of names",
            Self::Encodings => "encodings",
            Self::Relay => "relayed connections",
            Self::TraceContexts => "trace contexts",
            Self::NamesExchanges => "exchanges of names",
            Self::ChildStarts => "reports on the starts of children",
            Self::WideWindows => "wide windows",
        })
    }
}

/// A set of [`Feature`]s.
///
/// ```
/// use regatta_proto::wire::features::{Feature, Features};
///
/// let features = Features::from_bits(1 | 1 << 63); // the second bit is of a later release
/// assert_eq!(features, Features::of(&[Feature::Queries]));
/// assert!(!features.contains(Feature::BoundSpawns));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Features(u64);

impl Features {
    /// No feature.
    pub const NONE: Self = Self(0);
    /// The features of this build.
    pub const ALL: Self = Self::of(&Feature::ALL);

    /// The set of these features.
    #[must_use]
    pub const fn of(features: &[Feature]) -> Self {
        match features {
            [] => Self::NONE,
            [first, rest @ ..] => Self(first.bit() | Self::of(rest).0),
        }
    }

    /// The features in the bits of a hello. Those that this build does not know are left out.
    #[must_use]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits & Self::ALL.0)
    }

    /// The set with this feature.
    #[must_use]
    pub const fn with(self, feature: Feature) -> Self {
        Self(self.0 | feature.bit())
    }

    /// The set without this feature.
    #[must_use]
    pub const fn without(self, feature: Feature) -> Self {
        Self(self.0 & !feature.bit())
    }

    /// The bits for a hello.
    #[must_use]
    pub const fn bits(self) -> u64 {
        self.0
    }

    /// Whether the set has this feature.
    #[must_use]
    pub const fn contains(self, feature: Feature) -> bool {
        self.0 & feature.bit() != 0
    }

    /// The features, in the order of their bits.
    pub fn iter(self) -> impl Iterator<Item = Feature> {
        Feature::ALL.into_iter().filter(move |feature| self.contains(*feature))
    }
}

impl fmt::Debug for Features {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A golden vector. Only a new feature may change it.
    #[test]
    fn the_bits_of_the_features_are_stable() {
        let bits: Vec<_> = Features::ALL.iter().map(|feature| (feature, feature.bit())).collect();
        assert_eq!(
            format!("{bits:?}"),
            "[(Queries, 1), (Denials, 2), (BoundSpawns, 4), (FirstUpdate, 8), (Encodings, 16), (Relay, 32), \
             (TraceContexts, 64), (NamesExchanges, 128), (ChildStarts, 256), (WideWindows, 512)]"
        );
    }
}
