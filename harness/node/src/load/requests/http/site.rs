//! Turns a link into the path of a request, if it leads to the load's own server.
//!
//! This follows RFC 3986, section 5.2. A strict parser of URIs would refuse real links such as `?page[number]=2`, and the crate `url`
//! would add the tables of Unicode to the build of every suite.

use regatta_scenario::model::{HttpRequests, RequestPiece, Url};

use crate::behaviour::Host;
use crate::http::encode_path;

/// The servers of a load.
#[derive(Debug, Default)]
pub(super) struct Site {
    /// Each host and port by which a server may know itself.
    own: Vec<(String, u16)>,
    pub(super) is_https: bool,
    /// The host of its URL. Nodes are all one site, as behind a load balancer.
    pub(super) host: Option<String>,
    /// The path of its URL, without a final `/`.
    pub(super) base_path: String,
}

impl Site {
    pub(super) fn new(given: &HttpRequests, nodes: &[&Host]) -> Self {
        let mut site = given.url.as_ref().map_or_else(Self::default, Self::of_url);
        let names = nodes.iter().flat_map(|node| [node.name.clone(), node.ip.to_string()]);
        site.own.extend(names.map(|name| (name, given.port)));

        for (name, value) in given.requests().flat_map(|request| &request.headers) {
            if let [RequestPiece::Text(authority)] = &value[..]
                && name.eq_ignore_ascii_case("host")
            {
                // A proxy in front of the server may be the one that speaks TLS.
                let urls = ["http", "https"].map(|scheme| format!("{scheme}://{authority}").parse::<Url>());
                for url in urls.into_iter().flatten() {
                    site.host = site.host.and(Some(url.host.clone()));
                    site.own.push((url.host, url.port));
                }
            }
        }
        site
    }

    pub(super) fn of_url(url: &Url) -> Self {
        Self {
            own: vec![(url.host.clone(), url.port)],
            is_https: url.is_https,
            host: Some(url.host.clone()),
            base_path: url.path.trim_end_matches('/').to_owned(),
        }
    }

    /// The path and the query to which a link leads from the path `from`. `None` if it leads to another server.
    pub(super) fn resolve(&self, from: &str, link: &str) -> Option<String> {
        let link = link.trim().split('#').next().unwrap_or_default();
        let from_path = from.split('?').next().unwrap_or_default();
        let has_scheme = link.split(['/', '?']).next().is_some_and(|first| first.contains(':'));

        let target = match link.as_bytes() {
            _ if has_scheme => self.own_path(link)?,
            [b'/', b'/', ..] => {
                self.own_path(&format!("http{}:{link}", if self.is_https { "s" } else { "" }))?
            }
            [b'/', ..] => link.to_owned(),
            [b'?', ..] => format!("{from_path}{link}"),
            [] => from.to_owned(),
            _ => format!("{}/{link}", from_path.rsplit_once('/').map_or("", |(folder, _)| folder)),
        };
        let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
        Some(encode_path(&(without_dots(path) + query)))
    }

    fn own_path(&self, link: &str) -> Option<String> {
        let url: Url = link.parse().ok()?;
        let is_own =
            self.own.iter().any(|(host, port)| host.eq_ignore_ascii_case(&url.host) && *port == url.port);
        is_own.then_some(url.path)
    }
}

fn without_dots(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        segments.push("");
    }
    format!("/{}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_resolved_as_in_the_examples_of_the_standard_unless_it_leads_away() {
        let site = Site::of_url(&"http://a".parse().expect("a URL"));
        for (link, expected) in [
            ("g", Some("/b/c/g")),
            ("./g/.", Some("/b/c/g/")),
            ("/g", Some("/g")),
            ("?y", Some("/b/c/d;p?y")),
            ("#s", Some("/b/c/d;p?q")),
            ("../..", Some("/")),
            ("../../../g", Some("/g")),
            ("g?y/../x#s", Some("/b/c/g?y/../x")),
            ("HTTP://A:80?page[n]=é", Some("/?page[n]=%C3%A9")),
            ("//a/g%2F", Some("/g%2F")),
            ("//g", None),
            ("g:h", None),
            ("https://a/", None),
            ("http://a:81/", None),
            ("http://a@g/", None),
        ] {
            assert_eq!(site.resolve("/b/c/d;p?q", link).as_deref(), expected, "{link}");
        }
    }
}
