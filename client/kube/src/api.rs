//! The calls to Kubernetes' API. Their errors say whether the call can have had an effect.
//!
//! Only [`ApiError::Unanswered`] leaves that open. All other errors mean that it had none.

use std::marker::PhantomData;
use std::time::Duration;

use reqwest::header::RETRY_AFTER;
use reqwest::{Method, RequestBuilder, Response, StatusCode, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::access::{Access, Token};
use super::metadata::{Object, or_default};
use super::objects::Pod;
use crate::innermost;

/// Limit of connecting. API servers are near, and several share an address.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Limit of a call. API servers themselves give up after 60 s, and one that needs half of that is not well.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Duration of a watch, and limit of its connection. The next watch goes on where it ended. A watch may be silent
/// for all that time, so only TCP keepalive notices a lost connection sooner.
const WATCH_SECONDS: u64 = 600;
const WATCH_TIMEOUT: Duration = Duration::from_secs(WATCH_SECONDS + 10);
/// A watch that ends sooner was cut short, as by an API server that shuts down.
pub(crate) const WHOLE_WATCH: Duration = Duration::from_secs(WATCH_SECONDS - 10);
/// Objects in a page of a list. A Job or a pod has about 6 kB.
const PAGE_OBJECTS: &str = "250";
/// Largest answer or event accepted. Kubernetes keeps objects of at most 1.5 MiB, and most are far smaller.
const ANSWER_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Lines of a log that are asked for. The output of a run keeps 64 KiB of them.
const LOG_LINES: &str = "2000";
/// Limit of the connection of a log that is followed. A container may be silent for any time.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(3600);
/// Longest text that is kept of a refusal.
const WORDS_MAX: usize = 600;
/// Without this parameter the API server drops unknown fields.
const STRICT: (&str, &str) = ("fieldValidation", "Strict");

/// The reason why a call failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ApiError {
    /// Nothing was carried out. The same call may succeed a moment later.
    #[error("the API server is not accepting calls: {cause}")]
    NotNow { cause: String, retry_after: Option<Duration> },
    /// The namespace has no room now. Others may have some.
    #[error("the namespace has no room now: {cause}")]
    Full { cause: String },
    /// Another client changed the object first, or the object is not the one that the call names.
    #[error("another client was faster: {cause}")]
    Conflict { cause: String },
    /// This executor does not have the right.
    #[error("this executor lacks the Kubernetes permission for this: {cause}")]
    NoRight { cause: String },
    /// The call may have been carried out.
    #[error("the API server did not answer: {cause}")]
    Unanswered { cause: String },
    /// Nothing was carried out, and trying again is useless.
    #[error("{message}")]
    Refused { status: StatusCode, reason: String, message: String },
}

impl ApiError {
    /// The shortest wait before the next try.
    pub fn retry_after(&self) -> Duration {
        match self {
            Self::NotNow { retry_after, .. } => retry_after.unwrap_or_default(),
            Self::Full { .. }
            | Self::Conflict { .. }
            | Self::NoRight { .. }
            | Self::Unanswered { .. }
            | Self::Refused { .. } => Duration::ZERO,
        }
    }

    pub fn is_already_there(&self) -> bool {
        matches!(self, Self::Refused { reason, .. } if reason == "AlreadyExists")
    }

    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused { status: StatusCode::NOT_FOUND, .. })
    }

    /// Returns true if the API server does not have the version that a watch or a page goes on from.
    pub(crate) fn is_expired(&self) -> bool {
        matches!(self, Self::Refused { status: StatusCode::GONE, .. })
            || matches!(self, Self::Unanswered { cause } if cause.contains("Too large resource version"))
    }
}

#[derive(Clone, Debug)]
pub struct Api {
    access: Access,
}

impl Api {
    pub fn new(access: Access) -> Self {
        Self { access }
    }

    /// The present state of an object. `None` if there is none of that name.
    pub async fn get<T: Object>(&self, namespace: &str, name: &str) -> Result<Option<T>, ApiError> {
        match self.read(&format!("{}/{name}", path::<T>(namespace)), &[]).await {
            Err(error) if error.is_not_found() => Ok(None),
            read => read.map(Some),
        }
    }

    /// The present state of the objects with these labels, slim. An empty selector stands for all objects.
    pub async fn list<T: Object>(&self, namespace: &str, labels: &str) -> Result<Vec<T>, ApiError> {
        let mut objects = Vec::new();
        self.list_each(namespace, labels, |object: T| objects.extend(object.slim())).await?;
        Ok(objects)
    }

