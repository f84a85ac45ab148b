//! The rules of `proto/executors.md`. The page is their only source: this module finds the text of a rule by its id.

/// The page with the rules.
const PAGE: &str = include_str!("../../../../proto/executors.md");

/// The id and the text of every rule, in the order of the page. Each is a row of a table: `| BEGIN-2 | text |`.
pub fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    PAGE.lines().filter_map(|line| {
        let (id, text) = line.strip_prefix("| ")?.strip_suffix(" |")?.split_once(" | ")?;
        let (group, number) = id.split_once('-')?;
        let is_id = group.bytes().all(|byte| byte.is_ascii_uppercase())
            && number.bytes().all(|byte| byte.is_ascii_digit());
        is_id.then_some((id, text))
    })
}

/// The text of a rule.
pub fn text(id: &str) -> Option<&'static str> {
    all().find(|(known, _)| *known == id).map(|(_, text)| text)
}
