//! Calendars, pools and namespaces: declared, used, and full. Accounts and tokens: declared.

use std::sync::Arc;

use arcstr::ArcStr;

use crate::data::account::{Account, TOKENS_MAX, Token, TokenHash};
use crate::data::command::{Effect, Outcome, Rejection, Retimed};
use crate::data::definition::Definition;
use crate::data::feature::Feature;
use crate::data::ids::{Generation, ObjectId, Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::object::{Calendar, Closed, Declared, Namespace, Object, ObjectKind, ObjectName, Pool};
use crate::data::run::{Ending, Reason, Run, Series};
use crate::data::stored::BlockId;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Makes an object or replaces it.
    pub(crate) fn put_object(
        &mut self,
        declared: Declared,
        expected: Option<Revision>,
    ) -> Result<Outcome, Rejection> {
        let name = declared.name();
        let current = self.state.object_ids.get(&name).copied();
        let found = current.and_then(|id| self.state.objects.get(&id));
        let (declared, expected) = match declared {
            Declared::Channel(given) => (
                Declared::Channel(self.state.channel_after_put(&given)?),
                expected.filter(|expected| found.is_some() || *expected != Revision::default()),
            ),
            other => (other, expected),
        };
        check_revision(&name, found, expected)?;
        if let Declared::Token(token) = &declared {
            match token.session.as_deref() {
                Some(session) if self.state.has(Feature::Sessions) => {
                    self.make_room_for_session(token, session)?
                }
                Some(_) | None => self.make_room_for(token)?,
            }
        }
        let found = current.and_then(|id| self.state.objects.get(&id));
        let kind = ObjectKind::from(declared);
        if let Some(found) = found
            && found.kind == kind
        {
            return Ok(Outcome::Object(Box::new(found.clone())));
        }
        if let ObjectName::Calendar(key) = &name {
            // Instants that have come follow the calendar as it was: they need their rows first.
            let users = self.state.calendar_users.get(key).into_iter().flatten();
            for user in users {
                self.caught_up(*user)?;
            }
        }
        let reasons = found.map(|found| (self.state.closed_by(&found.kind), self.state.closed_by(&kind)));
        let closed = match reasons {
            Some((Some(reason), None)) if self.state.has(Feature::WaitReasons) => {
                Some(Closed { reason, until: self.now })
            }
            _ => found.and_then(|found| found.closed),
        };
        let id = current.unwrap_or_else(|| self.state.next_object_id());
        let object = Object { id, revision: self.revision(), updated_at: self.now, closed, kind };
        self.state.touch(BlockId::of_object(id));
        self.effects.extend(Effect::limit(&name));
        if let ObjectKind::Token(token) = &object.kind {
            self.state.tokens.insert(token.hash, id);
        }
        if let Some(former) = self.state.objects.insert(id, object.clone()) {
            self.state.usage.object(Sign::Minus, &former.kind, &self.state.slots);
            if let (ObjectKind::Account(former), ObjectKind::Account(new)) = (&former.kind, &object.kind)
                && former.login != new.login
            {
                self.end_sessions_by(&new.name);
            }
        }
        self.state.usage.object(Sign::Plus, &object.kind, &self.state.slots);
        if let ObjectName::Calendar(key) = &name {
            let users = self.state.calendar_users.get(key).into_iter().flatten();
            self.state.outdated.extend(users);
        }
        self.state.object_ids.insert(name, id);
        if matches!(object.kind, ObjectKind::Token(_)) {
            self.drop_ended_sessions();
        }
        Ok(Outcome::Object(Box::new(object)))
    }

    /// Removes an object that nothing refers to.
    pub(crate) fn delete_object(
        &mut self,
        name: ObjectName,
        expected: Option<Revision>,
    ) -> Result<Outcome, Rejection> {
        let object = self.state.deletable(&name, expected)?.clone();
        if let ObjectName::Account(account) = &name {
            // Another account of this name must not get them.
            let tokens: Vec<_> =
                self.state.tokens_of(account).filter_map(|token| token.kind.name()).collect();
            tokens.iter().for_each(|token| self.remove_object(token));
            self.end_sessions_by(account);
        }
        self.remove_object(&name);
        if matches!(name, ObjectName::Account(_) | ObjectName::Token(..)) {
            self.drop_ended_sessions();
        }
        Ok(Outcome::Object(Box::new(object)))
    }

    pub(crate) fn remove_object(&mut self, name: &ObjectName) {
        let Some(id) = self.state.object_ids.remove(name) else { return };
        if let Some(former) = self.state.objects.remove(&id) {
            self.state.usage.object(Sign::Minus, &former.kind, &self.state.slots);
        }
        if let ObjectName::Token(_, hash) = name {
            self.state.tokens.remove(hash);
        }
        self.effects.extend(Effect::limit(name));
        self.state.touch(BlockId::of_object(id));
    }

    /// Refuses a token that its account cannot have. Removes those of the account that are of no use any more.
    fn make_room_for(&mut self, token: &Token) -> Result<(), Rejection> {
        let (account, own) = (&token.account, ObjectName::Token(token.account.clone(), token.hash));
        let owner = ObjectName::Account(account.clone());
        if self.state.object(&owner).is_none() {
            return Err(Rejection::ObjectNotFound { name: owner });
        }
        if self.state.token(&token.hash).is_some_and(|known| known.account != *account) {
            return Err(Rejection::TokenTaken);
        }
        let (mut spent, mut kept) = (Vec::new(), 0);
        for object in self.state.tokens_of(account) {
            let ObjectKind::Token(other) = &object.kind else { continue };
            match other.is_spent(self.now) {
                true => spent.push(ObjectName::Token(account.clone(), other.hash)),
                false => kept += usize::from(other.hash != token.hash),
            }
        }
        if kept >= TOKENS_MAX {
            return Err(Rejection::TooManyTokens { account: account.clone() });
        }
        spent.iter().filter(|name| **name != own).for_each(|name| self.remove_object(name));
        Ok(())
    }

    /// Moves the next instants of schedules whose calendars changed.
    pub(crate) fn retime_outdated(&mut self, retimed: Vec<Retimed>) -> Outcome {
        let mut moved = 0;
        for retimed in retimed {
            let id = retimed.schedule;
            let Some(slot) = self.state.slots.get(&id) else { continue };
            let schedule = &slot.schedule;
            let fits = schedule.generation == retimed.generation
                && !schedule.is_deleted()
                && self.state.outdated.contains(&id)
                && self.state.calendars_revision(id) == retimed.calendars
                && retimed.next_fire_at.is_none_or(|next| next > schedule.watermark);
            if !fits {
                continue;
            }
            // A schedule that has begun as many runs as it may stays over.
            let next = retimed.next_fire_at.filter(|_| !schedule.is_exhausted());
            moved += u32::from(schedule.next_fire_at != next);
            self.move_next(id, next);
            let schedule = &mut self.state.slot_mut(id).schedule;
            schedule.timed_with = retimed.calendars;
            if schedule.rare().occurrences != retimed.occurrences {
                schedule.change_rare(|rare| rare.occurrences = retimed.occurrences);
            }
            self.state.outdated.remove(&id);
            // A schedule that deletes itself may have waited for this.
            self.reconcile(id);
        }
        Outcome::Retimed(moved)
    }

    /// Notes that a pool or a namespace was full until now. Called when a run ends, while that run still
    /// counts.
    pub(crate) fn note_full(&mut self, schedule: ScheduleId, generation: Generation) {
        if self.state.object_ids.is_empty() || !self.state.has(Feature::WaitReasons) {
            return;
        }
        let schedule = &self.state.slots[&schedule].schedule;
        let (namespace, pool) = (&schedule.key.namespace, &schedule.definition_of(generation).pool);
        let (reason, name) = match self.state.no_room(namespace, pool) {
            Some(full @ Reason::PoolFull) => (full, ObjectName::Pool(pool.as_str().into())),
            Some(full @ Reason::NamespaceFull) => (full, ObjectName::Namespace(namespace.clone())),
            // The end of a pause is noted when the pause ends.
            Some(_) | None => return,
        };
        let id = self.state.object_ids[&name];
        self.state.touch(BlockId::of_object(id));
        let object = self.state.objects.get_mut(&id).expect("every name has its object");
        object.closed = Some(Closed { reason, until: self.now });
    }
}

