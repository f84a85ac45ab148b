//! Reads the current context of a kubeconfig file.
//!
//! - KUBECONFIG-1: each field that decides where calls go, or whose rights they have, is heeded or refused.
//! - KUBECONFIG-2: a field that is null or empty is absent, as it is for kubectl.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belfry_files::Shape;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{HOST, HeaderMap, HeaderName, HeaderValue};
use reqwest::{ClientBuilder, Identity, Proxy, Url};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{Access, AccessError, Token, address, certificates, client, read_file, settings, unreadable};
use crate::innermost;

const BY_PROXY: &str = "run `kubectl proxy` and pass its address with --kube-server";

pub(super) fn read(path: &Path) -> Result<Access, AccessError> {
    let text = belfry_files::read_yaml(path).map_err(|error| unreadable(path, error))?;
    let folder = path.parent().unwrap_or(Path::new("."));
    let access =
        current(&text).and_then(|(context, cluster, user)| connect(folder, context, &cluster, &user));
    access.map_err(|why| AccessError::Kubeconfig { path: path.to_owned(), why })
}

/// The current context, with its cluster and its user.
fn current(text: &str) -> Result<(Context, Cluster, User), String> {
    let config: Kubeconfig =
        Shape::one_yaml(text).map_err(|error| format!("is not a kubeconfig file: {error}"))?;
    let name = given(&config.current_context)
        .ok_or("current-context: is missing: set it with `kubectl config use-context`")?;
    let context = named(config.contexts, "context", name)?;
    let cluster = named(config.clusters, "cluster", given(&context.cluster).unwrap_or_default())?;
    let user = given(&context.user).map(|name| named(config.users, "user", name)).transpose()?;
    Ok((context, cluster, user.unwrap_or_default()))
}

fn named<T: Default>(entries: Option<Vec<Named<T>>>, kind: &str, name: &str) -> Result<T, String> {
    let entry = entries.into_iter().flatten().find(|entry| entry.name == name);
    Ok(entry.ok_or_else(|| format!("{kind}s: there is no {kind} {name:?}"))?.value.unwrap_or_default())
}

/// KUBECONFIG-2
#[expect(clippy::ref_option, reason = "the callers name fields")]
fn given(field: &Option<String>) -> Option<&str> {
    field.as_deref().filter(|text| !text.is_empty())
}

fn connect(folder: &Path, context: Context, cluster: &Cluster, user: &User) -> Result<Access, String> {
    for (field, is_set) in [
        ("insecure-skip-tls-verify", cluster.insecure_skip_tls_verify == Some(true)),
        ("exec", user.exec.is_some()),
        ("auth-provider", user.auth_provider.is_some()),
        ("username", given(&user.username).is_some()),
    ] {
        if is_set {
            return Err(format!("{field}: is not supported here: {BY_PROXY}"));
        }
    }
    let mut server =
        address(given(&cluster.server).unwrap_or_default()).map_err(|error| format!("server: {error}"))?;
    let mut headers = impersonation(user)?;
    let settings = route(secured(folder, cluster, user)?, cluster, &mut server, &mut headers)?;
    let client = client(settings.default_headers(headers)).map_err(|error| match error.to_string() {
        why if why.contains("UnsupportedCertVersion") => format!(
            "client-certificate: X.509 version 1 is not supported here: sign it again with an extension such as \
             extendedKeyUsage=clientAuth, or {BY_PROXY}"
        ),
        why => why,
    })?;
    let token = match (given(&user.token_file), given(&user.token)) {
        (Some(file), _) => Token::File(folder.join(file)),
        (None, Some(token)) => Token::Text(token.to_owned()),
        (None, None) => Token::None,
    };
    Ok(Access { client, server, token, namespace: context.namespace.filter(|name| !name.is_empty()) })
}

