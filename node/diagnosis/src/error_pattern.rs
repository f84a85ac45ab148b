//! Reduces an error message to a *pattern*. Errors with equal patterns are *alike*, and count as one cause.
//!
//! - ALIKE-1: errors that differ only in times, ids, ports or counts have one pattern.
//! - ALIKE-2: codes, and the names of hosts and tables, stay in the pattern.
//!
//! `02:00:07 could not connect to db-1:5432` has the pattern `# could not connect to db-1:#`. A doubtful word stays,
//! because a second incident does less harm than an error that wakes nobody.

/// The most characters of one line that are compared.
const LINE_CHARS_MAX: usize = 400;

/// The most lines at the end of an output that are compared.
const LINES_MAX: usize = 8;

const MASK: char = '#';

/// Forms of dates and times, the longer before the shorter. `9` is a digit.
const TIMES: [&str; 14] = [
    "9999-99-99T99:99:99",
    "9999-99-99T99:99",
    "99999999T999999",
    "9999-99-99",
    "9999/99/99",
    "99/99/9999",
    "99.99.9999",
    "I9999 99:99:99",
    "W9999 99:99:99",
    "E9999 99:99:99",
    "F9999 99:99:99",
    "99:99:99",
    "9:99:99",
    "99:99",
];

/// The form of a UUID. `f` is a hexadecimal digit.
const UUID: &str = "ffffffff-ffff-ffff-ffff-ffffffffffff";

const CALENDAR_WORDS: &str =
    "jan feb mar apr may jun jul aug sep oct nov dec mon tue wed thu fri sat sun am pm";

const UNITS: &str = "ns us µs ms s sec m min h d b k kb kib mb mib g gb gib";

/// Words after which a number is a code, or names a machine.
const BEFORE_CODE: &str = "code errcode errorcode exitcode statuscode errno error err status sqlstate sqlcode state \
                           http signal exit exited returned rc msg shard node host server replica db database";

/// Words after which a number is not an HTTP status.
const BEFORE_ID: &str = "id pid process port line row attempt after of";

/// Words that end in `s` and are not plurals.
const NO_PLURALS: &str = "as has is this was does status";

/// Beginnings of lines that follow any error of their program, and so say nothing of its cause.
const TRAILERS: [&str; 8] = [
    "at ",
    "... ",
    "Node.js v",
    "note: run with `RUST_BACKTRACE",
    "(Background on this error",
    "Is the server running",
    "exit status ",
    "make: *** ",
];

/// The error in the output of a command, newest line first: the last line that is not indented, with the lines after it. Stack
/// frames do not count.
pub(crate) fn error_lines(newest_first: impl Iterator<Item = String>) -> Vec<String> {
    let is_informative = |line: &String| {
        line.contains(char::is_alphabetic) && !TRAILERS.iter().any(|it| line.trim_start().starts_with(it))
    };
    let mut lines = Vec::new();
    for line in newest_first.filter(is_informative).take(LINES_MAX) {
        let is_first = !line.starts_with(char::is_whitespace);
        lines.push(line);
        if is_first {
            break;
        }
    }
    lines
}

/// The pattern of a command that failed. Empty if its output says nothing of the cause.
pub(crate) fn of_command(exit: &str, newest_first: impl Iterator<Item = String>) -> String {
    let mut patterns: Vec<_> = error_lines(newest_first).iter().map(|line| pattern(line)).collect();
    patterns.retain(|it| !it.is_empty());
    if patterns.is_empty() { String::new() } else { format!("{exit}: {}", patterns.join(" ")) }
}

/// The first line of a message, with `#` for each time, id, port and count. Empty if no word is left.
pub(crate) fn pattern(message: &str) -> String {
    let line: String = message.lines().next().unwrap_or_default().chars().take(LINE_CHARS_MAX).collect();
    let (mut pattern, mut rest) = (String::new(), line.trim());
    while let Some(first) = rest.chars().next() {
        let (length, is_masked) =
            if is_of_word(first) { piece(&pattern, rest) } else { (first.len_utf8(), false) };
        if is_masked {
            // Merge adjacent masks, because a date has more parts in one format than in another.
            let before = pattern.trim_end_matches([' ', ',', '.', ':', '/', '-', '+']);
            if before.ends_with(MASK) {
                pattern.truncate(before.len());
            } else {
                pattern.push(MASK);
            }
        } else if !(first == ' ' && pattern.ends_with(' ')) {
            pattern += &rest[..length];
        }
        rest = &rest[length..];
    }
    if pattern.contains(char::is_alphabetic) { pattern } else { String::new() }
}

