//! Files in TOML whose format has a version.

use toml::Spanned;
use toml::de::DeTable;

use crate::Source;
use crate::diagnostic::Problem;

/// A kind of TOML file. The key `format` at the top of a file has its version; a file without it has version 1.
#[derive(Debug, Clone, Copy)]
pub struct TomlFormat {
    name: &'static str,
    latest: u64,
}

impl TomlFormat {
    /// The format that messages call `name`, such as `node file`, of which this build reads the versions 1 to `latest`.
    #[must_use]
    pub const fn new(name: &'static str, latest: u64) -> Self {
        Self { name, latest }
    }

    /// The table of a file, without the key `format`.
    ///
    /// # Errors
    /// The first mistake in the encoding or the syntax, or a version that this build does not know.
    pub fn parse(self, source: &Source) -> Result<Spanned<DeTable<'_>>, Problem> {
        if let Some(problem) = source.encoding_problems().next() {
            return Err(problem);
        }

        let mut table = DeTable::parse(source.text()).map_err(|error| {
            Problem::new(
                error.span().unwrap_or_default(),
                format!("not valid TOML: {}", error.message().trim()),
            )
        })?;

        if let Some(value) = table.get_mut().remove("format") {
            let integer = value.get_ref().as_integer();
            let version =
                integer.and_then(|integer| u64::from_str_radix(integer.as_str(), integer.radix()).ok());
            self.check_version(version, value.span())?;
        }
        Ok(table)
    }

    /// Checks the value of the key `format`, which stands at `span`. `None` is a value that is no whole number.
    ///
    /// # Errors
    /// The value is no version, or a later one than this build knows.
    pub fn check_version(self, version: Option<u64>, span: std::ops::Range<usize>) -> Result<(), Problem> {
        let Self { name, latest } = self;
        match version {
            Some(version) if version > latest => {
                let message =
                    format!("this {name} has format {version}; this build reads formats up to {latest}");
                Err(Problem::new(span, message).help("use a later version of Regatta"))
            }
            Some(1..) => Ok(()),
            _ => Err(Problem::new(span, "`format` is a whole number from 1")
                .help(format!("write `format = {latest}`"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(text: &str) -> Result<usize, String> {
        let source = Source::decode(text.as_bytes());
        let table = TomlFormat::new("node file", 2).parse(&source).map_err(|problem| problem.message)?;
        Ok(table.get_ref().len())
    }

    #[test]
    fn every_version_up_to_the_latest_is_read() {
        for text in ["a = 1", "format = 1\na = 1", "a = 1\nformat = 2"] {
            assert_eq!(keys(text), Ok(1), "{text}");
        }
    }

    #[test]
    fn wherever_an_unseen_character_breaks_a_file_the_mistake_names_it() {
        let text = "a = 'x' # b\n\n[[c.d]]\n  e = [1, { f = true }]\ng = -1.5\n";
        for (unseen, code) in [("\u{a0}", "U+00A0"), ("\u{200b}", "U+200B")] {
            let mut refused = 0;
            for at in 0..=text.len() {
                let source = Source::decode([&text[..at], unseen, &text[at..]].concat().as_bytes());
                let Err(problem) = TomlFormat::new("file", 1).parse(&source) else { continue };
                let mistake = source.diagnostic("f", problem).to_string();
                assert!(mistake.contains(code), "{:?}: {mistake}", source.text());
                refused += 1;
            }
            assert_eq!(
                refused,
                text.len() + 1 - 5,
                "it can stand at two places in the text, and three in the comment"
            );
        }
    }

    #[test]
    fn a_later_version_is_refused_by_name() {
        assert_eq!(
            keys("format = 3"),
            Err("this node file has format 3; this build reads formats up to 2".into())
        );
        for wrong in ["0", "-1", "'1'", "1.0"] {
            assert_eq!(keys(&format!("format = {wrong}")), Err("`format` is a whole number from 1".into()));
        }
    }
}
