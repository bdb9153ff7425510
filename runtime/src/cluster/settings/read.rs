//! How each key is read from a file and from a variable. Both become texts first, so they cannot differ.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use regatta_text::copied::with_hint;
use regatta_text::diagnostic::{Diagnostic, Problem, suggestion};
use regatta_text::paths::expand_home;
use regatta_text::{Source, TomlFormat, units};
use toml::Spanned;
use toml::de::DeValue;

use super::error::SettingsError;
use super::key::Key;
use super::values::NodeSettings;
use super::variables::{is_of_platform, items, meant};

impl NodeSettings {
    /// Takes the keys of a file in `folder`. The caller reads `other_key` itself.
    pub(super) fn read_file(
        &mut self,
        source: &Source,
        folder: &Path,
        other_key: Option<&str>,
    ) -> Result<(), Problem> {
        for (name, value) in FORMAT.parse(source)?.get_ref() {
            let word: &str = name.get_ref();
            if Some(word) == other_key {
                continue;
            }
            let Some(key) = Key::named(word) else {
                let known = Key::ALL.map(Key::name);
                let help = suggestion(word, known.into_iter().chain(other_key), "fields");
                return Err(Problem::new(name.span(), format!("unknown field `{word}`")).help(help));
            };

            let items: &[Spanned<DeValue<'_>>] = match value.get_ref().as_array() {
                Some(items) if key.is_list() => items,
                _ => std::slice::from_ref(value),
            };
            for item in items {
                key.text(item.get_ref())
                    .and_then(|text| self.set(key, &text, folder))
                    .map_err(|message| Problem::new(item.span(), message))?;
            }
        }
        Ok(())
    }

    /// Takes the variables. An unknown one is a mistake only if it resembles a setting: the harness has others with the prefix.
    pub(super) fn read_variables(
        &mut self,
        variables: &BTreeMap<OsString, OsString>,
    ) -> Result<(), SettingsError> {
        for (variable, value) in variables {
            let Some(variable) = variable.to_str().filter(|name| !is_of_platform(name, value)) else {
                continue;
            };
            let mistake = |message: String| SettingsError::new(Diagnostic::whole_file(variable, message));

            if let Some(key) = Key::ALL.into_iter().find(|key| key.variable() == variable) {
                let text = value.to_str().ok_or_else(|| "its value is not UTF-8".to_owned());
                text.and_then(|text| self.read_variable(key, text).map_err(|why| with_hint(why, text)))
                    .map_err(mistake)?;
            } else if let Some(meant) = meant(variable) {
                return Err(mistake(format!(
                    "unknown setting; did you mean {meant}? Rename or unset the variable"
                )));
            }
        }
        Ok(())
    }

    fn read_variable(&mut self, key: Key, text: &str) -> Result<(), String> {
        match key {
            // Tests with random faults take the number of their seeds from this variable.
            Key::Seeds if text.parse::<u64>().is_ok() => return Ok(()),
            Key::Seeds => self.seeds.clear(),
            Key::Advertise => self.advertise.clear(),
            _ => {}
        }

        let here = Path::new("");
        if !key.is_list() {
            return self.set(key, text, here);
        }
        items(text).try_for_each(|item| self.set(key, item, here))
    }

    /// Sets a value, or adds one to a list. Paths are relative to `folder`.
    fn set(&mut self, key: Key, text: &str, folder: &Path) -> Result<(), String> {
        match key {
            Key::Name => self.name = Some(text.parse().map_err(|error| format!("{error}"))?),
            Key::Address => self.address = address(text)?,
            Key::Advertise => self.advertise.push(text.parse()?),
            Key::Tcp => self.tcp = text.parse().map_err(|error| format!("{error}"))?,
            Key::Seeds => self.seeds.push(text.parse()?),
            Key::Secret => self.secret = Some(text.parse().map_err(|error| format!("{error}"))?),
            Key::SecretFile => self.secret_file = Some(path(text, folder)?),
            Key::Identity => self.identity = Some(path(text, folder)?),
            Key::Issuer => self.issuer = text.parse().map_err(|error| format!("{error}"))?,
            Key::Development => self.development = Some(flag(text)?),
            Key::Acl => self.acl = Some(path(text, folder)?),
            Key::Audit => self.audit = Some(path(text, folder)?),
            Key::ExpectNodes => self.expect_nodes = Some(count(text)?),
            Key::ForgetAfter => self.forget_after = Some(forget_after(text)?),
            Key::Http if cfg!(feature = "http") => self.http = Some(address(text)?),
            Key::Http => {
                return Err("this program was built without the feature `http` of regatta".to_owned());
            }
            Key::LeaveWithin => self.leave_within = units::duration(text)?,
        }
        Ok(())
    }
}

fn address(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| {
        format!("invalid socket address {text:?}: write IP:PORT, as in 0.0.0.0:4370 or [::]:4370")
    })
}

fn path(text: &str, folder: &Path) -> Result<PathBuf, String> {
    // Neither error repeats the text, which may be a private key or a secret. Later errors would show it as a path.
    if text.contains(['\n', '\r']) || text.contains("-----BEGIN ") {
        return Err(
            "the path has a line break or a PEM section; give a path, not the content of a file".to_owned()
        );
    }
    if is_secret(text) {
        return Err("this is a secret, not a path; give it as `secret` or REGATTA_SECRET".to_owned());
    }
    Ok(folder.join(expand_home(text)?))
}

/// Whether a text is one or two secrets, even with some digits missing.
fn is_secret(text: &str) -> bool {
    let is_digits =
        |item: &str| item.len() >= SECRET_DIGITS_MIN && item.bytes().all(|byte| byte.is_ascii_hexdigit());
    items(text).next().is_some_and(is_digits)
}

fn flag(text: &str) -> Result<bool, String> {
    text.to_lowercase().parse().map_err(|_| format!("{text:?} is neither true nor false"))
}

fn count(text: &str) -> Result<usize, String> {
    let count = text.parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| format!("{text:?} is no number of nodes: write a whole number from 1"))
}

fn forget_after(text: &str) -> Result<Duration, String> {
    let time = units::duration(text)?;
    if time < FORGET_AFTER_MIN {
        return Err(format!(
            "{text:?} is too short, because the votes of a lost node may still count: write at least {FORGET_AFTER_MIN:?}"
        ));
    }
    Ok(time)
}

/// Above the two leases, 6.4 s by default, for which a node that has left must stay a voter.
/// If the setting is shorter than three times `Limits::lease`, the node uses that time instead.
const FORGET_AFTER_MIN: Duration = Duration::from_secs(10);
/// Three quarters of a secret, and more than the 40 digits of a commit, after which a folder may be named.
const SECRET_DIGITS_MIN: usize = 48;
const FORMAT: TomlFormat = TomlFormat::new("node file", 1);