impl State {
    /// The object of a name, if it may be deleted.
    pub fn deletable(&self, name: &ObjectName, expected: Option<Revision>) -> Result<&Object, Rejection> {
        let found = self.object(name).ok_or_else(|| Rejection::ObjectNotFound { name: name.clone() })?;
        check_revision(name, Some(found), expected)?;
        if let ObjectName::Calendar(key) = name
            && let Some(user) = self.calendar_users.get(key).and_then(|users| users.first())
        {
            let by = self.slots[user].schedule.key.clone();
            return Err(Rejection::ObjectInUse { name: name.clone(), by });
        }
        Ok(found)
    }

    /// Refuses a definition whose calendars do not exist.
    pub(crate) fn check_calendars(
        &self,
        schedule: &ScheduleKey,
        definition: &Definition,
    ) -> Result<(), Rejection> {
        for calendar in &definition.timing.calendars {
            let key = ScheduleKey::new(schedule.namespace.clone(), calendar.as_str());
            let name = ObjectName::Calendar(key);
            if !self.object_ids.contains_key(&name) {
                return Err(Rejection::ObjectNotFound { name });
            }
        }
        Ok(())
    }

    // ---- room for runs

    /// Reports whether pool and namespace have room for a run. Judged inside the log entry, so limits hold
    /// across leaders.
    pub(crate) fn has_room(&self, namespace: &str, pool: &str) -> bool {
        self.no_room(namespace, pool).is_none()
    }

