//! From the bytes of a file to its text, whatever editor has saved it.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use toml_parser::lexer::TokenKind;

use crate::diagnostic::{Diagnostic, Lines, Problem};
use crate::name_text;

/// The text of a file. Its lines end with `\n`, and `U+FFFD` stands for each part that could not be decoded.
#[derive(Debug, Clone, Default)]
pub struct Source {
    text: String,
    undecoded: Vec<Undecoded>,
}

/// A part of a file that is not UTF-8.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Undecoded {
    /// The offset of its `U+FFFD` in the text.
    at: usize,
    first_byte: u8,
}

impl Source {
    /// The size of the largest node, ACL or seed file.
    pub const BYTES_MAX: u64 = 16 << 20;

    /// Reads and [decodes](Self::decode) a file or pipe.
    ///
    /// # Errors
    /// It cannot be read, or has more than `bytes_max` bytes.
    pub fn read(path: &Path, bytes_max: u64) -> io::Result<Self> {
        let mut bytes = Vec::new();
        File::open(path)?.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)?;

        if bytes.len() as u64 > bytes_max {
            let message = format!("it has more than the limit of {bytes_max} bytes");
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
        }
        Ok(Self::decode(&bytes))
    }

    /// Decodes UTF-8, UTF-16 or UTF-32, with or without a byte order mark. Lines can end with `\n`, `\r\n` or `\r`.
    ///
    /// Other encodings are not guessed: `0xfc` is `ü` in Windows-1252 and `ь` in Windows-1251.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Self {
        let converted = from_wide_units(bytes);
        let bytes = converted.as_ref().map_or(bytes, String::as_bytes);
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);

        let mut source = Self::default();
        for chunk in bytes.utf8_chunks() {
            source.text.push_str(&chunk.valid().replace("\r\n", "\n").replace('\r', "\n"));
            if let Some(&first_byte) = chunk.invalid().first() {
                source.undecoded.push(Undecoded { at: source.text.len(), first_byte });
                source.text.push(char::REPLACEMENT_CHARACTER);
            }
        }
        source
    }

    /// The text.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The text, owned.
    #[must_use]
    pub fn into_text(self) -> String {
        self.text
    }

    /// A problem for each key or value of this TOML text that has bytes that are not UTF-8. In a comment they do no harm.
    pub fn encoding_problems(&self) -> impl Iterator<Item = Problem> {
        // Nearly every file is UTF-8, and then needs no lexing.
        let text = if self.undecoded.is_empty() { "" } else { &self.text };
        let tokens = toml_parser::Source::new(text).lex().filter(|token| token.kind() != TokenKind::Comment);

        tokens.filter_map(|token| {
            let next = self.undecoded.partition_point(|part| part.at < token.span().start());
            let part = self.undecoded.get(next).filter(|part| part.at < token.span().end())?;

            let letter = part.at..part.at + char::REPLACEMENT_CHARACTER.len_utf8();
            let problem = Problem::new(letter, format!("the byte 0x{:02x} is not UTF-8", part.first_byte));
            Some(problem.help("save the file in UTF-8, the encoding of TOML"))
        })
    }

    /// A problem of this text, placed in the file that it came from.
    #[must_use]
    pub fn diagnostic(&self, file: impl AsRef<Path>, problem: Problem) -> Diagnostic {
        Lines::new(&self.text).diagnostic(&name_text(file.as_ref()), problem)
    }
}

/// The text of a file in UTF-16 or UTF-32, which begins with a byte order mark, or with an ASCII letter and its zeros.
fn from_wide_units(bytes: &[u8]) -> Option<String> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let (units, []) = bytes.as_chunks() else { return None };
        char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok).collect()
    };
    let utf32 = |unit: fn([u8; 4]) -> u32| {
        let (units, []) = bytes.as_chunks() else { return None };
        units.iter().copied().map(unit).map(char::from_u32).collect()
    };

    match bytes {
        [0xff, 0xfe, 0, 0, ..] | [1..0x80, 0, 0, 0, ..] => utf32(u32::from_le_bytes),
        [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, 1..0x80, ..] => utf32(u32::from_be_bytes),
        [0xff, 0xfe, ..] | [1..0x80, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..0x80, ..] => utf16(u16::from_be_bytes),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_the_same_text_however_it_was_saved() {
        let text = "about = \"Größe 🛶\"\nseed = 1\n";
        for end in ["\n", "\r\n", "\r"] {
            for mark in ["", "\u{feff}"] {
                let typed = format!("{mark}{}", text.replace('\n', end));
                let saved: [Vec<u8>; 5] = [
                    typed.clone().into_bytes(),
                    typed.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                    typed.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                    typed.chars().map(u32::from).flat_map(u32::to_le_bytes).collect(),
                    typed.chars().map(u32::from).flat_map(u32::to_be_bytes).collect(),
                ];
                for bytes in saved {
                    let source = Source::decode(&bytes);
                    assert_eq!((source.text(), &source.undecoded[..]), (text, &[][..]), "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn a_part_that_is_no_text_is_replaced_and_noted() {
        let source = Source::decode(b"a\r\nb\xf6c");
        assert_eq!(source.text(), "a\nb\u{fffd}c");
        assert_eq!(source.undecoded, [Undecoded { at: 3, first_byte: 0xf6 }]);
    }

    #[test]
    fn another_encoding_is_a_mistake_everywhere_but_in_a_comment() {
        let source = Source::decode(b"# caf\xe9\na = '# b\xfcro \xe4' # \xdf\ngr\xf6sse = 1\n");
        let found = source.encoding_problems().map(|problem| source.diagnostic("f", problem));
        let found: Vec<_> =
            found.map(|mistake| (mistake.place.expect("a place").line, mistake.message)).collect();
        assert_eq!(
            found,
            [(2, "the byte 0xfc is not UTF-8".into()), (3, "the byte 0xf6 is not UTF-8".into())]
        );
    }

    #[test]
    fn a_file_without_end_is_refused_at_the_limit() {
        let error = Source::read(Path::new("/dev/zero"), 1_000).expect_err("it is too large");
        assert_eq!(error.to_string(), "it has more than the limit of 1000 bytes");
    }
}
