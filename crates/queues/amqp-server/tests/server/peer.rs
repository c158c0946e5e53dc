//! A small AMQP client with one channel. An `Err` is the code with which the server closed it.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use amqp_codec::{
    Frame, Method, MethodId, PROTOCOL_HEADER, Payload, Properties, Reader, Table, Value, id,
    put_content, put_method,
};
use bytes::{Bytes, BytesMut};
use env::{Env, SocketReader, SocketWriter};

/// The code for a connection that has ended without one.
pub(crate) const GONE: u16 = 0;
const FRAME_MAX: usize = 128 << 10;

pub(crate) struct Peer {
    env: Env,
    reader: SocketReader,
    writer: SocketWriter,
    input: BytesMut,
    /// Frames of a method whose content is incomplete.
    partial: Option<(Received, usize)>,
    /// What the server has sent unasked.
    unread: VecDeque<Received>,
}

#[derive(Debug, Default)]
pub(crate) struct Received {
    pub(crate) id: MethodId,
    arguments: Bytes,
    properties: Bytes,
    pub(crate) body: String,
}

impl Received {
    pub(crate) fn method(&self) -> Method<'_> {
        Method::read(self.id, &self.arguments).expect("a method")
    }

    pub(crate) fn properties(&self) -> Properties<'_> {
        Properties::read(&self.properties).expect("properties")
    }

    /// The delivery tag and the flag `redelivered`.
    pub(crate) fn delivery(&self) -> (u64, bool) {
        match self.method() {
            Method::BasicDeliver { delivery_tag, redelivered, .. }
            | Method::BasicGetOk { delivery_tag, redelivered, .. } => (delivery_tag, redelivered),
            other => panic!("{other:?} is no delivery"),
        }
    }

    pub(crate) fn death_reason(&self) -> Option<Value> {
        self.properties().header("x-last-death-reason")
    }
}

impl Peer {
    /// Waits until the node listens.
    pub(crate) async fn dial(env: &Env, address: SocketAddr) -> Self {
        for _ in 0..600 {
            if let Ok(socket) = env.network().connect(address).await {
                let ((reader, writer), env) = (socket.split(), env.clone());
                return Self {
                    env,
                    reader,
                    writer,
                    input: BytesMut::new(),
                    partial: None,
                    unread: VecDeque::new(),
                };
            }
            env.sleep(Duration::from_millis(100)).await;
        }
        panic!("nothing listens at {address}");
    }

    pub(crate) async fn open(self, user: &str, password: &str, vhost: &str) -> Result<Self, u16> {
        self.open_as("test", user, password, vhost).await
    }

    pub(crate) async fn open_as(
        mut self,
        product: &str,
        user: &str,
        password: &str,
        virtual_host: &str,
    ) -> Result<Self, u16> {
        self.write(PROTOCOL_HEADER).await;
        self.receive().await?;
        let capabilities = Table::from(
            ["consumer_cancel_notify", "connection.blocked"].map(|it| (it, Value::Bool(true))),
        );
        let properties = Table::from([
            ("capabilities", Value::Table(capabilities)),
            ("product", Value::text(product)),
        ]);
        let response = format!("\0{user}\0{password}").into_bytes();
        self.call(Method::ConnectionStartOk {
            properties,
            mechanism: "PLAIN",
            response: &response,
            locale: "",
        })
        .await?;
        self.send(Method::ConnectionTuneOk { channel_max: 10, frame_max: 0, heartbeat: 0 }).await;
        self.call(Method::ConnectionOpen { virtual_host }).await?;
        self.call(Method::ChannelOpen).await?;
        Ok(self)
    }

    pub(crate) async fn write(&mut self, bytes: &[u8]) {
        // The next read reports it.
        _ = self.writer.write_all(bytes).await;
    }

    pub(crate) async fn send(&mut self, method: Method<'_>) {
        let mut out = Vec::new();
        put_method(&mut out, u16::from(method.id().0 != 10), &method);
        self.write(&out).await;
    }

