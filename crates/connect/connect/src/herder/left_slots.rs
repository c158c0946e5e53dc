//! The replication slots that deleted sources have left in their databases.
//!
//! A deletion keeps the slot, because tools delete and create a connector to update it. But a slot
//! without a reader fills the database's disk. So the deletion first stores it, and the leader then
//! lists it as a job of its own, until it is gone or another reader has taken it over. While a new
//! connector of the same name uses the slot, the entry only remembers who has created it.
//!
//! A slot has only a name, which may have come to mean another one. So it is dropped only if it is
//! also where the connector's offsets have left it.

use std::collections::BTreeMap;
use std::time::Duration;

use connect_client::{ConnectorSlot, ConnectorSlots};
use connector::{Error, Plugin, RetainedLog};
use env::{Instant, Wait, WaitError};
use job_status::{JobState, JobStatus, Viewer};
use parking_lot::Mutex;
use security::Operation;

use super::Herder;
use crate::Properties;
use crate::api::owner_of;
use crate::copy::{COPY, Copies};
use crate::error::ApiError;
use crate::store::LeftSlot;

const INTERVAL: Duration = Duration::from_secs(5);
/// After an error, and once the slot has had no reader for this long.
const SLOW_INTERVAL: Duration = Duration::from_secs(30);
/// After an error that does not pass by itself. Repeated wrong passwords can lock an account.
const FAILED_INTERVAL: Duration = Duration::from_mins(10);
/// A slot that is read for this long has another reader. The connection of a worker that has
/// crashed lasts until `wal_sender_timeout`, which is a minute by default.
const TAKEOVER_TIME: Duration = Duration::from_mins(2);
/// How long the task of a deleted connector may take to leave its slot, also on another worker.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
const IDLE_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(super) struct LeftSlots {
    /// By connector and identity.
    watched: Mutex<BTreeMap<(String, String), Watched>>,
    /// Held while the stored slots change.
    writing: tokio::sync::Mutex<()>,
}

struct Watched {
    due: Instant,
    state: Seen,
    /// When the state began.
    since: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Seen {
    NotYet,
    Read,
    /// It has no reader, or the database does not tell.
    Abandoned,
}

impl Herder {
    /// The slot that a config names; `None` if it has none that outlasts the connector.
    fn named_slot(&self, config: &Properties) -> Option<ConnectorSlot> {
        let plugin @ Plugin::Source(_) = self.plugin(config)? else { return None };
        let settings = self.worker().resolve(config, plugin).ok()?;
        let value = |name: &str| {
            let setting = plugin.connector().settings().iter().find(|it| it.name == name)?;
            Some(settings.text(setting).ok()??.trim())
        };
        if value("slot.drop.on.stop")?.eq_ignore_ascii_case("true") {
            return None;
        }
        let name = value("slot.name")?;
        let host = value("database.hostname")?;
        let identity =
            RetainedLog::identity(name, host, value("database.port")?, value("database.dbname")?);
        Some(ConnectorSlot { name: name.to_owned(), identity, is_own: false, is_in_use: true })
    }

    /// The slot of an existing connector; `None` if it has never got as far as to use one.
    async fn used_slot(
        &self,
        name: &str,
        config: &Properties,
    ) -> Result<Option<ConnectorSlot>, ApiError> {
        let Some(slot) = self.named_slot(config) else { return Ok(None) };
        let store = self.worker().offsets();
        let is_streaming = config
            .get("snapshot.mode")
            .is_none_or(|it| !it.trim().eq_ignore_ascii_case("initial_only"));
        let has_offsets = store.read(name).await?.iter().next().is_some() && is_streaming;
        let mut parts = Vec::from_iter(store.record_parts(name).into_values());
        let running = self.running_tasks().await.into_iter().filter(|(id, _)| id.connector == name);
        parts.extend(running.filter_map(|(_, counts)| counts.record()));
        let left = store.left_slots(name).remove(&slot.identity);
        // The slot of a copy has a random name.
        let is_own = config.contains_key(COPY)
            || left.as_ref().is_some_and(|it| it.is_own)
            || parts
                .iter()
                .any(|it| it.assumptions.get(RetainedLog::CREATED) == Some(&slot.identity));
        Ok((is_own || has_offsets || left.is_some()).then_some(ConnectorSlot { is_own, ..slot }))
    }

    /// The slots of a connector, and of the deleted ones of its name.
    pub(crate) async fn slots_of(&self, name: &str) -> Result<ConnectorSlots, ApiError> {
        let store = self.worker().offsets();
        store.read(name).await?;
        let mut left = store.left_slots(name);
        let mut found = ConnectorSlots::default();
        match self.existing(name) {
            Ok(config) => {
                let is_source = matches!(self.plugin(&config), Some(Plugin::Source(_)));
                found.copy = config.get(COPY).filter(|_| is_source).cloned();
                found.slots.extend(self.used_slot(name, &config).await?);
                left.retain(|identity, _| found.slots.iter().all(|it| it.identity != *identity));
            }
            Err(error) if left.is_empty() => return Err(error),
            Err(_) => {}
        }
        found.slots.extend(left.into_iter().map(|(identity, it)| described(identity, &it)));
        Ok(found)
    }

