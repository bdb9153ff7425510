//! Runs a projection: advances its sets of tables, and begins a rebuild when one is needed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta::{Incarnation, sometimes};

use super::checkpoint_copy::CheckpointCopy;
use super::step::{Advance, Obstacle, Stepper, first_entity};
use super::unused::drop_tables;
use crate::entity::AnyProjection;
use crate::host::Host;
use crate::host::handlers::failure::{caught, shortened};
use crate::host::health::findings::Concern;
use crate::host::outbox::rows::READ_ROWS;
use crate::host::outbox::state::POLL_EVERY;
use crate::host::queries::feed;
use crate::outbox::{Build, Checkpoint, CheckpointNotes, Cursor, Defect, TableSet, TableSetId};
use crate::store::SqlStore;
use crate::time::sleep;

pub(crate) async fn run(host: Arc<Host>, projection: AnyProjection) {
    let mut projector = Projector::new(&host, projection);
    let concern = Concern::Projection(projection.name);
    let mut help_at = host.now();

    loop {
        if host.runs(&projection) {
            let _reported = projector.lead().await;
            continue;
        }

        host.health.findings.set(concern, None);
        projector.step_down();
        if host.now() >= help_at {
            // Only the host that runs it reports.
            let _obstacle = caught(projector.help()).await;
            help_at = host.now() + HELP_EVERY;
        }
        sleep(&host.runtime, POLL_EVERY / 10).await;
    }
}

pub(crate) struct Projector<'a> {
    host: &'a Host,
    store: &'a dyn SqlStore,
    projection: AnyProjection,
    /// The sets of all versions, as they were last read or committed. `None` if they must be read again.
    sets: Option<Vec<TableSet>>,
    copy: CheckpointCopy<'a>,
    following: Pace,
    rebuilding: Pace,
    /// Whether the last round has found nothing to do, so that the next one may wait for events.
    is_idle: bool,
    review_at: Instant,
    /// The next round waits until then, so that its step has the events of many commits.
    gathers_until: Instant,
    /// No rebuild for a defect begins before this.
    rests_until: Instant,
    /// The cursor before an event that cannot be read, and since when it has stood there.
    stuck: Option<(Cursor, Instant)>,
    /// The owner that lacked the projection at the last review.
    owner_without: Option<Incarnation>,
    look_for_unknown_at: Instant,
}

/// The set that readers use and the one in a rebuild each have one, so that the trouble of one does not slow the other.
struct Pace {
    /// The events or states of one step. It follows the time that steps take.
    page_max: usize,
    /// Why the last step has failed, and when the next is due.
    obstacle: Option<(String, Instant)>,
}

/// Why a rebuild begins.
pub(crate) enum Reason {
    Operator,
    Found(String),
}

impl<'a> Projector<'a> {
    pub(crate) fn new(host: &'a Host, projection: AnyProjection) -> Self {
        Self {
            host,
            store: host.sql_store(),
            copy: CheckpointCopy::new(host, &projection),
            projection,
            sets: None,
            following: Pace { page_max: PAGE_FIRST, obstacle: None },
            rebuilding: Pace { page_max: PAGE_FIRST, obstacle: None },
            is_idle: false,
            review_at: host.now(),
            gathers_until: host.now(),
            rests_until: host.now(),
            stuck: None,
            owner_without: None,
            look_for_unknown_at: host.now(),
        }
    }

    /// One round of the host that runs the projection. It reports why that stands still, and waits if nothing could be done.
    pub(crate) async fn lead(&mut self) -> Result<(), Obstacle> {
        let result = caught(self.round()).await;
        let has_stepped = matches!(result, Ok(Ok(true)));
        let reason = match result {
            Ok(Ok(_)) => self
                .following
                .obstacle
                .as_ref()
                .or(self.rebuilding.obstacle.as_ref())
                .map(|(reason, _)| reason.clone()),
            Ok(Err(obstacle)) => Some(obstacle.to_string()),
            Err(why) => Some(format!("it {why}")),
        };
        let reason = reason.map(|reason| shortened(&reason).replace(char::is_control, " "));
        self.host.health.findings.set(Concern::Projection(self.projection.name), reason.clone());

        if !has_stepped {
            self.sets = None;
            sleep(&self.host.runtime, POLL_EVERY).await;
        }
        reason.map(Obstacle::Other).map_or(Ok(()), Err)
    }

