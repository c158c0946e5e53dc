//! A simulated server with one queue, which does as much of the protocol as connectors need.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use amqp_codec::{Frame, MethodId, Payload, Reader, id, put_content, put_short};
use async_trait::async_trait;
use bytes::{BufMut, Bytes, BytesMut};
use connector::{Error, Errors, Refused, Settings, SinkRecord};
use env::{Env, ListenOptions, Sim};

use crate::connection::{CHANNEL, put_method};

const FRAME_MAX: usize = 128 << 10;

/// What the server has and how it behaves.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    pub(crate) messages: VecDeque<Bytes>,
    /// Messages on their way to the consumer, with their tags.
    pub(crate) unacknowledged: VecDeque<(u64, Bytes)>,
    /// How many messages a consumer had before.
    pub(crate) redelivered: usize,
    /// After so many publications the connection ends without a confirmation.
    pub(crate) dies_after: Option<usize>,
    /// Messages with this body are returned.
    pub(crate) unroutable: Option<&'static str>,
}

#[derive(Clone, Default)]
pub(crate) struct Server(Arc<Mutex<Queue>>);

impl Server {
    pub(crate) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().expect("not poisoned")
    }

    /// Runs a test with the server and the environment of a client.
    pub(crate) fn run(&self, test: impl AsyncFnOnce(Env)) {
        let sim = Sim::new(1);
        let (node, client) = (sim.node("server"), sim.node("client"));
        sim.block_on(async {
            let env = node.start();
            let address = ([0, 0, 0, 0], 5672).into();
            let port = env.network().bind(address, &ListenOptions::default()).expect("a port");
            let listener = port.listen().expect("it listens");
            let (inner, server) = (env.clone(), self.clone());
            let serving = env.spawn("server", async move {
                loop {
                    let (socket, _) = listener.accept().await.expect("a connection");
                    drop(inner.spawn("connection", serve(socket, server.clone())));
                }
            });
            test(client.start()).await;
            drop(serving);
        });
    }
}

pub(crate) fn settings(more: &[(&str, &str)]) -> Settings {
    let all = [("rabbitmq.host", "server")].iter().chain(more);
    let all = all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Settings::from(all.collect::<BTreeMap<_, _>>())
}

/// Reasons of records that were refused.
#[derive(Debug, Default)]
pub(crate) struct Reported(pub(crate) Mutex<Vec<(i64, String)>>);

#[async_trait]
impl Errors for Reported {
    async fn report(&self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        self.0.lock().expect("not poisoned").push((record.offset, reason.0));
        Ok(())
    }
}

/// A publication whose frames are still coming: exchange and routing key, properties, size, body.
type Partial = (Bytes, Bytes, usize, Vec<u8>);

async fn serve(socket: env::Socket, server: Server) {
    let (mut reader, mut writer) = socket.split();
    let mut input = BytesMut::with_capacity(1 << 16);
    while input.len() < 8 {
        if !matches!(reader.read(&mut input).await, Ok(1..)) {
            return;
        }
    }
    _ = input.split_to(8);
    let mut out = Vec::new();
    put_method(&mut out, id::CONNECTION_START, b"\0\x09\0\0\0\0\0\0\0\x05PLAIN\0\0\0\x05en_US");
    let (mut partial, mut published) = (None::<Partial>, 0);
    loop {
        if writer.write_all(&out).await.is_err() {
            break;
        }
        out.clear();
        input.reserve(1 << 16);
        if !matches!(reader.read(&mut input).await, Ok(1..)) {
            break;
        }
        while let Some(frame) = Frame::take(&mut input, FRAME_MAX).expect("honest frames") {
            match frame.payload {
                Payload::Method(id::BASIC_PUBLISH, arguments) => {
                    partial = Some((arguments.slice(2..), Bytes::new(), 0, Vec::new()));
                }
                Payload::Method(name, arguments) => response(&server, name, &arguments, &mut out),
                Payload::Header(size, properties) => {
                    let partial = partial.as_mut().expect("a method came before");
                    (partial.1, partial.2) = (properties, size as usize);
                }
                Payload::Body(piece) => partial.as_mut().expect("as before").3.extend(&piece),
                Payload::Heartbeat => {}
            }
            if let Some(whole) =
                partial.take_if(|partial| partial.3.len() == partial.2 && !partial.1.is_empty())
            {
                published += 1;
                if server.queue().dies_after == Some(published) {
                    server.queue().dies_after = None;
                    return;
                }
                take(&server, whole, published as u64, &mut out);
            }
        }
    }
    // As RabbitMQ does when a consumer goes.
    let mut queue = server.queue();
    while let Some((_, message)) = queue.unacknowledged.pop_back() {
        queue.messages.push_front(message);
        queue.redelivered += 1;
    }
}

fn response(server: &Server, name: MethodId, arguments: &[u8], out: &mut Vec<u8>) {
    match name {
        id::CONNECTION_START_OK => put_method(out, id::CONNECTION_TUNE, b"\0\0\0\x02\0\0\0\x3c"),
        id::CONNECTION_OPEN => put_method(out, id::CONNECTION_OPEN_OK, b"\0"),
        id::CHANNEL_OPEN => put_method(out, id::CHANNEL_OPEN_OK, b"\0\0\0\0"),
        id::BASIC_QOS => put_method(out, id::BASIC_QOS_OK, b""),
        id::CONFIRM_SELECT => put_method(out, id::CONFIRM_SELECT_OK, b""),
        id::CONNECTION_CLOSE => put_method(out, id::CONNECTION_CLOSE_OK, b""),
        id::BASIC_CONSUME => {
            put_method(out, id::BASIC_CONSUME_OK, b"\x06orders");
            let mut queue = server.queue();
            let mut tag = 0;
            while let Some(message) = queue.messages.pop_front() {
                tag += 1;
                let mut arguments = Vec::new();
                put_short(&mut arguments, "orders");
                arguments.put_u64(tag);
                arguments.put_u8((queue.redelivered >= tag as usize).into());
                put_short(&mut arguments, "shop");
                put_short(&mut arguments, "new");
                put_method(out, id::BASIC_DELIVER, &arguments);
                // The priority is 5.
                put_content(out, CHANNEL, b"\x08\0\x05", &message, FRAME_MAX);
                queue.unacknowledged.push_back((tag, message));
            }
            queue.redelivered = 0;
        }
        id::BASIC_ACK => {
            let tag = Reader(arguments).u64().expect("a tag");
            server.queue().unacknowledged.retain(|(known, _)| *known > tag);
        }
        _ => {}
    }
}

/// Takes a publication, or returns it, and confirms it.
fn take(server: &Server, (route, properties, _, body): Partial, tag: u64, out: &mut Vec<u8>) {
    let mut queue = server.queue();
    if queue.unroutable.is_some_and(|unroutable| unroutable.as_bytes() == body) {
        let mut arguments = 312_u16.to_be_bytes().to_vec();
        put_short(&mut arguments, "NO_ROUTE");
        arguments.put_slice(&route[..route.len() - 1]);
        put_method(out, id::BASIC_RETURN, &arguments);
        put_content(out, CHANNEL, &properties, &body, FRAME_MAX);
    } else {
        queue.messages.push_back(body.into());
    }
    let mut arguments = tag.to_be_bytes().to_vec();
    arguments.put_u8(0);
    put_method(out, id::BASIC_ACK, &arguments);
}
