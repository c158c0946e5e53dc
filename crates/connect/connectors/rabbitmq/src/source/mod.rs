//! Brings messages into topics, with the settings and records of Confluent's source.

mod messages;
mod open;
mod record;
mod settings;
mod task;

use amqp_codec::{Malformed, Reader, id};
use async_trait::async_trait;
use connector::{
    Connector, Description, Effects, Error, Report, SettingError, Settings, Source, SourceOffsets,
    SourceTask, Value,
};
use connector_io::Error as RemoteError;
use env::Env;
use messages::consumer;
use settings::{ALL, Config, share};
use task::Task;

use crate::check::{connect, passive};
use crate::connection::Connection;
use crate::settings::Address;

const DESCRIPTION: Description = Description {
    class: "io.confluent.connect.rabbitmq.RabbitMQSourceConnector",
    title: "RabbitMQ source",
    summary: "Consumes messages from RabbitMQ queues and writes them to a topic.",
    example: &[
        ("kafka.topic", "orders"),
        ("rabbitmq.host", "localhost"),
        ("rabbitmq.port", "5672"),
        ("rabbitmq.username", "reader"),
        ("rabbitmq.password", "secret"),
        ("rabbitmq.queue", "orders"),
        ("key.converter", "org.apache.kafka.connect.storage.StringConverter"),
        ("value.converter", "org.apache.kafka.connect.converters.ByteArrayConverter"),
    ],
    tested_with: crate::TESTED_WITH,
    settings: ALL,
    compat: crate::settings::COMPAT,
    effects: Effects::on(&[("rabbitmq.host", "amqp")]),
    ..Description::DEFAULT
};

pub(crate) struct RabbitSource {
    pub(crate) env: Env,
}

#[async_trait]
impl Connector for RabbitSource {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Config::read(settings).err().into_iter().collect()
    }

    fn tasks(&self, settings: &Settings, tasks_max: usize) -> Result<Vec<Settings>, SettingError> {
        share(settings, tasks_max)
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        let config = match Config::read(settings) {
            Ok(config) => config,
            Err(error) => return Report::invalid_settings(&error),
        };
        let connected =
            connect(&self.env, &config.address, &mut report, &["queue", "rights"]).await;
        let Some(mut connection) = connected else { return report };
        let mut messages = 0;
        for queue in &config.queues {
            match count(&mut connection, queue).await {
                Ok(count) => messages += u64::from(count),
                Err(error) => {
                    report.bad("queue", error.to_string());
                    report.skipped(&["rights"]);
                    return report;
                }
            }
        }
        connection.close().await;
        report.good(
            "queue",
            format!("{messages} messages are ready in {}", config.queues.join(", ")),
        );
        for queue in &config.queues {
            if let Err(error) = may_read(&self.env, &config.address, queue).await {
                report.bad("rights", error.to_string());
                return report;
            }
        }
        report.good("rights", "the user has read permission");
        report
    }
}

/// Returns how many messages wait in a queue.
async fn count(connection: &mut Connection, queue: &str) -> Result<u32, RemoteError> {
    let arguments = passive(queue, None);
    let found = connection.call(id::QUEUE_DECLARE, &arguments, id::QUEUE_DECLARE_OK).await?;
    let read = || -> Result<u32, Malformed> {
        let mut found = Reader(&found);
        found.short()?;
        found.u32()
    };
    read().map_err(crate::error::malformed)
}

/// Asks for the messages of a queue with a priority that is no number: RabbitMQ looks at the
/// permissions first and then refuses, so that no message leaves the queue.
async fn may_read(env: &Env, address: &Address, queue: &str) -> Result<(), RemoteError> {
    let mut connection = Connection::open(env, &address.with_short_timeouts()).await?;
    let arguments = consumer(queue, Some(&Value::text("none")));
    match connection.call(id::BASIC_CONSUME, &arguments, id::BASIC_CONSUME_OK).await {
        Err(RemoteError::Rejected(_)) | Ok(_) => Ok(()),
        Err(error) => Err(error),
    }
}

#[async_trait]
impl Source for RabbitSource {
    async fn start(
        &self,
        settings: Settings,
        _: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        Ok(Box::new(Task::new(&self.env, Config::read(&settings)?)))
    }
}

#[cfg(test)]
mod tests {
    use connector::SourceRecord;

    use super::*;
    use crate::testing::{self, Server};

    fn bodies(records: &[SourceRecord]) -> Vec<Value> {
        records.iter().map(|record| record.record.value.value.clone()).collect()
    }

    fn bytes(text: &'static str) -> Value {
        Value::Bytes(text.into())
    }

    /// What the runtime does once records are safe.
    async fn commit(task: &mut dyn SourceTask, last: &SourceRecord) {
        let offset = ((*last.source_partition).clone(), (*last.source_offset).clone());
        task.committed(&SourceOffsets::new(vec![offset])).await.expect("it hears");
    }

    #[test]
    fn messages_are_acknowledged_once_they_are_safe() {
        let server = Server::default();
        server.queue().messages.extend(["a", "b"].map(Into::into));
        server.run(async |env| {
            let settings = testing::settings(&[("kafka.topic", "t"), ("rabbitmq.queue", "orders")]);
            let source = RabbitSource { env: env.clone() };
            let mut task = source.start(settings, SourceOffsets::default()).await.expect("valid");
            let mut records = Vec::new();
            while records.len() < 2 {
                records.extend(task.poll().await.expect("it reads"));
            }
            assert_eq!(bodies(&records), [bytes("a"), bytes("b")]);
            let headers = &records[0].record.headers;
            let header = |name: &str| headers.iter().find(|header| &*header.name == name);
            assert_eq!(header("rabbitmq.priority").map(|h| &h.data.value), Some(&Value::Int32(5)));
            assert_eq!(
                header("rabbitmq.routing.key").map(|h| &h.data.value),
                Some(&Value::text("new"))
            );

            // Nothing more comes; after a while the source asks for a commit.
            assert_eq!(
                (task.wants_commit(), task.poll().await.expect("nothing").len()),
                (false, 0)
            );
            assert!(task.wants_commit());
            assert_eq!(server.queue().unacknowledged.len(), 2);
            commit(&mut *task, &records[0]).await;
            task.stop().await;
            assert_eq!(server.queue().messages, ["b"]);
        });
    }
}
