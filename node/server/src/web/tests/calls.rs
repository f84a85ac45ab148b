//! Calls of the API as JSON.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{Site, yearly};
use crate::web::rules::{Rules, Segment};

#[belfry_limit::test(paused)]
async fn a_schedule_lives_its_life_as_json() {
    let site = Site::start().await;
    let created = site.create("tick").await;
    assert_eq!(created["name"], "namespaces/default/schedules/tick");
    assert_eq!(created["state"], "ACTIVE");

    let path = "/v1/namespaces/default/schedules/tick";
    let paused = site.post(&format!("{path}:pause"), json!({ "reason": "holidays" })).await;
    assert_eq!(paused.json(StatusCode::OK)["pause"]["reason"], "holidays");
    let run = site.post(&format!("{path}:trigger"), json!({ "actor": "ann" })).await.json(StatusCode::OK);
    assert_eq!((&run["state"], &run["actor"]), (&json!("DUE"), &json!("ann")));
    let name = run["name"].as_str().unwrap();
    assert_eq!(site.get(&format!("/v1/{name}")).await.json(StatusCode::OK)["name"], run["name"]);
    let page = site.get(&format!("{path}/runs?page_size=5&states=DUE")).await.json(StatusCode::OK);
    assert_eq!(page["runs"][0]["name"], run["name"]);

    let deleted = site.send(site.request(Method::DELETE, path), "").await;
    assert_eq!(deleted.json(StatusCode::OK), json!({}));
    let gone = site.get(path).await.error(StatusCode::NOT_FOUND);
    assert_eq!((&gone["code"], &gone["status"]), (&json!(404), &json!("NOT_FOUND")));
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_patch_changes_what_its_body_has() {
    let site = Site::start().await;
    site.create("tick").await;
    let path = "/v1/namespaces/default/schedules/tick";
    let patch = json!({ "policies": { "attempt_timeout": "1h", "start_deadline": "5400s" } });
    let patched = site.send(site.request(Method::PATCH, path), patch.to_string()).await;
    let patched = patched.json(StatusCode::OK);
    assert_eq!(patched["policies"]["attempt_timeout"], "3600s");
    assert_eq!(patched["policies"]["start_deadline"], "5400s");
    assert_eq!(patched["target"]["handler"]["handler"], "bill");
    let nothing = site.send(site.request(Method::PATCH, path), "{}").await;
    assert_eq!(nothing.error(StatusCode::BAD_REQUEST)["fields"][0]["field"], "schedule");
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_patch_turns_a_cron_rule_that_looks_like_quartz_into_one() {
    let site = Site::start().await;
    site.create("tick").await;
    let path = "/v1/namespaces/default/schedules/tick";
    let patch = async |dialect: &str| {
        let patch = json!({ "timing": { "include": [{ dialect: { "expression": "0 0 9 ? * 2-6" } }] } });
        let patched =
            site.send(site.request(Method::PATCH, path), patch.to_string()).await.json(StatusCode::OK);
        assert_eq!(patched["timing"]["include"][0][dialect]["expression"], "0 0 9 ? * 2-6");
        patched["status"]["warnings"][0].as_str().unwrap_or_default().to_owned()
    };
    assert!(patch("cron").await.contains("Tuesday to Saturday here, but Monday to Friday in Quartz"));
    assert_eq!(patch("quartz").await, "");
    let described = site.get("/openapi.json").await.json(StatusCode::OK);
    assert_eq!(described["components"]["schemas"]["Quartz"]["properties"]["expression"]["type"], "string");
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_time_without_an_offset_is_refused() {
    let site = Site::start().await;
    let create = async |at: &str| {
        let timing = json!({ "include": [{ "at_time": at }], "time_zone": "Europe/Berlin" });
        let schedule = json!({ "timing": timing, "target": yearly()["target"] });
        site.post("/v1/namespaces/default/schedules?schedule_id=a", schedule).await
    };
    let message = create("2097-07-01T09:00").await.error(StatusCode::BAD_REQUEST)["message"].to_string();
    assert!(message.contains("timing.include[0].at_time: `2097-07-01T09:00` has no offset"), "{message}");
    let made = create("2097-07-01T09:00:00+02:00").await.json(StatusCode::OK);
    assert_eq!(made["timing"]["include"][0]["at_time"], "2097-07-01T07:00:00Z");
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn all_mistakes_are_named_at_once() {
    let site = Site::start().await;
    let mut schedule = yearly();
    schedule["timing"]["include"][0]["cron"]["expresion"] = "* * * * *".into();
    schedule["policies"] = json!({ "attempt_timeout": "soon", "overlap_policy": "WAIT" });
    let path = "/v1/namespaces/default/schedules?schedule_id=tick&requestid=7";
    let error = site.post(path, schedule).await.error(StatusCode::BAD_REQUEST);
    let fields: Vec<_> =
        error["fields"].as_array().unwrap().iter().map(|one| one["field"].as_str().unwrap()).collect();
    let expected = [
        "requestid",
        "schedule.policies.attempt_timeout",
        "schedule.policies.overlap_policy",
        "schedule.timing.include[0].cron.expresion",
    ];
    let mut sorted = fields.clone();
    sorted.sort_unstable();
    assert_eq!(sorted, expected, "{error}");
    assert!(error.to_string().contains("did you mean `expression`?"), "{error}");
    assert!(error.to_string().contains("did you mean `request_id`?"), "{error}");
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_body_that_is_no_json_is_refused() {
    let site = Site::start_by(|config| config.limits.message_bytes_max = 4 << 20).await;
    let path = "/v1/namespaces/default/schedules?schedule_id=tick";
    for (body, reason) in [("{", "INVALID_JSON"), ("[]", "INVALID_JSON"), ("\"x\"", "INVALID_JSON")] {
        let answer = site.send(site.request(Method::POST, path), body).await;
        assert_eq!(answer.error(StatusCode::BAD_REQUEST)["reason"], reason, "{body}");
    }
    let large = site.send(site.request(Method::POST, path), vec![b' '; (4 << 20) + 1]).await;
    assert_eq!(large.error(StatusCode::PAYLOAD_TOO_LARGE)["reason"], "BODY_TOO_LARGE");
    let unknown = site.get("/v1/jobs").await;
    assert_eq!(unknown.error(StatusCode::NOT_FOUND)["reason"], "NO_SUCH_PATH");
    let verb = site.send(site.request(Method::PUT, "/v1/cluster"), "").await;
    assert_eq!(verb.error(StatusCode::METHOD_NOT_ALLOWED)["reason"], "NO_SUCH_METHOD");
    assert_eq!(verb.header("allow"), "GET");
    site.node.stop().await;
}

/// PATH-1
#[belfry_limit::test(paused)]
async fn every_method_answers_as_json() {
    let site = Site::start().await;
    let rules = Rules::read(belfry_proto::descriptors());
    let unary = rules.iter().filter(|rule| !rule.method.is_server_streaming());
    let mut succeeded = 0;
    for rule in unary {
        let parts = rule.segments.iter().map(|segment| match segment {
            Segment::Literal(text) => format!("/{text}"),
            Segment::Any => "/9".to_owned(),
        });
        let action = rule.action.iter().map(|action| format!(":{action}"));
        let path = parts.chain(action).collect::<String>();
        let body = if rule.verb == Method::GET || rule.verb == Method::DELETE { "" } else { "{}" };
        let answer = site.send(site.request(rule.verb.clone(), &path), body).await;
        let (status, json): (_, Value) = (answer.head.status(), serde_json::from_str(&answer.text).unwrap());
        let name = rule.method.name();
        assert_ne!(status, StatusCode::INTERNAL_SERVER_ERROR, "{name}: {json}");
        assert_eq!(status.is_success(), json["error"].is_null(), "{name}: {json}");
        // The API itself has refused the call, and not the way to it.
        assert_eq!(status.is_success(), json["error"]["status"].is_null(), "{name}: {json}");
        succeeded += usize::from(status.is_success());
    }
    assert!(succeeded > 10, "only {succeeded} calls succeeded");
    site.node.stop().await;
}
