//! A node with a cluster key: tokens, the login of browsers, and TLS.

use std::time::SystemTime;

use axum::routing::any;
use belfry_trust::{ClusterKeys, Token, TrustedNodes};
use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Site, machine};
use crate::config::Issuer;
use crate::issuers::Flow;
use crate::issuers::tests::{Provider, configured};

/// A node with a key, and the token of an account that may view one namespace.
struct Guarded {
    site: Site,
    keys: ClusterKeys,
    token: String,
    _folder: TempDir,
}

impl Guarded {
    async fn start() -> Self {
        Self::start_with(Vec::new()).await
    }

    async fn start_with(issuers: Vec<Issuer>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("cluster.key");
        let keys = ClusterKeys::generate();
        std::fs::write(&path, keys.to_pem()).unwrap();
        let site = Site::start_by(|config| {
            config.security.key_file = path.display().to_string();
            config.security.issuers = issuers;
        })
        .await;
        let key = keys.fingerprints()[0];
        let statement = keys.state(key, site.node.system_time()).unwrap();
        let as_admin = async |method: Method, path: &str, body: Value| {
            let request = site.request(method, path).header("authorization", format!("Bearer {statement}"));
            site.send(request, body.to_string()).await.json(StatusCode::OK)
        };
        let login = json!({ "issuer": "ci", "claims": { "sub": "ben" } });
        as_admin(
            Method::PUT,
            "/v1/accounts/ben",
            json!({ "namespaces": { "billing": "VIEW" }, "login": login }),
        )
        .await;
        let token = Token::draw(key);
        let hash = base64::Engine::encode(&base64::prelude::BASE64_STANDARD, token.hash().0);
        as_admin(Method::POST, "/v1/accounts/ben/tokens", json!({ "hash_base64": hash })).await;
        Self { site, keys, token: token.reveal(), _folder: folder }
    }
}

