//! The contact of this node with a leader. Without it the node learns of no revoked token.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::raft::{Leadership, Replica};

/// Remembers since when this node has been without a leader.
#[derive(Debug, Default)]
pub(super) struct Touch(watch::Sender<Contact>);

#[derive(Clone, Copy, Debug, Default)]
enum Contact {
    /// The node has known no leader since its start. Its state may be of any age.
    #[default]
    Never,
    Kept,
    LostAt(Instant),
}

impl Touch {
    /// Follows the leadership until the replica ends.
    pub(super) async fn follow(&self, mut leadership: watch::Receiver<Leadership>) {
        loop {
            let is_led = has_leader(&leadership.borrow_and_update());
            self.0.send_modify(|contact| match (is_led, *contact) {
                (true, _) => *contact = Contact::Kept,
                (false, Contact::Kept) => *contact = Contact::LostAt(Instant::now()),
                (false, Contact::Never | Contact::LostAt(_)) => {}
            });
            if leadership.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns true if the node has been without a leader for this long.
    pub(super) fn is_lost_for(&self, limit: Duration, replica: &Replica) -> bool {
        let is_lost = match *self.0.borrow() {
            Contact::Never => true,
            Contact::Kept => false,
            Contact::LostAt(at) => at.elapsed() >= limit,
        };
        // A call can see a new leader before `follow` does.
        is_lost && !has_leader(&replica.leadership().borrow())
    }
}

fn has_leader(leadership: &Leadership) -> bool {
    !matches!(leadership, Leadership::Follower { leader: None })
}
