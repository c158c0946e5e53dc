//! Runs a node under a small workload, and records the functions that it calls.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command};
use std::thread::sleep;
use std::time::Duration;

use super::Function;
use crate::Outcome;
use crate::dist::{Result, files};

const HTTP_SERVICES: [&str; 7] =
    ["metrics", "schema.registry", "rest.proxy", "console", "connect", "ksql", "iceberg"];

/// Commands of the binary. Each ends with the option for the node's address.
const WORKLOAD: [&str; 6] = [
    "topic create orders --partitions 3 --server ",
    "record write orders apples --server ",
    "kafka-producer-perf-test --topic load --num-records 20000 --record-size 1000 \
     --throughput 10000 --producer-props batch.size=131072 bootstrap.servers=",
    "kafka-producer-perf-test --topic load --num-records 500 --record-size 100 --throughput 500 \
     --transaction-duration-ms 100 --producer-props compression.type=lz4 bootstrap.servers=",
    "kafka-console-consumer --topic orders --group billing --from-beginning --timeout-ms 8000 \
     --bootstrap-server ",
    "kafka-consumer-perf-test --topic load --messages 20000 --bootstrap-server ",
];

/// With the workload, long enough for the tasks that run once a minute.
const IDLE: Duration = Duration::from_secs(50);
const START_SECONDS_MAX: u32 = 60;

/// Returns the addresses of the functions that were called. `directory` must be empty.
pub(super) fn called(
    binary: &Path,
    functions: &[Function<'_>],
    directory: &Path,
) -> Result<BTreeSet<u64>> {
    let addresses: Vec<String> = functions.iter().map(|it| format!("{:x}", it.address)).collect();
    files::write(&directory.join("functions"), &addresses.join("\n"))?;
    files::write(&directory.join("tracer.c"), include_str!("tracer.c"))?;
    let compile = ["-std=c23", "-shared", "-fPIC", "-o", "tracer.so", "tracer.c"];
    files::run(Command::new("cc").args(compile).current_dir(directory))?;

    let address = configure(directory)?;
    let mut node = Node::start(binary, directory)?;
    for line in WORKLOAD {
        files::run(&mut command(binary, directory, &format!("{line}{address}")))?;
    }
    sleep(IDLE);
    node.check(directory)?;
    drop(node);
    let calls = fs::read(directory.join("calls"))
        .map_err(|error| format!("no trace; is the binary linked statically? {error}"))?;
    Ok(calls.as_chunks::<8>().0.iter().copied().map(u64::from_le_bytes).collect())
}

/// Writes the node's configuration, and returns its address.
fn configure(directory: &Path) -> Result<String> {
    // The ports stay bound until all are chosen, so that they differ.
    let mut bound = Vec::new();
    let mut free_address = || -> Result<String> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?.to_string();
        bound.push(listener);
        Ok(address)
    };
    let (broker, controller) = (free_address()?, free_address()?);
    let mut settings = format!(
        "process.roles=broker,controller\nnode.id=1\nlog.dirs=data\n\
         listeners=PLAINTEXT://{broker},CONTROLLER://{controller}\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@{controller}\n\
         offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\n"
    );
    for service in HTTP_SERVICES {
        settings += &format!("{service}.listeners=http://{}\n", free_address()?);
    }
    files::write(&directory.join("server.properties"), &settings)?;
    Ok(broker)
}

/// The user's variables and home directory could name another cluster or data directory.
fn command(binary: &Path, directory: &Path, arguments: &str) -> Command {
    let mut command = Command::new(binary);
    command.args(arguments.split_whitespace()).current_dir(directory);
    command.env_clear().env("HOME", directory);
    command
}

/// Dropping it kills the process.
struct Node(Child);

impl Node {
    fn start(binary: &Path, directory: &Path) -> Result<Self> {
        let path = directory.join("server.log");
        let log = File::create(&path)?;
        let mut start = command(binary, directory, "start server.properties");
        start.env("LD_PRELOAD", "./tracer.so").stdout(log.try_clone()?).stderr(log);
        let mut node = Self(start.spawn()?);
        for _ in 0..START_SECONDS_MAX {
            sleep(Duration::from_secs(1));
            node.check(directory)?;
            if fs::read_to_string(&path)?.contains("Kafka Server started") {
                return Ok(node);
            }
        }
        Err(format!("the traced node did not start; see {}", path.display()).into())
    }

    fn check(&mut self, directory: &Path) -> Outcome {
        let Some(status) = self.0.try_wait()? else { return Ok(()) };
        Err(format!("the traced node ended ({status}); see {}/server.log", directory.display())
            .into())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}
