//! The cookies that a user sends back, as RFC 6265 says in sections 5.3 and 5.4. A jar serves one site.

use std::sync::Arc;
use std::time::Duration;

use cookie::Cookie;
use cookie::time::{Date, Month, OffsetDateTime};
use hyper::HeaderMap;
use hyper::header::{DATE, HeaderValue, SET_COOKIE};
use regatta_scenario::condition::value::{self, Value};
use tokio::time::Instant;

use super::site::Site;

/// Beyond so many, the oldest gives way. Browsers keep about as many for a site.
const COOKIES_MAX: usize = 180;
const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Jar(Option<Arc<Vec<Stored>>>);

#[derive(Clone)]
struct Stored {
    name: String,
    value: String,
    path: String,
    expires: Option<Instant>,
}

impl Jar {
    /// Takes the cookies of the response to a request for `path`.
    pub(super) fn store(&mut self, site: &Site, path: &str, headers: &HeaderMap) {
        for (cookie, lifetime) in set_by(headers).filter(|(cookie, _)| is_for(site, cookie)) {
            let folder = path.rsplit_once('/').map(|(folder, _)| folder).filter(|it| !it.is_empty());
            let path = cookie.path().filter(|path| path.starts_with('/')).or(folder).unwrap_or("/");
            let new = Stored {
                name: cookie.name().to_owned(),
                value: cookie.value().to_owned(),
                path: path.to_owned(),
                expires: lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime)),
            };

            let all = Arc::make_mut(self.0.get_or_insert_default());
            match all.iter_mut().find(|old| old.name == new.name && old.path == new.path) {
                Some(old) => *old = new,
                None => all.push(new),
            }
            all.retain(Stored::is_alive);
            all.drain(..all.len().saturating_sub(COOKIES_MAX));
        }
    }

    /// The header `Cookie` of a request for `path`.
    pub(super) fn header(&self, path: &str) -> Option<HeaderValue> {
        let mut sent = Vec::from_iter(self.0.as_ref()?.iter().filter(|it| it.is_alive() && it.covers(path)));
        sent.sort_by_key(|cookie| std::cmp::Reverse(cookie.path.len()));

        let pairs = Vec::from_iter(sent.iter().map(|cookie| format!("{}={}", cookie.name, cookie.value)));
        HeaderValue::try_from(pairs.join("; ").into_bytes()).ok().filter(|header| !header.is_empty())
    }
}

impl Stored {
    fn is_alive(&self) -> bool {
        self.expires.is_none_or(|expires| expires > Instant::now())
    }

    fn covers(&self, path: &str) -> bool {
        let rest = path.strip_prefix(&self.path);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/') || self.path.ends_with('/'))
    }
}

/// The variable `cookies`: those that a response sets, without those that it removes.
pub(super) fn variable(headers: &HeaderMap) -> Value {
    let mut all: Vec<Cookie<'_>> = Vec::new();
    for (cookie, lifetime) in set_by(headers) {
        let is_removal = lifetime == Some(Duration::ZERO);
        // A removal concerns only the cookie with its path and its domain.
        let is_replaced = |old: &Cookie<'_>| {
            old.name() == cookie.name()
                && (!is_removal || (old.path(), old.domain()) == (cookie.path(), cookie.domain()))
        };
        all.retain(|old| !is_replaced(old));
        all.extend((!is_removal).then_some(cookie));
    }
    value::map(all.iter().map(|cookie| (cookie.name(), value::text(cookie.value()))))
}

/// The cookies of a response, each with the time that it has left if it expires.
fn set_by(headers: &HeaderMap) -> impl Iterator<Item = (Cookie<'_>, Option<Duration>)> {
    // As in browsers, a date counts by the server's own clock.
    let server_time = || {
        let date = headers.get(DATE).and_then(|date| parse_date(date.to_str().ok()?));
        date.unwrap_or_else(OffsetDateTime::now_utc)
    };
    let lines = headers.get_all(SET_COOKIE).iter().filter_map(|line| str::from_utf8(line.as_bytes()).ok());
    lines.filter_map(move |line| {
        let cookie = Cookie::parse(line).ok()?;
        let mut attributes = line.split(';').skip(1).filter_map(|attribute| attribute.split_once('='));
        let expires = attributes.find(|(name, _)| name.trim().eq_ignore_ascii_case("expires"));

        let left = cookie.max_age().or_else(|| Some(parse_date(expires?.1)? - server_time()));
        Some((cookie, left.map(|left| left.try_into().unwrap_or_default())))
    })
}