    /// The sets of this build, the latest last, as the store has them now.
    pub(crate) async fn reload(&mut self) -> Result<Vec<TableSet>, Obstacle> {
        self.sets = None;
        self.own_sets().await
    }

    /// Does what [`reload`](Self::reload) does, but fails if another projection in the store has one of the tables.
    ///
    /// The versions do not matter: the real names would meet at a later version or rebuild.
    pub(crate) async fn reload_unless_taken(&mut self) -> Result<Vec<TableSet>, Obstacle> {
        self.sets = None;
        let mut own = Vec::new();
        for (kind, set) in TableSet::load_all(self.store).await? {
            if kind == self.host.kind && set.id.projection == self.projection.name {
                own.push(set);
            } else if let Some(table) = self.projection.tables.iter().find(|table| set.has_table(table)) {
                let owner = format!("{}/{}", kind.escape_debug(), set.id.projection.escape_debug());
                return Err(Obstacle::TableTaken(self.projection.table_taken(self.host.kind, table, &owner)));
            }
        }

        self.sets = Some(own);
        self.own_sets().await
    }

    /// Begins a rebuild, unless another host has just done so.
    pub(crate) async fn begin_rebuild(&mut self, reason: Reason) -> Result<(), Obstacle> {
        let AnyProjection { name, version, tables, .. } = self.projection;
        let latest = self.own_sets().await?.pop();
        let rebuild = latest.as_ref().and_then(|latest| latest.id.build).map_or(1, |build| build.rebuild + 1);
        let build = self.projection.has_sets().then_some(Build { version, rebuild });
        if build.is_none()
            && let Some(other) = self.host.host_in_the_way(&self.projection)
        {
            return Err(Obstacle::Other(format!(
                "its rebuild waits until node `{other}` has this version of it"
            )));
        }

        let tables =
            build.iter().flat_map(|build| tables.iter().map(|table| build.table_name(table))).collect();
        let before = latest.as_ref().and_then(|latest| latest.checkpoint.as_ref().ok());
        let resets = before.map_or(0, |before| before.notes.resets.wrapping_add(1));
        let unknown_owners = self.host.unknown_owners(&self.projection).await?;
        let checkpoint = Checkpoint {
            version,
            cursor: feed::now(self.host, None).await?,
            missing: Some((0, first_entity())),
            notes: CheckpointNotes { tables, resets, unknown_owners, ..CheckpointNotes::default() },
        };
        // Tables of this name are left over if someone has deleted their row.
        let mut statements = drop_tables(&checkpoint);
        let id = TableSetId { projection: name.to_owned(), build };
        statements.extend((self.projection.reset)().into_iter().map(|sql| self.projection.resolve(sql, &id)));
        let next = self.copy.row(id, checkpoint, &mut statements).await?;

        let guard = match latest.filter(|_| build.is_none()) {
            // The host that runs it changes the row with each step.
            Some(_) if matches!(reason, Reason::Operator) => next.overwriting(self.host.kind),
            Some(in_place) => in_place.replacement(self.host.kind, &next),
            None => next.insertion(self.host.kind),
        };
        self.sets = None;
        if self.store.transact(guard, statements).await.inspect_err(|_| self.copy.doubt())? {
            let why = if let Reason::Found(why) = &reason { why } else { "an operator has asked for it" };
            tracing::info!(kind = self.host.kind, projection = name, "rebuilds a projection, because {why}");
            self.host.health.outbox_figures.rebuilds.add(1);
        }
        Ok(())
    }

    fn step_down(&mut self) {
        self.sets = None;
        self.stuck = None;
        self.following.obstacle = None;
        self.rebuilding.obstacle = None;
    }

    /// Goes on where the host that runs the projection cannot read an event. This build may be a later one.
    async fn help(&mut self) -> Result<(), Obstacle> {
        for mut set in self.reload().await? {
            if set
                .checkpoint
                .as_ref()
                .is_ok_and(|it| it.notes.is_stuck && it.version == self.projection.version)
            {
                while let Some(next) = self.step(&set, false).await? {
                    set = next;
                }
            }
        }
        Ok(())
    }

