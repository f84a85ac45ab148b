//! The guards of the web listener, which come before everything else.
//!
//! A browser sends requests for any page that its user looks at. Such a page must neither read nor write here, also
//! where nobody has to log in: a schedule is a command that runs on every executor.
//!
//! The guard needs no secret, because a browser says by itself which page sends a request.
//!
//! - WEB-1: requests to an unknown name are refused. Otherwise a page could point its own name at 127.0.0.1 (DNS
//!   rebinding), and would count as a page of this node.
//! - WEB-2: a page of another site cannot change anything.

use std::net::IpAddr;

use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};

use super::errors::Refused;

/// The policy for answers that are no page.
const NO_PAGE: HeaderValue = HeaderValue::from_static("default-src 'none'; frame-ancestors 'none'");

/// The rights of the dashboard: its own files, its own API, and no text that becomes script or style.
pub(super) const PAGE: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
    form-action 'none'; frame-ancestors 'none'; base-uri 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
);

/// Judges a request to `host` by its method and headers.
pub(super) fn check(
    method: &Method,
    host: &str,
    headers: &HeaderMap,
    known: &[String],
) -> Result<(), Refused> {
    if !is_known(host, known) {
        let why = format!(
            "`{host:.100}` is not a name of this node: add it to web.hosts, or use an address; see docs/rest.md"
        );
        return Err(Refused::new(StatusCode::MISDIRECTED_REQUEST, "UNKNOWN_HOST", why));
    }
    let reads = matches!(*method, Method::GET | Method::HEAD);
    if !reads && !is_own(host, headers, known) {
        let why =
            "a page of another site made this request; use the dashboard, or a client other than a browser";
        return Err(Refused::new(StatusCode::FORBIDDEN, "CROSS_SITE", why));
    }
    Ok(())
}

/// Adds the headers that every answer has.
pub(super) fn protect(headers: &mut HeaderMap) {
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(NO_PAGE);
    let fixed = [
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ];
    headers.extend(fixed.map(|(name, value)| (name, HeaderValue::from_static(value))));
}

/// WEB-1: an address, `localhost`, or a configured name. The owner of another name could point it anywhere.
fn is_known(host: &str, known: &[String]) -> bool {
    if host.contains('@') {
        return false;
    }
    let Ok(authority) = host.parse::<Authority>() else { return false };
    address(&authority).is_some() || is_this_host(&authority) || is_configured(&authority, known)
}

/// Returns true for names and addresses that never leave a host.
pub(super) fn is_this_host(authority: &Authority) -> bool {
    let name = authority.host().to_ascii_lowercase();
    let is_near = address(authority).is_some_and(|address| address.is_loopback());
    is_near || name == "localhost" || name.ends_with(".localhost")
}

fn address(authority: &Authority) -> Option<IpAddr> {
    authority.host().trim_start_matches('[').trim_end_matches(']').parse().ok()
}

/// Compares a name with the configured ones. One without a port stands for all ports.
fn is_configured(authority: &Authority, known: &[String]) -> bool {
    known.iter().any(|known| {
        known.eq_ignore_ascii_case(authority.host()) || known.eq_ignore_ascii_case(authority.as_str())
    })
}

/// WEB-2: browsers say by themselves where a request comes from, and pages cannot change that. `Sec-Fetch-Site` is left
/// out over HTTP to other hosts, and `Origin` never with a write. A program that is no browser sends neither.
fn is_own(host: &str, headers: &HeaderMap, known: &[String]) -> bool {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    match (text("sec-fetch-site"), text("origin")) {
        (Some(site), _) => site == "same-origin" || site == "none",
        (None, Some(origin)) => {
            let origin = origin.split_once("://").and_then(|(_, origin)| origin.parse::<Authority>().ok());
            origin.is_some_and(|origin| {
                // Behind a proxy, `Host` can be the name of the node and `Origin` that of the proxy.
                origin.as_str().eq_ignore_ascii_case(host) || is_configured(&origin, known)
            })
        }
        (None, None) => true,
    }
}
