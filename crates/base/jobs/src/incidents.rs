//! Decides which jobs are held, because they have endangered a broker's process.
//!
//! An *incident* is one stop by the memory guard, or one death of a process in a job. A stop holds the
//! job at once, and so do two deaths on any brokers. Resuming a job deletes its incidents.
//!
//! Each incident is a hidden setting of its own in the metadata, so brokers never overwrite each
//! other's. A broker first writes it to its *journal*, a local file, and removes it there once the
//! metadata has it. If the process dies in between, the next one stores it under the same name.
//!
//! A process that the kernel kills for its memory gets no signal. So while memory is short, the journal
//! names a *suspect*, with the kernel's count of such kills. The next process makes that an incident only
//! if the host has not rebooted and the count has grown, which excludes power cuts and `kill -9`.

use std::collections::{BTreeMap, BTreeSet};

use budget::{JobEvent, JobId, Service};
use metadata::Image;
use serde::{Deserialize, Serialize};
use system_topics::hidden::INCIDENT_PREFIX;

/// The deaths that hold a job.
const DEATHS_MAX: usize = 2;
/// A death that has held nothing is forgotten after this time.
const DEATH_LIFETIME_MS: i64 = 7 * 86_400_000;

/// A host's boot ID, and how many processes its kernel has killed for their memory.
pub type OomKills = (String, u64);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Incident {
    /// A [`Service::label`].
    service: String,
    tenant: Option<String>,
    job: String,
    broker: i32,
    /// In ms since the Unix epoch.
    time_ms: i64,
    cause: Cause,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Cause {
    /// With the guard's message.
    Stopped(String),
    /// With the name of the signal.
    Crashed(String),
    OutOfMemory,
}

/// What a broker keeps on its disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Journal {
    /// By ID.
    unpublished: BTreeMap<String, Incident>,
    suspect: Option<Suspect>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Suspect {
    id: String,
    incident: Incident,
    oom_kills: OomKills,
}

/// The incidents in the metadata, by ID.
#[derive(Debug, Default)]
pub struct StoredIncidents(BTreeMap<String, Incident>);

/// When and where an event has happened.
#[derive(Debug)]
pub struct Occasion {
    /// Unique in the cluster.
    pub id: String,
    pub broker: i32,
    pub time_ms: i64,
    pub oom_kills: Option<OomKills>,
}

/// What one broker knows beyond the metadata.
#[derive(Debug)]
pub struct Incidents {
    journal: Journal,
    /// The IDs that are yet to be deleted from the metadata.
    deleted: BTreeSet<String>,
}

impl Incident {
    /// `None` for a service of a later release.
    fn job(&self) -> Option<JobId> {
        let service = Service::ALL.into_iter().find(|service| service.label() == self.service)?;
        Some(JobId::new(service, self.tenant.as_deref(), &self.job))
    }

    fn is_recent(&self, now_ms: i64) -> bool {
        now_ms.saturating_sub(self.time_ms) < DEATH_LIFETIME_MS
    }
}

impl StoredIncidents {
    /// Leaves out what it cannot read.
    pub fn read(image: &Image) -> Self {
        let mut all = BTreeMap::new();
        for (id, json) in image.cluster_settings.with_prefix(INCIDENT_PREFIX) {
            all.extend(serde_json::from_str(json).ok().map(|incident| (id.to_owned(), incident)));
        }
        Self(all)
    }
}

/// Returns why a job with these incidents is held, if it is.
fn reason(incidents: &[&Incident]) -> Option<String> {
    let mut deaths = Vec::new();
    for Incident { broker, cause, .. } in incidents {
        match cause {
            Cause::Stopped(message) => return Some(format!("{message} (broker {broker})")),
            Cause::Crashed(signal) => deaths.push(format!("broker {broker} got {signal}")),
            Cause::OutOfMemory => deaths.push(format!("broker {broker} ran out of memory")),
        }
    }
    let count = deaths.len();
    (count >= DEATHS_MAX)
        .then(|| format!("a broker's process has died in it {count} times ({})", deaths.join(", ")))
}

impl Incidents {
    /// Continues the journal of the previous process.
    pub fn recover(mut journal: Journal, oom_kills: Option<&OomKills>) -> Self {
        if let Some((suspect, (boot, count))) = journal.suspect.take().zip(oom_kills) {
            let (boot_before, count_before) = &suspect.oom_kills;
            if boot == boot_before && count > count_before {
                journal.unpublished.insert(suspect.id, suspect.incident);
            }
        }
        Self { journal, deleted: BTreeSet::new() }
    }

    pub fn journal(&self) -> &Journal {
        &self.journal
    }

    pub fn apply(&mut self, event: JobEvent, occasion: Occasion, stored: &StoredIncidents) {
        let Occasion { id, broker, time_ms, oom_kills } = occasion;
        let incident = |job: JobId, cause| {
            let service = job.service.label().to_owned();
            Incident { service, tenant: job.tenant, job: job.name, broker, time_ms, cause }
        };
        match event {
            JobEvent::Stopped { job, reason } => {
                self.journal.unpublished.insert(id, incident(job, Cause::Stopped(reason)));
            }
            JobEvent::Crashed { job, signal } => {
                let cause = Cause::Crashed(signal.to_owned());
                self.journal.unpublished.insert(id, incident(job, cause));
            }
            JobEvent::Suspected(job) => {
                self.journal.suspect = job.zip(oom_kills).map(|(job, oom_kills)| Suspect {
                    id,
                    incident: incident(job, Cause::OutOfMemory),
                    oom_kills,
                });
            }
            JobEvent::Resumed(job) => {
                // An unpublished one is deleted too, since an attempt to store it may yet succeed.
                let all = stored.0.iter().chain(&self.journal.unpublished);
                let own = all.filter(|(_, incident)| incident.job().as_ref() == Some(&job));
                self.deleted.extend(own.map(|(id, _)| id.clone()));
                self.journal.unpublished.retain(|id, _| !self.deleted.contains(id));
            }
        }
    }

    /// Returns the reason of each job that is held.
    pub fn holds(&self, stored: &StoredIncidents) -> BTreeMap<JobId, String> {
        let only_stored = stored.0.iter().filter(|(id, _)| {
            !self.deleted.contains(*id) && !self.journal.unpublished.contains_key(*id)
        });
        let mut by_job: BTreeMap<JobId, Vec<&Incident>> = BTreeMap::new();
        for (_, incident) in only_stored.chain(&self.journal.unpublished) {
            if let Some(job) = incident.job() {
                by_job.entry(job).or_default().push(incident);
            }
        }
        by_job.into_iter().filter_map(|(job, all)| Some((job, reason(&all)?))).collect()
    }

    /// Forgets the old deaths of jobs that are not held. Call it before new events are applied.
    pub fn expire(&mut self, stored: &StoredIncidents, now_ms: i64) {
        let held = self.holds(stored);
        let is_held =
            |incident: &Incident| incident.job().is_none_or(|job| held.contains_key(&job));
        let old = stored.0.iter().filter(|(_, it)| !it.is_recent(now_ms) && !is_held(it));
        self.deleted.extend(old.map(|(id, _)| id.clone()));
    }

    /// Returns the settings to store, or with `None` to delete.
    pub fn edits(&self) -> BTreeMap<String, Option<String>> {
        let mut edits = BTreeMap::new();
        for (id, incident) in &self.journal.unpublished {
            edits.insert(format!("{INCIDENT_PREFIX}{id}"), serde_json::to_string(incident).ok());
        }
        for id in &self.deleted {
            edits.insert(format!("{INCIDENT_PREFIX}{id}"), None);
        }
        edits
    }

    /// Notes that the metadata has the [edits](Self::edits).
    pub fn note_stored(&mut self) {
        self.journal.unpublished.clear();
        self.deleted.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view() -> JobId {
        JobId::new(Service::Sql, Some("acme"), "MV_1")
    }

    fn boot(id: &str, kills: u64) -> OomKills {
        (id.to_owned(), kills)
    }

    fn broker() -> Incidents {
        Incidents::recover(Journal::default(), None)
    }

    fn apply(incidents: &mut Incidents, event: JobEvent, broker: i32, stored: &StoredIncidents) {
        let oom_kills = Some(boot("a", 3));
        let occasion = Occasion { id: format!("id{broker}"), broker, time_ms: 0, oom_kills };
        incidents.apply(event, occasion, stored);
    }

    fn publish(incidents: &mut Incidents, stored: &mut StoredIncidents) {
        for (name, json) in incidents.edits() {
            let id = name.strip_prefix(INCIDENT_PREFIX).unwrap();
            match json {
                Some(json) => stored.0.insert(id.to_owned(), serde_json::from_str(&json).unwrap()),
                None => stored.0.remove(id),
            };
        }
        incidents.note_stored();
    }

    fn restart(incidents: &Incidents, oom_kills: &OomKills) -> Incidents {
        let file = serde_json::to_vec(incidents.journal()).unwrap();
        Incidents::recover(serde_json::from_slice(&file).unwrap(), Some(oom_kills))
    }

    fn crash() -> JobEvent {
        JobEvent::Crashed { job: view(), signal: "SIGSEGV" }
    }

    #[test]
    fn two_deaths_on_any_brokers_hold_a_job_until_it_is_resumed() {
        let mut stored = StoredIncidents::default();
        let [mut first, mut second, mut third] = [(); 3].map(|()| broker());
        apply(&mut first, crash(), 1, &stored);
        // It dies after the metadata has the incident, and before its journal is cleared.
        let mut restarted = restart(&first, &boot("a", 3));
        publish(&mut first, &mut stored);
        assert!(restarted.holds(&stored).is_empty());
        publish(&mut restarted, &mut stored);

        apply(&mut second, JobEvent::Suspected(Some(view())), 2, &stored);
        assert!(second.edits().is_empty());
        let mut second = restart(&second, &boot("a", 4));
        assert_eq!(second.holds(&stored).len(), 1);
        publish(&mut second, &mut stored);
        assert_eq!(
            third.holds(&stored)[&view()],
            "a broker's process has died in it 2 times (broker 1 got SIGSEGV, broker 2 ran out of \
             memory)"
        );

        third.expire(&stored, 2 * DEATH_LIFETIME_MS);
        assert!(third.edits().is_empty());
        apply(&mut third, JobEvent::Resumed(view()), 3, &stored);
        assert!(third.holds(&stored).is_empty());
        publish(&mut third, &mut stored);
        assert!(stored.0.is_empty());
    }

    #[test]
    fn a_power_cut_or_an_operators_kill_blames_no_suspect() {
        let mut incidents = broker();
        apply(&mut incidents, JobEvent::Suspected(Some(view())), 1, &StoredIncidents::default());
        for oom_kills in [boot("a", 3), boot("b", 9)] {
            assert_eq!(*restart(&incidents, &oom_kills).journal(), Journal::default());
        }
        apply(&mut incidents, JobEvent::Suspected(None), 1, &StoredIncidents::default());
        assert!(restart(&incidents, &boot("a", 4)).edits().is_empty());
    }

    #[test]
    fn a_stop_holds_at_once_and_an_old_death_is_forgotten() {
        let mut stored = StoredIncidents::default();
        let mut incidents = broker();
        apply(&mut incidents, crash(), 1, &stored);
        publish(&mut incidents, &mut stored);
        incidents.expire(&stored, DEATH_LIFETIME_MS);
        apply(&mut incidents, crash(), 2, &stored);
        assert!(incidents.holds(&stored).is_empty());
        let stop = JobEvent::Stopped { job: view(), reason: "too large".to_owned() };
        apply(&mut incidents, stop, 3, &stored);
        assert_eq!(incidents.holds(&stored)[&view()], "too large (broker 3)");
    }
}
