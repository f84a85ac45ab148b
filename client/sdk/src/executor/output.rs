//! The tail of a run's output.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::caught::caught;
use super::copy::OutputCopy;
use super::lazy::Lazy;
use super::mask::Mask;
use crate::pb;

/// Most output kept of a run: the limit of the contract.
pub const OUTPUT_TAIL_BYTES: usize = 64 * 1024;

/// Most bytes of a character in UTF-8 that can lie before a cut.
const CHARACTER_REST: usize = 3;

/// Keeps the last 64 KiB written to it, but no part of a character that the limit cuts through. Clones are
/// cheap and write to the same tail.
#[derive(Clone, Debug, Default)]
pub struct OutputTail {
    tail: Arc<Lazy<Mutex<Tail>>>,
}

#[derive(Debug, Default)]
struct Tail {
    bytes: VecDeque<u8>,
    /// The size of everything written so far, without a line that the mask still holds back.
    written: u64,
    mask: Option<Mask>,
    copy: Option<Arc<dyn OutputCopy>>,
    /// True once the copy has all of the output.
    copy_has_ended: bool,
}

impl OutputTail {
    /// An empty tail. It takes no memory until something is written.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends bytes. The oldest ones make room.
    pub fn write(&self, bytes: &[u8]) {
        let tail = &mut *self.lock();
        match &mut tail.mask {
            Some(mask) => {
                let shown = mask.take(bytes);
                tail.push(&shown);
            }
            None => tail.push(bytes),
        }
    }

    /// Appends the start of something that was cut off. An end that could be the start of a secret is left out.
    pub fn write_start(&self, bytes: &[u8]) {
        let tail = &mut *self.lock();
        match &mut tail.mask {
            Some(mask) => {
                let shown = mask.take_start(bytes);
                tail.push(&shown);
            }
            None => tail.push(bytes),
        }
    }

