//! Loads a checked configuration from file, environment and flags.

use std::collections::BTreeMap;
use std::path::PathBuf;

use belfry_files::TextError;
use figment::error::Kind;
use figment::providers::{Format as _, Toml};
use figment::value::{Dict, Map, Value};
use figment::{Figment, Metadata, Profile, Provider};
use thiserror::Error;

use super::{Config, Listen, SECTIONS, check, otel, text};

const PREFIX: &str = "BELFRY_";
/// Stands between section and key in the name of a variable. The module's documentation says why one
/// underscore is not enough.
const SEPARATOR: &str = "__";
/// The variable of `cluster.hold_feature_level`. It has no separator, so that an older program ignores it.
const HOLD: &str = "BELFRY_HOLD_FEATURE_LEVEL";

/// The sources of values, beside the defaults.
#[derive(Clone, Debug, Default)]
pub struct LoadOptions {
    /// The TOML file.
    pub file: Option<PathBuf>,
    /// Environment variables. All of them may be passed: see the module's documentation.
    pub environment: Vec<(String, String)>,
    /// Flags, as pairs of dotted key and text: `("node.id", "2")`.
    pub overrides: Vec<(String, String)>,
}

impl LoadOptions {
    /// Reads `file`, the environment of this process, and `overrides`.
    pub fn from_process(file: Option<PathBuf>, overrides: Vec<(String, String)>) -> Self {
        // None of our variables has a value that is not UTF-8.
        let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        };
        Self { file, environment: std::env::vars_os().filter_map(text).collect(), overrides }
    }
}

/// The origin of each value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Provenance(BTreeMap<String, String>);

impl Provenance {
    /// The origin of a dotted key: `default`, `file X`, `environment BELFRY_…` or `flag`.
    pub fn origin(&self, key: &str) -> &str {
        self.0.get(key).map_or(DEFAULT, String::as_str)
    }
}

/// A value that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("`{key}` (from {origin}): {why}")]
pub struct Problem {
    /// Dotted name of the field.
    pub key: String,
    /// The origin of its value.
    pub origin: String,
    /// The mistake, and a value that would do.
    pub why: String,
}

/// The reason why a configuration cannot be used.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error(transparent)]
    Unreadable(#[from] TextError),
    /// The file is not TOML.
    #[error("the configuration file {} is not TOML: {why}", path.display())]
    NotToml {
        /// The file.
        path: PathBuf,
        /// The place and the mistake, in the parser's words.
        why: String,
    },
    /// A key does not exist (CONFIG-1).
    #[error("unknown key `{key}` in {origin}: {hint}")]
    UnknownKey {
        /// The key as given.
        key: String,
        /// The place of the key.
        origin: String,
        /// The names that exist.
        hint: String,
    },
    /// A value has the wrong type.
    #[error(transparent)]
    Value(Problem),
    /// Values contradict each other, or leave their bounds.
    #[error("{}", problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Invalid {
        /// All problems.
        problems: Vec<Problem>,
    },
}

const DEFAULT: &str = "default";

/// Values from one source.
struct Layer {
    origin: String,
    values: Dict,
}

impl Provider for Layer {
    fn metadata(&self) -> Metadata {
        Metadata::named(self.origin.clone())
    }

    fn data(&self) -> Result<Map<Profile, Dict>, figment::Error> {
        Ok(Map::from([(Profile::Default, self.values.clone())]))
    }
}

pub(super) fn load(options: LoadOptions) -> Result<(Config, Provenance), ConfigError> {
    let mut given = Vec::new();
    given.extend(options.file.map(from_file).transpose()?);
    for (name, value) in &options.environment {
        given.extend(from_variable(name, value)?);
    }
    for (key, value) in &options.overrides {
        given.push(from_text(key, value, "flag".to_owned())?);
    }
    for layer in &given {
        refuse_unknown(layer)?;
    }

    let (mut config, figment) = merge(&given, Config::default())?;
    let mut figment = figment;
    if !config.is_alone() {
        let defaults = Config { listen: Listen::on_all_interfaces(), ..Config::default() };
        (config, figment) = merge(&given, defaults)?;
    } else if config.node.id == 0 {
        config.node.id = 1;
    }
    let provenance = provenance(&figment);
    if provenance.origin("traces.endpoint") == DEFAULT {
        config.otel = otel::read(&options.environment);
    }
    let problems = check::check(&config, &provenance);
    if problems.is_empty() { Ok((config, provenance)) } else { Err(ConfigError::Invalid { problems }) }
}

fn merge(given: &[Layer], defaults: Config) -> Result<(Config, Figment), ConfigError> {
    let defaults = Value::serialize(defaults).expect("the defaults are plain values");
    let defaults = defaults.into_dict().expect("the configuration is a table");
    let layers = std::iter::once(Layer { origin: DEFAULT.to_owned(), values: defaults }).chain(
        given.iter().map(|layer| Layer { origin: layer.origin.clone(), values: layer.values.clone() }),
    );
    let figment = layers.fold(Figment::new(), Figment::merge);
    let config = figment.extract::<Config>().map_err(|error| {
        let origin =
            error.origins().first().map_or_else(|| DEFAULT.to_owned(), |from| from.metadata.name.to_string());
        ConfigError::Value(Problem { key: error.path.join("."), origin, why: why(&error.kind) })
    })?;
    Ok((config, figment))
}

