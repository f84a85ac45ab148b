//! The login of browsers: a pasted token or a single sign-on becomes a session in a cookie.
//!
//! ```text
//!   page ── POST /sso ──► node: the address of the provider, and a cookie with the secret of this sign-on
//!   page ──► provider ──► page?code=…&state=…
//!   page ── POST /login ──► any node ── code ──► provider ── ID token ──► leader: CreateSession
//! ```
//! - LOGIN-1: a token never travels in plain from one host to another. Such a login is refused, and says why. A browser
//!   would drop its cookie in silence.
//! - LOGIN-4: a node redirects nobody. The provider sends the browser back to the page, and the page makes the call. So
//!   that call passes the guard against foreign pages, and carries cookies with `SameSite=Strict`.
//!
//! A sign-on that is under way lives in the browser alone.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use belfry_proto::v1 as pb;
use belfry_proto::v1::account_service_client::AccountServiceClient;
use belfry_proto::v1::create_session_request::SignOn;
use belfry_trust::{Fingerprint, Token};
use http::header::{AUTHORIZATION, ORIGIN};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use super::body::BODY_TIMEOUT;
use super::call::TIMEOUT;
use super::cookies::{self, Cookie, SESSION};
use super::errors::{Refused, failed};
use super::{Web, guard, json_response};
use crate::errors::{ApiError, UnknownCaller};
use crate::issuers::{Flow, Issuer};
use crate::keyring::Keyring;

/// Largest body of a login: twice the largest JSON Web Token, so that a larger one is refused with its size.
const BODY_BYTES_MAX: usize = 32 * 1024;
/// Logins in progress on one connection: their bodies take a megabyte at most.
const AT_ONCE_MAX: usize = 32;
/// Time that a person has at the provider.
const SIGN_ON_LASTS: Duration = Duration::from_secs(15 * 60);

/// The places for logins on one connection. A limit for all strangers together would let one of them lock everybody out.
#[derive(Clone)]
pub(super) struct Places(Arc<Semaphore>);

impl Default for Places {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(AT_ONCE_MAX)))
    }
}

/// The way on which a request has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Way {
    /// By TLS.
    Secured,
    /// In plain from a program on this host, which may be a proxy.
    Near,
    /// In plain over a network.
    Open,
}

/// A request about the login.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// Lists the ways to log in.
    Ways,
    /// Begins a single sign-on.
    SignOn,
    LogIn,
    /// Gives out a token for `belfry login`.
    Token,
    LogOut,
}

impl Step {
    pub(super) fn of(method: &Method, path: &str) -> Option<Self> {
        match (method, path) {
            (&Method::GET, "/login") => Some(Self::Ways),
            (&Method::POST, "/sso") => Some(Self::SignOn),
            (&Method::POST, "/login") => Some(Self::LogIn),
            (&Method::POST, "/token") => Some(Self::Token),
            (&Method::POST, "/logout") => Some(Self::LogOut),
            _other => None,
        }
    }
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum Login {
    Pasted { token: String },
    Returned { page: String, code: String, state: String },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Departure {
    /// The address of the page, to which the provider sends the browser back.
    page: String,
}

/// The reason why a step fails.
enum Failure {
    Web(Refused),
    Api(Status),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self::Api(status)
    }
}

fn refuse(status: StatusCode, reason: &'static str, why: impl Into<String>) -> Failure {
    Failure::Web(Refused::new(status, reason, why))
}

impl Web {
    /// Answers a request about the login.
    pub(super) async fn login(&self, step: Step, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let place = parts.extensions.get::<Places>().map(|places| places.0.try_acquire());
        let answer = match step {
            _ if matches!(place, Some(Err(_))) => {
                let why = format!("this connection has {AT_ONCE_MAX} logins in progress: try again");
                Err(refuse(StatusCode::TOO_MANY_REQUESTS, "TOO_MANY_CALLS", why))
            }
            Step::Ways => Ok(self.ways()),
            Step::SignOn => self.begin_sign_on(&parts, body).await,
            Step::LogIn => Box::pin(self.log_in(&parts, body)).await,
            Step::Token => self.give_token(&parts).await,
            Step::LogOut => self.log_out(&parts).await,
        };
        answer.unwrap_or_else(|failure| match failure {
            Failure::Web(refused) => refused.response(),
            Failure::Api(status) => failed(&status),
        })
    }