    /// Shows the names of these secrets instead of their values from now on: in the output, in progress notes, and in the
    /// message of the outcome. Values of less than 8 bytes are shown as they are. Each pair is a name and a value.
    pub fn hide<'a>(&self, secrets: impl IntoIterator<Item = (&'a str, &'a str)>) {
        let mut tail = self.lock();
        tail.mask = Mask::with(tail.mask.take(), secrets);
    }

    /// A text with the names of the hidden secrets in place of their values. Use it for lines of your own log.
    #[must_use]
    pub fn masked<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let Some(tail) = self.lock_if_used() else { return text.into() };
        tail.mask.as_ref().map_or(text.into(), |mask| mask.text(text).into())
    }

    /// Appends a text and a line break in one piece.
    pub fn line(&self, text: &str) {
        let mut line = Vec::with_capacity(text.len() + 1);
        line.extend_from_slice(text.as_bytes());
        line.push(b'\n');
        self.write(&line);
    }

    /// Passes everything that is written from now on to a copy as well. Secrets are masked there, too.
    pub fn copy_to(&self, copy: Arc<dyn OutputCopy>) {
        let mut tail = self.lock();
        (tail.copy, tail.copy_has_ended) = (Some(copy), false);
    }

    /// Completes when the copy has room for more output, and at once without a copy.
    pub async fn room(&self) {
        let copy = self.lock().copy.clone();
        if let Some(copy) = copy {
            copy.room().await;
        }
    }

    /// Ends the copy, and returns it. The runtime does so when the attempt has ended.
    pub(super) fn end_copy(&self) -> Option<Arc<dyn OutputCopy>> {
        let mut tail = self.lock_if_used()?;
        tail.end_copy();
        tail.copy.clone()
    }

    /// Ends the copy, and returns the bytes kept, the size of the whole output, and the place of the copy.
    pub(super) fn at_the_end(&self) -> (Bytes, u64, Option<Box<pb::OutputFile>>) {
        let Some(mut tail) = self.lock_if_used() else { return (Bytes::new(), 0, None) };
        tail.end_copy();
        let file = tail.copy.as_ref().and_then(|copy| caught(|| copy.file())).map(Box::new);
        let (bytes, size) = tail.with_size();
        (bytes, size, file)
    }

    /// The bytes kept now.
    #[must_use]
    pub fn bytes(&self) -> Bytes {
        self.lock().with_size().0
    }

    /// These bytes as text, for tests of handlers.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes()).into_owned()
    }

    /// The bytes from a position of the whole output on, as far as they are kept, and the position of the first one.
    /// While secrets are hidden, a line comes once it is whole. A position behind the end comes from a process whose
    /// attempt this one has taken up. The output then begins anew.
    pub(super) fn since(&self, position: u64) -> (u64, Bytes) {
        let tail = self.lock();
        let position = if position > tail.written { 0 } else { position };
        let kept = tail.bytes.len().min(OUTPUT_TAIL_BYTES);
        let oldest = tail.written - kept as u64;
        let first = position.clamp(oldest, tail.written);
        let skipped = tail.bytes.len() - usize::try_from(tail.written - first).unwrap_or(kept);
        let data: Bytes = tail.bytes.range(skipped..).copied().collect();
        // Only bytes behind a gap can begin within a character.
        let cut = if first > position { begin_of_character(&data) } else { 0 };
        (first + cut as u64, data.slice(cut..))
    }

    fn lock_if_used(&self) -> Option<MutexGuard<'_, Tail>> {
        self.tail.get().is_some().then(|| self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Tail> {
        // A tail is valid after every operation, so a panic elsewhere does not spoil it.
        self.tail.force().lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tail {
    /// The bytes kept now, and the size of the whole output.
    fn with_size(&self) -> (Bytes, u64) {
        let (older, newer) = self.bytes.as_slices();
        let last = self.mask.as_ref().map(Mask::rest).unwrap_or_default();
        if older.is_empty() && last.is_empty() {
            return (Bytes::new(), self.written);
        }
        let all = Bytes::from([older, newer, &last].concat());
        let cut = all.len().saturating_sub(OUTPUT_TAIL_BYTES);
        (all.slice(end_of_character(&all, cut)..), self.written + last.len() as u64)
    }

    fn end_copy(&mut self) {
        if !self.copy_has_ended
            && let Some(copy) = &self.copy
        {
            let rest = self.mask.as_ref().map(Mask::rest).unwrap_or_default();
            caught(|| copy.write(&rest));
            caught(|| copy.end());
            self.copy_has_ended = true;
        }
    }

    fn push(&mut self, bytes: &[u8]) {
        // Keep a few bytes more than are shown: they tell whether a character was cut.
        const KEPT: usize = OUTPUT_TAIL_BYTES + CHARACTER_REST;
        let kept = &bytes[bytes.len().saturating_sub(KEPT)..];
        let surplus = (self.bytes.len() + kept.len()).saturating_sub(KEPT);
        self.bytes.drain(..surplus);
        self.bytes.extend(kept);
        self.written += bytes.len() as u64;
        if !self.copy_has_ended
            && let Some(copy) = &self.copy
        {
            caught(|| copy.write(bytes));
        }
    }
}

/// The first byte that does not continue a character.
fn begin_of_character(bytes: &[u8]) -> usize {
    let continues = |byte: &&u8| **byte & 0xc0 == 0x80;
    bytes.iter().take(CHARACTER_REST).take_while(continues).count()
}

/// The end of the character that a cut at `cut` goes through, or `cut` itself if it goes through
/// none. Output need not be text.
fn end_of_character(bytes: &[u8], cut: usize) -> usize {
    let ends_behind_it = |begin: usize| {
        let piece = &bytes[begin..bytes.len().min(begin + CHARACTER_REST + 1)];
        let first = piece.utf8_chunks().next()?.valid().chars().next()?;
        Some(begin + first.len_utf8()).filter(|end| *end > cut)
    };
    (cut.saturating_sub(CHARACTER_REST)..cut).find_map(ends_behind_it).unwrap_or(cut)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn begins_with_a_whole_character() {
        for character in ["x", "é", "完", "😀"] {
            for behind in 0..4 {
                let text = character.repeat(OUTPUT_TAIL_BYTES) + &"x".repeat(behind);
                let output = OutputTail::new();
                text.as_bytes().chunks(10_001).for_each(|piece| output.write(piece));
                let shown = output.bytes();
                let cut = (OUTPUT_TAIL_BYTES - behind) % character.len();
                assert_eq!(shown.len(), OUTPUT_TAIL_BYTES - cut, "{character} {behind}");
                assert!(text.as_bytes().ends_with(&shown));
            }
        }
    }

    #[test]
    fn keeps_the_last_64_kib_in_order() {
        let output = OutputTail::new();
        let all: Vec<u8> = (0..200_000_u32).map(|n| (n % 251) as u8).collect();
        for piece in all.chunks(7_001) {
            output.write(piece);
        }
        assert_eq!(output.bytes(), all[all.len() - OUTPUT_TAIL_BYTES..]);
        output.write(&all);
        assert_eq!(output.bytes(), all[all.len() - OUTPUT_TAIL_BYTES..]);
    }

    #[test]
    fn is_read_on_from_any_position() {
        let output = OutputTail::new();
        assert_eq!(output.since(0), (0, Bytes::new()));
        output.write(b"one two");
        assert_eq!(output.since(0), (0, "one two".into()));
        assert_eq!(output.since(4), (4, "two".into()));
        assert_eq!(output.since(7), (7, Bytes::new()));
        assert_eq!(output.since(99), (0, "one two".into()), "a position of another process");
        output.write("\u{e9}".repeat(OUTPUT_TAIL_BYTES).as_bytes());
        let (first, data) = output.since(7);
        assert_eq!(first + data.len() as u64, 7 + 2 * OUTPUT_TAIL_BYTES as u64);
        assert!(std::str::from_utf8(&data).is_ok() && data.len() > OUTPUT_TAIL_BYTES - 2);
        assert_eq!(output.at_the_end().1, 7 + 2 * OUTPUT_TAIL_BYTES as u64);
    }

    #[test]
    fn a_line_with_a_secret_is_read_once_it_is_whole() {
        let output = OutputTail::new();
        output.hide([("db", "correct horse")]);
        output.write(b"ready\nuser=correct ho");
        assert_eq!(output.since(0), (0, "ready\n".into()));
        output.write(b"rse\nthe end");
        assert_eq!(output.since(6), (6, "user=[secret db]\n".into()));
        assert_eq!(output.at_the_end(), ("ready\nuser=[secret db]\nthe end".into(), 30, None));
    }

    #[derive(Debug, Default)]
    struct Copied(Mutex<Vec<u8>>);

    impl OutputCopy for Copied {
        fn write(&self, bytes: &[u8]) {
            self.0.lock().unwrap().extend_from_slice(bytes);
        }
        fn room(&self) -> futures_util::future::BoxFuture<'_, ()> {
            Box::pin(std::future::ready(()))
        }
        fn end(&self) {
            self.write(b"|");
        }
        fn file(&self) -> Option<pb::OutputFile> {
            Some(pb::OutputFile { path: "/x".into(), ..Default::default() })
        }
    }

    #[test]
    fn a_copy_has_all_of_the_output_with_secrets_masked() {
        let (output, copy) = (OutputTail::new(), Arc::new(Copied::default()));
        output.copy_to(copy.clone());
        output.write("x".repeat(2 * OUTPUT_TAIL_BYTES).as_bytes());
        output.hide([("db", "correct horse")]);
        output.write(b"\nready\nuser=correct ho");
        output.write(b"rse");
        let (kept, size, file) = output.at_the_end();
        assert_eq!(file.unwrap().path, "/x");
        output.end_copy();
        output.line("later");
        let copied = copy.0.lock().unwrap();
        assert!(copied.ends_with(b"x\nready\nuser=[secret db]|"), "it ends once, with the last line");
        assert_eq!(copied.len() as u64, size + 1);
        assert!(kept.ends_with(b"[secret db]"));
    }

    #[test]
    fn clones_share_the_tail() {
        let output = OutputTail::new();
        output.clone().line("one");
        output.line("two");
        assert_eq!(output.bytes(), "one\ntwo\n");
    }
}
