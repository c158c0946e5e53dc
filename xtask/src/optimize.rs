//! `optimize`: profile-guided optimization (PGO). An instrumented build runs under load, and its
//! profile guides the second build, `target/optimized/ottla`.
//!
//! `RUSTFLAGS` holds for both builds.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::{Outcome, workspace};

/// The nodes that run under load: all replicate, and each can lead the quorum.
const NODES: [u16; 3] = [1, 2, 3];

/// What clients do meanwhile, as tools of the program and their arguments. `BOOTSTRAP` stands for
/// the address of a node.
const LOADS: &[&str] = &[
    "kafka-producer-perf-test --topic large --num-records 200000 --payload-file records \
     --throughput -1 --producer-props acks=all bootstrap.servers=BOOTSTRAP",
    "kafka-producer-perf-test --topic small --num-records 500000 --payload-monotonic \
     --throughput -1 --producer-props acks=all bootstrap.servers=BOOTSTRAP",
    "kafka-producer-perf-test --topic paced --num-records 20000 --record-size 100 --throughput 2000 \
     --producer-props acks=all linger.ms=0 bootstrap.servers=BOOTSTRAP",
    "kafka-producer-perf-test --topic transactions --num-records 50000 --record-size 100 \
     --throughput 20000 --transactional-id load --transaction-duration-ms 20 \
     --producer-props bootstrap.servers=BOOTSTRAP",
    "kafka-consumer-perf-test --topic large --messages 200000 --bootstrap-server BOOTSTRAP",
    "kafka-consumer-perf-test --topic small --messages 500000 --bootstrap-server BOOTSTRAP",
    "kafka-e2e-latency BOOTSTRAP single 10000 all 100",
    // Without other replicas a record waits for nothing. The reader has librdkafka's default.
    "kafka-topics --create --topic lone --replication-factor 1 --config min.insync.replicas=1 \
     --bootstrap-server BOOTSTRAP",
    "kafka-e2e-latency BOOTSTRAP lone 20000 all 100 committed.properties",
];

pub(crate) fn run(arguments: &[String]) -> Outcome {
    if let Some(argument) = arguments.first() {
        return Err(format!("unexpected argument {argument}").into());
    }
    let program = build()?;
    println!("{}", program.display());
    Ok(())
}

/// Builds the program and returns its path.
pub(crate) fn build() -> Result<PathBuf, Box<dyn std::error::Error>> {
    let host = Host::of_compiler()?;
    let folder = workspace::root().join("target/optimized");
    let counts = emptied(folder.join("counts"))?;
    let flags = format!("-Cprofile-generate={}", counts.display());
    let counting = host.build(&folder.join("counting"), &flags, &[])?;
    let load = emptied(folder.join("load"))?;
    put_under_load(&counting, &load, &counts)?;
    fs::remove_dir_all(load)?;
    let profile = host.merge(&counts)?;
    let flags = format!("-Cprofile-use={} {}", profile.display(), WITH_PROFILE.join(" "));
    // Cargo does not see that the counts are others than those of an earlier build.
    let built = host.build(&emptied(folder.join("final"))?, &flags, ACROSS_CRATES)?;
    let program = folder.join("ottla");
    fs::copy(built, &program)?;
    Ok(program)
}

fn emptied(folder: PathBuf) -> std::io::Result<PathBuf> {
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// How the second build uses the counts.
const WITH_PROFILE: &[&str] = &[
    // Parts of a function that never ran go into a section of their own.
    "-Cllvm-args=-enable-split-machine-functions",
    // The linker keeps code that never ran away from the rest.
    "-Clink-arg=-Wl,-z,keep-text-section-prefix",
    // Much that the loads leave out matters to somebody, connectors above all: such code is made as
    // fast as without counts, not as small as possible.
    "-Cllvm-args=-pgso=false",
    "-Cllvm-args=-inlinecold-threshold=225",
    // The last step needs it for `ACROSS_CRATES`.
    "-Cembed-bitcode=yes",
];

/// The last step of the second build also inlines across crates, which saves a fifth of the time of a
/// single record. With Cargo's own setting for this, the order of the code by use is lost.
const ACROSS_CRATES: &[&str] = &["-Clto=thin"];

/// Overrides the release profile, which is made for a short first build.
const FOR_SPEED: [(&str, &str); 4] = [
    ("CARGO_PROFILE_RELEASE_OPT_LEVEL", "3"),
    ("CARGO_PROFILE_RELEASE_LTO", "false"),
    ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "16"),
    ("CARGO_PROFILE_RELEASE_STRIP", "debuginfo"),
];

/// The compiler that cargo uses here.
struct Host {
    target: String,
    profdata: PathBuf,
}

