//! The proxy variables, read as Go reads them. They have no standard, and those of most hosts and pods are written for Go's programs.
//!
//! `ALL_PROXY`, which Go ignores, stands in for a missing `HTTP_PROXY` or `HTTPS_PROXY`.

use std::net::IpAddr;

use ipnet::IpNet;
use reqwest::{Proxy, Url};

/// The proxies of a host, and the destinations that it reaches without them.
pub(crate) struct Proxies {
    http: Option<String>,
    https: Option<String>,
    direct: Vec<Direct>,
}

impl Proxies {
    /// Reads each variable in capitals, and else in small letters. An empty one is not set.
    pub(crate) fn read(variable: impl Fn(&str) -> Option<String>) -> Self {
        let read = |name: &str| {
            [name, &name.to_lowercase()].into_iter().filter_map(&variable).find(|value| !value.is_empty())
        };
        let proxy = |name| {
            let address = read(name)?;
            // The address may have a password, and so may the error.
            if Proxy::all(&address).is_err() {
                tracing::warn!(name, "not the address of a proxy: it is not used");
                return None;
            }
            Some(address)
        };
        let (all, direct) = (proxy("ALL_PROXY"), read("NO_PROXY").unwrap_or_default().to_lowercase());
        Self {
            http: proxy("HTTP_PROXY").or_else(|| all.clone()),
            https: proxy("HTTPS_PROXY").or(all),
            direct: direct.split(',').map(|entry| Direct::read(entry.trim())).collect(),
        }
    }

    /// The proxy for a URL. This machine needs none: a proxy would look for it on its own.
    pub(crate) fn of(&self, url: &Url) -> Option<&str> {
        let (host, port) = (url.host_str()?, url.port_or_known_default());
        let address = address(host);
        if host == "localhost"
            || address.is_some_and(|address| address.is_loopback())
            || self.direct.iter().any(|entry| entry.covers(host, address, port))
        {
            return None;
        }
        if url.scheme() == "https" { self.https.as_deref() } else { self.http.as_deref() }
    }
}

/// An entry of `NO_PROXY`.
struct Direct {
    hosts: Hosts,
    /// `None` stands for all ports.
    port: Option<u16>,
}

enum Hosts {
    /// `*`
    All,
    /// `10.0.0.0/8`, or one address.
    Network(IpNet),
    /// `corp.test`: that name, and those below it.
    Domain(String),
    /// `.corp.test` or `*.corp.test`: only the names below it.
    Below(String),
}

impl Direct {
    fn read(entry: &str) -> Self {
        let with_port = entry.rsplit_once(':').filter(|(host, _)| !host.contains(':') || host.ends_with(']'));
        let with_port = with_port.and_then(|(host, port)| Some((host, Some(port.parse().ok()?))));
        let (host, port) = with_port.unwrap_or((entry, None));
        let hosts = if entry == "*" {
            Hosts::All
        } else if let Some(network) = host.parse().ok().or_else(|| address(host).map(IpNet::from)) {
            Hosts::Network(network)
        } else if let Some(domain) = host.strip_prefix("*.").or_else(|| host.strip_prefix('.')) {
            Hosts::Below(domain.to_owned())
        } else {
            Hosts::Domain(host.to_owned())
        };
        Self { hosts, port }
    }

    fn covers(&self, host: &str, address: Option<IpAddr>, port: Option<u16>) -> bool {
        let is_below = |domain: &str| {
            !domain.is_empty() && host.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'))
        };
        let has_host = match (&self.hosts, address) {
            (Hosts::All, _) => true,
            (Hosts::Network(network), Some(address)) => network.contains(&address),
            (Hosts::Domain(domain), None) => host == domain || is_below(domain),
            (Hosts::Below(domain), None) => is_below(domain),
            (Hosts::Network(_), None) | (Hosts::Domain(_) | Hosts::Below(_), Some(_)) => false,
        };
        has_host && self.port.is_none_or(|own| Some(own) == port)
    }
}

/// The IP address that a host is, with or without brackets.
fn address(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok().map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(variables: &[(&str, &str)], url: &str) -> Option<String> {
        let variable = |name: &str| Some(variables.iter().find(|(it, _)| *it == name)?.1.to_owned());
        Proxies::read(variable).of(&url.parse().unwrap()).map(str::to_owned)
    }

    /// `http.ProxyFromEnvironment` of Go 1.27 gives the same answers.
    #[test]
    fn no_proxy_has_the_forms_of_go() {
        for (no_proxy, direct, proxied) in [
            ("", "localhost 127.0.0.2 [::1]:80", "corp.test corp.test. 10.1.2.3"),
            ("*", "corp.test 10.1.2.3 [fd00::1]", ""),
            ("other.test, * ", "corp.test 10.1.2.3", ""),
            ("Corp.test", "corp.test a.b.CORP.test:8080", "acorp.test corp.test.example"),
            (".corp.test", "a.corp.test", "corp.test"),
            ("*.corp.test", "a.corp.test", "corp.test acorp.test"),
            ("corp.test:8080", "a.corp.test:8080", "a.corp.test corp.test:8081"),
            ("corp.test:80", "corp.test", "corp.test:8080"),
            ("10.0.0.0/8,fd00::/8", "10.1.2.3:8080 [fd00::1]", "11.1.2.3 10.corp.test"),
            ("10.1.2.3:8080,[fd00::1]:8080", "10.1.2.3:8080 [fd00::1]:8080", "10.1.2.3 [fd00::1]"),
            ("10.1.2.3,fd00::1", "10.1.2.3:8080 [fd00::1]", "10.1.2.4"),
            ("2.3,10.*,,:80", "", "10.1.2.3 corp.test"),
        ] {
            let variables = [("HTTP_PROXY", "proxy:3128"), ("NO_PROXY", no_proxy)];
            for (hosts, expected) in [(direct, None), (proxied, Some("proxy:3128"))] {
                for host in hosts.split_whitespace() {
                    let found = proxy(&variables, &format!("http://{host}/"));
                    assert_eq!(found.as_deref(), expected, "{host} with {no_proxy:?}");
                }
            }
        }
    }

    #[test]
    fn an_empty_variable_hides_no_other() {
        let variables =
            [("HTTP_PROXY", ""), ("http_proxy", "a"), ("NO_PROXY", ""), ("no_proxy", "corp.test")];
        assert_eq!(proxy(&variables, "http://shop.test").as_deref(), Some("a"));
        assert_eq!(proxy(&variables, "http://corp.test"), None);
    }

    #[test]
    fn each_scheme_has_its_proxy() {
        let variables = [("HTTPS_PROXY", "a"), ("ALL_PROXY", "b")];
        assert_eq!(proxy(&variables, "https://shop.test").as_deref(), Some("a"));
        assert_eq!(proxy(&variables, "http://shop.test").as_deref(), Some("b"));
        assert_eq!(proxy(&variables[..1], "http://shop.test"), None);
    }
}
