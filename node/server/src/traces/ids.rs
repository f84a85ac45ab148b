//! The ids of traces and spans. They are hashes of names, so all who know a run know its trace.
//!
//! ```text
//!   trace  xxh3_128("run" 0 own key of the run)
//!   span   xxh3_64(trace, what 0 number)       what: "run", "wait" or "attempt"
//! ```

use std::fmt;

use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// The bits of a trace id that sampling looks at, as the W3C recommends.
const SAMPLED_BITS: u32 = 56;

/// The id of a trace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TraceId([u8; 16]);

/// A span as the header `traceparent` names it: <https://www.w3.org/TR/trace-context/>.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct TraceParent {
    pub(super) trace: TraceId,
    span: u64,
    is_sampled: bool,
}

/// The flag of a trace that is sent. No other flag is set or passed on: OpenTelemetry for Go before 1.42 and for Rust
/// before 0.32 refuse a header that ends in `03`.
const SAMPLED: u128 = 1;

impl TraceParent {
    /// Reads the header. `None` if it is not valid: the W3C asks to begin a new trace then.
    pub(super) fn read(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        let mut next = |digits| parts.next().and_then(|part| read_hex(part, digits));
        let (version, trace, span, flags) = (next(2)?, next(32)?, next(16)?, next(2)?);
        // Later versions may have more parts.
        let is_valid = version != 0xff && trace != 0 && span != 0 && (version > 0 || parts.next().is_none());
        is_valid.then(|| Self {
            trace: TraceId(trace.to_be_bytes()),
            span: span as u64,
            is_sampled: flags & SAMPLED != 0,
        })
    }

    /// The first span of a trace with these random bits. This share of them is sampled.
    pub(super) fn first(trace: u64, span: u64, share: f64) -> Self {
        let trace = TraceId(xxh3_128(&trace.to_be_bytes()).to_be_bytes());
        Self { trace, span: span.max(1), is_sampled: trace.is_within(share) }
    }

    /// A span below this one.
    pub(super) fn below(&self, span: u64) -> Self {
        Self { span: span.max(1), ..*self }
    }

    pub(super) fn is_sampled(&self) -> bool {
        self.is_sampled
    }

    pub(super) fn span_id(&self) -> Vec<u8> {
        self.span.to_be_bytes().to_vec()
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = if self.is_sampled { SAMPLED } else { 0 };
        write!(f, "00-{}-{:016x}-{flags:02x}", self.trace, self.span)
    }
}

/// Reads so many hexadecimal digits. The header has small letters only.
fn read_hex(text: &str, digits: usize) -> Option<u128> {
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    (text.len() == digits && text.bytes().all(is_digit)).then(|| u128::from_str_radix(text, 16).ok())?
}

impl TraceId {
    /// The trace of the run with this [key](belfry_diagnosis::names::own_key).
    pub fn of(own_key: &str) -> Self {
        Self(xxh3_128(format!("run\0{own_key}").as_bytes()).to_be_bytes())
    }

    /// The id of one of its spans.
    pub(super) fn span(self, what: &str, number: u32) -> [u8; 8] {
        let text = format!("{what}\0{number}");
        xxh3_64(&[&self.0, text.as_bytes()].concat()).to_be_bytes()
    }

    /// The header `traceparent` of the code that an attempt runs.
    pub(super) fn parent(self, attempt: u32, is_sampled: bool) -> String {
        TraceParent { trace: self, span: u64::from_be_bytes(self.span("attempt", attempt)), is_sampled }
            .to_string()
    }

    /// True for this share of all traces.
    pub(super) fn is_within(self, share: f64) -> bool {
        let bits = u128::from_be_bytes(self.0) & ((1 << SAMPLED_BITS) - 1);
        // OpenTelemetry takes the greatest values, so that tools that sample once more agree.
        bits as f64 >= (1.0 - share) * 2f64.powi(SAMPLED_BITS.cast_signed())
    }

    pub(super) fn bytes(self) -> Vec<u8> {
        self.0.to_vec()
    }
}

impl fmt::Display for TraceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Other programs compute these ids, too. They must never change.
    #[test]
    fn ids_stay_as_they_are() {
        let id = TraceId::of("01J-20261123T020000Z");
        assert_eq!(id.parent(1, true), "00-2526dcebcecc0999dbdb6e472d59935e-41430b706020c9e9-01");
        assert_ne!(id.span("attempt", 1), id.span("attempt", 2));
    }

    #[test]
    fn a_place_is_read_as_the_w3c_writes_it() {
        let text = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        assert_eq!(TraceParent::read(text).unwrap().to_string(), text);
        assert!(TraceParent::read(&format!("cc{}-more", &text[2..])).is_some(), "a later version");
        for wrong in [
            "",
            "x",
            &text[1..],
            &text.to_uppercase(),
            &format!("{text}-more"),
            &format!("ff{}", &text[2..]),
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-+0f067aa0ba902b7-01",
        ] {
            assert_eq!(TraceParent::read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_header_ends_in_01_or_00() {
        let flags = |header: String| header.rsplit('-').next().unwrap().to_owned();
        let run = |is_sampled| flags(TraceId::of("key").parent(1, is_sampled));
        assert_eq!([true, false].map(run), ["01", "00"]);
        assert_eq!([1.0, 0.0].map(|share| flags(TraceParent::first(1, 2, share).to_string())), ["01", "00"]);
        let passed_on = |given| {
            let header = format!("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-{given}");
            flags(TraceParent::read(&header).unwrap().below(7).to_string())
        };
        assert_eq!(["03", "ff", "02"].map(passed_on), ["01", "01", "00"]);
    }

    #[test]
    fn a_share_of_the_traces_is_sampled() {
        let ids: Vec<_> = (0..10_000).map(|number| TraceId::of(&number.to_string())).collect();
        let count = |share| ids.iter().filter(|id| id.is_within(share)).count();
        assert_eq!((count(0.0), count(1.0)), (0, 10_000));
        assert!((900..1100).contains(&count(0.1)), "{}", count(0.1));
        assert!(
            ids.iter().all(|id| !id.is_within(0.1) || id.is_within(0.2)),
            "a greater share has the smaller"
        );
    }
}
