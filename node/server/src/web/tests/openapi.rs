//! The OpenAPI document, compared with the node that serves it.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{Site, yearly};

/// Checks `required` and `oneOf` of a schema and of those within it, and that it knows each field.
fn check(document: &Value, schema: &Value, value: &Value, path: &str) {
    let schema = resolved(document, schema);
    let has_all = |schema: &Value| required(schema).all(|name| value.get(name).is_some());
    assert!(has_all(schema), "{path} needs {}: {value}", schema["required"]);
    if let Some(members) = schema["oneOf"].as_array() {
        assert_eq!(members.iter().filter(|member| has_all(member)).count(), 1, "{path}: {value}");
    }
    for (name, value) in value.as_object().into_iter().flatten() {
        let inner = schema["properties"].get(name).or(schema.get("additionalProperties"));
        check(
            document,
            inner.unwrap_or_else(|| panic!("{path} has no {name}")),
            value,
            &format!("{path}.{name}"),
        );
    }
    value.as_array().into_iter().flatten().for_each(|item| check(document, &schema["items"], item, path));
}

fn resolved<'a>(document: &'a Value, schema: &'a Value) -> &'a Value {
    schema["$ref"].as_str().map_or(schema, |reference| document.pointer(&reference[1..]).unwrap())
}

fn required(schema: &Value) -> impl Iterator<Item = &str> {
    schema["required"].as_array().into_iter().flatten().map(|name| name.as_str().unwrap())
}

/// OPENAPI-2
#[belfry_limit::test(paused)]
async fn the_examples_work_and_the_answers_fit_their_schemas() {
    // The example of a channel needs a mail server. It selects no schedule, so it sends nothing.
    let site = Site::start_by(|config| {
        (config.mail.server, config.mail.from) = ("127.0.0.1:0".into(), "belfry@example.org".into());
    })
    .await;
    let document = site.get("/openapi.json").await.json(StatusCode::OK);
    site.create("backup").await;
    let run =
        site.post("/v1/namespaces/default/schedules/backup:trigger", json!({})).await.json(StatusCode::OK);
    let run = run["name"].as_str().unwrap().rsplit('/').next().unwrap();
    // The other calls of an archive need its folder.
    let folder = "5f0c8a1d9b7e4c32";
    site.post("/v1/namespaces/default/archives/archive:register", json!({ "folder_id": folder }))
        .await
        .json(StatusCode::OK);
    let (mut examples, mut reads) = (0, 0);
    // The reads come last, and find the resources of the examples.
    for verb in [Method::PUT, Method::POST, Method::PATCH, Method::GET] {
        for (template, operations) in document["paths"].as_object().unwrap() {
            let Some(operation) = operations.get(verb.as_str().to_lowercase()) else { continue };
            let path = template
                .replace("{namespace}", "default")
                .replace("{schedule}", "backup")
                .replace("{run}", run);
            let path = path.replace(['{', '}'], "").replace(":read", &format!(":read?folder_id={folder}"));
            let Some(answer) = operation["responses"]["200"]["content"].get("application/json") else {
                continue;
            };
            if verb == Method::GET && !template.contains("{backfill}") && !template.contains("{repair}") {
                check(&document, &answer["schema"], &site.get(&path).await.json(StatusCode::OK), &path);
                reads += 1;
            }
            let body = &operation["requestBody"]["content"]["application/json"];
            for (name, example) in body["examples"].as_object().into_iter().flatten() {
                let is_creation = operation["operationId"] == "CreateSchedule";
                let path = if is_creation { format!("{path}?schedule_id={name}") } else { path.clone() };
                check(&document, &body["schema"], &example["value"], &path);
                for field in required(resolved(&document, &body["schema"])) {
                    let mut without = example["value"].clone();
                    without.as_object_mut().unwrap().remove(field);
                    site.ask(verb.clone(), &path, &[], without).await.error(StatusCode::BAD_REQUEST);
                }
                let done = site.ask(verb.clone(), &path, &[], example["value"].clone()).await;
                assert!(done.warnings().is_empty() && !done.text.contains("\"error\""), "{path}: {done:?}");
                check(&document, &answer["schema"], &done.json(StatusCode::OK), &path);
                examples += 1;
            }
        }
    }
    assert!(examples >= 18 && reads >= 20, "{examples} examples, {reads} reads");
    let previewed = site.post("/v1/namespaces/default/schedules?schedule_id=a&validate_only", yearly()).await;
    check(
        &document,
        &document["components"]["schemas"]["Schedule"],
        &previewed.json(StatusCode::OK),
        "preview",
    );

    let schemas = &document["components"]["schemas"];
    assert_eq!(
        schemas["ScheduleInput"]["required"],
        json!(["target"]),
        "a downstream schedule needs no timing"
    );
    assert!(required(&schemas["Schedule"]).any(|name| name == "state"));
    assert_eq!(schemas["Schedule"]["properties"]["state"]["readOnly"], true);
    assert_eq!(schemas["Target"]["oneOf"].as_array().unwrap().len(), 4);
    let patch = &document["paths"]["/v1/namespaces/{namespace}/schedules/{schedule}"]["patch"];
    assert!(
        patch["responses"]["412"].is_object() && patch["responses"]["200"]["headers"]["ETag"].is_object()
    );
    assert!(
        ["If-Match", "Idempotency-Key"].iter().all(|name| patch["parameters"].to_string().contains(name))
    );
    site.node.stop().await;
}

#[test]
fn every_public_file_names_its_package_for_go_and_java() {
    for file in belfry_proto::descriptors().files().filter(|file| file.package_name() == "belfry.v1") {
        let options = file.file_descriptor_proto().options.clone().unwrap_or_default();
        let named = (options.go_package(), options.java_package(), options.java_multiple_files());
        assert_eq!(named, ("belfry/v1;belfryv1", "belfry.v1", true), "{}", file.name());
    }
}
