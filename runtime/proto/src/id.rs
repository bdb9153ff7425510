//! Identities: nodes, incarnations, processes, names and references.
//!
//! A node is identified by its name and its [`Incarnation`], which is new at each start; never by an address.
//! A [`Pid`] consists of the incarnation and a serial that the incarnation never reuses. So it is small,
//! `Copy`, and means the same process on every node, without a table.

use std::borrow::Borrow;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use thiserror::Error;

/// Maximum length of a process, group or factory name, in bytes.
pub const NAME_BYTES_MAX: usize = 255;
/// Maximum length of a node or cluster name, in bytes (one DNS label).
pub const LABEL_BYTES_MAX: usize = 63;
/// The second DNS name of every certificate starts with this label, so no node can have this name.
pub const RESERVED_LABEL: &str = "member";

/// Why a text is not a valid name or pid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ParseIdError {
    /// Not a DNS label.
    #[error("{0:?} is not a node name: use 1 to 63 of a-z, 0-9 and '-', with a letter or digit at both ends")]
    Label(String),
    /// The label is reserved for the certificates' common name.
    #[error("{0:?} is reserved and cannot name a node")]
    Reserved(String),
    /// Not a process name.
    #[error("{0:?} is not a name: use 1 to 255 bytes without control characters")]
    Name(String),
    /// Not a pid.
    #[error("{0:?} is not a pid: expected <incarnation.serial> or <node.incarnation.serial>, both in hex")]
    Pid(String),
}

macro_rules! text {
    ($(#[$doc:meta])* $name:ident, $check:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Creates a value from a valid text.
            ///
            /// # Errors
            /// [`ParseIdError`] if the text is not valid for this type.
            pub fn new(text: impl AsRef<str>) -> Result<Self, ParseIdError> {
                let text = text.as_ref();
                Self::check(text).map(|()| Self(text.into()))
            }

            /// Checks whether a text is valid.
            ///
            /// # Errors
            /// [`ParseIdError`] if the text is not valid for this type.
            #[inline]
            pub fn check(text: &str) -> Result<(), ParseIdError> {
                let check: fn(&str) -> Result<(), ParseIdError> = $check;
                check(text)
            }

            /// The text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&*self.0, f)
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;
            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                Self::new(text)
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }
    };
}

text! {
    /// The name of a node: one DNS label, `[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?`, unique among the running
    /// nodes of a cluster. The name `member` is reserved.
    NodeName, |text| {
        label(text)?;
        if text == RESERVED_LABEL { Err(ParseIdError::Reserved(text.into())) } else { Ok(()) }
    }
}

text! {
    /// The name of a cluster: one DNS label. Nodes of different clusters never connect.
    ClusterName, label
}

text! {
    /// The name of a process, group or factory: 1 to [`NAME_BYTES_MAX`] bytes without control characters.
    Name, |text| {
        if (1..=NAME_BYTES_MAX).contains(&text.len()) && is_plain(text.as_bytes()) { Ok(()) } else { unusual_name(text) }
    }
}

/// Checks a name that is not printable ASCII of a valid length.
#[cold]
fn unusual_name(text: &str) -> Result<(), ParseIdError> {
    let fits = (1..=NAME_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control);
    if fits { Ok(()) } else { Err(ParseIdError::Name(text.chars().take(64).collect())) }
}

/// The bytes as text, if they are UTF-8. For a short name in ASCII, this is much faster than `from_utf8`.
#[inline(always)]
pub(crate) fn name_text(bytes: &[u8]) -> Option<&str> {
    if !is_plain(bytes) {
        return str::from_utf8(bytes).ok();
    }
    // SAFETY: no byte has its top bit set, and ASCII is UTF-8.
    Some(unsafe { str::from_utf8_unchecked(bytes) })
}

/// Whether all bytes are printable ASCII (0x20 to 0x7e). Checks eight bytes at a time.
#[inline(always)]
fn is_plain(bytes: &[u8]) -> bool {
    const EACH: u64 = u64::from_le_bytes([1; 8]);
    const TOPS: u64 = EACH << 7;
    // The top bit of a byte is set here if the byte is below 0x20 (the subtraction borrows), is 0x7f (adding
    // 1 sets it), or is above 0x7f. A carry or borrow into the next byte only comes from a byte that is
    // itself bad.
    let is_good = |word: u64| (word.wrapping_sub(EACH * 0x20) | word.wrapping_add(EACH) | word) & TOPS == 0;
    let half = |bytes: &[u8; 4]| u64::from(u32::from_le_bytes(*bytes));

    // The last word or half overlaps those before it, so that no single bytes are left.
    if let Some(last) = bytes.last_chunk::<8>() {
        bytes.as_chunks::<8>().0.iter().all(|word| is_good(u64::from_le_bytes(*word)))
            && is_good(u64::from_le_bytes(*last))
    } else if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        is_good(half(first) << 32 | half(last))
    } else {
        bytes.iter().all(|byte| (b' '..=b'~').contains(byte))
    }
}

