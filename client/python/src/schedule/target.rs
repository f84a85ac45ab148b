//! The target of a schedule from the keywords of `Client.ensure`.

use belfry_sdk::pb::target::Target;
use belfry_sdk::pb::{CommandTarget, ContainerTarget, HandlerTarget, HttpTarget};
use pyo3::exceptions::PyTypeError;
use pyo3::types::{PyAnyMethods as _, PyDict, PyDictMethods as _};
use pyo3::{Bound, FromPyObject, PyResult};

use super::read;

/// One kind of target, with its keywords.
struct TargetKind {
    /// As in "only a handler takes it".
    name: &'static str,
    /// At least one of them is given.
    heads: &'static [&'static str],
    details: &'static [&'static str],
    read: fn(&Keywords<'_, '_>) -> PyResult<Target>,
}

static KINDS: [TargetKind; 3] = [
    TargetKind { name: "a handler", heads: &["handler"], details: &["payload"], read: handler },
    TargetKind {
        name: "a command or a container",
        heads: &["command", "image"],
        details: &[
            "env", "secrets", "workdir", "user", "stdin", "volumes", "network", "memory", "cpus", "pull",
        ],
        read: command,
    },
    TargetKind {
        name: "an HTTP request",
        heads: &["http_post", "url"],
        details: &["http_method", "headers", "secret_headers", "body", "success_codes"],
        read: http,
    },
];

/// Returns true if a keyword belongs to the target.
pub(super) fn has(key: &str) -> bool {
    KINDS.iter().any(|kind| kind.heads.contains(&key) || kind.details.contains(&key))
}

/// Reads the target. `None`: the keywords name none.
pub(super) fn target(settings: &Bound<'_, PyDict>) -> PyResult<Option<Target>> {
    let keywords = Keywords(settings);
    let mut named = None;
    for kind in &KINDS {
        let Some(head) = keywords.first_of(kind.heads)? else { continue };
        if let Some((other, _)) = named {
            return Err(PyTypeError::new_err(format!("{head}: {other} already names the target")));
        }
        named = Some((head, kind));
    }
    for kind in &KINDS {
        if let Some(detail) = keywords.first_of(kind.details)?
            && !named.is_some_and(|(_, named)| std::ptr::eq(named, kind))
        {
            return Err(PyTypeError::new_err(format!(
                "{detail}: only {} takes it, and none is named",
                kind.name
            )));
        }
    }
    named.map(|(_, kind)| (kind.read)(&keywords)).transpose()
}

fn handler(keywords: &Keywords<'_, '_>) -> PyResult<Target> {
    let handler = keywords.or_default("handler")?;
    Ok(Target::Handler(HandlerTarget { handler, payload: keywords.or_default::<Vec<u8>>("payload")?.into() }))
}

/// A command on the host of its executor, or in a container.
fn command(keywords: &Keywords<'_, '_>) -> PyResult<Target> {
    let (shell, argv) = match keywords.get::<Bound<'_, _>>("command")? {
        None => Default::default(),
        Some(command) => match command.extract::<String>() {
            Ok(shell) => (shell, Vec::new()),
            Err(_) => (String::new(), read("command", &command)?),
        },
    };
    let command = CommandTarget {
        argv,
        shell,
        environment: keywords.or_default("env")?,
        secrets: keywords.or_default("secrets")?,
        working_directory: keywords.or_default("workdir")?,
        user: keywords.or_default("user")?,
        stdin: keywords.or_default::<Vec<u8>>("stdin")?.into(),
    };
    let Some(image) = keywords.get("image")? else {
        return match keywords.first_of(&["volumes", "network", "memory", "cpus", "pull"])? {
            None => Ok(Target::Command(command)),
            Some(option) => {
                Err(PyTypeError::new_err(format!("{option}: only a container takes it: give an image")))
            }
        };
    };
    Ok(Target::Container(ContainerTarget {
        image,
        command: Some(command),
        volumes: keywords.or_default("volumes")?,
        network: keywords.or_default("network")?,
        memory: keywords.or_default("memory")?,
        cpus: keywords.get::<f64>("cpus")?.map(|cpus| cpus.to_string()).unwrap_or_default(),
        pull: keywords.or_default("pull")?,
    }))
}

fn http(keywords: &Keywords<'_, '_>) -> PyResult<Target> {
    let (url, method) = match keywords.get("http_post")? {
        None => (keywords.or_default("url")?, keywords.or_default("http_method")?),
        Some(url) => match keywords.first_of(&["url", "http_method"])? {
            None => (url, "POST".to_owned()),
            Some(other) => {
                return Err(PyTypeError::new_err(format!(
                    "{other}: http_post already sets the URL and the method"
                )));
            }
        },
    };
    Ok(Target::Http(HttpTarget {
        url,
        method,
        headers: keywords.or_default("headers")?,
        secret_headers: keywords.or_default("secret_headers")?,
        body: keywords.or_default::<Vec<u8>>("body")?.into(),
        success_codes: keywords.or_default("success_codes")?,
    }))
}

struct Keywords<'a, 'py>(&'a Bound<'py, PyDict>);

impl<'py> Keywords<'_, 'py> {
    fn get<T>(&self, key: &str) -> PyResult<Option<T>>
    where
        T: for<'b> FromPyObject<'b, 'py>,
    {
        self.0.get_item(key)?.map(|value| read(key, &value)).transpose()
    }

    fn or_default<T>(&self, key: &str) -> PyResult<T>
    where
        T: Default + for<'b> FromPyObject<'b, 'py>,
    {
        Ok(self.get(key)?.unwrap_or_default())
    }

    /// The first of these keywords that is given.
    fn first_of(&self, keys: &[&'static str]) -> PyResult<Option<&'static str>> {
        for key in keys {
            if self.0.contains(key)? {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }
}
