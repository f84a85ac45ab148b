//! Secrets of channels that a document names instead of holding them: `url: {file: hook.url}`, `{env: SLACK_URL}`.
//!
//! - SOURCE-1: this library reads no file and no variable. It asks the caller of [`documents`](crate::documents), so a
//!   text of another team, such as an annotation, cannot reach them.

use belfry_schedule::Violations;
use serde_yaml_ng::Value;

/// The place of a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source<'a> {
    /// A file.
    File(&'a str),
    /// An environment variable.
    Env(&'a str),
}

/// Reads a secret, or says why it cannot.
pub type Secrets<'a> = &'a dyn Fn(Source<'_>) -> Result<String, String>;

/// The fields of receivers that may hold a secret.
const FIELDS: [&str; 3] = ["url", "routing_key", "signing_secret"];

/// The document of a channel, with each secret in place of its source.
pub(crate) fn resolved(document: &Value, secrets: Secrets<'_>, found: &mut Violations) -> Value {
    let mut document = document.clone();
    for (kind, receiver) in document.as_mapping_mut().into_iter().flatten() {
        for field in FIELDS {
            let Some(value) = receiver.get_mut(field).filter(|value| value.is_mapping()) else { continue };
            let secret =
                source(value).ok_or_else(|| "must be a string, {file: PATH} or {env: NAME}".to_owned());
            let path = format!("{}.{field}", kind.as_str().unwrap_or_default());
            *value = found.take(path, secret.and_then(secrets)).unwrap_or_default().into();
        }
    }
    document
}

fn source(value: &Value) -> Option<Source<'_>> {
    if value.as_mapping()?.len() != 1 {
        return None;
    }
    let text = |key| value.get(key).and_then(Value::as_str);
    text("file").map(Source::File).or_else(|| text("env").map(Source::Env))
}
