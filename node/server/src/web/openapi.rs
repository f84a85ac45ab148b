//! The description of the API for programs: OpenAPI 3.1, made from the contract with its comments.
//!
//! Clients are generated from this description. Protobuf's JSON mapping would not fit, because it encodes bytes differently.
//!
//! - OPENAPI-1: every path that is answered is in it, and every reference leads to a schema.
//! - OPENAPI-2: `required` follows from the marks of the contract, and holds wherever a schema is used. So a message
//!   has up to three schemas: `Schedule` in answers, `ScheduleInput` in requests, and `SchedulePartial`.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use belfry_document::{BASE64, marks};
use belfry_proto::v1 as pb;
use prost_reflect::{EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

use super::rules::{BodyOf, Rule, Rules, Segment};
use super::spelling::message_in;

/// The document for all paths.
pub(super) fn document(rules: &Rules) -> Value {
    let mut schemas =
        Schemas { comments: belfry_proto::comments(), named: BTreeMap::new(), wanted: Vec::new() };
    let mut paths: BTreeMap<String, Map<String, Value>> = BTreeMap::new();
    let mut ids = BTreeSet::new();
    for rule in rules.iter() {
        let (path, mut operation) = schemas.operation(rule);
        // A method with two paths is two operations.
        let id = rule.method.name();
        let id = if ids.insert(id.to_owned()) { id.to_owned() } else { format!("{id}OfParent") };
        operation["operationId"] = id.into();
        paths.entry(path).or_default().insert(rule.verb.as_str().to_lowercase(), operation);
    }
    schemas.describe_wanted();
    schemas.named.insert("Error".to_owned(), error());
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Belfry",
            "version": env!("CARGO_PKG_VERSION"),
            "summary": "A distributed cron.",
            "description": "Requests may also have their field names in camelCase. Answers leave out fields without a value.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        // Relative to this document, so that it is right behind a proxy, too.
        "servers": [{ "url": "." }],
        "security": [{}, { "token": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas.named,
            "parameters": request_headers(),
            "headers": answer_headers(),
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
    })
}

/// The schemas of messages and enums, by name.
struct Schemas {
    comments: HashMap<(String, Vec<i32>), String>,
    named: BTreeMap<String, Value>,
    /// Messages that are referred to and not described yet.
    wanted: Vec<(MessageDescriptor, MessageRole)>,
}

/// The place of a message, which decides the fields that it must have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum MessageRole {
    Answer,
    Input,
    /// In a PATCH, or in a shortened answer.
    Partial,
}

impl MessageRole {
    fn needs(self, field: &FieldDescriptor) -> bool {
        let marks = marks(field);
        match self {
            Self::Answer => marks.required || marks.always_set,
            Self::Input => marks.required,
            Self::Partial => false,
        }
    }

    /// The use of the message in a field.
    fn within(self, field: &FieldDescriptor) -> Self {
        match self {
            _ if marks(field).partial => Self::Partial,
            // Lists and members of a oneof are replaced whole.
            Self::Partial if field.is_list() || field.containing_oneof().is_some() => Self::Input,
            same => same,
        }
    }

    /// Returns true if a message has the same schema in both uses.
    fn is_like(self, other: Self, message: &MessageDescriptor) -> bool {
        message.fields().all(|field| {
            let inner = message_in(&field);
            self.needs(&field) == other.needs(&field)
                && inner.is_none_or(|inner| self.within(&field).is_like(other.within(&field), &inner))
        })
    }

    /// The name of a message's schema in this use.
    fn name(self, message: &MessageDescriptor) -> String {
        let suffix = match self {
            _ if self.is_like(Self::Answer, message) => "",
            Self::Partial if !self.is_like(Self::Input, message) => "Partial",
            Self::Answer | Self::Input | Self::Partial => "Input",
        };
        schema_name(message.full_name()) + suffix
    }
}