    /// Creates an object. The API server refuses a manifest with an unknown field, and names the field.
    pub async fn create<T: Object>(&self, namespace: &str, manifest: &Value) -> Result<T, ApiError> {
        self.write(Method::POST, &path::<T>(namespace), &[STRICT], manifest).await
    }

    /// Asks whether [`Api::create`] would succeed, and creates nothing.
    pub async fn check<T: Object>(&self, namespace: &str, manifest: &Value) -> Result<T, ApiError> {
        self.write(Method::POST, &path::<T>(namespace), &[STRICT, ("dryRun", "All")], manifest).await
    }

    /// Applies a JSON merge patch: `null` removes a field, and a list replaces the whole list. A patch with
    /// `metadata.resourceVersion` fails with [`ApiError::Conflict`] if the object has changed since. A patch with
    /// `metadata.uid` is refused if another object has the name now.
    pub async fn patch<T: Object>(&self, namespace: &str, name: &str, patch: &Value) -> Result<T, ApiError> {
        self.write(Method::PATCH, &format!("{}/{name}", path::<T>(namespace)), &[], patch).await
    }

    /// Applies a patch like [`Api::patch`] to the subresource `status`. The patch has the key `status`.
    pub async fn patch_status<T: Object>(
        &self,
        namespace: &str,
        name: &str,
        patch: &Value,
    ) -> Result<T, ApiError> {
        self.patch(namespace, &format!("{name}/status"), patch).await
    }

