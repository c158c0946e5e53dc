//! What the plan of a recovery says about a job.

use serde::{Deserialize, Serialize};

use crate::{Endpoint, JobStatus};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outline {
    pub kind: String,
    pub tenant: Option<String>,
    pub name: String,
    /// See [`JobStatus::label`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The outside systems that it reads or writes, without credentials.
    pub outside: Vec<String>,
}

impl Outline {
    /// Leaves out backup schedules and mirror links, which a copy of the cluster does not get.
    pub fn of(job: &JobStatus) -> Option<Self> {
        let is_local = matches!(&*job.kind, "backup" | "link");
        let outside = job.reads.iter().chain(&job.writes).filter_map(|it| match it {
            Endpoint::External(system) => Some(system.clone()),
            _ => None,
        });
        (!is_local).then(|| Self {
            kind: job.kind.clone(),
            tenant: job.tenant.clone(),
            name: job.name.clone(),
            label: job.label.clone(),
            outside: outside.collect(),
        })
    }

    /// See [`JobStatus::display_name`].
    pub fn display_name(&self) -> &str {
        self.label.as_deref().unwrap_or(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_is_shown_by_its_own_name_if_that_was_stored() {
        let view = JobStatus {
            name: "MV_TOTALS_2".to_owned(),
            label: Some("totals".to_owned()),
            ..JobStatus::default()
        };
        let shown =
            |json: &str| serde_json::from_str::<Outline>(json).unwrap().display_name().to_owned();
        assert_eq!(shown(&serde_json::to_string(&Outline::of(&view)).unwrap()), "totals");
        assert_eq!(shown(r#"{"kind":"view","name":"MV_TOTALS_2"}"#), "MV_TOTALS_2");
    }
}