fn label(text: &str) -> Result<(), ParseIdError> {
    let bytes = text.as_bytes();
    let inner = |b: &u8| b.is_ascii_lowercase() || b.is_ascii_digit() || *b == b'-';
    let ends = !text.starts_with('-') && !text.ends_with('-');
    if (1..=LABEL_BYTES_MAX).contains(&bytes.len()) && ends && bytes.iter().all(inner) {
        Ok(())
    } else {
        Err(ParseIdError::Label(text.chars().take(64).collect()))
    }
}

/// Identifies one start of a node. Later starts of the same node have higher numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(u64);

impl Incarnation {
    /// The upper 52 bits are microseconds since 2020-01-01. The lower 12 distinguish starts within one
    /// microsecond.
    const EPOCH_UNIX_US: u64 = 1_577_836_800_000_000;

    /// The incarnation of a node that starts at `unix_us` (microseconds since 1970), with 12 bits of
    /// `entropy`.
    #[must_use]
    pub fn at(unix_us: u64, entropy: u64) -> Self {
        Self(unix_us.saturating_sub(Self::EPOCH_UNIX_US) << 12 | entropy & 0xfff)
    }

    /// The incarnation with this number.
    #[must_use]
    pub const fn from_raw(raw: u64) -> Self {
        Self(raw)
    }

    /// The number.
    #[must_use]
    pub const fn raw(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

impl fmt::Debug for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

/// A node and one start of it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct NodeId {
    /// The node's name.
    pub name: NodeName,
    /// The start that is meant.
    pub incarnation: Incarnation,
}

/// What the names of clients start with.
const CLIENT: &str = "client-";

impl NodeId {
    /// A client of the cluster, which is no member. Its name contains its incarnation, so no certificate need
    /// prove it, and no two clients have the same.
    #[must_use]
    pub fn client(incarnation: Incarnation) -> Self {
        let name = NodeName::new(format!("{CLIENT}{incarnation}")).expect("letters, digits and a hyphen");
        Self { name, incarnation }
    }

    /// Whether this is a client.
    #[must_use]
    pub fn is_client(&self) -> bool {
        self.name.as_str().starts_with(CLIENT) && *self == Self::client(self.incarnation)
    }
}

impl NodeId {
    /// Seeds the node's random sources. Different for each node and each start.
    pub(crate) fn seed(&self) -> u64 {
        self.name.as_str().bytes().fold(self.incarnation.raw(), |seed, byte| {
            seed.rotate_left(7).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ u64::from(byte)
        })
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.name, self.incarnation)
    }
}

/// A process anywhere in the cluster. 16 bytes, `Copy`, and the same value on every node.
///
/// Its text form is `<incarnation.serial>`, both in hex; [`Pid::with_node`] adds the node's name. Both forms
/// can be parsed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pid {
    incarnation: Incarnation,
    serial: u64,
}

impl Pid {
    /// The process with `serial` on the node that runs `incarnation`.
    #[must_use]
    pub const fn new(incarnation: Incarnation, serial: u64) -> Self {
        Self { incarnation, serial }
    }

    /// The incarnation of the process's node.
    #[must_use]
    pub const fn incarnation(self) -> Incarnation {
        self.incarnation
    }

    /// The number of the process, never reused within its incarnation. 0 is the node itself.
    #[must_use]
    pub const fn serial(self) -> u64 {
        self.serial
    }

    /// The text form with the node's name: `<london.3f2a.17>`.
    #[must_use]
    pub fn with_node(self, node: &NodeName) -> String {
        format!("<{node}.{:x}.{:x}>", self.incarnation.0, self.serial)
    }
}

impl fmt::Display for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{:x}.{:x}>", self.incarnation.0, self.serial)
    }
}

impl fmt::Debug for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Pid {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let wrong = || ParseIdError::Pid(text.chars().take(96).collect());
        let inner = text.strip_prefix('<').and_then(|t| t.strip_suffix('>')).ok_or_else(wrong)?;
        let mut parts = inner.rsplit('.');
        let mut number = || parts.next().and_then(|p| u64::from_str_radix(p, 16).ok()).ok_or_else(wrong);
        let serial = number()?;
        let incarnation = Incarnation(number()?);
        match (parts.next().map(NodeName::new), parts.next()) {
            (None | Some(Ok(_)), None) => Ok(Self { incarnation, serial }),
            _ => Err(wrong()),
        }
    }
}

/// A monitor or an alias; unique on its node for as long as the node runs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Reference(u64);

impl Reference {
    /// The reference with this number.
    #[must_use]
    pub const fn from_raw(raw: u64) -> Self {
        Self(raw)
    }