    /// Deletes this object, and not a later one of its name. It exists until its dependents are gone. An object that is
    /// gone already is no error.
    pub async fn delete<T: Object>(&self, object: &T) -> Result<(), ApiError> {
        let metadata = object.metadata();
        let options = json!({
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "propagationPolicy": "Foreground",
            "preconditions": {"uid": metadata.uid},
        });
        let url = self.url(&format!("{}/{}", path::<T>(&metadata.namespace), metadata.name), &[]);
        let request = self.request(Method::DELETE, url).await?.header("content-type", "application/json");
        match self.send(request.body(options.to_string())).await {
            Err(error) if !error.is_not_found() && !matches!(error, ApiError::Conflict { .. }) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Lists in pages, and returns the version from which to watch.
    pub(crate) async fn list_each<T: Object>(
        &self,
        namespace: &str,
        labels: &str,
        mut each: impl FnMut(T),
    ) -> Result<String, ApiError> {
        let mut next = String::new();
        loop {
            let query = [
                ("labelSelector", labels),
                ("fieldSelector", T::FIELDS),
                ("limit", PAGE_OBJECTS),
                ("continue", &next),
            ];
            let List { metadata, items } = self.read(&path::<T>(namespace), &query).await?;
            items.into_iter().for_each(&mut each);
            if metadata.r#continue.is_empty() {
                return Ok(metadata.resource_version);
            }
            next = metadata.r#continue;
        }
    }

    /// Opens a watch of the changes after a version.
    pub(crate) async fn watch<T: Object>(
        &self,
        namespace: &str,
        version: &str,
    ) -> Result<Watch<T>, ApiError> {
        let seconds = WATCH_SECONDS.to_string();
        let query = [
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("fieldSelector", T::FIELDS),
            ("resourceVersion", version),
            ("timeoutSeconds", &seconds),
        ];
        let request = self.request(Method::GET, self.url(&path::<T>(namespace), &query)).await?;
        let opened = tokio::time::timeout(CALL_TIMEOUT, self.send(request.timeout(WATCH_TIMEOUT))).await;
        let response = opened.map_err(|elapsed| ApiError::Unanswered { cause: elapsed.to_string() })??;
        Ok(Watch { response, buffer: Vec::new(), read: 0, kind: PhantomData })
    }

    /// Opens the log of a container at its latest lines, each with its time and a space in front. A time in `since` leaves
    /// out the lines before that second. With `follows` the log goes on until the container ends.
    pub async fn log(&self, pod: &Pod, container: &str, since: &str, follows: bool) -> Result<Log, ApiError> {
        let path = format!("{}/{}/log", path::<Pod>(&pod.metadata.namespace), pod.metadata.name);
        let query = [
            ("container", container),
            ("tailLines", LOG_LINES),
            ("timestamps", "true"),
            ("sinceTime", since),
            ("follow", if follows { "true" } else { "" }),
        ];
        let request = self.request(Method::GET, self.url(&path, &query)).await?;
        self.send(request.timeout(if follows { FOLLOW_TIMEOUT } else { CALL_TIMEOUT })).await.map(Log)
    }

    async fn read<T: DeserializeOwned>(&self, path: &str, query: &[(&str, &str)]) -> Result<T, ApiError> {
        let response = self.send(self.request(Method::GET, self.url(path, query)).await?).await?;
        decode(&body(response).await?)
    }

    async fn write<T: Object>(
        &self,
        method: Method,
        path: &str,
        query: &[(&str, &str)],
        content: &Value,
    ) -> Result<T, ApiError> {
        let format =
            if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
        let url = self.url(path, &[&[("fieldManager", "belfry")], query].concat());
        let request = self.request(method, url).await?.header("content-type", format);
        decode(&body(self.send(request.body(content.to_string())).await?).await?)
    }

    /// Parameters with an empty value are left out.
    fn url(&self, path: &str, query: &[(&str, &str)]) -> Url {
        let mut url = self.access.server.clone();
        url.set_path(&format!("{}{path}", url.path().trim_end_matches('/')));
        for (key, value) in query.iter().filter(|(_, value)| !value.is_empty()) {
            url.query_pairs_mut().append_pair(key, value);
        }
        url
    }

    async fn request(&self, method: Method, url: Url) -> Result<RequestBuilder, ApiError> {
        let request = self.access.client.request(method, url).timeout(CALL_TIMEOUT);
        let token = match &self.access.token {
            Token::None => return Ok(request),
            Token::Text(token) => token.clone(),
            Token::File(path) => {
                let unreadable = |error: &dyn std::fmt::Display| ApiError::NotNow {
                    cause: format!("its token cannot be read from {}: {error}", path.display()),
                    retry_after: None,
                };
                let bytes = tokio::fs::read(path).await.map_err(|error| unreadable(&error))?;
                belfry_files::Text::decode(&bytes).whole().map_err(|error| unreadable(&error))?
            }
        };
        Ok(request.bearer_auth(token.trim()))
    }

    async fn send(&self, request: RequestBuilder) -> Result<Response, ApiError> {
        let response = request.send().await.map_err(|error| {
            let cause = innermost(&error);
            if error.is_connect() {
                ApiError::NotNow { cause, retry_after: None }
            } else {
                ApiError::Unanswered { cause }
            }
        })?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        let answer = body(response).await.unwrap_or_default();
        Err(refusal(status, seconds.map(Duration::from_secs), &answer))
    }
}

/// An open log.
pub struct Log(Response);

impl Log {
    /// The next bytes. `None` at the end.
    pub async fn chunk(&mut self) -> Result<Option<impl AsRef<[u8]> + use<>>, ApiError> {
        self.0.chunk().await.map_err(|error| unanswered(&error))
    }
}

/// An open watch. Each line of its answer is an event.
pub(crate) struct Watch<T> {
    response: Response,
    buffer: Vec<u8>,
    /// The bytes at the start of the buffer that are decoded already.
    read: usize,
    kind: PhantomData<fn() -> T>,
}

/// An event of a watch.
pub(crate) enum Watched<T> {
    Changed(T),
    Deleted(T),
    /// Nothing has changed up to this version.
    Bookmark(String),
}

impl<T: Object> Watch<T> {
    /// The next event. `None` when the API server has ended the watch.
    pub(crate) async fn next(&mut self) -> Result<Option<Watched<T>>, ApiError> {
        loop {
            let unread = &self.buffer[self.read..];
            if let Some(end) = unread.iter().position(|&byte| byte == b'\n') {
                self.read += end + 1;
                return watched(&unread[..end]).map(Some);
            }
            self.buffer.drain(..std::mem::take(&mut self.read));
            let Some(chunk) = self.response.chunk().await.map_err(|error| unanswered(&error))? else {
                return Ok(None);
            };
            append(&mut self.buffer, &chunk)?;
        }
    }
}

fn watched<T: Object>(line: &[u8]) -> Result<Watched<T>, ApiError> {
    #[derive(Deserialize)]
    struct Event<O> {
        r#type: String,
        object: O,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Head {
        metadata: Position,
        code: u16,
    }
    let head: Event<Head> = decode(line)?;
    match head.r#type.as_str() {
        "BOOKMARK" => Ok(Watched::Bookmark(head.object.metadata.resource_version)),
        "ERROR" => {
            let status = StatusCode::from_u16(head.object.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            Err(refusal(status, None, decode::<Event<Value>>(line)?.object.to_string().as_bytes()))
        }
        "DELETED" => Ok(Watched::Deleted(decode::<Event<T>>(line)?.object)),
        _added_or_modified => Ok(Watched::Changed(decode::<Event<T>>(line)?.object)),
    }
}

#[derive(Deserialize)]
struct List<T> {
    #[serde(default)]
    metadata: Position,
    #[serde(
        default = "Vec::new",
        deserialize_with = "or_default",
        bound(deserialize = "T: Deserialize<'de>")
    )]
    items: Vec<T>,
}