    fn ways(&self) -> Response<Body> {
        let issuer = self.keyring.as_ref().and_then(|keyring| keyring.issuers().of_sign_on());
        answer(&json!({ "sso": issuer.map(|issuer| &issuer.configured.name) }))
    }

    async fn begin_sign_on(&self, parts: &Parts, body: Body) -> Result<Response<Body>, Failure> {
        let (keyring, is_secure) = self.admit(parts)?;
        let Departure { page } =
            read(body, "send the address of the dashboard as {\"page\": \"https://…\"}").await?;
        let (issuer, flow) = (self.issuer_for(keyring, &page, &parts.headers)?, Flow::draw());
        let address = issuer.address_for(&flow, &page).await.map_err(|why| provider_failed(issuer, &why))?;
        let mut response = answer(&json!({ "address": address }));
        Cookie::SignOn.set(&mut response, &parts.headers, &flow.reveal(), SIGN_ON_LASTS, is_secure);
        Ok(response)
    }

    async fn log_in(&self, parts: &Parts, body: Body) -> Result<Response<Body>, Failure> {
        let (keyring, is_secure) = self.admit(parts)?;
        let usage = "send a token as {\"token\": \"belfry_…\"}: `belfry account token` makes one";
        let token = match read(body, usage).await? {
            Login::Pasted { token } if !cookies::fits(token.trim()) => return Err(invalid(usage)),
            Login::Pasted { token } => self.create_session(parts, token.trim(), None).await?.0.reveal(),
            Login::Returned { page, code, state } => {
                let issuer = self.issuer_for(keyring, &page, &parts.headers)?;
                let flow = Cookie::SignOn.of(&parts.headers).and_then(Flow::read);
                let why = "this browser has not begun this sign-on, or it took too long: log in again";
                let flow = flow.filter(|flow| flow.state() == state).ok_or_else(|| invalid(why))?;
                let (sign_on, failure) =
                    issuer.redeem(&flow, &page, &code).await.map_err(|why| provider_failed(issuer, &why))?;
                let begun = self.create_session_as_node(parts, keyring, sign_on).await;
                begun.map_err(|status| with_user_info_failure(status, failure))?.reveal()
            }
        };
        let mut who = Request::new(Body::empty());
        *who.uri_mut() = http::Uri::from_static("/v1/whoami");
        *who.extensions_mut() = parts.extensions.clone();
        who.headers_mut().insert(AUTHORIZATION, bearer(&token));
        let mut response = self.call(who).await;
        if response.status() == StatusCode::OK {
            let (value, lasts) = (format!("{SESSION}{token}"), keyring.settings().session_for.0);
            Cookie::Login.set(&mut response, &parts.headers, &value, lasts, is_secure);
            Cookie::SignOn.clear(&mut response, &parts.headers);
        }
        Ok(response)
    }

    async fn give_token(&self, parts: &Parts) -> Result<Response<Body>, Failure> {
        self.admit(parts)?;
        let shown = cookies::session(&parts.headers).filter(|shown| cookies::fits(shown));
        let shown = shown.ok_or_else(|| ApiError::from(UnknownCaller::NoToken).status())?;
        let (token, session) = self.create_session(parts, shown, None).await?;
        let expire_time = session.expire_time.map(|time| belfry_timing::format_time(time.seconds * 1000));
        Ok(answer(&json!({ "token": token.reveal(), "expire_time": expire_time })))
    }

