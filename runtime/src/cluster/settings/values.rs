//! [`NodeSettings`]: what is set, and where it is read from.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use regatta_proto::id::NodeName;
use regatta_text::diagnostic::Diagnostic;
use regatta_text::{Source, name_text};

use super::error::{SettingsError, StartNodeError};
use super::host::HostPort;
use super::key::FILE_VARIABLE;
use super::seeds::Seed;
use super::variables::bare;
use crate::cluster::trust::{ClusterSecret, Issuer};
use crate::net::TcpMode;

/// The settings of a node, from a TOML file and from `REGATTA_*` variables. `docs/reference/SETTINGS.md` lists them.
///
/// Without any setting, the node has the name of its host and the user's development identity, and listens on a free
/// port of the loopback address.
///
/// ```no_run
/// use regatta::{NodeSettings, Runtime};
///
/// #[tokio::main]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let settings = NodeSettings::load()?;
///     let node = settings.start(Runtime::new()).await?;
///     // Start your processes here.
///     node.leave_on_signal(settings.leave_within()).await;
///     Ok(())
/// }
/// ```
// The comments of the fields are the table of that page.
#[derive(Debug, Clone)]
pub struct NodeSettings {
    /// The node's name. The default is the name in its certificate, or else the host name up to the first dot.
    pub(super) name: Option<NodeName>,
    /// The IP:PORT that the node listens on. The default is a free port on 127.0.0.1.
    pub(super) address: SocketAddr,
    /// A list of HOST or HOST:PORT at which other nodes dial this node. The default is derived from `address`.
    pub(super) advertise: Vec<HostPort>,
    /// Whether the node also uses TCP: `off`, `fallback` or `prefer`. The default is `off`.
    pub(super) tcp: TcpMode,
    /// A list of HOST:PORT at which the node looks for its cluster. The default is an empty list.
    pub(super) seeds: Vec<Seed>,
    /// The cluster's secret, or two secrets during a rotation.
    pub(super) secret: Option<ClusterSecret>,
    /// A file that contains the secret. The node reads it once, when it starts.
    pub(super) secret_file: Option<PathBuf>,
    /// The folder with the node's certificate. The node reloads it when it changes.
    pub(super) identity: Option<PathBuf>,
    /// Who issued the certificate in `identity`: `regatta` or `other`. The default is `regatta`.
    pub(super) issuer: Issuer,
    /// Whether the node may use the development identity. By default, it may do so only on a loopback address.
    pub(super) development: Option<bool>,
    /// The file with the node's access control list. The node reloads it when it changes.
    pub(super) acl: Option<PathBuf>,
    /// The file to which the node writes its audit log.
    pub(super) audit: Option<PathBuf>,
    /// The number of nodes in the cluster. A node is ready only while it reaches more than half of them, and a
    /// confirmed name needs as many votes. A node with a roster ignores this setting.
    pub(super) expect_nodes: Option<usize>,
    /// How long a lost node is dialled and counts as a voter. It must be at least `10s`, and overrides the limit of
    /// the same name. If it is shorter than three leases, the node uses three leases. The default is `24h`, or `5min`
    /// with a roster.
    pub(super) forget_after: Option<Duration>,
    /// The IP:PORT at which the node serves its probes and metrics.
    pub(super) http: Option<SocketAddr>,
    /// How long the node may take to hand over its work, as after SIGTERM. Your own program must pass it to
    /// `leave_on_signal`. The default is `25s`.
    pub(super) leave_within: Duration,
}

impl NodeSettings {
    /// Reads the file that the variable `REGATTA_SETTINGS` names, if it is set, and then the other variables, which
    /// override the file.
    ///
    /// An unknown variable that resembles a setting, as `REGATTA_ACL_FILE` does, is an error. Other unknown variables are
    /// ignored, and so are those that Kubernetes and Docker add for a service or a link. `REGATTA_SEEDS` is ignored if it
    /// is just a number, because tests use that variable for their number of random seeds.
    ///
    /// # Errors
    /// The file cannot be read, or it or a variable has a mistake. The error tells where.
    pub fn load() -> Result<Self, SettingsError> {
        Self::from_sources(None, std::env::vars_os())
    }