/// The point from which a list or a watch goes on.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Position {
    resource_version: String,
    r#continue: String,
}

/// The answer to a refused call.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Refusal {
    reason: String,
    message: String,
}

fn path<T: Object>(namespace: &str) -> String {
    format!("{}/namespaces/{namespace}/{}", T::API, T::PLURAL)
}

fn decode<T: DeserializeOwned>(answer: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(answer)
        .map_err(|error| ApiError::Unanswered { cause: format!("its answer cannot be read: {error}") })
}

/// The error for a status that is no success. An overloaded server says so before it begins (429). A server
/// that fails may have written the object before (5xx).
fn refusal(status: StatusCode, retry_after: Option<Duration>, answer: &[u8]) -> ApiError {
    let Refusal { reason, message } = serde_json::from_slice(answer).unwrap_or_default();
    let message = if message.is_empty() { format!("status {status}") } else { message };
    let message = message[..message.floor_char_boundary(WORDS_MAX)].to_owned();
    let forbids =
        |parts: &[&str]| status == StatusCode::FORBIDDEN && parts.iter().any(|part| message.contains(part));
    // A used-up quota has room again when other Jobs end, and a new one when it is counted. A quota that several
    // callers use is in conflict now and then.
    let is_full = forbids(&["exceeded quota", "status unknown for quota"]);
    let is_in_conflict = status == StatusCode::CONFLICT && reason != "AlreadyExists";
    let is_starting = forbids(&["not yet ready to handle request"]);
    // A webhook or a policy has judged the object, or its namespace is being deleted.
    let is_denied = forbids(&["denied the request", "denied request", "is being terminated"]);
    // A 403 in unknown words may pass, like a missing right: the run waits and says why, and is not lost.
    let has_no_right = matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) && !is_denied;
    if is_full || is_in_conflict && message.contains("resourcequotas") {
        ApiError::Full { cause: message }
    } else if is_in_conflict {
        ApiError::Conflict { cause: message }
    } else if is_starting || status == StatusCode::TOO_MANY_REQUESTS {
        ApiError::NotNow { cause: message, retry_after }
    } else if has_no_right {
        ApiError::NoRight { cause: message }
    } else if status.is_server_error() || status == StatusCode::REQUEST_TIMEOUT {
        ApiError::Unanswered { cause: message }
    } else {
        ApiError::Refused { status, reason, message }
    }
}

async fn body(mut response: Response) -> Result<Vec<u8>, ApiError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| unanswered(&error))? {
        append(&mut body, &chunk)?;
    }
    Ok(body)
}

fn append(buffer: &mut Vec<u8>, chunk: &[u8]) -> Result<(), ApiError> {
    if buffer.len() + chunk.len() > ANSWER_BYTES_MAX {
        return Err(ApiError::Unanswered {
            cause: format!("its answer has more than {ANSWER_BYTES_MAX} bytes"),
        });
    }
    buffer.extend_from_slice(chunk);
    Ok(())
}

