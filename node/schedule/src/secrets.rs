//! Secrets in targets: the credentials that answers hide, and the warning about variables that they show.
//!
//! - HIDDEN-1: an answer shows no user, password or query of a request's URL, and no header whose name tells a credential.
//! - HIDDEN-2: a mask that is written back stands for the stored value, while the request goes to the same server. If the
//!   schedule names a former generation, the mask stands for the value of that one.

use std::collections::BTreeMap;

use belfry_proto::v1 as pb;
use pb::target::Target as TargetKind;
use serde_json::{Map, Value};

use crate::{HIDDEN, SIGNED_HTTP, Violations};

/// Parts of names that tell a secret in a variable.
const IN_VARIABLES: [&str; 6] = ["PASSWORD", "PASSWD", "SECRET", "TOKEN", "API_KEY", "PRIVATE_KEY"];
/// Parts of names that tell a credential in a header. To hide a harmless one costs little.
const IN_HEADERS: [&str; 7] = ["AUTH", "COOKIE", "KEY", "PASS", "SECRET", "SIGNATURE", "TOKEN"];

/// A warning for each variable that seems to have a secret in plain.
pub fn warnings(target: &TargetKind) -> Vec<String> {
    let TargetKind::Command(command) = target else { return Vec::new() };
    let is_telling = |name: &str| {
        let name = name.to_ascii_uppercase().replace('-', "_");
        let is_place = ["_FILE", "_PATH", "_URL"].iter().any(|end| name.ends_with(end));
        !is_place && (name == "AUTHORIZATION" || IN_VARIABLES.iter().any(|part| name.contains(part)))
    };
    let plain = command.environment.iter().filter(|(name, value)| !value.is_empty() && is_telling(name));
    plain
        .map(|(name, _)| {
            format!(
                "the variable {name} seems to contain a secret, which anyone who can view the schedule can read: \
                 --secret {name}=NAME takes it from the executor's host"
            )
        })
        .collect()
}

/// The target with masks in place of its credentials (HIDDEN-1). `None` if it has none.
pub fn hidden(target: &pb::Target) -> Option<pb::Target> {
    let mut request = Request::of(target)?;
    let count = request.credentials().map(|(_, value)| HIDDEN.clone_into(value)).count();
    (count > 0).then(|| request.put_into(target.clone()))
}

/// The credentials of a request with their names, for the executor to hide where a receiver quotes them or a part of them.
pub fn credentials(url: &str, headers: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let mut request = Request { url: Address::read(url), headers: headers.clone(), payload: None };
    let mut all = Vec::new();
    for (name, value) in request.credentials() {
        let parts = value.split(['&', ';']).filter_map(|pair| Some(pair.split_once(['=', ':', ' '])?.1));
        all.extend(parts.chain([value.as_str()]).map(|part| (name.to_owned(), part.to_owned())));
    }
    all
}

/// Reports whether a target has a mask in place of a credential.
pub fn has_masks(target: &pb::Target) -> bool {
    Request::of(target).is_some_and(|mut it| it.credentials().any(|(_, value)| value.contains(HIDDEN)))
}

/// Puts the values of `stored` in place of the masks of a target (HIDDEN-2).
pub fn keep(target: &mut pb::Target, stored: Option<&pb::Target>, found: &mut Violations) {
    // The JSON of a signed request keeps its bytes, so that this is no edit.
    if let Some(stored) = stored.filter(|it| *it == target || hidden(it).as_ref() == Some(target)) {
        return target.clone_from(stored);
    }
    let Some(mut request) = Request::of(target) else { return };
    let mut former = stored.and_then(Request::of).unwrap_or_default();
    let is_same_server = former.url.server() == request.url.server();
    let prefix = if request.payload.is_some() { "handler.payload" } else { "http" };
    let mut has_any = false;
    let mut put_back = |field: &str, value: &mut String, kept: Option<&String>| {
        has_any = true;
        let why = match kept {
            Some(kept) if is_same_server && value == HIDDEN => return value.clone_from(kept),
            None => "and no stored one is known for it",
            Some(_) if is_same_server => "and other text beside it",
            Some(_) => "which is not kept for another server",
        };
        let why = format_args!("has {HIDDEN} in place of a secret, {why}: give the whole value");
        found.add(format_args!("schedule.target.{prefix}.{field}"), why);
    };
    for (part, kept) in request.url.credentials().into_iter().zip(former.url.credentials()) {
        if let Some(part) = part.filter(|part| part.contains(HIDDEN)) {
            put_back("url", part, kept.as_deref());
        }
    }
    for (name, value) in
        request.headers.iter_mut().filter(|(name, value)| is_credential(name) && value.contains(HIDDEN))
    {
        let kept = former.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
        put_back(&format!("headers[{name:.80}]"), value, kept.map(|(_, value)| value));
    }
    if has_any {
        *target = request.put_into(std::mem::take(target));
    }
}

