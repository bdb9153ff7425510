//! The hosts of a URL and their addresses, and which of them to try first.
//!
//! tokio-postgres tries them in order too, but waits without end for one that is silent.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::time::timeout;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, LoadBalanceHosts};

use crate::store::StoreError;

pub(super) struct Hosts {
    /// Each has one host. There is at least one.
    configs: Vec<Config>,
    /// The one that has answered last, or the next after one that has failed. So all connections lead to one server.
    first: AtomicUsize,
    /// The same among the addresses of one name.
    last_address: Mutex<Option<LastAddress>>,
    /// Where in a list to begin. It is 0 unless `load_balance_hosts` is set.
    offset: usize,
}

#[derive(Clone, Copy)]
enum LastAddress {
    Answered(IpAddr),
    Silent(IpAddr),
}

/// Where a session leads.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place {
    /// The number of its host.
    pub(super) host: usize,
    /// Set if the name of the host has several addresses.
    pub(super) address: Option<IpAddr>,
}

impl Hosts {
    pub(super) fn new(config: Config) -> Self {
        let is_random = config.get_load_balance_hosts() == LoadBalanceHosts::Random;
        let offset = if is_random { RandomState::new().hash_one(0) as usize } else { 0 };
        let configs = split(&config).unwrap_or_else(|| vec![config]);

        Self { first: (offset % configs.len()).into(), configs, last_address: Mutex::default(), offset }
    }

    /// The numbers of the hosts, in the order in which to try them.
    pub(super) fn in_order(&self) -> Vec<usize> {
        let mut all: Vec<_> = (0..self.configs.len()).collect();
        all.rotate_left(self.first.load(Relaxed));
        all
    }

    /// Each address of a host with its configuration, in the order in which to try them.
    pub(super) async fn places(&self, host: usize) -> Result<Vec<(Place, Config)>, StoreError> {
        let config = &self.configs[host];
        let ([Host::Tcp(name)], []) = (config.get_hosts(), config.get_hostaddrs()) else {
            return Ok(vec![(Place { host, address: None }, config.clone())]);
        };

        let mut addresses = resolve(name).await?;
        let count = addresses.len();
        addresses.rotate_left(self.offset % count);
        match *self.last_address.lock() {
            Some(LastAddress::Answered(last)) => addresses.sort_by_key(|address| *address != last),
            Some(LastAddress::Silent(last)) => addresses.sort_by_key(|address| *address == last),
            None => {}
        }

        let place = |address| {
            let mut config = config.clone();
            config.hostaddr(address);
            (Place { host, address: (count > 1).then_some(address) }, config)
        };
        Ok(addresses.into_iter().map(place).collect())
    }

    pub(super) fn has_answered(&self, place: Place) {
        self.first.store(place.host, Relaxed);
        *self.last_address.lock() = place.address.map(LastAddress::Answered);
    }

    pub(super) fn has_failed(&self, host: usize) {
        let _another_has_noticed =
            self.first.compare_exchange(host, (host + 1) % self.configs.len(), Relaxed, Relaxed);
    }

    pub(super) fn has_fallen_silent(&self, place: Place) {
        self.has_failed(place.host);
        *self.last_address.lock() = place.address.map(LastAddress::Silent);
    }

    /// How long a server has for each of its answers during a dial.
    pub(super) fn patience(&self, place: Place) -> Duration {
        let wanted = self.configs[place.host].get_connect_timeout().copied();
        if self.configs.len() > 1 || place.address.is_some() {
            wanted.map_or(PATIENCE_AMONG_OTHERS, |wanted| wanted.min(PATIENCE))
        } else {
            wanted.map_or(PATIENCE, |wanted| wanted.max(PATIENCE))
        }
    }

    /// A place as an error names it.
    pub(super) fn name_of(&self, place: Place) -> String {
        let host = name(&self.configs[place.host]);
        place.address.map_or_else(|| host.clone(), |address| format!("{host} ({address})"))
    }
}

/// At least one address.
async fn resolve(name: &str) -> Result<Vec<IpAddr>, StoreError> {
    let why = match timeout(RESOLVE_WITHIN, lookup_host((name, 0))).await {
        Ok(Ok(found)) => match found.map(|address| address.ip()).collect::<Vec<_>>() {
            addresses if addresses.is_empty() => "its name has no address".to_owned(),
            addresses => return Ok(addresses),
        },
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("its name was not resolved within {} s", RESOLVE_WITHIN.as_secs()),
    };
    Err(StoreError::new(format!("error connecting to server: {why}")))
}

