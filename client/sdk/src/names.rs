//! Names of schedules and runs, as callers give them.
//!
//! Names can come from data. So all of them belong to the namespace of the client, and `ops/backup` is no way into another
//! one. The command line reads it as one, because a person typed it.

use belfry_schedule::Violations;
use belfry_schedule::each::check_schedule;
use belfry_schedule::names::check_segment;

use crate::error::ClientError;

/// The resource name of a schedule.
pub(crate) fn resource_name(namespace: &str, schedule: &str) -> String {
    format!("namespaces/{namespace}/schedules/{schedule}")
}

/// Reads NAME, or the resource name of a schedule in this namespace. Returns the resource name.
///
/// # Errors
/// [`ClientError::InvalidArgument`] for any other text.
pub fn schedule(namespace: &str, text: &str) -> Result<String, ClientError> {
    let name = text.strip_prefix(&resource_name(namespace, "")).unwrap_or(text);
    if !name.contains('/') {
        let mut found = Violations::default();
        found.take("name", check_schedule(name, usize::MAX));
        found.check().map_err(ClientError::invalid)?;
    }
    if !are_segments(&[namespace]) || name.contains('/') {
        return Err(misnamed(namespace, text, "a schedule", "NAME"));
    }
    Ok(resource_name(namespace, name))
}

/// Reads SCHEDULE/RUN, or the resource name of a run in this namespace. Returns the resource name.
///
/// # Errors
/// [`ClientError::InvalidArgument`] for any other text.
pub fn run(namespace: &str, text: &str) -> Result<String, ClientError> {
    let parts = match text.strip_prefix(&resource_name(namespace, "")) {
        Some(rest) => rest.split_once("/runs/"),
        None => text.split_once('/'),
    };
    match parts {
        Some((schedule, run))
            if are_segments(&[namespace, run]) && check_schedule(schedule, usize::MAX).is_ok() =>
        {
            Ok(format!("{}/runs/{run}", resource_name(namespace, schedule)))
        }
        _other => Err(misnamed(namespace, text, "a run", "SCHEDULE/RUN")),
    }
}

fn are_segments(parts: &[&str]) -> bool {
    parts.iter().all(|part| check_segment("name", part, usize::MAX).is_ok())
}

fn misnamed(namespace: &str, text: &str, noun: &str, form: &str) -> ClientError {
    let mut found = Violations::default();
    let why = format_args!(
        "{text:?} is not the name of {noun} in the client's namespace, {namespace:?}: write {form}, and take a client of the other namespace for one there"
    );
    found.add("name", why);
    ClientError::invalid(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_or_as_answers_have_them() {
        for text in ["backup", "namespaces/ops/schedules/backup"] {
            assert_eq!(schedule("ops", text).unwrap(), "namespaces/ops/schedules/backup");
        }
        for text in ["backup/1", "namespaces/ops/schedules/backup/runs/1"] {
            assert_eq!(run("ops", text).unwrap(), "namespaces/ops/schedules/backup/runs/1");
        }
    }

    #[test]
    fn a_name_with_other_characters_gets_a_valid_one_suggested() {
        let error = |text| schedule("ops", text).unwrap_err().to_string();
        assert!(error("appointment:7").ends_with("replace the other characters, as in `appointment-7`"));
        for text in ["", "-", ":", ".a b"] {
            assert!(error(text).ends_with("nor begin with `.`"), "{}", error(text));
        }
    }

    #[test]
    fn no_name_leads_into_another_namespace() {
        for text in ["other/backup", "namespaces/other/schedules/backup"] {
            let error = schedule("ops", text).unwrap_err().to_string();
            assert!(error.contains("in the client's namespace, \"ops\": write NAME"), "{error}");
        }
        for text in ["backup", "other/backup/1", "namespaces/other/schedules/backup/runs/1", "backup/"] {
            let error = run("ops", text).unwrap_err().to_string();
            assert!(error.contains("write SCHEDULE/RUN"), "{error}");
        }
        assert!(schedule("ops/schedules/x", "backup").is_err());
    }
}
