//! KafkaRestore: restores a backup into a cluster, once.

use super::job::{self, Command};
use crate::cluster::Cluster;
use crate::kinds::KindInfo;
use crate::{Controller, Field, Kind, Pass, Reader, Step, clients, timestamp};

pub const KIND: Kind = &KindInfo::ottla("KafkaRestore", "kafkarestores");
pub const CONTROLLER: Controller = Controller::new(KIND, reconcile);

/// Another attempt resumes the restore.
const RETRIES: u32 = 2;

fn reconcile(pass: &Pass<'_>) -> Step {
    let object = pass.object;
    if let Some(generation) = object.status()["completedGeneration"].as_i64() {
        if generation != object.generation() {
            pass.warn("IgnoredField", "spec is ignored: the restore is complete; create another");
        }
        return Ok(());
    }
    let reader = Reader::new(object.spec());
    // A misspelt field could restore more than was meant.
    let spec = reader.root().strict();
    let mut command = Command::read(pass, &spec, "restore");
    read_selection(&spec, &mut command);
    let is_dry_run = spec.get("dryRun").bool().unwrap_or(false);
    command.arguments.extend((!is_dry_run).then(|| "--execute".to_owned()));
    pass.accept(&reader)?;
    let retries = if is_dry_run { 0 } else { RETRIES };
    job::run_once(pass, || command.job(pass, Cluster::of(pass)?, retries), "restore")?;
    if is_dry_run {
        pass.state("PlanReady", "see status.output, then remove spec.dryRun");
        return Ok(());
    }
    pass.status("completedGeneration", object.generation());
    pass.status("completionTime", timestamp(pass.now_ms));
    Ok(())
}

fn read_selection(spec: &Field<'_>, command: &mut Command) {
    command.option("backup", spec.get("backup").str());
    command.option("source", spec.get("source").str());
    let at = spec.get("at").str();
    // A duration would mean another time in each attempt.
    if at.is_some_and(|at| at.as_bytes().get(4) != Some(&b'-')) {
        spec.get("at").error("must be a time in UTC, such as 2026-01-31T12:30");
    }
    command.option("at", at);
    let topic = |topic: &Field<'_>| {
        let (name, target) = (topic.get("name").required().str(), topic.get("as").str());
        Some(format!("{}={}", name?, target.or(name)?))
    };
    let topics: Vec<String> = spec.get("topics").items().iter().filter_map(topic).collect();
    let excluded = spec.get("exclude").strings();
    if spec.get("topics").is_set() && (topics.is_empty() || !excluded.is_empty()) {
        spec.get("topics").error("must name a topic, and cannot be combined with spec.exclude");
    }
    command.option("topic", topics);
    command.option("exclude", excluded);
    command.option("same-user", spec.get("sameUsers").strings());
    command.option("replicas", spec.get("replicas").i32(1..=i16::MAX.into()));
    let settings = clients::settings(&spec.get("config"));
    command.option("set", settings.iter().map(|(name, value)| format!("{name}={value}")));
    for (field, flag) in [
        ("withoutSecrets", "--without-secrets"),
        ("withoutSchemas", "--without-schemas"),
        ("allowEveryone", "--allow-everyone"),
        ("reuseOffsets", "--reuse-offsets"),
    ] {
        if spec.get(field).bool() == Some(true) {
            command.arguments.push(flag.to_owned());
        }
    }
}
