//! The paths of the API: `google.api.http` at the methods of the contract.
//!
//! ```text
//!   post: "/v1/{name=namespaces/*/schedules/*}:pause"
//!   POST   /v1/namespaces/default/schedules/tick:pause  ──►  PauseSchedule, name = "namespaces/default/schedules/tick"
//! ```
//! - PATH-1: every unary method has a path. A new method is there as soon as the contract names its path.

use belfry_proto::methods::METHODS;
use http::Method;
use http::uri::PathAndQuery;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor, Value};

use super::spelling::message_in;
use crate::outbound::decoded;

/// A part of a path between two slashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Segment {
    Literal(String),
    Any,
}

/// Some segments of a path that are the value of a field.
#[derive(Clone, Debug)]
pub(super) struct Capture {
    pub(super) from: usize,
    pub(super) to: usize,
    /// The path of the field in the request.
    pub(super) field: String,
}

/// The part of a request that its body has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BodyOf {
    /// The request has no body.
    Nothing,
    /// All fields that the path does not name.
    Request,
    /// One field.
    Field(String),
}

/// One path of a method.
#[derive(Clone, Debug)]
pub(super) struct Rule {
    pub(super) verb: Method,
    pub(super) segments: Vec<Segment>,
    /// The word behind a colon at the end.
    pub(super) action: Option<String>,
    pub(super) captures: Vec<Capture>,
    pub(super) body: BodyOf,
    pub(super) method: MethodDescriptor,
    /// The path of the method in gRPC.
    pub(super) grpc: PathAndQuery,
    pub(super) is_change: bool,
}

/// All paths of a contract.
#[derive(Debug)]
pub(super) struct Rules(Vec<Rule>);

/// A value that stands in a path, with the path of its field.
pub(super) type Captured = (String, String);

/// The reason why no method answers a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NoRule {
    /// No method has this path.
    Path,
    /// Methods have this path, but with these verbs.
    Verb(Vec<Method>),
}

impl Rules {
    pub(super) fn read(contract: &DescriptorPool) -> Self {
        let option = contract.get_extension_by_name("google.api.http").expect("the contract declares it");
        let methods = contract.services().flat_map(|service| service.methods().collect::<Vec<_>>());
        let mut rules = Vec::new();
        for method in methods.filter(|method| method.options().has_extension(&option)) {
            let options = method.options();
            let first = options.get_extension(&option);
            let first = first.as_message().expect("the option is a message");
            let more = first.get_field_by_name("additional_bindings").expect("it is a field of the option");
            let more = more.as_list().unwrap_or_default().iter().filter_map(Value::as_message);
            rules.extend(std::iter::once(first).chain(more).map(|rule| Rule::read(rule, &method)));
        }
        // Paths with an action come first: without its action such a path names a schedule with a colon.
        rules.sort_by_key(|rule: &Rule| rule.action.is_none());
        Self(rules)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Rule> {
        self.0.iter()
    }

    /// The method for a path, and the values in the path.
    pub(super) fn find(&self, verb: &Method, path: &str) -> Result<(&Rule, Vec<Captured>), NoRule> {
        let parts = path.strip_prefix('/').unwrap_or(path).split('/').map(decoded);
        let parts: Vec<String> = parts.collect::<Option<_>>().ok_or(NoRule::Path)?;
        let mut others: Vec<&Rule> = Vec::new();
        for rule in &self.0 {
            if rule.action.is_none() && others.last().is_some_and(|other| other.action.is_some()) {
                break;
            }
            match rule.captured(&parts) {
                Some(captured) if rule.verb == *verb => return Ok((rule, captured)),
                Some(_) => others.push(rule),
                None => {}
            }
        }
        let verbs: Vec<Method> = others.iter().map(|rule| rule.verb.clone()).collect();
        Err(if verbs.is_empty() { NoRule::Path } else { NoRule::Verb(verbs) })
    }
}

impl Rule {
    fn read(rule: &DynamicMessage, method: &MethodDescriptor) -> Self {
        let text = |name: &str| {
            let value = rule.get_field_by_name(name).expect("it is a field of the option");
            value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
        };
        let verbs = [
            ("get", Method::GET),
            ("put", Method::PUT),
            ("post", Method::POST),
            ("delete", Method::DELETE),
            ("patch", Method::PATCH),
        ];
        let found = verbs.into_iter().find_map(|(name, verb)| Some((verb, text(name)?)));
        let (verb, template) = found.expect("the contract gives each path a verb");
        let (segments, captures, action) = read_template(&template);
        let body = match text("body").as_deref() {
            None => BodyOf::Nothing,
            Some("*") => BodyOf::Request,
            Some(field) => BodyOf::Field(field.to_owned()),
        };
        let grpc = format!("/{}/{}", method.parent_service().full_name(), method.name());
        let is_change = METHODS.iter().any(|known| known.path == grpc && known.is_change);
        let grpc = grpc.parse().expect("names of the contract have only letters and dots");
        Self { verb, segments, action, captures, body, method: method.clone(), grpc, is_change }
    }

    /// Returns true if the request has a `request_id`, or if its items have.
    pub(super) fn takes_key(&self) -> bool {
        let input = self.method.input();
        let items = input.get_field_by_name("requests").as_ref().and_then(message_in);
        items.unwrap_or(input).get_field_by_name("request_id").is_some()
    }

