//! `MirrorCheckpointConnector`: translates the committed offsets of consumer groups.

mod groups;
mod translation;

use async_trait::async_trait;
use connector::{
    Connector, Description, Effects, Error, Report, SettingError, Settings, Source, SourceOffsets,
    SourceRecord, SourceTask,
};
use env::Env;

use self::groups::Groups;
use crate::background::{Background, Timer};
use crate::dedicated::BYTES_CONVERTER;
use crate::flow::{self, Share, Side};
use crate::settings::{COMPAT, EMIT_CHECKPOINTS, EMIT_SYNCS, ENABLED, OF_CHECKPOINT};

pub(crate) const DESCRIPTION: Description = Description {
    class: "org.apache.kafka.connect.mirror.MirrorCheckpointConnector",
    title: "MirrorMaker 2 checkpoints",
    summary: "Translates the offsets of consumer groups for topics that MirrorMaker 2 replicates.",
    example: &[
        ("source.cluster.alias", "A"),
        ("source.cluster.bootstrap.servers", "kafka-a:9092"),
        ("target.cluster.alias", "B"),
        ("target.cluster.bootstrap.servers", "localhost:9092"),
        ("sync.group.offsets.enabled", "true"),
        ("checkpoints.topic.replication.factor", "-1"),
        ("key.converter", BYTES_CONVERTER),
        ("value.converter", BYTES_CONVERTER),
    ],
    tested_with: "Apache Kafka 4.3.1",
    settings: OF_CHECKPOINT,
    compat: COMPAT,
    effects: Effects::on(&[("source.cluster.bootstrap.servers", "kafka")]),
    ..Description::DEFAULT
};

pub(crate) struct MirrorCheckpoint {
    pub(crate) env: Env,
}

fn check(env: &Env, settings: &Settings) -> Result<(), SettingError> {
    if !settings.boolean(&ENABLED)? {
        return Ok(());
    }
    for needed in [&EMIT_CHECKPOINTS[0], &EMIT_SYNCS] {
        if !settings.boolean(needed)? {
            return Err(SettingError::new(needed.name, "must be true for this connector"));
        }
    }
    Groups::new(env, settings).map(drop)
}

#[async_trait]
impl Connector for MirrorCheckpoint {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        check(&self.env, settings).err().into_iter().collect()
    }

    fn tasks(&self, settings: &Settings, tasks_max: usize) -> Result<Vec<Settings>, SettingError> {
        Share::tasks(
            settings,
            Timer::interval(settings, &EMIT_CHECKPOINTS)?.map_or(0, |_| tasks_max),
        )
    }

    async fn test(&self, settings: &Settings) -> Report {
        flow::test(&self.env, settings, &[Side::Source, Side::Target]).await
    }
}

#[async_trait]
impl Source for MirrorCheckpoint {
    async fn start(
        &self,
        settings: Settings,
        _: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let mut groups = Groups::new(&self.env, &settings)?;
        groups.load().await?;
        Ok(Box::new(Task(Background::start(&self.env, "mirror groups", |it| groups.run(it)))))
    }
}

struct Task(Background<Vec<SourceRecord>>);

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        self.0.next().await
    }
}
