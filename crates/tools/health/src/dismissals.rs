//! The risks that an administrator has accepted.
//!
//! A client sends a [`DismissRequest`] to any broker, which checks its permission and writes a record
//! to the topic of the alerts. The evaluation reads the records there, with the thresholds.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{CallFuture, Cluster, Error, ErrorCode, StateTopic, Str};
use serde::{Deserialize, Serialize};
use wire::extension::tag::DISMISS;

use crate::condition::command;
use crate::thresholds::StoredSettings;
use crate::{Kind, Problem, ProblemList};

/// Followed by [`Dismissal::id`], the key of a record. Earlier releases ignore it.
pub(crate) const KEY_PREFIX: &str = "dismissal/";
const DISMISSALS_MAX: usize = 1_000;
const REASON_BYTES_MAX: usize = 500;
/// As the console creates the topic.
const REPLICATION_FACTOR: i16 = 3;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Dismissal {
    /// The identity of one risk, or the name of a kind for all of its risks.
    pub id: String,
    /// A principal.
    pub by: String,
    pub reason: String,
    /// In ms since the Unix epoch, like the next.
    pub time_ms: i64,
    /// The deadline that the risk had. A later risk with the same identity is another one.
    pub until_ms: Option<i64>,
    /// The [`Problem::topic_id`] that the risk had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<String>,
}

/// By [`Dismissal::id`].
pub(crate) type Dismissals = BTreeMap<String, Dismissal>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DismissRequest {
    /// See [`Dismissal::id`].
    pub id: String,
    pub reason: String,
    /// Takes the dismissal back.
    pub restores: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DismissResponse {
    error_code: i16,
    message: Option<String>,
}

impl From<Result<(), Error>> for DismissResponse {
    fn from(result: Result<(), Error>) -> Self {
        let (code, message) = match result {
            Ok(()) => return Self::default(),
            Err(Error::Refused { code, message }) => (code, message),
            Err(error) => (ErrorCode::UnknownServerError, error.to_string()),
        };
        Self { error_code: code.code(), message: Some(message) }
    }
}

fn refused(code: ErrorCode, message: &str) -> Error {
    Error::refused(code.code(), Some(message))
}

impl DismissRequest {
    /// Has a broker store it.
    ///
    /// # Errors
    /// The client lacks AlterConfigs on the cluster, or with `ResourceNotFound`, nothing has the ID.
    pub fn send<'a>(&'a self, cluster: &'a Cluster) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let bytes = command(cluster.any().await?, DISMISS, self).await?;
            let response = bytes.and_then(|it| serde_json::from_slice::<DismissResponse>(&it).ok());
            let Some(DismissResponse { error_code, message }) = response else {
                let text = "this broker cannot store dismissals: it is starting, or is Apache Kafka \
                            or an earlier release of Ottla";
                return Err(refused(ErrorCode::UnsupportedVersion, text));
            };
            client_core::check(error_code, message.as_deref())
        })
    }

    /// Whether `list` shows what was requested.
    pub fn is_applied(&self, list: &ProblemList) -> bool {
        let mut all = list.risks.iter();
        if self.restores {
            return all.all(|it| it.dismissal.as_ref().is_none_or(|it| it.id != self.id));
        }
        let mut dismissible = list.problems.iter().filter(|it| it.is_dismissible());
        all.all(|it| it.dismissal.is_some() || !names(&self.id, it))
            && !dismissible.any(|it| names(&self.id, it))
    }

    /// Writes the record, as a broker does for the principal `by`.
    pub(crate) async fn store(
        &self,
        cluster: &Cluster,
        list: &ProblemList,
        by: String,
    ) -> Result<(), Error> {
        let mut stored = StoredSettings::default();
        stored.refresh(cluster).await?;
        let known = stored.latest.map(|it| it.dismissals).unwrap_or_default();
        let topic = StateTopic::new(cluster, Str::from_static(system_topics::ALERTS));
        let write = |id: &str, value: Option<String>| {
            topic.append(format!("{KEY_PREFIX}{id}").into(), value.map(Into::into), WRITE_TIMEOUT)
        };
        if self.restores {
            if !known.contains_key(&self.id) {
                let text = format!("'{}' is not dismissed", self.id);
                return Err(refused(ErrorCode::ResourceNotFound, &text));
            }
            return write(&self.id, None).await.map(drop);
        }
        let dismissal = self.dismissal(list, by, cluster.env().clock().wall_ms())?;
        topic.ensure_compacted(REPLICATION_FACTOR).await?;
        if known.len() >= DISMISSALS_MAX && !known.contains_key(&self.id) {
            write(&oldest_unused(&known, list)?.id, None).await?;
        }
        write(&self.id, Some(serde_json::json!(dismissal).to_string())).await.map(drop)
    }

    fn dismissal(&self, list: &ProblemList, by: String, time_ms: i64) -> Result<Dismissal, Error> {
        let Self { id, reason, .. } = self.clone();
        if reason.len() > REASON_BYTES_MAX {
            let text = format!("the reason is longer than {REASON_BYTES_MAX} bytes");
            return Err(refused(ErrorCode::InvalidRequest, &text));
        }
        let risk = list.risks.iter().find(|it| it.id() == id);
        let until_ms = match (risk, list.get(&id)) {
            (Some(risk), _) => risk.deadline_ms,
            (_, Some(problem)) if problem.is_dismissible() => None,
            (_, Some(_)) => {
                let text = format!("'{id}' is a problem, not a risk; a silence stops its alerts");
                return Err(refused(ErrorCode::InvalidRequest, &text));
            }
            _ if Kind::named(&id).is_some_and(Kind::is_risk) => None,
            _ => {
                let text = format!("'{id}' is neither the ID of a risk nor a type of risk");
                return Err(refused(ErrorCode::ResourceNotFound, &text));
            }
        };
        let topic_id = risk.and_then(|it| it.topic_id.clone());
        Ok(Dismissal { id, by, reason, time_ms, until_ms, topic_id })
    }
}

