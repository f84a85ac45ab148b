//! The option `belfry.v1.field` of the contract, which says who sets a field.

use std::collections::HashMap;
use std::sync::LazyLock;

use belfry_proto::v1 as pb;
use prost_reflect::FieldDescriptor;

/// The marks of a field. A field without the option has none set.
pub fn marks(field: &FieldDescriptor) -> &'static pb::FieldRule {
    static NONE: LazyLock<pb::FieldRule> = LazyLock::new(pb::FieldRule::default);
    static ALL: LazyLock<HashMap<String, pb::FieldRule>> = LazyLock::new(|| {
        let contract = belfry_proto::descriptors();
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
