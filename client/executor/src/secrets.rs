//! Secrets: schedules have their names, and the executor's host has their values.
//!
//! The value of the secret `shop-db` of namespace `billing` is the file `billing/shop-db` in the folder of the
//! executor. The cluster never gets it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use belfry_sdk::executor::RunContext;
use reqwest::Client;
use reqwest::header::AUTHORIZATION;

/// Limit on the size of a secret: Linux takes no variable above 128 KiB.
const BYTES_MAX: u64 = 127 * 1024;

/// A folder with secrets.
#[derive(Clone, Debug)]
pub struct Secrets(Arc<Path>);

/// The reason why a run does not get a secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretError {
    #[error(
        "the schedule needs the secret {name:?}, and this executor has none: start it with --secrets DIR and --allow-namespace"
    )]
    NoFolder { name: String },
    #[error("{name:?} is not the name of a secret")]
    Name { name: String },
    #[error("the secret {name:?} cannot be read from {}: {cause}", path.display())]
    File { name: String, path: PathBuf, cause: io::Error },
}

impl Secrets {
    /// The secrets in a folder. Fails if it cannot be read.
    pub fn new(folder: impl Into<PathBuf>) -> io::Result<Self> {
        let folder = folder.into();
        std::fs::read_dir(&folder)?;
        Ok(Self(folder.into()))
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.0
    }

    fn read(&self, namespace: &str, name: &str) -> Result<String, SecretError> {
        let path =
            file(&self.0, namespace, name).ok_or_else(|| SecretError::Name { name: name.to_owned() })?;
        let value = read_text(&path);
        value.map_err(|cause| SecretError::File { name: name.to_owned(), path, cause })
    }
}

/// The file `namespace/name` in a folder. The names come from the cluster: `None` if they could lead elsewhere.
pub(crate) fn file(folder: &Path, namespace: &str, name: &str) -> Option<PathBuf> {
    let is_plain = |text: &str| {
        let fits = |sign: char| sign.is_ascii_alphanumeric() || "-_.".contains(sign);
        !text.is_empty() && !text.starts_with('.') && text.chars().all(fits)
    };
    (is_plain(namespace) && is_plain(name)).then(|| folder.join(namespace).join(name))
}

/// The subfolders that have files, one for each namespace. Those that begin with a dot belong to a mount of Kubernetes.
pub(crate) fn namespace_folders(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let visible = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let has_files =
        |folder: &PathBuf| std::fs::read_dir(folder).is_ok_and(|mut files| files.next().is_some());
    let mut folders: Vec<_> = visible.map(|entry| entry.path()).filter(has_files).collect();
    folders.sort();
    folders
}

/// Reads a text without the line break at its end, which editors add.
fn read_text(path: &Path) -> io::Result<String> {
    if std::fs::metadata(path)?.len() > BYTES_MAX {
        return Err(io::Error::other("it is longer than 127 KiB"));
    }
    let text = belfry_files::Text::decode(&std::fs::read(path)?).whole().map_err(io::Error::other)?;
    let end = text.strip_suffix('\n').map_or(&*text, |text| text.strip_suffix('\r').unwrap_or(text));
    Ok(end.to_owned())
}

/// The values of the secrets that a target names, by the names of its variables or headers. The texts of the run
/// show none of them from now on.
pub(crate) fn values(
    secrets: Option<&Secrets>,
    wanted: BTreeMap<String, String>,
    run: &RunContext,
) -> Result<BTreeMap<String, String>, SecretError> {
    let values = read_all(secrets, &wanted, run.run.namespace())?;
    run.output
        .hide(wanted.values().zip(values.values()).map(|(name, value)| (name.as_str(), value.as_str())));
    Ok(values)
}

/// Reads the secrets that some variables or headers name.
pub(crate) fn read_all(
    secrets: Option<&Secrets>,
    wanted: &BTreeMap<String, String>,
    namespace: &str,
) -> Result<BTreeMap<String, String>, SecretError> {
    let read = |(of, name): (&String, &String)| {
        let secrets = secrets.ok_or_else(|| SecretError::NoFolder { name: name.clone() })?;
        Ok((of.clone(), secrets.read(namespace, name)?))
    };
    wanted.iter().map(read).collect()
}

/// Hides the credentials of a request in the texts of its run. A redirect or an error page often quotes them.
pub(crate) fn hide_credentials(
    client: &Client,
    url: &str,
    headers: &BTreeMap<String, String>,
    run: &RunContext,
) {
    let mut credentials = belfry_schedule::secrets::credentials(url, headers);
    // The receiver decodes the query, and gets the user and password of the URL as a header.
    if let Ok(request) = client.get(url).build() {
        credentials
            .extend(request.url().query_pairs().map(|(_, value)| ("query".to_owned(), value.into_owned())));
        let made = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
        credentials.extend(made.map(|value| ("user".to_owned(), value.to_owned())));
    }
    run.output.hide(credentials.iter().map(|(name, value)| (name.as_str(), value.as_str())));
}

#[cfg(test)]
mod tests {
    use belfry_sdk::executor::RunName;

    use super::*;

    fn run(namespace: &str) -> RunContext {
        let name = RunName::parse(format!("namespaces/{namespace}/schedules/s/runs/r")).unwrap();
        RunContext::for_trial(name, Vec::new())
    }

    fn value(secrets: &Secrets, namespace: &str, name: &str) -> Result<String, String> {
        let wanted = [("X".to_owned(), name.to_owned())].into();
        let values = values(Some(secrets), wanted, &run(namespace)).map_err(|error| error.to_string())?;
        Ok(values["X"].clone())
    }

    #[test]
    fn a_run_gets_the_secrets_of_its_namespace_alone() {
        let folder = tempfile::tempdir().unwrap();
        for (namespace, text) in [("a", "one\n"), ("b", "\u{feff}two\r\n")] {
            std::fs::create_dir(folder.path().join(namespace)).unwrap();
            std::fs::write(folder.path().join(namespace).join("db"), text).unwrap();
        }
        std::fs::write(folder.path().join("top"), "x").unwrap();
        let secrets = Secrets::new(folder.path()).unwrap();
        assert_eq!(value(&secrets, "a", "db").as_deref(), Ok("one"));
        assert_eq!(value(&secrets, "b", "db").as_deref(), Ok("two"));
        let saved = |bytes: &[u8]| {
            std::fs::write(folder.path().join("a/saved"), bytes).unwrap();
            value(&secrets, "a", "saved")
        };
        assert_eq!(saved(b"\xff\xfea\0\r\0\n\0b\0\r\0\n\0").as_deref(), Ok("a\r\nb"));
        for bytes in [b"a\n\xe9", b"a\n\0"] {
            assert!(saved(bytes).unwrap_err().contains("a/saved: line 2 is not UTF-8"));
        }
        assert!(value(&secrets, "a", "other").unwrap_err().contains("a/other: No such file"));
        for name in ["../b/db", "..", "", ".hidden", "/etc/hostname"] {
            assert!(value(&secrets, "a", name).unwrap_err().contains("not the name"), "{name}");
        }
        let wanted = [("X".to_owned(), "db".to_owned())].into();
        assert!(values(None, wanted, &run("a")).unwrap_err().to_string().contains("--secrets DIR"));
    }
}
