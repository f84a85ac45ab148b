//! Channels: declared by users, and amended by the leader (CHANNEL-1).

use std::sync::Arc;

use crate::data::channel::{Amendment, CHANNELS_MAX, Channel, MEMORY_BYTES_MAX};
use crate::data::command::{Outcome, Rejection};
use crate::data::ids::ScheduleKey;
use crate::data::object::{Object, ObjectKind, ObjectName};
use crate::data::stored::BlockId;
use crate::rules::State;
use crate::rules::state::Sign;

impl State {
    /// All channels with their objects, in order of namespace and name.
    pub fn channels(&self) -> impl Iterator<Item = (&Object, &Arc<Channel>)> {
        self.channels_from("")
    }

    /// The channels of a namespace with their objects, in order of name.
    pub fn channels_in(&self, namespace: &str) -> impl Iterator<Item = (&Object, &Arc<Channel>)> {
        self.channels_from(namespace).take_while(move |(_, channel)| channel.key.namespace == namespace)
    }

    fn channels_from(&self, namespace: &str) -> impl Iterator<Item = (&Object, &Arc<Channel>)> {
        let objects = self.objects_from(&ObjectName::Channel(ScheduleKey::new(namespace, "")));
        objects.map_while(|object| Some((object, object.channel()?)))
    }

    /// The channel that a put of this one would store.
    pub fn channel_after_put(&self, given: &Channel) -> Result<Arc<Channel>, Rejection> {
        let stored = self.object(&ObjectName::Channel(given.key.clone())).and_then(Object::channel);
        if stored.is_none() && self.channels_in(&given.key.namespace).count() >= CHANNELS_MAX {
            return Err(Rejection::TooManyChannels { namespace: given.key.namespace.clone() });
        }
        let same = stored.filter(|stored| stored.secrets.version == given.secrets.version);
        Ok(Arc::new(Channel {
            secrets: same.map_or(&given.secrets, |stored| &stored.secrets).clone(),
            memory: stored.map(|stored| stored.memory.clone()).unwrap_or_default(),
            ..given.clone()
        }))
    }

    pub(crate) fn amend_channels(&mut self, amendments: Vec<Amendment>) -> Result<Outcome, Rejection> {
        if amendments.iter().flat_map(|it| &it.memory).any(|memory| memory.len() > MEMORY_BYTES_MAX) {
            return Err(Rejection::Malformed { why: "the memory of a channel is over its limit" });
        }
        let mut amended = 0;
        for Amendment { channel: id, memory, secrets } in amendments {
            let Some(object) = self.objects.get_mut(&id) else { continue };
            let Some(stored) = object.channel() else { continue };
            let secrets = secrets.filter(|secrets| secrets.version == stored.secrets.version);
            let channel = Channel {
                memory: memory.unwrap_or_else(|| stored.memory.clone()),
                secrets: secrets.unwrap_or_else(|| stored.secrets.clone()),
                ..Channel::clone(stored)
            };
            self.usage.object(Sign::Minus, &object.kind, &self.slots);
            object.kind = ObjectKind::Channel(Arc::new(channel));
            self.usage.object(Sign::Plus, &object.kind, &self.slots);
            self.touch(BlockId::of_object(id));
            amended += 1;
        }
        Ok(Outcome::Amended(amended))
    }
}
