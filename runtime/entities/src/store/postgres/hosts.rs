//! The hosts of a URL, and which of them to try first.
//!
//! tokio-postgres tries them in order too, but waits without end for one that is silent.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{Host, LoadBalanceHosts};

pub(super) struct Hosts {
    /// Each has one host. There is at least one.
    configs: Vec<Config>,
    /// The one that has answered last, or the next after one that has failed. So all connections lead to one server.
    first: AtomicUsize,
}

impl Hosts {
    pub(super) fn new(config: Config) -> Self {
        let is_random = config.get_load_balance_hosts() == LoadBalanceHosts::Random;
        let configs = split(&config).unwrap_or_else(|| vec![config]);
        let first = if is_random { RandomState::new().hash_one(0) as usize % configs.len() } else { 0 };

        Self { configs, first: first.into() }
    }

    /// Each host with its number, in the order in which to try them.
    pub(super) fn in_order(&self) -> Vec<(usize, &Config)> {
        let mut all: Vec<_> = self.configs.iter().enumerate().collect();
        all.rotate_left(self.first.load(Relaxed));
        all
    }

    pub(super) fn has_answered(&self, host: usize) {
        self.first.store(host, Relaxed);
    }

    pub(super) fn has_failed(&self, host: usize) {
        let _another_has_noticed =
            self.first.compare_exchange(host, (host + 1) % self.configs.len(), Relaxed, Relaxed);
    }

    /// How long a host has to set up a connection. `None` if there is no other to try.
    pub(super) fn patience(&self) -> Option<Duration> {
        let [first, _, ..] = &self.configs[..] else { return None };
        Some(first.get_connect_timeout().map_or(PATIENCE, |timeout| PATIENCE_MAX.min(*timeout)))
    }
}

/// The host of one of these configurations, for an error.
pub(super) fn name(config: &Config) -> String {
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

/// What each host has without a `connect_timeout`, and at most, so that it is passed over before the query gives up.
const PATIENCE: Duration = Duration::from_secs(2);
const PATIENCE_MAX: Duration = Duration::from_secs(4);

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