    /// The number.
    #[must_use]
    pub const fn raw(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#ref<{:x}>", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pid_parses_from_both_text_forms() {
        let pid = Pid::new(Incarnation::from_raw(0x3f2a), 0x17);
        assert_eq!(pid.to_string(), "<3f2a.17>");
        assert_eq!(pid.to_string().parse(), Ok(pid));
        let london = NodeName::new("london").expect("a label");
        assert_eq!(pid.with_node(&london), "<london.3f2a.17>");
        assert_eq!(pid.with_node(&london).parse(), Ok(pid));
    }

    #[test]
    fn text_that_is_not_a_pid_is_refused() {
        for text in ["", "<>", "<1>", "<x.y>", "<a.b.c.d>", "1.2", "<LONDON.1.2>", "<1.2", "<..>", "<1.2.>"] {
            assert!(text.parse::<Pid>().is_err(), "{text:?} was accepted as a pid");
        }
    }

    proptest::proptest! {
        #[test]
        fn the_fast_ascii_check_equals_the_slow_one(
            // Mostly good bytes, so that a few bad ones decide.
            bytes in proptest::collection::vec(proptest::prop_oneof![9 => b' '..=b'~', 1 => proptest::num::u8::ANY], 0..40)
        ) {
            let one_by_one = bytes.iter().all(|byte| (b' '..=b'~').contains(byte));
            proptest::prop_assert_eq!(is_plain(&bytes), one_by_one);
            proptest::prop_assert_eq!(name_text(&bytes), str::from_utf8(&bytes).ok());
        }
    }

    #[test]
    fn a_node_name_is_one_dns_label_and_not_the_reserved_one() {
        for good in ["a", "london", "n1", "a-b", &"x".repeat(63)] {
            assert!(NodeName::new(good).is_ok(), "{good:?} was refused");
        }
        for bad in ["", "-a", "a-", "A", "a.b", "a_b", "ü", "a\n", &"x".repeat(64), "member"] {
            assert!(NodeName::new(bad).is_err(), "{bad:?} was accepted");
        }
    }

    #[test]
    fn a_process_name_has_no_control_characters_and_a_limited_length() {
        assert!(Name::new("svc/echo").is_ok());
        assert!(Name::new("日本").is_ok());
        for bad in ["", "a\u{1b}[31m", "a\nb", "a\0", &"x".repeat(256)] {
            assert!(Name::new(bad).is_err(), "{bad:?} was accepted");
        }
    }

    #[test]
    fn one_odd_character_at_any_place_decides_whether_a_text_is_a_name_or_a_node_name() {
        let odd = ["", "-", "A", " ", "~", "ß", "\0", "\x1f", "\x7f", "\u{85}"];
        let lengths = [0, 1, 2, 3, 4, 6, 7, 8, 12, 20, 62, 63, 254, 255];
        for plain in lengths.into_iter().flat_map(|length| ["a", "z", "0"].map(|it| it.repeat(length))) {
            for (place, odd) in (0..=plain.len()).flat_map(|place| odd.map(|odd| (place, odd))) {
                let text = [&plain[..place], odd, &plain[place..]].concat();
                let is_name = (1..=255).contains(&text.len()) && !text.contains(char::is_control);
                let is_label = (1..=63).contains(&text.len())
                    && text.chars().all(|letter| matches!(letter, 'a'..='z' | '0'..='9' | '-'))
                    && text.trim_matches('-') == text;

                assert_eq!(Name::new(&text).is_ok(), is_name, "{text:?} as a name");
                assert_eq!(NodeName::new(&text).is_ok(), is_label, "{text:?} as a node name");
            }
        }

        let error = NodeName::new("member").expect_err("it is reserved");
        assert!(error.to_string().contains("reserved"), "{error}");
    }

    proptest::proptest! {
        #[test]
        fn a_pid_and_a_client_show_their_start_in_hexadecimal(since_2020_us in 1..=1_u64 << 50, serial in 1..=1_u64 << 40) {
            let raw = since_2020_us * 4_096 + serial % 4_096;
            let incarnation = Incarnation::at(1_577_836_800_000_000 + since_2020_us, serial);
            let pid = Pid::new(incarnation, serial);

            assert_eq!(pid.to_string(), format!("<{raw:x}.{serial:x}>"));
            assert_eq!(pid.with_node(&"n1".parse().expect("a label")), format!("<n1.{raw:x}.{serial:x}>"));
            for (start, is_pid) in [("<", true), ("<n1.", true), ("", false), ("<N.", false), ("<a.b.", false)] {
                assert_eq!(format!("{start}{raw:x}.{serial:x}>").parse().ok(), is_pid.then_some(pid));
            }

            let client = NodeId::client(incarnation);
            let namesake = NodeId { incarnation: Incarnation::from_raw(raw + 1), ..client.clone() };
            assert!(client.is_client() && !namesake.is_client());
            assert_eq!(client.to_string(), format!("{}.{raw:x}", client.name));
        }
    }

    #[test]
    fn a_later_start_has_a_higher_incarnation() {
        let early = Incarnation::at(1_700_000_000_000_000, 0xfff);
        let late = Incarnation::at(1_700_000_000_000_001, 0);
        assert!(early < late);
    }
}