    /// Ends the session of the cookie. After a failure the cookie stays, so that the person can try again.
    async fn log_out(&self, parts: &Parts) -> Result<Response<Body>, Failure> {
        if let Some(token) = cookies::session(&parts.headers).and_then(|token| token.parse::<Token>().ok()) {
            let request =
                showing(parts, &token.reveal(), pb::EndSessionRequest { session_id: token.hash().id() });
            match AccountServiceClient::new(self.api.clone()).end_session(request).await {
                Err(status) if !matches!(status.code(), Code::Unauthenticated | Code::NotFound) => {
                    return Err(status.into());
                }
                _ended => {}
            }
        }
        let mut response = answer(&json!({}));
        Cookie::Login.clear(&mut response, &parts.headers);
        Ok(response)
    }

    /// Refuses a login that cannot work, or that others could read. Says whether its cookies are for TLS alone.
    fn admit(&self, parts: &Parts) -> Result<(&Keyring, bool), Failure> {
        let why = "this cluster has no key, and does not require authentication: use it without a login";
        let keyring =
            self.keyring.as_ref().ok_or_else(|| refuse(StatusCode::BAD_REQUEST, "NO_LOGIN", why))?;
        let way = parts.extensions.get::<Way>().copied().unwrap_or(Way::Open);
        let is_secure = is_secure(way, parts.headers.get(ORIGIN));
        Ok((keyring, is_secure.map_err(|why| refuse(StatusCode::FORBIDDEN, "NO_TLS", why))?))
    }

    /// The provider for a sign-on that returns to `page`.
    fn issuer_for<'a>(
        &self,
        keyring: &'a Keyring,
        page: &str,
        asked: &HeaderMap,
    ) -> Result<&'a Issuer, Failure> {
        let why = "this node has no single sign-on: give one of security.issuers `sso = true`";
        let issuer =
            keyring.issuers().of_sign_on().ok_or_else(|| refuse(StatusCode::BAD_REQUEST, "NO_LOGIN", why))?;
        let path = asked.get(ORIGIN).and_then(|origin| page.strip_prefix(origin.to_str().ok()?));
        if !path.is_some_and(|path| path.starts_with('/')) {
            return Err(invalid("`page` must be an address of the site in the header Origin"));
        }
        Ok(issuer)
    }

    /// Draws a token, and begins its session. The cluster sees only the hash.
    async fn create_session(
        &self,
        parts: &Parts,
        shown: &str,
        sign_on: Option<SignOn>,
    ) -> Result<(Token, pb::Session), Status> {
        let drawn = Token::draw(Fingerprint::from_bytes([0; 16]));
        let request =
            showing(parts, shown, pb::CreateSessionRequest { hash: drawn.hash().0.to_vec().into(), sign_on });
        let begun = AccountServiceClient::new(self.api.clone()).create_session(request).await?.into_inner();
        let key = begun.cluster_key.parse().map_err(|_| ApiError::WrongOutcome.status())?;
        Ok((drawn.of_cluster(key), begun.session.unwrap_or_default()))
    }

    /// Reports a sign-on to the leader. During a rotation, the leader may lack one of this node's keys.
    async fn create_session_as_node(
        &self,
        parts: &Parts,
        keyring: &Keyring,
        sign_on: SignOn,
    ) -> Result<Token, Status> {
        let keys = keyring.now();
        let mut begun = Err(ApiError::NoKey.status());
        for key in keys.keys.fingerprints() {
            let statement = keys.keys.state(key, SystemTime::now()).expect("the key is one of these");
            begun = self.create_session(parts, &statement, Some(sign_on.clone())).await;
            let info = begun.as_ref().err().and_then(|status| status.get_details_error_info());
            if info.is_none_or(|info| info.reason != "KEY_REFUSED") {
                break;
            }
        }
        begun.map(|(token, _)| token)
    }
}

