//! Assigns costs to stages by the names of the functions on the call stack.
//!
//! A cost belongs to the innermost function that a stage names. So a copy or an allocation counts for the stage that
//! asked for it. Functions that several stages use must stay unnamed.

/// The name of each stage, and parts of the names of its functions.
pub const STAGES: [(&str, &[&str]); 17] = [
    (
        "timers",
        &[
            "belfry_server::liveness::",
            "belfry_server::notify::",
            "belfry_server::clock_guard::",
            "leader::expiry::run",
            "leader::housekeeping::",
            "leader::watchdog::",
            "::review_ready",
            "raft::packer::",
            "tables::ended::",
        ],
    ),
    ("checkpoint", &["raft::checkpoint::", "Shared::cut"]),
    ("log: encode", &["CommandEncoder", "::encode_command"]),
    ("log: decode", &["CommandDecoder", "::decode_command"]),
    ("state: fire", &["Step::fire"]),
    ("state: begin", &["Step::begin"]),
    ("state: complete", &["Step::complete"]),
    ("state: create, and all else", &["state::State::apply"]),
    ("messages: encode and decode", &["tonic::codec::"]),
    ("leader: ticker", &["leader::ticker::"]),
    ("leader: dispatch and offers", &["leader::dispatch"]),
    ("leader: sessions and commits", &["leader::session::", "leader::commit::"]),
    ("HTTP/2", &["h2::proto::", "h2::codec::"]),
    ("API: checks and answers", &["belfry_server::api::"]),
    ("SDK: executor or client", &["belfry_sdk::", "work::create_"]),
    ("consensus", &["raft::proposer::", "Shared::apply", "openraft::core::"]),
    ("runtime, and all else", &[crate::work::COUNTED]),
];

/// The stage whose cost follows from the time that passes and not from the work. Sums leave it out.
pub const TIMERS: usize = 0;

/// A number for each of [`STAGES`].
pub type ByStage = [u64; STAGES.len()];

/// The place in [`STAGES`] of the first stage that names a function.
pub fn stage_of(function: &str) -> Option<usize> {
    let path = path_of(function);
    STAGES.iter().position(|(_, parts)| parts.iter().any(|part| path.contains(part)))
}

/// The name of a function without brackets and generic arguments, which may name other stages: `Map::fold` for `<Map<Step>>::fold`.
fn path_of(function: &str) -> String {
    let mut depth = -i32::from(function.starts_with('<'));
    let mut path = String::new();
    for letter in function.replace("->", "").chars() {
        match letter {
            '<' => depth += 1,
            '>' => depth = (depth - 1).max(0),
            _ if depth <= 0 => path.push(letter),
            _ => {}
        }
    }
    path
}
