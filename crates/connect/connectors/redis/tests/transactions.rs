//! Keys of a simulated server that speaks as much of the protocol as the sink needs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::BytesMut;
use connector::{
    Assigned, Data, Error, Errors, Original, Record, Refused, Settings, Sink, SinkRecord,
    TopicPartition, Value,
};
use env::{ListenOptions, Sim};

const OFFSET_KEY: &str = "__kafka.offset.prices.0";

/// What the server has, and whether it dies instead of ending the next transaction.
#[derive(Debug, Default)]
struct Server {
    keys: BTreeMap<String, String>,
    dies: bool,
    /// The error with which it refuses every write.
    refuses: Option<&'static str>,
    is_replica: bool,
    /// It is the proxy of Redis Software, and each key has a slot of its own.
    is_sharded: bool,
    is_in_multi: bool,
    denies_watch: bool,
    /// So many of the next transactions find that a watched key has changed.
    conflicts: usize,
    is_watching: bool,
}

impl Server {
    /// Returns the answer to a command; `None` if the server dies.
    fn run(&mut self, command: &[String], waiting: &mut Vec<Vec<String>>) -> Option<String> {
        let words: Vec<&str> = command.iter().map(String::as_str).collect();
        Some(match *words {
            ["MULTI"] if self.is_sharded => {
                self.is_in_multi = true;
                "+OK\r\n".to_owned()
            }
            ["SET" | "DEL", ..] if self.is_in_multi && !waiting.is_empty() => {
                "-CROSSSLOT Keys in request don't hash to the same slot\r\n".to_owned()
            }
            ["EXEC"] if self.is_sharded => {
                self.is_in_multi = false;
                waiting.clear();
                "-EXECABORT Transaction discarded because of previous errors.\r\n".to_owned()
            }
            ["SET", "full", _] => "-OOM the shard is full\r\n".to_owned(),
            ["SET", key, value] if self.is_sharded && !self.is_in_multi => {
                self.keys.insert(key.to_owned(), value.to_owned());
                "+OK\r\n".to_owned()
            }
            ["WATCH", ..] if self.denies_watch => "-NOPERM no permission\r\n".to_owned(),
            ["WATCH", OFFSET_KEY] => {
                self.is_watching = true;
                "+OK\r\n".to_owned()
            }
            ["EXEC"] if self.is_watching && self.conflicts > 0 => {
                self.is_watching = false;
                self.conflicts -= 1;
                waiting.clear();
                "*-1\r\n".to_owned()
            }
            ["EXEC"] if self.dies => return None,
            ["EXEC"] if self.refuses.is_some() => "-EXECABORT discarded\r\n".to_owned(),
            ["SET" | "DEL", ..] if self.refuses.is_some() => format!("-{}\r\n", self.refuses?),
            ["ROLE"] if self.is_replica => "*1\r\n$5\r\nslave\r\n".to_owned(),
            ["ROLE"] => "*1\r\n$6\r\nmaster\r\n".to_owned(),
            ["EXEC"] => {
                let all = std::mem::take(waiting);
                for command in &all {
                    match &**command {
                        [_, key, value] => drop(self.keys.insert(key.clone(), value.clone())),
                        [_, key] => drop(self.keys.remove(key)),
                        _ => panic!("{command:?}"),
                    }
                }
                format!("*{}\r\n{}", all.len(), "+OK\r\n".repeat(all.len()))
            }
            ["SET" | "DEL", ..] => {
                waiting.push(command.to_vec());
                "+QUEUED\r\n".to_owned()
            }
            ["MGET", ref keys @ ..] => {
                let value = |key: &&str| match self.keys.get(*key) {
                    Some(value) => format!("${}\r\n{value}\r\n", value.len()),
                    None => "$-1\r\n".to_owned(),
                };
                format!("*{}\r\n{}", keys.len(), keys.iter().map(value).collect::<String>())
            }
            ["AUTH", "wrong"] => "-WRONGPASS invalid password\r\n".to_owned(),
            _ => "+OK\r\n".to_owned(),
        })
    }
}

fn take(input: &mut BytesMut) -> Option<Vec<String>> {
    let text = String::from_utf8(input.to_vec()).expect("text");
    let mut lines = text.split_inclusive("\r\n");
    let count = lines.next()?.strip_prefix('*')?.trim_end().parse().ok()?;
    let words: Vec<&str> = lines.skip(1).step_by(2).take(count).collect();
    let whole = words.len() == count && words.iter().all(|word| word.ends_with("\r\n"));
    let end = text.split_inclusive("\r\n").take(1 + 2 * count).map(str::len).sum();
    whole.then(|| drop(input.split_to(end)))?;
    Some(words.into_iter().map(|word| word.trim_end().to_owned()).collect())
}