fn is_credential(header: &str) -> bool {
    let header = header.to_ascii_uppercase();
    IN_HEADERS.iter().any(|part| header.contains(part))
}

/// The parts of a plain or a signed request that may have credentials.
#[derive(Default)]
struct Request {
    url: Address,
    headers: BTreeMap<String, String>,
    /// The fields of a signed one. A node also stores those that are not valid.
    payload: Option<Map<String, Value>>,
}

impl Request {
    fn of(target: &pb::Target) -> Option<Self> {
        match target.target.as_ref()? {
            TargetKind::Http(http) => {
                Some(Self { url: Address::read(&http.url), headers: http.headers.clone(), payload: None })
            }
            TargetKind::Handler(signed) if signed.handler == SIGNED_HTTP => {
                let payload = crate::signed::fields(&signed.payload).ok()?;
                let url = Address::read(payload.get("url").and_then(Value::as_str).unwrap_or_default());
                let headers = payload.get("headers").and_then(Value::as_object).into_iter().flatten();
                let headers =
                    headers.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
                Some(Self { url, headers: headers.collect(), payload: Some(payload) })
            }
            TargetKind::Command(_) | TargetKind::Container(_) | TargetKind::Handler(_) => None,
        }
    }

    fn credentials(&mut self) -> impl Iterator<Item = (&str, &mut String)> {
        let in_url = ["user", "query"].into_iter().zip(self.url.credentials());
        let in_url = in_url.filter_map(|(name, value)| Some((name, value?)));
        let in_headers = self.headers.iter_mut().map(|(name, value)| (name.as_str(), value));
        in_url
            .chain(in_headers.filter(|(name, _)| is_credential(name)))
            .filter(|(_, value)| !value.is_empty())
    }

    fn put_into(self, mut target: pb::Target) -> pb::Target {
        match (&mut target.target, self.payload) {
            (Some(TargetKind::Http(http)), _) => (http.url, http.headers) = (self.url.text(), self.headers),
            (Some(TargetKind::Handler(signed)), Some(mut payload)) => {
                payload.insert("url".to_owned(), self.url.text().into());
                if let Some(Value::Object(headers)) = payload.get_mut("headers") {
                    headers.extend(self.headers.into_iter().map(|(name, value)| (name, value.into())));
                }
                signed.payload = Value::Object(payload).to_string().into();
            }
            _other => {}
        }
        target
    }
}

/// A URL in pieces that join to the same text, which those of a parser do not: `scheme://user@host/path?query`.
#[derive(Default)]
struct Address {
    /// With its `://`.
    scheme: String,
    /// With the password.
    user: Option<String>,
    /// With the port.
    host: String,
    path: String,
    query: Option<String>,
}