    /// Returns whether any set could be advanced.
    async fn round(&mut self) -> Result<bool, Obstacle> {
        let gathers_for = self.gathers_until.saturating_duration_since(self.host.now());
        if !gathers_for.is_zero() && self.live_sets().await?.iter().all(is_built) {
            sleep(&self.host.runtime, gathers_for).await;
        }
        if self.host.now() >= self.review_at {
            self.review_at = self.host.now() + POLL_EVERY;
            self.sets = None;
            self.note_owner_without().await?;
            self.note_unknown_owners().await?;
        }
        if self.rebuilding.is_due(self.host.now())
            && let Some(why) = self.reason_to_rebuild().await?
            && let Err(obstacle) = self.begin_rebuild(Reason::Found(why)).await
        {
            self.rebuilding.obstacle = Some((obstacle.to_string(), self.host.now() + POLL_EVERY));
        }

        let sets = self.live_sets().await?;
        if !sets.iter().any(is_built) {
            self.following.obstacle = None;
        }
        let mut waits = std::mem::replace(&mut self.is_idle, true);
        let mut has_stepped = false;
        // The latest first: it may be in a rebuild, which never waits.
        for set in sets.iter().rev() {
            let now = self.host.now();
            if !self.pace(set).is_due(now) {
                continue;
            }
            let next = match self.step(set, std::mem::take(&mut waits)).await {
                Ok(next) => next,
                Err(obstacle) => {
                    self.sets = None;
                    let Err(obstacle) = self.meet(set, obstacle).await else { return Ok(true) };
                    self.pace(set).obstacle = Some((obstacle.to_string(), self.host.now() + POLL_EVERY));
                    continue;
                }
            };

            has_stepped = true;
            self.is_idle &= next.is_none();
            // From now on, the earlier set must stay as it is: see `TableSet::current`.
            if next.as_ref().is_some_and(is_built) {
                break;
            }
        }
        Ok(has_stepped)
    }

    fn pace(&mut self, set: &TableSet) -> &mut Pace {
        if is_built(set) { &mut self.following } else { &mut self.rebuilding }
    }

    async fn reason_to_rebuild(&mut self) -> Result<Option<String>, Obstacle> {
        let Some(latest) = self.own_sets().await?.pop() else {
            return Ok(Some("it has no checkpoint".to_owned()));
        };
        let remedy = format!("`entity rebuild {} {}`", self.host.kind, self.projection.name);
        let unreadable = |why| {
            Obstacle::Other(format!("its row in `regatta_projections` cannot be read: {why}; use {remedy}"))
        };
        let checkpoint = latest.checkpoint.map_err(unreadable)?;

        let version = checkpoint.version;
        let own = self.projection.version;
        if version > own {
            let text = format!(
                "its tables have version {version}, and this build has {own}; upgrade this node, or use {remedy}"
            );
            return Err(Obstacle::Other(text));
        }
        if version < own {
            return Ok(Some("its version was raised".to_owned()));
        }

        if !checkpoint.is_built() {
            self.rests_until = self.host.now() + REBUILD_PAUSE;
        }
        let is_due = |defect: &Defect| {
            let has_rested = checkpoint.is_built() && self.host.now() >= self.rests_until;
            // A new set gets rid of an erased key at once, but would be bypassed again.
            let may_begin = || {
                self.projection.has_sets() && *defect > Defect::Bypassed
                    || self.host.host_in_the_way(&self.projection).is_none()
            };
            *defect == Defect::Expired || has_rested && may_begin()
        };
        Ok(checkpoint.notes.defect.filter(is_due).map(|defect| defect.to_string()))
    }

    /// The sets that are advanced: the latest, and while that is not built, the latest that is.
    async fn live_sets(&mut self) -> Result<Vec<TableSet>, Obstacle> {
        let mut sets = self.own_sets().await?;
        let rebuilding = sets.pop_if(|latest| !is_built(latest));
        let built = sets.into_iter().rfind(is_built);

        let can_advance = |set: &TableSet| {
            set.checkpoint.as_ref().is_ok_and(|it| {
                it.version == self.projection.version && it.notes.defect != Some(Defect::Expired)
            })
        };
        Ok(built.into_iter().chain(rebuilding).filter(can_advance).collect())
    }

