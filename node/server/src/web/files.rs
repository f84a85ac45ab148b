//! The files of the dashboard, which are part of the program.

use std::borrow::Cow;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use http_body_util::Full;
use tonic::body::Body;
use xxhash_rust::xxh3::xxh3_128;

use super::guard;

// `FILES`: names, contents and compressed contents, which the build script found in `node/page`.
include!(concat!(env!("OUT_DIR"), "/page.rs"));

/// The answer for a file. `None` if there is none of this name.
pub(super) fn answer(path: &str, headers: &HeaderMap) -> Option<Response<Body>> {
    let name = path.strip_prefix('/').filter(|name| !name.is_empty()).unwrap_or("index.html");
    let (name, embedded, compressed) = FILES.iter().find(|(known, ..)| *known == name)?;
    let content = content(name, embedded);
    // All browsers take gzip. The page has a third of its size then.
    let takes_gzip = headers.get(header::ACCEPT_ENCODING).is_some_and(|accepted| {
        accepted.to_str().is_ok_and(|accepted| accepted.split(',').any(|coding| coding.trim() == "gzip"))
    });
    let is_compressed = takes_gzip && *content == **embedded;
    let content = if is_compressed { Cow::Borrowed(*compressed) } else { content };
    // Browsers ask each time, so that no page of an old release speaks to a new node.
    let tag = format!("\"{:x}\"", xxh3_128(&content));
    let is_known = headers.get(header::IF_NONE_MATCH).is_some_and(|known| {
        // A proxy that compresses makes tags weak.
        known
            .to_str()
            .is_ok_and(|known| known.split(',').any(|known| known.trim().trim_start_matches("W/") == tag))
    });
    let mut response = Response::new(Body::empty());
    if is_known {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    } else {
        *response.body_mut() = Body::new(Full::new(Bytes::from(content.into_owned())));
    }
    let headers = response.headers_mut();
    if *name == "index.html" {
        headers.insert(header::CONTENT_SECURITY_POLICY, guard::PAGE);
    }
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(type_of(name)));
    headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    if is_compressed {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(header::ETAG, HeaderValue::try_from(tag).expect("hexadecimal digits in quotes"));
    Some(response)
}

/// The content of a file. A debug build takes it from the source tree, so that an edit needs no build.
fn content(name: &str, embedded: &'static [u8]) -> Cow<'static, [u8]> {
    if cfg!(debug_assertions)
        && let Ok(now) = std::fs::read(std::path::Path::new(FOLDER).join(name))
    {
        return now.into();
    }
    embedded.into()
}

fn type_of(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _other => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bytes of the whole dashboard on their way to a browser: 1.5 s at 1 Mbit/s. A first view loads only a part.
    const SENT_MAX: usize = 180 * 1024;

    #[test]
    fn the_dashboard_stays_small() {
        let sent: usize = FILES.iter().map(|(.., compressed)| compressed.len()).sum();
        assert!(sent < SENT_MAX, "{sent} bytes");
    }

    #[test]
    fn the_styles_take_one_request() {
        let (_, content, _) = FILES.iter().find(|(name, ..)| *name == "style.css").unwrap();
        let text = std::str::from_utf8(content).unwrap();
        assert!(text.contains(":root {") && !text.contains("@import"));
    }
}
