//! The HTTP client of nodes and executors. It sends a request once, and only to the address that it was given.

mod proxies;

use reqwest::{Client, ClientBuilder, Proxy};

use self::proxies::Proxies;

/// The settings that all clients share. `variable` reads the environment, which names the proxies.
pub fn settings(variable: impl Fn(&str) -> Option<String>) -> ClientBuilder {
    // An error means that the process has chosen a provider already.
    #[allow(deprecated, reason = "ring is the only cryptography here: see Cargo.toml")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let proxies = Proxies::read(variable);
    Client::builder()
        .no_proxy()
        .proxy(Proxy::custom(move |url| proxies.of(url).map(str::to_owned)))
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .referer(false)
        .user_agent(concat!("belfry/", env!("CARGO_PKG_VERSION")))
}

/// A client that trusts the certificate authorities of the system. Without any, only `http://` works.
pub fn client(settings: impl Fn() -> ClientBuilder) -> reqwest::Result<Client> {
    settings().build().or_else(|error| {
        tracing::warn!(?error, "no certificate authorities: https requests will fail");
        settings().tls_certs_only([]).build()
    })
}
