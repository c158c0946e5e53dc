//! Reads messages on a task of its own, which keeps the connection alive while Kafka is away.

use std::sync::Arc;
use std::time::Duration;

use amqp_codec::{id, put_short};
use bytes::BufMut;
use connector::Value;
use connector_io::Error as RemoteError;
use env::{Env, Task};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::settings::Config;
use crate::connection::{Connection, Event, Message};
use crate::error::protocol_error;
use crate::values::to_table;

/// How many bytes of messages may wait to be taken, and one message more.
const BYTES_MAX: u32 = 16 << 20;
/// What a message needs beside its body.
const MESSAGE_OVERHEAD: usize = 512;
/// How long the last acknowledgements may take at the end.
const END_MAX: Duration = Duration::from_secs(3);

pub(super) struct Delivery {
    pub(super) message: Message,
    _room: OwnedSemaphorePermit,
}

/// Messages as they come, and the way back for acknowledgements.
pub(super) struct Messages {
    received: mpsc::UnboundedReceiver<Result<Delivery, RemoteError>>,
    acknowledged: mpsc::UnboundedSender<u64>,
    task: Task<()>,
}

impl Messages {
    pub(super) fn start(env: &Env, config: &Config) -> Self {
        let (sender, received) = mpsc::unbounded_channel();
        let (acknowledged, tags) = mpsc::unbounded_channel();
        let (own, config) = (env.clone(), config.clone());
        let task = env.spawn("rabbitmq messages", async move {
            let read = async {
                let connection = consume(&own, &config).await?;
                forward(connection, &sender, tags).await
            };
            if let Err(error) = read.await {
                // Who asked may have gone.
                _ = sender.send(Err(error));
            }
        });
        Messages { received, acknowledged, task }
    }

    /// Waits for the next message. After a connection is lost, what still waits here is dropped:
    /// RabbitMQ sends it again.
    pub(super) async fn next(&mut self) -> Result<Delivery, RemoteError> {
        loop {
            let ended =
                || Err(RemoteError::Retriable("the connection to RabbitMQ ended".to_owned()));
            let result = self.received.recv().await.unwrap_or_else(ended);
            if result.is_err() || !self.acknowledged.is_closed() {
                return result;
            }
        }
    }

    /// Returns a message that has come already.
    pub(super) fn ready(&mut self) -> Option<Result<Delivery, RemoteError>> {
        if self.acknowledged.is_closed() { None } else { self.received.try_recv().ok() }
    }

    /// Tells RabbitMQ that it may forget all messages up to this one.
    pub(super) fn acknowledge(&self, tag: u64) {
        // Without a connection the message comes again.
        _ = self.acknowledged.send(tag);
    }

    /// Ends after RabbitMQ has got all acknowledgements.
    pub(super) async fn end(self) {
        drop((self.received, self.acknowledged));
        _ = tokio::time::timeout(END_MAX, self.task).await;
    }
}

/// Asks for the messages of all queues. The tag of each consumer is the name of its queue.
async fn consume(env: &Env, config: &Config) -> Result<Connection, RemoteError> {
    let mut connection = Connection::open(env, &config.address).await?;
    let mut arguments = vec![0; 4];
    arguments.put_u16(config.prefetch);
    arguments.put_u8(config.is_prefetch_global.into());
    connection.call(id::BASIC_QOS, &arguments, id::BASIC_QOS_OK).await?;
    for queue in &config.queues {
        connection.send(id::BASIC_CONSUME, &consumer(queue, None));
    }
    Ok(connection)
}

/// The arguments that ask for the messages of a queue. `priority` is that of this consumer.
pub(super) fn consumer(queue: &str, priority: Option<&Value>) -> Vec<u8> {
    let mut arguments = vec![0, 0];
    put_short(&mut arguments, queue);
    put_short(&mut arguments, queue);
    arguments.put_u8(0);
    // Any single value has a form.
    let table = to_table(priority.map(|value| ("x-priority", value, None)));
    table.unwrap_or_default().write(&mut arguments);
    arguments
}

async fn forward(
    mut connection: Connection,
    messages: &mpsc::UnboundedSender<Result<Delivery, RemoteError>>,
    mut tags: mpsc::UnboundedReceiver<u64>,
) -> Result<(), RemoteError> {
    let room = Arc::new(Semaphore::new(BYTES_MAX as usize));
    let mut held: Option<Message> = None;
    loop {
        let size = held.as_ref().map_or(0, |message| message.body.len() + MESSAGE_OVERHEAD);
        let size = u32::try_from(size).unwrap_or(BYTES_MAX).min(BYTES_MAX);
        let is_full = held.is_some();
        let event =
            async { if is_full { Err(connection.rest().await) } else { connection.event().await } };
        tokio::select! {
            biased;
            tag = tags.recv() => match tag {
                Some(tag) => {
                    let mut arguments = tag.to_be_bytes().to_vec();
                    // All earlier ones, too.
                    arguments.put_u8(1);
                    connection.send(id::BASIC_ACK, &arguments);
                }
                None => {
                    connection.close().await;
                    return Ok(());
                }
            },
            permit = Arc::clone(&room).acquire_many_owned(size), if is_full => {
                if let (Ok(room), Some(message)) = (permit, held.take()) {
                    _ = messages.send(Ok(Delivery { message, _room: room }));
                }
            }
            event = event => match event? {
                Event::Delivered(message) => held = Some(message),
                Event::Response(id::BASIC_CONSUME_OK, _) => {}
                _ => return Err(protocol_error()),
            },
        }
    }
}