    /// The path of the field that has the precondition of a change: `etag` or `schedule.etag`.
    pub(super) fn etag_field(&self) -> Option<String> {
        match &self.body {
            // A creation has no version to compare with.
            BodyOf::Field(_) if self.verb == Method::POST => None,
            BodyOf::Field(body) => {
                let resource = message_in(&self.method.input().get_field_by_name(body)?)?;
                resource.get_field_by_name("etag").map(|_| format!("{body}.etag"))
            }
            BodyOf::Request | BodyOf::Nothing => {
                self.method.input().get_field_by_name("etag").map(|_| "etag".to_owned())
            }
        }
    }

    /// The values in a path of this rule. `None` for any other path.
    fn captured(&self, parts: &[String]) -> Option<Vec<Captured>> {
        let (last, others) = parts.split_last()?;
        let last = match &self.action {
            Some(action) => last.strip_suffix(action.as_str())?.strip_suffix(':')?,
            None => last,
        };
        if parts.len() != self.segments.len() {
            return None;
        }
        let parts: Vec<&str> = others.iter().map(String::as_str).chain([last]).collect();
        let fits = |(segment, part): (&Segment, &&str)| match segment {
            Segment::Literal(text) => text == part,
            Segment::Any => !part.is_empty(),
        };
        let value = |Capture { from, to, field }: &Capture| (field.clone(), parts[*from..*to].join("/"));
        self.segments.iter().zip(&parts).all(fits).then(|| self.captures.iter().map(value).collect())
    }
}

/// Reads `/v1/{name=pools/*}:pause`.
fn read_template(template: &str) -> (Vec<Segment>, Vec<Capture>, Option<String>) {
    // A colon stands only in front of the action.
    let (path, action) =
        template.split_once(':').map_or((template, None), |(path, action)| (path, Some(action)));
    let (mut segments, mut captures) = (Vec::new(), Vec::new());
    let mut rest = path.trim_start_matches('/');
    while !rest.is_empty() {
        let from = segments.len();
        let (pattern, field, after) = match rest.strip_prefix('{') {
            Some(variable) => {
                let (variable, after) = variable.split_once('}').expect("the contract closes its braces");
                let (field, pattern) = variable.split_once('=').unwrap_or((variable, "*"));
                (pattern, Some(field), after)
            }
            None => {
                let (literal, after) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                (literal, None, after)
            }
        };
        segments.extend(pattern.split('/').map(|part| match part {
            "*" => Segment::Any,
            literal => Segment::Literal(literal.to_owned()),
        }));
        let capture = |field: &str| Capture { from, to: segments.len(), field: field.to_owned() };
        captures.extend(field.map(capture));
        rest = after.trim_start_matches('/');
    }
    (segments, captures, action.map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules() -> Rules {
        Rules::read(belfry_proto::descriptors())
    }

    /// Methods that need gRPC: one streams in both directions, the other sends a file.
    const ONLY_GRPC: [&str; 2] = ["Session", "SaveSnapshot"];

    /// PATH-1
    #[test]
    fn every_method_has_a_path() {
        let rules = rules();
        let services = belfry_proto::descriptors().services();
        let public = services.filter(|service| service.package_name() == "belfry.v1");
        for method in public.flat_map(|service| service.methods().collect::<Vec<_>>()) {
            let has_path = rules.iter().any(|rule| rule.method == method);
            assert_ne!(has_path, ONLY_GRPC.contains(&method.name()), "{}", method.full_name());
        }
    }

    #[test]
    fn a_path_leads_to_one_method_and_names_fields() {
        let rules = rules();
        let schedule = "namespaces/a/schedules/b";
        for (verb, path, method, field, value) in [
            ("GET", "/v1/namespaces/a/schedules/b", "GetSchedule", "name", schedule),
            ("POST", "/v1/namespaces/a/schedules/b:pause", "PauseSchedule", "name", schedule),
            ("PATCH", "/v1/namespaces/a/schedules/b", "UpdateSchedule", "schedule.name", schedule),
            ("GET", "/v1/namespaces/a/schedules/b/runs:watch", "WatchRuns", "parent", schedule),
            (
                "GET",
                "/v1/namespaces/-/schedules/%2D:watch",
                "WatchSchedules",
                "parent",
                "namespaces/-/schedules/-",
            ),
            ("GET", "/v1/namespaces/a/schedules/b:explain", "ExplainRun", "name", schedule),
            ("DELETE", "/v1/cluster/members/3", "RemoveMember", "node_id", "3"),
        ] {
            let (rule, captured) = rules.find(&verb.parse().unwrap(), path).unwrap();
            assert_eq!(rule.method.name(), method, "{path}");
            assert_eq!(captured, [(field.to_owned(), value.to_owned())], "{path}");
        }
        let none = |verb: Method, path| rules.find(&verb, path).err();
        assert_eq!(none(Method::GET, "/v1/namespaces//schedules"), Some(NoRule::Path));
        assert_eq!(none(Method::GET, "/v1/namespaces/%ff/schedules"), Some(NoRule::Path));
        assert_eq!(none(Method::POST, "/v1/cluster"), Some(NoRule::Verb(vec![Method::GET])));
        assert_eq!(
            none(Method::GET, "/v1/namespaces/a/schedules/b:pause"),
            Some(NoRule::Verb(vec![Method::POST])),
            "a name with a colon is not read as a plain schedule"
        );
    }

    #[test]
    fn percent_signs_that_mean_nothing_stay() {
        for (text, expected) in
            [("a%2Fb", "a/b"), ("100%", "100%"), ("%zz", "%zz"), ("%+1", "%+1"), ("%C3%A9", "é")]
        {
            assert_eq!(decoded(text).as_deref(), Some(expected));
        }
    }
}