    /// As [`load`](Self::load), with this file in place of the one in `REGATTA_SETTINGS`.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn read(file: impl AsRef<Path>) -> Result<Self, SettingsError> {
        Self::from_sources(Some(file.as_ref()), std::env::vars_os())
    }

    /// As [`read`](Self::read) or, without a file, as [`load`](Self::load), with these variables in place of the
    /// environment.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// let settings = regatta::NodeSettings::from_sources(None, [("REGATTA_LEAVE_WITHIN", "1min")])?;
    /// assert_eq!(settings.leave_within(), Duration::from_secs(60));
    /// # Ok::<(), regatta::cluster::SettingsError>(())
    /// ```
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn from_sources(
        file: Option<&Path>,
        variables: impl IntoIterator<Item = (impl Into<OsString>, impl Into<OsString>)>,
    ) -> Result<Self, SettingsError> {
        let variables = variables.into_iter().map(|(name, value)| (name.into(), value.into()));
        Ok(Self::combine(file, variables.collect(), None)?.0)
    }

    /// The settings of `regatta node`, and its file, in which the command reads `own_key` itself.
    #[doc(hidden)]
    pub fn of_command(
        file: Option<&Path>,
        own_key: &str,
    ) -> Result<(Self, Option<(PathBuf, Source)>), SettingsError> {
        Self::combine(file, std::env::vars_os().collect(), Some(own_key))
    }

    /// How long the node may take to [leave](crate::ClusterNode::leave): the setting `leave_within`. Default 25 s.
    #[must_use]
    pub const fn leave_within(&self) -> Duration {
        self.leave_within
    }

    /// The file of the ACL: the setting `acl`.
    #[must_use]
    pub fn acl_file(&self) -> Option<&Path> {
        self.acl.as_deref()
    }

    /// The address that the node binds: the setting `address`.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The cluster's secret, if the setting `secret` or `secret_file` gives one. The file is read now.
    ///
    /// # Errors
    /// The file has no usable secret, or the settings give the node its identity in more than one way.
    pub fn secret(&self) -> Result<Option<ClusterSecret>, StartNodeError> {
        match (&self.secret, &self.secret_file, &self.identity) {
            (secret, None, None) => Ok(secret.clone()),
            (None, None, Some(_)) => Ok(None),
            (None, Some(path), None) => {
                let secret = ClusterSecret::read(path);
                secret.map(Some).map_err(|source| StartNodeError::Secret { path: path.clone(), source })
            }
            _ => Err(StartNodeError::SeveralIdentities),
        }
    }

    fn combine(
        file: Option<&Path>,
        variables: BTreeMap<OsString, OsString>,
        command_key: Option<&str>,
    ) -> Result<(Self, Option<(PathBuf, Source)>), SettingsError> {
        // Templates such as `${ACL:-}` leave an empty variable for one that is not set.
        let variables = variables.into_iter().map(|(name, value)| (name, bare(value)));
        let mut variables: BTreeMap<_, _> = variables.filter(|(_, value)| !value.is_empty()).collect();
        let named = variables.remove(&OsString::from(FILE_VARIABLE)).map(PathBuf::from);

        let mut settings = Self::unset();
        let mut read = None;
        if let Some(path) = file.map(Path::to_owned).or(named) {
            let source = Source::read(&path, Source::BYTES_MAX).map_err(|error| {
                let origin =
                    if file.is_some() { String::new() } else { format!("; {FILE_VARIABLE} names it") };
                SettingsError::new(Diagnostic::whole_file(
                    name_text(&path),
                    format!("cannot be read: {error}{origin}"),
                ))
            })?;
            settings
                .read_file(&source, path.parent().unwrap_or(&path), command_key)
                .map_err(|problem| SettingsError::new(source.diagnostic(&path, problem)))?;
            read = Some((path, source));
        }

        settings.read_variables(&variables)?;
        Ok((settings, read))
    }

    fn unset() -> Self {
        Self {
            name: None,
            address: (Ipv4Addr::LOCALHOST, 0).into(),
            advertise: Vec::new(),
            tcp: TcpMode::Off,
            seeds: Vec::new(),
            secret: None,
            secret_file: None,
            identity: None,
            issuer: Issuer::default(),
            development: None,
            acl: None,
            audit: None,
            expect_nodes: None,
            forget_after: None,
            http: None,
            leave_within: LEAVE_WITHIN,
        }
    }
}

/// Below the 30 s after which Kubernetes kills a pod.
const LEAVE_WITHIN: Duration = Duration::from_secs(25);
