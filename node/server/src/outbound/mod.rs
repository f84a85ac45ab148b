//! The clients of channels, pings, traces and the keys of identity providers.

pub(crate) mod mail;
pub(crate) mod peers;
pub(crate) mod post;

use std::time::{Duration, SystemTime};

pub(crate) use reqwest::Url;
use reqwest::{Certificate, Client, ClientBuilder, RequestBuilder, header};

use self::post::{Acceptance, Answer};

/// Longest time to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit of a request of [`Documents`].
const DOCUMENT_TIMEOUT: Duration = Duration::from_secs(8);
/// Characters of an answer with an error status that are passed on to people.
const ERROR_CHARS_MAX: usize = 300;

/// The result of one try at a receiver that may have several parts: the addresses of a mail, or peers.
#[derive(Clone, Debug)]
pub(crate) struct Delivery {
    /// The best answer of any part.
    pub(crate) answer: Answer,
    /// The parts that did not take the message, each with its answer. Empty if the receiver failed as a whole.
    pub(crate) missed: Vec<(String, Answer)>,
}

impl Delivery {
    fn of_parts(mut parts: Vec<(String, Answer)>) -> Self {
        let best = parts.iter().map(|(_, answer)| answer).min_by_key(|answer| match answer.acceptance {
            Acceptance::Taken => 0,
            Acceptance::NotNow { .. } | Acceptance::TooMany { .. } => 1,
            Acceptance::Refused => 2,
        });
        let answer = best.cloned().unwrap_or_else(|| Answer::not_now("the channel has no address"));
        parts.retain(|(_, answer)| answer.acceptance != Acceptance::Taken);
        Self { answer, missed: parts }
    }

    /// The missed parts that are worth another try.
    pub(crate) fn deferred(&self) -> Vec<String> {
        let deferred = self.missed.iter().filter(|(_, answer)| answer.acceptance != Acceptance::Refused);
        deferred.map(|(part, _)| part.clone()).collect()
    }

    /// The failure in words, unless all parts took the message.
    pub(crate) fn error(&self) -> Option<String> {
        match self.missed.as_slice() {
            [] if self.answer.acceptance == Acceptance::Taken => None,
            [] => Some(self.answer.words.clone()),
            [(part, answer)] => Some(format!("not delivered to {part}: {}", answer.words)),
            [(part, answer), others @ ..] => {
                Some(format!("not delivered to {part} and {} more: {}", others.len(), answer.words))
            }
        }
    }
}

impl From<Answer> for Delivery {
    fn from(answer: Answer) -> Self {
        Self { answer, missed: Vec::new() }
    }
}

/// A client that trusts the certificate authorities of the system.
pub(crate) fn client(timeout: Duration) -> Option<Client> {
    belfry_http::client(|| settings(timeout))
        .map_err(
            |error| tracing::error!(%error, "no HTTP client: channels, pings and issuers that use https are off"),
        )
        .ok()
}

fn settings(timeout: Duration) -> ClientBuilder {
    belfry_http::settings(|name| std::env::var(name).ok())
        .connect_timeout(CONNECT_TIMEOUT.min(timeout))
        .timeout(timeout)
}

/// A client for small documents. Its errors are for people. Clones share its connections.
#[derive(Clone, Debug)]
pub(crate) struct Documents {
    client: Client,
    bytes_max: usize,
}

impl Documents {
    /// A client that trusts these certificate authorities in PEM, or else those of the system.
    pub(crate) fn new(authorities: Option<&[u8]>, bytes_max: usize) -> Result<Self, String> {
        let client = match authorities {
            Some(pem) => {
                let all = Certificate::from_pem_bundle(pem).ok().filter(|all| !all.is_empty());
                let all = all.ok_or("ca_file has no certificate in PEM")?;
                settings(DOCUMENT_TIMEOUT).tls_certs_only(all).build().map_err(|error| with_causes(&error))?
            }
            None => client(DOCUMENT_TIMEOUT).ok_or("there is no HTTP client")?,
        };
        Ok(Self { client, bytes_max })
    }

    /// Reads a document. `token` is shown as a bearer token.
    pub(crate) async fn get(&self, url: &str, token: Option<&str>) -> Result<Vec<u8>, String> {
        let request = token.into_iter().fold(self.client.get(url), RequestBuilder::bearer_auth);
        self.read(url, request).await
    }

    /// Sends a form, and reads the answer. `basic` has a name and a password, which are encoded as OAuth wants it.
    pub(crate) async fn post(
        &self,
        url: &str,
        basic: Option<(&str, &str)>,
        form: &[(&str, &str)],
    ) -> Result<Vec<u8>, String> {
        let mut request = self.client.post(url).body(form_of(form));
        if let Some((name, password)) = basic {
            let encoded = |text| form_of(&[("", text)]).split_off(1);
            request = request.basic_auth(encoded(name), Some(encoded(password)));
        }
        self.read(url, request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")).await
    }

    async fn read(&self, url: &str, request: RequestBuilder) -> Result<Vec<u8>, String> {
        let mut response = request.send().await.map_err(|error| with_causes(&error))?;
        let mut body = Vec::new();
        while let Some(part) = response.chunk().await.map_err(|error| with_causes(&error))? {
            body.extend_from_slice(&part);
            if body.len() > self.bytes_max {
                return Err(format!("{url} sends more than {} bytes", self.bytes_max));
            }
        }
        if !response.status().is_success() {
            let text = String::from_utf8_lossy(&body);
            return Err(format!("{url} answers {}: {text:.ERROR_CHARS_MAX$}", response.status()));
        }
        Ok(body)
    }
}

/// An error with its innermost cause. The outer one says only that the request failed.
fn with_causes(error: &reqwest::Error) -> String {
    let causes = std::iter::successors(std::error::Error::source(error), |cause| cause.source());
    causes.last().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// Encodes pairs as a form or a query.
pub(crate) fn form_of(pairs: &[(&str, &str)]) -> String {
    let url = Url::parse_with_params("form:", pairs).expect("the base is an address");
    url.query().unwrap_or_default().to_owned()
}

/// Percent-decoded text (RFC 3986). `None` if it is no UTF-8.
pub(crate) fn decoded(text: &str) -> Option<String> {
    let bytes = text.as_bytes();
    let (mut out, mut at) = (Vec::with_capacity(bytes.len()), 0);
    while at < bytes.len() {
        let pair = if bytes[at] == b'%' { text.get(at + 1..at + 3) } else { None };
        let pair = pair.filter(|pair| pair.bytes().all(|byte| byte.is_ascii_hexdigit()));
        match pair.and_then(|pair| u8::from_str_radix(pair, 16).ok()) {
            Some(byte) => {
                out.push(byte);
                at += 3;
            }
            None => {
                out.push(bytes[at]);
                at += 1;
            }
        }
    }
    String::from_utf8(out).ok()
}

/// The header `Retry-After`: seconds, or a date.
pub(crate) fn read_wait(text: &str, now: SystemTime) -> Option<Duration> {
    match text.trim().parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => httpdate::parse_http_date(text.trim()).ok()?.duration_since(now).ok(),
    }
}

/// Returns true if no other host can read or change requests to this address: it has TLS, or is on this host.
pub(crate) fn is_protected(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    let host = url.host_str().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    let is_near = host == "localhost" || address.is_ok_and(|address| address.is_loopback());
    url.scheme() == "https" || (url.scheme() == "http" && is_near)
}
