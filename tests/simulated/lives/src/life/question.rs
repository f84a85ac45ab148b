//! The answers to the question *does every run matter?*
//!
//! The author of an ordinary job answers truly, and only if the report asks. The operator of ideal jobs wants each period done,
//! so says `each` for every schedule that has left one out.

use belfry_core::coverage::Window;
use belfry_core::definition::Owes;
use belfry_core::{Feature, Schedule};
use belfry_proto::v1 as pb;

use super::Life;
use crate::draw::Options;
use crate::witness::effects::Job;
use crate::witness::{Checked, first_name};

impl Life {
    /// Answers for the schedules that need it. Reports whether there were any.
    pub(super) fn answer_question(&mut self, attention: &pb::Attention) -> Checked<bool> {
        let asks = attention.concerns.iter().any(|it| it.cause() == pb::concern::Cause::OwesUnstated);
        // A former level has asked nothing, and the witness still wants that work.
        let wants_all = self.ordinary.is_none() || self.first_level < Feature::Periods.level();
        let is_open = |it: &&Schedule| {
            (asks && !self.state().undecided(it.id).is_empty()) || (wants_all && self.has_given_up(it))
        };
        let open: Vec<_> =
            self.schedules().filter(is_open).map(|it| first_name(&it.key.declared().name)).collect();
        let names: Vec<_> =
            self.files.keys().copied().filter(|name| open.iter().any(|it| it == name)).collect();
        for name in &names {
            let is_enough = self.ordinary.as_ref().is_some_and(|it| it.effects.job_of(name) == Job::Current);
            if is_enough {
                self.edit(name, &Options::from([("owes-latest", "yes".to_owned())]))?;
                continue;
            }
            let mut each = Options::from([("owes-each", "yes".to_owned())]);
            each.extend(self.policies_of_each(&each));
            self.edit(name, &each)?;
            self.ordinary.iter_mut().for_each(|it| it.effects.owe_each(name));
        }
        Ok(!names.is_empty())
    }

    /// Reports whether a schedule has owed time that the report does not show.
    fn has_given_up(&self, schedule: &Schedule) -> bool {
        let owed =
            |periods: belfry_core::coverage::Periods| periods.parts(Window::ALL, |kind| kind.is_owed());
        let is_enough = schedule.definition.liveness.owes == Owes::Latest && self.ordinary.is_some();
        !is_enough && owed(self.state().periods(schedule.id)) != owed(self.state().periods_shown(schedule.id))
    }
}