    /// The config of the deleted connector that has left a slot; `None` if it cannot be opened.
    pub(crate) fn left_config(&self, name: &str, identity: &str) -> Option<Properties> {
        let left = self.worker().offsets().left_slots(name).remove(identity)?;
        self.worker().configs().unseal(name, &left.sealed_config).ok()
    }

    /// Stores the slot of a connector that is about to be deleted.
    pub(super) async fn leave_slot(&self, name: &str, config: &Properties) -> Result<(), ApiError> {
        let Some(slot) = self.used_slot(name, config).await? else { return Ok(()) };
        let worker = self.worker();
        let sealed_config = worker.configs().seal(name, config, worker.env().random()).await?;
        let left = LeftSlot { name: slot.name, is_own: slot.is_own, sealed_config };
        self.store_slot(name, &slot.identity, Some(&left)).await
    }

    /// Forgets the slot of a deleted connector with this config, which the caller has dropped.
    pub(crate) async fn forget_slot(
        &self,
        name: &str,
        config: &Properties,
    ) -> Result<(), ApiError> {
        let Some(slot) = self.named_slot(config) else { return Ok(()) };
        self.store_slot(name, &slot.identity, None).await
    }

    async fn store_slot(
        &self,
        name: &str,
        identity: &str,
        slot: Option<&LeftSlot>,
    ) -> Result<(), ApiError> {
        let _writing = self.0.left_slots.writing.lock().await;
        self.worker().offsets().write_left_slot(name, identity, slot).await?;
        self.0.left_slots.watched.lock().remove(&(name.to_owned(), identity.to_owned()));
        Ok(())
    }

    /// Drops those of the `found` slots that deleted connectors of this name have created, and
    /// returns them. With `keeps`, it only stops watching them, and the others too.
    pub(crate) async fn drop_left_slots(
        &self,
        name: &str,
        mut found: ConnectorSlots,
        keeps: bool,
    ) -> Result<ConnectorSlots, ApiError> {
        found.slots.retain(|it| !it.is_in_use && (it.is_own || keeps));
        let stored = self.worker().offsets().left_slots(name);
        for slot in &found.slots {
            if let Some(left) = stored.get(&slot.identity).filter(|_| !keeps) {
                Box::pin(self.drop_slot(name, slot, left)).await.map_err(|error| {
                    let text = format!("cannot drop replication slot {}: {error}", slot.identity);
                    ApiError::new(error.status, text)
                })?;
                // A namesake could not resume at them without the slot.
                self.remove_left_offsets(name).await?;
            }
            self.store_slot(name, &slot.identity, None).await?;
        }
        Ok(found)
    }

    /// Waits until a slot has no reader. Returns why it is no longer the connector's, if it is not.
    async fn slot_mismatch(
        &self,
        name: &str,
        config: &Properties,
    ) -> Result<Option<String>, ApiError> {
        let reason = "the replication slot to have no reader";
        let wait = Wait { reason, timeout: IDLE_TIMEOUT, interval: IDLE_INTERVAL };
        let is_idle = || async {
            let log = self.retained_log(config, None).await?;
            Ok::<_, Error>(log.is_none_or(|it| !it.is_active).then_some(()))
        };
        let idle = self.worker().env().poll_until(wait, |_| false, is_idle).await;
        idle.map_err(|error| match error {
            WaitError::Failed(error) => ApiError::bad(error.to_string()),
            WaitError::TimedOut { .. } => ApiError::new(409, error.to_string()),
        })?;
        // Only now, since a task stores its last offset before it leaves the slot.
        let offsets = self.worker().offsets().read(name).await?;
        let mut mismatch = None;
        // A connector has several offsets after a change of `topic.prefix`.
        for (_, offset) in offsets.iter() {
            let log = self.retained_log(config, Some(offset)).await;
            let log = log.map_err(|error| ApiError::bad(error.to_string()))?;
            mismatch = log.and_then(|it| it.mismatch);
            if mismatch.is_none() {
                break;
            }
        }
        Ok(mismatch)
    }

    async fn drop_slot(
        &self,
        name: &str,
        slot: &ConnectorSlot,
        left: &LeftSlot,
    ) -> Result<(), ApiError> {
        let mut config = self.worker().configs().unseal(name, &left.sealed_config)?;
        // No connector has the empty name, so this compares with all of them.
        if let Some(conflict) = self.conflict("", &config) {
            return Err(ApiError::bad(conflict.to_string()));
        }
        if let Some(cause) = self.slot_mismatch(name, &config).await? {
            let foreign = LeftSlot { is_own: false, ..left.clone() };
            self.store_slot(name, &slot.identity, Some(&foreign)).await?;
            return Err(ApiError::bad(format!("{cause}; {}", slot.manual_advice())));
        }
        // Only a copy has its publication to itself. In this mode the source leaves it alone.
        if !config.contains_key(COPY) {
            config.insert("publication.autocreate.mode".to_owned(), "disabled".to_owned());
        }
        Copies { herder: self, caller: None }.release(&config).await
    }