impl Host {
    fn of_compiler() -> Result<Self, Box<dyn std::error::Error>> {
        let target = workspace::host()?;
        let mut rustc = Command::new("rustc");
        rustc.args(["--print", "sysroot"]).current_dir(workspace::root());
        let sysroot = workspace::output(&mut rustc)?;
        let tools = Path::new(sysroot.trim()).join("lib/rustlib").join(&target);
        let profdata = tools.join("bin/llvm-profdata");
        if !profdata.exists() {
            let mut rustup = Command::new("rustup");
            rustup.args(["component", "add", "llvm-tools"]).current_dir(workspace::root());
            if !rustup.status().is_ok_and(|status| status.success()) || !profdata.exists() {
                return Err(format!("{} is missing", profdata.display()).into());
            }
        }
        Ok(Self { target, profdata })
    }

    /// Builds all crates with `flags`, and the program itself with `last_flags` too.
    fn build(
        &self,
        folder: &Path,
        flags: &str,
        last_flags: &[&str],
    ) -> Result<PathBuf, Box<dyn std::error::Error>> {
        let given = std::env::var("RUSTFLAGS").unwrap_or_default();
        // With a target named, the flags are not those of build scripts and macros.
        let built = workspace::cargo()
            .args(["rustc", "--release", "--package", "ottla", "--bin", "ottla"])
            .args(["--target", &self.target, "--target-dir"])
            .arg(folder)
            .arg("--")
            .args(last_flags)
            .env("RUSTFLAGS", format!("{given} {flags}"))
            .envs(FOR_SPEED)
            .status()?;
        if built.success() {
            Ok(folder.join(&self.target).join("release/ottla"))
        } else {
            Err("ottla does not build".into())
        }
    }

    fn merge(&self, counts: &Path) -> Result<PathBuf, Box<dyn std::error::Error>> {
        let merged = counts.join("merged.profdata");
        let mut command = Command::new(&self.profdata);
        command.arg("merge").arg("--output").arg(&merged);
        for entry in fs::read_dir(counts)? {
            command.arg(entry?.path());
        }
        if command.status()?.success() { Ok(merged) } else { Err("llvm-profdata failed".into()) }
    }
}

/// Runs nodes and clients until all loads are done. Each process leaves its counts when it ends.
fn put_under_load(program: &Path, folder: &Path, counts: &Path) -> Outcome {
    let counting = || {
        let mut command = Command::new(program);
        command.env("LLVM_PROFILE_FILE", counts.join("%p.profraw")).current_dir(folder);
        command
    };
    fs::write(folder.join("records"), format!("{}\n", "0123456789".repeat(100)).repeat(10))?;
    fs::write(folder.join("committed.properties"), "isolation.level=read_committed\n")?;
    let ports = free_ports(2 * NODES.len())?;
    let (clients, controllers) = ports.split_at(NODES.len());
    let mut nodes = Nodes(Vec::new());
    for (index, id) in NODES.iter().enumerate() {
        let file = format!("{id}.properties");
        fs::write(folder.join(&file), properties(index, clients, controllers))?;
        let log = fs::File::create(folder.join(format!("{id}.log")))?;
        let mut node = counting();
        node.args(["start", &file]).env("CLUSTER_ID", "b3R0bGEtb3B0aW1pemUtMA");
        nodes.0.push(node.stdout(log.try_clone()?).stderr(log).spawn()?);
    }
    let bootstrap = format!("127.0.0.1:{}", clients[0]);
    for load in LOADS {
        println!("{load}");
        let load = load.replace("BOOTSTRAP", &bootstrap);
        let done = counting().args(load.split_whitespace()).stdout(Stdio::null()).status()?;
        if !done.success() {
            return Err(
                format!("{load} failed; the nodes' logs are in {}", folder.display()).into()
            );
        }
    }
    nodes.stop()
}

fn properties(index: usize, clients: &[u16], controllers: &[u16]) -> String {
    let id = NODES[index];
    let voters = NODES.iter().zip(controllers).map(|(id, port)| format!("{id}@127.0.0.1:{port}"));
    let voters = voters.collect::<Vec<_>>().join(",");
    let (client, controller) = (clients[index], controllers[index]);
    format!(
        "process.roles=broker,controller\n\
         node.id={id}\n\
         controller.quorum.voters={voters}\n\
         listeners=PLAINTEXT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{controller}\n\
         controller.listener.names=CONTROLLER\n\
         log.dirs=data-{id}\n\
         default.replication.factor=3\n\
         min.insync.replicas=2\n"
    )
}

/// Returns ports that nobody listens on now.
fn free_ports(count: usize) -> std::io::Result<Vec<u16>> {
    let listeners = (0..count).map(|_| std::net::TcpListener::bind("127.0.0.1:0"));
    let listeners = listeners.collect::<Result<Vec<_>, _>>()?;
    listeners.iter().map(|listener| Ok(listener.local_addr()?.port())).collect()
}

/// Running nodes; whatever happens, none outlives this.
struct Nodes(Vec<Child>);

impl Nodes {
    /// Stops the nodes in order, so that each can write its counts.
    fn stop(&mut self) -> Outcome {
        for node in &mut self.0 {
            let told = Command::new("kill").arg(node.id().to_string()).status()?;
            if !told.success() || !node.wait()?.success() {
                return Err("a node did not stop".into());
            }
        }
        Ok(())
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for node in &mut self.0 {
            // One that has ended already needs nothing.
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}