impl Address {
    fn read(url: &str) -> Self {
        let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + "://".len()));
        let (rest, query) = rest.split_once('?').map_or((rest, None), |(rest, query)| (rest, Some(query)));
        // The executor's parser ends the host at a backslash, too.
        let (authority, path) = rest.split_at(rest.find(['/', '\\', '#']).unwrap_or(rest.len()));
        let (user, host) =
            authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
        let (user, query) = (user.map(str::to_owned), query.map(str::to_owned));
        Self { scheme: scheme.to_owned(), user, host: host.to_owned(), path: path.to_owned(), query }
    }

    fn text(&self) -> String {
        let Self { scheme, host, path, .. } = self;
        let user = self.user.as_ref().map(|user| format!("{user}@")).unwrap_or_default();
        let query = self.query.as_ref().map(|query| format!("?{query}")).unwrap_or_default();
        format!("{scheme}{user}{host}{path}{query}")
    }

    fn server(&self) -> String {
        format!("{}{}", self.scheme, self.host).to_ascii_lowercase()
    }

    fn credentials(&mut self) -> [Option<&mut String>; 2] {
        [self.user.as_mut(), self.query.as_mut()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(url: &str, authorization: &str) -> pb::Target {
        let headers = [("Accept", "text/csv"), ("Authorization", authorization)];
        let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let http = pb::HttpTarget { url: url.to_owned(), headers, ..Default::default() };
        pb::Target { target: Some(TargetKind::Http(http)) }
    }

    fn signed(payload: &str) -> pb::Target {
        let handler =
            pb::HandlerTarget { handler: SIGNED_HTTP.to_owned(), payload: payload.to_owned().into() };
        pb::Target { target: Some(TargetKind::Handler(handler)) }
    }

    fn written(given: pb::Target, stored: Option<&pb::Target>) -> Result<pb::Target, String> {
        let (mut given, mut found) = (given, Violations::default());
        keep(&mut given, stored, &mut found);
        found.all().first().map_or(Ok(given), |it| Err(format!("{}: {}", it.field, it.description)))
    }

    #[test]
    fn hidden_1_credentials_are_masked_and_come_back() {
        for (whole, shown) in [
            ("https://a.example/jobs/@me", "https://a.example/jobs/@me"),
            ("https://ann:p@ss@a.example:8/x?token=t#end", "https://***@a.example:8/x?***"),
            ("http://a.example?mail=ann@b.example/", "http://a.example?***"),
        ] {
            let (whole, shown) = (plain(whole, "Bearer t"), plain(shown, HIDDEN));
            assert_eq!(hidden(&whole).as_ref(), Some(&shown));
            assert_eq!(written(shown, Some(&whole)), Ok(whole));
        }
        assert_eq!(hidden(&plain("https://a.example/?", "")), None);
    }

    #[test]
    fn hidden_1_a_signed_request_is_masked_also_if_it_is_invalid() {
        let whole = signed(
            r#"{ "url": "https://a.example/?hunter2", "headers": {"X-Api-Key": "hunter2", "n": 1}, "typo": 1 }"#,
        );
        let shown = hidden(&whole).unwrap();
        assert!(!format!("{shown:?}").contains("hunter2"), "{shown:?}");
        assert_eq!(written(shown, Some(&whole)), Ok(whole));
    }

    #[test]
    fn hidden_2_a_mask_is_kept_only_for_the_same_server() {
        let stored = plain("https://ann:pw@a.example/x?t=1", "Bearer t");
        let moved = written(plain("https://***@A.example/y?***", HIDDEN), Some(&stored));
        assert_eq!(moved, Ok(plain("https://ann:pw@A.example/y?t=1", "Bearer t")));
        for (url, words) in [
            (
                "https://b.example/x",
                "http.headers[Authorization]: has *** in place of a secret, which is not kept",
            ),
            ("http://a.example/x", "another server"),
            ("https://a.example:8/x?***", "http.url: "),
            ("https://b.example\\@a.example/x", "another server"),
            ("https://b.example#@a.example/x", "another server"),
            ("https://a.example/x?***&page=2", "other text"),
        ] {
            let refusal = written(plain(url, HIDDEN), Some(&stored)).unwrap_err();
            assert!(refusal.contains(words), "{url}: {refusal}");
        }
        assert!(
            written(plain("https://a.example/x", "Bearer ***"), Some(&stored))
                .unwrap_err()
                .contains("other text")
        );
        assert!(written(plain("https://a.example/x", HIDDEN), None).unwrap_err().contains("no stored one"));
    }
}
