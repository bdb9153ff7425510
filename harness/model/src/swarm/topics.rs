//! The parts of the API that a file is about.

use crate::dice::Dice;

/// A part of the API.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Messages,
    Calls,
    Timers,
    Aliases,
    Links,
    Monitors,
    Ends,
    Backlogs,
    Mailboxes,
    LocalNames,
    GlobalNames,
    ConfirmedNames,
    Unique,
    Groups,
    Spawns,
    Supervisors,
    Drills,
    Nodes,
}

/// Messages, ends and backlogs give the other topics something to meet, so they count twice.
const TOPICS: &[Topic] = &[
    Topic::Messages,
    Topic::Messages,
    Topic::Calls,
    Topic::Timers,
    Topic::Aliases,
    Topic::Links,
    Topic::Monitors,
    Topic::Ends,
    Topic::Ends,
    Topic::Backlogs,
    Topic::Backlogs,
    Topic::Mailboxes,
    Topic::LocalNames,
    Topic::GlobalNames,
    Topic::ConfirmedNames,
    Topic::Unique,
    Topic::Groups,
    Topic::Spawns,
    Topic::Supervisors,
    Topic::Drills,
    Topic::Nodes,
];

/// Those of one file, the frequent ones several times.
pub(super) struct Topics(Vec<Topic>);

impl Topics {
    pub(super) fn draw(dice: &mut Dice) -> Self {
        let breadth = dice.pick(&[0.08, 0.15, 0.15, 0.3, 0.6]);
        Self(dice.some(TOPICS, breadth))
    }

    pub(super) fn pick(&self, dice: &mut Dice) -> Topic {
        dice.pick(&self.0)
    }

    pub(super) fn has(&self, topic: Topic) -> bool {
        self.0.contains(&topic)
    }

    /// Whether much of the file is about what nodes have to agree on.
    pub(super) fn need_agreement(&self) -> bool {
        let is_shared = |topic: &&Topic| {
            matches!(topic, Topic::GlobalNames | Topic::ConfirmedNames | Topic::Unique | Topic::Groups)
        };
        4 * self.0.iter().filter(is_shared).count() >= self.0.len()
    }
}
