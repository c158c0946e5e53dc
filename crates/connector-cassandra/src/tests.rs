//! A simulated node with one table, `id text PRIMARY KEY, v int`, and what the sink writes to it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::{BufMut, BytesMut};
use connector::{
    Data, Error, Errors, Original, Record, Refused, Settings, Sink, SinkRecord, TopicPartition,
    Value,
};
use env::{ListenOptions, Sim};

use crate::wire::{Input, opcode, put_long, put_short};

#[derive(Debug, Default)]
struct Node {
    statements: Vec<String>,
    /// The statement and the bytes of each value of every write.
    written: Vec<(usize, Vec<Vec<u8>>)>,
    /// The connection ends at the next write.
    dies: bool,
}

/// Names and types of texts, whole numbers and times, as answers have them.
fn columns(out: &mut Vec<u8>, columns: &[(&str, u16)]) {
    put_short(out, b"shop");
    put_short(out, b"orders");
    for (name, kind) in columns {
        put_short(out, name.as_bytes());
        out.put_u16(*kind);
    }
}

fn rows(names: &[(&str, u16)], rows: &[&[&str]]) -> Vec<u8> {
    let mut out = Vec::new();
    for number in [2, 1, names.len() as i32] {
        out.put_i32(number);
    }
    columns(&mut out, names);
    out.put_i32(rows.len() as i32);
    rows.iter().copied().flatten().for_each(|value| put_long(&mut out, value.as_bytes()));
    out
}

impl Node {
    /// Returns the answer to a request; `None` if the node dies.
    fn response(&mut self, code: u8, body: &[u8]) -> Option<(u8, Vec<u8>)> {
        const RESULT: u8 = 8;
        let mut input = Input(body);
        Some(match code {
            opcode::STARTUP => (opcode::READY, Vec::new()),
            opcode::QUERY => {
                let text =
                    String::from_utf8_lossy(input.value().expect("a statement")).into_owned();
                let text_column = |name| (name, 0x0D);
                (
                    RESULT,
                    match text.contains("system.local") {
                        true => rows(&[text_column("data_center")], &[&["dc1"]]),
                        false => rows(
                            &["column_name", "kind", "type"].map(text_column),
                            &[&["id", "partition_key", "text"], &["v", "regular", "int"]],
                        ),
                    },
                )
            }
            opcode::PREPARE => {
                let text =
                    String::from_utf8_lossy(input.value().expect("a statement")).into_owned();
                let variables: &[(&str, u16)] = match text.starts_with("INSERT") {
                    true => &[("id", 0x0D), ("v", 0x09), ("[timestamp]", 0x02)],
                    false => &[("[timestamp]", 0x02), ("id", 0x0D)],
                };
                let mut out = 4_i32.to_be_bytes().to_vec();
                put_short(&mut out, &[self.statements.len() as u8]);
                for number in [1, variables.len() as i32, 0] {
                    out.put_i32(number);
                }
                columns(&mut out, variables);
                self.statements.push(text);
                (RESULT, out)
            }
            _ if self.dies => return None,
            _ => {
                let statement = usize::from(input.short().expect("a statement")[0]);
                // Consistency and flags.
                input.u16().expect("a number");
                input.0 = &input.0[1..];
                let count = input.u16().expect("a number");
                let value = |_| input.value().expect("a value").to_vec();
                let values: Vec<Vec<u8>> = (0..count).map(value).collect();
                if values.contains(&b"bad".to_vec()) {
                    let mut out = 0x2200_i32.to_be_bytes().to_vec();
                    put_short(&mut out, b"no such thing");
                    return Some((opcode::ERROR, out));
                }
                self.written.push((statement, values));
                (RESULT, 1_i32.to_be_bytes().to_vec())
            }
        })
    }
}

async fn serve(socket: env::Socket, node: Arc<Mutex<Node>>) {
    let (mut reader, mut writer) = socket.split();
    let mut input = BytesMut::with_capacity(1 << 16);
    while matches!(reader.read(&mut input).await, Ok(1..)) {
        while let Some(length) = input.get(5..9) {
            let length = u32::from_be_bytes(length.try_into().expect("four bytes")) as usize;
            if input.len() < 9 + length {
                break;
            }
            let request = input.split_to(9 + length);
            let response = node.lock().expect("not poisoned").response(request[4], &request[9..]);
            let Some((code, body)) = response else { return };
            let mut out = vec![0x84, 0, request[2], request[3], code];
            put_long(&mut out, &body);
            if writer.write_all(&out).await.is_err() {
                return;
            }
        }
        input.reserve(1 << 16);
    }
}

