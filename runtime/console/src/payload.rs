//! Payloads as words at the prompt.

use regatta::attach::{CBOR_PREFIX, MessageKind};

use crate::json::Json;

/// `()`, which is no payload to speak of.
const CBOR_UNIT: &[u8] = &[0xf6];

/// Parses a word of the command line. Refuses one that starts like bytes but is none.
pub(crate) fn checked(word: &str) -> Result<String, &'static str> {
    if word.starts_with("0x") && from_hex(word).is_none() {
        return Err("after 0x, each byte needs two hexadecimal digits");
    }
    Ok(word.to_owned())
}

/// The bytes of `0x` and hexadecimal digits, or else those of the text.
pub(crate) fn raw(word: &str) -> Vec<u8> {
    from_hex(word).unwrap_or_else(|| word.into())
}

/// Values in postcard: unsigned numbers, `0x…` as it is, and anything else as a string.
pub(crate) fn encode(words: &[String]) -> Vec<u8> {
    let value = |word: &String| {
        let encoded = word
            .parse::<u64>()
            .map_or_else(|_| postcard::to_allocvec(word), |number| postcard::to_allocvec(&number));
        from_hex(word).unwrap_or_else(|| encoded.expect("numbers and strings can be encoded"))
    };
    words.iter().flat_map(value).collect()
}

/// Shows the payload of a plain message: as text if it is one.
fn show_raw(bytes: &[u8]) -> String {
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains(char::is_control));
    text.map_or_else(|| to_hex(bytes), |text| format!("{text:?}"))
}

/// Shows a request or reply in postcard. That does not name types, so this guesses one number or one string.
pub(crate) fn show_encoded(bytes: &[u8]) -> String {
    match (postcard::take_from_bytes::<u64>(bytes), postcard::take_from_bytes::<&str>(bytes)) {
        (Ok((number, [])), _) => number.to_string(),
        (_, Ok((text, []))) if !text.contains(char::is_control) => format!("{text:?}"),
        _ => to_hex(bytes),
    }
}

pub(crate) fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().fold("0x".to_owned(), |text, byte| text + &format!("{byte:02x}"))
}

fn from_hex(word: &str) -> Option<Vec<u8>> {
    let digits = word.strip_prefix("0x")?;
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
}

/// Shows a payload by the kind of its message. `None` if there is none.
pub(crate) fn show(kind: MessageKind, bytes: &[u8]) -> Option<String> {
    let cbor = bytes.strip_prefix(&CBOR_PREFIX).filter(|_| kind != MessageKind::Message);
    (!bytes.is_empty() && cbor != Some(CBOR_UNIT)).then(|| match cbor {
        _ if kind == MessageKind::Message => show_raw(bytes),
        // A payload that was cut cannot be decoded.
        Some(cbor) => Json::from_cbor(cbor).map_or_else(|| to_hex(cbor), |json| json.to_string()),
        None => show_encoded(bytes),
    })
}