    /// Returns the set as it is afterwards, if this has advanced it.
    async fn step(&mut self, set: &TableSet, waits: bool) -> Result<Option<TableSet>, Obstacle> {
        let Ok(before) = &set.checkpoint else { return Ok(None) };
        if self.copy.contradicts(set).await? {
            return Err(Obstacle::PartlyRestored);
        }
        let page_max = self.pace(set).page_max;
        let stepper = Stepper::new(self.host, &self.projection, before.clone(), page_max);
        let Advance { checkpoint, statements, events, keys } = stepper.next(waits).await?;
        if checkpoint == *before && statements.is_empty() {
            return Ok(None);
        }

        let mut statements =
            statements.into_iter().map(|sql| self.projection.resolve(sql, &set.id)).collect();
        let next = self.copy.row(set.id.clone(), checkpoint, &mut statements).await?;
        let guard = set.replacement(self.host.kind, &next);
        let begun = self.host.now();
        let result = match keys.len() {
            0 | 1 => self.store.transact(guard, statements).await,
            _ => self.store.transact_within(guard, statements, STEP_MAX).await,
        };
        self.pace(set).page_max =
            next_page_max(page_max, keys.len(), result.is_ok().then(|| self.host.now() - begun));

        let is_applied = result.map_err(|error| {
            self.copy.doubt();
            let subject = if let [key] = &keys[..] {
                format!(" for {}", self.host.describe(key))
            } else {
                String::new()
            };
            let remedy = format!(
                "mend the cause, or use `entity rebuild {} {}`",
                self.host.kind, self.projection.name
            );
            Obstacle::Other(format!("the store has failed{subject}: {error}; {remedy}"))
        })?;
        sometimes!(!is_applied, "another node has advanced a projection");
        if !is_applied {
            self.sets = None;
            self.is_idle = false;
            return Ok(None);
        }

        self.copy.trust(&next);
        self.host.health.outbox_figures.projected.add(events);
        // A page that is far from full shows that the projection keeps up.
        if events > 0 && PAGE_GROWS_FROM * events < page_max {
            self.gathers_until = begun + STEP_EVERY;
        }
        if let Some(known) = self.sets.iter_mut().flatten().find(|known| known.id == set.id) {
            known.clone_from(&next);
        }
        Ok(Some(next))
    }

    /// Turns an obstacle that a rebuild removes into a defect, and returns any other.
    async fn meet(&mut self, set: &TableSet, obstacle: Obstacle) -> Result<(), Obstacle> {
        self.is_idle = false;
        let name = self.projection.name;
        let defect = match &obstacle {
            Obstacle::TableTaken(_) | Obstacle::Other(_) => return Err(obstacle),
            Obstacle::Expired | Obstacle::PartlyRestored => Defect::Expired,
            Obstacle::UnreadableEvent(_) => {
                // If another host has come further, this is another event.
                let Ok(Checkpoint { cursor, .. }) = &set.checkpoint else { return Err(obstacle) };
                self.stuck.take_if(|(stuck, _)| stuck != cursor);
                let since = self.stuck.get_or_insert_with(|| (cursor.clone(), self.host.now())).1;
                if self.host.now() < since + STUCK_MAX {
                    self.amend(set, |checkpoint| checkpoint.notes.is_stuck = true).await?;
                    return Err(Obstacle::Other(format!(
                        "{obstacle}; unless another host reads it, the projection is rebuilt"
                    )));
                }
                Defect::EventSkipped
            }
        };

        // If the checkpoint has changed since it was read, another host has come further, and nothing is wrong.
        if self.amend(set, |checkpoint| checkpoint.add_defect(defect)).await? {
            tracing::warn!(
                kind = self.host.kind,
                projection = name,
                "a projection needs a rebuild: {obstacle}"
            );
        }
        Ok(())
    }

    /// An owner without the projection leaves a mark only when it is gone, and release 0.1.3 may leave none.
    async fn note_owner_without(&mut self) -> Result<(), Obstacle> {
        let found =
            self.host.owner_without(self.projection.name, self.projection.version).map(|(owner, _)| owner);
        // Twice, because the groups of a node that starts or leaves are known one after the other.
        if std::mem::replace(&mut self.owner_without, found) != found || found.is_none() {
            return Ok(());
        }
        for set in self.live_sets().await? {
            self.amend(&set, |checkpoint| checkpoint.add_defect(Defect::Bypassed)).await?;
        }
        Ok(())
    }

