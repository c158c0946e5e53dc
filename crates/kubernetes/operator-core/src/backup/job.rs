//! The Job that runs `ottla backup` as a super user, and what has become of it.

use serde_json::{Value, json};

use crate::cluster::{Cluster, INTERNAL_CLIENT};
use crate::json::{items, text};
use crate::kinds::{JOB, POD};
use crate::pod::{PodTemplate, literal};
use crate::{Field, Object, Pass, Step, Stop, labels};

/// The label of Jobs and their pods that has the UID of their resource.
const RESOURCE: &str = "ottla.io/resource-uid";
/// Kubernetes derives the names of Jobs and pods, which have 63 characters, from the resource's.
const NAME_MAX: usize = 40;
const MOUNT: &str = "/backups";

/// Nothing of a resource becomes part of this text: values are arguments and variables. It prunes
/// only if a backup was stored, which the command shows on its standard output. A backup with a
/// failed topic is stored too.
const SCRIPT: &str = r#"set -o pipefail
cat >/tmp/client.properties <<END
security.protocol=SSL
ssl.truststore.type=PEM
ssl.truststore.location=/etc/kafka/secrets/ca.crt
ssl.keystore.type=PEM
ssl.keystore.location=/etc/kafka/secrets/keystore.pem
END
run() {
  ottla backup "$@" --config=/tmp/client.properties -- "$BACKUP_URL" | tee /tmp/stored
  local status=$?
  [ -s /tmp/stored ] || return $status
  [ -z "$KEEP_LAST$KEEP_WITHIN" ] || ottla backup prune --execute \
    ${KEEP_LAST:+"--keep-last=$KEEP_LAST"} ${KEEP_WITHIN:+"--keep-within=$KEEP_WITHIN"} -- "$BACKUP_URL" || return
  return $status
}
run "$@" 2>&1 | tee /tmp/output
status=$?
tail -c 3000 /tmp/output >/tmp/termination-log
exit $status
"#;

/// The fields that backups and restores share, and the command's arguments.
pub(super) struct Command {
    pub(super) arguments: Vec<String>,
    /// The variables of [`SCRIPT`] for pruning; empty for none.
    pub(super) keep: [String; 2],
    /// A CronJob runs it, so its retention spares manual backups.
    pub(super) is_periodic: bool,
    url: String,
    credentials: Option<String>,
    passphrase: Option<(String, String)>,
    claim: Option<String>,
    image: Option<String>,
    resources: Value,
    service_account: Option<String>,
    template: PodTemplate,
}

impl Command {
    pub(super) fn read(pass: &Pass<'_>, spec: &Field<'_>, verb: &str) -> Self {
        let url = spec.get("url").required().string();
        let claim = spec.get("volumeClaim").string();
        match url.as_deref().map(|url| url.split_once("://").unwrap_or_default()) {
            None | Some(("s3" | "gs" | "az", _)) => {}
            Some(("file", path)) => {
                let is_in_volume = format!("{path}/").starts_with(&format!("{MOUNT}/"));
                if claim.is_none() || !is_in_volume || path.contains("..") {
                    spec.get("url").error(format!("must be in file://{MOUNT}, with a volumeClaim"));
                }
            }
            Some(_) => spec.get("url").error("must begin with s3://, gs://, az:// or file://"),
        }
        if pass.name().len() > NAME_MAX {
            spec.error(format!("needs a metadata.name of at most {NAME_MAX} characters"));
        }
        let source = Some(spec.get("passphraseSecret").strict()).filter(Field::is_set);
        let passphrase = source.and_then(|source| {
            let [name, key] = ["name", "key"].map(|name| source.get(name).required().string());
            name.zip(key)
        });
        let template = spec.get("template");
        // Its author could otherwise get a token of any service account in the namespace.
        for volume in template.get("pod").get("volumes").items() {
            if volume.get("projected").is_set() {
                volume.get("projected").error("is not supported");
            }
        }
        Self {
            arguments: vec![verb.to_owned()],
            keep: Default::default(),
            is_periodic: false,
            url: url.unwrap_or_default(),
            credentials: spec.get("credentialsSecret").string(),
            passphrase,
            claim,
            image: spec.get("image").string(),
            resources: spec.get("resources").object(),
            service_account: spec.get("serviceAccountName").string(),
            template: PodTemplate::read(&template.get("pod"), &template.get("container")),
        }
    }

    pub(super) fn has_passphrase(&self) -> bool {
        self.passphrase.is_some()
    }

    /// Adds an option for each value.
    pub(super) fn option<T: ToString>(&mut self, name: &str, values: impl IntoIterator<Item = T>) {
        let options = values.into_iter().map(|value| format!("--{name}={}", value.to_string()));
        self.arguments.extend(options);
    }

