//! Publishes records, with the settings of Confluent's sink.

mod message;
mod settings;
mod task;

use std::sync::Arc;

use amqp_codec::id;
use async_trait::async_trait;
use connector::{
    Connector, Description, Effects, Error, Errors, Fencing, Report, SettingError, Settings, Sink,
    SinkTask,
};
use connector_io::Error as RemoteError;
use env::Env;
use settings::{ALL, Config};
use task::Task;

use crate::check::{connect, passive};
use crate::connection::Connection;
use crate::properties::Properties;
use crate::settings::Address;

const DESCRIPTION: Description = Description {
    class: "io.confluent.connect.rabbitmq.sink.RabbitMQSinkConnector",
    title: "RabbitMQ sink",
    summary: "Publishes records to a RabbitMQ exchange or queue.",
    example: &[
        ("topics", "orders"),
        ("rabbitmq.host", "localhost"),
        ("rabbitmq.port", "5672"),
        ("rabbitmq.username", "writer"),
        ("rabbitmq.password", "secret"),
        ("rabbitmq.exchange", "shop"),
        ("rabbitmq.routing.key", "orders"),
        ("rabbitmq.delivery.mode", "PERSISTENT"),
        ("key.converter", "org.apache.kafka.connect.storage.StringConverter"),
        ("value.converter", "org.apache.kafka.connect.converters.ByteArrayConverter"),
    ],
    tested_with: crate::TESTED_WITH,
    settings: ALL,
    compat: crate::settings::COMPAT,
    effects: Effects::on(&[("rabbitmq.host", "amqp")]),
    ..Description::DEFAULT
};

pub(crate) struct RabbitSink {
    pub(crate) env: Env,
}

#[async_trait]
impl Connector for RabbitSink {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Config::read(settings).err().into_iter().collect()
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        let config = match Config::read(settings) {
            Ok(config) => config,
            Err(error) => return Report::invalid_settings(&error),
        };
        let topics = settings.given("topics").unwrap_or_default().split(',').map(str::trim);
        let mut routes: Vec<_> = topics.map(|topic| config.route(topic)).collect();
        routes.sort_unstable();
        routes.dedup();
        let connected =
            connect(&self.env, &config.address, &mut report, &["exchange", "rights"]).await;
        let Some(mut connection) = connected else { return report };
        for (exchange, routing_key) in &routes {
            let found = match *exchange {
                "" => {
                    let arguments = passive(routing_key, None);
                    connection.call(id::QUEUE_DECLARE, &arguments, id::QUEUE_DECLARE_OK).await
                }
                exchange => {
                    let arguments = passive(exchange, Some(""));
                    let response = id::EXCHANGE_DECLARE_OK;
                    connection.call(id::EXCHANGE_DECLARE, &arguments, response).await
                }
            };
            if let Err(error) = found {
                report.bad("exchange", error.to_string());
                report.skipped(&["rights"]);
                return report;
            }
        }
        connection.close().await;
        report.good("exchange", "the configured exchange or queue exists");
        for (exchange, routing_key) in routes {
            if let Err(error) = may_write(&self.env, &config.address, exchange, routing_key).await {
                report.bad("rights", error.to_string());
                return report;
            }
        }
        report.good("rights", "the user has write permission");
        report
    }
}

/// Publishes a message that expires at no time: RabbitMQ looks at the permissions first and then
/// refuses, so that no queue gets anything.
async fn may_write(
    env: &Env,
    address: &Address,
    exchange: &str,
    routing_key: &str,
) -> Result<(), RemoteError> {
    let mut connection = Connection::open(env, &address.with_short_timeouts()).await?;
    let properties = Properties { expiration: Some("never".into()), ..Properties::default() };
    // Without headers every message has a form.
    _ = connection.publish(exchange, routing_key, &properties, &[]);
    match connection.call(id::CONFIRM_SELECT, &[0], id::CONFIRM_SELECT_OK).await {
        Err(RemoteError::Rejected(_)) | Ok(_) => Ok(()),
        Err(error) => Err(error),
    }
}

#[async_trait]
impl Sink for RabbitSink {
    fn fencing(&self) -> Fencing {
        Fencing::Lease("Late messages are published again, after newer ones.")
    }

    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        Ok(Box::new(Task::new(&self.env, Config::read(&settings)?, errors)))
    }
}

#[cfg(test)]
mod tests {
    use connector::{Data, Original, Record, SinkRecord, TopicPartition, Value};

    use super::*;
    use crate::testing::{self, Reported, Server};

    fn record(offset: i64, value: Value) -> SinkRecord {
        let (topic, timestamp) = ("orders".into(), None);
        let (key, value, headers) = (Data::NULL, Data::plain(value), Vec::new());
        SinkRecord {
            record: Record { topic, partition: Some(0), key, value, headers, timestamp },
            origin: TopicPartition { topic: "orders".into(), partition: 0, topic_id: None },
            offset,
            original: Original::default(),
            rows: Vec::new(),
        }
    }

    #[test]
    fn what_is_confirmed_is_not_published_again() {
        let server = Server::default();
        server.queue().dies_after = Some(3);
        server.run(async |env| {
            let settings =
                [("rabbitmq.routing.key", "q"), ("rabbitmq.publish.max.batch.size", "1")];
            let errors = Arc::<Reported>::default();
            let sink = RabbitSink { env: env.clone() };
            let task = sink.start(testing::settings(&settings), errors.clone()).await;
            let mut task = task.expect("valid");
            let records = ["a", "b", "c", "d"].map(Value::text);
            let records: Vec<SinkRecord> =
                (0..).zip(records).map(|(n, value)| record(n, value)).collect();
            let error = task.put(&records).await.expect_err("the server dies");
            assert!(matches!(error, Error::Retry(_)), "{error}");
            task.put(&records).await.expect("it is back");
            assert_eq!(server.queue().messages, ["a", "b", "c", "d"]);
        });
    }

    #[test]
    fn a_message_without_a_queue_is_reported_with_the_reason() {
        let server = Server::default();
        server.queue().unroutable = Some("b");
        server.run(async |env| {
            let settings = [("rabbitmq.exchange", "shop"), ("rabbitmq.routing.key", "new")];
            let errors = Arc::<Reported>::default();
            let sink = RabbitSink { env: env.clone() };
            let task = sink.start(testing::settings(&settings), errors.clone()).await;
            let mut task = task.expect("valid");
            let values = [Value::text("a"), Value::text("b"), Value::Boolean(true), Value::Null];
            let records: Vec<SinkRecord> = (0..).zip(values).map(|(n, value)| record(n, value)).collect();
            task.put(&records).await.expect("the rest is written");
            assert_eq!(server.queue().messages, ["a", ""]);
            let reported = errors.0.lock().expect("not poisoned");
            let text = "RabbitMQ returned the message: 312 NO_ROUTE, no queue is bound to exchange shop \
                        for routing key \"new\"";
            assert!(reported.contains(&(1, text.to_owned())), "{reported:?}");
            assert!(reported.iter().any(|(offset, text)| *offset == 2 && text.contains("value.converter")));
        });
    }
}