/// The host of one of these configurations, for an error.
fn name(config: &Config) -> String {
    let host = match (config.get_hosts().first(), config.get_hostaddrs().first()) {
        (Some(Host::Tcp(name)), _) => name.clone(),
        (Some(Host::Unix(folder)), _) => folder.display().to_string(),
        (None, address) => address.map(ToString::to_string).unwrap_or_default(),
    };
    config.get_ports().first().map_or_else(|| host.clone(), |port| format!("{host}:{port}"))
}

/// One configuration for each host. `None` if there are not several, or if the lists do not match, which a dial reports.
fn split(config: &Config) -> Option<Vec<Config>> {
    let hosts = config.get_hosts();
    let addresses = config.get_hostaddrs();
    let ports = config.get_ports();
    let count = hosts.len().max(addresses.len());
    let lists_match = [0, count].contains(&hosts.len())
        && [0, count].contains(&addresses.len())
        && [0, 1, count].contains(&ports.len());

    let one = |index: usize| {
        let mut one = without_hosts(config);
        match hosts.get(index) {
            Some(Host::Tcp(name)) => one.host(name),
            Some(Host::Unix(folder)) => one.host_path(folder),
            None => &mut one,
        };
        addresses.get(index).map(|address| one.hostaddr(*address));
        ports.get(index).or(ports.first()).map(|port| one.port(*port));
        one
    };
    (count > 1 && lists_match).then(|| (0..count).map(one).collect())
}

/// A [`Config`] cannot forget a host, so all else is copied.
fn without_hosts(from: &Config) -> Config {
    let mut to = Config::new();
    to.ssl_mode(from.get_ssl_mode())
        .ssl_negotiation(from.get_ssl_negotiation())
        .channel_binding(from.get_channel_binding())
        .target_session_attrs(from.get_target_session_attrs())
        .load_balance_hosts(from.get_load_balance_hosts())
        .keepalives(from.get_keepalives())
        .keepalives_idle(from.get_keepalives_idle());

    from.get_user().map(|user| to.user(user));
    from.get_password().map(|password| to.password(password));
    from.get_dbname().map(|dbname| to.dbname(dbname));
    from.get_options().map(|options| to.options(options));
    from.get_application_name().map(|name| to.application_name(name));
    from.get_connect_timeout().map(|timeout| to.connect_timeout(*timeout));
    from.get_tcp_user_timeout().map(|timeout| to.tcp_user_timeout(*timeout));
    from.get_keepalives_interval().map(|interval| to.keepalives_interval(interval));
    from.get_keepalives_retries().map(|retries| to.keepalives_retries(retries));
    to
}

/// A silent server is given up before a query gives up waiting for the dial, so that the query can tell why.
const PATIENCE: Duration = Duration::from_secs(4);
/// Without a `connect_timeout`, this leaves a query time for the next server.
const PATIENCE_AMONG_OTHERS: Duration = Duration::from_secs(2);
/// By default, the C library asks its second name server after 5 s.
const RESOLVE_WITHIN: Duration = Duration::from_secs(8);

#[cfg(test)]
mod tests {
    use super::*;

    fn config(text: &str) -> Config {
        text.parse().expect("settings")
    }

    #[test]
    fn each_host_keeps_its_address_its_port_and_all_other_settings() {
        let rest = "user=u password=p dbname=d options=o application_name=a sslmode=require sslnegotiation=direct \
                    channel_binding=require target_session_attrs=read-write load_balance_hosts=random connect_timeout=1 \
                    tcp_user_timeout=2 keepalives=0 keepalives_idle=3 keepalives_interval=4 keepalives_retries=5";
        let cases = [
            ("host=a,/b port=1,2", ["host=a port=1", "host=/b port=2"]),
            ("host=a,b port=1", ["host=a port=1", "host=b port=1"]),
            ("host=a,b hostaddr=::1,::2", ["host=a hostaddr=::1", "host=b hostaddr=::2"]),
            ("hostaddr=::1,::2", ["hostaddr=::1", "hostaddr=::2"]),
        ];

        for (all, each) in cases {
            let expected = each.map(|one| config(&format!("{one} {rest}")));
            assert_eq!(split(&config(&format!("{all} {rest}"))), Some(expected.into()));
        }
        for whole in ["user=u", "host=a", "host=a,b port=1,2,3", "host=a,b hostaddr=::1"] {
            assert_eq!(split(&config(whole)), None);
        }
    }
}