/// The mistake in a value. figment's own message puts names into quotes twice.
fn why(kind: &Kind) -> String {
    match kind {
        Kind::UnknownVariant(found, known) => {
            format!("`{found}` is unknown: write one of {}", known.join(", "))
        }
        Kind::UnknownField(found, known) => {
            format!("unknown field `{found}`: the fields are {}", known.join(", "))
        }
        Kind::InvalidType(found, wanted) if ["u8", "u16", "u32", "u64", "usize"].contains(&&**wanted) => {
            format!("found {found}: write a whole number, without quotes")
        }
        Kind::InvalidType(found, wanted) if wanted == "a string" => {
            format!("found {found}: write it in quotes")
        }
        other => other.to_string(),
    }
}

fn from_file(path: PathBuf) -> Result<Layer, ConfigError> {
    let text = belfry_files::read_for(&path, |text| Toml::from_str::<Dict>(text).ok())?;
    let values = Toml::from_str::<Dict>(&text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let (line, column) = (before.split('\n').count(), before.rsplit('\n').next().unwrap_or_default());
        let why = format!(
            "{} at line {line}, column {}",
            error.message().replace('\n', ", "),
            column.chars().count() + 1
        );
        ConfigError::NotToml { path: path.clone(), why }
    })?;
    Ok(Layer { origin: format!("file {}", path.display()), values })
}

fn from_variable(name: &str, value: &str) -> Result<Option<Layer>, ConfigError> {
    let Some(rest) = name.strip_prefix(PREFIX) else { return Ok(None) };
    let origin = format!("environment {name}");
    if name == HOLD {
        return from_text("cluster.hold_feature_level", value, origin).map(Some);
    }
    if let Some((section, field)) = rest.split_once(SEPARATOR) {
        let key = format!("{}.{}", section.to_lowercase(), field.to_lowercase());
        return from_text(&key, value, origin).map(Some);
    }
    // The variable is one underscore short of a key. That is almost certainly a mistake, and silence would be
    // worse than a refusal.
    for (key, variable) in keys().map(|key| (key.clone(), variable(&key))) {
        if name == variable.replace(SEPARATOR, "_") {
            return Err(ConfigError::UnknownKey { key, origin, hint: format!("write {variable}") });
        }
    }
    Ok(None)
}

/// The variable of a dotted key.
fn variable(key: &str) -> String {
    format!("{PREFIX}{}", key.to_uppercase().replace('.', SEPARATOR))
}

fn from_text(key: &str, value: &str, origin: String) -> Result<Layer, ConfigError> {
    let (section, field) =
        key.split_once('.').ok_or_else(|| unknown(key, &origin, "write section.key, as in node.id"))?;
    let defaults = text::values(&Config::default());
    // A text that looks like a number stays a text if the key takes texts.
    let value = match &defaults[section][field] {
        serde_json::Value::String(_) => Value::from(value),
        // A list in a variable: `a:7401,b:7401`.
        serde_json::Value::Array(_) if !value.trim_start().starts_with('[') => {
            let items = value.split(',').map(str::trim).filter(|item| !item.is_empty());
            Value::from(items.map(Value::from).collect::<Vec<_>>())
        }
        _ => value.parse::<Value>().unwrap_or_else(|_| Value::from(value)),
    };
    let values = Dict::from([(section.to_owned(), Value::from(Dict::from([(field.to_owned(), value)])))]);
    Ok(Layer { origin, values })
}

fn refuse_unknown(layer: &Layer) -> Result<(), ConfigError> {
    for (section, values) in &layer.values {
        let Some(known) = SECTIONS.iter().find(|known| known.name == section) else {
            let sections = SECTIONS.iter().map(|section| section.name).collect::<Vec<_>>();
            let hint = format!("the sections are {}", sections.join(", "));
            return Err(unknown(section, &layer.origin, &hint));
        };
        let Some(values) = values.as_dict() else {
            return Err(unknown(section, &layer.origin, &format!("write it as a section, [{section}]")));
        };
        for field in values.keys() {
            if !known.fields.iter().any(|(name, _)| name == field) {
                let fields = known.fields.iter().map(|(name, _)| *name).collect::<Vec<_>>();
                let hint = format!("the keys of [{section}] are {}", fields.join(", "));
                return Err(unknown(&format!("{section}.{field}"), &layer.origin, &hint));
            }
        }
    }
    Ok(())
}

fn unknown(key: &str, origin: &str, hint: &str) -> ConfigError {
    ConfigError::UnknownKey { key: key.to_owned(), origin: origin.to_owned(), hint: hint.to_owned() }
}

/// All dotted keys.
pub(super) fn keys() -> impl Iterator<Item = String> {
    SECTIONS
        .iter()
        .flat_map(|section| section.fields.iter().map(|(field, _)| format!("{}.{field}", section.name)))
}

fn provenance(figment: &Figment) -> Provenance {
    let origin = |key: &str| figment.find_metadata(key).map(|from| from.name.to_string());
    Provenance(keys().filter_map(|key| Some((key.clone(), origin(&key)?))).collect())
}
