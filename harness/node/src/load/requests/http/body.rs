//! The body of a response as its server meant it: unpacked, and in its character set.

use std::borrow::Cow;
use std::io::Read;

use encoding_rs::{Encoding, UTF_8};
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use hyper::HeaderMap;
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE};

use crate::http::{BODY_BYTES_MAX, Reply};

/// Why a body has no value.
pub(super) const PACKED: &str = "it is not packed by `gzip` or `deflate`, is damaged, or has more than 64 MiB; name only those in `Accept-Encoding`";

pub(super) fn is_packed(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_ENCODING).is_some_and(|coding| coding != "identity")
}

/// `None` for the reasons in [`PACKED`].
pub(super) fn unpacked(reply: &Reply) -> Option<Cow<'_, [u8]>> {
    let packed = &reply.body[..];
    if packed.is_empty() || !is_packed(&reply.headers) {
        return Some(packed.into());
    }

    let codings = Vec::from_iter(
        reply.headers.get_all(CONTENT_ENCODING).iter().map(|it| it.as_bytes().to_ascii_lowercase()),
    );
    let decoder: Box<dyn Read> = match &codings.join(&b',')[..] {
        b"gzip" | b"x-gzip" => Box::new(MultiGzDecoder::new(packed)),
        b"deflate" => Box::new(ZlibDecoder::new(packed)),
        _ => return None,
    };
    let mut body = Vec::new();
    decoder.take(BODY_BYTES_MAX as u64 + 1).read_to_end(&mut body).ok()?;
    (body.len() <= BODY_BYTES_MAX).then_some(body.into())
}

pub(super) fn text<'a>(body: &'a [u8], headers: &HeaderMap) -> Cow<'a, str> {
    let media_type = headers.get(CONTENT_TYPE).and_then(|it| it.to_str().ok()).unwrap_or_default();
    let mut parameters = media_type.split(';').filter_map(|parameter| parameter.split_once('='));
    let charset = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"));

    let encoding = charset.and_then(|(_, label)| Encoding::for_label(label.trim_matches('"').as_bytes()));
    encoding.unwrap_or(UTF_8).decode(body).0
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::read::{GzEncoder, ZlibEncoder};

    use super::*;

    fn reply(coding: &'static str, mut packed: impl Read) -> Reply {
        let mut body = Vec::new();
        packed.read_to_end(&mut body).expect("it is in memory");
        Reply {
            status: 200,
            headers: [(CONTENT_ENCODING, coding.parse().expect("a header"))].into_iter().collect(),
            body,
        }
    }

    #[test]
    fn a_body_is_unpacked_or_has_no_value() {
        let plain = &b"errors"[..];
        let gzip = || GzEncoder::new(plain, Compression::fast());
        for (reply, expected) in [
            (reply("GZIP", gzip()), Some(plain)),
            (reply("deflate", ZlibEncoder::new(plain, Compression::fast())), Some(plain)),
            (reply("identity", plain), Some(plain)),
            (reply("gzip", gzip().take(20)), None),
            (reply("gzip, br", gzip()), None),
        ] {
            assert_eq!(unpacked(&reply).as_deref(), expected, "{:?}", reply.headers);
        }
    }

    #[test]
    fn a_small_body_cannot_unpack_to_all_memory() {
        let mut bomb = reply("gzip", GzEncoder::new(std::io::repeat(0).take(1 << 20), Compression::fast()));
        bomb.body = bomb.body.repeat(65);
        assert!(unpacked(&bomb).is_none());
    }

    #[test]
    fn a_text_is_read_in_its_character_set() {
        let headers = [(CONTENT_TYPE, "text/html; Charset=\"ISO-8859-1\"".parse().expect("a header"))]
            .into_iter()
            .collect();
        assert_eq!(text(b"Zo\xeb", &headers), "Zoë");
    }
}