/// The length of the piece at the start of `rest`, and whether it changes from one occurrence of an error to the next.
fn piece(before: &str, rest: &str) -> (usize, bool) {
    if has_form(rest, UUID) {
        return (UUID.len(), true);
    }
    if let Some(length) = address(before, rest) {
        // In `10.0.0.5:53422->10.0.0.9:5432`, the first address is that of the executor.
        let after = rest[length..].trim_start_matches(|it: char| it == ':' || it.is_ascii_digit());
        return (length, after.starts_with("->"));
    }
    if let Some(length) = time(rest) {
        return (length, true);
    }
    let word = leading(rest, is_of_word);
    let after = &rest[word.len()..];
    if word.bytes().all(|it| it.is_ascii_digit()) {
        return (word.len(), is_variable_number(before, word, after));
    }
    let is_beside_number = before.trim_end_matches([' ', '/', '-']).ends_with(MASK)
        || after.split([' ', ',']).filter(|it| !it.is_empty()).take(2).any(|it| it.parse::<u8>().is_ok());
    let is_of_date = is_beside_number && is_among(word, CALENDAR_WORDS);
    (word.len(), is_of_date || is_amount(word) || is_id(word) || is_temporary(before, word))
}

/// The length of an IP address, without its port.
fn address(before: &str, rest: &str) -> Option<usize> {
    let dotted = leading(rest, |it| it.is_ascii_digit() || it == '.').trim_end_matches('.');
    if dotted.parse::<std::net::Ipv4Addr>().is_ok() {
        return Some(dotted.len());
    }
    let groups = leading(rest, |it| it.is_ascii_hexdigit() || it == ':');
    let whole = if before.ends_with("::") { format!("::{groups}") } else { groups.to_owned() };
    (!groups.is_empty() && whole.parse::<std::net::Ipv6Addr>().is_ok()).then_some(groups.len())
}

/// The length of a date or a time, with its fraction and its `Z`.
fn time(rest: &str) -> Option<usize> {
    let form = TIMES.iter().find(|form| has_form(rest, form))?;
    let mut after = &rest[form.len()..];
    if let Some(fraction) = after.strip_prefix(['.', ','])
        && fraction.starts_with(|it: char| it.is_ascii_digit())
    {
        after = fraction.trim_start_matches(|it: char| it.is_ascii_digit());
    }
    after = after.strip_prefix('Z').unwrap_or(after);
    (!after.starts_with(char::is_alphanumeric)).then_some(rest.len() - after.len())
}

/// Reports whether a number is a port, a count or an id, and neither a code nor a part of a name.
fn is_variable_number(before: &str, number: &str, after: &str) -> bool {
    let is_joined = |by: char| before.strip_suffix(by).is_some_and(|name| name.ends_with(is_of_word));
    if is_joined('-') || is_joined('.') {
        // `db-1` and `ORA-00942` are names. `order-2040117` has an id.
        return number.len() > 5;
    }
    let previous = before.trim_end_matches([' ', ':', '=', '"', '\'', '(', '[']);
    // `ERROR [4711]` has the id of a process.
    let has_brackets = before.ends_with(" [");
    let previous = previous.rsplit(|it: char| !it.is_alphabetic()).next().unwrap_or_default();
    let following = after.strip_prefix(' ').unwrap_or_default();
    // In `status=401 attempts=3`, the next word is a key and not a unit.
    let is_key = following[leading(following, is_of_word).len()..].starts_with('=');
    let next = if is_key { "" } else { leading(following, char::is_alphabetic) };
    let is_plural = next.ends_with('s')
        && !next.ends_with("ss")
        && next.starts_with(char::is_lowercase)
        && !is_among(next, NO_PLURALS);
    let is_port =
        before.ends_with("]:") || (is_joined(':') && !is_among(previous, "code errno error status sqlstate"));
    if is_port || is_plural || is_among(next, "of out") || is_among(next, UNITS) {
        return true;
    }
    let is_fraction = before.strip_suffix(['.', ',']).is_some_and(|it| it.ends_with(MASK))
        || after.strip_prefix('.').is_some_and(|it| it.starts_with(|it: char| it.is_ascii_digit()));
    let is_status = number.len() == 3
        && ("300".."600").contains(&number)
        && !is_fraction
        && !is_among(previous, BEFORE_ID);
    !is_status && (has_brackets || !is_among(previous, BEFORE_CODE))
}

