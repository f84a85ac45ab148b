//! The signed requests of one attempt.
//!
//! The signature covers the id, the time and the body, but no other header, nor the method or the address. So each request
//! is a POST, and its body has everything that a receiver acts on.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use belfry_schedule::SignedTarget;
use belfry_sdk::UnixMillis;
use belfry_sdk::executor::RunContext;
use reqwest::header::HeaderMap;
use reqwest::{Client, RequestBuilder, Url};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use super::SignedHandler;
use super::keys::Keys;
use crate::http::{HttpError, TRACE_PARENT, read_url, set};
use crate::secrets;

/// The `type` of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestKind {
    Start,
    Status,
    Cancel,
}

impl RequestKind {
    fn name(self) -> &'static str {
        match self {
            Self::Start => "run.start",
            Self::Status => "run.status",
            Self::Cancel => "run.cancel",
        }
    }
}

/// Makes the requests of one attempt.
pub(super) struct Requests<'a> {
    /// The address of the start, and later that of the polls.
    pub(super) url: Url,
    run: &'a RunContext,
    client: &'a Client,
    key_folder: &'a Path,
    target: SignedTarget,
    headers: HeaderMap,
    keys: Keys,
    count: u64,
}

impl<'a> Requests<'a> {
    /// Reads the target with its keys and secrets.
    pub(super) fn new(handler: &'a SignedHandler, run: &'a RunContext) -> Result<Self, HttpError> {
        let target = SignedTarget::read(&run.payload)?;
        secrets::hide_credentials(handler.http.client()?, &target.url, &target.headers, run);
        let url = read_url(&target.url)?;
        let key_folder = handler.key_folder.as_path();
        let keys = Keys::read(key_folder, run.run.namespace(), &target.key)?;
        keys.hide(&target.key, &run.output);
        let secret = secrets::values(handler.secrets.as_ref(), target.secret_headers.clone(), run)?;
        let mut headers = HeaderMap::new();
        if let Some(parent) = run.trace_parent() {
            set(&mut headers, TRACE_PARENT, parent)?;
        }
        for (name, value) in target.headers.iter().chain(&secret) {
            set(&mut headers, name, value)?;
        }
        set(&mut headers, "content-type", "application/json")?;
        Ok(Self { url, run, client: handler.http.client()?, key_folder, target, headers, keys, count: 0 })
    }

    /// Follows a rotation during long work. A file that is being rewritten leaves the former keys in use.
    pub(super) fn reread_keys(&mut self) {
        if let Ok(keys) = Keys::read(self.key_folder, self.run.run.namespace(), &self.target.key)
            && keys != self.keys
        {
            keys.hide(&self.target.key, &self.run.output);
            self.keys = keys;
        }
    }

    /// The next request, signed now.
    pub(super) fn sign(&mut self, kind: RequestKind) -> RequestBuilder {
        let now = UnixMillis::now();
        let unix_seconds = now.0 / 1000;
        let id = self.id(kind);
        self.count += 1;
        let body =
            json!({ "type": kind.name(), "timestamp": now.to_string(), "data": self.data() }).to_string();
        self.client
            .post(self.url.clone())
            .headers(self.headers.clone())
            .header("webhook-signature", self.keys.sign(&id, unix_seconds, &body))
            .header("webhook-timestamp", unix_seconds)
            .header("webhook-id", id)
            .body(body)
    }

    /// A hash, because an idempotency key may contain the dot that separates the signed parts.
    fn id(&self, kind: RequestKind) -> String {
        let parts =
            format!("{} {} {} {}", self.run.idempotency_key, self.run.fencing_token, kind.name(), self.count);
        format!("msg_{}", URL_SAFE_NO_PAD.encode(digest(&SHA256, parts.as_bytes())))
    }

    fn data(&self) -> Value {
        let run = self.run;
        let mut url = self.url.clone();
        // Receivers log bodies. These calls fail only for a URL without a host.
        let _ = url.set_password(None);
        let _ = url.set_username("");
        json!({
            "url": url.as_str(),
            "run": run.run.as_str(),
            "namespace": run.run.namespace(),
            "schedule": run.run.schedule().split('@').next(),
            "item": run.item,
            "period_key": run.period_key(),
            "idempotency_key": run.idempotency_key,
            // JavaScript would round a number of 64 bits.
            "fencing_token": run.fencing_token.to_string(),
            "attempt": run.attempt,
            "max_attempts": run.max_attempts,
            "window_start": run.window_start.to_string(),
            "nominal_time": run.nominal_time.to_string(),
            "scheduled_time": run.scheduled_time.to_string(),
            "deadline": run.deadline.to_string(),
            "merged_count": run.merged_count,
            "trigger": if run.manual { "manual" } else { "timer" },
            "backfill": run.backfill,
            "params": run.params,
            "body": self.target.body,
        })
    }
}