impl Schemas {
    /// The path of a rule in the form of OpenAPI, and what it says about the method.
    fn operation(&mut self, rule: &Rule) -> (String, Value) {
        let (path, mut parameters) = path(rule);
        let input = rule.method.input();
        let is_in_path =
            |field: &FieldDescriptor| rule.captures.iter().any(|capture| capture.field == field.name());
        let rest: Vec<_> = input.fields().filter(|field| !is_in_path(field)).collect();
        let mut operation = json!({
            "tags": [rule.method.parent_service().name().trim_end_matches("Service")],
            "description": self.comment(&rule.method.parent_file(), rule.method.path()),
        });
        match &rule.body {
            BodyOf::Request => {
                let is_required = rest.iter().any(|field| MessageRole::Input.needs(field));
                operation["requestBody"] =
                    request_body(rule, self.object(&rest, MessageRole::Input), is_required);
            }
            BodyOf::Field(body) => {
                let (body, query): (Vec<_>, Vec<_>) =
                    rest.into_iter().partition(|field| field.name() == body);
                operation["requestBody"] = request_body(rule, self.field(&body[0], MessageRole::Input), true);
                parameters.extend(query.iter().filter_map(|field| self.parameter(field)));
            }
            BodyOf::Nothing => parameters.extend(rest.iter().filter_map(|field| self.parameter(field))),
        }
        let answer = self.message(&rule.method.output(), MessageRole::Answer);
        let content = if rule.method.is_server_streaming() {
            json!({ "application/x-ndjson": { "schema": answer }, "text/event-stream": { "schema": { "type": "string" } } })
        } else {
            json!({ "application/json": { "schema": answer } })
        };
        let failed = |description: &str| {
            let schema = json!({ "$ref": "#/components/schemas/Error" });
            json!({ "description": description, "content": { "application/json": { "schema": schema } } })
        };
        let mut headers = json!({ "Belfry-Warning": { "$ref": "#/components/headers/Belfry-Warning" } });
        if rule.method.output().get_field_by_name("etag").is_some() {
            headers["ETag"] = json!({ "$ref": "#/components/headers/ETag" });
        }
        let mut responses =
            json!({ "200": { "description": "The answer.", "headers": headers, "content": content } });
        for (is_taken, header, status, description) in [
            (rule.etag_field().is_some(), "If-Match", "412", "If-Match does not name the current version."),
            (rule.takes_key(), "Idempotency-Key", "422", "The Idempotency-Key was used for another request."),
        ] {
            if is_taken {
                parameters.push(json!({ "$ref": format!("#/components/parameters/{header}") }));
                responses[status] = failed(description);
            }
        }
        responses["default"] = failed("An error.");
        operation["parameters"] = parameters.into();
        operation["responses"] = responses;
        (path, operation)
    }

    /// A field in the query. Messages need a body, unless their JSON is a text.
    fn parameter(&mut self, field: &FieldDescriptor) -> Option<Value> {
        let is_plain = match field.kind() {
            Kind::Message(message) => text_form(&message).is_some(),
            _other => true,
        };
        is_plain.then(|| {
            let mut schema = self.field(field, MessageRole::Input);
            let description = schema.as_object_mut().and_then(|schema| schema.remove("description"));
            let mut parameter = json!({ "name": field.name(), "in": "query", "schema": schema });
            if MessageRole::Input.needs(field) {
                parameter["required"] = true.into();
            }
            if let Some(description) = description {
                parameter["description"] = description;
            }
            parameter
        })
    }

    /// The schema of a field, with its comment.
    fn field(&mut self, field: &FieldDescriptor, used: MessageRole) -> Value {
        let used = used.within(field);
        let mut schema = if field.is_map() {
            let Kind::Message(entry) = field.kind() else { unreachable!("the entries of maps are messages") };
            json!({ "type": "object", "additionalProperties": self.kind(&entry.map_entry_value_field().kind(), used) })
        } else if field.is_list() {
            json!({ "type": "array", "items": self.kind(&field.kind(), used) })
        } else {
            self.kind(&field.kind(), used)
        };
        let comment = self.comment(&field.parent_message().parent_file(), field.path());
        if !comment.is_empty() {
            schema["description"] = comment.into();
        }
        if marks(field).output_only {
            schema["readOnly"] = true.into();
        }
        schema
    }

    fn kind(&mut self, kind: &Kind, used: MessageRole) -> Value {
        match kind {
            Kind::Bool => json!({ "type": "boolean" }),
            Kind::String | Kind::Bytes => json!({ "type": "string" }),
            Kind::Double | Kind::Float => json!({ "type": "number" }),
            Kind::Uint32 | Kind::Uint64 | Kind::Fixed32 | Kind::Fixed64 => {
                json!({ "type": "integer", "minimum": 0 })
            }
            Kind::Int32 | Kind::Int64 | Kind::Sint32 | Kind::Sint64 | Kind::Sfixed32 | Kind::Sfixed64 => {
                json!({ "type": "integer" })
            }
            Kind::Enum(values) => self.choice(values),
            Kind::Message(message) => self.message(message, used),
        }
    }

    /// A reference to a message, or the text that it is in JSON.
    fn message(&mut self, message: &MessageDescriptor, used: MessageRole) -> Value {
        if let Some(text) = text_form(message) {
            return text;
        }
        if message.full_name() == "google.rpc.Status" {
            return json!({ "$ref": "#/components/schemas/Error/properties/error" });
        }
        let name = used.name(message);
        if !self.named.contains_key(&name) {
            self.named.insert(name.clone(), Value::Null);
            self.wanted.push((message.clone(), used));
        }
        json!({ "$ref": format!("#/components/schemas/{name}") })
    }

