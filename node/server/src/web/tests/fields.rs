//! Fields in camelCase, and fields that a call ignores.

use belfry_document::marks;
use belfry_schedule::Mask;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{Site, yearly};

const SCHEDULES: &str = "/v1/namespaces/default/schedules";
const TICK: &str = "/v1/namespaces/default/schedules/tick";

/// SPELLING-1, SPELLING-2
#[belfry_limit::test(paused)]
async fn camel_case_is_taken_in_bodies_queries_and_masks() {
    let site = Site::start().await;
    let schedule = json!({
        "timing": { "include": [{ "atTime": "2097-07-01T09:00:00Z" }], "timeZone": "Europe/Berlin" },
        "target": { "command": { "shell": "x", "stdinBase64": "/w==", "environment": { "workingDirectory": "a" } } },
        "executorLabels": { "timeZone": "b" },
    });
    let made = site.post(&format!("{SCHEDULES}?scheduleId=tick"), schedule).await;
    let made = made.json(StatusCode::OK);
    let command = json!({ "shell": "x", "stdin_base64": "/w==", "environment": { "workingDirectory": "a" } });
    assert_eq!(
        (&made["target"]["command"], &made["executor_labels"]),
        (&command, &json!({ "timeZone": "b" }))
    );

    let patch =
        async |query: &str, body: Value| site.ask(Method::PATCH, &format!("{TICK}{query}"), &[], body).await;
    patch("", json!({ "policies": { "retry": { "maxAttempts": 3 } } })).await.json(StatusCode::OK);
    let masked =
        patch("?updateMask=policies.attemptTimeout", json!({ "policies": { "attemptTimeout": "1m" } })).await;
    assert!(masked.warnings().is_empty());
    let item = json!({ "schedule": { "name": made["name"], "maxRuns": 4 }, "updateMask": "maxRuns" });
    site.post("/v1/schedules:batchUpdate", json!({ "requests": [item] })).await.json(StatusCode::OK);
    let listed = site.get(&format!("{SCHEDULES}?pageSize=1&withWords")).await.json(StatusCode::OK);
    for (pointer, expected) in [
        ("/policies/retry/max_attempts", json!(3)),
        ("/policies/attempt_timeout", json!("60s")),
        ("/max_runs", json!(4)),
        ("/timing/time_zone", json!("Europe/Berlin")),
    ] {
        assert_eq!(listed["schedules"][0].pointer(pointer), Some(&expected), "{pointer}");
    }

    for (answer, field) in [
        (
            patch("", json!({ "timing": { "timeZone": "UTC", "time_zone": "UTC" } })).await,
            "schedule.timing.time_zone",
        ),
        (site.get(&format!("{SCHEDULES}?pageSize=1&page_size=1")).await, "page_size"),
        (patch("", json!({ "priority": 1, "maxRun": 1 })).await, "schedule.maxRun"),
    ] {
        assert_eq!(answer.error(StatusCode::BAD_REQUEST)["fields"][0]["field"], field);
    }
    site.node.stop().await;
}