    /// An earlier release leaves no mark. If it has had the projection, it has dropped the checkpoint's notes.
    async fn note_unknown_owners(&mut self) -> Result<(), Obstacle> {
        if self.host.now() < self.look_for_unknown_at {
            return Ok(());
        }
        self.look_for_unknown_at = self.host.now() + UNKNOWN_LOOK_EVERY;
        // While shards are still being claimed, nothing is known.
        let Some(now) = self.host.unknown_owners(&self.projection).await? else { return Ok(()) };

        for set in self.live_sets().await? {
            let compare = |checkpoint: &mut Checkpoint| {
                let before = checkpoint.notes.unknown_owners.replace(now);
                if before.is_some_and(|before| before != now) {
                    checkpoint.add_defect(Defect::Bypassed);
                }
            };
            self.amend(&set, compare).await?;
        }
        Ok(())
    }

    /// Returns whether it has changed the stored checkpoint.
    async fn amend(
        &mut self,
        set: &TableSet,
        change: impl FnOnce(&mut Checkpoint),
    ) -> Result<bool, Obstacle> {
        let Ok(mut checkpoint) = set.checkpoint.clone() else { return Ok(false) };
        change(&mut checkpoint);
        let next = TableSet::new(set.id.clone(), checkpoint);
        if next.stored == set.stored {
            return Ok(false);
        }
        self.sets = None;
        Ok(self.store.transact(set.replacement(self.host.kind, &next), Vec::new()).await?)
    }

    async fn own_sets(&mut self) -> Result<Vec<TableSet>, Obstacle> {
        if self.sets.is_none() {
            let mut sets = TableSet::load(self.store, self.host.kind).await?;
            sets.retain(|set| set.id.projection == self.projection.name);
            self.sets = Some(sets);
        }
        Ok(self.sets.iter().flatten().filter(|set| self.projection.owns(&set.id)).cloned().collect())
    }
}

impl Pace {
    /// Whether the next step may be taken. It forgets the obstacle of the last one then.
    fn is_due(&mut self, now: Instant) -> bool {
        self.obstacle.take_if(|(_, due_at)| *due_at <= now);
        self.obstacle.is_none()
    }
}

fn is_built(set: &TableSet) -> bool {
    set.checkpoint.as_ref().is_ok_and(Checkpoint::is_built)
}

/// The size of the next page, after a step with so many events or states. `took` is `None` if it has failed.
fn next_page_max(page_max: usize, count: usize, took: Option<Duration>) -> usize {
    match took {
        // A failure may be that of a transaction that takes too long. And a page of one shows whose statement fails.
        None => page_max.min(count.max(1)).div_ceil(4),
        Some(took) if took > STEP_AIM && count > 0 => {
            (count as f64 * STEP_AIM.div_duration_f64(took)).ceil() as usize
        }
        Some(took) if took <= STEP_AIM / 2 && PAGE_GROWS_FROM * count >= page_max => {
            READ_ROWS.min(2 * page_max)
        }
        Some(_) => page_max,
    }
}

/// Small, because nothing is known yet of what an event costs.
const PAGE_FIRST: usize = 16;
/// A page grows only if it was at least one of so many parts full. A page of states never holds more than a quarter.
const PAGE_GROWS_FROM: usize = 4;
/// On SQLite, entities wait for a step. This is still long against the sync of its commit.
const STEP_AIM: Duration = Duration::from_millis(200);
/// A step costs the store about a millisecond even for one event, and a reader hardly notices this delay.
const STEP_EVERY: Duration = Duration::from_millis(25);
/// A step that can be split is given up after this.
const STEP_MAX: Duration = Duration::from_secs(1);
/// How often a host that does not run the projection looks whether that is stuck.
const HELP_EVERY: Duration = Duration::from_secs(2);
/// By then, each other host has tried.
const STUCK_MAX: Duration = Duration::from_secs(3);
/// Defects that keep coming leave the tables complete for at least this long.
const REBUILD_PAUSE: Duration = Duration::from_secs(2);
/// It reads a row of each shard.
const UNKNOWN_LOOK_EVERY: Duration = Duration::from_secs(5);
