//! The standard variables of OpenTelemetry: <https://opentelemetry.io/docs/specs/otel/protocol/exporter/>.
//!
//! - OTEL-1: with `traces.endpoint` none of them is read. Their headers are meant for another collector.
//! - OTEL-2: none of them keeps a node from starting. A platform may set them for all its programs.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};

use super::check::is_web_address;
use crate::outbound::decoded;

/// Longest time for one request: the default of OpenTelemetry.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The longest that a variable can make it.
const TIMEOUT_MAX: Duration = Duration::from_secs(300);
/// The only protocol that nodes speak.
const PROTOCOL: &str = "http/protobuf";

/// The place to which spans are sent.
#[derive(Clone, Debug, PartialEq)]
pub struct Collector {
    /// The key or the variable that names it.
    pub(crate) named_by: String,
    pub(crate) url: String,
    pub(crate) headers: HeaderMap,
    pub(crate) timeout: Duration,
}

impl Collector {
    /// The collector of `traces.endpoint`.
    pub(crate) fn at(endpoint: &str) -> Self {
        let url = format!("{}/v1/traces", endpoint.trim_end_matches('/'));
        Self { named_by: "traces.endpoint".to_owned(), url, headers: HeaderMap::new(), timeout: TIMEOUT }
    }
}

/// The collector that the variables name, or the reason why it cannot be used. The reason repeats no secret.
pub(super) fn read(environment: &[(String, String)]) -> Option<Result<Collector, String>> {
    // An empty variable counts as not set.
    let get = |wanted: &str| {
        let found = environment.iter().find(|(name, value)| name == wanted && !value.trim().is_empty());
        found.map(|(name, value)| (name.as_str(), value.trim()))
    };
    let setting = |name: &str| {
        get(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}"))
            .or_else(|| get(&format!("OTEL_EXPORTER_OTLP_{name}")))
    };
    let is_disabled = get("OTEL_SDK_DISABLED").is_some_and(|(_, value)| value.eq_ignore_ascii_case("true"));
    let is_unwanted =
        get("OTEL_TRACES_EXPORTER").is_some_and(|(_, all)| !all.to_lowercase().contains("otlp"));
    let endpoint = setting("ENDPOINT")?;
    if is_disabled || is_unwanted { None } else { Some(collector(endpoint, setting)) }
}

/// A name and its value.
type Variable<'a> = (&'a str, &'a str);

fn collector<'a>(
    (named_by, endpoint): Variable<'a>,
    setting: impl Fn(&str) -> Option<Variable<'a>>,
) -> Result<Collector, String> {
    if let Some((name, value)) =
        setting("PROTOCOL").filter(|(_, value)| !value.eq_ignore_ascii_case(PROTOCOL))
    {
        return Err(format!(
            "{name} is `{value}`, and Belfry supports only `{PROTOCOL}`: set traces.endpoint to the collector's HTTP port, usually 4318"
        ));
    }
    if !is_web_address(endpoint) {
        return Err(format!("{named_by} is not an address: write http://host:4318 or https://host"));
    }
    let mut collector = Collector { named_by: named_by.to_owned(), ..Collector::at(endpoint) };
    if named_by.contains("_TRACES_") {
        endpoint.clone_into(&mut collector.url);
    }
    if let Some((name, value)) = setting("HEADERS") {
        let pairs = value.split(',').filter(|pair| !pair.trim().is_empty());
        let headers = pairs.map(header).collect::<Option<_>>();
        collector.headers = headers.ok_or(format!("{name} is not valid: write name=value,name=value"))?;
    }
    if let Some((name, value)) = setting("TIMEOUT") {
        let millis =
            value.parse().map_err(|_| format!("{name} is `{value}`: write milliseconds, such as 10000"))?;
        // Zero asks for no limit.
        collector.timeout =
            if millis == 0 { TIMEOUT_MAX } else { Duration::from_millis(millis).min(TIMEOUT_MAX) };
    }
    Ok(collector)
}

fn header(pair: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = pair.split_once('=')?;
    let mut value = HeaderValue::from_bytes(decoded(value.trim())?.as_bytes()).ok()?;
    value.set_sensitive(true);
    Some((name.trim().parse().ok()?, value))
}
