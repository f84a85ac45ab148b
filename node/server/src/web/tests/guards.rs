//! WEB-1 and WEB-2, and the files of the dashboard.

use http::{Method, StatusCode};

use super::{Site, yearly};

const CREATE: &str = "/v1/namespaces/default/schedules?schedule_id=tick";

/// WEB-1
#[belfry_limit::test(paused)]
async fn a_name_that_is_not_ours_is_refused() {
    let site = Site::start_by(|config| config.web.hosts = vec!["belfry.example.com".to_owned()]).await;
    let answer = async |host: &str| {
        let request = site.request(Method::GET, "/v1/namespaces").header("host", host);
        site.send(request, "").await.head.status()
    };
    for host in
        ["evil.example", "belfry.example.com.evil.example", "127.0.0.1.evil.example:7403", "user@localhost:1"]
    {
        assert_eq!(answer(host).await, StatusCode::MISDIRECTED_REQUEST, "{host}");
    }
    for host in ["localhost:7403", "127.0.0.1", "[::1]:7403", "Belfry.Example.com", "belfry.example.com:8443"]
    {
        assert_eq!(answer(host).await, StatusCode::OK, "{host}");
    }
    site.node.stop().await;
}

/// WEB-2
#[belfry_limit::test(paused)]
async fn a_page_of_another_site_changes_nothing() {
    let site = Site::start().await;
    let own = format!("http://{}", site.node.web.unwrap());
    let answer = async |name: &str, value: &str| {
        let request = site.request(Method::POST, CREATE).header(name, value);
        site.send(request, yearly().to_string()).await
    };
    for (name, value) in [
        ("sec-fetch-site", "cross-site"),
        ("sec-fetch-site", "same-site"),
        ("origin", "http://evil.example"),
        ("origin", "null"),
    ] {
        assert_eq!(answer(name, value).await.error(StatusCode::FORBIDDEN)["reason"], "CROSS_SITE", "{value}");
    }
    assert_eq!(site.get("/v1/namespaces/default/schedules/tick").await.head.status(), StatusCode::NOT_FOUND);
    assert_eq!(answer("origin", &own).await.head.status(), StatusCode::OK);
    assert_eq!(answer("sec-fetch-site", "same-origin").await.head.status(), StatusCode::CONFLICT);
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_dashboard_is_there_and_may_run_no_foreign_script() {
    let site = Site::start().await;
    let page = site.get("/").await;
    assert!(page.text.contains("Belfry"));
    assert_eq!(page.header("content-type"), "text/html; charset=utf-8");
    let policy = page.header("content-security-policy");
    assert!(policy.contains("script-src 'self'; style-src 'self';"), "{policy}");
    assert_eq!(site.get("/base.css").await.header("content-type"), "text/css; charset=utf-8");
    let again = site.request(Method::GET, "/").header("if-none-match", page.header("etag"));
    assert_eq!(site.send(again, "").await.head.status(), StatusCode::NOT_MODIFIED);
    let compressed =
        site.open(site.request(Method::GET, "/app.js").header("accept-encoding", "gzip, br"), "").await;
    assert_eq!(compressed.headers()["content-encoding"], "gzip");
    assert_eq!(site.get("/../Cargo.toml").await.head.status(), StatusCode::NOT_FOUND);
    site.node.stop().await;
}