fn names(id: &str, problem: &Problem) -> bool {
    id == problem.kind.name() || id == problem.id()
}

/// The dismissal that makes room for a new one, such as that of a deleted topic.
fn oldest_unused<'a>(known: &'a Dismissals, list: &ProblemList) -> Result<&'a Dismissal, Error> {
    let mut unused: BTreeMap<&str, &Dismissal> = BTreeMap::new();
    unused.extend(known.values().filter(|it| it.id.contains('/')).map(|it| (it.id.as_str(), it)));
    for used in list.risks.iter().filter_map(|it| it.dismissal.as_ref()) {
        unused.remove(used.id.as_str());
    }
    // An accepted loss is not listed any more, but would be again without its dismissal.
    let losses = [Kind::RecordsSkipped, Kind::RecordsLost].map(|it| format!("{}/", it.row().area));
    let is_loss = |id: &str| losses.iter().any(|prefix| id.starts_with(prefix));
    unused.into_values().min_by_key(|it| (is_loss(&it.id), it.time_ms)).ok_or_else(|| {
        let text = format!("at most {DISMISSALS_MAX} risks can be dismissed; dismiss their type");
        refused(ErrorCode::PolicyViolation, &text)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Resource;

    #[test]
    fn only_a_risk_its_type_or_a_dismissible_problem_can_be_dismissed() {
        let new = |kind, subject| Problem::new(kind, subject, Resource::Cluster, 0);
        let list = ProblemList {
            problems: vec![new(Kind::BrokerDown, "1"), new(Kind::BackupsLackSecrets, "secrets")],
            risks: vec![Problem { deadline_ms: Some(9), ..new(Kind::CertificateExpiring, "ca") }],
            ..ProblemList::default()
        };
        let until = |id: &str| {
            let request = DismissRequest { id: id.to_owned(), ..DismissRequest::default() };
            request.dismissal(&list, "User:ann".to_owned(), 1).ok().map(|it| it.until_ms)
        };
        assert_eq!(until("node/ca"), Some(Some(9)));
        assert_eq!(["storage/secrets", "SingleReplica"].map(until), [Some(None); 2]);
        assert_eq!(["broker/1", "BrokerDown", "node/other", ""].map(until), [None; 4]);
    }
}
