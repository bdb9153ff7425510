//! The keys of the settings, and their variables.

use toml::de::DeValue;

pub(super) const PREFIX: &str = "REGATTA_";
/// The variable that names the file.
pub(super) const FILE_VARIABLE: &str = "REGATTA_SETTINGS";

/// A setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Key {
    Name,
    Address,
    Advertise,
    Tcp,
    Seeds,
    Secret,
    SecretFile,
    Identity,
    Issuer,
    Development,
    Acl,
    Audit,
    ExpectNodes,
    ForgetAfter,
    Http,
    LeaveWithin,
}

impl Key {
    pub(super) const ALL: [Self; 16] = [
        Self::Name,
        Self::Address,
        Self::Advertise,
        Self::Tcp,
        Self::Seeds,
        Self::Secret,
        Self::SecretFile,
        Self::Identity,
        Self::Issuer,
        Self::Development,
        Self::Acl,
        Self::Audit,
        Self::ExpectNodes,
        Self::ForgetAfter,
        Self::Http,
        Self::LeaveWithin,
    ];

    /// Its key in a file.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::Address => "address",
            Self::Advertise => "advertise",
            Self::Tcp => "tcp",
            Self::Seeds => "seeds",
            Self::Secret => "secret",
            Self::SecretFile => "secret_file",
            Self::Identity => "identity",
            Self::Issuer => "issuer",
            Self::Development => "development",
            Self::Acl => "acl",
            Self::Audit => "audit",
            Self::ExpectNodes => "expect_nodes",
            Self::ForgetAfter => "forget_after",
            Self::Http => "http",
            Self::LeaveWithin => "leave_within",
        }
    }

    pub(super) fn variable(self) -> String {
        format!("{PREFIX}{}", self.name().to_uppercase())
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|key| key.name() == name)
    }

    pub(super) const fn is_list(self) -> bool {
        matches!(self, Self::Advertise | Self::Seeds)
    }

    /// A value of a file as the text that a variable would have.
    pub(super) fn text(self, value: &DeValue<'_>) -> Result<String, String> {
        let text = match self {
            Self::ExpectNodes => value
                .as_integer()
                .and_then(|number| i64::from_str_radix(number.as_str(), number.radix()).ok())
                .map(|number| number.to_string())
                .ok_or("a whole number"),
            Self::Development => value.as_bool().map(|yes| yes.to_string()).ok_or("true or false"),
            Self::Tcp => value.as_str().map(str::to_owned).ok_or(r#""off", "fallback" or "prefer""#),
            _ => value.as_str().map(str::to_owned).ok_or("a string"),
        };
        text.map_err(|expected| format!("`{}` takes {expected}, not this {}", self.name(), value.type_str()))
    }
}
