//! `MirrorSourceConnector`: copies records, topics, their settings and their ACLs.

mod acls;
mod offset_syncs;
mod task;
mod topics;

use async_trait::async_trait;
use client_core::{ConsumerConfig, Isolation, OffsetReset};
use connector::{
    Connector, Description, Effects, Error, Report, SettingError, Settings, Source, SourceOffsets,
    SourceTask,
};
use env::Env;

use crate::dedicated::BYTES_CONVERTER;
use crate::flow::{self, Share, Side};
use crate::settings::{COMPAT, ENABLED, OF_SOURCE};

pub(crate) const DESCRIPTION: Description = Description {
    class: "org.apache.kafka.connect.mirror.MirrorSourceConnector",
    title: "MirrorMaker 2",
    summary: "Replicates topics of another Kafka cluster, with their settings and ACLs.",
    example: &[
        ("source.cluster.alias", "A"),
        ("source.cluster.bootstrap.servers", "kafka-a:9092"),
        ("target.cluster.alias", "B"),
        ("target.cluster.bootstrap.servers", "localhost:9092"),
        ("topics", "orders.*"),
        ("replication.factor", "-1"),
        ("offset-syncs.topic.replication.factor", "-1"),
        ("key.converter", BYTES_CONVERTER),
        ("value.converter", BYTES_CONVERTER),
        ("header.converter", BYTES_CONVERTER),
    ],
    tested_with: "Apache Kafka 4.3.1",
    settings: OF_SOURCE,
    compat: COMPAT,
    effects: Effects::on(&[("source.cluster.bootstrap.servers", "kafka")]),
    ..Description::DEFAULT
};

pub(crate) struct MirrorSource {
    pub(crate) env: Env,
}

fn consumer_config(settings: &Settings) -> Result<ConsumerConfig, SettingError> {
    let mut config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        // An aborted record would arrive as a committed one.
        isolation: Isolation::ReadCommitted,
        ..Default::default()
    };
    Side::Source.configure(settings, "consumer", |name, value| config.set(name, value))?;
    Ok(ConsumerConfig {
        group_id: None,
        auto_commit_interval: None,
        may_create_topics: false,
        ..config
    })
}

fn check(env: &Env, settings: &Settings) -> Result<(), SettingError> {
    if !settings.boolean(&ENABLED)? {
        return Ok(());
    }
    topics::Topics::new(env, settings)?;
    let is_required = |text: &str| text.trim().eq_ignore_ascii_case("required");
    if consumer_config(settings)?.isolation != Isolation::ReadCommitted
        && settings.given("exactly.once.support").is_some_and(is_required)
    {
        let reason = "needs source.consumer.isolation.level=read_committed, or aborted records \
                      would be replicated";
        return Err(SettingError::new("exactly.once.support", reason));
    }
    Ok(())
}

#[async_trait]
impl Connector for MirrorSource {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        check(&self.env, settings).err().into_iter().collect()
    }

    fn tasks(&self, settings: &Settings, tasks_max: usize) -> Result<Vec<Settings>, SettingError> {
        Share::tasks(settings, tasks_max)
    }

    async fn test(&self, settings: &Settings) -> Report {
        flow::test(&self.env, settings, &[Side::Source, Side::Target]).await
    }
}

#[async_trait]
impl Source for MirrorSource {
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        Ok(Box::new(task::Task::start(&self.env, &settings, &offsets).await?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aborted_records_are_replicated_only_on_request() {
        let isolation = |pairs: &[(&str, &str)]| {
            consumer_config(&pairs.iter().copied().collect()).unwrap().isolation
        };
        assert_eq!(isolation(&[]), Isolation::ReadCommitted);
        let explicit = [("source.consumer.isolation.level", "read_uncommitted")];
        assert_eq!(isolation(&explicit), Isolation::ReadUncommitted);
    }
}