fn unanswered(error: &reqwest::Error) -> ApiError {
    ApiError::Unanswered { cause: innermost(error) }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;
    use std::path::Path;

    use rustls::pki_types::pem::PemObject as _;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer};
    use rustls::{ServerConfig, ServerConnection, StreamOwned};

    use super::*;

    /// A certificate authority made for these tests, and a server certificate for 127.0.0.1 with its key. No
    /// other program trusts them.
    const AUTHORITY: &str = include_str!("../tests/data/authority.crt");
    const SERVER: &[u8] = include_bytes!("../tests/data/server.pem");

    /// Answers two calls over TLS with an empty list. Returns their `authorization` headers.
    fn answer_two(listener: &TcpListener) -> Vec<String> {
        #[allow(deprecated, reason = "ring is the only cryptography here: see Cargo.toml")]
        let provider = std::sync::Arc::new(rustls::crypto::ring::default_provider());
        let config =
            ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let certificate = CertificateDer::from_pem_slice(SERVER).unwrap();
        let key = PrivateKeyDer::from_pem_slice(SERVER).unwrap();
        let config = config.with_no_client_auth().with_single_cert(vec![certificate], key).unwrap();
        let config = std::sync::Arc::new(config);
        let answer = |_| {
            let (connection, _) = listener.accept().unwrap();
            let mut stream = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), connection);
            let (mut request, mut buffer) = (String::new(), [0; 4096]);
            while !request.ends_with("\r\n\r\n") {
                let count = stream.read(&mut buffer).unwrap();
                request.push_str(std::str::from_utf8(&buffer[..count]).unwrap());
            }
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}").unwrap();
            let signed = request.lines().find_map(|line| line.strip_prefix("authorization: "));
            signed.unwrap_or_default().to_owned()
        };
        (0..2).map(answer).collect()
    }

    #[belfry_limit::test]
    async fn in_a_pod_each_call_is_signed_with_the_latest_token() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port().to_string();
        let server = tokio::task::spawn_blocking(move || answer_two(&listener));
        let folder = tempfile::tempdir().unwrap();
        let write =
            |name: &str, text: &str| std::fs::write(Path::new(folder.path()).join(name), text).unwrap();
        write("ca.crt", AUTHORITY);
        write("namespace", "apps");
        write("token", "first\n");
        let variable =
            |name: &str| Some(if name.ends_with("HOST") { "127.0.0.1".to_owned() } else { port.clone() });
        let access = Access::in_pod(folder.path(), variable).unwrap();
        assert_eq!(access.namespace.as_deref(), Some("apps"));
        let api = Api::new(access);
        assert!(api.list::<Pod>("apps", "").await.unwrap().is_empty());
        write("token", "second\n");
        assert!(api.list::<Pod>("apps", "").await.unwrap().is_empty());
        assert_eq!(server.await.unwrap(), ["Bearer first", "Bearer second"]);
    }

    #[test]
    fn a_refusal_says_whether_something_may_have_happened() {
        let of = |code: u16, reason: &str, message: &str| {
            let answer = json!({"reason": reason, "message": message}).to_string();
            refusal(StatusCode::from_u16(code).unwrap(), None, answer.as_bytes())
        };
        assert!(matches!(of(429, "TooManyRequests", ""), ApiError::NotNow { .. }));
        assert!(matches!(of(403, "Forbidden", "not yet ready to handle request"), ApiError::NotNow { .. }));
        for (code, reason, message) in [
            (403, "Forbidden", "jobs.batch is forbidden: status unknown for quota: jobs"),
            (403, "Forbidden", "jobs.batch is forbidden: exceeded quota: jobs, used: 5, limited: 5"),
            (409, "Conflict", "Operation cannot be fulfilled on resourcequotas"),
        ] {
            assert!(matches!(of(code, reason, message), ApiError::Full { .. }), "{code} {reason}");
        }
        let no_right =
            r#"jobs.batch is forbidden: User "a" cannot create resource "jobs" in API group "batch""#;
        for (code, message) in [(401, "Unauthorized"), (403, no_right), (403, "unknown words")] {
            assert!(matches!(of(code, "", message), ApiError::NoRight { .. }), "{code}");
        }
        for code in [500, 503, 504, 408] {
            assert!(matches!(of(code, "", ""), ApiError::Unanswered { .. }), "{code}");
        }
        assert!(matches!(of(409, "Conflict", "the object has been modified"), ApiError::Conflict { .. }));
        assert!(
            of(410, "Expired", "").is_expired()
                && of(504, "Timeout", "Too large resource version: 9").is_expired()
        );
        assert!(of(409, "AlreadyExists", "").is_already_there());
        for message in [
            r#"admission webhook "images" denied the request: no tag"#,
            "ValidatingAdmissionPolicy 'images' with binding 'all' denied request: no tag",
            "unable to create new content in namespace shop because it is being terminated",
        ] {
            assert!(matches!(of(403, "Forbidden", message), ApiError::Refused { .. }), "{message}");
        }
        assert_eq!(refusal(StatusCode::BAD_REQUEST, None, b"<html>").to_string(), "status 400 Bad Request");
    }
}
