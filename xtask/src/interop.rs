//! `interop DIRECTORY[/test_NAME.py] [PYTEST ARGUMENTS]`: runs suites of `interop/` under pytest.
//! `interop [--quick] [--only NAME] [--crash N] [--suite NAME]`: runs third-party clients against
//! Apache Kafka and Ottla and compares the results; or kills Ottla under load; or runs a client's
//! own tests against Ottla. `interop --tools` and others run one of [`SCRIPTS`]; `interop/README.md`
//! describes each. `bench [--quick] ...`: measures both brokers in one run.
//!
//! Package managers install the clients. `--quick` compares with recorded results of Apache Kafka.

use std::path::PathBuf;
use std::process::Command;

use crate::{Outcome, image, workspace};

/// The exit code if no test has failed, but the host lacks what some need.
pub(crate) const INCOMPLETE: i32 = 77;

/// Suites that have their own script.
pub(crate) const SCRIPTS: &[(&str, &str)] = &[
    ("--amqp", "interop/amqp_suite.py"),
    ("--answers", "interop/answers.py"),
    ("--backup", "interop/backup.py"),
    ("--encryption", "interop/encryption.py"),
    ("--mirror", "interop/mirror.py"),
    ("--cdc", "interop/cdc.py"),
    ("--binlog", "interop/cdc/binlog.py"),
    ("--cdc-postgres", "interop/cdc/postgres_cases.py"),
    ("--connect", "interop/connect.py"),
    ("--console", "interop/console.py"),
    ("--dead-letters", "interop/dead_letters.py"),
    ("--differential", "interop/differential.py"),
    ("--identity", "interop/identity/run.py"),
    ("--pipeline", "interop/pipeline.py"),
    ("--prometheus", "interop/prometheus.py"),
    ("--queues", "interop/share_queues.py"),
    ("--round-trip", "interop/round_trip.py"),
    ("--runbooks", "interop/runbooks.py"),
    ("--rust-client", "interop/rust_client.py"),
    ("--rust-streams", "interop/rust_streams.py"),
    ("--samples", "interop/samples.py"),
    ("--schemas", "interop/schemas.py"),
    ("--secure-running", "interop/secure_running.py"),
    ("--sinks", "interop/sinks.py"),
    ("--sql", "interop/sql/run.py"),
    ("--stores", "interop/stores.py"),
    ("--streams", "interop/streams/oracle.py"),
    ("--streams-runtime", "interop/streams/runtime.py"),
    ("--syslog", "interop/syslog.py"),
    ("--tenant-services", "interop/tenant_services.py"),
    ("--tenants", "interop/tenants.py"),
    ("--push", "interop/push.py"),
    ("--tiered", "interop/tiered.py"),
    ("--tools", "interop/tools.py"),
];

/// Runs the scenarios of `interop/`.
pub(crate) fn run(arguments: &[String]) -> Outcome {
    if let Some((first, rest)) = arguments.split_first()
        && first.trim_start_matches("--") == "kubernetes"
    {
        return kubernetes(rest);
    }
    if arguments.first().is_some_and(|first| !first.starts_with('-')) {
        return pytest(arguments);
    }
    if let Some((first, rest)) = arguments.split_first()
        && let Some((_, script)) = SCRIPTS.iter().find(|(flag, _)| flag == first)
    {
        return python("python3".into(), script, rest, &build(false)?);
    }
    if let Some((_, rest)) = arguments.split_first().filter(|(first, _)| *first == "--security") {
        return security(rest);
    }
    python("python3".into(), "interop/run.py", arguments, &build(false)?)
}

fn pytest(arguments: &[String]) -> Outcome {
    let mut command = Command::new("python3");
    command.args(["-m", "harness.run"]).args(arguments).env("OTTLA", build(false)?);
    command.env("XTASK", std::env::current_exe()?).current_dir(workspace::root().join("interop"));
    match command.status()?.code() {
        Some(0) => Ok(()),
        Some(INCOMPLETE) => std::process::exit(INCOMPLETE),
        _ => Err(format!("{} failed", arguments.join(" ")).into()),
    }
}