    fn choice(&mut self, values: &EnumDescriptor) -> Value {
        let name = schema_name(values.full_name());
        if !self.named.contains_key(&name) {
            let file = values.parent_file();
            let described = values.values().filter_map(|value| {
                let comment = self.comment(&file, value.path());
                (!comment.is_empty()).then(|| format!("- `{}`: {comment}", value.name()))
            });
            let own = self.comment(&file, values.path());
            let description: Vec<_> =
                [own].into_iter().filter(|own| !own.is_empty()).chain(described).collect();
            let names: Vec<_> = values.values().map(|value| value.name().to_owned()).collect();
            let schema = json!({ "type": "string", "enum": names, "description": description.join("\n") });
            self.named.insert(name.clone(), schema);
        }
        json!({ "$ref": format!("#/components/schemas/{name}") })
    }

    /// Describes the messages that are referred to, and those that they refer to.
    fn describe_wanted(&mut self) {
        while let Some((message, used)) = self.wanted.pop() {
            let fields: Vec<_> = message.fields().collect();
            let mut schema = self.object(&fields, used);
            // No message of the contract has two.
            if let Some(oneof) = message.oneofs().find(|oneof| !oneof.is_synthetic()) {
                let member = |field: FieldDescriptor| {
                    let (name, schema) = (field.name(), &schema["properties"][field.name()]);
                    json!({ "type": "object", "required": [name], "properties": { name: schema } })
                };
                schema["oneOf"] = oneof.fields().map(member).collect();
            }
            let comment = self.comment(&message.parent_file(), message.path());
            if !comment.is_empty() {
                schema["description"] = comment.into();
            }
            self.named.insert(used.name(&message), schema);
        }
    }

    fn object(&mut self, fields: &[FieldDescriptor], used: MessageRole) -> Value {
        let mut properties = Map::new();
        for field in fields {
            properties.insert(field.name().to_owned(), self.field(field, used));
            if matches!(field.kind(), Kind::Bytes) && !field.is_list() {
                let description = format!("In place of `{}`: bytes that are not valid UTF-8.", field.name());
                let schema =
                    json!({ "type": "string", "contentEncoding": "base64", "description": description });
                properties.insert(format!("{}{BASE64}", field.name()), schema);
            }
        }
        let mut schema = json!({ "type": "object", "properties": properties });
        let required: Vec<_> =
            fields.iter().filter(|field| used.needs(field)).map(FieldDescriptor::name).collect();
        if !required.is_empty() {
            schema["required"] = required.into();
        }
        schema
    }

    /// The comment of the contract, as one paragraph for each of its paragraphs.
    fn comment(&self, file: &FileDescriptor, path: &[i32]) -> String {
        let text = self.comments.get(&(file.name().to_owned(), path.to_vec())).map_or("", String::as_str);
        let paragraphs = text.split("\n\n").map(|text| text.split_whitespace().collect::<Vec<_>>().join(" "));
        paragraphs.collect::<Vec<_>>().join("\n\n").trim().to_owned()
    }
}

/// The body of a request, with the examples of its method.
fn request_body(rule: &Rule, schema: Value, is_required: bool) -> Value {
    let mut content = json!({ "schema": schema });
    let option = rule.method.parent_pool().get_extension_by_name("belfry.v1.example");
    let options = rule.method.options();
    let examples = options.get_extension(option.as_ref().expect("the contract declares it"));
    for example in examples.as_list().unwrap_or_default().iter().filter_map(|example| example.as_message()) {
        let pb::Example { name, body } = example.transcode_to().expect("the option is an Example");
        let body: Value = serde_json::from_str(&body).expect("the examples of the contract are JSON");
        content["examples"][name] = json!({ "value": body });
    }
    json!({ "required": is_required, "content": { "application/json": content } })
}

/// The headers that stand for fields of a request.
fn request_headers() -> Value {
    let header = |name: &str, description: &str, schema: Value| json!({ "name": name, "in": "header", "description": description, "schema": schema });
    json!({
        "Idempotency-Key": header(
            "Idempotency-Key",
            "The request_id, such as a UUID. The same request with the same key is carried out once.",
            json!({ "type": "string", "minLength": 1 }),
        ),
        "If-Match": header(
            "If-Match",
            "The ETag that the resource must have, a list of them, or `*` for any version that exists.",
            json!({ "type": "string" }),
        ),
    })
}

fn answer_headers() -> Value {
    let header = |description: &str| json!({ "description": description, "schema": { "type": "string" } });
    json!({
        "ETag": header("The field `etag` in quotes, for If-Match. It does not change with the status."),
        "Belfry-Warning": header("A part of the request was ignored, or may be misread. The header may come several times."),
    })
}

