//! The limits of a Hello. Every text and every list in it has one, because the leader keeps, logs and shows them.

use belfry_proto::v1 as pb;
use belfry_schedule::names::check_segment;
use tonic::Status;

use crate::errors;

/// Labels of one executor.
const LABELS_MAX: usize = 64;
/// Bytes of a label's key, and of its value.
const LABEL_BYTES_MAX: usize = 128;

/// Handlers offered by one executor, and namespaces that it names.
const NAMES_MAX: usize = 1024;

/// Bytes of an id or a name.
pub(super) const NAME_BYTES_MAX: usize = 256;

/// Leases that an executor names: twice the most slots of an SDK, for ends that are not acknowledged.
const HELD_MAX: usize = 2 * 65_536;

/// Bytes of a mark. One with the tags of four keys has some 200.
const MARK_BYTES_MAX: usize = 1024;

/// Refuses a Hello beyond the limits. The display name and the version are cut instead.
pub(super) fn check(hello: &pb::Hello, slots_max: u32) -> Result<(), Status> {
    let refuse = |field: &str, why: String| Err(errors::invalid_argument(field, &why));
    let id = &hello.executor_id;
    if id.is_empty() || id.len() > NAME_BYTES_MAX || id.contains(char::is_control) {
        return refuse(
            "hello.executor_id",
            format!("must have 1 to {NAME_BYTES_MAX} bytes and no control characters"),
        );
    }
    if !hello.pool.is_empty()
        && let Err(error) = check_segment("pool", &hello.pool, NAME_BYTES_MAX)
    {
        return refuse("hello.pool", error.to_string());
    }
    let has_long_name = hello.handlers.iter().any(|handler| handler.len() > NAME_BYTES_MAX);
    if !(1..=NAMES_MAX).contains(&hello.handlers.len()) || has_long_name {
        return refuse(
            "hello.handlers",
            format!("must name 1 to {NAMES_MAX} handlers of at most {NAME_BYTES_MAX} bytes"),
        );
    }
    if hello.namespaces.len() > NAMES_MAX {
        return refuse("hello.namespaces", format!("may name at most {NAMES_MAX} namespaces"));
    }
    if let Err(error) =
        hello.namespaces.iter().try_for_each(|name| check_segment("namespace", name, NAME_BYTES_MAX))
    {
        return refuse("hello.namespaces", error.to_string());
    }
    if hello.slots == 0 || hello.slots > slots_max {
        return refuse("hello.slots", format!("must be 1 to {slots_max} (limits.slots_max)"));
    }
    if hello.held.len() > HELD_MAX {
        return refuse("hello.held", format!("may name at most {HELD_MAX} leases"));
    }
    if hello.mark.len() > MARK_BYTES_MAX {
        return refuse(
            "hello.mark",
            format!("may have at most {MARK_BYTES_MAX} bytes: send it back as it came"),
        );
    }
    let short = |text: &String| text.len() <= LABEL_BYTES_MAX;
    if hello.labels.len() > LABELS_MAX || !hello.labels.iter().all(|(key, value)| short(key) && short(value))
    {
        let why = format!("may be {LABELS_MAX} with keys and values of {LABEL_BYTES_MAX} bytes at most");
        return refuse("hello.labels", why);
    }
    if let Some(handler) = hello.handler_slots.keys().find(|handler| !hello.handlers.contains(handler)) {
        return refuse("hello.handler_slots", format!("`{handler:.80}` is not one of the handlers"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_in_a_hello_has_a_limit() {
        let good = || pb::Hello {
            executor_id: "E".into(),
            handlers: vec!["bill".into()],
            slots: 1,
            ..Default::default()
        };
        assert!(check(&good(), 1).is_ok());
        let long = || "x".repeat(NAME_BYTES_MAX + 1);
        for (field, hello) in [
            ("executor_id", pb::Hello { executor_id: "a\nb".into(), ..good() }),
            ("executor_id", pb::Hello { executor_id: long(), ..good() }),
            ("pool", pb::Hello { pool: long(), ..good() }),
            ("pool", pb::Hello { pool: "a; b".into(), ..good() }),
            ("handlers", pb::Hello { handlers: vec![long()], ..good() }),
            ("handlers", pb::Hello { handlers: vec!["a".into(); NAMES_MAX + 1], ..good() }),
            ("namespaces", pb::Hello { namespaces: vec![long()], ..good() }),
            ("namespaces", pb::Hello { namespaces: vec![String::new()], ..good() }),
            ("namespaces", pb::Hello { namespaces: vec!["a".into(); NAMES_MAX + 1], ..good() }),
            ("held", pb::Hello { held: vec![pb::Held::default(); HELD_MAX + 1], ..good() }),
            ("mark", pb::Hello { mark: vec![0; MARK_BYTES_MAX + 1].into(), ..good() }),
            ("labels", pb::Hello { labels: [("a".into(), long())].into(), ..good() }),
            ("handler_slots", pb::Hello { handler_slots: [(long(), 1)].into(), ..good() }),
        ] {
            let refusal = check(&hello, 1).unwrap_err();
            assert!(refusal.message().contains(&format!("hello.{field}")), "{field}: {refusal}");
        }
    }
}
