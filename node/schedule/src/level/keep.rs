//! Puts the stored settings that a sender cannot see back into its write.
//!
//! - KEEP-1: a field above the sender's level keeps its stored value, unless the write sets it or its mask names it. A list
//!   keeps its values above that level.
//! - KEEP-2: an element of a list keeps its hidden parts if its visible parts return unchanged. It may be removed, or replaced by
//!   another kind. Any other edit cannot keep them.
//!
//! A client that does not know `workdays` reads the rule `workdays=10 times=09:00` as `times=09:00`. If it sends that back, the rule stays monthly.
//! If it sends `times=10:00`, it may mean a daily rule or a monthly one.

use std::collections::BTreeSet;

use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, ReflectMessage as _, Value};

use super::{CONTRACT, Levels};

/// Returns `written` with the settings of `stored` above `level`, or the names of those that cannot be put back. `message` is their
/// type, such as `Schedule`, and `mask` has the paths that the write names.
pub fn keep<M: Message + Default>(
    message: &str,
    stored: &M,
    written: &M,
    level: u32,
    mask: &[String],
) -> Result<M, BTreeSet<String>> {
    Keeper { levels: CONTRACT, level, mask, lost: BTreeSet::new() }.keep(message, stored, written)
}

const SOUND: &str = "callers name the type of their messages";

struct Keeper<'a> {
    levels: Levels,
    level: u32,
    mask: &'a [String],
    /// The settings of edited elements (KEEP-2), and a hidden choice that was replaced.
    lost: BTreeSet<String>,
}

impl Keeper<'_> {
    fn keep<M: Message + Default>(
        mut self,
        message: &str,
        stored: &M,
        written: &M,
    ) -> Result<M, BTreeSet<String>> {
        let descriptor =
            belfry_proto::descriptors().get_message_by_name(&format!("belfry.v1.{message}")).expect(SOUND);
        let dynamic =
            |it: &M| DynamicMessage::decode(descriptor.clone(), it.encode_to_vec().as_slice()).expect(SOUND);
        let mut written = dynamic(written);
        self.message("", &dynamic(stored), &mut written);
        if self.lost.is_empty() { Ok(written.transcode_to().expect(SOUND)) } else { Err(self.lost) }
    }

    fn message(&mut self, within: &str, stored: &DynamicMessage, written: &mut DynamicMessage) {
        for (field, value) in stored.fields() {
            let path = format!("{within}{}.", field.name());
            if is_replaced(&field, written) {
                // A client that cannot see a container would move its command to the host.
                if self.hides(&field, value) {
                    self.lost.insert(field.name().to_owned());
                }
                continue;
            }
            if self.hides(&field, value) {
                let is_named = self.mask.iter().any(|named| format!("{named}.").starts_with(&path));
                if !is_named && !written.has_field(&field) {
                    written.set_field(&field, value.clone());
                }
                continue;
            }
            let mut inner = written.get_field(&field).into_owned();
            match (value, &mut inner) {
                (Value::Message(stored), Value::Message(inner)) => self.message(&path, stored, inner),
                (Value::List(stored), Value::List(inner)) if field.kind().as_enum().is_some() => {
                    let hidden = stored.iter().filter(|it| self.hides(&field, it) && !inner.contains(it));
                    inner.extend(hidden.cloned().collect::<Vec<_>>());
                }
                (Value::List(stored), Value::List(inner)) => self.list(&path, stored, inner),
                _plain => continue,
            }
            if inner != *written.get_field(&field) {
                written.set_field(&field, inner);
            }
        }
    }

    /// KEEP-2.
    fn list(&mut self, path: &str, stored: &[Value], written: &mut [Value]) {
        let stored: Vec<_> = stored.iter().filter_map(Value::as_message).collect();
        let mut written: Vec<_> = written.iter_mut().filter_map(Value::as_message_mut).collect();
        let (seen, hidden): (Vec<_>, Vec<_>) = stored.iter().map(|element| self.split(element)).unzip();
        if hidden.iter().all(BTreeSet::is_empty) {
            return;
        }
        let returned: Vec<_> = written.iter().map(|element| self.split(element).0).collect();
        for (index, hidden) in hidden.into_iter().enumerate() {
            let is_alike = |other: &&DynamicMessage| **other == seen[index];
            let places: Vec<_> =
                (0..returned.len()).filter(|place| returned[*place] == seen[index]).collect();
            let is_edit =
                |other: &DynamicMessage| kind(other) == kind(stored[index]) && !seen.contains(other);
            // Elements that look alike return in their order. If only some return, it is not known which ones.
            if places.len() >= seen.iter().filter(is_alike).count() {
                let place = places[seen[..index].iter().filter(is_alike).count()];
                self.message(path, stored[index], written[place]);
            } else if !places.is_empty() || returned.iter().any(is_edit) {
                self.lost.extend(hidden);
            }
        }
    }

    /// A message as the sender sees it, and the names of the rest.
    fn split(&self, message: &DynamicMessage) -> (DynamicMessage, BTreeSet<String>) {
        let mut visible = message.clone();
        let mut hidden = BTreeSet::new();
        for (field, value) in message.fields() {
            if self.hides(&field, value) {
                visible.clear_field(&field);
                hidden.insert(field.name().to_owned());
                continue;
            }
            let values = match visible.get_field_mut(&field) {
                Value::List(list) => list.as_mut_slice(),
                single => std::slice::from_mut(single),
            };
            for inner in values.iter_mut().filter_map(Value::as_message_mut) {
                let (seen, names) = self.split(inner);
                *inner = seen;
                hidden.extend(names);
            }
        }
        (visible, hidden)
    }

    /// Reports whether a stored value is a setting above the sender's level. The former default of an enum is none.
    fn hides(&self, field: &FieldDescriptor, value: &Value) -> bool {
        let choice = value.as_enum_number().and_then(|number| field.kind().as_enum()?.get_value(number));
        let of_value = choice.as_ref().map(self.levels.of_value).filter(|level| *level > 0);
        of_value.unwrap_or((self.levels.of_field)(field)) > self.level
    }
}