async fn serve(socket: env::Socket, server: Arc<Mutex<Server>>) {
    let (mut reader, mut writer) = socket.split();
    let (mut input, mut waiting) = (BytesMut::new(), Vec::new());
    loop {
        while let Some(command) = take(&mut input) {
            let response = server.lock().expect("not poisoned").run(&command, &mut waiting);
            let Some(response) = response else { return };
            if writer.write_all(response.as_bytes()).await.is_err() {
                return;
            }
        }
        input.reserve(1 << 16);
        if !matches!(reader.read(&mut input).await, Ok(1..)) {
            return;
        }
    }
}

#[derive(Debug, Default)]
struct Reported(Mutex<Vec<String>>);

#[async_trait]
impl Errors for Reported {
    async fn report(&self, _record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        self.0.lock().expect("not poisoned").push(reason.0);
        Ok(())
    }
}

fn place() -> TopicPartition {
    TopicPartition { topic: "prices".into(), partition: 0, topic_id: None }
}

fn record(offset: i64, key: Value, value: Value) -> SinkRecord {
    SinkRecord {
        record: Record {
            topic: "prices".into(),
            partition: Some(0),
            key: Data::plain(key),
            value: Data::plain(value),
            headers: Vec::new(),
            timestamp: None,
        },
        origin: place(),
        offset,
        original: Original::default(),
        rows: Vec::new(),
    }
}

fn settings(password: &str) -> Settings {
    let all = [("redis.hosts", "server:6379"), ("redis.password", password)];
    let all = all.map(|(name, value)| (name.to_owned(), value.to_owned()));
    Settings::from(BTreeMap::from(all))
}

fn run(test: impl AsyncFnOnce(Box<dyn Sink>, Arc<Mutex<Server>>)) {
    let sim = Sim::new(1);
    let (node, client) = (sim.node("server"), sim.node("client"));
    let server = Arc::<Mutex<Server>>::default();
    sim.block_on(async {
        let env = node.start();
        let address = ([0, 0, 0, 0], 6379).into();
        let port = env.network().bind(address, &ListenOptions::default()).expect("a port");
        let listener = port.listen().expect("it listens");
        let (inner, state) = (env.clone(), Arc::clone(&server));
        let serving = env.spawn("server", async move {
            loop {
                let (socket, _) = listener.accept().await.expect("a connection");
                drop(inner.spawn("connection", serve(socket, Arc::clone(&state))));
            }
        });
        let sink = connector_redis::plugins(&client.start()).remove(0).into_sink().expect("a sink");
        test(sink, server).await;
        drop(serving);
    });
}

#[test]
fn records_and_their_offsets_are_written_together() {
    run(async |sink, server| {
        let errors = Arc::<Reported>::default();
        let mut task = sink.start(settings(""), errors.clone()).await.expect("it starts");
        let mut partitions = Assigned::from([(place(), None)]);
        task.open(&mut partitions).await.expect("it answers");
        assert_eq!(partitions[&place()], None);

        let records = [
            record(3, Value::text("pear"), Value::text("1.50")),
            record(4, Value::Null, Value::text("lost")),
            record(5, Value::text("apple"), Value::text("2.00")),
            record(6, Value::text("pear"), Value::Null),
        ];
        server.lock().expect("not poisoned").dies = true;
        let error = task.put(&records).await.expect_err("the server dies");
        assert!(matches!(error, Error::Retry(_)), "{error}");
        assert_eq!(server.lock().expect("not poisoned").keys, BTreeMap::new());

        server.lock().expect("not poisoned").dies = false;
        task.put(&records).await.expect("it writes");
        let mut keys = server.lock().expect("not poisoned").keys.clone();
        let offset: serde_json::Value = keys.remove(OFFSET_KEY).unwrap().parse().unwrap();
        assert_eq!(offset, serde_json::json!({"offset": 6, "partition": 0, "topic": "prices"}));
        assert_eq!(keys, [("apple".to_owned(), "2.00".to_owned())].into());
        assert_eq!(errors.0.lock().expect("not poisoned").last().unwrap(), "the record has no key");

        task.open(&mut partitions).await.expect("it answers");
        assert_eq!(partitions[&place()], Some(6), "the Java connector means the next record");
    });
}

