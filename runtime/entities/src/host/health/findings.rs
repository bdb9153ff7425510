//! What is wrong with a host. The log says when it begins and ends, and `check` reports it in between.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::cluster::Report;
use regatta_text::name_text;

/// A kind of problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Concern {
    Disagreement,
    NoOwner,
    /// Claims and commits of the store fail. A full disk, for one, still allows reads.
    Writes,
    Reads,
    /// The store fails again soon after it has worked.
    Unsteady,
    /// The node has given up its shards, because it alone lacks the store.
    Cut,
    /// The node has given back shards, because it alone cannot open them.
    Unopened,
    /// Another cluster claims the shards.
    Rival,
    /// The wall clock of the node differs from those of other hosts.
    Clock,
    Stuck,
    Cycle,
    /// The store refuses a key.
    Locked,
    /// An entity gets more calls than it handles.
    Flooded,
    Timer,
    /// A state cannot be stored in the previous version, although its type offers that.
    Rollback,
    /// Keys that have blocked nodes are refused.
    Refused,
    /// A message fails, or is parked.
    Message,
    Parked,
    /// Too many messages and effects wait.
    Backlog,
    /// Stored effects have no function.
    Orphans,
    /// Messages or effects wait for a kind that no node hosts.
    Unhosted,
    OverdueMessage,
    OverdueEffect,
    Paused,
    /// The request ids of a shard are near their bound.
    RequestIds,
    /// Each with its name.
    Effect(&'static str),
    /// The projection stands still.
    Projection(&'static str),
    /// It goes on, but lags or may differ from the entities.
    ProjectionBehind(&'static str),
    OldTables,
}

impl Concern {
    /// The command of the prompt that shows more about a finding of this node. `target` is a kind or one of its entities.
    fn command(self, node: &str, kind: &str, target: &str) -> String {
        let target = argument(target);
        match self {
            Self::Disagreement | Self::Clock => "nodes".to_owned(),
            // These affect whole shards, and the list shows which node has each.
            Self::NoOwner
            | Self::Writes
            | Self::Reads
            | Self::Unsteady
            | Self::Cut
            | Self::Unopened
            | Self::Rival => {
                format!("names entities/{kind}/")
            }
            Self::Stuck | Self::RequestIds => format!("entity top {}", argument(node)),
            Self::Rollback
            | Self::Cycle
            | Self::Flooded
            | Self::Refused
            | Self::OverdueMessage
            | Self::OverdueEffect => {
                format!("entity show {target}")
            }
            // Without a key, the store has refused the work of a shard itself.
            Self::Locked if target == kind => format!("entity waiting {kind}"),
            Self::Locked => format!("entity show {target}"),
            Self::Timer | Self::Message | Self::Backlog | Self::Orphans | Self::Unhosted | Self::Paused => {
                format!("entity waiting {target}")
            }
            Self::Parked => format!("entity parked {target}"),
            Self::Effect(name) => format!("entity waiting {target} --effect {name}"),
            Self::Projection(_) | Self::ProjectionBehind(_) | Self::OldTables => {
                format!("entity projections {kind}")
            }
        }
    }
}

/// One problem that a host has now.
struct Finding {
    text: String,
    /// What it is about, as `KIND` or `KIND/KEY`, unless that is the host's whole kind.
    target: Option<String>,
    /// For trouble that comes and goes: until when it counts.
    until: Option<Instant>,
}

/// The latest finding of each concern.
pub(crate) struct Findings {
    kind: &'static str,
    raised: Mutex<BTreeMap<Concern, Finding>>,
}

impl Findings {
    pub(crate) fn new(kind: &'static str) -> Self {
        Self { kind, raised: Mutex::default() }
    }

    /// Raises or clears a finding. Returns whether it was raised before.
    pub(crate) fn set(&self, concern: Concern, text: Option<String>) -> bool {
        match text {
            Some(text) => self.raise(concern, Finding { text, target: None, until: None }),
            None => self.clear(concern),
        }
    }

    /// The same for a finding about another kind, or about one entity: `KIND` or `KIND/KEY`, and then the text.
    pub(crate) fn set_about(&self, concern: Concern, found: Option<(String, String)>) -> bool {
        match found {
            Some((target, text)) => self.raise(concern, Finding { text, target: Some(target), until: None }),
            None => self.clear(concern),
        }
    }

    pub(super) fn raise_for_a_while(&self, concern: Concern, key: Option<&str>, text: String, now: Instant) {
        let lasts = if concern == Concern::Timer { RETRY_LASTS } else { LASTS };
        let target = key.map(|key| self.target(key));
        self.raise(concern, Finding { text, target, until: Some(now + lasts) });
    }

    /// Whether a finding is raised, and does not end by itself.
    pub(crate) fn is_lasting(&self, concern: Concern) -> bool {
        self.raised.lock().get(&concern).is_some_and(|finding| finding.until.is_none())
    }

    /// Lets a finding end after a while, unless it is raised again.
    pub(crate) fn let_lapse(&self, concern: Concern, now: Instant) {
        if let Some(finding) = self.raised.lock().get_mut(&concern) {
            finding.until = Some(now + LASTS);
        }
    }

    /// Ends the finding of a timer of this key, which would otherwise last until the timer's next try.
    pub(crate) fn timers_changed(&self, key: &str) {
        let is_about_key = |finding: &Finding| finding.target == Some(self.target(key));
        if self.raised.lock().get(&Concern::Timer).is_some_and(is_about_key) {
            self.clear(Concern::Timer);
        }
    }

    /// An entity as the target of a finding.
    pub(crate) fn target(&self, key: &str) -> String {
        format!("{}/{key}", self.kind)
    }

    pub(crate) fn expire(&self, now: Instant) {
        let mut raised = self.raised.lock();
        for (concern, finding) in
            raised.extract_if(.., |_, finding| finding.until.is_some_and(|until| until <= now))
        {
            self.log_end(concern, &finding.text);
        }
    }

    pub(crate) fn text(&self, concern: Concern) -> Option<String> {
        self.raised.lock().get(&concern).map(|finding| finding.text.clone())
    }

    pub(crate) fn has(&self, concern: Concern) -> bool {
        self.raised.lock().contains_key(&concern)
    }

    /// Adds each finding with its command. `node` is the name of this node.
    pub(crate) fn report(&self, report: &mut Report, node: &str) {
        for (concern, finding) in self.raised.lock().iter() {
            let command = concern.command(node, self.kind, finding.target.as_deref().unwrap_or(self.kind));
            report.concern_with_command("entities", self.describe(*concern, &finding.text), command);
        }
    }

    fn clear(&self, concern: Concern) -> bool {
        let before = self.raised.lock().remove(&concern);
        before.map(|finding| self.log_end(concern, &finding.text)).is_some()
    }

    fn raise(&self, concern: Concern, finding: Finding) -> bool {
        let mut raised = self.raised.lock();
        if !raised.contains_key(&concern) {
            tracing::warn!(kind = self.kind, "{}", self.describe(concern, &finding.text));
        }
        raised.insert(concern, finding).is_some()
    }

    fn log_end(&self, concern: Concern, text: &str) {
        tracing::info!(kind = self.kind, "no longer so: {}", self.describe(concern, text));
    }

    /// The sentence is one line, whatever an error or a key in it has.
    fn describe(&self, concern: Concern, text: &str) -> String {
        let text = name_text(text);
        let kind = self.kind;
        match concern {
            Concern::Writes => format!("the store of `{kind}` does not commit: {text}"),
            Concern::Reads => format!("the store of `{kind}` cannot be read: {text}"),
            Concern::Unsteady => format!("the store of `{kind}` fails now and then: {text}"),
            Concern::Cycle => format!("calls have formed a cycle: {text}"),
            Concern::Timer => format!("a timer fails, and is put off: {text}"),
            Concern::Message => format!("a message fails, and is tried again: {text}"),
            Concern::Effect(name) => format!("the effect `{name}` fails: {text}"),
            Concern::Projection(name) => format!("the projection `{kind}/{name}` stands still: {text}"),
            Concern::ProjectionBehind(name) => {
                format!("the projection `{kind}/{name}` {text}")
            }
            _ => text,
        }
    }
}

/// A text as one word at the prompt, which quotes as a shell does.
pub(crate) fn argument(text: &str) -> String {
    let is_plain = text.chars().all(|char| char.is_alphanumeric() || "/-_.@:".contains(char));
    if is_plain { text.to_owned() } else { format!("'{}'", name_text(text).replace('\'', r"'\''")) }
}

/// Several looks of `check` and of a scraper then see an intermittent problem.
pub(crate) const LASTS: Duration = Duration::from_secs(10);
/// Until the timer has been tried again.
const RETRY_LASTS: Duration = Duration::from_secs(70);
