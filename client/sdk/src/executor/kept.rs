//! A completion that waits for its acknowledgement. A plain success is kept as its token alone.

use prost::Message as _;

use crate::pb;

/// A completion without the id of its run.
pub(super) struct Kept {
    pub(super) fencing_token: u64,
    /// `None` for a plain success.
    whole: Option<Box<pb::Completion>>,
}

impl Kept {
    pub(super) fn new(completion: pb::Completion) -> Self {
        let fencing_token = completion.fencing_token;
        let is_plain = completion == plain_success(completion.run_id, fencing_token);
        Self { fencing_token, whole: (!is_plain).then(|| Box::new(completion)) }
    }

    /// The completion as it was given.
    pub(super) fn completion(&self, run_id: u64) -> pb::Completion {
        self.whole.as_deref().cloned().unwrap_or_else(|| plain_success(run_id, self.fencing_token))
    }

    /// The size in a message. Plain successes count as 0: their number has a limit.
    pub(super) fn weight_bytes(&self) -> usize {
        self.whole.as_ref().map_or(0, |whole| whole.encoded_len())
    }
}

fn plain_success(run_id: u64, fencing_token: u64) -> pb::Completion {
    let result = pb::completion::Result::Succeeded.into();
    pb::Completion { run_id, fencing_token, result, ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_completion_comes_back_as_it_was_given() {
        let plain = || plain_success(7, 70);
        for (given, is_plain) in [
            (plain(), true),
            (pb::Completion { exit_code: Some(0), ..plain() }, false),
            (pb::Completion { output_tail: "done".into(), ..plain() }, false),
            (pb::Completion { result: pb::completion::Result::Failed.into(), ..plain() }, false),
        ] {
            let kept = Kept::new(given.clone());
            assert_eq!((kept.completion(7), kept.weight_bytes() == 0), (given, is_plain));
        }
    }
}
