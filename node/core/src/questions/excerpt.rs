//! Copies the records that some actions can read or change, so that the real rules can try them outside the lock.
//!
//! An excerpt has the named schedules, those downstream of them, and all that these wait for. Of their ended rows it has
//! only those that a rule may read.
//!
//! - Upholds FORECAST-1: a rule that reads further records needs them copied here.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::data::backfill::BackfillVerb;
use crate::data::chores::Duty;
use crate::data::command::{Action, Retime};
use crate::data::definition::{CompletionAction, Definition, Owes, WindowPolicy};
use crate::data::ids::{ObjectId, RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::object::{ObjectKind, ObjectName};
use crate::data::run::{Ending, Reason, Report, Run, Series};
use crate::data::schedule::Schedule;
use crate::data::stored::{Record, Totals};
use crate::rules::{Outstanding, State};

/// Schedules and rows of one excerpt: enough for a schedule with 10 000 items. No command is applied while they are copied.
const RECORDS_MAX: usize = 50_000;

/// Some records of a state, which make a working state of their own.
#[derive(Clone, Debug)]
pub struct Excerpt {
    records: Vec<Record>,
    is_incomplete: bool,
}

impl Excerpt {
    /// All records of a state.
    pub fn whole(state: &State) -> Self {
        let records = state.blocks().into_iter().flat_map(|block| state.block(block)).collect();
        Self { records, is_incomplete: false }
    }

    /// The excerpt without the schedules that are not this one or its items.
    #[must_use]
    pub fn only(mut self, key: &ScheduleKey) -> Self {
        // Schedules come before their rows and backfills.
        let mut kept = BTreeSet::new();
        self.records.retain(|record| match record {
            Record::Schedule(schedule) => schedule.key.is_within(key) && kept.insert(schedule.id),
            Record::Run(run) => kept.contains(&run.schedule),
            Record::Object(object) => {
                !matches!(&object.kind, ObjectKind::Backfill(it) if !kept.contains(&it.schedule))
            }
            Record::Totals(_) | Record::Report(..) | Record::Answer(..) | Record::Change(..) => true,
        });
        self
    }

    /// Reports whether it lacks records that the actions may read.
    pub fn is_incomplete(&self) -> bool {
        self.is_incomplete
    }

    pub(crate) fn into_state(self) -> State {
        let mut state = State::restore(self.records).expect("rows and backfills come with their schedules");
        // An answer keeps a deleted schedule, whose coverage tells what the deletion gave up.
        for id in state.slots.keys().collect::<Vec<_>>() {
            state.slot_mut(id).answers += 1;
        }
        state
    }
}

impl State {
    /// The records that some actions on schedules, runs or backfills need at a time.
    pub fn excerpt(&self, now: UnixMillis, actions: &[Action]) -> Excerpt {
        let mut choice = Choice::new(self);
        actions.iter().for_each(|action| choice.name_subjects(action));
        let has_all = choice.add_schedules().and_then(|()| choice.add_ended_rows(now)).is_ok();
        Excerpt { is_incomplete: choice.has_unknown_reach || !has_all, records: choice.records() }
    }

    /// Reports whether an edit or a deletion changes nothing, or its schedule has no work to lose. Most writes of a large
    /// `apply` are like that, and need no excerpt.
    pub fn meets_no_work(&self, action: &Action) -> bool {
        if let Action::Declare(declare) = action {
            // A new link can change what its upstream schedule owes.
            let has_links = declare.puts.iter().any(|put| put.definition.chain.is_some());
            return !has_links && declare.stored().next().is_none() && declare.leaving.is_empty();
        }
        let Some(key) = action.edited() else { return false };
        let Some(schedule) = self.schedule_named(key) else { return true };
        if let Action::UpdateSchedule { definition, slip, .. } = action {
            if slip.is_some() {
                return false;
            }
            if *definition == schedule.definition {
                return true;
            }
            // The links and `owes` decide which runs become stale when the work upstream ends.
            let former = &schedule.definition;
            if definition.chain != former.chain
                || (former.chain.is_some() && definition.liveness.owes != former.liveness.owes)
            {
                return false;
            }
        }
        let is_idle = |it: &Schedule| {
            it.definition.each.is_none()
                && !self.slots[&it.id].is_active()
                && self.open_backfill(it.id).is_none()
        };
        is_idle(schedule)
            && schedule.coverage().is_none()
            && self.chores().count_in(&schedule.key.namespace) == 0
            && self.dependents(schedule.id).all(|it| is_idle(it) && !deletes_itself(it))
            && !self.named_by(schedule).any(|(upstream, _)| deletes_itself(upstream))
    }
}

/// The handles of the records to copy.
struct Choice<'a> {
    state: &'a State,
    /// The schedules that the actions name, each with the nominal times that they name.
    named: BTreeMap<ScheduleId, BTreeSet<UnixMillis>>,
    /// Schedules that are only read, such as the upstream ones of new definitions.
    linked: Vec<ScheduleId>,
    has_unknown_reach: bool,
    /// A new definition owes each period.
    will_owe_each: bool,
    schedules: BTreeSet<ScheduleId>,
    runs: BTreeSet<RunId>,
    objects: BTreeSet<ObjectId>,
    changes: BTreeSet<u64>,
}

