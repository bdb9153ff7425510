//! What a peer understands beyond the core of the protocol. Each node announces its features in its hello.
//!
//! An addition to the protocol gets a feature if a peer without it would close the connection, or would ignore something
//! that the sender relies on. The sender then checks [`Engine::features_of`](crate::engine::Engine::features_of) first.
//! Once no supported release lacks a feature, it joins [`Features::REQUIRED`], and the checks go. Its bit is still
//! announced, because older peers look for it.

use std::fmt;

/// An extension of the protocol. Its number is its bit in the hello, and is never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Feature {
    /// The peer reads a [`Query`](super::query::Query).
    Queries = 0,
    /// The peer reads the statuses and the exit reason that say "denied" or "limited".
    Denials = 1,
    /// The peer kills a [bound](crate::spawn::SpawnRequest::bound) child when the connection ends.
    BoundSpawns = 2,
    /// The peer starts each connection with an update of its names, even an empty one.
    FirstUpdate = 3,
    /// The peer reads [marks](super::mark) on requests and replies, and bodies in CBOR.
    Encodings = 4,
    /// The peer reads [relayed datagrams](super::relay).
    Relay = 5,
    /// The peer reads a [trace context](super::trace_context) behind a request.
    TraceContexts = 6,
    /// The peer answers a [`NamesExchange`](super::control::NamesExchange).
    NamesExchanges = 7,
    /// The peer reads a [`ChildStart`](crate::spawn::ChildStart), and the notice that a node is leaving.
    ChildStarts = 8,
    /// The peer reads [`Widened`](super::control::Widened).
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
    /// The features of this build.
    pub const ALL: Self = Self::of(&Feature::ALL);
    /// The features of release 0.1.6, which are the first ten. A peer that lacks one of them is refused.
    pub const REQUIRED: Self = Self((1 << 10) - 1);

    /// The set of these features.
    #[must_use]
    pub const fn of(features: &[Feature]) -> Self {
        match features {
            [] => Self(0),
            [first, rest @ ..] => Self(first.bit() | Self::of(rest).0),
        }
    }

    /// The features in the bits of a hello. Those that this build does not know are left out.
    #[must_use]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits & Self::ALL.0)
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

    /// Whether the set has every feature of `other`.
    #[must_use]
    pub const fn contains_all(self, other: Self) -> bool {
        self.0 & other.0 == other.0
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