/// IGNORED-1, WARNING-1
#[belfry_limit::test(paused)]
async fn an_ignored_field_is_named_with_the_way_to_change_it() {
    let site = Site::start().await;
    site.create("tick").await;
    for (query, body, expected) in [
        ("", json!({ "state": "PAUSED" }), "ignored `state` (output only): call :pause or :resume"),
        ("", json!({ "state": "ACTIVE", "name": "tick" }), ""),
        (
            "",
            json!({ "pause": { "reason": "r" } }),
            "ignored `pause` (used only at the creation): call :pause or :resume",
        ),
        (
            "",
            json!({ "uid": "u", "generation": 9 }),
            "ignored `uid`, `generation` (output only): leave such fields out",
        ),
        ("", json!({ "prioritý": null }), "ignored `prioritý` (unknown, and null): check the spelling"),
        (
            "?update_mask=description,policies.retry",
            json!({ "pool": "default", "priority": 1, "policies": { "retry": { "max_attempts": 2 }, "cancel_grace": null } }),
            "ignored `priority`, `policies.cancel_grace` (not in update_mask): extend the mask, or leave it out",
        ),
    ] {
        let mut body = body;
        body["description"] = "d".into();
        let answer = site.ask(Method::PATCH, &format!("{TICK}{query}"), &[], body).await;
        assert_eq!(answer.warnings().join("\n"), expected.replace('ý', "?"));
        let changed = answer.json(StatusCode::OK);
        assert_eq!(changed["status"]["warnings"][0].as_str().unwrap_or_default(), expected);
        assert_eq!((&changed["state"], &changed["description"]), (&json!("ACTIVE"), &json!("d")));
    }
    assert_eq!(site.get(TICK).await.json(StatusCode::OK)["status"]["warnings"], Value::Null);
    let of_another = json!({ "name": "namespaces/default/schedules/tock", "description": "of tock" });
    site.ask(Method::PATCH, TICK, &[], of_another).await.error(StatusCode::BAD_REQUEST);
    let alone = site.ask(Method::PATCH, TICK, &[], json!({ "state": "PAUSED" })).await;
    assert!(alone.error(StatusCode::BAD_REQUEST).to_string().contains("call :pause"), "{}", alone.text);

    let mut named = yearly();
    named["name"] = "tock".into();
    let error = site.post(SCHEDULES, named.clone()).await.error(StatusCode::BAD_REQUEST);
    assert!(error["message"].as_str().unwrap().starts_with("schedule_id: is required"), "{error}");
    named["pause"] = json!({ "reason": "r" });
    let upsert =
        site.ask(Method::PATCH, &format!("{SCHEDULES}/tock?allow_missing"), &[], named.clone()).await;
    assert!(upsert.warnings().is_empty(), "{:?}", upsert.warnings());
    named["etag"] = "7".into();
    let made = site.post(&format!("{SCHEDULES}?schedule_id=other"), named).await;
    assert!(
        matches!(made.warnings()[..], [name, etag] if name.contains("`name`") && etag.contains("`etag`"))
    );

    let pool = site.ask(Method::PUT, "/v1/pools/p", &[], json!({ "running_count": 3 })).await;
    assert_eq!(pool.warnings(), ["ignored `running_count` (output only): leave such fields out"]);
    site.node.stop().await;
}

/// IGNORED-2
#[belfry_limit::test(paused)]
async fn a_resource_that_was_read_goes_back_without_a_warning() {
    let site = Site::start().await;
    site.create("tick").await;
    site.post(&format!("{TICK}:pause"), json!({ "reason": "r" })).await.json(StatusCode::OK);
    site.ask(Method::PUT, "/v1/pools/p", &[], json!({ "pause": { "reason": "r" } }))
        .await
        .json(StatusCode::OK);
    for (verb, path, query, field, value) in [
        (Method::PATCH, TICK, "", "target", json!({ "command": { "shell": "x" } })),
        (Method::PATCH, TICK, "?update_mask=priority", "priority", json!(9)),
        (Method::PUT, "/v1/pools/p", "", "slots", json!(9)),
    ] {
        let mut read = site.get(path).await.json(StatusCode::OK);
        read[field] = value.clone();
        let written = site.ask(verb, &format!("{path}{query}"), &[], read).await;
        assert_eq!(written.warnings(), [""; 0]);
        assert_eq!(written.json(StatusCode::OK)[field], value);
    }
    let mut read = site.get(TICK).await.json(StatusCode::OK);
    read["state"] = "ACTIVE".into();
    let written = site.ask(Method::PATCH, TICK, &[], read).await;
    assert_eq!(written.warnings(), ["ignored `state` (output only): call :pause or :resume"]);
    site.node.stop().await;
}

/// WARNING-2
#[belfry_limit::test(paused)]
async fn each_item_of_a_batch_has_its_warnings_and_the_head_stays_small() {
    let site = Site::start().await;
    let mut schedule = yearly();
    schedule["state"] = "PAUSED".into();
    let item = |id: usize| json!({ "parent": "namespaces/default", "schedule_id": format!("s{id}"), "schedule": schedule });
    let made = site
        .post("/v1/schedules:batchCreate", json!({ "requests": (0..60).map(item).collect::<Value>() }))
        .await;
    let (warnings, expected) = (made.warnings(), "ignored `state` (output only): call :pause or :resume");
    assert_eq!(warnings[1], format!("requests[1]: {expected}"));
    assert_eq!(
        *warnings.last().unwrap(),
        format!("{} more warnings are not shown here", 61 - warnings.len())
    );
    assert_eq!(made.json(StatusCode::OK)["results"][59]["schedule"]["status"]["warnings"], json!([expected]));
    site.node.stop().await;
}

#[test]
fn the_marks_name_the_fields_that_no_update_changes() {
    for field in belfry_proto::descriptors().get_message_by_name("belfry.v1.Schedule").unwrap().fields() {
        let is_fixed = marks(&field).output_only
            || marks(&field).create_only
            || ["name", "etag"].contains(&field.name());
        assert_ne!(Mask::takes(field.name()), is_fixed, "{}", field.name());
    }
}