/// As section 5.1.1 says. The crate `cookie` knows only a few fixed layouts, and misses those of Rack, for example.
fn parse_date(text: &str) -> Option<OffsetDateTime> {
    let words = || text.split(|it: char| !it.is_ascii_alphanumeric() && it != ':');
    let mut clock = words().find(|word| word.contains(':'))?.split(':').map(|part| part.parse().ok());
    let month = words().find_map(|word| {
        MONTHS.iter().position(|it| it.eq_ignore_ascii_case(word.get(..3).unwrap_or(word)))
    })?;

    let mut numbers = Vec::from_iter(words().filter(|word| word.parse::<u16>().is_ok()));
    let day = numbers.remove(numbers.iter().position(|word| word.len() <= 2)?);
    let year = match numbers.first()?.parse().ok()? {
        year @ ..70 => 2000 + year,
        year @ 70..100 => 1900 + year,
        year => year,
    };

    let date =
        Date::from_calendar_date(year, Month::try_from(month as u8 + 1).ok()?, day.parse().ok()?).ok()?;
    Some(date.with_hms(clock.next()??, clock.next()??, clock.next()??).ok()?.assume_utc())
}

fn is_for(site: &Site, cookie: &Cookie<'_>) -> bool {
    let Some(host) = site.host.as_ref().map(|host| host.to_ascii_lowercase()) else {
        return cookie.secure() != Some(true);
    };
    // Browsers trust their own machine without TLS.
    let is_secure = site.is_https || matches!(&*host, "localhost" | "127.0.0.1" | "::1");
    let covers = |domain: &str| format!(".{host}").ends_with(&format!(".{}", domain.to_ascii_lowercase()));
    (is_secure || cookie.secure() != Some(true)) && cookie.domain().is_none_or(covers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(lines: &[&'static str]) -> HeaderMap {
        let cookies = lines.iter().map(|line| (SET_COOKIE, HeaderValue::from_static(line)));
        cookies.chain([(DATE, HeaderValue::from_static("Sun, 06 Nov 1994 08:49:37 GMT"))]).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_cookie_is_sent_to_its_path_and_its_site_until_it_expires() {
        let site = Site::of_url(&"http://www.shop.test".parse().expect("a URL"));
        let headers = response(&[
            "all=1; Path=/; Domain=.Shop.test",
            "here=2",
            "brief=3; Path=/; Expires=Sun, 06-Nov-1994 08:50:37 GMT",
            "aged=4; Path=/; Max-Age=30; Expires=Thu, 01 Jan 1970 00:00:00 GMT",
            "foreign=5; Path=/; Domain=op.test",
            "secure=6; Path=/; Secure",
            "all=; Path=/old; Max-Age=0",
        ]);
        let mut jar = Jar::default();
        jar.store(&site, "/app/login", &headers);

        assert_eq!(jar.header("/app/cart").expect("cookies"), "here=2; all=1; brief=3; aged=4");
        tokio::time::advance(Duration::from_secs(45)).await;
        assert_eq!(jar.header("/apple").expect("cookies"), "all=1; brief=3");

        jar.store(&site, "/", &response(&["all=; Max-Age=0", "brief=; Max-Age=-1"]));
        assert_eq!(jar.header("/"), None);
    }

    #[test]
    fn a_date_is_read_in_any_layout() {
        for text in
            ["Sun, 06 Nov 1994 08:49:37 -0000", "sunday, 6-nov-94 8:49:37 UTC", "Sun Nov  6 08:49:37 1994"]
        {
            assert_eq!(parse_date(text).map(OffsetDateTime::unix_timestamp), Some(784_111_777), "{text}");
        }
        assert_eq!(parse_date("31 Nov 1994 08:49:37"), None);
    }

    #[test]
    fn a_removal_hides_only_its_own_cookie() {
        let headers = response(&["sid=new; Path=/", "sid=; Path=/old; Max-Age=0", "a=1", "a=; Max-Age=0"]);
        assert_eq!(variable(&headers), value::record([("sid", value::text("new"))]));
    }
}