#[test]
fn a_transaction_that_another_writer_has_aborted_is_never_taken_for_written() {
    run(async |sink, server| {
        let set = |offset, key: &str| [record(offset, Value::text(key), Value::text("1"))];
        let mut task = sink.start(settings(""), Arc::<Reported>::default()).await.unwrap();
        server.lock().unwrap().conflicts = 2;
        task.put(&set(0, "a")).await.unwrap();
        assert_eq!(server.lock().unwrap().conflicts, 0);
        server.lock().unwrap().conflicts = usize::MAX;
        assert!(matches!(task.put(&set(1, "b")).await, Err(Error::Retry(_))));
        assert_eq!(Vec::from_iter(server.lock().unwrap().keys.keys()), [OFFSET_KEY, "a"]);
    });
}

#[test]
fn a_user_who_may_not_watch_still_writes() {
    run(async |sink, server| {
        server.lock().unwrap().denies_watch = true;
        let mut task = sink.start(settings(""), Arc::<Reported>::default()).await.unwrap();
        task.put(&[record(0, Value::text("a"), Value::text("1"))]).await.unwrap();
        assert_eq!(Vec::from_iter(server.lock().unwrap().keys.keys()), [OFFSET_KEY, "a"]);
    });
}

#[test]
fn a_wrong_password_is_told() {
    run(async |sink, _| {
        let report = format!("{:?}", sink.test(&settings("wrong")).await);
        assert!(report.contains("Redis error: WRONGPASS invalid password"), "{report}");
    });
}

#[test]
fn a_replica_is_not_written_to() {
    run(async |sink, server| {
        server.lock().unwrap().is_replica = true;
        let mut task = sink.start(settings(""), Arc::<Reported>::default()).await.unwrap();
        let error = task.put(&[record(0, Value::text("a"), Value::Null)]).await.unwrap_err();
        assert!(matches!(&error, Error::Retry(text) if text.contains("is a replica")), "{error}");
    });
}

#[test]
fn server_errors_retry_or_stop_and_blame_no_record() {
    run(async |sink, server| {
        let errors = Arc::<Reported>::default();
        let mut task = sink.start(settings(""), errors.clone()).await.unwrap();
        for (reply, retries) in [
            ("READONLY replica", true),
            ("OOM no memory", true),
            ("NOREPLICAS too few", true),
            ("NOPERM no access to the key", false),
            ("ERR unknown", false),
        ] {
            server.lock().unwrap().refuses = Some(reply);
            let error = task.put(&[record(0, Value::text("a"), Value::Null)]).await.unwrap_err();
            assert!(error.to_string().contains(reply), "{error}");
            assert_eq!(matches!(error, Error::Retry(_)), retries, "{error}");
        }
        assert!(errors.0.lock().unwrap().is_empty());
    });
}

#[test]
fn writes_that_a_failover_lost_are_repeated_or_stop_the_task() {
    run(async |sink, server| {
        let put = |offset, key: &str| [record(offset, Value::text(key), Value::text("1"))];
        let fail_over = |keys: &BTreeMap<String, String>, dies| {
            *server.lock().unwrap() = Server { keys: keys.clone(), dies, ..Server::default() };
        };
        let mut task = sink.start(settings(""), Arc::<Reported>::default()).await.unwrap();
        task.put(&put(0, "a")).await.unwrap();
        let replica = server.lock().unwrap().keys.clone();
        task.put(&put(1, "b")).await.unwrap();
        fail_over(&replica, true);
        task.put(&put(2, "c")).await.unwrap_err();
        fail_over(&replica, false);
        task.put(&put(2, "c")).await.unwrap();
        let keys: Vec<_> = server.lock().unwrap().keys.keys().cloned().collect();
        assert_eq!(keys, [OFFSET_KEY, "a", "b", "c"]);

        let mut task = sink.start(settings(""), Arc::<Reported>::default()).await.unwrap();
        task.open(&mut Assigned::from([(place(), None)])).await.unwrap();
        fail_over(&replica, true);
        task.put(&put(3, "d")).await.unwrap_err();
        let error = task.put(&put(3, "d")).await.unwrap_err();
        assert!(
            matches!(&error, Error::Failed(text) if text.contains("after offset 0")),
            "{error}"
        );
    });
}

#[test]
fn shards_behind_one_endpoint_get_the_offsets_after_the_records() {
    run(async |sink, server| {
        server.lock().unwrap().is_sharded = true;
        let set = |offset, key: &str| record(offset, Value::text(key), Value::text("1"));
        let mut task = sink.start(settings(""), Arc::<Reported>::default()).await.unwrap();
        task.put(&[set(0, "a"), set(1, "b")]).await.unwrap();
        let written = server.lock().unwrap().keys.clone();
        assert_eq!(Vec::from_iter(written.keys()), [OFFSET_KEY, "a", "b"]);
        assert!(matches!(task.put(&[set(2, "full")]).await, Err(Error::Retry(_))));
        assert_eq!(server.lock().unwrap().keys, written);
    });
}