    /// It may be cancelled.
    async fn read(&mut self) -> Result<Received, u16> {
        loop {
            let Some(frame) = Frame::take(&mut self.input, FRAME_MAX).expect("a frame") else {
                self.input.reserve(FRAME_MAX);
                self.reader
                    .read(&mut self.input)
                    .await
                    .ok()
                    .filter(|count| *count > 0)
                    .ok_or(GONE)?;
                continue;
            };
            match (frame.payload, &mut self.partial) {
                (Payload::Method(id, arguments), None) => {
                    let has_content =
                        [id::BASIC_DELIVER, id::BASIC_GET_OK, id::BASIC_RETURN].contains(&id);
                    self.partial = Some((
                        Received { id, arguments, ..Received::default() },
                        has_content.into(),
                    ));
                }
                (Payload::Header(size, properties), Some(partial)) => {
                    (partial.0.properties, partial.1) = (properties, size as usize);
                }
                (Payload::Body(piece), Some((it, _))) => {
                    it.body += str::from_utf8(&piece).expect("text")
                }
                (other, _) => panic!("unexpected {other:?}"),
            }
            if let Some((whole, _)) = self.partial.take_if(|(it, size)| it.body.len() == *size) {
                return Ok(whole);
            }
        }
    }

    /// A closed channel is opened again.
    async fn checked(&mut self, received: Received) -> Result<Received, u16> {
        match received.method() {
            Method::ConnectionClose { code, .. } => Err(code),
            Method::ChannelClose { code, .. } => {
                self.send(Method::ChannelCloseOk).await;
                self.send(Method::ChannelOpen).await;
                assert_eq!(self.read().await?.id, id::CHANNEL_OPEN_OK);
                self.unread.clear();
                Err(code)
            }
            _ => Ok(received),
        }
    }

    async fn receive(&mut self) -> Result<Received, u16> {
        let received = self.read().await?;
        self.checked(received).await
    }

    pub(crate) async fn call(&mut self, method: Method<'_>) -> Result<Received, u16> {
        let unasked =
            [id::BASIC_DELIVER, id::BASIC_RETURN, id::BASIC_ACK, id::BASIC_NACK, id::BASIC_CANCEL];
        self.send(method).await;
        loop {
            match self.receive().await? {
                received if unasked.contains(&received.id) => self.unread.push_back(received),
                reply => return Ok(reply),
            }
        }
    }

    /// The next method that is no reply, if one comes in time.
    pub(crate) async fn next_within(&mut self, limit: Duration) -> Result<Option<Received>, u16> {
        if let Some(received) = self.unread.pop_front() {
            return Ok(Some(received));
        }
        let timeout = self.env.sleep(limit);
        let received = tokio::select! {
            biased;
            received = self.read() => received?,
            () = timeout => return Ok(None),
        };
        self.checked(received).await.map(Some)
    }

    pub(crate) async fn next(&mut self) -> Received {
        self.next_within(Duration::from_secs(5))
            .await
            .expect("an open channel")
            .expect("a method in time")
    }

    /// The bodies of all deliveries until none comes for a second.
    pub(crate) async fn deliveries(&mut self) -> Vec<String> {
        let mut bodies = Vec::new();
        while let Some(received) =
            self.next_within(Duration::from_secs(1)).await.expect("an open channel")
        {
            bodies.extend((received.id == id::BASIC_DELIVER).then_some(received.body));
        }
        bodies
    }

    /// Returns the numbers of messages and consumers.
    pub(crate) async fn declare_as(
        &mut self,
        queue: &str,
        [passive, exclusive, auto_delete]: [bool; 3],
        arguments: Table,
    ) -> Result<(u32, u32), u16> {
        let (durable, no_wait) = (!exclusive, false);
        let reply = self
            .call(Method::QueueDeclare {
                queue,
                passive,
                durable,
                exclusive,
                auto_delete,
                no_wait,
                arguments,
            })
            .await?;
        let mut reader = Reader(&reply.arguments);
        reader.short().expect("a name");
        Ok((reader.u32().expect("a count"), reader.u32().expect("a count")))
    }