    /// The reason why pool and namespace take no more runs, if they do not.
    fn no_room(&self, namespace: &str, pool: &str) -> Option<Reason> {
        let closed = |id: Option<&ObjectId>| self.closed_by(&self.objects.get(id?)?.kind);
        closed(self.object_ids.pool(pool)).or_else(|| closed(self.object_ids.namespace(namespace)))
    }

    /// The reason why an object that is declared like this takes no more runs, if it does not.
    fn closed_by(&self, kind: &ObjectKind) -> Option<Reason> {
        match kind {
            ObjectKind::Pool(Pool { paused: Some(_), .. }) => Some(Reason::PoolPaused),
            ObjectKind::Pool(Pool { name, slots, .. }) => {
                slots.is_some_and(|slots| self.running_in_pool(name) >= slots).then_some(Reason::PoolFull)
            }
            ObjectKind::Namespace(Namespace { name, running_max, .. }) => running_max
                .is_some_and(|max| self.running_in_namespace(name) >= max)
                .then_some(Reason::NamespaceFull),
            ObjectKind::Calendar(_)
            | ObjectKind::Backfill(_)
            | ObjectKind::Account(_)
            | ObjectKind::Token(_)
            | ObjectKind::Owner(_)
            | ObjectKind::Channel(_) => None,
        }
    }

    /// The reason why a run that was ready did not begin.
    pub(crate) fn why_not_begun(&self, run: &Run) -> Reason {
        let schedule = &self.slots[&run.schedule].schedule;
        // An item of a rolling group waits for the runs before it.
        let usual = if schedule.items_running_max().is_some() { Reason::Overlap } else { Reason::NoExecutor };
        if self.object_ids.is_empty() {
            return usual;
        }
        let (namespace, pool) = (&schedule.key.namespace, &schedule.definition_of(run.generation).pool);
        let was_closed = |id: Option<&ObjectId>| {
            let closed = self.objects.get(id?)?.closed;
            closed.filter(|closed| closed.until > run.expected_at()).map(|closed| closed.reason)
        };
        self.no_room(namespace, pool)
            .or_else(|| was_closed(self.object_ids.pool(pool)))
            .or_else(|| was_closed(self.object_ids.namespace(namespace)))
            .or_else(|| self.waited_in_freeze(run).then_some(Reason::Blackout))
            .unwrap_or(usual)
    }

    /// Reports whether the instant after that of a waiting run was frozen. The state knows of a freeze by such rows
    /// alone.
    fn waited_in_freeze(&self, run: &Run) -> bool {
        let can_freeze = self.slots[&run.schedule].schedule.definition.timing.can_freeze;
        if !can_freeze || !self.has(Feature::FreezeReasons) || run.series() != Series::Timing {
            return false;
        }
        let next =
            self.rows_from(run.schedule, run.nominal_at.next()).find(|row| row.series() == Series::Timing);
        next.is_some_and(|next| next.state.ending() == Some(Ending::Skipped(Reason::Blackout)))
    }

    // ---- readers

    /// The schedules and items whose own timing uses a calendar.
    pub fn users_of_calendar(&self, key: &ScheduleKey) -> impl Iterator<Item = ScheduleId> {
        self.calendar_users.get(key).into_iter().flatten().copied()
    }

    /// Reports whether any schedule uses a calendar.
    pub fn uses_calendars(&self) -> bool {
        !self.calendar_users.is_empty()
    }

    /// The object of a name.
    pub fn object(&self, name: &ObjectName) -> Option<&Object> {
        self.object_ids.get(name).and_then(|id| self.objects.get(id))
    }

