//! The context of a distributed trace, and its place behind the body of a request.
//!
//! ```text
//! trace id   16 bytes, not all zero
//! span id    8 bytes, not all zero
//! flags      u8
//! state      up to 512 bytes of printable ASCII
//! length     u16, of the above
//! encoding   u8, that of the body; 0 for none
//! ```
//!
//! The context is a part of its request. So it is never delivered or lost alone, and a receiver keeps no state for it.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::mark::Encoding;

/// Identifies a span to other nodes: the content of the [W3C headers](https://www.w3.org/TR/trace-context/) `traceparent`
/// and `tracestate`. It is displayed as the former. Clones are cheap.
///
/// ```
/// # use regatta_proto::wire::trace_context::TraceContext;
/// let context = TraceContext::new(0xabc, 7, 1, "vendor=x").expect("neither id is zero");
/// assert_eq!(context.to_string(), "00-00000000000000000000000000000abc-0000000000000007-01");
/// ```
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TraceContext(Arc<Parts>);

#[derive(PartialEq, Eq, Hash)]
struct Parts {
    trace_id: u128,
    span_id: u64,
    flags: u8,
    state: Box<str>,
}

impl TraceContext {
    /// The longest state, in bytes: as much as the W3C asks every system to pass on.
    pub const STATE_BYTES_MAX: usize = 512;

    /// `None` if an id is zero. The state loses its last entries until it is printable ASCII, and short enough.
    #[must_use]
    pub fn new(trace_id: u128, span_id: u64, flags: u8, mut state: &str) -> Option<Self> {
        while !is_state(state) {
            state = state.rsplit_once(',').map_or("", |(first, _)| first);
        }
        let parts = Parts { trace_id, span_id, flags, state: state.into() };
        (trace_id != 0 && span_id != 0).then(|| Self(Arc::new(parts)))
    }

    /// The id of the trace.
    #[must_use]
    pub fn trace_id(&self) -> u128 {
        self.0.trace_id
    }

    /// The id of the span.
    #[must_use]
    pub fn span_id(&self) -> u64 {
        self.0.span_id
    }

    /// The flags of `traceparent`.
    #[must_use]
    pub fn flags(&self) -> u8 {
        self.0.flags
    }

    /// Whether the span is recorded.
    #[must_use]
    pub fn is_sampled(&self) -> bool {
        self.flags() & 1 == 1
    }

    /// The value of `tracestate`, which may be empty.
    #[must_use]
    pub fn state(&self) -> &str {
        &self.0.state
    }

    /// The bytes that it adds to a request.
    #[must_use]
    pub fn wire_len(&self) -> usize {
        FIXED_BYTES + self.state().len() + END_BYTES
    }

    /// Turns a body with this encoding into one that is [`Encoding::Traced`].
    pub fn append_to(&self, body: &mut Vec<u8>, encoding: Option<Encoding>) {
        let start = body.len();
        body.reserve_exact(self.wire_len());
        self.put(body);

        let len = (body.len() - start) as u16;
        body.extend(len.to_le_bytes());
        body.push(encoding.map_or(0, |encoding| encoding as u8));
    }

    /// Undoes [`append_to`](Self::append_to). `None` if the body does not end with a valid context and encoding.
    pub fn split_off(body: &mut Bytes) -> Option<(Self, Option<Encoding>)> {
        let (rest, &[low, high, encoding]) = body.split_last_chunk::<END_BYTES>()?;
        let encoding = match encoding {
            0 => None,
            byte => Some(Encoding::from_byte(byte).filter(|inner| *inner != Encoding::Traced)?),
        };

        let start = rest.len().checked_sub(u16::from_le_bytes([low, high]).into())?;
        let context = Self::read(&rest[start..])?;
        body.truncate(start);
        Some((context, encoding))
    }

    fn put(&self, out: &mut Vec<u8>) {
        out.extend(self.trace_id().to_be_bytes());
        out.extend(self.span_id().to_be_bytes());
        out.push(self.flags());
        out.extend(self.state().as_bytes());
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (trace_id, rest) = bytes.split_first_chunk()?;
        let (span_id, rest) = rest.split_first_chunk()?;
        let (flags, state) = rest.split_first()?;
        let state = str::from_utf8(state).ok().filter(|state| is_state(state))?;
        Self::new(u128::from_be_bytes(*trace_id), u64::from_be_bytes(*span_id), *flags, state)
    }
}

impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{:032x}-{:016x}-{:02x}", self.trace_id(), self.span_id(), self.flags())
    }
}

impl fmt::Debug for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TraceContext({self}, {:?})", self.state())
    }
}

/// As a list of bytes: the ids, the flags and the state.
impl Serialize for TraceContext {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = Vec::with_capacity(self.wire_len());
        self.put(&mut bytes);
        bytes.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for TraceContext {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::read(&Vec::deserialize(deserializer)?).ok_or_else(|| de::Error::custom("invalid trace context"))
    }
}

fn is_state(text: &str) -> bool {
    text.len() <= TraceContext::STATE_BYTES_MAX && text.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

/// The ids and the flags.
const FIXED_BYTES: usize = 25;
/// The length and the encoding.
const END_BYTES: usize = 3;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn traced(trace_id: u128, span_id: u64, state: &[u8], encoding: u8) -> Bytes {
        let len = (FIXED_BYTES + state.len()) as u16;
        let parts: [&[u8]; 7] = [
            b"body",
            &trace_id.to_be_bytes(),
            &span_id.to_be_bytes(),
            &[1],
            state,
            &len.to_le_bytes(),
            &[encoding],
        ];
        parts.concat().into()
    }

    #[test]
    fn the_bytes_of_a_traced_body_are_stable() {
        let context = TraceContext::new(2, 3, 1, "a=b").expect("a context");
        let mut body = b"body".to_vec();
        context.append_to(&mut body, Some(Encoding::Cbor));
        assert_eq!(body, traced(2, 3, b"a=b", 1));
        assert_eq!(body.len(), 4 + context.wire_len());

        let mut body = Bytes::from(body);
        assert_eq!(TraceContext::split_off(&mut body), Some((context, Some(Encoding::Cbor))));
        assert_eq!(body, "body");
    }

    #[test]
    fn an_invalid_context_of_a_peer_is_refused() {
        assert!(TraceContext::split_off(&mut traced(2, 3, &[b'a'; 512], 0)).is_some());
        for mut invalid in [
            traced(0, 3, b"", 0),
            traced(2, 0, b"", 0),
            traced(2, 3, &[b'a'; 513], 0),
            traced(2, 3, b"a=\r\nb", 0),
            traced(2, 3, b"", Encoding::Traced as u8),
            traced(2, 3, b"", 9),
            traced(2, 3, b"", 0).slice(5..),
            Bytes::new(),
        ] {
            assert_eq!(TraceContext::split_off(&mut invalid), None, "{invalid:?}");
        }
    }

    #[test]
    fn a_long_state_loses_whole_entries_from_its_end() {
        let state = format!("a=1,b={},c=3", "x".repeat(512));
        assert_eq!(TraceContext::new(2, 3, 1, &state).expect("a context").state(), "a=1");
    }

    proptest! {
        #[test]
        fn what_is_accepted_is_written_again_as_it_was(at in 0..35_usize, byte: u8) {
            let mut changed = traced(2, 3, b"a=b", 1).to_vec();
            changed[at] = byte;

            let mut body = Bytes::from(changed.clone());
            if let Some((context, encoding)) = TraceContext::split_off(&mut body) {
                let mut again = body.to_vec();
                context.append_to(&mut again, encoding);
                prop_assert_eq!(again, changed);
            }
        }
    }
}
