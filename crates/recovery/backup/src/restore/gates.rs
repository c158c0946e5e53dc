//! Closes and opens the gates of a plan's topics.

use broker_reports::ServicesReport;
use client_core::{Admin, NewTopic};
use wire::ErrorCode;
use wire::offset_spec::LATEST;

use super::{Plan, TargetState, TopicPlan};
use crate::brokers::{self, retrying};
use crate::metadata::TopicSettings;
use crate::{Error, gate, topics};

impl Plan {
    pub(super) async fn close_gate(&self, topic: &TopicPlan) -> Result<(), Error> {
        let closed = topic.closed_settings();
        match topic.state {
            TargetState::Missing => {}
            TargetState::Empty(partitions) => {
                return self.take_over(topic, partitions, closed).await;
            }
            _ => return Ok(()),
        }
        let new = NewTopic {
            name: topic.name.clone(),
            partitions: Some(topic.parts.len() as i32),
            replication_factor: Some(topic.replication_factor),
            assignment: Vec::new(),
            configs: gate::pairs(&closed),
        };
        match gate::create(&self.cluster, new, topic.grows).await {
            // A client or a service has just created it, and it may still be empty.
            Err(error) if error.has_code(ErrorCode::TopicAlreadyExists) => {
                Err(Error::Interrupted(error.to_string()))
            }
            result => result,
        }
    }

    /// Closes the gate of a topic that exists and was empty.
    async fn take_over(
        &self,
        topic: &TopicPlan,
        partitions: usize,
        closed: gate::Settings,
    ) -> Result<(), Error> {
        let (cluster, name) = (&self.cluster, &topic.name);
        let before = TopicSettings::of(cluster, std::slice::from_ref(name)).await?;
        if partitions < topic.parts.len() {
            // A service's topic only grows while it is closed. The mark must wait for all partitions.
            if topic.row.is_some() {
                let shut = (system_topics::settings::RESTORE_MARK.to_owned(), "0".to_owned());
                gate::configure(cluster, &[(name.clone(), [shut].into())]).await?;
            }
            Admin::new(cluster).follow_partitions(name, topic.parts.len() as i32).await?;
        }
        gate::configure(cluster, &[(name.clone(), closed)]).await?;
        let all: Vec<_> =
            (0..topic.parts.len() as i32).map(|index| (name.clone(), index)).collect();
        let ends =
            retrying(cluster.env(), &|| Box::pin(brokers::offsets(cluster, all.clone(), LATEST)))
                .await?;
        if topics::is_appendable(name) || ends.values().all(|end| *end == 0) {
            return Ok(());
        }
        let before: Vec<_> =
            before.into_iter().map(|(name, settings)| (name, settings.own(false))).collect();
        gate::configure(cluster, &before).await?;
        Err(Error::Rejected(format!(
            "a producer has written to topic {name} meanwhile; stop it first"
        )))
    }

    /// Fails, as a transient error, while a service still runs the jobs of this closed topic.
    pub(super) async fn check_held(&self, topic: &TopicPlan) -> Result<(), Error> {
        let admin = Admin::new(&self.cluster);
        for broker in brokers::snapshot(&self.cluster, Some(&[])).await?.broker_ids() {
            let report = match admin.read_report::<ServicesReport>(broker).await {
                Err(client_core::Error::Refused {
                    code: ErrorCode::ClusterAuthorizationFailed,
                    ..
                }) if !self.is_whole => return Ok(()),
                report => report?.unwrap_or_default(),
            };
            if let Some(service) = report.running.get(topic.name.as_str()) {
                let text = format!("service {service} of broker {broker} does not stop");
                return Err(Error::Interrupted(text));
            }
        }
        Ok(())
    }

    pub(super) async fn open_gates(&self, places: &[usize]) -> Result<(), Error> {
        let topics: Vec<_> =
            self.pending(places).map(|(_, it)| (it.name.clone(), it.settings.clone())).collect();
        gate::configure(&self.cluster, &topics).await
    }
}