/// The excerpt has [`RECORDS_MAX`] records.
struct Full;

impl<'a> Choice<'a> {
    fn new(state: &'a State) -> Self {
        Self {
            state,
            named: BTreeMap::new(),
            linked: Vec::new(),
            has_unknown_reach: false,
            will_owe_each: false,
            schedules: BTreeSet::new(),
            runs: BTreeSet::new(),
            objects: BTreeSet::new(),
            changes: BTreeSet::new(),
        }
    }

    fn name_subjects(&mut self, action: &Action) {
        let state = self.state;
        match action {
            Action::UpdateSchedule { key, definition, retime, .. } => {
                self.name(key, if let Retime::From(next) = retime { *next } else { None });
                self.name_inputs(key, definition);
            }
            Action::Declare(declare) => {
                self.add_object(&ObjectName::Owner(declare.owner.clone()));
                for put in &declare.puts {
                    let stored = put.current.filter(|(id, _)| state.slots.contains_key(id));
                    self.named.extend(stored.map(|(id, _)| (id, BTreeSet::new())));
                    self.name_inputs(&declare.key_of(put), &put.definition);
                }
                self.named.extend(state.owned_by(&declare.owner).map(|it| (it.id, BTreeSet::new())));
            }
            Action::DeleteSchedule { key, .. }
            | Action::PauseSchedule { key, .. }
            | Action::ResumeSchedule { key, .. }
            | Action::Dismiss { key, .. } => self.name(key, None),
            Action::TriggerSchedule { key, .. } => {
                self.name(key, None);
                // A rerun finds its key among the rows of its period.
                for item in state.schedule_named(key).into_iter().flat_map(|it| state.with_items(it)) {
                    if let Some(Outstanding::Owed(window)) = state.outstanding(item.id) {
                        self.name(&item.key, Some(window.end));
                        state
                            .left_owed_by(item.id, window.end)
                            .into_iter()
                            .for_each(|run| self.name_run(run));
                    }
                }
            }
            Action::CreateBackfill { key, request } => self.name(key, Some(request.from_at)),
            Action::MakeUp { key, nominal_at, .. } => {
                self.name(key, Some(*nominal_at));
                if let Some(run) = state.id_named(key).and_then(|id| state.left_owed_by(id, *nominal_at)) {
                    self.name_run(run);
                }
            }
            Action::CancelRun { run, .. }
            | Action::ResolveRun { run, .. }
            | Action::RepeatRun { run, .. } => {
                if let Some(run) = state.run(*run) {
                    self.name_run(run);
                }
            }
            Action::ControlBackfill { backfill, verb, .. } => {
                let Some(backfill) = state.backfill(*backfill) else { return };
                self.named.entry(backfill.schedule).or_default();
                // The stop of a repair also ends its parts on schedules that are not linked with this one.
                if *verb == BackfillVerb::StopRepair {
                    let namespace = &state.slots[&backfill.schedule].schedule.key.namespace;
                    for (schedule, part) in state.parts_at(namespace, backfill.created.at) {
                        if !part.state.has_ended() {
                            self.named.entry(schedule.id).or_default();
                        }
                    }
                }
            }
            Action::Repair { plan, .. } => {
                let mut runs: Vec<_> = plan.request.verdicts.keys().collect();
                for target in
                    plan.targets.iter().filter(|it| it.has_work() && state.slots.contains_key(&it.schedule))
                {
                    self.named
                        .entry(target.schedule)
                        .or_default()
                        .extend(target.windows.all().map(|it| it.start).min());
                    runs.extend(&target.triggers);
                }
                runs.into_iter().filter_map(|run| state.run(*run)).for_each(|run| self.name_run(run));
            }
            Action::Downstream(action) => self.name_subjects(action),
            Action::CreateSchedule { .. }
            | Action::SetStanding { .. }
            | Action::EndPauses(_)
            | Action::PutObject { .. }
            | Action::DeleteObject { .. }
            | Action::RegisterArchive { .. }
            | Action::ReadArchive { .. }
            | Action::ConfirmArchive { .. }
            | Action::NoteSetBack(_)
            | Action::ResumeCluster
            | Action::NoteSnapshot
            | Action::NoteAlive
            | Action::AmendChannels(_)
            | Action::ChangeRoster(_)
            | Action::DoChores { .. }
            | Action::Retime(_)
            | Action::Rezone { .. }
            | Action::AdvanceBackfill { .. }
            | Action::Fire(_)
            | Action::Begin(_)
            | Action::Complete(_)
            | Action::ExpireLeases(_)
            | Action::ExpireStarts(_)
            | Action::Prune(_)
            | Action::RaiseFeatureLevel(_) => self.has_unknown_reach = true,
        }
    }

