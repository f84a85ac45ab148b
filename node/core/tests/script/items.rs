//! Definitions with items.

use belfry_core::Definition;
use belfry_core::definition::{Declaration, Target, Timing};
use belfry_core::digest::Digest;
use belfry_core::each::Each;

/// The definition of a schedule with items, as a node makes it.
pub(crate) fn group(definition: Definition, each: Each) -> Definition {
    let of_item = Each { items: Vec::new(), ..each.clone() };
    let hash =
        Digest::of_bytes(format!("{definition:?} {of_item:?} {:?}", definition.declaration.bytes).as_bytes());
    let declaration = Declaration { bytes: hash.to_string().into(), former: None };
    let target = Target { handler: String::new(), payload: Default::default() };
    let stand_in = with_each(Definition::new(declaration, Timing::of(""), target), Each::default());
    let item = with_each(definition.clone(), Each { stand_in: Some(stand_in.into()), ..of_item });
    with_each(definition, Each { of_items: Some(item.into()), ..each })
}

fn with_each(mut definition: Definition, each: Each) -> Definition {
    definition.each = Some(Box::new(each));
    definition
}