/// Runs the operator's scenarios. The variable `OTTLA_OPERATOR` may name its binary.
fn kubernetes(arguments: &[String]) -> Outcome {
    let given = std::env::var_os("OTTLA_OPERATOR").map(|binary| workspace::root().join(binary));
    let operator = given.map_or_else(image::build_operator, Ok)?;
    let script = "interop/kubernetes/run.py";
    let mut command = script_command("python3".into(), script, arguments, &build(true)?)?;
    let status = command.env("OTTLA_OPERATOR", operator).status()?;
    if status.success() { Ok(()) } else { Err(format!("{script} failed").into()) }
}

/// Runs the scenarios for TLS and authentication; the first argument may name one. Kerberos has to be named:
/// it needs a build of its own, and a KDC. So does the runbook, which needs network namespaces.
fn security(arguments: &[String]) -> Outcome {
    if let Some((_, rest)) = arguments.split_first().filter(|(first, _)| *first == "kerberos") {
        let binary = build_with(&["--features", "kerberos"])?;
        return python("python3".into(), "interop/kerberos.py", rest, &binary);
    }
    if arguments == ["runbook"] {
        let binary = build(false)?;
        let path = [binary.display().to_string()];
        return python("python3".into(), "interop/secure_running.py", &path, &binary);
    }
    let scripts = [
        ("logins", "interop/logins.py"),
        ("users", "interop/users.py"),
        ("clusters", "interop/secure_cluster.py"),
    ];
    let wanted = arguments.first().filter(|name| scripts.iter().any(|(known, _)| known == name));
    let rest = if wanted.is_some() { &arguments[1..] } else { arguments };
    let binary = build(false)?;
    for (name, script) in scripts {
        if wanted.is_none_or(|wanted| wanted == name) {
            python("python3".into(), script, rest, &binary)?;
        }
    }
    Ok(())
}

/// Runs `bench/bench.py` with the clients that interop installs.
pub(crate) fn bench(arguments: &[String]) -> Outcome {
    if let Some((_, rest)) = arguments.split_first().filter(|(first, _)| *first == "--streams") {
        // The script builds what its options do not name.
        let script = workspace::root().join("bench/streams.py");
        let status = Command::new("python3").arg(script).args(rest).status()?;
        return if status.success() { Ok(()) } else { Err("bench/streams.py failed".into()) };
    }
    let binary = build(true)?;
    python("python3".into(), "interop/run.py", &["--prepare".to_owned()], &binary)?;
    let interpreter = workspace::root().join("target/interop/venv/bin/python");
    python(interpreter, "bench/bench.py", arguments, &binary)
}

/// Builds the binary and returns its path. If the variable `OTTLA` has the path of a binary, that
/// one is used instead.
pub(crate) fn build(release: bool) -> Result<PathBuf, Box<dyn std::error::Error>> {
    build_with(if release { &["--release"] } else { &[] })
}

fn build_with(options: &[&str]) -> Result<PathBuf, Box<dyn std::error::Error>> {
    if let Some(binary) = std::env::var_os("OTTLA") {
        return Ok(workspace::root().join(binary));
    }
    let is_release = options.contains(&"--release");
    let mut command = workspace::cargo();
    command.args(["build", "--quiet", "--package", "ottla"]).args(options);
    if options.is_empty() {
        // With other features than `cargo test --workspace`, most crates would be compiled again.
        command.args(["--package", workspace::FEATURES_PACKAGE]);
    }
    if !command.status()?.success() {
        return Err("ottla does not build".into());
    }
    let target = std::env::var_os("CARGO_TARGET_DIR").map(PathBuf::from);
    let target = target.unwrap_or_else(|| workspace::root().join("target"));
    let profile = if is_release { "release" } else { "debug" };
    Ok(target.join(profile).join("ottla"))
}

fn python(interpreter: PathBuf, script: &str, arguments: &[String], binary: &PathBuf) -> Outcome {
    let status = script_command(interpreter, script, arguments, binary)?.status()?;
    if status.success() { Ok(()) } else { Err(format!("{script} failed").into()) }
}

fn script_command(
    interpreter: PathBuf,
    script: &str,
    arguments: &[String],
    binary: &PathBuf,
) -> std::io::Result<Command> {
    let mut command = Command::new(interpreter);
    command.arg(workspace::root().join(script)).args(arguments).current_dir(workspace::root());
    command.env("OTTLA", binary).env("XTASK", std::env::current_exe()?);
    Ok(command)
}
