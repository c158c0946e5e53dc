//! KafkaBackup: one backup, or backups on a schedule, with their retention.

mod job;
pub mod restore;

use serde_json::json;

use self::job::Command;
use crate::cluster::Cluster;
use crate::kinds::{CRON_JOB, KindInfo};
use crate::{Controller, Field, Kind, Pass, Reader, Step, timestamp};

pub const KIND: Kind = &KindInfo::ottla("KafkaBackup", "kafkabackups");
pub const CONTROLLER: Controller = Controller::new(KIND, reconcile);

/// Another attempt continues the upload.
const RETRIES: u32 = 2;

fn reconcile(pass: &Pass<'_>) -> Step {
    let reader = Reader::new(pass.object.spec());
    let spec = reader.root();
    let mut command = Command::read(pass, &spec, "create");
    command.option("secret-topic", spec.get("secretTopics").strings());
    let is_without_secrets = spec.get("withoutSecrets").bool() == Some(true);
    command.arguments.extend(is_without_secrets.then(|| "--without-secrets".to_owned()));
    command.keep = read_retention(&spec.get("retention").strict());
    let (schedule, time_zone) = (spec.get("schedule").str(), spec.get("timeZone").str());
    command.is_periodic = schedule.is_some();
    let is_suspended = spec.get("suspend").bool().unwrap_or(false);
    if schedule.is_none() {
        spec.get("suspend").ignore("there is no schedule");
        spec.get("timeZone").ignore("there is no schedule");
    }
    pass.accept(&reader)?;
    if !command.has_passphrase() && !is_without_secrets {
        let message = "without spec.passphraseSecret, backups are not encrypted, and fail if the \
                       cluster has SCRAM users or connectors; spec.withoutSecrets accepts that";
        pass.warn("NoPassphrase", message);
    }
    let name = format!("{}-backup", pass.name());
    let Some(schedule) = schedule else {
        if let Some(old) = pass.get(CRON_JOB, &name).filter(|old| pass.owns(old)) {
            pass.delete(old)?;
        }
        return once(pass, &command);
    };
    let job = command.job(pass, Cluster::of(pass)?, RETRIES)?;
    let cron_job = json!({
        "metadata": {"name": name, "labels": job["metadata"]["labels"]},
        "spec": {
            "schedule": schedule,
            "timeZone": time_zone,
            "suspend": is_suspended,
            "concurrencyPolicy": "Forbid",
            "jobTemplate": job,
        },
    });
    pass.apply(CRON_JOB, cron_job)?;
    let jobs = job::jobs(pass);
    if let Some(time) = jobs.iter().filter_map(|job| job.status()["completionTime"].as_str()).max()
    {
        pass.status("lastSuccessfulTime", time);
    }
    jobs.into_iter().rev().find_map(|job| job::outcome(pass, job)).unwrap_or(Ok(()))
}

/// Takes one backup for each generation of the spec.
fn once(pass: &Pass<'_>, command: &Command) -> Step {
    if pass.object.status()["completedGeneration"] == pass.object.generation() {
        return Ok(());
    }
    job::run_once(pass, || command.job(pass, Cluster::of(pass)?, RETRIES), "backup")?;
    pass.status("completedGeneration", pass.object.generation());
    pass.status("lastSuccessfulTime", timestamp(pass.now_ms));
    Ok(())
}

fn read_retention(retention: &Field<'_>) -> [String; 2] {
    let last = retention.get("keepLast").int(1..=1_000_000).map(|count| count.to_string());
    let within = retention.get("keepWithin").string();
    let is_duration = |text: &str| {
        text.strip_suffix(['s', 'm', 'h', 'd']).is_some_and(|count| count.parse::<u32>().is_ok())
    };
    if within.as_deref().is_some_and(|text| !is_duration(text)) {
        retention.get("keepWithin").error("must be a duration, such as 12h or 30d");
    }
    [last.unwrap_or_default(), within.unwrap_or_default()]
}