/// The settings of a client with the certificates of the file.
fn secured(folder: &Path, cluster: &Cluster, user: &User) -> Result<ClientBuilder, String> {
    let read = |field: &str, data, file| match (given(data), given(file)) {
        (Some(data), _) => {
            let data: String = data.split_whitespace().collect();
            STANDARD.decode(data).map(Some).map_err(|error| format!("{field}-data: {error}"))
        }
        (None, Some(file)) => read_file(&folder.join(file))
            .map(|pem| Some(pem.into_bytes()))
            .map_err(|error| format!("{field}: {error}")),
        (None, None) => Ok(None),
    };
    let mut settings = settings();
    let field = "certificate-authority";
    if let Some(pem) = read(field, &cluster.certificate_authority_data, &cluster.certificate_authority)? {
        let authorities = certificates(&pem).ok().filter(|authorities| !authorities.is_empty());
        settings =
            settings.tls_certs_only(authorities.ok_or("certificate-authority: has no certificate in PEM")?);
    }
    let certificate = read("client-certificate", &user.client_certificate_data, &user.client_certificate)?;
    match (certificate, read("client-key", &user.client_key_data, &user.client_key)?) {
        (Some(certificate), Some(key)) => {
            let identity = Identity::from_pem(&[key, b"\n".to_vec(), certificate].concat());
            let refusal = |error| format!("client-certificate and client-key: {}", innermost(&error));
            Ok(settings.identity(identity.map_err(refusal)?))
        }
        (Some(_), None) => Err("client-key: is missing, and client-certificate needs it".to_owned()),
        // kubectl ignores a key without a certificate, too.
        (None, _) => Ok(settings),
    }
}

/// The headers that make the API server apply the rights of another user.
fn impersonation(user: &User) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    let mut add = |field: &str, header: &str, value: &str| {
        let pair = HeaderName::try_from(header).ok().zip(HeaderValue::from_bytes(value.as_bytes()).ok());
        let (header, value) = pair.ok_or_else(|| format!("{field}: {value:?} cannot be sent in a header"))?;
        headers.append(header, value);
        Ok::<_, String>(())
    };
    given(&user.r#as).into_iter().try_for_each(|name| add("as", "impersonate-user", name))?;
    given(&user.as_uid).into_iter().try_for_each(|uid| add("as-uid", "impersonate-uid", uid))?;
    user.as_groups.iter().flatten().try_for_each(|group| add("as-groups", "impersonate-group", group))?;
    for (key, values) in user.as_user_extra.iter().flatten() {
        // The API server decodes the key, so it may have signs that the name of a header may not have.
        let header = key.bytes().fold("impersonate-extra-".to_owned(), |mut header, byte| {
            let _ = if byte.is_ascii_alphanumeric() {
                write!(header, "{}", char::from(byte))
            } else {
                write!(header, "%{byte:02x}")
            };
            header
        });
        values.iter().try_for_each(|value| add("as-user-extra", &header, value))?;
    }
    if given(&user.r#as).is_none() && !headers.is_empty() {
        return Err("as: is missing, and as-uid, as-groups and as-user-extra need it".to_owned());
    }
    Ok(headers)
}

/// Heeds `proxy-url` and `tls-server-name`.
///
/// The client takes the name for TLS from the URL. So the URL gets that name, and the server's own host is resolved in
/// its place. This cannot work through a proxy or for an IP address, where the client resolves nothing.
fn route(
    settings: ClientBuilder,
    cluster: &Cluster,
    server: &mut Url,
    headers: &mut HeaderMap,
) -> Result<ClientBuilder, String> {
    let host = server.host_str().unwrap_or_default().to_owned();
    let bare = host.trim_matches(['[', ']']);
    let is_other = |name: &&str| server.scheme() == "https" && !name.eq_ignore_ascii_case(bare);
    match (given(&cluster.proxy_url), given(&cluster.tls_server_name).filter(is_other)) {
        (None, None) => Ok(settings),
        (Some(_), Some(_)) => {
            Err(format!("tls-server-name: is not supported here together with proxy-url: {BY_PROXY}"))
        }
        (Some(proxy), None) => {
            // The refusal does not repeat the URL, which may have a password.
            let url = Url::parse(proxy).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
            let proxy = url.and_then(|url| Proxy::all(url).ok());
            Ok(settings.proxy(proxy.ok_or_else(|| {
                format!("proxy-url: must begin with http:// or https://; for others {BY_PROXY}")
            })?))
        }
        (None, Some(name)) => {
            let authority = server.port().map_or_else(|| host.clone(), |port| format!("{host}:{port}"));
            headers.insert(HOST, authority.parse().map_err(|error| format!("server: {error}"))?);
            if name.contains(':') || server.set_host(Some(name)).is_err() || server.domain().is_none() {
                return Err(format!("tls-server-name: must be the name of a host; for {name:?} {BY_PROXY}"));
            }
            Ok(settings.dns_resolver(Instead(bare.to_owned())))
        }
    }
}

/// Resolves this host, whichever name is asked for.
struct Instead(String);

