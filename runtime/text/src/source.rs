//! From the bytes of a file to its text. Every file that users write is decoded here.
//!
//! A file is UTF-8, unless a byte order mark says that it is UTF-16. No encoding is guessed: `0xfc` is `ü` in Windows-1252 and
//! `ь` in Windows-1251. No error quotes the file, which may hold a secret.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use encoding_rs::UTF_8;
use toml_parser::lexer::TokenKind;

use crate::diagnostic::{Diagnostic, Lines, Problem};
use crate::name_text;

/// The text of a file. Its lines end with `\n`, and `U+FFFD` stands for each part that could not be decoded.
#[derive(Debug, Clone, Default)]
pub struct Source {
    text: String,
    /// The name of the encoding, if some bytes are invalid in it.
    violated_encoding: Option<&'static str>,
}

impl Source {
    /// The size of the largest node, ACL or seed file.
    pub const BYTES_MAX: u64 = 16 << 20;

    /// Reads and [decodes](Self::decode) a file or pipe.
    ///
    /// # Errors
    /// It cannot be read, has more than `bytes_max` bytes, or is UTF-32 or UTF-16 without a byte order mark.
    pub fn read(path: &Path, bytes_max: u64) -> io::Result<Self> {
        let mut bytes = Vec::new();
        File::open(path)?.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)?;

        if bytes.len() as u64 > bytes_max {
            let message = format!("it has more than the limit of {bytes_max} bytes");
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
        }

        let source = Self::decode(&bytes);
        // In those encodings, an ASCII letter comes with zeros.
        if source.text.chars().take(2).any(|char| char == '\0') {
            let message =
                "it has zero bytes, as in UTF-32, or in UTF-16 without a byte order mark; save it in UTF-8";
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(source)
    }

    /// Decodes UTF-8, or the UTF-16 that a byte order mark announces. Lines can end with `\n`, `\r\n` or `\r`.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Self {
        let (text, encoding, has_errors) = UTF_8.decode(bytes);
        Self {
            text: text.replace("\r\n", "\n").replace('\r', "\n"),
            violated_encoding: has_errors.then(|| encoding.name()),
        }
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

    /// The first line, from 1, with a part that could not be decoded.
    #[must_use]
    pub fn undecoded_line(&self) -> Option<usize> {
        self.violated_encoding?;
        self.text.lines().position(|line| line.contains(char::REPLACEMENT_CHARACTER)).map(|index| index + 1)
    }

    /// A problem for each key or value of this TOML text that could not be decoded. In a comment, such bytes do no harm.
    pub fn encoding_problems(&self) -> impl Iterator<Item = Problem> {
        self.violated_encoding.into_iter().flat_map(move |encoding| {
            let tokens = toml_parser::Source::new(&self.text).lex();
            tokens.filter(|token| token.kind() != TokenKind::Comment).filter_map(move |token| {
                let span = token.span();
                let start = span.start()
                    + self.text.get(span.start()..span.end())?.find(char::REPLACEMENT_CHARACTER)?;

                let letter = start..start + char::REPLACEMENT_CHARACTER.len_utf8();
                let problem = Problem::new(letter, format!("this character is not {encoding}"));
                Some(problem.help("save the file in UTF-8, the encoding of TOML"))
            })
        })
    }

    /// A problem of this text, placed in the file that it came from.
    #[must_use]
    pub fn diagnostic(&self, file: impl AsRef<Path>, problem: Problem) -> Diagnostic {
        Lines::new(&self.text).diagnostic(&name_text(file.as_ref()), problem)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> io::Result<Source> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, bytes)?;
        Source::read(file.path(), Source::BYTES_MAX)
    }

    fn utf16(text: &str) -> [Vec<u8>; 2] {
        [u16::to_le_bytes, u16::to_be_bytes].map(|order| text.encode_utf16().flat_map(order).collect())
    }

    fn utf32(text: &str) -> [Vec<u8>; 2] {
        [u32::to_le_bytes, u32::to_be_bytes]
            .map(|order| text.chars().map(u32::from).flat_map(order).collect())
    }

    #[test]
    fn a_file_has_the_same_text_however_it_was_saved() {
        let text = "about = \"Größe 🛶\"\nseed = 1\n";
        for end in ["\n", "\r\n", "\r"] {
            let typed = text.replace('\n', end);
            let marked = format!("\u{feff}{typed}");
            for bytes in [utf16(&marked), [typed.into(), marked.into()]].concat() {
                let source = read(&bytes).expect("it is text");
                assert_eq!((source.text(), source.undecoded_line()), (text, None), "{bytes:?}");
            }
        }
    }

    #[test]
    fn a_wide_encoding_that_is_not_read_is_named_and_the_file_is_not_quoted() {
        for bytes in [utf16("secret"), utf32("secret"), utf32("\u{feff}secret")].concat() {
            assert_eq!(
                read(&bytes).expect_err("it is refused").to_string(),
                "it has zero bytes, as in UTF-32, or in UTF-16 without a byte order mark; save it in UTF-8"
            );
        }
    }

    #[test]
    fn a_part_that_is_no_text_is_replaced_and_noted() {
        for bytes in [&b"a\r\nb\xf6c"[..], b"\xff\xfea\0\n\0b\0\0\xd8c\0"] {
            let source = Source::decode(bytes);
            assert_eq!((source.text(), source.undecoded_line()), ("a\nb\u{fffd}c", Some(2)));
        }
        assert_eq!(Source::decode("\u{fffd}".as_bytes()).undecoded_line(), None);
    }

    #[test]
    fn another_encoding_is_a_mistake_everywhere_but_in_a_comment() {
        let source = Source::decode(b"# caf\xe9\na = '# b\xfcro \xe4' # \xdf\ngr\xf6sse = 1\n");
        let found = source.encoding_problems().map(|problem| source.diagnostic("f", problem));
        let found: Vec<_> =
            found.map(|mistake| (mistake.place.expect("a place").line, mistake.message)).collect();
        assert_eq!(
            found,
            [(2, "this character is not UTF-8".into()), (3, "this character is not UTF-8".into())]
        );
    }

    #[test]
    fn a_file_without_end_is_refused_at_the_limit() {
        let error = Source::read(Path::new("/dev/zero"), 1_000).expect_err("it is too large");
        assert_eq!(error.to_string(), "it has more than the limit of 1000 bytes");
    }
}
