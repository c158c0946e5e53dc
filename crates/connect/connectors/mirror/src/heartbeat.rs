//! `MirrorHeartbeatConnector`: a record at an interval, whose copies show that replication works.

use std::sync::Arc;

use async_trait::async_trait;
use client_core::{Cluster, StateTopic};
use connector::{
    Connector, Description, Error, Report, SettingError, Settings, Source, SourceOffsets,
    SourceRecord, SourceTask,
};
use env::Env;

use crate::background::Timer;
use crate::flow::{self, Side};
use crate::formats;
use crate::policy::{HEARTBEATS, Policy};
use crate::settings::{COMPAT, EMIT_HEARTBEATS, HEARTBEATS_FACTOR, OF_HEARTBEAT};

pub(crate) const DESCRIPTION: Description = Description {
    class: "org.apache.kafka.connect.mirror.MirrorHeartbeatConnector",
    title: "MirrorMaker 2 heartbeats",
    summary: "Writes a heartbeat every second, whose copies show that replication works.",
    example: &[
        ("source.cluster.alias", "A"),
        ("target.cluster.alias", "B"),
        ("target.cluster.bootstrap.servers", "localhost:9092"),
        ("heartbeats.topic.replication.factor", "-1"),
        ("key.converter", crate::dedicated::BYTES_CONVERTER),
        ("value.converter", crate::dedicated::BYTES_CONVERTER),
    ],
    tested_with: "Apache Kafka 4.3.1",
    settings: OF_HEARTBEAT,
    compat: COMPAT,
    ..Description::DEFAULT
};

pub(crate) struct MirrorHeartbeat {
    pub(crate) env: Env,
}

#[async_trait]
impl Connector for MirrorHeartbeat {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Side::Target.client(settings, "admin").err().into_iter().collect()
    }

    /// A disabled flow has heartbeats too: the opposite flow replicates them.
    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        Ok(Timer::interval(settings, &EMIT_HEARTBEATS)?
            .map(|_| settings.clone())
            .into_iter()
            .collect())
    }

    async fn test(&self, settings: &Settings) -> Report {
        flow::test(&self.env, settings, &[Side::Target]).await
    }
}

#[async_trait]
impl Source for MirrorHeartbeat {
    async fn start(
        &self,
        settings: Settings,
        _: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let target = Cluster::new(&self.env, Side::Target.client(&settings, "admin")?);
        let factor = (flow::factor(&settings, &HEARTBEATS_FACTOR)?, &HEARTBEATS_FACTOR);
        flow::ensure_internal(&StateTopic::new(&target, HEARTBEATS.into()), factor).await?;
        Ok(Box::new(Task {
            env: self.env.clone(),
            policy: Policy::new(&settings)?,
            topic: HEARTBEATS.into(),
            timer: Timer::every(&self.env, Timer::interval(&settings, &EMIT_HEARTBEATS)?),
        }))
    }
}

struct Task {
    env: Env,
    policy: Policy,
    topic: Arc<str>,
    timer: Timer,
}

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        Timer::wait(&self.env, &[self.timer]).await;
        self.timer.finished(&self.env, true);
        let aliases = (self.policy.source.as_str(), self.policy.target.as_str());
        Ok(vec![formats::heartbeat(&self.topic, aliases, self.env.clock().wall_ms())])
    }
}