async fn read<T: DeserializeOwned>(body: Body, usage: &str) -> Result<T, Failure> {
    let body = timeout(BODY_TIMEOUT, Limited::new(body, BODY_BYTES_MAX).collect()).await;
    let read = body.ok().and_then(Result::ok).and_then(|body| serde_json::from_slice(&body.to_bytes()).ok());
    read.ok_or_else(|| invalid(usage))
}

/// A call of the API on the connection of a request, by the holder of `shown`.
fn showing<T>(parts: &Parts, shown: &str, message: T) -> tonic::Request<T> {
    let mut call = tonic::Request::new(message);
    let headers: &mut HeaderMap = call.metadata_mut().as_mut();
    headers.insert(AUTHORIZATION, bearer(shown));
    *call.extensions_mut() = parts.extensions.clone();
    call.set_timeout(TIMEOUT);
    call
}

fn bearer(token: &str) -> HeaderValue {
    HeaderValue::try_from(format!("Bearer {token}")).expect("a token for a cookie is plain")
}

fn answer(value: &Value) -> Response<Body> {
    json_response(StatusCode::OK, value.to_string().into_bytes())
}

fn invalid(why: &str) -> Failure {
    refuse(StatusCode::BAD_REQUEST, "INVALID_LOGIN", why)
}

fn provider_failed(issuer: &Issuer, why: &str) -> Failure {
    let why = format!("the sign-on with {} failed: {why}", issuer.configured.name);
    refuse(StatusCode::BAD_GATEWAY, "PROVIDER_FAILED", why)
}

/// Adds the failure of the UserInfo endpoint to the refusal of a person. The leader does not know of that failure.
fn with_user_info_failure(status: Status, failure: Option<String>) -> Status {
    let (Code::Unauthenticated, Some(failure)) = (status.code(), failure) else { return status };
    let message = format!(
        "the provider's UserInfo endpoint failed, so groups may be missing ({failure}): log in again; {}",
        status.message()
    );
    Status::with_details(status.code(), message, status.details().to_vec().into())
}

/// Judges the way of a token (LOGIN-1). Returns whether the browser may send the cookie by TLS only.
fn is_secure(way: Way, origin: Option<&HeaderValue>) -> Result<bool, &'static str> {
    if way == Way::Open {
        return Err(
            "this login came over plain HTTP from another host, and others could read its token: open the page over https://, or through a proxy or a tunnel on the node's own host; see docs/rest.md",
        );
    }
    let Some(origin) = origin.map(|origin| origin.to_str().unwrap_or_default()) else {
        return Ok(way == Way::Secured);
    };
    match origin.split_once("://") {
        Some(("https", _)) => Ok(true),
        Some(("http", host)) if host.parse::<Authority>().is_ok_and(|host| guard::is_this_host(&host)) => {
            Ok(false)
        }
        _elsewhere => Err(
            "the browser uses plain HTTP to reach the proxy of this page, and others could read the token: open the page over https://",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// LOGIN-1
    #[test]
    fn a_token_never_travels_in_plain() {
        let judged = |way, origin: &'static str| {
            let origin = Some(HeaderValue::from_static(origin)).filter(|origin| !origin.is_empty());
            is_secure(way, origin.as_ref()).ok()
        };
        assert_eq!(judged(Way::Secured, "https://belfry.example"), Some(true));
        assert_eq!(judged(Way::Secured, ""), Some(true));
        // A tunnel, and a proxy on the same host.
        assert_eq!(judged(Way::Near, "http://localhost:7403"), Some(false));
        assert_eq!(judged(Way::Near, "https://tools.example"), Some(true));
        for (way, origin) in [
            (Way::Open, "http://10.0.0.1:7403"),
            (Way::Open, "https://tools.example"),
            (Way::Near, "http://tools.example"),
            (Way::Secured, "http://tools.example"),
            (Way::Near, "null"),
        ] {
            assert_eq!(judged(way, origin), None, "{way:?} {origin}");
        }
    }
}
