//! The cookies of the dashboard. Scripts cannot read them. Streams of events need a cookie, because a browser adds no
//! header to them.
//!
//! - LOGIN-2: a cookie goes to the pages of this node only. It has no `Path`, so a browser takes the folder of the page,
//!   which a proxy may have moved.
//! - LOGIN-3: the cookie holds a session, which logging out ends.

use std::time::Duration;

use http::header::{AUTHORIZATION, COOKIE, HOST, SET_COOKIE};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Response};
use tonic::body::Body;

/// Stands before the token of a session in the cookie.
pub(super) const SESSION: &str = "session.";

/// A cookie of the dashboard.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cookie {
    /// Names the caller.
    Login,
    /// Holds the secret of a single sign-on that is under way.
    SignOn,
}

impl Cookie {
    /// Its value in a request.
    pub(super) fn of(self, headers: &HeaderMap) -> Option<&str> {
        let name = self.name(headers);
        let cookies = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
        let mut pairs =
            cookies.flat_map(|value| value.split(';')).filter_map(|pair| pair.trim().split_once('='));
        pairs.find(|(known, value)| *known == name && !value.is_empty()).map(|(_, value)| value)
    }

    /// Sets it in the answer to a request. The value must [`fit`](fits).
    pub(super) fn set(
        self,
        response: &mut Response<Body>,
        asked: &HeaderMap,
        value: &str,
        lasts: Duration,
        is_secure: bool,
    ) {
        let (name, seconds, secure) =
            (self.name(asked), lasts.as_secs(), if is_secure { "; Secure" } else { "" });
        let cookie = format!("{name}={value}; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}");
        response.headers_mut().append(SET_COOKIE, HeaderValue::try_from(cookie).expect("the value is plain"));
    }

    /// Tells the browser to forget it. A secure origin replaces a `Secure` cookie without that attribute, too.
    pub(super) fn clear(self, response: &mut Response<Body>, asked: &HeaderMap) {
        self.set(response, asked, "", Duration::ZERO, false);
    }

    /// Browsers send a cookie to all ports of a host, and each port may be another cluster.
    fn name(self, headers: &HeaderMap) -> String {
        let name = match self {
            Self::Login => "belfry",
            Self::SignOn => "belfry-sso",
        };
        let host = headers.get(HOST).and_then(|host| host.to_str().ok()?.parse::<Authority>().ok());
        host.and_then(|host| host.port_u16()).map_or_else(|| name.to_owned(), |port| format!("{name}-{port}"))
    }
}

/// The token of the session in the cookie of a request.
pub(super) fn session(headers: &HeaderMap) -> Option<&str> {
    Cookie::Login.of(headers)?.strip_prefix(SESSION)
}

/// Shows the token of the cookie as a program would (LOGIN-3). A header of the request goes before it.
pub(super) fn show(headers: &mut HeaderMap) {
    // A proxy may have asked for a password of its own, which is no token.
    let is_token =
        |shown: &HeaderValue| shown.as_bytes().get(..7).is_some_and(|of| of.eq_ignore_ascii_case(b"bearer "));
    if headers.get(AUTHORIZATION).is_some_and(is_token) {
        return;
    }
    if let Some(shown) =
        session(headers).and_then(|token| HeaderValue::try_from(format!("Bearer {token}")).ok())
    {
        headers.insert(AUTHORIZATION, shown);
    }
}

/// Checks for the characters that a cookie takes (RFC 6265), of which tokens need few.
pub(super) fn fits(token: &str) -> bool {
    !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-~+/=".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(cookies: &'static str, header: Option<&'static str>) -> Option<HeaderValue> {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, HeaderValue::from_static("localhost:7403"));
        headers.insert(COOKIE, HeaderValue::from_static(cookies));
        headers.extend(header.map(|header| (AUTHORIZATION, HeaderValue::from_static(header))));
        show(&mut headers);
        headers.remove(AUTHORIZATION)
    }

    #[test]
    fn a_cookie_is_shown_unless_a_header_says_more() {
        let cookies = "a=b; belfry-7500=other; belfry-7403=session.belfry_x";
        assert_eq!(shown(cookies, None).unwrap(), "Bearer belfry_x");
        assert_eq!(shown(cookies, Some("Bearer mine")).unwrap(), "Bearer mine");
    }

    #[test]
    fn login_3_a_cookie_holds_nothing_but_a_session() {
        assert_eq!(shown("belfry-7403=belfry_x", None), None);
    }
}
