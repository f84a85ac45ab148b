//! The login of this user: the cluster, the namespace and the token that commands use when they are given none.
//!
//! - CREDENTIAL-1: the token of a login goes to the nodes of its cluster alone. It is not sent to others that a flag names.
//! - CREDENTIAL-2: only its owner can read the file.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use belfry_files::{Shape, TextError};
use serde::{Deserialize, Serialize};

use crate::exit::{Exit, Failure};

/// A login, as its file has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Login {
    pub(crate) endpoints: Vec<String>,
    /// The addresses of all nodes of the cluster at the login.
    #[serde(default)]
    pub(crate) nodes: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) namespace: Option<String>,
    pub(crate) token: String,
}

/// The login of this process. A file that cannot be read is reported by the commands that need it.
static CURRENT: LazyLock<Result<Option<Login>, String>> = LazyLock::new(|| match path() {
    Some(path) => read(&path),
    None => Ok(None),
});

impl Login {
    /// The login in force. `None` if there is none.
    pub(crate) fn current() -> Result<Option<&'static Self>, Failure> {
        CURRENT.as_ref().map(Option::as_ref).map_err(|error| Failure::usage(error.clone()))
    }

    /// Returns true if these are nodes of the login (CREDENTIAL-1).
    pub(crate) fn covers(&self, endpoints: &[String]) -> bool {
        let known: Vec<_> = self.endpoints.iter().chain(&self.nodes).map(|node| plain(node)).collect();
        endpoints.iter().all(|endpoint| known.contains(&plain(endpoint)))
    }

    /// Writes the file (CREDENTIAL-2), and returns its path.
    pub(crate) fn save(&self) -> Result<PathBuf, Failure> {
        let path = path().ok_or_else(|| Failure::usage("HOME is not set: the login cannot be saved"))?;
        let refused = |error: io::Error| {
            Failure::new(Exit::Failed, format!("cannot write the login to {}: {error}", path.display()))
        };
        fs::create_dir_all(path.parent().unwrap_or(Path::new("."))).map_err(refused)?;
        // A new file, because the mode of an old one would stay.
        let new = path.with_extension("new");
        let _ = fs::remove_file(&new);
        let text = serde_yaml_ng::to_string(self).map_err(io::Error::other).map_err(refused)?;
        let mut file =
            fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new).map_err(refused)?;
        file.write_all(text.as_bytes()).and_then(|()| fs::rename(&new, &path)).map_err(refused)?;
        Ok(path)
    }

    /// Removes the file. Returns false if there is none.
    pub(crate) fn forget() -> Result<bool, Failure> {
        let Some(path) = path() else { return Ok(false) };
        match fs::remove_file(&path) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => {
                Err(Failure::new(Exit::Failed, format!("cannot remove {}: {error}", path.display())))
            }
        }
    }
}

/// An address without its scheme, and with one name for this machine.
pub(crate) fn plain(endpoint: &str) -> String {
    let address = endpoint.split_once("://").map_or(endpoint, |(_, address)| address);
    match address.strip_prefix("localhost:") {
        Some(port) => format!("127.0.0.1:{port}"),
        None => address.to_owned(),
    }
}

fn path() -> Option<PathBuf> {
    let of = |variable| std::env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from);
    let folder = of("XDG_CONFIG_HOME").or_else(|| of("HOME").map(|home| home.join(".config")))?;
    Some(folder.join("belfry/login.yaml"))
}

fn read(path: &Path) -> Result<Option<Login>, String> {
    let text = match belfry_files::read_yaml(path) {
        Ok(text) => text,
        Err(TextError::Unreadable { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
            return Ok(None);
        }
        Err(error) => return Err(format!("the login is not usable: {error}")),
    };
    let login = Shape::one_yaml(&text);
    login.map(Some).map_err(|error| {
        format!("the login in {} is damaged ({error}): run `belfry login` again", path.display())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credential_1_a_token_is_for_the_nodes_of_its_login() {
        let (endpoints, nodes) = (vec!["a:1".into(), "b:1".into()], vec!["127.0.0.1:2".into()]);
        let login = Login { endpoints, nodes, namespace: None, token: "t".into() };
        for known in ["b:1", "https://a:1", "localhost:2"] {
            assert!(login.covers(&[known.into()]), "{known}");
        }
        assert!(!login.covers(&["b:1".into(), "c:1".into()]));
    }

    #[test]
    fn a_damaged_login_says_what_to_do() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("login.yaml");
        assert_eq!(read(&path), Ok(None));
        fs::write(&path, "endpoints: a").unwrap();
        assert!(read(&path).unwrap_err().ends_with("run `belfry login` again"));
    }
}