    /// Notes the objects and the upstream schedules of a new definition.
    fn name_inputs(&mut self, key: &ScheduleKey, definition: &Definition) {
        self.add_objects(key, definition);
        self.will_owe_each |= definition.liveness.owes == Owes::Each;
        let upstream = definition.links().iter().filter_map(|link| self.state.beside(key, &link.schedule));
        self.linked.extend(upstream.map(|it| it.id));
    }

    /// Notes a schedule, and the oldest nominal time that an action may run.
    fn name(&mut self, key: &ScheduleKey, at: Option<UnixMillis>) {
        if let Some(id) = self.state.id_named(key) {
            self.named.entry(id).or_default().extend(at);
        } else if let Some(present) = self.state.renamed(key) {
            // An unknown item is refused by the present name of its schedule.
            self.linked.extend(self.state.id_named(&present.declared()));
        }
    }

    /// Notes a run, and the change that has its definition.
    fn name_run(&mut self, run: &Run) {
        let state = self.state;
        self.named.entry(run.schedule).or_default().extend([run.window_start_at, run.nominal_at]);
        let is_current = run.generation == state.slots[&run.schedule].schedule.generation;
        if !is_current {
            let replaced = state.replacement_of(run.schedule, run.generation, run.created_at);
            if let Some((sequence, former)) = replaced {
                self.changes.insert(sequence);
                self.add_objects(&state.slots[&run.schedule].schedule.key, &former.definition);
            }
        }
    }

    /// Adds the named schedules first, so that a full excerpt has them.
    fn add_schedules(&mut self) -> Result<(), Full> {
        let state = self.state;
        let named: Vec<_> = self.named.keys().copied().collect();
        for id in &named {
            self.add_schedule(state.declared(*id))?;
            self.add_schedule(*id)?;
        }
        for former in named.iter().flat_map(|id| state.deleted_named(&state.slots[id].schedule.key)) {
            self.add_schedule(former.id)?;
        }
        let mut next: Vec<_> = self.linked.iter().map(|id| (*id, false)).collect();
        next.extend(named.iter().map(|id| (state.declared(*id), true)));
        let mut seen = BTreeSet::new();
        while let Some((id, is_affected)) = next.pop() {
            if !seen.insert((id, is_affected)) {
                continue;
            }
            let schedule = &state.slots[&id].schedule;
            self.add_schedule(id)?;
            let is_named = self.named.contains_key(&id);
            // Outside a chain, an action on one item needs none of the others.
            if is_named || self.is_chained(schedule) {
                let mut items = state.items_under(schedule).chain(state.removed_items_of(&schedule.key));
                items.try_for_each(|item| self.add_schedule(item.id))?;
            }
            // A schedule that deletes itself stays while any other names it.
            if is_affected || deletes_itself(schedule) {
                next.extend(state.dependent_ids(id).map(|downstream| (downstream, true)));
            }
            // The cancel of a running run is a failure if any schedule runs after it.
            if state
                .with_items(schedule)
                .any(|it| state.active_runs(it.id).any(|run| run.rare.cancel.is_some()))
            {
                next.extend(
                    state.dependent_ids(id).find(|it| !self.named.contains_key(it)).map(|it| (it, false)),
                );
            }
            // A repair waits for the runs that take a failure back.
            if state.has_open_repairs() {
                next.extend(state.failure_handler_ids(id).map(|handler| (handler, false)));
            }
            next.extend(state.named_by(schedule).map(|(upstream, _)| (upstream.id, false)));
        }
        Ok(())
    }

