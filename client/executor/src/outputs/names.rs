//! The names of files with outputs: `NAMESPACE/SCHEDULE/RUN.ATTEMPT.log`.

use std::fmt;
use std::path::PathBuf;

use belfry_sdk::executor::RunName;

/// The end of each name.
const END: &str = ".log";

/// The place of an output below the folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileName {
    pub(super) namespace: String,
    pub(super) schedule: String,
    run: String,
    attempt: u32,
}

impl FileName {
    /// The name for an attempt. `None` if a name in it could lead to another folder (LOGFILE-2).
    pub(super) fn of(run: &RunName, attempt: u32) -> Option<Self> {
        let (namespace, schedule) = (run.namespace().to_owned(), run.schedule().to_owned());
        let run = run.as_str().rsplit('/').next().unwrap_or_default().to_owned();
        let is_plain = |text: &String| {
            let fits = |sign: char| sign.is_ascii_alphanumeric() || "-_.@".contains(sign);
            !text.is_empty() && !text.starts_with('.') && text.chars().all(fits)
        };
        let is_plain = [&namespace, &schedule, &run].into_iter().all(is_plain);
        if is_plain { Some(Self { namespace, schedule, run, attempt }) } else { None }
    }

    /// The name of its file, without the folders. A later `try_` is for a name that is taken: a cluster that was set
    /// up anew may have a run of the same name.
    pub(super) fn file(&self, try_: u32) -> PathBuf {
        let Self { run, attempt, .. } = self;
        match try_ {
            0 => format!("{run}.{attempt}{END}").into(),
            _ => format!("{run}.{attempt}-{try_}{END}").into(),
        }
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { namespace, schedule, run, attempt } = self;
        write!(f, "{namespace}/{schedule}/{run}.{attempt}{END}")
    }
}

/// Returns true for the name of a file that an executor may have made. Files of others stay.
pub(super) fn is_of_an_output(name: &str) -> bool {
    // A run is named after its instant.
    let is_date = |text: &[u8]| {
        let form = b"00000000T";
        let fits =
            |(sign, form): (&u8, &u8)| if *form == b'0' { sign.is_ascii_digit() } else { sign == form };
        text.len() > form.len() && text.iter().zip(form).all(fits)
    };
    name.ends_with(END) && is_date(name.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(namespace: &str, schedule: &str, run: &str) -> Option<FileName> {
        let run = format!("namespaces/{namespace}/schedules/{schedule}/runs/{run}");
        FileName::of(&RunName::parse(run).unwrap(), 2)
    }

    #[test]
    fn logfile_2_names_lead_to_no_other_folder() {
        let good = name("shop", "bill.v2", "20261123T020000Z-manual").unwrap();
        assert_eq!(good.to_string(), "shop/bill.v2/20261123T020000Z-manual.2.log");
        assert_eq!(good.file(3).to_str(), Some("20261123T020000Z-manual.2-3.log"));
        for bad in ["..", ".", ".hidden", "a\\b", "a\0b", "a b", "ä", "~"] {
            assert_eq!(name(bad, "s", "r"), None, "{bad:?}");
            assert_eq!(name("n", bad, "r"), None, "{bad:?}");
            assert_eq!(name("n", "s", bad), None, "{bad:?}");
        }
    }

    #[test]
    fn files_of_others_are_told_apart() {
        for try_ in 0..2 {
            let own = name("n", "s", "20261123T020000Z").unwrap().file(try_);
            assert!(is_of_an_output(own.to_str().unwrap()));
        }
        for other in ["access.log", "20261123.log", "20261123T020000Z.1.log.gz", "x20261123T02.log", ""] {
            assert!(!is_of_an_output(other), "{other}");
        }
    }
}
