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
    let stand_in =
        Definition { each: Some(Box::default()), ..Definition::new(declaration, Timing::of(""), target) };
    let item = Definition {
        each: Some(Box::new(Each { stand_in: Some(stand_in.into()), ..of_item })),
        ..definition.clone()
    };
    Definition { each: Some(Box::new(Each { of_items: Some(item.into()), ..each })), ..definition }
}