    /// Adds a schedule with its objects, and with the rows that are open, UNKNOWN or named.
    fn add_schedule(&mut self, id: ScheduleId) -> Result<(), Full> {
        self.check_room()?;
        if !self.schedules.insert(id) {
            return Ok(());
        }
        let state = self.state;
        let slot = &state.slots[&id];
        self.runs.extend(slot.lanes().active().chain(state.unknown_run_ids(id)));
        // The gate reads the run that a waiting one repeats.
        let repeated = state.active_runs(id).filter(|run| run.is_forced()).map(|run| &run.nominal_at);
        for at in self.named.get(&id).into_iter().flatten().chain(repeated) {
            self.runs.extend(state.row_index().range(id, (*at, Series::Timing)..=(*at, Series::LAST)));
        }
        self.objects.extend(state.backfills_of(id).map(|backfill| ObjectId(backfill.id.0)));
        if let Some(timing) = state.open_backfill(id).and_then(|open| state.backfill(open)?.timing.as_ref()) {
            self.add_calendars(&slot.schedule.key, &timing.calendars);
        }
        slot.schedule.definitions().for_each(|definition| self.add_objects(&slot.schedule.key, definition));
        Ok(())
    }

    fn add_objects(&mut self, key: &ScheduleKey, definition: &Definition) {
        self.add_object(&ObjectName::Namespace(key.namespace.clone()));
        self.add_object(&ObjectName::Pool(definition.pool.as_str().into()));
        self.add_calendars(key, &definition.timing.calendars);
    }

    fn add_calendars(&mut self, key: &ScheduleKey, names: &[String]) {
        for name in names {
            self.add_object(&ObjectName::Calendar(ScheduleKey::new(key.namespace.clone(), name.as_str())));
        }
    }

    fn add_object(&mut self, name: &ObjectName) {
        self.objects.extend(self.state.object(name).map(|object| object.id));
    }

    /// Adds the ended rows that rules may read.
    ///
    /// The schedules of a chain read each other's rows. So a repeat of Monday's `load`, given on Friday, takes the rows
    /// of its whole chain from Monday on. Outside a chain, only the triggers and repeats of that time count.
    fn add_ended_rows(&mut self, now: UnixMillis) -> Result<(), Full> {
        let state = self.state;
        let schedules: Vec<_> = self.schedules.iter().map(|id| &state.slots[id].schedule).collect();
        let chained = schedules.iter().filter(|schedule| self.is_chained(schedule));
        let moments = chained.map(|schedule| self.oldest_moment(schedule, now));
        let chains_from = moments.chain(self.moments_of_chores()).min().unwrap_or(now);
        for schedule in schedules {
            let id = schedule.id;
            let last = [schedule.counters.last_success, schedule.counters.last_failure];
            let last = last.into_iter().filter_map(|last| Some(last.get()?.0));
            self.add_rows(last.filter(|run| state.runs.contains_key(run)))?;
            self.add_rows(state.row_index().range(id, ..).rev().take(1))?;
            if self.is_chained(schedule) {
                let before = state.row_index().entries(id, ..(chains_from, Series::Timing));
                let from = before.rev().find(|((_, series), _)| *series == Series::Timing);
                let from = from.map_or((UnixMillis(i64::MIN), Series::Timing), |(identity, _)| identity);
                self.add_rows(state.row_index().range(id, from..))?;
            } else {
                let rows =
                    state.row_index().entries(id, (self.oldest_moment(schedule, now), Series::Timing)..);
                // A repair has one row for each period, even if a trigger has taken that row back.
                let is_repaired = state.is_under_repair(id);
                // A trigger takes a waiting row back if an older instant was merged into it.
                let owes_each = self.will_owe_each || schedule.definition.liveness.owes == Owes::Each;
                let read = rows.filter(|((_, series), run)| {
                    matches!(series, Series::Manual | Series::Repeat(_))
                        || (owes_each
                            && matches!(state.runs[run].state.ending(), Some(Ending::Merged { .. })))
                        || (is_repaired && state.runs[run].reason() == Some(Reason::Replaced))
                });
                self.add_rows(read.map(|(_, run)| run))?;
            }
        }
        Ok(())
    }

