//! The state machine from outside. All files are one program: it is linked once, and its tests run side by side.

mod accounts;
mod changes;
mod cluster;
mod coverage;
mod golden;
mod liveness;
mod properties;
mod restoration;
mod retention;

use belfry_core::Definition;
use belfry_core::each::Each;

/// The definition of a schedule with items, as a node makes it.
fn group(definition: Definition, each: Each) -> Definition {
    let item =
        Definition { each: Some(Box::new(Each { items: Vec::new(), ..each.clone() })), ..definition.clone() };
    Definition { each: Some(Box::new(Each { of_items: Some(item.into()), ..each })), ..definition }
}
