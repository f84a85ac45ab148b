//! The option `belfry.v1.field` of the contract, which says who sets a field and which feature level has brought it.

use std::collections::HashMap;
use std::sync::LazyLock;

use prost_reflect::{EnumValueDescriptor, FieldDescriptor};

use crate::v1 as pb;

/// The marks of a field. A field without the option has none set.
pub fn marks(field: &FieldDescriptor) -> &'static pb::FieldRule {
    static NONE: LazyLock<pb::FieldRule> = LazyLock::new(pb::FieldRule::default);
    static ALL: LazyLock<HashMap<String, pb::FieldRule>> = LazyLock::new(|| {
        let contract = crate::descriptors();
        let option = contract.get_extension_by_name("belfry.v1.field").expect("the contract declares it");
        let fields = contract.all_messages().flat_map(|message| message.fields().collect::<Vec<_>>());
        let marked = fields.filter(|field| field.field_descriptor_proto().options.is_some());
        let read = |field: FieldDescriptor| {
            let rule = field.options().get_extension(&option).as_message()?.transcode_to().ok()?;
            Some((field.full_name().to_owned(), rule))
        };
        marked.filter_map(read).collect()
    });
    ALL.get(field.full_name()).unwrap_or(&NONE)
}

/// The feature level that a value of an enum is marked with. 0 if it has no mark.
pub fn level_of_value(value: &EnumValueDescriptor) -> u32 {
    let option =
        crate::descriptors().get_extension_by_name("belfry.v1.level").expect("the contract declares it");
    value.options().get_extension(&option).as_u32().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::LEVEL;

    /// The numbers of the fields of each message and of the values of each enum, with their levels.
    fn levels() -> BTreeMap<String, Vec<(i64, u32)>> {
        let mut all = BTreeMap::new();
        // Executors say in `Hello` what they know, and options are never sent.
        let counts = |file: prost_reflect::FileDescriptor| {
            file.package_name() == "belfry.v1"
                && !["belfry/v1/executors.proto", "belfry/v1/options.proto"].contains(&file.name())
        };
        for message in
            crate::descriptors().all_messages().filter(|it| counts(it.parent_file()) && !it.is_map_entry())
        {
            let fields = message.fields().map(|field| (field.number().into(), marks(&field).level));
            all.insert(message.full_name().to_owned(), fields.collect());
        }
        for kind in crate::descriptors().all_enums().filter(|it| counts(it.parent_file())) {
            let values = kind.values().map(|value| (value.number().into(), level_of_value(&value)));
            all.insert(kind.full_name().to_owned(), values.collect());
        }
        all
    }

    fn word((number, level): &(i64, u32)) -> String {
        if *level == 0 { format!(" {number}") } else { format!(" {number}@{level}") }
    }

    /// prost writes a list of numbers unpacked once its field has any option. That would change stored declarations.
    #[test]
    fn a_marked_list_of_numbers_stays_packed() {
        let generated = include_str!(concat!(env!("OUT_DIR"), "/belfry.v1.rs"));
        assert!(!generated.contains(r#"packed = "false""#), "add `packed = true` to the options of the list");
    }

    /// `released.txt` has a line for each released type. With `BLESS=release` this test writes it anew.
    #[test]
    fn an_addition_to_a_released_type_is_marked_with_the_open_level() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/released.txt");
        let levels = levels();
        if std::env::var("BLESS").is_ok_and(|what| what == "release") {
            let lines = levels
                .iter()
                .map(|(name, all)| name.clone() + &all.iter().map(word).collect::<String>() + "\n");
            std::fs::write(path, format!("{LEVEL}\n{}", lines.collect::<String>())).unwrap();
        }
        let text = std::fs::read_to_string(path).unwrap();
        let mut lines = text.lines();
        let released: u32 = lines.next().unwrap().parse().unwrap();
        for line in lines {
            let name = line.split(' ').next().unwrap();
            let old = levels[name].iter().filter(|(_, level)| *level <= released || *level != LEVEL);
            let now = name.to_owned() + &old.map(word).collect::<String>();
            assert_eq!(
                now, line,
                "mark a new field with `(field).level`, and a new value with `(level)`, above {released}"
            );
        }
    }
}
