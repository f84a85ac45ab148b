//! `belfry logs` and `belfry run logs`: print the output of a run, also while it is running.

use std::io::{self, IsTerminal as _, Write as _};

use belfry_sdk::pb;
use clap::Args;
use pb::run::State;

use super::Pages;
use super::subject;
use crate::commands::Context;
use crate::exit::{Exit, Failure};
use crate::names;
use crate::output::view::{RunView, enum_name};
use crate::output::{prose, warning};
use crate::text;

/// The rows among which the newest run is chosen. They are ordered by instant, and a repair runs old instants.
const ROWS_MAX: u32 = 100;

#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    /// A schedule or SCHEDULE@ITEM, for its run that began last; or a run, as SCHEDULE/RUN or SCHEDULE@TIME.
    #[arg(value_name = "SCHEDULE|RUN")]
    run: String,
    /// Follow the output until the run has ended. Prefers a run that is running or waiting.
    #[arg(short, long)]
    follow: bool,
}

pub(super) async fn logs(context: &Context, args: &LogsArgs) -> Result<(), Failure> {
    let name = match context.schedule(&args.run) {
        Ok(schedule) if !subject::has_time(context, &context.client()?, &args.run).await => {
            newest_run(context, schedule, args).await?
        }
        Ok(_) | Err(_) => subject::run(context, &args.run).await?,
    };
    let mut outputs =
        context.client()?.tail_run(pb::TailRunRequest { name: name.clone(), ..Default::default() });
    let mut screen = Screen::new(io::stdout().is_terminal());
    let (mut attempt, mut is_empty) = (0, true);
    while let Some(output) = outputs.next().await.transpose()? {
        if output.attempt > attempt.max(1) {
            screen.end_line()?;
            prose(&format!("attempt {}", output.attempt));
        }
        attempt = output.attempt;
        if output.gap {
            screen.end_line()?;
            warning("some output is missing here: a node keeps the last 64 KiB");
        }
        is_empty &= output.data.is_empty();
        screen.write(&output.data)?;
        if output.state() != State::Unspecified {
            screen.end_line()?;
            // The output is complete, so a failure here must not become that of the command.
            let run = context.client()?.get_run(pb::GetRunRequest { name: name.clone() }).await.ok();
            match run.as_ref().and_then(belfry_diagnosis::output::note) {
                Some(note) if is_empty => prose(note),
                None if is_empty && run.is_some() => prose(&format!("{} has no output", names::shown(&name))),
                Some(_) | None => {}
            }
            prose(&format!("{} is {}", names::shown(&name), enum_name(output.state, State::as_str_name)));
            if let Some(place) = run.and_then(|run| RunView::from(run).output_file_in_words()) {
                prose(&format!("its whole output: {place}"));
            }
            return Ok(());
        }
        if !args.follow {
            // This was the output so far.
            screen.end_line()?;
            prose(&format!("{} has not ended: -f follows its output", names::shown(&name)));
            return Ok(());
        }
    }
    Ok(())
}

/// Chooses a run of a schedule. Skipped and merged rows have no output.
async fn newest_run(context: &Context, schedule: String, args: &LogsArgs) -> Result<String, Failure> {
    use State::{Cancelled, Due, Failed, Running, Succeeded, TimedOut, Unknown};
    let shown = names::shown(&schedule);
    let states = [Due, Running, Succeeded, Failed, TimedOut, Unknown, Cancelled].map(i32::from).into();
    let request = pb::ListRunsRequest { parent: schedule, states, ..Default::default() };
    let mut pages = Pages::new(context.client()?, request, ROWS_MAX);
    let mut runs = Vec::new();
    while let Some(page) = pages.next().await? {
        runs.extend(page);
    }
    let newest = runs.iter().rev().max_by_key(|run| {
        let is_followed = |state| args.follow && run.state() == state;
        (is_followed(Running), is_followed(Due), run.begin_time.as_ref().map(text::millis))
    });
    let Some(run) = newest else {
        let message =
            format!("{shown} has no run with output: `belfry schedule describe {shown}` shows when it runs");
        return Err(Failure::new(Exit::NotFound, message));
    };
    if args.follow && matches!(run.state(), Due | Running) {
        prose(&format!("following {}", names::shown(&run.name)));
    }
    Ok(run.name.clone())
}

/// Most bytes of a character in UTF-8.
const CHARACTER_MAX: usize = 4;

/// Writes output to stdout: as it is into files and pipes, and without control sequences to a terminal.
struct Screen {
    is_terminal: bool,
    /// Bytes of a character that is not complete.
    rest: Vec<u8>,
    is_at_start: bool,
}

impl Screen {
    fn new(is_terminal: bool) -> Self {
        Self { is_terminal, rest: Vec::new(), is_at_start: true }
    }

    fn write(&mut self, data: &[u8]) -> Result<(), Failure> {
        let shown = if self.is_terminal { self.shown(data).into_bytes() } else { data.to_vec() };
        if let Some(last) = shown.last() {
            self.is_at_start = *last == b'\n';
            let mut stdout = io::stdout().lock();
            stdout.write_all(&shown)?;
            stdout.flush()?;
        }
        Ok(())
    }

    /// Output for a terminal. Bytes at the end that may belong to a longer character wait for the next piece.
    fn shown(&mut self, data: &[u8]) -> String {
        let mut bytes = std::mem::take(&mut self.rest);
        bytes.extend_from_slice(data);
        let whole = whole_characters(&bytes);
        self.rest = bytes.split_off(whole);
        let output = String::from_utf8_lossy(&bytes).replace("\r\n", "\n");
        output.split_inclusive(['\n', '\r']).map(line).collect()
    }

    /// Ends a line that was begun, before words of this program.
    fn end_line(&mut self) -> Result<(), Failure> {
        if !self.is_at_start && self.is_terminal {
            self.write(b"\n")?;
        }
        Ok(())
    }
}

fn line(line: &str) -> String {
    match line.strip_suffix(['\n', '\r']) {
        Some(line) => format!("{}\n", text::printable(line)),
        None => text::printable(line),
    }
}

/// The length of the bytes without a character or a line break at their end that may not be complete.
fn whole_characters(bytes: &[u8]) -> usize {
    if let [rest @ .., b'\r'] = bytes {
        return rest.len();
    }
    let from = bytes.len().saturating_sub(CHARACTER_MAX - 1);
    let begins = (from..bytes.len()).find(|at| {
        std::str::from_utf8(&bytes[*at..])
            .is_err_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
    });
    begins.unwrap_or(bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_whole_characters_and_no_control_sequences() {
        let text = "gr\u{fc}n \u{1f600}\r\n\x1b[2Jgone\x07\n50%\r60%";
        for piece in 1..text.len() {
            let mut screen = Screen::new(true);
            let shown: String = text.as_bytes().chunks(piece).map(|piece| screen.shown(piece)).collect();
            assert!(shown.starts_with("gr\u{fc}n \u{1f600}"), "{shown:?} in pieces of {piece}");
            assert!(!shown.contains(['\x1b', '\x07', '\r']), "{shown:?} in pieces of {piece}");
        }
    }
}