/// Reports whether a write has chosen another member of the oneof of a field.
fn is_replaced(field: &FieldDescriptor, written: &DynamicMessage) -> bool {
    field
        .containing_oneof()
        .is_some_and(|oneof| oneof.fields().any(|other| other != *field && written.has_field(&other)))
}

/// The member of its oneof that an element has.
fn kind(element: &DynamicMessage) -> Option<u32> {
    let oneof = element.descriptor().oneofs().next()?;
    oneof.fields().find(|field| element.has_field(field)).map(|field| field.number())
}

#[cfg(test)]
mod tests {
    use belfry_proto::v1 as pb;
    use pb::rule::Rule;

    use super::*;

    fn keep(
        stored: &pb::Schedule,
        written: &pb::Schedule,
        level: u32,
        mask: &[String],
    ) -> Result<pb::Schedule, BTreeSet<String>> {
        Keeper { levels: super::super::PRETENDED, level, mask, lost: BTreeSet::new() }
            .keep("Schedule", stored, written)
    }

    /// A schedule with calendar rules. `cron` and `quartz` stand for rules of those kinds, and `?` for an unknown one.
    fn with_rules(rules: &[&str]) -> pb::Schedule {
        let rule = |text: &&str| match *text {
            "?" => None,
            "cron" => Some(Rule::Cron(Default::default())),
            "quartz" => Some(Rule::Quartz(Default::default())),
            text => Some(Rule::Calendar(crate::parse_calendar_rule(text).unwrap())),
        };
        let include = rules.iter().map(|text| pb::Rule { rule: rule(text) }).collect();
        pb::Schedule { timing: Some(pb::Timing { include, ..Default::default() }), ..Default::default() }
    }

    /// Checks a write of level 6. `None` stands for a loss.
    fn check(stored: &[&str], written: &[&str], expected: Option<&[&str]>) {
        let kept = keep(&with_rules(stored), &with_rules(written), 6, &[]);
        assert_eq!(kept.ok(), expected.map(with_rules), "{stored:?} to {written:?}");
    }

    #[test]
    fn keep_2_a_rule_is_kept_removed_or_replaced_and_never_edited() {
        let [first, tenth, daily] = ["workdays=1 times=09:00", "workdays=10 times=09:00", "times=09:00"];
        check(&[tenth], &["cron", daily], Some(&["cron", tenth]));
        check(&[first, daily, tenth], &[daily; 3], Some(&[first, daily, tenth]));
        check(&["quartz"], &["?"], Some(&["quartz"]));
        check(&[tenth, "quartz"], &["cron"], Some(&["cron"]));
        check(&[tenth, "times=12:00"], &["times=12:00"], Some(&["times=12:00"]));
        check(&[tenth], &[first], Some(&[first]));
        check(&[tenth], &["times=10:00"], None);
        check(&[first, tenth], &[daily], None);
    }

    #[test]
    fn a_hidden_target_cannot_be_replaced() {
        let with =
            |target| pb::Schedule { target: Some(pb::Target { target: Some(target) }), ..Default::default() };
        let container = with(pb::target::Target::Container(Default::default()));
        let command = with(pb::target::Target::Command(Default::default()));
        assert_eq!(keep(&container, &command, 5, &[]), Err(["container".to_owned()].into()));
        assert_eq!(keep(&container, &command, 6, &[]), Ok(command));
    }

    #[test]
    fn keep_1_a_newer_field_stays_unless_the_mask_names_it() {
        let liveness = Some(pb::Liveness { owes: pb::Owes::Each.into(), ..Default::default() });
        let stored = pb::Schedule { liveness, after: vec![pb::After::default()], ..Default::default() };
        let kept =
            |level, path: &str| keep(&stored, &pb::Schedule::default(), level, &[path.to_owned()]).unwrap();
        assert_eq!(kept(6, "*"), stored);
        assert_eq!(kept(6, "liveness"), stored);
        assert_eq!(kept(6, "after"), pb::Schedule { liveness, ..Default::default() });
        assert_eq!(kept(7, "*"), pb::Schedule::default());
    }
}
