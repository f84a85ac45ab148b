//! Converts crontabs to UTF-8. Crontabs have no encoding, because cron passes their bytes on. Bytes of other
//! encodings are mostly in comments.

/// Converts lines to UTF-8. A comment in another encoding is read as Latin-1. Any other line keeps a
/// character (U+FFFD) by which it is refused.
pub(super) fn in_utf8(bytes: Vec<u8>) -> Vec<u8> {
    let is_utf16 = bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]);
    if is_utf16 || std::str::from_utf8(&bytes).is_ok() {
        return bytes;
    }
    let lines = bytes.split(|byte| *byte == b'\n').map(|line| match std::str::from_utf8(line) {
        Ok(line) => line.to_owned(),
        Err(_) if line.trim_ascii_start().starts_with(b"#") => {
            line.iter().map(|byte| char::from(*byte)).collect()
        }
        Err(_) => String::from_utf8_lossy(line).into_owned(),
    });
    lines.collect::<Vec<_>>().join("\n").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_may_have_any_encoding() {
        let read = |bytes: &[u8]| String::from_utf8(in_utf8(bytes.to_vec())).unwrap();
        assert_eq!(read(b" # L\xf6schen\n@daily a\n"), " # Löschen\n@daily a\n");
        assert_eq!(read(b"# \xc3\xb6\n@daily /srv/L\xf6schen"), "# ö\n@daily /srv/L\u{fffd}schen");
        assert_eq!(in_utf8(vec![0xff, 0xfe, b'a', 0]), [0xff, 0xfe, b'a', 0]);
    }
}