    /// A job for each name with slots that nothing reads. Begins to look at those that are due.
    pub(super) fn left_slot_jobs(&self, viewer: &dyn Viewer) -> Vec<JobStatus> {
        if self.standing().is_some_and(|it| !it.is_leader) {
            return Vec::new();
        }
        let names = self.worker().offsets().with_left_slots();
        names.iter().filter_map(|name| self.left_slot_job(name, viewer)).collect()
    }

    fn left_slot_job(&self, name: &str, viewer: &dyn Viewer) -> Option<JobStatus> {
        let used = self.existing(name).ok().and_then(|it| self.named_slot(&it));
        let mut reasons = Vec::new();
        let mut owner = None;
        for (identity, left) in self.worker().offsets().left_slots(name) {
            if used.as_ref().is_some_and(|it| it.identity == identity) {
                continue;
            }
            let config = self.worker().configs().unseal(name, &left.sealed_config).ok();
            owner = config.as_ref().and_then(|it| owner_of(self, it));
            if self.watch(name, &identity, config) == Seen::Abandoned {
                reasons.push(reason(name, &described(identity, &left)));
            }
        }
        let may = |operation| self.may(viewer, operation, name, owner.as_ref());
        if reasons.is_empty() || !may(Operation::Describe) {
            return None;
        }
        let mut job = JobStatus {
            kind: "slot".to_owned(),
            name: name.to_owned(),
            owner: owner.as_ref().map(|it| format!("User:{}", it.name)),
            state: JobState::Failed,
            reason: Some(reasons.join(". ")),
            ..JobStatus::default()
        };
        if !may(Operation::DescribeConfigs) {
            job.hide_details();
        }
        Some(job)
    }

    /// Returns what was last seen of a slot. `config` is `None` if its seal cannot be opened.
    fn watch(&self, name: &str, identity: &str, config: Option<Properties>) -> Seen {
        let Some(config) = config else { return Seen::Abandoned };
        let env = self.worker().env();
        let now = env.now();
        let key = (name.to_owned(), identity.to_owned());
        let mut all = self.0.left_slots.watched.lock();
        let watched =
            all.entry(key).or_insert(Watched { due: now, state: Seen::NotYet, since: now });
        if now >= watched.due {
            watched.due = now + SLOW_INTERVAL;
            let reading = self.clone().read_left_slot(name.to_owned(), identity.to_owned(), config);
            drop(env.spawn("read left slot", reading));
        }
        watched.state
    }

    async fn read_left_slot(self, name: String, identity: String, config: Properties) {
        let key = (name.clone(), identity.clone());
        let is_settled = self.conflict("", &config).is_some() || {
            let result = self.retained_log(&config, None).await;
            let now = self.worker().env().now();
            let mut all = self.0.left_slots.watched.lock();
            all.get_mut(&key).is_some_and(|it| it.note(&result, now))
        };
        // A namesake that has come meanwhile keeps the entry.
        let used = self.existing(&name).ok().and_then(|it| self.named_slot(&it));
        if is_settled
            && used.is_none_or(|it| it.identity != identity)
            && let Err(error) = self.store_slot(&name, &identity, None).await
        {
            tracing::warn!("cannot forget replication slot {identity}: {error}");
        }
    }
}

impl Watched {
    /// Returns whether the slot is gone, or has another reader.
    fn note(&mut self, result: &Result<Option<RetainedLog>, Error>, now: Instant) -> bool {
        let state = match result {
            Ok(None) => return true,
            Ok(Some(log)) if log.is_active => Seen::Read,
            _ => Seen::Abandoned,
        };
        if state != self.state {
            self.state = state;
            self.since = now;
        }
        let age = now.saturating_duration_since(self.since);
        self.due = now
            + match result {
                Ok(_) if age < SLOW_INTERVAL => INTERVAL,
                Ok(_) | Err(Error::Retry(_)) => SLOW_INTERVAL,
                Err(_) => FAILED_INTERVAL,
            };
        state == Seen::Read && age >= TAKEOVER_TIME
    }
}

fn described(identity: String, left: &LeftSlot) -> ConnectorSlot {
    ConnectorSlot { name: left.name.clone(), identity, is_own: left.is_own, is_in_use: false }
}

fn reason(connector: &str, slot: &ConnectorSlot) -> String {
    let advice = if slot.is_own {
        format!("drop it with `ottla connector drop-slot {connector} --yes`")
    } else {
        slot.manual_advice()
    };
    format!(
        "connector {connector} was deleted, but its replication slot {} retains WAL until the \
         database's disk is full; {advice}. If the database is gone, run `ottla connector \
         drop-slot {connector} --forget`",
        slot.identity
    )
}