    /// The oldest moment of a schedule that the actions or its pending work may touch.
    fn oldest_moment(&self, schedule: &Schedule, now: UnixMillis) -> UnixMillis {
        let state = self.state;
        let mut moments = vec![now];
        let open = state.open_backfill(schedule.id).and_then(|id| state.backfill(id));
        let named = self.named.get(&schedule.id).and_then(|named| named.first().copied());
        let repaired = state.open_parts(schedule.id).map(|part| part.from_at);
        for at in named.into_iter().chain(repaired).chain(open.map(|backfill| backfill.cursor)) {
            // The period of a nominal time begins before it.
            let not_done = schedule
                .coverage()
                .and_then(|coverage| coverage.stretch_at(at.next()).or(coverage.stretch_at(at)));
            moments.push(not_done.map_or(at, |stretch| stretch.start));
        }
        moments.extend(schedule.pause.as_ref().map(|pause| pause.paused_at));
        moments.extend(state.active_runs(schedule.id).map(|run| run.window_start_at));
        if let Some(coverage) = schedule.coverage() {
            moments.extend(coverage.awaited.values());
            let widens = schedule.definition.policies.window == WindowPolicy::SinceSuccess;
            let is_paused = schedule.pause.is_some();
            let first = coverage.stretches.iter().find(|stretch| widens || is_paused || stretch.is_latest);
            moments.extend(first.map(|stretch| stretch.start));
            moments.extend(coverage.undecided.first().filter(|_| self.will_owe_each).map(|it| it.start));
        }
        moments.into_iter().min().unwrap_or(now)
    }

    /// The moments from which on the waiting chores read rows.
    fn moments_of_chores(&self) -> impl Iterator<Item = UnixMillis> {
        let chores = self.state.chores().queues().flat_map(|(_, queue)| queue);
        chores.filter(|chore| self.schedules.contains(&chore.schedule)).filter_map(|chore| match chore.duty {
            Duty::Fire { window, .. } => Some(window.start),
            Duty::DoneLate(work) | Duty::MarkStale(work) => Some(work.start_at),
            _reads_no_ended_rows => None,
        })
    }

    fn add_rows(&mut self, runs: impl Iterator<Item = RunId>) -> Result<(), Full> {
        for run in runs {
            self.check_room()?;
            self.runs.insert(run);
            // An older run may stand for a trigger.
            let row = &self.state.runs[&run];
            if let Some(Ending::Merged { into, .. }) = row.state.ending()
                && self.state.runs.contains_key(&into)
            {
                self.runs.insert(into);
            }
        }
        Ok(())
    }

    fn check_room(&self) -> Result<(), Full> {
        if self.schedules.len() + self.runs.len() < RECORDS_MAX { Ok(()) } else { Err(Full) }
    }

    fn is_chained(&self, schedule: &Schedule) -> bool {
        schedule.definition.chain.is_some()
            || !self.linked.is_empty()
            || self.state.is_named(self.state.declared(schedule.id))
    }

    fn records(&self) -> Vec<Record> {
        let state = self.state;
        let totals = &state.totals;
        let chores = totals.chores.of_schedules(&self.schedules);
        let totals = Totals {
            chores,
            zones: totals.zones.clone(),
            restore: totals.restore.clone(),
            standstills: Vec::new(),
            ..*totals
        };
        let mut records = vec![Record::Totals(Box::new(totals))];
        records.extend(
            self.schedules.iter().map(|id| Record::Schedule(Box::new(state.slots[id].schedule.clone()))),
        );
        for id in &self.runs {
            records.push(Record::Run(Box::new(state.runs[id].clone())));
            if let Some(report) = state.report(*id).filter(|it| it.is_unknown || it.blocked.is_some()) {
                records.push(Record::Report(
                    *id,
                    Box::new(Report { output_tail: Bytes::new(), ..report.clone() }),
                ));
            }
        }
        records.extend(self.objects.iter().map(|id| Record::Object(Box::new(state.objects[id].clone()))));
        let changes = state.noted().all();
        records.extend(self.changes.iter().map(|at| Record::Change(*at, Box::new(changes[at].clone()))));
        records
    }
}

fn deletes_itself(schedule: &Schedule) -> bool {
    schedule.definition.completion == CompletionAction::Delete
}
