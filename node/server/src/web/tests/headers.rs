//! `Idempotency-Key`, `ETag` and `If-Match`.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{Site, yearly};
use crate::web::rules::Rules;

const TICK: &str = "/v1/namespaces/default/schedules/tick";
const TRIGGER: &str = "/v1/namespaces/default/schedules/tick:trigger";

impl Site {
    async fn runs(&self) -> usize {
        self.get(&format!("{TICK}/runs")).await.json(StatusCode::OK)["runs"].as_array().map_or(0, Vec::len)
    }
}

#[belfry_limit::test(paused)]
async fn a_key_is_the_request_id() {
    let site = Site::start().await;
    site.create("tick").await;
    let trigger = async |key: &str, body: Value| {
        site.ask(Method::POST, TRIGGER, &[("idempotency-key", key)], body).await
    };
    let (uuid, long) = ("8e03978e-40d5-43e8-bc93-6894a57f9324", "order/".repeat(40));
    let first = trigger(uuid, json!({})).await.json(StatusCode::OK);
    for again in [
        trigger(uuid, Value::Null).await,
        trigger(&format!("\"{uuid}\""), json!({ "request_id": uuid })).await,
        site.post(TRIGGER, json!({ "requestId": uuid })).await,
    ] {
        assert_eq!(again.json(StatusCode::OK)["name"], first["name"]);
    }
    assert_eq!(site.runs().await, 1);
    // Long keys that differ only at their end are different keys.
    for key in
        [format!("{long}1"), format!("{long}1"), format!("{long}2"), r#"a "b""#.into(), r#""a \"b\"""#.into()]
    {
        assert!(trigger(&key, json!({})).await.warnings().is_empty());
    }
    assert_eq!(site.runs().await, 4);

    let other = trigger(uuid, json!({ "actor": "ann" })).await.error(StatusCode::UNPROCESSABLE_ENTITY);
    assert_eq!((&other["code"], &other["reason"]), (&json!(422), &json!("REQUEST_ID_REUSED")));
    site.post(TRIGGER, json!({ "request_id": uuid, "actor": "ann" })).await.error(StatusCode::BAD_REQUEST);
    let beside_an_id = trigger("of a library", json!({ "request_id": uuid })).await;
    assert!(beside_an_id.warnings()[0].contains("has another request_id"), "{:?}", beside_an_id.warnings());
    assert_eq!(beside_an_id.json(StatusCode::OK)["name"], first["name"]);
    for keys in [&[""][..], &["\"\""], &["\"k"], &["k", "l"]] {
        let headers: Vec<_> = keys.iter().map(|key| ("idempotency-key", *key)).collect();
        let error = site.ask(Method::POST, TRIGGER, &headers, json!({})).await.error(StatusCode::BAD_REQUEST);
        assert_eq!(error["reason"], "INVALID_IDEMPOTENCY_KEY", "{keys:?}");
    }
    assert_eq!(site.runs().await, 4);
    site.node.stop().await;
}

/// HEADER-1
#[belfry_limit::test(paused)]
async fn a_key_covers_a_batch_and_is_named_where_it_has_no_effect() {
    let site = Site::start().await;
    let key = [("idempotency-key", "k")];
    let item = |id: &str| json!({ "parent": "namespaces/default", "schedule_id": id, "schedule": yearly() });
    for _try in 0..2 {
        let batch = json!({ "requests": [item("tick"), item("tock")] });
        let made =
            site.ask(Method::POST, "/v1/schedules:batchCreate", &key, batch).await.json(StatusCode::OK);
        assert!(made["results"].as_array().unwrap().iter().all(|one| one["schedule"].is_object()), "{made}");
    }
    let read = site.ask(Method::GET, TICK, &key, Value::Null).await;
    assert_eq!(read.warnings(), ["Idempotency-Key was ignored: GetSchedule changes nothing"]);
    let removed = site.ask(Method::DELETE, "/v1/cluster/members/9", &key, Value::Null).await;
    let expected =
        "Idempotency-Key was ignored: RemoveMember has no request_id, and is carried out each time";
    assert_eq!(removed.warnings(), [expected]);
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn if_match_guards_every_resource_with_an_etag() {
    let site = Site::start().await;
    for (verb, path, query, mut body) in [
        (Method::PATCH, TICK, "?allow_missing=true", yearly()),
        (Method::PUT, "/v1/namespaces/default/calendars/c", "", json!({ "days": ["*-12-25"] })),
        (Method::PUT, "/v1/pools/p", "", json!({})),
        (Method::PUT, "/v1/namespaces/n", "", json!({})),
        (Method::PUT, "/v1/accounts/a", "", json!({})),
    ] {
        let mut count = 0;
        let mut write = async |headers: &[(&str, &str)]| {
            count += 1;
            body["description"] = count.to_string().into();
            site.ask(verb.clone(), &format!("{path}{query}"), headers, body.clone()).await
        };
        for missing in ["*", "\"7\""] {
            write(&[("if-match", missing)]).await.error(StatusCode::PRECONDITION_FAILED);
        }
        site.get(path).await.error(StatusCode::NOT_FOUND);
        let made = write(&[]).await;
        let old = made.header("etag").to_owned();
        assert_eq!(old, made.json(StatusCode::OK)["etag"].to_string(), "{path}");
        let mut etag = old.clone();
        for form in ["TAG", "W/TAG", "\"1\", \"x\", TAG", "*"] {
            let changed = write(&[("if-match", &form.replace("TAG", &etag))]).await;
            assert!(changed.warnings().is_empty() && changed.header("etag") != etag, "{path} {form}");
            etag = changed.header("etag").to_owned();
        }
        for stale in [&old, "\"0\"", "\"x\", \"1\"", "\"*\"", ""] {
            let error = write(&[("if-match", stale)]).await.error(StatusCode::PRECONDITION_FAILED);
            assert_eq!(error["metadata"]["etag"].to_string(), etag, "{path} {stale}");
            let deleted = site.ask(Method::DELETE, path, &[("if-match", stale)], Value::Null).await;
            assert_eq!(deleted.error(StatusCode::PRECONDITION_FAILED)["code"], 412);
        }
        assert_eq!(site.get(path).await.header("etag"), etag);
        site.ask(Method::DELETE, path, &[("if-match", &etag)], Value::Null).await.json(StatusCode::OK);
        site.ask(Method::DELETE, path, &[("if-match", &etag)], Value::Null)
            .await
            .error(StatusCode::NOT_FOUND);
    }
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn if_match_goes_together_with_the_field_and_with_a_key() {
    let site = Site::start().await;
    let old = site.create("tick").await["etag"].clone();
    let patch =
        async |headers: &[(&str, &str)], body: Value| site.ask(Method::PATCH, TICK, headers, body).await;
    let list = format!("\"1\", {old}");
    let headers = [("if-match", list.as_str()), ("idempotency-key", "k")];
    let new = patch(&headers, json!({ "priority": 1 })).await.json(StatusCode::OK)["etag"].clone();
    assert_eq!(patch(&headers, json!({ "priority": 1 })).await.json(StatusCode::OK)["etag"], new);

    let (old_tag, new_tag) = (old.to_string(), new.to_string());
    patch(&[], json!({ "priority": 2, "etag": old })).await.error(StatusCode::CONFLICT);
    for (header, field) in [(&*old_tag, &new), (&new_tag, &old), (&old_tag, &old), ("*", &old)] {
        patch(&[("if-match", header)], json!({ "priority": 2, "etag": field }))
            .await
            .error(StatusCode::PRECONDITION_FAILED);
    }
    let (pause, reason) = (format!("{TICK}:pause"), json!({ "reason": "r" }));
    site.ask(Method::POST, &pause, &[("if-match", &old_tag)], reason)
        .await
        .error(StatusCode::PRECONDITION_FAILED);
    patch(&[("if-match", &new_tag)], json!({ "priority": 2, "etag": new })).await.json(StatusCode::OK);
    patch(&[("if-match", &["\"1\""; 9].join(","))], json!({ "priority": 3 }))
        .await
        .error(StatusCode::BAD_REQUEST);

    // A caller with `*` has not seen the pause of a pool, so the pause stays. The write can be repeated, too.
    site.ask(Method::PUT, "/v1/pools/p", &[], json!({ "pause": { "reason": "r" } }))
        .await
        .json(StatusCode::OK);
    for _try in 0..2 {
        let headers = [("if-match", "*"), ("idempotency-key", "l")];
        let pool =
            site.ask(Method::PUT, "/v1/pools/p", &headers, json!({ "slots": 2 })).await.json(StatusCode::OK);
        assert_eq!((&pool["slots"], &pool["pause"]["reason"]), (&json!(2), &json!("r")));
    }
    site.node.stop().await;
}

/// HEADER-1, HEADER-2
#[belfry_limit::test(paused)]
async fn a_precondition_is_checked_or_refused_and_no_read_is_cached() {
    let site = Site::start().await;
    let etag = site.create("tick").await["etag"].to_string();
    let date = ("if-unmodified-since", "Sat, 01 Jan 2000 00:00:00 GMT");
    for (verb, path, header) in [
        (Method::POST, TRIGGER, ("if-match", etag.as_str())),
        (Method::POST, "/v1/namespaces/default/schedules?schedule_id=b", ("if-match", "*")),
        (Method::POST, "/v1/schedules:batchDelete", ("if-match", "*")),
        (Method::PUT, "/v1/pools/p", ("if-none-match", "*")),
        (Method::DELETE, TICK, date),
    ] {
        let error = site.ask(verb, path, &[header], Value::Null).await.error(StatusCode::BAD_REQUEST);
        assert_eq!(error["reason"], "UNSUPPORTED_PRECONDITION", "{path}");
    }
    assert_eq!(site.runs().await, 0);

    site.post(TRIGGER, json!({})).await.json(StatusCode::OK);
    let read = site.ask(Method::GET, TICK, &[("if-none-match", &etag)], Value::Null).await;
    assert_eq!(read.json(StatusCode::OK)["status"]["due_count"], 1);
    assert_eq!((read.header("etag"), read.header("cache-control")), (&*etag, "no-store"));
    let read = site.ask(Method::GET, TICK, &[("if-match", "\"1\"")], Value::Null).await;
    assert_eq!(read.warnings(), ["If-Match was ignored: only changes have preconditions"]);
    site.ask(Method::DELETE, TICK, &[("if-match", &etag), date], Value::Null).await.json(StatusCode::OK);
    site.node.stop().await;
}

/// The manual names them.
#[test]
fn few_changes_take_no_key() {
    let rules = Rules::read(belfry_proto::descriptors());
    let without = rules.iter().filter(|rule| rule.is_change && !rule.takes_key());
    let mut names: Vec<_> = without.map(|rule| rule.method.name()).collect();
    names.sort_unstable();
    assert_eq!(
        names.join(" "),
        "AddMember ConfirmSnapshot CreateSession DrainExecutor EndSession RaiseFeatureLevel RemoveMember ResumeCluster TestChannel TransferLeadership"
    );
}