/// The name of a schema: `RunState` for `belfry.v1.Run.State`.
fn schema_name(full_name: &str) -> String {
    let own = full_name.strip_prefix("belfry.v1.").or(full_name.strip_prefix("google.protobuf."));
    own.unwrap_or(full_name).replace('.', "")
}

/// The schema of a message that is a text in JSON.
fn text_form(message: &MessageDescriptor) -> Option<Value> {
    Some(match message.full_name() {
        "google.protobuf.Timestamp" => json!({ "type": "string", "format": "date-time" }),
        "google.protobuf.Duration" => json!({ "type": "string", "examples": ["3600s", "1h30m"] }),
        "google.protobuf.FieldMask" => json!({ "type": "string", "examples": ["timing,policies.retry"] }),
        _other => return None,
    })
}

/// The path of a rule with names for its variable parts, and their parameters: `namespaces/*` is
/// `namespaces/{namespace}`.
fn path(rule: &Rule) -> (String, Vec<Value>) {
    let (mut path, mut parameters) = (String::new(), Vec::new());
    let mut before = "";
    for segment in &rule.segments {
        path.push('/');
        match segment {
            Segment::Literal(text) => {
                path.push_str(text);
                before = text;
            }
            Segment::Any => {
                let name = before.trim_end_matches('s');
                path.push_str(&format!("{{{name}}}"));
                let schema = json!({ "type": "string" });
                parameters.push(json!({ "name": name, "in": "path", "required": true, "schema": schema }));
            }
        }
    }
    if let Some(action) = &rule.action {
        path.push(':');
        path.push_str(action);
    }
    (path, parameters)
}

/// The schema of errors, which HTTP has and the contract does not.
fn error() -> Value {
    let text = json!({ "type": "string" });
    json!({
        "type": "object",
        "required": ["error"],
        "properties": { "error": {
            "type": "object",
            "required": ["code", "message"],
            "properties": {
                "code": { "type": "integer", "description": "The status of the answer." },
                "status": { "type": "string", "description": "The code of gRPC, such as NOT_FOUND." },
                "reason": { "type": "string", "description": "The reason for programs, such as SCHEDULE_EXISTS." },
                "message": { "type": "string", "description": "The reason for people, with a remedy." },
                "metadata": { "type": "object", "additionalProperties": text },
                "fields": {
                    "type": "array",
                    "description": "The fields that are wrong.",
                    "items": { "type": "object", "properties": { "field": text, "message": text } },
                },
            },
        } },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All references of a document.
    fn references<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
        match value {
            Value::Object(fields) => {
                found.extend(fields.get("$ref").and_then(Value::as_str));
                fields.values().for_each(|value| references(value, found));
            }
            Value::Array(items) => items.iter().for_each(|value| references(value, found)),
            _plain => {}
        }
    }

    /// OPENAPI-1
    #[test]
    fn the_document_has_every_path_and_every_schema() {
        let rules = Rules::read(belfry_proto::descriptors());
        let document = document(&rules);
        let operations = document["paths"].as_object().unwrap().values();
        let operations: Vec<_> = operations.flat_map(|path| path.as_object().unwrap().values()).collect();
        assert_eq!(operations.len(), rules.iter().count(), "two rules have one path");
        let ids: BTreeSet<_> = operations.iter().map(|one| one["operationId"].as_str().unwrap()).collect();
        assert_eq!(ids.len(), operations.len());
        assert!(operations.iter().all(|one| one["description"].is_string()));
        let mut found = Vec::new();
        references(&document, &mut found);
        assert!(found.len() > 100);
        for reference in found {
            let schema = document.pointer(reference.strip_prefix('#').unwrap());
            assert!(schema.is_some_and(Value::is_object), "{reference}");
        }
    }

    #[test]
    fn paths_parameters_and_comments_come_from_the_contract() {
        let document = document(&Rules::read(belfry_proto::descriptors()));
        let list = &document["paths"]["/v1/namespaces/{namespace}/schedules/{schedule}/runs"]["get"];
        let parameters: Vec<_> =
            list["parameters"].as_array().unwrap().iter().map(|one| one["name"].as_str().unwrap()).collect();
        assert_eq!(parameters[..2], ["namespace", "schedule"]);
        assert!(parameters.contains(&"page_size") && !parameters.contains(&"parent"), "{parameters:?}");
        assert_eq!(list["description"], "Lists runs, newest first.");
        let pause = &document["paths"]["/v1/namespaces/{namespace}/schedules/{schedule}:pause"]["post"];
        let body = &pause["requestBody"]["content"]["application/json"]["schema"]["properties"];
        assert!(body["reason"].is_object() && body["name"].is_null(), "{body}");
        assert_eq!(
            document["components"]["schemas"]["Run"]["properties"]["output_tail_base64"]["type"],
            "string"
        );
    }
}