#[belfry_limit::test(paused)]
async fn a_browser_logs_in_and_out() {
    let Guarded { site, token, .. } = Guarded::start().await;
    let stranger = site.get("/v1/whoami").await.error(StatusCode::UNAUTHORIZED);
    assert_eq!(stranger["reason"], "NO_TOKEN");
    assert_eq!(site.get("/").await.head.status(), StatusCode::OK, "the page itself asks for the token");

    for wrong in [json!({ "token": "belfry_x" }), json!({ "token": "a; Path=/" }), json!({ "password": "x" })]
    {
        let refused = site.post("/login", wrong).await;
        assert!(refused.head.status().is_client_error());
        assert_eq!(refused.header("set-cookie"), "");
    }
    let entered = site.post("/login", json!({ "token": format!("{token}\n") })).await;
    assert_eq!(entered.json(StatusCode::OK)["account"]["name"], "accounts/ben");
    let cookie = entered.header("set-cookie");
    assert!(cookie.contains("; HttpOnly; SameSite=Strict") && !cookie.contains("Secure"), "{cookie}");

    assert!(cookie.contains("; Max-Age=28800;") && !cookie.contains(&token), "{cookie}");

    let shown = cookie.split(';').next().unwrap();
    let by_cookie =
        async |path: &str| site.send(site.request(Method::GET, path).header("cookie", shown), "").await;
    assert_eq!(by_cookie("/v1/namespaces/billing/schedules").await.head.status(), StatusCode::OK);
    let denied = by_cookie("/v1/namespaces/shop/schedules").await;
    assert_eq!(denied.error(StatusCode::FORBIDDEN)["reason"], "NOT_ALLOWED");

    let post =
        async |path: &str| site.send(site.request(Method::POST, path).header("cookie", shown), "").await;
    let given = post("/token").await.json(StatusCode::OK);
    let bearer = format!("Bearer {}", given["token"].as_str().unwrap());
    let by_token = async || {
        let request = site.request(Method::GET, "/v1/whoami").header("authorization", &bearer);
        site.send(request, "").await.head.status()
    };
    assert_eq!(by_token().await, StatusCode::OK);

    for _ in 0..2 {
        let left = post("/logout").await;
        assert!(left.header("set-cookie").contains("=; Max-Age=0"), "{}", left.text);
    }
    assert_eq!(by_cookie("/v1/whoami").await.head.status(), StatusCode::UNAUTHORIZED);
    assert_eq!(by_token().await, StatusCode::UNAUTHORIZED);

    // LOGIN-3: a token is no session.
    let old = format!("{}={token}", shown.split('=').next().unwrap());
    let by_old =
        async |path: &str| site.send(site.request(Method::GET, path).header("cookie", &old), "").await;
    assert_eq!(by_old("/v1/whoami").await.head.status(), StatusCode::UNAUTHORIZED);
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_token_that_is_too_large_for_a_cookie_logs_in() {
    let (provider, keys) = (Provider::new(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&keys, provider.keys()).unwrap();
    let Guarded { site, .. } = Guarded::start_with(vec![configured(keys.path().display().to_string())]).await;
    let exp = site.node.system_time().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs() + 300;
    let claims = json!({"iss": "https://ci.example", "aud": "belfry", "exp": exp, "sub": "ben", "groups": "g".repeat(5000)});
    let token = provider.signed(&json!({"alg": "ES256"}), &claims);
    let entered = site.post("/login", json!({ "token": token })).await;
    assert_eq!(entered.json(StatusCode::OK)["subject"], "ci:ben");
    assert!((1..200).contains(&entered.header("set-cookie").len()));
    site.node.stop().await;
}

/// SSO-1. The provider is never asked: each of these requests is refused before.
#[belfry_limit::test(paused)]
async fn a_sign_on_ends_in_the_browser_that_began_it() {
    let keys = tempfile::NamedTempFile::new().unwrap();
    let issuer = Issuer { sso: true, ..configured(keys.path().display().to_string()) };
    let Guarded { site, .. } = Guarded::start_with(vec![issuer]).await;
    let address = site.node.web.unwrap();
    let (origin, own, other) = (format!("http://{address}"), Flow::draw(), Flow::draw());
    let refusal = async |path: &str, flow: &str, body: Value| {
        let cookie = format!("belfry-sso-{}={flow}", address.port());
        let request = site.request(Method::POST, path).header("origin", &origin).header("cookie", cookie);
        site.send(request, body.to_string()).await.error(StatusCode::BAD_REQUEST)["message"].to_string()
    };
    for page in ["https://elsewhere.example/".to_owned(), format!("{origin}@elsewhere.example/")] {
        assert!(refusal("/sso", "", json!({ "page": page })).await.contains("`page` must be"), "{page}");
    }
    for flow in [String::new(), "short".to_owned(), other.reveal()] {
        let returned = json!({ "page": format!("{origin}/"), "code": "c", "state": own.state() });
        assert!(refusal("/login", &flow, returned).await.contains("has not begun this sign-on"));
    }
    site.node.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_refused_sign_on_names_its_claims_and_the_failure_of_user_info() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let provider = Provider::new();
    let flow = Flow::draw();
    let exp = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() + 300;
    let claims = json!({"iss": url, "aud": "belfry", "exp": exp, "sub": "anna", "nonce": flow.nonce(), "groups": ["/billing"]});
    let tokens = json!({"id_token": provider.signed(&json!({"alg": "ES256"}), &claims), "access_token": "a"});
    let discovery = json!({
        "issuer": url, "authorization_endpoint": url, "jwks_uri": format!("{url}/keys"),
        "token_endpoint": format!("{url}/token"), "userinfo_endpoint": format!("{url}/me"),
        "token_endpoint_auth_methods_supported": null,
    });
    let routes: axum::Router = axum::Router::new()
        .route("/.well-known/openid-configuration", any(discovery.to_string()))
        .route("/keys", any(provider.keys()))
        .route("/token", any(tokens.to_string()))
        .route("/me", any(StatusCode::TOO_MANY_REQUESTS));
    tokio::spawn(async move { axum::serve(listener, routes).await });

    let Guarded { site, .. } =
        Guarded::start_with(vec![Issuer { url, sso: true, ..configured(String::new()) }]).await;
    let address = site.node.web.unwrap();
    let request = site.request(Method::POST, "/login").header("origin", format!("http://{address}"));
    let request = request.header("cookie", format!("belfry-sso-{}={}", address.port(), flow.reveal()));
    let returned = json!({ "page": format!("http://{address}/"), "code": "c", "state": flow.state() });
    let refused = site.send(request, returned.to_string()).await.error(StatusCode::UNAUTHORIZED);
    assert_eq!(refused["reason"], "LOGIN_REFUSED");
    let message = refused["message"].as_str().unwrap();
    assert!(
        message.contains("/me answers 429") && message.ends_with("sub=anna, groups=/billing"),
        "{message}"
    );
    site.node.stop().await;
}

/// LOGIN-1
#[belfry_limit::test(paused)]
async fn a_login_that_others_could_read_is_refused() {
    let Guarded { site, token, .. } = Guarded::start().await;
    let request = site.request(Method::POST, "/login");
    let request = request.header("sec-fetch-site", "same-origin").header("origin", "http://tools.example");
    let refused = site.send(request, json!({ "token": token }).to_string()).await;
    assert_eq!(refused.error(StatusCode::FORBIDDEN)["reason"], "NO_TLS");
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_node_without_a_key_has_no_login() {
    let site = Site::start().await;
    let refused = site.post("/login", json!({ "token": "belfry_x" })).await;
    assert_eq!(refused.error(StatusCode::BAD_REQUEST)["reason"], "NO_LOGIN");
    assert_eq!(site.get("/v1/whoami").await.head.status(), StatusCode::OK);
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_same_port_takes_tls() {
    let Guarded { site, keys, token, .. } = Guarded::start().await;
    let address = site.node.web.unwrap();
    let stream = machine::connect(address).await.unwrap();
    let (secured, _) = TrustedNodes::of(&keys.fingerprints()).connect(stream).await.unwrap();
    let (mut client, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(secured)).await.unwrap();
    tokio::spawn(connection);
    let request =
        Request::post(format!("https://{address}/login")).header("origin", format!("https://{address}"));
    let body = Full::<Bytes>::from(json!({ "token": token }).to_string());
    let answer = client.send_request(request.body(body).unwrap()).await.unwrap();
    assert_eq!(answer.status(), StatusCode::OK);
    assert!(answer.headers()["set-cookie"].to_str().unwrap().ends_with("; Secure"));
    answer.collect().await.unwrap();
    site.node.stop().await;
}