    pub(crate) async fn declare(
        &mut self,
        queue: &str,
        exclusive: bool,
        arguments: Table,
    ) -> Result<(), u16> {
        self.declare_as(queue, [false, exclusive, false], arguments).await.map(drop)
    }

    pub(crate) async fn queue(&mut self, queue: &str) {
        self.declare(queue, false, Table::default()).await.expect("a queue");
    }

    pub(crate) async fn auto_delete_queue(&mut self, queue: &str) {
        self.declare_as(queue, [false, false, true], Table::default()).await.expect("a queue");
    }

    pub(crate) async fn counts(&mut self, queue: &str) -> Result<(u32, u32), u16> {
        self.declare_as(queue, [true, false, false], Table::default()).await
    }

    pub(crate) async fn bind(
        &mut self,
        queue: &str,
        exchange: &str,
        routing_key: &str,
    ) -> Result<(), u16> {
        let arguments = Table::default();
        let routing_key = routing_key.into();
        self.call(Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments })
            .await
            .map(drop)
    }

    pub(crate) async fn publish_with(
        &mut self,
        (exchange, routing_key): (&str, &str),
        properties: Properties<'_>,
        body: &str,
    ) {
        let routing_key = routing_key.into();
        let mut out = Vec::new();
        put_method(
            &mut out,
            1,
            &Method::BasicPublish { exchange, routing_key, mandatory: true, immediate: false },
        );
        put_content(&mut out, 1, &properties.to_bytes(), body.as_bytes(), FRAME_MAX);
        self.write(&out).await;
    }

    pub(crate) async fn publish(&mut self, queue: &str, bodies: &[&str]) {
        for body in bodies {
            self.publish_with(("", queue), Properties::default(), body).await;
        }
    }

    pub(crate) async fn confirms(&mut self) {
        self.call(Method::ConfirmSelect { no_wait: false }).await.expect("confirms");
    }

    pub(crate) async fn consume_as(
        &mut self,
        queue: &str,
        no_ack: bool,
        exclusive: bool,
    ) -> Result<(), u16> {
        let (consumer_tag, arguments) = (queue, Table::default());
        let method = Method::BasicConsume {
            queue,
            consumer_tag,
            no_local: false,
            no_ack,
            exclusive,
            no_wait: false,
            arguments,
        };
        self.call(method).await.map(drop)
    }

    /// The consumer's tag is the queue's name.
    pub(crate) async fn consume(&mut self, queue: &str, prefetch_count: u16) -> Result<(), u16> {
        self.call(Method::BasicQos { prefetch_size: 0, prefetch_count, global: false }).await?;
        self.consume_as(queue, false, false).await
    }

    pub(crate) async fn cancel(&mut self, consumer_tag: &str) {
        self.call(Method::BasicCancel { consumer_tag, no_wait: false }).await.expect("a reply");
    }

    pub(crate) async fn get(&mut self, queue: &str, no_ack: bool) -> Option<Received> {
        let reply = self.call(Method::BasicGet { queue, no_ack }).await.expect("a reply");
        Some(reply).filter(|reply| reply.id == id::BASIC_GET_OK)
    }

    /// Empties a queue, and returns its bodies.
    pub(crate) async fn drain(&mut self, queue: &str) -> Vec<String> {
        let mut bodies = Vec::new();
        while let Some(received) = self.get(queue, true).await {
            bodies.push(received.body);
        }
        bodies
    }

    pub(crate) async fn ack(&mut self, received: &Received) {
        self.send(Method::BasicAck { delivery_tag: received.delivery().0, multiple: false }).await;
    }

    pub(crate) async fn reject(&mut self, received: &Received, requeue: bool) {
        self.send(Method::BasicReject { delivery_tag: received.delivery().0, requeue }).await;
    }

    pub(crate) async fn close(mut self) {
        let close = Method::ConnectionClose { code: 200, text: "", class: 0, method: 0 };
        assert_eq!(self.call(close).await.expect("a reply").id, id::CONNECTION_CLOSE_OK);
    }
}