    /// Objects in order of name, from `from` on.
    pub fn objects_from<'a>(&'a self, from: &ObjectName) -> impl Iterator<Item = &'a Object> + use<'a> {
        self.object_ids.range(from.clone()..).filter_map(|(_, id)| self.objects.get(id))
    }

    /// The calendars that schedules use.
    pub fn calendars_in_use(&self) -> impl Iterator<Item = &Calendar> {
        self.calendar_users.keys().filter_map(|key| Some(self.calendar(key)?.0))
    }

    /// Schedules whose calendars changed since their next instant was computed.
    pub fn outdated(&self) -> impl Iterator<Item = ScheduleId> + '_ {
        self.outdated.iter().copied()
    }

    /// Reports whether a schedule is one of [`State::outdated`].
    pub fn is_outdated(&self, id: ScheduleId) -> bool {
        self.outdated.contains(&id)
    }

    /// A calendar, with the instant of its last change.
    pub fn calendar(&self, key: &ScheduleKey) -> Option<(&Calendar, UnixMillis)> {
        match self.object(&ObjectName::Calendar(key.clone())) {
            Some(Object { kind: ObjectKind::Calendar(calendar), updated_at, .. }) => {
                Some((calendar, *updated_at))
            }
            Some(_) | None => None,
        }
    }

    /// A pool, if a user declared it.
    pub fn pool(&self, name: &str) -> Option<&Pool> {
        match self.objects.get(self.object_ids.pool(name)?) {
            Some(Object { kind: ObjectKind::Pool(pool), .. }) => Some(pool),
            Some(_) | None => None,
        }
    }

    /// A namespace, if a user declared it.
    pub fn namespace(&self, name: &str) -> Option<&Namespace> {
        match self.objects.get(self.object_ids.namespace(name)?) {
            Some(Object { kind: ObjectKind::Namespace(namespace), .. }) => Some(namespace),
            Some(_) | None => None,
        }
    }

    /// The accounts.
    pub fn accounts(&self) -> impl Iterator<Item = &Arc<Account>> {
        let kinds = self.objects_from(&ObjectName::Account("".into())).map(|object| &object.kind);
        kinds.map_while(|kind| match kind {
            ObjectKind::Account(account) => Some(account),
            _behind_the_last => None,
        })
    }

    /// An account.
    pub fn account(&self, name: &str) -> Option<&Arc<Account>> {
        match self.object(&ObjectName::Account(name.into())) {
            Some(Object { kind: ObjectKind::Account(account), .. }) => Some(account),
            Some(_) | None => None,
        }
    }

    /// The token that a caller shows, by its hash.
    pub fn token(&self, hash: &TokenHash) -> Option<&Token> {
        match &self.objects.get(self.tokens.get(hash)?)?.kind {
            ObjectKind::Token(token) => Some(token),
            _other => None,
        }
    }

    /// The tokens of an account, as objects.
    pub fn tokens_of(&self, account: &str) -> impl Iterator<Item = &Object> {
        let account = ArcStr::from(account);
        let from = ObjectName::Token(account.clone(), TokenHash::default());
        let to = ObjectName::Token(account, [u8::MAX; 32]);
        self.object_ids.range(from..=to).filter_map(|(_, id)| self.objects.get(id))
    }

    /// The tokens of all accounts.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        self.tokens.keys().filter_map(|hash| self.token(hash)).filter(|token| token.session.is_none())
    }

    /// Number of runs that hold a slot of a pool.
    pub fn running_in_pool(&self, pool: &str) -> u32 {
        u32::try_from(self.running_by_pool.get(pool)).unwrap_or(u32::MAX)
    }

    /// Number of running runs of a namespace.
    pub fn running_in_namespace(&self, namespace: &str) -> u32 {
        u32::try_from(self.running_by_namespace.get(namespace)).unwrap_or(u32::MAX)
    }

    /// Number of schedules of a namespace that are not deleted.
    pub fn schedules_in(&self, namespace: &str) -> u64 {
        self.names.len_in(namespace) as u64
    }
}

fn check_revision(
    name: &ObjectName,
    found: Option<&Object>,
    expected: Option<Revision>,
) -> Result<(), Rejection> {
    match (found, expected) {
        (_, None) => Ok(()),
        (None, Some(_)) => Err(Rejection::ObjectNotFound { name: name.clone() }),
        (Some(found), Some(expected)) if found.revision == expected => Ok(()),
        (Some(found), Some(_)) => {
            Err(Rejection::ObjectRevisionMismatch { name: name.clone(), current: found.revision })
        }
    }
}