    /// Returns the Job, without a name. It stops if a Secret is missing, for which a pod would wait.
    pub(super) fn job(&self, pass: &Pass<'_>, cluster: Cluster<'_>, retries: u32) -> Step<Value> {
        let cluster_id = cluster.kafka.status()["clusterId"].as_str();
        let cluster = cluster.reference();
        let variable = |name: &str, value: &str| json!({"name": name, "value": literal(value)});
        let mut env = vec![
            variable("OTTLA_SERVER", &cluster.internal_bootstrap()),
            variable("BACKUP_URL", &self.url),
            variable("KEEP_LAST", &self.keep[0]),
            variable("KEEP_WITHIN", &self.keep[1]),
        ];
        // These limit the prune. An older image ignores a variable, but would reject a flag.
        env.extend(cluster_id.map(|id| variable("OTTLA_BACKUP_CLUSTER_ID", id)));
        env.extend(self.is_periodic.then(|| variable("OTTLA_BACKUP_PERIODIC", "true")));
        if let Some((name, key)) = &self.passphrase {
            pass.secret_text(name, key)?;
            let source = json!({"secretKeyRef": {"name": name, "key": key}});
            env.push(json!({"name": "OTTLA_BACKUP_PASSPHRASE", "valueFrom": source}));
        }
        if let Some(name) = &self.credentials
            && pass.fetch(crate::kinds::SECRET, pass.namespace(), name)?.is_none()
        {
            return Err(Stop::not_ready("SecretNotFound", format!("Secret {name} does not exist")));
        }
        let identity = json!({"secretName": cluster.operator_secret()});
        let mut volumes = vec![json!({"name": "identity", "secret": identity})];
        let mut mounts = vec![json!({"name": "identity", "mountPath": "/etc/kafka/secrets"})];
        if let Some(claim) = &self.claim {
            volumes.push(json!({"name": "backups", "persistentVolumeClaim": {"claimName": claim}}));
            mounts.push(json!({"name": "backups", "mountPath": MOUNT}));
        }
        let labels = json!({
            labels::CLUSTER: cluster.name,
            labels::KIND: pass.object.kind.name,
            labels::MANAGED_BY: labels::OPERATOR,
            INTERNAL_CLIENT: cluster.name,
            RESOURCE: pass.object.uid(),
        });
        let mut pod = json!({
            "metadata": {"labels": labels},
            "spec": {
                "restartPolicy": "Never",
                "serviceAccountName": self.service_account,
                "volumes": volumes,
                "containers": [{
                    "name": "backup",
                    "image": self.image.as_ref().unwrap_or(&pass.settings.image),
                    "command": ["/bin/sh", "-c", literal(SCRIPT), "sh"],
                    "args": self.arguments.iter().map(|it| literal(it)).collect::<Vec<_>>(),
                    "env": env,
                    "envFrom": self.credentials.as_ref().map(|it| json!([{"secretRef": {"name": it}}])),
                    "resources": self.resources,
                    "volumeMounts": mounts,
                    "terminationMessagePath": "/tmp/termination-log",
                }],
            },
        });
        self.template.complete(pass.settings, &mut pod);
        Ok(
            json!({"metadata": {"labels": labels}, "spec": {"backoffLimit": retries, "template": pod}}),
        )
    }
}

/// Returns the resource's objects of a kind, oldest first.
fn own<'a>(pass: &Pass<'a>, kind: crate::Kind) -> Vec<&'a Object> {
    let mut found = pass.members(kind, pass.object.label(labels::CLUSTER).unwrap_or_default());
    found.retain(|object| object.label(RESOURCE) == Some(pass.object.uid()));
    found.sort_by_key(|object| (object.created(), object.name()));
    found
}

pub(super) fn jobs<'a>(pass: &Pass<'a>) -> Vec<&'a Object> {
    own(pass, JOB)
}

/// Reports the output of a Job that has ended, and returns whether it has succeeded.
pub(super) fn outcome(pass: &Pass<'_>, job: &Object) -> Option<Step> {
    let failure = job.condition("Failed");
    failure.or_else(|| job.condition("Complete"))?;
    let is_of_job = |pod: &&Object| {
        items(&pod.metadata()["ownerReferences"]).iter().any(|owner| owner["uid"] == job.uid())
    };
    let pod = own(pass, POD).into_iter().rfind(is_of_job);
    let state = pod.map(|pod| &crate::pod::container_status(pod)["state"]["terminated"]);
    let output = state.and_then(|state| state["message"].as_str());
    if let Some(output) = output {
        pass.status("output", output);
    }
    let Some(failure) = failure else { return Some(Ok(())) };
    let last_line = output.and_then(|output| output.trim_end().lines().next_back());
    let why = last_line.unwrap_or_else(|| text(&failure["message"]));
    Some(Err(Stop::not_ready("JobFailed", format!("Job {} has failed: {why}", job.name()))))
}

/// Runs one Job for the present spec, and stops until it has succeeded. A Job for an earlier spec is
/// deleted first.
pub(super) fn run_once(pass: &Pass<'_>, job: impl FnOnce() -> Step<Value>, verb: &str) -> Step {
    let name = format!("{}-{verb}-{}", pass.name(), pass.object.generation());
    let (current, earlier): (Vec<&Object>, _) =
        jobs(pass).into_iter().partition(|it| it.name() == name);
    earlier.iter().try_for_each(|job| pass.delete(job))?;
    let running = || Stop::not_ready("Running", format!("Job {name} is running"));
    if let Some(job) = current.first() {
        return outcome(pass, job).unwrap_or_else(|| Err(running()));
    }
    let has_ended = |pod: &&Object| matches!(text(&pod.status()["phase"]), "Succeeded" | "Failed");
    if let Some(pod) = own(pass, POD).into_iter().find(|pod| !has_ended(pod)) {
        return Err(Stop::not_ready("Running", format!("waiting for pod {} to end", pod.name())));
    }
    let mut job = job()?;
    job["metadata"]["name"] = name.as_str().into();
    pass.apply(JOB, job)?;
    Err(running())
}
