//! Restores a topic whose name is in use again, with the newer topic's records after its own.
//!
//! It is restored under the temporary name of [`Admin::restore_topic_appending`], which does the rest.

use std::slice::from_ref;

use client_core::Admin;
use system_topics::appending::OLD;
use wire::Str;
use wire::offset_spec::LATEST;

use super::gap::SMALLEST_GAP;
use super::{Plan, RestoreOptions, TargetState, TopicPlan};
use crate::brokers::{self, retrying};
use crate::{Error, Progress};

/// The name that a topic has in the end.
pub(super) fn final_name(name: &str) -> &str {
    name.strip_suffix(OLD).unwrap_or(name)
}

impl RestoreOptions {
    pub(super) fn with_temporary_name(&self) -> Result<Self, Error> {
        let mut options = self.clone();
        match &mut options.topics[..] {
            _ if !self.append => {}
            [(source, name)]
                if final_name(name) == source.as_str() && system_topics::find(source).is_none() =>
            {
                *name = format!("{source}{OLD}");
            }
            _ => {
                let text =
                    "--append needs one --topic, which keeps its name and is not a service's";
                return Err(Error::Rejected(text.to_owned()));
            }
        }
        Ok(options)
    }
}

impl Plan {
    fn appended(&self) -> Option<(&TopicPlan, Str)> {
        let topic = self.topics.first().filter(|_| self.options.append)?;
        Some((topic, Str::copy_from(&topic.source)))
    }

    pub(super) async fn check_append(&self) -> Result<(), Error> {
        let Some((topic, name)) = self.appended() else { return Ok(()) };
        let admin = Admin::new(&self.cluster);
        if topic.state != TargetState::Begun && admin.unfinished_append(&name).await?.is_some() {
            return Err(Error::Rejected(format!(
                "{} is left from an earlier run; continue with `ottla trash restore {name} --append`",
                topic.name
            )));
        }
        let layout = brokers::snapshot(&self.cluster, Some(from_ref(&name))).await?;
        let Some(id) = layout.topics.get(&name).map(|it| it.id.to_string()) else {
            return Err(Error::Rejected(format!(
                "topic {name} does not exist; leave out --append"
            )));
        };
        let partitions = layout.partitions(&|_| true);
        let ends = brokers::offsets(&self.cluster, partitions, LATEST).await?;
        if id == self.copy_at(topic.origins[0]).id || ends.values().any(|end| *end >= SMALLEST_GAP)
        {
            return Err(Error::Rejected(format!(
                "topic {name} is the one in the backup or a restored one, so --append would repeat records"
            )));
        }
        if let Some(conflict) = admin.append_conflict(&name).await? {
            return Err(Error::Rejected(conflict));
        }
        if admin.list_trash().await?.retention_ms == 0 {
            let text = "--append renames topics by way of the trash; see trash.retention.ms";
            return Err(Error::Rejected(text.to_owned()));
        }
        Ok(())
    }

    pub(super) async fn append_namesake(&self, progress: &Progress) -> Result<(), Error> {
        let Some((topic, name)) = self.appended() else { return Ok(()) };
        progress.doing(format!("appending the newer records of {name}"));
        let (cluster, names) = (&self.cluster, from_ref(&topic.name));
        let layout =
            retrying(cluster.env(), &|| Box::pin(brokers::snapshot_with(cluster, names))).await?;
        Admin::new(cluster)
            .restore_topic_appending(layout.topics[&topic.name].id, &name, false)
            .await?;
        Ok(())
    }
}