/// Reports whether a word is a duration or a size: `30s`, `1m30s`, `512MiB`.
fn is_amount(word: &str) -> bool {
    let mut units = word.split(|it: char| it.is_ascii_digit()).filter(|unit| !unit.is_empty());
    word.starts_with(|it: char| it.is_ascii_digit()) && units.all(|unit| is_among(unit, UNITS))
}

/// Reports whether a word looks drawn at random: a hash, an address in memory, or the id of a request.
fn is_id(word: &str) -> bool {
    if let Some(digits) = word.strip_prefix("0x") {
        // With up to 8 digits it may be a Windows error code.
        return digits.len() > 8;
    }
    let last = word.rsplit('_').next().unwrap_or(word).as_bytes();
    let changes = last.windows(2).filter(|pair| pair[0].is_ascii_digit() != pair[1].is_ascii_digit()).count();
    let is_hexadecimal = last.len() >= 7 && last.iter().all(u8::is_ascii_hexdigit) && changes > 0;
    is_hexadecimal || (last.len() >= 12 && changes >= 4)
}

/// Reports whether a word is the name that `mktemp` or Python has given to a file.
fn is_temporary(before: &str, word: &str) -> bool {
    before.ends_with("/tmp.") || (before.ends_with("/tmp/") && word.starts_with("tmp") && word.len() > 3)
}

fn has_form(text: &str, form: &str) -> bool {
    let fits = |(found, wanted): (u8, u8)| match wanted {
        b'9' => found.is_ascii_digit(),
        b'f' => found.is_ascii_hexdigit(),
        literal => found == literal,
    };
    text.len() >= form.len() && text.bytes().zip(form.bytes()).all(fits)
}

fn leading(text: &str, fits: impl Fn(char) -> bool) -> &str {
    &text[..text.find(|it| !fits(it)).unwrap_or(text.len())]
}

fn is_of_word(it: char) -> bool {
    it.is_alphanumeric() || it == '_'
}

fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pairs in `error_pattern.txt` whose rows begin with `sign`, and whose patterns do not compare as `are_alike` says.
    fn misjudged(sign: &str, are_alike: bool) -> Vec<[String; 2]> {
        let rows: Vec<_> =
            include_str!("error_pattern.txt").lines().filter_map(|it| it.strip_prefix(sign)).collect();
        assert!(rows.len() > 20);
        let of = |text: String| of_command("exit code 1", text.rsplit("\\n").map(str::to_owned));
        let pairs = rows.into_iter().map(|row| {
            let (head, rest) = row.split_once('‹').unwrap();
            let mut texts = [head.to_owned(), head.to_owned()];
            for part in rest.split('‹') {
                let (choice, tail) = part.split_once('›').unwrap();
                let (one, other) = choice.split_once('|').unwrap();
                texts = [format!("{}{one}{tail}", texts[0]), format!("{}{other}{tail}", texts[1])];
            }
            texts.map(of)
        });
        pairs.filter(|[one, other]| one.is_empty() || (one == other) != are_alike).collect()
    }

    #[test]
    fn alike_1_times_ids_ports_and_counts_make_no_difference() {
        let wrong = misjudged("= ", true);
        assert!(wrong.is_empty(), "{wrong:#?}");
    }

    #[test]
    fn alike_2_different_errors_stay_apart() {
        let wrong = misjudged("! ", false);
        assert!(wrong.is_empty(), "{wrong:#?}");
    }

    #[test]
    fn an_exit_code_counts_and_an_output_without_a_cause_has_no_pattern() {
        let of = |exit, line: &str| of_command(exit, [line.to_owned()].into_iter());
        assert_ne!(of("exit code 1", "failed"), of("exit code 2", "failed"));
        for line in ["", "}", "4711", "2027-01-15T02:00:00Z", "Node.js v20.11.1", "\t... 12 more"] {
            assert_eq!(of("exit code 1", line), "", "{line}");
        }
    }

    #[test]
    fn any_cut_of_a_text_has_a_pattern_of_bounded_length() {
        let text = "é 1µs ::é 12:3é 0x ٣٣ [::1]:5 9.9.9.9-> 2027-01-15T02:00:00.é a-1_ ".repeat(9);
        for (at, _) in text.char_indices() {
            assert!(pattern(&text[at..]).chars().count() <= LINE_CHARS_MAX);
            assert!(pattern(&text[..at]).chars().count() <= LINE_CHARS_MAX);
        }
    }
}