impl Resolve for Instead {
    fn resolve(&self, _name: Name) -> Resolving {
        let host = self.0.clone();
        // The client replaces the port 0 by that of the URL.
        Box::pin(async move { Ok(Box::new(tokio::net::lookup_host((host, 0)).await?) as Addrs) })
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Kubeconfig {
    current_context: Option<String>,
    contexts: Option<Vec<Named<Context>>>,
    clusters: Option<Vec<Named<Cluster>>>,
    users: Option<Vec<Named<User>>>,
}

#[derive(Deserialize)]
struct Named<T> {
    name: String,
    #[serde(rename = "context", alias = "cluster", alias = "user")]
    value: Option<T>,
}

#[derive(Default, Deserialize)]
struct Context {
    cluster: Option<String>,
    user: Option<String>,
    namespace: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Cluster {
    server: Option<String>,
    certificate_authority: Option<String>,
    certificate_authority_data: Option<String>,
    insecure_skip_tls_verify: Option<bool>,
    proxy_url: Option<String>,
    tls_server_name: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct User {
    token: Option<String>,
    #[serde(rename = "tokenFile")]
    token_file: Option<String>,
    client_certificate: Option<String>,
    client_certificate_data: Option<String>,
    client_key: Option<String>,
    client_key_data: Option<String>,
    r#as: Option<String>,
    as_uid: Option<String>,
    as_groups: Option<Vec<String>>,
    as_user_extra: Option<BTreeMap<String, Vec<String>>>,
    exec: Option<IgnoredAny>,
    auth_provider: Option<IgnoredAny>,
    username: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file whose cluster and user have these further fields.
    fn file(cluster: &str, user: &str) -> String {
        format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: there\n\
             contexts: [{{name: there, context: {{cluster: c, user: u, namespace: shop}}}}]\n\
             clusters: [{{name: c, cluster: {{server: 'https://127.0.0.1:6443/k8s/', {cluster}}}}}]\n\
             users: [{{name: u, user: {{{user}}}}}]\n"
        )
    }

    fn access(text: &str) -> Result<Access, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config");
        std::fs::write(&path, text).unwrap();
        read(&path).map_err(|error| error.to_string())
    }

    #[test]
    fn reads_the_current_context() {
        let access = access(&file("", "token: secret")).unwrap();
        assert_eq!(access.server.as_str(), "https://127.0.0.1:6443/k8s");
        assert_eq!(access.namespace.as_deref(), Some("shop"));
        assert!(matches!(access.token, Token::Text(token) if token == "secret"));
    }

    #[test]
    fn null_and_empty_fields_are_absent() {
        let cluster = "proxy-url: '', tls-server-name: null, certificate-authority-data: ''";
        let user = "username: '', exec: null, tokenFile: '', as: '', as-groups: null, client-certificate: ''";
        assert!(matches!(access(&file(cluster, user)).unwrap().token, Token::None));
        let without_user =
            file("", "").replace("user: u", "user: ''").replace("[{name: u, user: {}}]", "null");
        assert!(matches!(access(&without_user).unwrap().token, Token::None));
    }

    #[test]
    fn a_refusal_names_its_field() {
        for (text, expected) in [
            (file("", "exec: {command: aws}"), "exec: is not supported here: run `kubectl proxy`"),
            (file("", "client-key-data: '%'"), "client-key-data: "),
            (file("", "client-certificate-data: YQ=="), "client-key: is missing"),
            (file("", "as-groups: [ops]"), "as: is missing"),
            (file("", "").replace("user: u", "user: you"), "users: there is no user \"you\""),
            (file("", "").replace("current-context: there", ""), "current-context: is missing"),
            (file("certificate-authority-data: YQ==", ""), "certificate-authority: has no certificate"),
            (file("proxy-url: 'socks5://127.0.0.1:1080'", ""), "proxy-url: must begin with http://"),
            (file("proxy-url: 'http://127.0.0.1:3128', tls-server-name: k", ""), "together with proxy-url"),
            (file("tls-server-name: 127.0.0.2", ""), "tls-server-name: must be the name of a host"),
        ] {
            let error = access(&text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn each_part_of_another_identity_is_a_header() {
        let user = "as: anna, as-uid: '7', as-groups: [a, b], as-user-extra: {example.org/team: [shop]}";
        let headers = impersonation(&current(&file("", user)).unwrap().2).unwrap();
        let headers: Vec<_> = headers.iter().map(|(name, value)| format!("{name}: {value:?}")).collect();
        let expected = [
            r#"impersonate-user: "anna""#,
            r#"impersonate-uid: "7""#,
            r#"impersonate-group: "a""#,
            r#"impersonate-group: "b""#,
            r#"impersonate-extra-example%2eorg%2fteam: "shop""#,
        ];
        assert_eq!(headers, expected);
    }
}
