//! Command lines that a reader can copy into a shell.

use std::ffi::OsStr;

use crate::printable::printable;

/// A text, name or path as one word of a shell command.
#[must_use]
pub fn quoted(word: impl AsRef<OsStr>) -> String {
    let bytes = word.as_ref().as_encoded_bytes();
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-+@:,".contains(byte);
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && bytes.iter().all(is_plain) => text.to_owned(),
        Ok(text) if !text.contains(['\n', '\t']) && printable(text) == text => {
            format!("'{}'", text.replace('\'', "'\\''"))
        }
        // What cannot be printed is written as an escape, which bash, zsh and busybox understand.
        _ => format!("$'{}'", bytes.escape_ascii()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt as _;
    use std::process::Command;

    use super::*;

    #[test]
    fn a_word_is_quoted_where_it_must_be() {
        assert_eq!(quoted("scenarios/smoke/two-nodes.toml"), "scenarios/smoke/two-nodes.toml");
        assert_eq!(quoted("f 1.toml"), "'f 1.toml'");
        assert_eq!(quoted("it's[n=1]"), "'it'\\''s[n=1]'");
        assert_eq!(quoted("Größe"), "'Größe'");
        assert_eq!(quoted(""), "''");
    }

    #[test]
    fn a_shell_reads_every_word_as_it_was() {
        let words: [&[u8]; 5] =
            [b"l\xff.toml", b"a'b\x1b[2J\\", b"two\nlines", "\u{202e}ö'".as_bytes(), b"$(id) `id` \"x\""];
        for word in words {
            let word = OsStr::from_bytes(word);
            let script = format!("printf %s {}", quoted(word));
            let output = Command::new("bash").args(["-c", &script]).output().expect("a shell");
            assert_eq!(OsStr::from_bytes(&output.stdout), word, "{script}");
        }
    }
}