#[derive(Debug, Default)]
struct Reported(Mutex<Vec<String>>);

#[async_trait]
impl Errors for Reported {
    async fn report(&self, _: &SinkRecord, reason: Refused) -> Result<(), Error> {
        self.0.lock().expect("not poisoned").push(reason.0);
        Ok(())
    }
}

fn record(offset: i64, key: &str, value: Option<i32>) -> SinkRecord {
    let fields = |v| Value::Map(vec![(Value::text("v"), Value::Int32(v))]);
    let topic: Arc<str> = "orders".into();
    SinkRecord {
        record: Record {
            topic: Arc::clone(&topic),
            partition: Some(0),
            key: Data::plain(Value::text(key)),
            value: Data::plain(value.map_or(Value::Null, fields)),
            headers: Vec::new(),
            timestamp: Some(0),
        },
        origin: TopicPartition { topic, partition: 0 },
        offset,
        original: Original::default(),
    }
}

fn run(test: impl AsyncFnOnce(Box<dyn Sink>, Arc<Mutex<Node>>)) {
    let sim = Sim::new(1);
    let (server, client) = (sim.node("server"), sim.node("client"));
    let node = Arc::<Mutex<Node>>::default();
    sim.block_on(async {
        let env = server.start();
        let address = ([0, 0, 0, 0], 9042).into();
        let port = env.network().bind(address, &ListenOptions::default()).expect("a port");
        let listener = port.listen().expect("it listens");
        let (inner, state) = (env.clone(), Arc::clone(&node));
        let serving = env.spawn("server", async move {
            loop {
                let (socket, _) = listener.accept().await.expect("a connection");
                drop(inner.spawn("connection", serve(socket, Arc::clone(&state))));
            }
        });
        test(crate::plugins(&client.start()).remove(0).into_sink().expect("a sink"), node).await;
        drop(serving);
    });
}

fn settings(mapping: &str) -> Settings {
    let all = [
        ("topics", "orders"),
        ("contactPoints", "server"),
        ("loadBalancing.localDc", "dc1"),
        ("topic.orders.shop.orders.mapping", mapping),
    ];
    let all = all.map(|(name, value)| (name.to_owned(), value.to_owned()));
    Settings::from(BTreeMap::from(all))
}

#[test]
fn rows_are_written_and_deleted_in_the_order_of_their_records() {
    run(async |sink, node| {
        let errors = Arc::<Reported>::default();
        let task = sink.start(settings("id=key, v=value.v"), errors.clone()).await;
        let mut task = task.expect("valid");
        let records = [record(0, "a", Some(7)), record(1, "bad", Some(8)), record(2, "a", None)];
        node.lock().expect("not poisoned").dies = true;
        let error = task.put(&records).await.expect_err("the node dies");
        assert!(matches!(error, Error::Retry(_)), "{error}");

        *node.lock().expect("not poisoned") = Node::default();
        task.put(&records).await.expect("it is back");
        assert_eq!(*errors.0.lock().expect("not poisoned"), ["Cassandra error: no such thing"]);
        let node = node.lock().expect("not poisoned");
        let statements = [
            r#"INSERT INTO "shop"."orders" ("id", "v") VALUES (?, ?) USING TIMESTAMP ?"#,
            r#"DELETE FROM "shop"."orders" USING TIMESTAMP ? WHERE "id" = ?"#,
        ];
        assert_eq!(node.statements, statements);
        let [(0, inserted), (1, deleted)] = &*node.written else { panic!("{:?}", node.written) };
        assert_eq!(inserted[..2], [b"a".to_vec(), vec![0, 0, 0, 7]]);
        assert_eq!(deleted[1], b"a");
        assert!(deleted[0] > inserted[2], "the deletion is later");
    });
}

#[test]
fn a_column_that_is_not_there_is_told() {
    run(async |sink, _| {
        let report = format!("{:?}", sink.test(&settings("id=key, w=value.v")).await);
        let text = "table shop.orders has no column w; check topic.orders.shop.orders.mapping";
        assert!(report.contains(text), "{report}");
    });
}
